//! Flux's rules for single values: comparison, arithmetic and conversion.
//!
//! Numbers of different types can be compared, but arithmetic needs equal types. Integers wrap
//! around on overflow.

use std::cmp::Ordering;

use tidewire_influxql::Value;
use tidewire_influxql::statement::Op;

use crate::csv::to_text;
use crate::error::{Failure, QueryOffset};
use crate::table::ColumnKind;
use crate::time::parse_time;

/// The limit for a concatenated string, which could otherwise double with each step of a query.
const MAX_STRING_BYTES: usize = 1 << 20;

/// An error quotes at most this much of a string.
const MAX_QUOTED_CHARS: usize = 40;

/// Why a value cannot be computed. It has no position in the query yet.
#[derive(Debug)]
pub(crate) struct EvalError {
    pub message: String,
    help: Option<&'static str>,
}

impl EvalError {
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), help: None }
    }

    fn help(self, help: &'static str) -> Self {
        Self { help: Some(help), ..self }
    }
}

/// Returns a function for `map_err` that places an [`EvalError`] in the query.
pub(crate) fn failure_at(position: QueryOffset) -> impl Fn(EvalError) -> Failure {
    move |EvalError { message, help }| Failure::Invalid {
        position,
        message,
        help: help.map(str::to_owned),
    }
}

pub(crate) fn is_true(value: &Value) -> bool {
    *value == Value::Boolean(true)
}

/// Names the type of a value, for error messages.
pub(crate) fn describe(value: &Value) -> String {
    match ColumnKind::of(value) {
        Some(kind) => format!("a value of type {}", kind.name()),
        None => "no value".to_owned(),
    }
}

/// Compares two values; null sorts first. `None` if they cannot be compared.
pub(crate) fn compare(a: &Value, b: &Value) -> Option<Ordering> {
    match (a, b) {
        (Value::Null, b) => Some(if b.is_null() { Ordering::Equal } else { Ordering::Less }),
        (_, Value::Null) => Some(Ordering::Greater),
        (Value::Integer(a), Value::Integer(b)) | (Value::Time(a), Value::Time(b)) => Some(a.cmp(b)),
        (Value::Unsigned(a), Value::Unsigned(b)) => Some(a.cmp(b)),
        (Value::Text(a), Value::Text(b)) => Some(a.cmp(b)),
        (Value::Boolean(a), Value::Boolean(b)) => Some(a.cmp(b)),
        (Value::Integer(a), Value::Unsigned(b)) => Some(i128::from(*a).cmp(&i128::from(*b))),
        (Value::Unsigned(a), Value::Integer(b)) => Some(i128::from(*a).cmp(&i128::from(*b))),
        (a, b) => a.as_f64()?.partial_cmp(&b.as_f64()?),
    }
}

/// Compares two values of one column, for sorting: null comes first, and NaN last.
pub(crate) fn total_order(a: &Value, b: &Value) -> Ordering {
    let is_nan = |value: &Value| matches!(value, Value::Float(value) if value.is_nan());
    compare(a, b).unwrap_or_else(|| is_nan(a).cmp(&is_nan(b)))
}

/// Applies a comparison or an arithmetic operator. The result is null if an operand is.
pub(crate) fn apply_operator(op: Op, a: &Value, b: &Value) -> Result<Value, EvalError> {
    if a.is_null() || b.is_null() {
        return Ok(Value::Null);
    }
    if !op.is_condition() {
        return arithmetic(op, a, b);
    }
    if !are_numbers(a, b) && ColumnKind::of(a) != ColumnKind::of(b) {
        return Err(type_mismatch(op, a, b));
    }
    Ok(Value::Boolean(op.holds(compare(a, b))))
}

fn are_numbers(a: &Value, b: &Value) -> bool {
    a.as_f64().is_some() && b.as_f64().is_some()
}

fn type_mismatch(op: Op, a: &Value, b: &Value) -> EvalError {
    // `Op` belongs to InfluxQL, which writes equality as `=`.
    let symbol = if op == Op::Equal { "==" } else { op.symbol() };
    EvalError::new(format!("`{symbol}` cannot be applied to {} and {}", describe(a), describe(b)))
}

