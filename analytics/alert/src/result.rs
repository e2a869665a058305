//! The rows that a rule evaluates, from a query or from anomalies.

use serde_json::Value;
use tidewire_query::Table;
use tidewire_query::arrow::datatypes::DataType;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ResultSet {
    pub columns: Vec<Column>,
    pub rows: Vec<Vec<Value>>,
    /// The warnings of the query.
    pub notes: Vec<String>,
    /// What the rows lack, because it is damaged or unavailable.
    pub lacks: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Column {
    pub name: String,
    pub kind: ColumnKind,
}

/// A column's data type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ColumnKind {
    /// Strings, which become the labels of an alert.
    Text,
    /// Timestamps, and other strings that say something about a row without identifying it.
    Formatted,
    Integer,
    Unsigned,
    Number,
    Boolean,
    /// Lists and other nested values.
    Other,
}

impl ResultSet {
    /// The index of the column with this name. SQL turns `AS tempC` into `tempc`, so a name with
    /// capitals also finds the column without them.
    pub fn column(&self, name: &str) -> Option<usize> {
        let position = |name: &str| self.columns.iter().position(|column| column.name == name);
        position(name).or_else(|| position(&name.to_lowercase()))
    }

    /// The names of the columns, for errors.
    pub fn names(&self) -> String {
        let names: Vec<&str> = self.columns.iter().map(|column| column.name.as_str()).collect();
        names.join(", ")
    }
}

impl From<&Table> for ResultSet {
    fn from(table: &Table) -> Self {
        let kinds = table.schema().fields().iter().map(|field| kind(field.data_type()));
        let columns = table.columns().iter().cloned().zip(kinds);
        Self {
            columns: columns.map(|(name, kind)| Column { name, kind }).collect(),
            rows: table.float_rows().collect(),
            notes: table.notes().to_vec(),
            lacks: table.damaged().first().cloned(),
        }
    }
}

fn kind(ty: &DataType) -> ColumnKind {
    match ty {
        DataType::Utf8 | DataType::LargeUtf8 | DataType::Utf8View => ColumnKind::Text,
        DataType::Dictionary(_, value) => kind(value),
        DataType::Boolean => ColumnKind::Boolean,
        DataType::UInt64 => ColumnKind::Unsigned,
        ty if ty.is_integer() => ColumnKind::Integer,
        ty if ty.is_floating() || ty.is_decimal() => ColumnKind::Number,
        DataType::Timestamp(..) | DataType::Date32 | DataType::Date64 => ColumnKind::Formatted,
        _ => ColumnKind::Other,
    }
}
