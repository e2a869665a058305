//! Values of any type in a form that compares quickly.
//!
//! Functions that rank or deduplicate values work on these keys, and so need no code for each Arrow
//! type. An *ordinal* is an integer that sorts as its value does.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Int64Type, UInt64Type};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::Result;

use super::summary::floats;

/// Orders the values of one column as SQL does. NaN is greater than any number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key {
    /// The ordinal of a number, a time or a boolean.
    Number(i128),
    /// Any other value, in Arrow's row format, whose bytes sort as the values do.
    Bytes(Box<[u8]>),
}

impl Key {
    /// The bytes that it takes, with those on the heap.
    pub fn size(&self) -> usize {
        match self {
            Self::Number(_) => size_of::<Self>(),
            Self::Bytes(bytes) => size_of::<Self>() + bytes.len(),
        }
    }
}

/// The key of each value. That of a NULL is arbitrary.
pub fn keys(values: &ArrayRef) -> Result<Vec<Key>> {
    if let Some(ordinals) = ordinals(values)? {
        return Ok(ordinals.into_iter().map(Key::Number).collect());
    }
    let converter = RowConverter::new(vec![SortField::new(values.data_type().clone())])?;
    let rows = converter.convert_columns(std::slice::from_ref(values))?;
    Ok(rows.iter().map(|row| Key::Bytes(row.data().into())).collect())
}

/// The ordinal of each value, or `None` for a type without ordinals, such as strings and nested
/// types. Except for floats, it is the integer that Arrow stores.
pub fn ordinals(values: &ArrayRef) -> Result<Option<Vec<i128>>> {
    use DataType::{Boolean, Date32, Date64, Decimal128, Duration, Timestamp, UInt64};
    let ty = values.data_type();
    let is_time = matches!(ty, Date32 | Date64 | Duration(_) | Timestamp(..));
    Ok(Some(match ty {
        Decimal128(..) => values.as_primitive::<Decimal128Type>().values().to_vec(),
        UInt64 => widen(values.as_primitive::<UInt64Type>().values()),
        _ if ty.is_floating() => {
            let ordinal = |value: &f64| float_ordinal(with_positive_nan(*value));
            floats(values)?.values().iter().map(ordinal).collect()
        }
        _ if is_time || ty.is_integer() || *ty == Boolean => {
            widen(cast(values, &DataType::Int64)?.as_primitive::<Int64Type>().values())
        }
        _ => return Ok(None),
    }))
}

fn widen<T: Copy + Into<i128>>(values: &[T]) -> Vec<i128> {
    values.iter().map(|value| (*value).into()).collect()
}

/// Arithmetic yields NaNs of either sign, and a negative one would sort before all numbers.
pub(super) fn with_positive_nan(value: f64) -> f64 {
    if value.is_nan() { f64::NAN } else { value }
}

/// An integer in the order of [`f64::total_cmp`], by which rows are sorted.
pub fn float_ordinal(value: f64) -> i128 {
    let bits = value.to_bits() as i64;
    // The bits of a negative float grow with its magnitude, so all but the sign are inverted.
    i128::from(if bits < 0 { bits ^ i64::MAX } else { bits })
}
