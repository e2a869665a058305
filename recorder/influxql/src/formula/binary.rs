//! Binary operators.

use crate::statement::Op;
use crate::value::Value;

/// Applies an operator. A comparison with null is false; arithmetic with null gives null, and so does dividing by 0.
/// Integers that overflow 64 bits become floats.
pub(crate) fn binary(op: Op, left: &Value, right: &Value, whole: bool) -> Value {
    if op.is_condition() {
        return Value::Boolean(condition(op, left, right));
    }
    match (left, right) {
        (Value::Boolean(a), b) | (b, Value::Boolean(a)) => logic(op, *a, b),
        (Value::Float(_), _) | (_, Value::Float(_)) => match (left.as_f64(), right.as_f64()) {
            (Some(a), Some(b)) => float(op, a, b),
            _ => Value::Null,
        },
        _ => match (integer(left), integer(right)) {
            (Some(_), Some(0)) if matches!(op, Op::Divide | Op::Remainder) => Value::Null,
            (Some(a), Some(b)) if op == Op::Divide && !whole => Value::Float(a as f64 / b as f64),
            (Some(a), Some(b)) => fit(integers(op, a, b), unsigned(left) || unsigned(right)),
            _ => Value::Null,
        },
    }
}

fn condition(op: Op, left: &Value, right: &Value) -> bool {
    let is = |value: &Value| matches!(value, Value::Boolean(true));
    match op {
        Op::And => return is(left) && is(right),
        Op::Or => return is(left) || is(right),
        _ => {}
    }
    let order = match (left, right) {
        (Value::Text(a), Value::Text(b)) if matches!(op, Op::Equal | Op::NotEqual) => {
            Some(a.cmp(b))
        }
        (Value::Boolean(a), Value::Boolean(b)) if matches!(op, Op::Equal | Op::NotEqual) => {
            Some(a.cmp(b))
        }
        _ => match (integer(left), integer(right)) {
            (Some(a), Some(b)) => Some(a.cmp(&b)),
            _ => match (left.as_f64(), right.as_f64()) {
                (Some(a), Some(b)) => return op.holds(a.partial_cmp(&b)),
                _ => None,
            },
        },
    };
    order.is_some_and(|order| op.holds(Some(order)))
}

fn logic(op: Op, a: bool, b: &Value) -> Value {
    let Value::Boolean(b) = *b else { return Value::Null };
    match op {
        Op::BitAnd => Value::Boolean(a & b),
        Op::BitOr => Value::Boolean(a | b),
        Op::BitXor => Value::Boolean(a ^ b),
        _ => Value::Null,
    }
}

fn float(op: Op, a: f64, b: f64) -> Value {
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

fn integer(value: &Value) -> Option<i128> {
    match value {
        Value::Integer(value) => Some(i128::from(*value)),
        Value::Unsigned(value) => Some(i128::from(*value)),
        _ => None,
    }
}

fn unsigned(value: &Value) -> bool {
    matches!(value, Value::Unsigned(_))
}

/// Numbers of 64 bits cannot overflow 128.
fn integers(op: Op, a: i128, b: i128) -> i128 {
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

/// An integer in the type that holds it.
pub(crate) fn fit(value: i128, unsigned: bool) -> Value {
    match (i64::try_from(value), u64::try_from(value)) {
        (_, Ok(value)) if unsigned => Value::Unsigned(value),
        (Ok(value), _) => Value::Integer(value),
        (_, Ok(value)) => Value::Unsigned(value),
        _ => Value::Float(value as f64),
    }
}
