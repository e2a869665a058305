//! Converts decimal columns between a table and Parquet.
//!
//! A table stores the digits without the decimal point, as integers or as strings: 1.50 is 150.
//! Arrow does the same in 128 bits. So the digits are cast as whole numbers, and the scale is only
//! a label on the type. A direct cast would turn 150 into 150.00.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Decimal128Type, Field};
use arrow::error::ArrowError;
use tidewire_table::{Decimal, DecimalType, Kind};

/// The key in a field's metadata for the kind in which its table stores it.
pub const KIND_KEY: &str = "tidewire:kind";

const WHOLE_NUMBERS: DataType = DataType::Decimal128(Decimal::MAX_DIGITS, 0);

pub fn data_type(ty: DecimalType) -> DataType {
    DataType::Decimal128(ty.precision, ty.scale as i8)
}

/// Fails for a value that does not fit, where Arrow's default would make it NULL.
fn strict_cast(array: &ArrayRef, target: &DataType) -> Result<ArrayRef, ArrowError> {
    cast_with_options(array, target, &CastOptions { safe: false, ..CastOptions::default() })
}

/// The same digits with the decimal point of another type.
fn relabel(decimals: &ArrayRef, ty: DataType) -> ArrayRef {
    Arc::new(decimals.as_primitive::<Decimal128Type>().clone().with_data_type(ty))
}

pub fn to_arrow(stored: &ArrayRef, ty: &DataType) -> Result<ArrayRef, ArrowError> {
    Ok(relabel(&strict_cast(stored, &WHOLE_NUMBERS)?, ty.clone()))
}

/// Converts a decimal column back to what its table stores. Other columns stay as they are.
pub fn from_arrow(array: &ArrayRef, field: &Field) -> Result<ArrayRef, ArrowError> {
    if !matches!(field.data_type(), DataType::Decimal128(..)) {
        return Ok(array.clone());
    }
    let is_text = field.metadata().get(KIND_KEY).is_some_and(|kind| kind == Kind::Text.name());
    strict_cast(
        &relabel(array, WHOLE_NUMBERS),
        if is_text { &DataType::Utf8 } else { &DataType::Int64 },
    )
}