/// Applies `+`, `-`, `*`, `/` or `%`. The parser produces no other arithmetic operator.
fn arithmetic(op: Op, a: &Value, b: &Value) -> Result<Value, EvalError> {
    let by_zero = || EvalError::new("an integer is divided by 0").help("write float(v: …)");
    Ok(match (a, b) {
        (Value::Float(a), Value::Float(b)) => Value::Float(match op {
            Op::Add => a + b,
            Op::Subtract => a - b,
            Op::Multiply => a * b,
            Op::Divide => a / b,
            _ => a % b,
        }),
        (Value::Integer(a), Value::Integer(b)) => Value::Integer(match op {
            Op::Add => a.wrapping_add(*b),
            Op::Subtract => a.wrapping_sub(*b),
            Op::Multiply => a.wrapping_mul(*b),
            _ if *b == 0 => return Err(by_zero()),
            Op::Divide => a.wrapping_div(*b),
            _ => a.wrapping_rem(*b),
        }),
        (Value::Unsigned(a), Value::Unsigned(b)) => Value::Unsigned(match op {
            Op::Add => a.wrapping_add(*b),
            Op::Subtract => a.wrapping_sub(*b),
            Op::Multiply => a.wrapping_mul(*b),
            _ if *b == 0 => return Err(by_zero()),
            Op::Divide => a / b,
            _ => a % b,
        }),
        (Value::Text(a), Value::Text(b)) if op == Op::Add => {
            if a.len() + b.len() > MAX_STRING_BYTES {
                let message = format!("a string gets longer than {MAX_STRING_BYTES} bytes");
                return Err(EvalError::new(message));
            }
            Value::Text([&**a, &**b].concat().into())
        }
        _ if are_numbers(a, b) => {
            return Err(type_mismatch(op, a, b).help("write 2.0 for 2, or float(v: …)"));
        }
        _ => return Err(type_mismatch(op, a, b)),
    })
}

/// The conversion of `float(v: …)` and similar functions.
pub(crate) fn convert(value: Value, to: ColumnKind) -> Result<Value, EvalError> {
    let from = ColumnKind::of(&value);
    if from.is_none() || from == Some(to) {
        return Ok(value);
    }

    let converted = match (&value, to) {
        (value, ColumnKind::Text) => Some(Value::Text(to_text(value).into())),
        (Value::Text(text), ColumnKind::Double) => text.parse().ok().map(Value::Float),
        (Value::Text(text), ColumnKind::Long) => text.parse().ok().map(Value::Integer),
        (Value::Text(text), ColumnKind::UnsignedLong) => text.parse().ok().map(Value::Unsigned),
        (Value::Text(text), ColumnKind::Boolean) => text.parse().ok().map(Value::Boolean),
        (Value::Text(text), ColumnKind::Time) => parse_time(text).map(Value::Time),
        (Value::Boolean(value), ColumnKind::Double) => {
            Some(Value::Float(f64::from(u8::from(*value))))
        }
        (Value::Boolean(value), ColumnKind::Long) => Some(Value::Integer(i64::from(*value))),
        (Value::Boolean(value), ColumnKind::UnsignedLong) => {
            Some(Value::Unsigned(u64::from(*value)))
        }
        (Value::Time(ns), ColumnKind::Long) => Some(Value::Integer(*ns)),
        (Value::Time(ns), ColumnKind::UnsignedLong) => Some(Value::Unsigned(*ns as u64)),
        (Value::Integer(ns), ColumnKind::Time) => Some(Value::Time(*ns)),
        (Value::Unsigned(ns), ColumnKind::Time) => Some(Value::Time(*ns as i64)),
        (Value::Float(value), ColumnKind::Long) => Some(Value::Integer(*value as i64)),
        (Value::Float(value), ColumnKind::UnsignedLong) => Some(Value::Unsigned(*value as u64)),
        (Value::Integer(value), ColumnKind::UnsignedLong) => Some(Value::Unsigned(*value as u64)),
        (Value::Unsigned(value), ColumnKind::Long) => Some(Value::Integer(*value as i64)),
        (value, ColumnKind::Double) => value.as_f64().map(Value::Float),
        (value, ColumnKind::Boolean) => match value.as_f64() {
            Some(0.0) => Some(Value::Boolean(false)),
            Some(1.0) => Some(Value::Boolean(true)),
            _ => None,
        },
        _ => None,
    };
    converted.ok_or_else(|| {
        let shown = match &value {
            Value::Text(text) => {
                format!("{:?}", text.chars().take(MAX_QUOTED_CHARS).collect::<String>())
            }
            other => describe(other),
        };
        EvalError::new(format!("{shown} cannot be converted to a {}", to.name()))
    })
}
