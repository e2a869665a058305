//! Chooses the type that an Arrow column has in its table, and converts its values for the sink.

use arrow::array::ArrayRef;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use jiff::tz::TimeZone;

use super::plain::{PlainArray, to_strings};
use super::{decimal, list, time};
use crate::rows::sink::{FileColumn, RowSink};
use crate::rows::typed::DeclaredType;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldConversion {
    /// The values become numbers, booleans or strings.
    Plain,
    /// Timestamps or lists become strings, because the field already has another type. The sink has
    /// told the user.
    Refused,
    Timestamps,
    Lists,
}

impl FieldConversion {
    /// Declares the field to the sink if it is a timestamp or a list.
    pub fn choose(column: &FileColumn, first_rows: &ArrayRef, sink: &mut RowSink<'_>) -> Self {
        if column.is_tag {
            return Self::Plain;
        }
        let (conversion, declared) = match first_rows.data_type() {
            // A column that has the year 9999 for "never" stays text, so that it loses nothing.
            DataType::Timestamp(..) if matches!(time::nanoseconds(first_rows), Ok(Some(_))) => {
                (Self::Timestamps, DeclaredType::TimeCounts)
            }
            ty => match list::stored_type(ty) {
                Some(ty) => (Self::Lists, DeclaredType::List(ty)),
                None => return Self::Plain,
            },
        };
        let is_accepted = sink.declare_type(column, declared);
        if is_accepted { conversion } else { Self::Refused }
    }

    /// Converts the column's values in one batch. `zone` is that of times without one, unless it is
    /// UTC.
    pub fn apply(
        self,
        array: &ArrayRef,
        zone: Option<&TimeZone>,
    ) -> Result<PlainArray, ArrowError> {
        match self {
            Self::Plain | Self::Refused => match decimal::texts(array)? {
                Some(texts) => Ok(PlainArray::Text(texts)),
                None => PlainArray::new(array),
            },
            Self::Timestamps => {
                let has_no_zone = matches!(array.data_type(), DataType::Timestamp(_, None));
                let is_local = has_no_zone && zone.is_some();
                match time::nanoseconds(array)? {
                    Some(times) if !is_local => Ok(PlainArray::Integer(times)),
                    // The sink converts local times to UTC, and reports those that are out of
                    // range.
                    _ => to_strings(array).map(PlainArray::Text),
                }
            }
            Self::Lists => list::texts(array, zone).map(PlainArray::Text),
        }
    }
}
