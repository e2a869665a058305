//! The arithmetic of IDL's constant expressions.
//!
//! Two integers give an integer. An integer beside a float or a decimal takes on that kind, but
//! floats and decimals do not mix. Decimals are never rounded: an inexact result is an error.

use tidewire_text::Decimal;

use super::Constant::{self, Fixed, Float, Int};
use super::constant::describe;
use crate::fixed::FixedType;

/// An intermediate result may exceed the 64 bits of IDL's integers, but must stay below this.
const MAGNITUDE_LIMIT: u128 = 1 << 100;

#[derive(Debug, thiserror::Error)]
pub(super) enum OperatorError {
    #[error("`{0}` needs a number")]
    NeedsNumber(&'static str),
    #[error("`{0}` needs numbers")]
    NeedsNumbers(&'static str),
    #[error("`{0}` needs integers")]
    NeedsIntegers(&'static str),
    #[error("`{left} {op} {right}` has no value")]
    Undefined { left: i128, op: &'static str, right: i128 },
    #[error("`{left} {op} {right}` has no exact value")]
    Inexact { left: String, op: &'static str, right: String },
}

pub(super) fn apply_unary(op: &'static str, operand: Constant) -> Result<Constant, OperatorError> {
    let result = match (op, operand) {
        ("+", number @ (Int(_) | Float(_) | Fixed(_))) => Some(number),
        ("-", Fixed(number)) => Some(Fixed(Decimal { units: -number.units, ..number })),
        ("-", Int(number)) => number.checked_neg().map(Int),
        ("-", Float(number)) => Some(Float(-number)),
        ("~", Int(number)) => Some(Int(!number)),
        _ => None,
    };
    result.ok_or(OperatorError::NeedsNumber(op))
}

pub(super) fn apply_binary(
    op: &'static str,
    left: Constant,
    right: Constant,
) -> Result<Constant, OperatorError> {
    match (left, right) {
        (Int(left), Int(right)) => match apply_to_integers(op, left, right) {
            Some(result) if result.unsigned_abs() < MAGNITUDE_LIMIT => Ok(Int(result)),
            _ => Err(OperatorError::Undefined { left, op, right }),
        },
        (Float(left), Float(right)) => apply_to_floats(op, left, right),
        (Int(left), Float(right)) => apply_to_floats(op, left as f64, right),
        (Float(left), Int(right)) => apply_to_floats(op, left, right as f64),
        (left @ (Int(_) | Fixed(_)), right @ (Int(_) | Fixed(_))) => {
            match apply_to_decimals(op, &left, &right) {
                Some(result) => Ok(Fixed(result)),
                None => Err(OperatorError::Inexact {
                    left: describe(&left),
                    op,
                    right: describe(&right),
                }),
            }
        }
        _ => Err(OperatorError::NeedsNumbers(op)),
    }
}

/// `None` on overflow, division by zero, or a shift by other than 0 to 63 bits.
pub(super) fn apply_to_integers(op: &str, left: i128, right: i128) -> Option<i128> {
    match op {
        "|" => Some(left | right),
        "^" => Some(left ^ right),
        "&" => Some(left & right),
        "<<" | ">>" if !(0..64).contains(&right) => None,
        "<<" => left.checked_mul(1i128 << right),
        ">>" => Some(left >> right),
        "+" => left.checked_add(right),
        "-" => left.checked_sub(right),
        "*" => left.checked_mul(right),
        "/" => left.checked_div(right),
        "%" => left.checked_rem(right),
        _ => None,
    }
}

fn apply_to_floats(op: &'static str, left: f64, right: f64) -> Result<Constant, OperatorError> {
    match op {
        "+" => Ok(Float(left + right)),
        "-" => Ok(Float(left - right)),
        "*" => Ok(Float(left * right)),
        "/" => Ok(Float(left / right)),
        _ => Err(OperatorError::NeedsIntegers(op)),
    }
}

fn apply_to_decimals(op: &str, left: &Constant, right: &Constant) -> Option<Decimal> {
    let left = left.decimal()?;
    let right = right.decimal()?;
    let result = if op == "*" {
        Decimal { units: left.units.checked_mul(right.units)?, scale: left.scale + right.scale }
    } else {
        let scale = left.scale.max(right.scale);
        let left_units = left.with_scale(scale)?.units;
        let right_units = right.with_scale(scale)?.units;
        match op {
            "+" => Decimal { units: left_units.checked_add(right_units)?, scale },
            "-" => Decimal { units: left_units.checked_sub(right_units)?, scale },
            "/" => exact_quotient(left_units, right_units)?,
            _ => return None,
        }
    };
    // The scale stays, but this refuses a result with too many digits.
    result.with_scale(result.scale)
}

/// The quotient with the fewest decimal places that leave no remainder.
fn exact_quotient(dividend: i128, divisor: i128) -> Option<Decimal> {
    (0..=FixedType::MAX_DIGITS).find_map(|scale| {
        let scaled = dividend.checked_mul(10i128.pow(scale.into()))?;
        let is_exact = scaled.checked_rem(divisor)? == 0;
        is_exact.then(|| Decimal { units: scaled / divisor, scale })
    })
}
