//! Evaluates a checked expression on the field values of one sample.
//!
//! A dispose carries only the key, so the logic has three values: a condition is `None` if it
//! depends on a field that is *unknown*, since it is not in the key. That differs from a field that
//! is *absent* from a sample, such as an unset optional member, which makes its predicate false.

use std::cmp::Ordering;

use tidewire_idl::cdr::FieldValue;

use crate::ast::Op;
use crate::check::{Condition, Operand, Program};
use crate::constant::Constant;

/// The fields of one sample or, if `KEY_ONLY`, of a serialised key, where only some are known.
pub(crate) struct Evaluator<'a, const KEY_ONLY: bool> {
    pub program: &'a Program,
    pub constants: &'a [Constant],
    pub values: &'a [FieldValue<'a>],
}

/// A field or a constant, widened so that all integers and all floats have one type each.
#[derive(Clone, Copy)]
enum Comparable<'a> {
    Bool(bool),
    Integer(i128),
    Float(f64),
    Text(&'a str),
    Char(char),
}

impl<const KEY_ONLY: bool> Evaluator<'_, KEY_ONLY> {
    /// Evaluates a condition. For a key, `None` if the result depends on non-key fields.
    pub fn evaluate(&self, condition: &Condition) -> Option<bool> {
        match condition {
            Condition::And(operands) => self.evaluate_until(operands, false),
            Condition::Or(operands) => self.evaluate_until(operands, true),
            Condition::Not(inner) => self.evaluate(inner).map(|value| !value),
            Condition::Compare { field, op, with } => {
                let left = self.field(*field)?;
                let right = match with {
                    Operand::Field(other) => self.field(*other)?,
                    Operand::Constant(index) => self.constant(*index),
                };
                Some(left.zip(right).is_some_and(|(left, right)| holds(left, *op, right)))
            }
            Condition::Like { field, pattern } => {
                let value = self.field(*field)?;
                let Some(Constant::Pattern(pattern)) = self.constants.get(*pattern) else {
                    return Some(false);
                };
                Some(match value {
                    Some(Comparable::Text(text)) => pattern.matches(text),
                    Some(Comparable::Char(c)) => pattern.matches(c.encode_utf8(&mut [0; 4])),
                    _ => false,
                })
            }
            Condition::Between { field, is_negated, low, high } => {
                let value = self.field(*field)?;
                let low = self.constant(*low);
                let high = self.constant(*high);
                let (Some(value), Some(low), Some(high)) = (value, low, high) else {
                    return Some(false);
                };

                // NOT BETWEEN is no plain negation: a NaN is neither inside nor outside.
                Some(if *is_negated {
                    holds(value, Op::Less, low) || holds(value, Op::Greater, high)
                } else {
                    holds(value, Op::GreaterEqual, low) && holds(value, Op::LessEqual, high)
                })
            }
        }
    }

    /// Three-valued AND and OR: the first `decisive` result wins. Otherwise any unknown makes the
    /// result unknown.
    fn evaluate_until(&self, operands: &[Condition], decisive: bool) -> Option<bool> {
        let mut are_all_known = true;
        for condition in operands {
            match self.evaluate(condition) {
                Some(value) if value == decisive => return Some(decisive),
                Some(_) => {}
                None => are_all_known = false,
            }
        }
        are_all_known.then_some(!decisive)
    }

    /// A field's value: `None` if it is not in the key, `Some(None)` if it is absent from the
    /// sample.
    fn field(&self, slot: usize) -> Option<Option<Comparable<'_>>> {
        if KEY_ONLY && !self.program.fields.get(slot).is_some_and(|field| field.key) {
            return None;
        }
        Some(match self.values.get(slot)? {
            FieldValue::Null => None,
            FieldValue::Bool(value) => Some(Comparable::Bool(*value)),
            FieldValue::I64(value) => Some(Comparable::Integer(i128::from(*value))),
            FieldValue::U64(value) => Some(Comparable::Integer(i128::from(*value))),
            FieldValue::F32(value) => Some(Comparable::Float(f64::from(*value))),
            FieldValue::F64(value) => Some(Comparable::Float(*value)),
            FieldValue::Char(value) => Some(Comparable::Char(*value)),
            FieldValue::Text(value) => Some(Comparable::Text(value)),
        })
    }

    fn constant(&self, index: usize) -> Option<Comparable<'_>> {
        Some(match self.constants.get(index)? {
            Constant::Bool(value) => Comparable::Bool(*value),
            Constant::Integer(value) => Comparable::Integer(*value),
            Constant::Float(value) => Comparable::Float(*value),
            Constant::Text(value) => Comparable::Text(value),
            Constant::Pattern(_) => return None,
        })
    }
}

