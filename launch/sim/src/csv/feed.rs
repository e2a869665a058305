//! Turns the rows of a CSV file into values of an IDL type, for the node and for its preview.
//!
//! A *label* column, such as `anomaly`, annotates the rows and is published apart from them. All
//! others are *value* columns, and each of those becomes a member of the type.

use tidewire_csv::{Cell, Column, Kind, Row, Rows, Table};
use tidewire_idl::{Member, Primitive, TypeHandle, TypeRef, TypeRegistry, Value};

use super::Options;
use super::columns::{Origin, declare, pair, split_labels};
use crate::error::SimError;

/// The rows of a file, as values of an IDL type.
pub(super) struct CsvFeed {
    pub desc: TypeHandle,
    table: Table,
    point: String,
    /// The members of the type, each with the column of `table` that fills it.
    members: Vec<(Member, Origin)>,
    /// The indices of the label columns.
    labels: Vec<usize>,
}

impl CsvFeed {
    /// Detects the file's layout, and finds or derives the type of its rows.
    pub fn open(options: &Options, registry: &TypeRegistry) -> Result<Self, SimError> {
        let mut table = Table::open(&options.file, &options.reading())?;
        let (labels, values) = split_labels(table.columns(), &options.labels);
        warn_of_text_labels(&table, &labels);

        let value_columns: Vec<&Column> =
            values.iter().map(|&index| &table.columns()[index]).collect();
        let RowType { desc, mut members } = choose_type(options, registry, &value_columns)?;

        for (member, origin) in &mut members {
            let Origin::Column(index) = origin else { continue };
            // So far the index counts only the value columns. From here on it counts all.
            *index = values[*index];

            let column = &table.columns()[*index];
            if matches!(member.ty, TypeRef::String { .. }) {
                table.take_as_text(*index);
            } else if column.kind == Kind::Text {
                let what = format!(
                    "column `{}` holds text, and member `{}` is a number",
                    column.name, member.name
                );
                return Err(SimError::Columns {
                    path: options.file.clone(),
                    type_name: desc.name.clone(),
                    what,
                });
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
        self.labels.iter().map(|index| self.table.columns()[*index].name.as_str())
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
        let fields = self.members.iter().map(|(member, origin)| {
            let value = match origin {
                Origin::Point => Value::String(self.point.clone()),
                Origin::Column(index) => match &row.cells[*index] {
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
        labels.map(|index| (self.table.columns()[*index].name.as_str(), number(&row.cells[*index])))
    }
}

fn warn_of_text_labels(table: &Table, labels: &[usize]) {
    for &index in labels {
        let Column { name, kind, .. } = &table.columns()[index];
        if *kind == Kind::Text {
            tracing::warn!(
                "label `{name}` holds text: it is published as NaN, since labels are numeric"
            );
        }
    }
}

struct RowType {
    desc: TypeHandle,
    members: Vec<(Member, Origin)>,
}

fn choose_type(
    options: &Options,
    registry: &TypeRegistry,
    columns: &[&Column],
) -> Result<RowType, SimError> {
    if let Some(desc) = registry.get(&options.type_name) {
        let headers: Vec<String> = columns.iter().map(|column| column.name.clone()).collect();
        let members = pair(&options.file, &desc, &headers)?;
        Ok(RowType { desc, members })
    } else if options.type_name.is_empty() {
        derive_type(options, "csv::Row", columns)
    } else if options.idl_out.is_some() {
        // The user asks for the type's IDL, so the unknown name is meant as that of a new type.
        derive_type(options, &options.type_name, columns)
    } else {
        Err(SimError::UnknownType { type_name: options.type_name.clone() })
    }
}

/// Derives a type from the header, and writes its IDL if requested.
fn derive_type(options: &Options, name: &str, columns: &[&Column]) -> Result<RowType, SimError> {
    let (module, struct_name) = name.rsplit_once("::").unwrap_or(("csv", name));
    let (text, origins) = declare(module, struct_name, columns);
    let mismatch = |what: String| SimError::Columns {
        path: options.file.clone(),
        type_name: name.into(),
        what,
    };

    let mut registry = TypeRegistry::new();
    registry
        .add_str("csv.idl", &text)
        .map_err(|error| mismatch(format!("{error}; rename the columns or give `type`")))?;
    if let Some(path) = &options.idl_out {
        tidewire_log::output::write(path, &text)
            .map_err(|source| SimError::File { path: path.clone(), source })?;
    }

    let desc = registry.get(&format!("{module}::{struct_name}"));
    let desc = desc.ok_or_else(|| mismatch("give `type` and its IDL".into()))?;
    let tidewire_idl::Definition::Struct { members, .. } = desc.root() else {
        return Err(mismatch("give `type` and its IDL".into()));
    };
    let members = members.iter().cloned().zip(origins).collect();
    Ok(RowType { desc, members })
}

pub(super) fn number(cell: &Cell) -> f64 {
    match cell {
        Cell::Number(value) => *value,
        Cell::Flag(flag) => f64::from(u8::from(*flag)),
        Cell::Text(_) => f64::NAN,
    }
}

/// Converts a number to the primitive type of a member. A number that is out of range saturates.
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
