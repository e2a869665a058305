//! Converts Arrow's decimals to text, the form in which the sink takes exact numbers.
//!
//! A decimal is an integer of *units* times 10^-scale. A type is *wide* if it allows more than the
//! 38 digits that a table keeps. Its actual values may still fit.

use arrow::array::{ArrayRef, AsArray, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Decimal32Type, Decimal64Type, Decimal128Type, Decimal256Type, DecimalType, Field,
    FieldRef,
};
use arrow::error::ArrowError;
use tidewire_store::{Decimal, DecimalType as TableDecimal};

fn precision_and_scale(ty: &DataType) -> Option<(u8, i8)> {
    match ty {
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale)
        | DataType::Decimal256(precision, scale) => Some((*precision, *scale)),
        DataType::Dictionary(_, values) => precision_and_scale(values),
        _ => None,
    }
}

fn is_decimal(ty: &DataType) -> bool {
    precision_and_scale(ty).is_some()
}

/// Returns the type that a table gives a decimal type, or `None` if it is no decimal or a wide one.
pub fn table_type(ty: &DataType) -> Option<TableDecimal> {
    let (precision, scale) = precision_and_scale(ty)?;
    let stored = match u8::try_from(scale) {
        Ok(scale) => TableDecimal { precision: precision.max(scale), scale },
        // A table has no negative scales, so the zeros that one implies become digits.
        Err(_) => {
            TableDecimal { precision: precision.saturating_add(scale.unsigned_abs()), scale: 0 }
        }
    };
    (stored.precision <= Decimal::MAX_DIGITS).then_some(stored)
}

pub fn is_wide(ty: &DataType) -> bool {
    is_decimal(ty) && table_type(ty).is_none()
}

/// Replaces the dictionaries of decimals in a field's type by plain decimals.
pub fn without_dictionary(field: &FieldRef) -> FieldRef {
    let ty = match field.data_type() {
        DataType::Dictionary(_, values) if is_decimal(values) => (**values).clone(),
        DataType::Struct(members) => {
            DataType::Struct(members.iter().map(without_dictionary).collect())
        }
        DataType::List(item) => DataType::List(without_dictionary(item)),
        _ => return field.clone(),
    };
    Field::clone(field).with_data_type(ty).into()
}

/// Returns the values of a decimal column, or `None` for any other.
pub fn texts(array: &ArrayRef) -> Result<Option<StringArray>, ArrowError> {
    let Some((_, scale)) = precision_and_scale(array.data_type()) else { return Ok(None) };
    Ok(Some(match array.data_type() {
        DataType::Dictionary(_, values) => return texts(&cast(array, values)?),
        DataType::Decimal32(..) => format_array::<Decimal32Type>(array, scale),
        DataType::Decimal64(..) => format_array::<Decimal64Type>(array, scale),
        DataType::Decimal128(..) => format_array::<Decimal128Type>(array, scale),
        _ => format_array::<Decimal256Type>(array, scale),
    }))
}

fn format_array<T: DecimalType<Native: ToString>>(array: &ArrayRef, scale: i8) -> StringArray {
    // Without the zeros at the end of its fraction, a value of a wide type is more likely to fit.
    let trims_zeros = is_wide(array.data_type());
    let values = array.as_primitive::<T>().iter();
    values.map(|units| Some(format_decimal(&units?.to_string(), scale, trims_zeros))).collect()
}

fn format_decimal(units: &str, scale: i8, trims_zeros: bool) -> String {
    let places = usize::from(scale.unsigned_abs());
    if scale <= 0 {
        let zeros = if units == "0" { 0 } else { places };
        return units.to_owned() + &"0".repeat(zeros);
    }

    let (sign, digits) = units.split_at(usize::from(units.starts_with('-')));
    // The padding leaves at least one digit before the point.
    let digits = format!("{digits:0>width$}", width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    let fraction = if trims_zeros { fraction.trim_end_matches('0') } else { fraction };
    if fraction.is_empty() { format!("{sign}{whole}") } else { format!("{sign}{whole}.{fraction}") }
}
