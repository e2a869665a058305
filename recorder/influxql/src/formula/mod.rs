//! Formulas: expressions that are compiled once and evaluated row by row.
//!
//! The caller passes the inputs of a row as a list of values. A *slot* is an index into that list.

mod binary;
mod math;
mod standalone;

use crate::statement::{Expr, Literal, Name, Op, Pattern};
use crate::value::Value;

pub(crate) use binary::{
    IntegerDivision, apply_operator, condition_holds, integer_value, subtract,
};
pub(crate) use math::ScalarFunction;
pub use standalone::Calculation;

/// An expression whose names are resolved to slots.
#[derive(Clone, Debug)]
pub(crate) enum Formula {
    Slot(usize),
    Value(Value),
    /// A pattern has a meaning only on the right of `=~` and `!~`.
    Pattern(Pattern),
    Binary(Op, Box<Formula>, Box<Formula>),
    Call(ScalarFunction, Vec<Formula>),
}

impl Formula {
    /// Compiles an expression without aggregates. `slot_of` resolves a name to its slot.
    pub fn compile(expr: &Expr, slot_of: &mut dyn FnMut(&Name) -> usize) -> Self {
        match expr {
            Expr::Name(name) => Self::Slot(slot_of(name)),
            Expr::Binary(op, left, right) => {
                let left = Box::new(Self::compile(left, slot_of));
                Self::Binary(*op, left, Box::new(Self::compile(right, slot_of)))
            }
            Expr::Call(name, args) => match ScalarFunction::named(name) {
                Some(function) => Self::Call(
                    function,
                    args.iter().map(|arg| Self::compile(arg, slot_of)).collect(),
                ),
                None => Self::Value(Value::Null),
            },
            Expr::Pattern(pattern) => Self::Pattern(pattern.clone()),
            Expr::Literal(value) => Self::Value(literal_value(value)),
            Expr::Star(_) => Self::Value(Value::Null),
        }
    }

    /// Evaluates the formula for one row, which has a value for each slot.
    pub fn evaluate(&self, values: &[Value], division: IntegerDivision) -> Value {
        match self {
            Self::Slot(slot) => values[*slot].clone(),
            Self::Value(value) => value.clone(),
            Self::Pattern(_) => Value::Null,
            Self::Binary(op @ (Op::Matches | Op::NotMatches), text, pattern) => {
                match (text.evaluate(values, division), &**pattern) {
                    (Value::Text(text), Self::Pattern(pattern)) => {
                        Value::Boolean(pattern.is_match(&text) == (*op == Op::Matches))
                    }
                    _ => Value::Boolean(false),
                }
            }
            Self::Binary(op, left, right) => {
                let left = left.evaluate(values, division);
                let right = right.evaluate(values, division);
                apply_operator(*op, &left, &right, division)
            }
            Self::Call(function, args) => {
                let first = args[0].evaluate(values, division);
                let second = args.get(1).map(|arg| arg.evaluate(values, division));
                function.apply(&first, second.as_ref())
            }
        }
    }

    /// The slot that the formula reads, if it does nothing else.
    pub fn as_slot(&self) -> Option<usize> {
        match self {
            Self::Slot(slot) => Some(*slot),
            _ => None,
        }
    }
}

/// A literal as a value. Durations become null: they have no arithmetic here.
pub(crate) fn literal_value(literal: &Literal) -> Value {
    match literal {
        Literal::Integer(value) => Value::Integer(*value),
        Literal::Unsigned(value) => Value::Unsigned(*value),
        Literal::Float(value) => Value::Float(*value),
        Literal::Text(text) => Value::Text(text.as_str().into()),
        Literal::Boolean(value) => Value::Boolean(*value),
        Literal::Duration(_) | Literal::Time(_) => Value::Null,
    }
}
