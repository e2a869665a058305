//! Lossless conversions between the types of values, for rules and for corrections.

use crate::{Kind, Value};

/// Beyond this, not every integer is exactly representable as a float.
const MAX_EXACT_INTEGER: u64 = 1 << 53;

/// Converts a value to a number or a boolean, if nothing is lost. For strings, use
/// [`cast_to_text`], which cannot fail.
pub fn cast_to_scalar(value: Value<'_>, to: Kind) -> Option<Value<'static>> {
    match value {
        Value::Float(value) => cast_float(value, to),
        Value::Integer(value) => cast_integer(value, to),
        Value::Unsigned(value) => cast_integer(i64::try_from(value).ok()?, to),
        Value::Boolean(value) => cast_integer(value.into(), to),
        Value::Text(text) => parse(text.trim(), to),
    }
}

pub fn cast_to_text(value: Value<'_>) -> String {
    match value {
        Value::Text(text) => text.to_owned(),
        Value::Float(value) => value.to_string(),
        Value::Integer(value) => value.to_string(),
        Value::Unsigned(value) => value.to_string(),
        Value::Boolean(value) => value.to_string(),
    }
}

fn cast_float(value: f64, to: Kind) -> Option<Value<'static>> {
    match to {
        Kind::Float => Some(Value::Float(value)),
        Kind::Integer if is_exact_integer(value) => Some(Value::Integer(value as i64)),
        Kind::Unsigned if is_exact_integer(value) && value >= 0.0 => {
            Some(Value::Unsigned(value as u64))
        }
        Kind::Boolean if value == 0.0 || value == 1.0 => Some(Value::Boolean(value == 1.0)),
        _ => None,
    }
}

fn is_exact_integer(value: f64) -> bool {
    value.fract() == 0.0 && value.abs() <= MAX_EXACT_INTEGER as f64
}

fn cast_integer(value: i64, to: Kind) -> Option<Value<'static>> {
    match to {
        Kind::Integer => Some(Value::Integer(value)),
        Kind::Unsigned => u64::try_from(value).ok().map(Value::Unsigned),
        _ if value.unsigned_abs() <= MAX_EXACT_INTEGER => cast_float(value as f64, to),
        _ => None,
    }
}

fn parse(text: &str, to: Kind) -> Option<Value<'static>> {
    if to == Kind::Boolean && text.eq_ignore_ascii_case("true") {
        return Some(Value::Boolean(true));
    }
    if to == Kind::Boolean && text.eq_ignore_ascii_case("false") {
        return Some(Value::Boolean(false));
    }
    if let Ok(integer) = text.parse() {
        return cast_integer(integer, to);
    }
    let float: f64 = text.parse().ok()?;
    // `inf` and `nan` do not count as numbers.
    if float.is_finite() { cast_float(float, to) } else { None }
}

/// The name of a type in messages.
pub fn type_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Float | Kind::Integer | Kind::Unsigned => "a number",
        Kind::Boolean => "true or false",
        Kind::Text => "a string",
    }
}
