//! Arrow's decimals of any width, as the text that the sink takes.

use arrow::array::{ArrayRef, AsArray, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Decimal32Type, Decimal64Type, Decimal128Type, Decimal256Type, DecimalType, Field,
    FieldRef,
};
use arrow::error::ArrowError;
use tidewire_store::Decimal;

/// The precision and scale of a decimal type.
fn declared(ty: &DataType) -> Option<(u8, i8)> {
    match ty {
        DataType::Decimal32(precision, scale)
        | DataType::Decimal64(precision, scale)
        | DataType::Decimal128(precision, scale)
        | DataType::Decimal256(precision, scale) => Some((*precision, *scale)),
        DataType::Dictionary(_, values) => declared(values),
        _ => None,
    }
}

/// The precision and scale that a table gives a decimal type. `None` if it is none, or too wide.
pub fn narrow(ty: &DataType) -> Option<(u8, u8)> {
    let (precision, scale) = declared(ty)?;
    let (precision, scale) = match u8::try_from(scale) {
        Ok(scale) => (precision.max(scale), scale),
        Err(_) => (precision.saturating_add(scale.unsigned_abs()), 0),
    };
    (precision <= Decimal::MAX_DIGITS).then_some((precision, scale))
}

/// The precision and scale to declare for a decimal type. The scale of one that is too wide grows with its values.
pub fn stored(ty: &DataType) -> Option<(u8, u8)> {
    declared(ty).map(|_| narrow(ty).unwrap_or((Decimal::MAX_DIGITS, 0)))
}

/// Whether it is a decimal type whose values may not fit a table.
pub fn is_wide(ty: &DataType) -> bool {
    declared(ty).is_some() && narrow(ty).is_none()
}

/// A field in which dictionaries of decimals are plain decimals.
pub fn without_dictionary(field: &FieldRef) -> FieldRef {
    let ty = match field.data_type() {
        DataType::Dictionary(_, values) if declared(values).is_some() => (**values).clone(),
        DataType::Struct(all) => DataType::Struct(all.iter().map(without_dictionary).collect()),
        DataType::List(item) => DataType::List(without_dictionary(item)),
        _ => return field.clone(),
    };
    Field::clone(field).with_data_type(ty).into()
}

/// The values of a decimal column; `None` for any other.
pub fn texts(array: &ArrayRef) -> Result<Option<StringArray>, ArrowError> {
    let Some((_, scale)) = declared(array.data_type()) else { return Ok(None) };
    let trims = is_wide(array.data_type());
    Ok(Some(match array.data_type() {
        DataType::Dictionary(_, values) => return texts(&cast(array, values)?),
        DataType::Decimal32(..) => all::<Decimal32Type>(array, scale, trims),
        DataType::Decimal64(..) => all::<Decimal64Type>(array, scale, trims),
        DataType::Decimal128(..) => all::<Decimal128Type>(array, scale, trims),
        _ => all::<Decimal256Type>(array, scale, trims),
    }))
}

fn all<T: DecimalType<Native: ToString>>(array: &ArrayRef, scale: i8, trims: bool) -> StringArray {
    let units = array.as_primitive::<T>().iter();
    units.map(|units| Some(text(&units?.to_string(), scale, trims))).collect()
}

/// `units` × 10^-`scale`. `trims` removes zeros at the end of the fraction.
fn text(units: &str, scale: i8, trims: bool) -> String {
    let places = usize::from(scale.unsigned_abs());
    if scale <= 0 {
        return if units == "0" {
            units.to_owned()
        } else {
            units.to_owned() + &"0".repeat(places)
        };
    }
    let (sign, digits) = units.split_at(usize::from(units.starts_with('-')));
    let digits = format!("{digits:0>width$}", width = places + 1);
    let (whole, fraction) = digits.split_at(digits.len() - places);
    match if trims { fraction.trim_end_matches('0') } else { fraction } {
        "" => format!("{sign}{whole}"),
        fraction => format!("{sign}{whole}.{fraction}"),
    }
}
