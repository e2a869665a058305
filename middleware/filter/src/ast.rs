//! The syntax tree of an expression, before type checking.

use std::ops::Range;

use tidewire_idl::cdr::FieldStep;

use crate::error::Problem;

#[derive(Clone, Debug)]
pub(crate) enum Expr {
    And(Vec<Expr>),
    Or(Vec<Expr>),
    Not(Box<Expr>),
    Compare { left: Term, op: Op, right: Term },
    Like { text: Term, pattern: Term },
    Between { value: Term, not: bool, low: Term, high: Term },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Op {
    Equal,
    NotEqual,
    Less,
    LessEqual,
    Greater,
    GreaterEqual,
}

impl Expr {
    /// Whether all members are among these.
    pub fn check_names(&self, names: &[&str]) -> Result<(), Problem> {
        match self {
            Self::And(all) | Self::Or(all) => all.iter().try_for_each(|it| it.check_names(names)),
            Self::Not(inner) => inner.check_names(names),
            Self::Compare { left, right, .. } => {
                [left, right].map(|term| term.check(names)).into_iter().collect()
            }
            Self::Like { text, pattern } => {
                [text, pattern].map(|term| term.check(names)).into_iter().collect()
            }
            Self::Between { value, low, high, .. } => {
                [value, low, high].map(|term| term.check(names)).into_iter().collect()
            }
        }
    }
}

impl Term {
    fn check(&self, names: &[&str]) -> Result<(), Problem> {
        let TermKind::Path(steps) = &self.kind else { return Ok(()) };
        let Some((FieldStep::Member(first), span)) = steps.first() else { return Ok(()) };
        // A name may have dots and brackets of its own.
        let is_it = |name: &&&str| {
            name.strip_prefix(first.as_str())
                .is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '[']))
        };
        if names.iter().any(|name| is_it(&name)) {
            return Ok(());
        }
        let problem = Problem::new(span.clone(), format!("there is no `{first}`"));
        Err(problem.help(format!("there is {}", names.join(", "))))
    }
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

#[derive(Clone, Debug)]
pub(crate) enum TermKind {
    /// A field; or an enumerator, if it is one name.
    Path(Vec<(FieldStep, Range<usize>)>),
    /// `Scope::NAME`: an enumerator.
    Scoped(Vec<String>),
    Integer(i128),
    Float(f64),
    /// As written, without its quotes.
    Text(String),
    Bool(bool),
    /// `%n`.
    Parameter(usize),
}
