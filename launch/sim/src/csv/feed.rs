//! A CSV file as samples: the type of its rows, and the value of each.

use tidewire_csv::{Cell, Column, Kind, Row, Rows, Table};
use tidewire_idl::{Member, Primitive, TypeHandle, TypeRef, TypeRegistry, Value};

use super::Options;
use super::columns::{Origin, declare, normal, pair};
use crate::error::SimError;

/// The rows of a file, as values of an IDL type.
pub(super) struct Feed {
    pub desc: TypeHandle,
    table: Table,
    point: String,
    members: Vec<(Member, Origin)>,
    /// Columns that go out as labels.
    labels: Vec<usize>,
}

impl Feed {
    /// Detects the file's layout, and logs what had to be guessed.
    pub fn open(options: &Options, registry: &TypeRegistry) -> Result<Self, SimError> {
        let mut table = Table::open(&options.file, &options.reading())?;
        let is_label =
            |name: &str| options.labels.iter().any(|label| normal(label) == normal(name));
        let (labels, values): (Vec<usize>, Vec<usize>) =
            (0..table.columns().len()).partition(|at| is_label(&table.columns()[*at].name));
        for column in labels.iter().map(|at| &table.columns()[*at]) {
            if column.kind == Kind::Text {
                tracing::warn!(
                    "label `{}` holds text: it is published as NaN, since labels are numeric",
                    column.name
                );
            }
        }
        let columns: Vec<&Column> = values.iter().map(|at| &table.columns()[*at]).collect();
        let (desc, mut members) = match registry.get(&options.type_name) {
            Some(desc) => {
                let names: Vec<String> = columns.iter().map(|column| column.name.clone()).collect();
                let members = pair(&options.file, &desc, &names)?;
                (desc, members)
            }
            None if options.type_name.is_empty() => derive_type(options, "csv::Row", &columns)?,
            // Its IDL is to be written, so it is a new type.
            None if options.idl_out.is_some() => {
                derive_type(options, &options.type_name, &columns)?
            }
            None => return Err(SimError::UnknownType { type_name: options.type_name.clone() }),
        };
        for (member, origin) in &mut members {
            if let Origin::Column(column) = origin {
                *column = values[*column];
                if matches!(member.ty, TypeRef::String { .. }) {
                    table.take_as_text(*column);
                } else if table.columns()[*column].kind == Kind::Text {
                    let what = format!(
                        "column `{}` holds text, and member `{}` is a number",
                        table.columns()[*column].name,
                        member.name
                    );
                    let (path, type_name) = (options.file.clone(), desc.name.clone());
                    return Err(SimError::Columns { path, type_name, what });
                }
            }
        }
        Ok(Self { desc, table, point: options.point.clone(), members, labels })
    }

    pub fn table(&self) -> &Table {
        &self.table
    }

    pub fn members(&self) -> &[(Member, Origin)] {
        &self.members
    }

    pub fn label_names(&self) -> impl Iterator<Item = &str> {
        self.labels.iter().map(|at| self.table.columns()[*at].name.as_str())
    }

    pub fn has_labels(&self) -> bool {
        !self.labels.is_empty()
    }

    /// The time of the first row.
    pub fn first_ns(&self) -> i64 {
        self.table.span().0
    }

    pub fn rows(&self) -> Result<Rows<'_>, SimError> {
        Ok(self.table.rows()?)
    }

    /// The row as a value of the type.
    pub fn value(&self, row: &Row) -> Value {
        let fields = self.members.iter().map(|(member, from)| {
            let value = match from {
                Origin::Point => Value::String(self.point.clone()),
                Origin::Column(at) => match &row.cells[*at] {
                    Cell::Text(text) => Value::String(text.clone()),
                    cell => cast(&member.ty, number(cell)),
                },
            };
            (member.name.clone(), value)
        });
        Value::Struct(fields.collect())
    }

    /// The row's labels by name.
    pub fn labels(&self, row: &Row) -> impl Iterator<Item = (&str, f64)> {
        let labels = self.labels.iter();
        labels.map(|at| (self.table.columns()[*at].name.as_str(), number(&row.cells[*at])))
    }
}

/// Derives a type from the header, and writes its IDL if requested.
fn derive_type(
    options: &Options,
    name: &str,
    columns: &[&Column],
) -> Result<(TypeHandle, Vec<(Member, Origin)>), SimError> {
    let (module, plain) = name.rsplit_once("::").unwrap_or(("csv", name));
    let (text, origins) = declare(module, plain, columns);
    let wrong = |what: String| SimError::Columns {
        path: options.file.clone(),
        type_name: name.into(),
        what,
    };
    let mut registry = TypeRegistry::new();
    registry
        .add_str("csv.idl", &text)
        .map_err(|e| wrong(format!("{e}; rename the columns or give `type`")))?;
    if let Some(path) = &options.idl_out {
        std::fs::write(path, &text)
            .map_err(|source| SimError::File { path: path.clone(), source })?;
    }
    let desc = registry.get(&format!("{module}::{plain}"));
    let desc = desc.ok_or_else(|| wrong("give `type` and its IDL".into()))?;
    let tidewire_idl::Definition::Struct { members, .. } = desc.root() else {
        return Err(wrong("give `type` and its IDL".into()));
    };
    let members = members.iter().cloned().zip(origins).collect();
    Ok((desc, members))
}

pub(super) fn number(cell: &Cell) -> f64 {
    match cell {
        Cell::Number(value) => *value,
        Cell::Flag(flag) => f64::from(u8::from(*flag)),
        Cell::Text(_) => f64::NAN,
    }
}

/// A number as the primitive a member has; out of range saturates.
fn cast(ty: &TypeRef, number: f64) -> Value {
    let TypeRef::Primitive(primitive) = ty else { return Value::F64(number) };
    match primitive {
        Primitive::Bool => Value::Bool(number != 0.0),
        Primitive::U8 | Primitive::Octet => Value::U8(number as u8),
        Primitive::I8 => Value::I8(number as i8),
        Primitive::I16 => Value::I16(number as i16),
        Primitive::U16 | Primitive::WChar => Value::U16(number as u16),
        Primitive::I32 => Value::I32(number as i32),
        Primitive::U32 => Value::U32(number as u32),
        Primitive::I64 => Value::I64(number as i64),
        Primitive::U64 => Value::U64(number as u64),
        Primitive::F32 => Value::F32(number as f32),
        Primitive::F64 => Value::F64(number),
        Primitive::Char => Value::Char(char::from(number as u8)),
    }
}
