//! Chooses the type that an Arrow column has in its table, and converts its values for the sink.

use arrow::array::ArrayRef;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use jiff::tz::TimeZone;

use super::plain::{Plain, shown};
use super::{decimal, list, time};
use crate::rows::sink::{Column, Sink};
use crate::rows::typed::Declared;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Conversion {
    /// To numbers, booleans or strings.
    Plain,
    /// To strings, because the field already has another type.
    Refused,
    Timestamps,
    Lists,
}

impl Conversion {
    /// Declares the field to the sink if it is a timestamp or a list. `first` has the column's first rows.
    pub fn choose(column: &Column, first: &ArrayRef, sink: &mut Sink<'_>) -> Self {
        let (conversion, declared) = match first.data_type() {
            _ if column.is_tag => return Self::Plain,
            // A column that has the year 9999 for "never" stays text, so that it loses nothing.
            DataType::Timestamp(..) if matches!(time::nanoseconds(first), Ok(Some(_))) => {
                (Self::Timestamps, Declared::TimeCounts)
            }
            ty => match list::stored_type(ty) {
                Some(ty) => (Self::Lists, Declared::List(ty)),
                None => return Self::Plain,
            },
        };
        if sink.declare(column, declared) { conversion } else { Self::Refused }
    }

    /// `zone` is that of times without one, unless it is UTC.
    pub fn apply(self, array: &ArrayRef, zone: Option<&TimeZone>) -> Result<Plain, ArrowError> {
        match self {
            Self::Plain | Self::Refused => match decimal::texts(array)? {
                Some(texts) => Ok(Plain::Text(texts)),
                None => Plain::new(array),
            },
            Self::Timestamps => {
                let has_no_zone = matches!(array.data_type(), DataType::Timestamp(_, None));
                let is_local = has_no_zone && zone.is_some();
                match time::nanoseconds(array)? {
                    Some(times) if !is_local => Ok(Plain::Integer(times)),
                    // The sink places local times, and reports those that are out of range.
                    _ => shown(array).map(Plain::Text),
                }
            }
            Self::Lists => list::texts(array, zone).map(Plain::Text),
        }
    }
}