fn holds(left: Comparable<'_>, op: Op, right: Comparable<'_>) -> bool {
    let order = order(left, right);
    match op {
        Op::Equal => order == Some(Ordering::Equal),
        Op::NotEqual => order != Some(Ordering::Equal),
        Op::Less => order == Some(Ordering::Less),
        Op::LessEqual => matches!(order, Some(Ordering::Less | Ordering::Equal)),
        Op::Greater => order == Some(Ordering::Greater),
        Op::GreaterEqual => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
    }
}

/// Compares two values; `None` if one is a NaN.
fn order(left: Comparable<'_>, right: Comparable<'_>) -> Option<Ordering> {
    use Comparable::{Bool, Char, Float, Integer, Text};
    match (left, right) {
        (Integer(a), Integer(b)) => Some(a.cmp(&b)),
        (Float(a), Float(b)) => a.partial_cmp(&b),
        (Integer(a), Float(b)) => compare_exactly(a, b),
        (Float(a), Integer(b)) => compare_exactly(b, a).map(Ordering::reverse),
        (Text(a), Text(b)) => Some(a.cmp(b)),
        (Char(a), Char(b)) => Some(a.cmp(&b)),
        (Char(a), Text(b)) => Some((*a.encode_utf8(&mut [0; 4])).cmp(b)),
        (Text(a), Char(b)) => Some(a.cmp(b.encode_utf8(&mut [0; 4]))),
        (Bool(a), Bool(b)) => Some(a.cmp(&b)),
        // Type checking rejects all other pairs.
        _ => None,
    }
}

/// Compares an integer of 64 bits with a floating point number, without rounding either.
fn compare_exactly(integer: i128, float: f64) -> Option<Ordering> {
    if float.is_nan() {
        return None;
    }

    // The cast saturates, so huge numbers and infinities end up beyond every integer of 64 bits.
    let whole = float.trunc() as i128;
    // If the whole parts are equal, the fraction decides. Adding 0.0 turns -0.0 into 0.0, which
    // `total_cmp` would tell apart.
    Some(integer.cmp(&whole).then_with(|| 0.0f64.total_cmp(&(float.fract() + 0.0))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn integers_meet_floating_point_numbers_exactly() {
        use Ordering::{Equal, Greater, Less};
        for (integer, float, expected) in [
            (3, 3.0, Equal),
            (3, 3.5, Less),
            (-3, -3.5, Greater),
            (0, -0.0, Equal),
            (0, -0.5, Greater),
            (0, 0.5, Less),
            (9_007_199_254_740_993, 9_007_199_254_740_992.0, Greater),
            (i128::from(u64::MAX), 18_446_744_073_709_551_616.0, Less),
            (i128::from(i64::MIN), -9_223_372_036_854_775_808.0, Equal),
            (5, f64::INFINITY, Less),
            (5, f64::NEG_INFINITY, Greater),
            (5, 1e300, Less),
        ] {
            assert_eq!(compare_exactly(integer, float), Some(expected), "{integer} {float}");
        }
        assert_eq!(compare_exactly(5, f64::NAN), None);
    }
}
