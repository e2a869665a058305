//! Values of any type in a form that compares quickly.

use datafusion::arrow::array::{Array, ArrayRef, AsArray};
use datafusion::arrow::compute::cast;
use datafusion::arrow::datatypes::{DataType, Decimal128Type, Int64Type, UInt64Type};
use datafusion::arrow::row::{RowConverter, SortField};
use datafusion::common::Result;

use super::summary::floats;

/// Orders the values of one column as SQL does. NaN is greater than any number.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Key {
    Number(i128),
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

/// Integers in the order of the values: except for floats, those that Arrow stores. `None` for strings and nested types.
pub fn ordinals(values: &ArrayRef) -> Result<Option<Vec<i128>>> {
    use DataType::{Boolean, Date32, Date64, Decimal128, Duration, Timestamp, UInt64};
    let ty = values.data_type();
    let is_time = matches!(ty, Date32 | Date64 | Duration(_) | Timestamp(..));
    Ok(Some(match ty {
        Decimal128(..) => values.as_primitive::<Decimal128Type>().values().to_vec(),
        UInt64 => widen(values.as_primitive::<UInt64Type>().values()),
        _ if ty.is_floating() => {
            // Arithmetic yields NaNs of either sign.
            let ordinal = |it: &f64| float_ordinal(if it.is_nan() { f64::NAN } else { *it });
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

/// An integer in the order of [`f64::total_cmp`], by which rows are sorted.
pub fn float_ordinal(value: f64) -> i128 {
    let bits = value.to_bits() as i64;
    i128::from(if bits < 0 { bits ^ i64::MAX } else { bits })
}
