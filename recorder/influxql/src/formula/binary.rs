//! Applies the binary operators of InfluxQL to two values of any type.

use crate::statement::Op;
use crate::value::Value;

/// What dividing two integers gives.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IntegerDivision {
    /// `7 / 2` is 3, as in WHERE.
    Truncate,
    /// `7 / 2` is 3.5, as in the columns of a SELECT.
    ToFloat,
}

/// Applies an operator. A comparison with null is false; arithmetic with null gives null, and so
/// does dividing by 0. Integers that overflow 64 bits become floats.
pub(crate) fn apply_operator(
    op: Op,
    left: &Value,
    right: &Value,
    division: IntegerDivision,
) -> Value {
    if op.is_condition() {
        return Value::Boolean(condition_holds(op, left, right));
    }
    match (left, right) {
        (Value::Boolean(a), b) | (b, Value::Boolean(a)) => apply_to_booleans(op, *a, b),
        (Value::Float(_), _) | (_, Value::Float(_)) => match (left.as_f64(), right.as_f64()) {
            (Some(a), Some(b)) => apply_to_floats(op, a, b),
            _ => Value::Null,
        },
        _ => match (as_integer(left), as_integer(right)) {
            (Some(_), Some(0)) if matches!(op, Op::Divide | Op::Remainder) => Value::Null,
            (Some(a), Some(b)) if op == Op::Divide && division == IntegerDivision::ToFloat => {
                Value::Float(a as f64 / b as f64)
            }
            (Some(a), Some(b)) => {
                integer_value(apply_to_integers(op, a, b), is_unsigned(left) || is_unsigned(right))
            }
            _ => Value::Null,
        },
    }
}

/// Computes `left - right` by the rules of [`apply_operator`].
pub(crate) fn subtract(left: &Value, right: &Value) -> Value {
    apply_operator(Op::Subtract, left, right, IntegerDivision::Truncate)
}

/// Evaluates AND, OR or a comparison. Any other operator gives false.
pub(crate) fn condition_holds(op: Op, left: &Value, right: &Value) -> bool {
    let is_true = |value: &Value| matches!(value, Value::Boolean(true));
    match (op, left, right) {
        (Op::And, ..) => is_true(left) && is_true(right),
        (Op::Or, ..) => is_true(left) || is_true(right),
        // Strings and booleans can be equal, but have no order.
        (Op::Equal | Op::NotEqual, Value::Text(a), Value::Text(b)) => op.holds(Some(a.cmp(b))),
        (Op::Equal | Op::NotEqual, Value::Boolean(a), Value::Boolean(b)) => {
            op.holds(Some(a.cmp(b)))
        }
        _ => compare_numbers(op, left, right),
    }
}

/// If one side is no number, every comparison is false, even `!=`.
fn compare_numbers(op: Op, left: &Value, right: &Value) -> bool {
    // Large integers would lose digits as floats.
    if let (Some(a), Some(b)) = (as_integer(left), as_integer(right)) {
        return op.holds(Some(a.cmp(&b)));
    }
    match (left.as_f64(), right.as_f64()) {
        (Some(a), Some(b)) => op.holds(a.partial_cmp(&b)),
        _ => false,
    }
}

fn apply_to_booleans(op: Op, a: bool, b: &Value) -> Value {
    let Value::Boolean(b) = *b else { return Value::Null };
    match op {
        Op::BitAnd => Value::Boolean(a & b),
        Op::BitOr => Value::Boolean(a | b),
        Op::BitXor => Value::Boolean(a ^ b),
        _ => Value::Null,
    }
}

fn apply_to_floats(op: Op, a: f64, b: f64) -> Value {
    let value = match op {
        Op::Add => a + b,
        Op::Subtract => a - b,
        Op::Multiply => a * b,
        Op::Divide if b != 0.0 => a / b,
        Op::Remainder if b != 0.0 => a % b,
        _ => return Value::Null,
    };
    Value::Float(value)
}

fn as_integer(value: &Value) -> Option<i128> {
    match value {
        Value::Integer(value) => Some(i128::from(*value)),
        Value::Unsigned(value) => Some(i128::from(*value)),
        _ => None,
    }
}

fn is_unsigned(value: &Value) -> bool {
    matches!(value, Value::Unsigned(_))
}

/// The operands have 64 bits, so only the product of two large unsigned ones can overflow. The
/// caller rules out conditions and a divisor of 0.
fn apply_to_integers(op: Op, a: i128, b: i128) -> i128 {
    match op {
        Op::Add => a + b,
        Op::Subtract => a - b,
        Op::Multiply => a.saturating_mul(b),
        Op::Divide => a / b,
        Op::Remainder => a % b,
        Op::BitAnd => a & b,
        Op::BitOr => a | b,
        _ => a ^ b,
    }
}

/// Converts an integer to a 64-bit type that holds it, or else to a float.
pub(crate) fn integer_value(value: i128, prefer_unsigned: bool) -> Value {
    match (i64::try_from(value), u64::try_from(value)) {
        (_, Ok(value)) if prefer_unsigned => Value::Unsigned(value),
        (Ok(value), _) => Value::Integer(value),
        (_, Ok(value)) => Value::Unsigned(value),
        _ => Value::Float(value as f64),
    }
}
