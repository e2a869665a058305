//! Tables, which flow from one function of a stream to the next.
//!
//! A column of the group key has one value in all rows. Tables of a stream have different keys.

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_influxql::{FieldType, QueryError, Value};

use crate::error::{Failure, Offset, Result};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Boolean,
    Long,
    UnsignedLong,
    Double,
    Text,
    Time,
}

impl Kind {
    pub fn of(value: &Value) -> Option<Self> {
        Some(match value {
            Value::Null => return None,
            Value::Float(_) => Self::Double,
            Value::Integer(_) => Self::Long,
            Value::Unsigned(_) => Self::UnsignedLong,
            Value::Boolean(_) => Self::Boolean,
            Value::Text(_) => Self::Text,
            Value::Time(_) => Self::Time,
        })
    }

    pub fn is_number(self) -> bool {
        matches!(self, Self::Long | Self::UnsignedLong | Self::Double)
    }

    /// Its name in Flux.
    pub fn name(self) -> &'static str {
        match self {
            Self::Boolean => "bool",
            Self::Long => "int",
            Self::UnsignedLong => "uint",
            Self::Double => "float",
            Self::Text => "string",
            Self::Time => "time",
        }
    }
}

impl From<FieldType> for Kind {
    fn from(kind: FieldType) -> Self {
        match kind {
            FieldType::Float => Self::Double,
            FieldType::Integer => Self::Long,
            FieldType::Unsigned => Self::UnsignedLong,
            FieldType::String => Self::Text,
            FieldType::Boolean => Self::Boolean,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Cells {
    /// One value in all rows.
    Same(Value),
    Each(Vec<Value>),
}

impl Cells {
    pub fn get(&self, row: usize) -> &Value {
        match self {
            Self::Same(value) => value,
            Self::Each(values) => &values[row],
        }
    }

    pub fn same(&self) -> Option<&Value> {
        match self {
            Self::Same(value) => Some(value),
            Self::Each(_) => None,
        }
    }

    fn take(&self, rows: &[usize]) -> Self {
        match self {
            Self::Same(value) => Self::Same(value.clone()),
            Self::Each(values) => Self::Each(rows.iter().map(|row| values[*row].clone()).collect()),
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Column {
    pub name: Arc<str>,
    pub kind: Kind,
    pub cells: Cells,
    /// Whether it is in the group key. Then its cells are constant.
    pub key: bool,
}

impl Column {
    pub fn new(name: &str, kind: Kind, cells: Cells) -> Self {
        Self { name: name.into(), kind, cells, key: false }
    }

    /// A column of the group key.
    pub fn key(name: &str, kind: Kind, value: Value) -> Self {
        Self { name: name.into(), kind, cells: Cells::Same(value), key: true }
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Table {
    pub columns: Vec<Column>,
    pub rows: usize,
}

impl Table {
    pub fn place(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| *column.name == *name)
    }

    pub fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| *column.name == *name)
    }

    /// The index of a required column.
    pub fn require(&self, name: &str, at: Offset) -> Result<usize> {
        self.place(name).ok_or_else(|| {
            let known: Vec<&str> = self.columns.iter().map(|column| &*column.name).collect();
            Failure::new(at, format!("there is no column `{name}`"))
                .help(format!("there are: {}", known.join(", ")))
        })
    }

    /// Moves a column to another index.
    pub fn move_to(&mut self, name: &str, to: usize) {
        if let Some(from) = self.place(name) {
            let column = self.columns.remove(from);
            self.columns.insert(to.min(self.columns.len()), column);
        }
    }

    /// Some of its rows, in this order.
    pub fn take(&self, rows: &[usize]) -> Self {
        let column = |column: &Column| Column {
            name: column.name.clone(),
            cells: column.cells.take(rows),
            ..*column
        };
        Self { columns: self.columns.iter().map(column).collect(), rows: rows.len() }
    }

    /// The columns of the group key.
    pub fn keys(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.key)
    }

    /// Its encoded group key, for hashing.
    fn append_key(&self) -> Vec<u8> {
        let mut keys: Vec<&Column> = self.keys().collect();
        keys.sort_by(|a, b| a.name.cmp(&b.name));
        let mut mark = Vec::new();
        for key in keys {
            self::append_key(&Value::Text(key.name.clone()), &mut mark);
            self::append_key(key.cells.get(0), &mut mark);
        }
        mark
    }

    fn memory_bytes(&self) -> usize {
        let cells = self.columns.iter().map(|column| match &column.cells {
            Cells::Same(_) => 0,
            Cells::Each(values) if column.kind == Kind::Text => {
                let text =
                    |value: &Value| if let Value::Text(text) = value { text.len() } else { 0 };
                size_of_val(&values[..]) + values.iter().map(text).sum::<usize>()
            }
            Cells::Each(values) => size_of_val(&values[..]),
        });
        cells.sum::<usize>() + self.columns.len() * size_of::<Column>()
    }
}

/// Appends an unambiguous encoding of a value.
pub(crate) fn append_key(value: &Value, out: &mut Vec<u8>) {
    let (kind, bytes) = match value {
        Value::Null => (0, 0),
        Value::Float(value) => (1, value.to_bits()),
        Value::Integer(value) => (2, *value as u64),
        Value::Unsigned(value) => (3, *value),
        Value::Boolean(value) => (4, u64::from(*value)),
        Value::Time(value) => (5, *value as u64),
        Value::Text(text) => (6, text.len() as u64),
    };
    out.push(kind);
    out.extend(bytes.to_ne_bytes());
    if let Value::Text(text) = value {
        out.extend(text.as_bytes());
    }
}

/// Limits on the tables in memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Limits {
    pub rows: usize,
    pub bytes: usize,
}

impl Limits {
    pub fn check(&self, tables: &[Table]) -> Result<()> {
        let rows = tables.iter().map(|table| table.rows).sum();
        self.check_size(rows, tables.iter().map(Table::memory_bytes).sum())
    }

    /// Fails if this size exceeds the limits.
    pub fn check_size(&self, rows: usize, bytes: usize) -> Result<()> {
        if rows > self.rows {
            return Err(QueryError::TooLarge { most: self.rows }.into());
        }
        if bytes > self.bytes {
            return Err(QueryError::TooLong { most: self.bytes }.into());
        }
        Ok(())
    }
}

/// Merges tables with equal group keys, in order of arrival.
pub(crate) fn merge(tables: Vec<Table>, limits: Limits, at: Offset) -> Result<Vec<Table>> {
    let mut indices: HashMap<Vec<u8>, usize> = HashMap::new();
    let mut groups: Vec<Vec<Table>> = Vec::new();
    for table in tables {
        let index = *indices.entry(table.append_key()).or_insert(groups.len());
        if index == groups.len() {
            groups.push(Vec::new());
        }
        groups[index].push(table);
    }
    groups.into_iter().map(|group| join(group, limits, at)).collect()
}

/// Concatenates tables. Columns that one lacks are null in its rows.
fn join(mut tables: Vec<Table>, limits: Limits, at: Offset) -> Result<Table> {
    if tables.len() == 1 {
        return Ok(tables.remove(0));
    }
    let mut names: HashMap<Arc<str>, usize> = HashMap::new();
    let mut columns: Vec<Column> = Vec::new();
    for column in tables.iter().flat_map(|table| &table.columns) {
        match names.get(&column.name) {
            Some(index) if columns[*index].kind != column.kind => {
                let (name, a, b) = (&column.name, columns[*index].kind, column.kind);
                let message =
                    format!("the column `{name}` would hold both {} and {}", a.name(), b.name());
                return Err(Failure::new(at, message).help(
                    "group by _field, filter for one of them, or convert them to one type: \
                     |> toFloat()",
                ));
            }
            Some(_) => {}
            None => {
                names.insert(column.name.clone(), columns.len());
                columns.push(Column { cells: Cells::Same(Value::Null), ..column.clone() });
            }
        }
    }
    let rows = tables.iter().map(|table| table.rows).sum::<usize>();
    limits
        .check_size(rows, rows.saturating_mul(columns.len()).saturating_mul(size_of::<Value>()))?;
    for column in &mut columns {
        let parts = tables.iter().map(|table| {
            let cells = table.column(&column.name).map(|column| &column.cells);
            (cells.unwrap_or(&Cells::Same(Value::Null)), table.rows)
        });
        let parts: Vec<(&Cells, usize)> = parts.collect();
        let filled = parts.iter().filter(|(_, rows)| *rows > 0);
        let mut values = filled.map(|(cells, _)| cells.same());
        let first = values.next().unwrap_or_else(|| parts[0].0.same());
        column.cells = match first {
            Some(value) if values.all(|other| other == Some(value)) => Cells::Same(value.clone()),
            _ => {
                let mut all = Vec::with_capacity(rows);
                for (cells, rows) in parts {
                    match cells {
                        Cells::Same(value) => all.extend(std::iter::repeat_n(value, rows).cloned()),
                        Cells::Each(values) => all.extend_from_slice(values),
                    }
                }
                Cells::Each(all)
            }
        };
    }
    Ok(Table { columns, rows })
}
