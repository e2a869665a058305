//! Tables, which flow from one function of a Flux query to the next.
//!
//! The data of a query is a list of tables. Each has a *group key*: some of its columns, such as
//! the tags of a series, each with one value in all rows. No two tables of the list have the same
//! key.

use std::sync::Arc;

use tidewire_influxql::{FieldType, QueryError, Value};

use crate::error::{Failure, QueryOffset, Result};

/// The type of a column. Any of its cells may also be null.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnKind {
    Boolean,
    Long,
    UnsignedLong,
    Double,
    Text,
    Time,
}

impl ColumnKind {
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

    /// The name of the type in Flux.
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

impl From<FieldType> for ColumnKind {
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
    /// One value for all rows. It remains in a table without rows, which so keeps its group key.
    Constant(Value),
    /// One value for each row.
    Varying(Vec<Value>),
}

impl Cells {
    pub fn get(&self, row: usize) -> &Value {
        match self {
            Self::Constant(value) => value,
            Self::Varying(values) => &values[row],
        }
    }

    pub fn as_constant(&self) -> Option<&Value> {
        match self {
            Self::Constant(value) => Some(value),
            Self::Varying(_) => None,
        }
    }

    fn select_rows(&self, rows: &[usize]) -> Self {
        match self {
            Self::Constant(value) => Self::Constant(value.clone()),
            Self::Varying(values) => {
                Self::Varying(rows.iter().map(|row| values[*row].clone()).collect())
            }
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Column {
    pub name: Arc<str>,
    pub kind: ColumnKind,
    pub cells: Cells,
    /// Whether it is in the group key. Then its cells are constant.
    pub is_key: bool,
}

impl Column {
    pub fn new(name: &str, kind: ColumnKind, cells: Cells) -> Self {
        Self { name: name.into(), kind, cells, is_key: false }
    }

    /// A column of the group key.
    pub fn key(name: &str, kind: ColumnKind, value: Value) -> Self {
        Self { name: name.into(), kind, cells: Cells::Constant(value), is_key: true }
    }

    /// Fails for a column of the group key, which the function at `position` must not replace.
    pub fn reject_key(&self, position: QueryOffset) -> Result<()> {
        if self.is_key {
            let message = format!("`{}` is in the group key and has only one value", self.name);
            return Err(Failure::new(position, message).help("group by other columns first"));
        }
        Ok(())
    }

    fn memory_bytes(&self) -> usize {
        let Cells::Varying(values) = &self.cells else { return size_of::<Self>() };
        let mut bytes = size_of::<Self>() + size_of_val(&values[..]);
        if self.kind == ColumnKind::Text {
            for value in values {
                if let Value::Text(text) = value {
                    bytes += text.len();
                }
            }
        }
        bytes
    }
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Table {
    pub columns: Vec<Column>,
    pub row_count: usize,
}

impl Table {
    pub fn index_of(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| *column.name == *name)
    }

    pub fn column(&self, name: &str) -> Option<&Column> {
        self.columns.iter().find(|column| *column.name == *name)
    }

    /// Returns the index of a column, or an error for the function at `position` that needs it.
    pub fn require(&self, name: &str, position: QueryOffset) -> Result<usize> {
        self.index_of(name).ok_or_else(|| {
            let names: Vec<&str> = self.columns.iter().map(|column| &*column.name).collect();
            Failure::new(position, format!("there is no column `{name}`"))
                .help(format!("there are: {}", names.join(", ")))
        })
    }

    /// Moves a column to another index.
    pub fn move_column(&mut self, name: &str, to: usize) {
        if let Some(from) = self.index_of(name) {
            let column = self.columns.remove(from);
            self.columns.insert(to.min(self.columns.len()), column);
        }
    }

    /// Returns a table with copies of these rows, in this order.
    pub fn select_rows(&self, rows: &[usize]) -> Self {
        let column = |column: &Column| Column {
            name: column.name.clone(),
            cells: column.cells.select_rows(rows),
            ..*column
        };
        Self { columns: self.columns.iter().map(column).collect(), row_count: rows.len() }
    }

    /// The columns of the group key.
    pub fn key_columns(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.is_key)
    }

    /// Returns a table with the same group key and one column of `values`, which replaces a key
    /// column of that name.
    pub fn key_with_column(&self, name: &str, kind: ColumnKind, values: Vec<Value>) -> Self {
        let row_count = values.len();
        let mut columns: Vec<Column> = self.key_columns().cloned().collect();
        columns.retain(|column| *column.name != *name);
        columns.push(Column::new(name, kind, Cells::Varying(values)));
        Self { columns, row_count }
    }

    /// Encodes the group key for hashing. The order of the columns makes no difference.
    pub fn encoded_key(&self) -> Vec<u8> {
        let mut columns: Vec<&Column> = self.key_columns().collect();
        columns.sort_by(|a, b| a.name.cmp(&b.name));
        encode_group_key(columns)
    }

    fn memory_bytes(&self) -> usize {
        self.columns.iter().map(Column::memory_bytes).sum()
    }
}

/// Encodes the names and the values of key columns.
pub(crate) fn encode_group_key<'c>(columns: impl IntoIterator<Item = &'c Column>) -> Vec<u8> {
    let mut key = Vec::new();
    for column in columns {
        append_key(&Value::Text(column.name.clone()), &mut key);
        append_key(column.cells.get(0), &mut key);
    }
    key
}

/// Encodes values as a key for hash maps.
pub(crate) fn encode_values<'v>(values: impl IntoIterator<Item = &'v Value>) -> Vec<u8> {
    let mut key = Vec::new();
    for value in values {
        append_key(value, &mut key);
    }
    key
}

/// Appends an unambiguous encoding of a value: a byte for its type, then its bits. A string has its
/// length there, followed by its text.
fn append_key(value: &Value, out: &mut Vec<u8>) {
    let (type_code, bits) = match value {
        Value::Null => (0, 0),
        Value::Float(value) => (1, value.to_bits()),
        Value::Integer(value) => (2, *value as u64),
        Value::Unsigned(value) => (3, *value),
        Value::Boolean(value) => (4, u64::from(*value)),
        Value::Time(value) => (5, *value as u64),
        Value::Text(text) => (6, text.len() as u64),
    };
    out.push(type_code);
    out.extend(bits.to_ne_bytes());
    if let Value::Text(text) = value {
        out.extend(text.as_bytes());
    }
}

/// Limits on the tables in memory.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TableLimits {
    pub rows: usize,
    pub bytes: usize,
}

impl TableLimits {
    pub fn check(&self, tables: &[Table]) -> Result<()> {
        let rows = tables.iter().map(|table| table.row_count).sum();
        self.check_size(rows, tables.iter().map(Table::memory_bytes).sum())
    }

    /// Fails if this size exceeds the limits.
    pub fn check_size(&self, rows: usize, bytes: usize) -> Result<()> {
        self.check_rows(rows)?;
        self.check_bytes(bytes)
    }

    pub fn check_rows(&self, rows: usize) -> Result<()> {
        if rows > self.rows {
            return Err(QueryError::TooLarge { most: self.rows }.into());
        }
        Ok(())
    }

    pub fn check_bytes(&self, bytes: usize) -> Result<()> {
        if bytes > self.bytes {
            return Err(QueryError::TooLong { most: self.bytes }.into());
        }
        Ok(())
    }

    /// Fails if this many values would exceed the limit on bytes, even without the text of strings.
    pub fn check_cells(&self, cells: usize) -> Result<()> {
        self.check_bytes(cells.saturating_mul(size_of::<Value>()))
    }
}
