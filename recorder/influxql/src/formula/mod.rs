//! Compiled expressions, evaluated row by row.

mod binary;
mod math;
mod standalone;

use crate::statement::{Expr, Literal, Name, Op, Pattern};
use crate::value::Value;

pub(crate) use binary::{binary, fit};
pub(crate) use math::Math;
pub use standalone::Calculation;

/// An expression whose names are resolved to indices into a list of values.
#[derive(Clone, Debug)]
pub(crate) enum Formula {
    Slot(usize),
    Value(Value),
    Pattern(Pattern),
    Binary(Op, Box<Formula>, Box<Formula>),
    Math(Math, Vec<Formula>),
}

impl Formula {
    /// Compiles an expression without aggregates. `index` resolves a name to its index.
    pub fn of(expr: &Expr, index: &mut dyn FnMut(&Name) -> usize) -> Self {
        match expr {
            Expr::Name(name) => Self::Slot(index(name)),
            Expr::Binary(op, left, right) => {
                let left = Box::new(Self::of(left, index));
                Self::Binary(*op, left, Box::new(Self::of(right, index)))
            }
            Expr::Call(name, args) => match Math::named(name) {
                Some(math) => {
                    Self::Math(math, args.iter().map(|arg| Self::of(arg, index)).collect())
                }
                None => Self::Value(Value::Null),
            },
            Expr::Pattern(pattern) => Self::Pattern(pattern.clone()),
            Expr::Literal(value) => Self::Value(literal(value)),
            Expr::Star(_) => Self::Value(Value::Null),
        }
    }

    /// Evaluates it. With `whole`, dividing integers gives an integer, as in WHERE.
    pub fn value(&self, values: &[Value], whole: bool) -> Value {
        match self {
            Self::Slot(at) => values[*at].clone(),
            Self::Value(value) => value.clone(),
            Self::Pattern(_) => Value::Null,
            Self::Binary(op @ (Op::Matches | Op::NotMatches), text, pattern) => {
                match (text.value(values, whole), &**pattern) {
                    (Value::Text(text), Self::Pattern(pattern)) => {
                        Value::Boolean(pattern.is_match(&text) == (*op == Op::Matches))
                    }
                    _ => Value::Boolean(false),
                }
            }
            Self::Binary(op, left, right) => {
                binary(*op, &left.value(values, whole), &right.value(values, whole), whole)
            }
            Self::Math(math, args) => {
                let first = args[0].value(values, whole);
                let second = args.get(1).map(|arg| arg.value(values, whole));
                math.value(&first, second.as_ref())
            }
        }
    }

    /// The index that it reads, if it does nothing else.
    pub fn place(&self) -> Option<usize> {
        match self {
            Self::Slot(at) => Some(*at),
            _ => None,
        }
    }
}

/// A literal as a value. Durations become null: they have no arithmetic here.
pub(crate) fn literal(literal: &Literal) -> Value {
    match literal {
        Literal::Integer(value) => Value::Integer(*value),
        Literal::Unsigned(value) => Value::Unsigned(*value),
        Literal::Float(value) => Value::Float(*value),
        Literal::Text(text) => Value::Text(text.as_str().into()),
        Literal::Boolean(value) => Value::Boolean(*value),
        Literal::Duration(_) | Literal::Time(_) => Value::Null,
    }
}
