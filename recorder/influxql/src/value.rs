//! Values and the types of fields.

use std::fmt;
use std::sync::Arc;

/// The type of a field, in the order of precedence when measurements differ.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FieldType {
    /// 64-bit floating point numbers.
    Float,
    /// Signed 64-bit integers.
    Integer,
    /// Unsigned 64-bit integers.
    Unsigned,
    /// UTF-8 strings.
    String,
    /// `true` and `false`.
    Boolean,
}

impl FieldType {
    /// The name of the type in `SHOW FIELD KEYS` and in casts.
    pub fn name(self) -> &'static str {
        match self {
            Self::Float => "float",
            Self::Integer => "integer",
            Self::Unsigned => "unsigned",
            Self::String => "string",
            Self::Boolean => "boolean",
        }
    }

    pub fn is_number(self) -> bool {
        matches!(self, Self::Float | Self::Integer | Self::Unsigned)
    }
}

impl fmt::Display for FieldType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// One cell of a result.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum Value {
    /// No value.
    #[default]
    Null,
    Float(f64),
    Integer(i64),
    Unsigned(u64),
    /// `true` or `false`.
    Boolean(bool),
    /// A string, or the value of a tag.
    Text(Arc<str>),
    /// Nanoseconds since the Unix epoch.
    Time(i64),
}

impl Value {
    /// Converts any number to a float. Returns `None` for other values.
    pub fn as_f64(&self) -> Option<f64> {
        match *self {
            Self::Float(value) => Some(value),
            Self::Integer(value) => Some(value as f64),
            Self::Unsigned(value) => Some(value as f64),
            _ => None,
        }
    }

    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Casts as `::integer` does: numbers become other numbers, truncated towards zero. Returns
    /// `None` for any other change of type, and for null.
    pub(crate) fn cast(&self, to: FieldType) -> Option<Self> {
        Some(match (self, to) {
            (Self::Float(_), FieldType::Float)
            | (Self::Integer(_), FieldType::Integer)
            | (Self::Unsigned(_), FieldType::Unsigned)
            | (Self::Text(_), FieldType::String)
            | (Self::Boolean(_), FieldType::Boolean) => self.clone(),
            (_, FieldType::Float) => Self::Float(self.as_f64()?),
            (Self::Float(value), FieldType::Integer) => Self::Integer(*value as i64),
            (Self::Unsigned(value), FieldType::Integer) => Self::Integer(*value as i64),
            (Self::Float(value), FieldType::Unsigned) => Self::Unsigned(*value as u64),
            (Self::Integer(value), FieldType::Unsigned) => Self::Unsigned(*value as u64),
            _ => return None,
        })
    }
}

impl From<&str> for Value {
    fn from(text: &str) -> Self {
        Self::Text(text.into())
    }
}
