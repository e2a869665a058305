//! Logical types: decimals, timestamps and lists, which are stored as integers or strings.
//!
//! A field is stored in one or more columns. A column with a logical type is named
//! `field NUL mark`, and that *type mark* says what its values mean. Readers that know nothing of
//! logical types see decimals as floats, and timestamps and lists as strings.

use std::sync::Arc;

use crate::cells::{Cells, Kind, Value};
use crate::decimal::DecimalType;
use crate::schema::Column;

const TIMESTAMP_MARK: &str = "timestamp";

/// The logical type of a field. The field's oldest column decides it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LogicalType {
    Decimal(DecimalType),
    /// The field's columns hold nanoseconds since 1970, or the strings that were written to it.
    Timestamp,
    /// The field's columns hold JSON text. These are their types, as [`Column::of_lists`] takes
    /// them.
    List(Vec<Arc<str>>),
}

impl Column {
    /// The column that holds the timestamps of a field, in nanoseconds since 1970.
    ///
    /// ```
    /// use tidewire_table::{Column, Kind, LogicalType, Schema};
    ///
    /// let mut schema = Schema::default();
    /// schema.add(&Column::of_timestamps("sent"));
    /// assert_eq!(schema.logical_type("sent"), Some(LogicalType::Timestamp));
    /// assert_eq!(schema.kind("sent"), Some(Kind::Text));
    /// ```
    pub fn of_timestamps(field: &str) -> Self {
        Self { name: format!("{field}\0{TIMESTAMP_MARK}").into(), kind: Kind::Integer }
    }

    /// The column that holds the lists of a field as JSON text. `ty` is a JSON array with the type
    /// of the elements, such as `["float"]`: see `docs/development/file-formats.md`.
    pub fn of_lists(field: &str, ty: &str) -> Self {
        Self { name: format!("{field}\0{ty}").into(), kind: Kind::Text }
    }

    /// The name of the column's field, which is its own name without a type mark.
    pub fn field(&self) -> &str {
        match self.name.split_once('\0') {
            Some((field, _)) if self.has_logical_type() => field,
            _ => &self.name,
        }
    }

    /// The kind of values that readers see if they know nothing of logical types.
    pub fn field_kind(&self) -> Kind {
        if self.decimal().is_some() {
            Kind::Float
        } else if self.is_timestamp() {
            Kind::Text
        } else {
            self.kind
        }
    }

    /// Converts stored cells to [`Self::field_kind`]. Returns `None` if they need no conversion.
    pub fn field_cells(&self, stored: &Cells) -> Option<Cells> {
        Conversion::of(self).map(|conversion| conversion.apply(stored))
    }

    /// A column with the same kind and type mark, for another field.
    pub fn renamed(&self, field: &str) -> Self {
        let suffix = &self.name[self.field().len()..];
        Self { name: format!("{field}{suffix}").into(), kind: self.kind }
    }

    /// Whether it holds decimals, timestamps or lists.
    pub fn has_logical_type(&self) -> bool {
        self.decimal().is_some() || self.is_timestamp() || self.list_type().is_some()
    }

    /// Whether it is a column from [`Self::of_timestamps`].
    pub fn is_timestamp(&self) -> bool {
        self.kind == Kind::Integer && self.type_mark() == Some(TIMESTAMP_MARK)
    }

    /// The type of a column from [`Self::of_lists`].
    pub fn list_type(&self) -> Option<&str> {
        if self.kind != Kind::Text {
            return None;
        }
        self.type_mark().filter(|mark| mark.starts_with('['))
    }

    /// What follows the NUL in its name.
    pub(crate) fn type_mark(&self) -> Option<&str> {
        self.name.split_once('\0').map(|(_, mark)| mark)
    }
}

/// How stored cells become those that the readers of a field see.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Conversion {
    DecimalsToFloats(DecimalType),
    TimestampsToTexts,
}

impl Conversion {
    /// The conversion that a column needs, if any.
    pub fn of(column: &Column) -> Option<Self> {
        if column.is_timestamp() {
            return Some(Self::TimestampsToTexts);
        }
        column.decimal().map(Self::DecimalsToFloats)
    }

    /// The kind that it produces.
    pub fn kind(self) -> Kind {
        match self {
            Self::DecimalsToFloats(_) => Kind::Float,
            Self::TimestampsToTexts => Kind::Text,
        }
    }

    pub fn apply(self, stored: &Cells) -> Cells {
        match self {
            Self::DecimalsToFloats(ty) => ty.floats(stored),
            Self::TimestampsToTexts => timestamp_texts(stored),
        }
    }
}

/// A stored timestamp as the readers of its field see it: RFC 3339 in UTC, with the 0, 3, 6 or 9
/// digits after the point that Arrow prints. So it equals the text in an export of line protocol,
/// which an import then recognises.
pub fn timestamp_text(nanoseconds: i64) -> String {
    // This cannot fail: every `i64` of nanoseconds is within the range of `Timestamp`.
    let time = jiff::Timestamp::from_nanosecond(nanoseconds.into()).unwrap_or_default();
    let digits = if nanoseconds % 1_000_000_000 == 0 {
        0
    } else if nanoseconds % 1_000_000 == 0 {
        3
    } else if nanoseconds % 1_000 == 0 {
        6
    } else {
        9
    };
    format!("{time:.digits$}")
}

fn timestamp_texts(stored: &Cells) -> Cells {
    let mut texts = Cells::with_capacity(Kind::Text, stored.len());
    for row in 0..stored.len() {
        match stored.get(row) {
            Some(Value::Integer(time)) => texts.push(Value::Text(&timestamp_text(time))),
            _ => texts.fill_to(row + 1),
        }
    }
    texts
}
