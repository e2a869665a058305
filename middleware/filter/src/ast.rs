//! The syntax tree of an expression, as the parser builds it. Its names are not yet resolved
//! against a type.
//!
//! A *span* is a range of bytes in the expression's text, which errors point at.

use std::ops::Range;

use tidewire_idl::cdr::FieldStep;

use crate::error::Problem;

/// A condition. The last three variants are *predicates*, which compare terms.
#[derive(Clone, Debug)]
pub(crate) enum Expr {
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Not(Box<Expr>),
    Compare { left: Term, op: Op, right: Term },
    Like { text: Term, pattern: Term },
    Between { value: Term, is_negated: bool, low: Term, high: Term },
}

impl Expr {
    /// Checks that each path begins like one of these names, and reports the first that does not.
    pub fn check_names(&self, names: &[&str]) -> Result<(), Problem> {
        match self {
            Self::And(operands) | Self::Or(operands) => {
                operands.iter().try_for_each(|operand| operand.check_names(names))
            }
            Self::Not(inner) => inner.check_names(names),
            Self::Compare { left, right, .. } => {
                left.check_name(names)?;
                right.check_name(names)
            }
            Self::Like { text, pattern } => {
                text.check_name(names)?;
                pattern.check_name(names)
            }
            Self::Between { value, low, high, .. } => {
                value.check_name(names)?;
                low.check_name(names)?;
                high.check_name(names)
            }
        }
    }
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Equal,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
}

impl Op {
    /// The operator with its operands swapped.
    pub fn flipped(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessEqual => Self::GreaterEqual,
            Self::Greater => Self::Less,
            Self::GreaterEqual => Self::LessEqual,
            same => same,
        }
    }
}

/// One side of a predicate, with its span.
#[derive(Clone, Debug)]
pub(crate) struct Term {
    pub kind: TermKind,
    pub span: Range<usize>,
}

impl Term {
    fn check_name(&self, names: &[&str]) -> Result<(), Problem> {
        let TermKind::Path(steps) = &self.kind else { return Ok(()) };
        let Some((FieldStep::Member(first), span)) = steps.first() else { return Ok(()) };
        if names.iter().any(|name| begins_with_member(name, first)) {
            return Ok(());
        }

        let problem = Problem::new(span.clone(), format!("there is no `{first}`"));
        Err(problem.help(format!("there is {}", names.join(", "))))
    }
}

/// A known name may be a path itself, such as `accel.x` or `position[2]`.
fn begins_with_member(name: &str, member: &str) -> bool {
    name.strip_prefix(member).is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
}

/// A member or an index in a path, with its span.
pub(crate) type SpannedStep = (FieldStep, Range<usize>);

#[derive(Clone, Debug)]
pub(crate) enum TermKind {
    /// A field; or an enumerator, if it is one name.
    Path(Vec<SpannedStep>),
    /// `Scope::NAME`: an enumerator.
    Scoped(Vec<String>),
    Integer(i128),
    Float(f64),
    /// A string without its quotes. Its escapes are not resolved yet.
    Text(String),
    Bool(bool),
    /// The parameter `%n`.
    Parameter(usize),
}
