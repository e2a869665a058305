//! The values that expressions evaluate to.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::Pattern;

use crate::error::{Failure, Offset, Result};
use crate::formula::{Formula, describe};
use crate::syntax::{Function, Literal};
use crate::time::Duration;
use crate::transform::Step;

#[derive(Clone, Debug)]
pub(crate) enum Term {
    Value(Value),
    Duration(Duration),
    Pattern(Pattern),
    Array(Arc<[Term]>),
    Record(Arc<[(Arc<str>, Term)]>),
    /// The symbolic row, and what `{r with …}` has changed in it.
    Row(Arc<[(Arc<str>, Formula)]>),
    /// Depends on the row.
    Formula(Formula),
    Stream(Stream),
    /// A closure that the query defines.
    Function(Arc<Function>, Scope),
    Builtin(&'static str),
    /// A package by its path.
    Package(Arc<str>),
}

/// A source and the steps that are applied to it.
#[derive(Clone, Debug)]
pub(crate) struct Stream {
    pub source: Source,
    pub steps: Vec<Arc<Step>>,
    /// Whether its last step is `yield()`.
    pub yielded: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Source {
    Bucket(Bucket),
    /// The list of all buckets.
    Buckets,
    /// The symbolic input with which the function of `aggregateWindow()` is evaluated.
    Windows,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Bucket {
    pub at: Offset,
    pub name: Arc<str>,
    /// The inclusive start and the exclusive end.
    pub range: Option<(i64, i64)>,
}

impl Term {
    /// For error messages.
    pub fn describe(&self) -> String {
        match self {
            Self::Value(value) => describe(value),
            Self::Duration(_) => "a duration".to_owned(),
            Self::Pattern(_) => "a regular expression".to_owned(),
            Self::Array(_) => "an array".to_owned(),
            Self::Record(_) => "an object".to_owned(),
            Self::Row(_) => "a row".to_owned(),
            Self::Formula(_) => "a value of a row".to_owned(),
            Self::Stream(_) => "a stream of tables".to_owned(),
            Self::Function(..) => "a function".to_owned(),
            Self::Builtin(name) => format!("the function `{name}`"),
            Self::Package(path) => format!("the package `{path}`"),
        }
    }

    /// Converts the term to a row expression.
    pub fn formula(self, at: Offset) -> Result<Formula> {
        match self {
            Self::Value(value) => Ok(Formula::Value(value)),
            Self::Formula(formula) => Ok(formula),
            other => {
                Err(Failure::new(at, format!("a value is expected here, not {}", other.describe())))
            }
        }
    }
}

impl From<Literal> for Term {
    fn from(literal: Literal) -> Self {
        match literal {
            Literal::Value(value) => Self::Value(value),
            Literal::Duration(duration) => Self::Duration(duration),
            Literal::Pattern(pattern) => Self::Pattern(pattern),
        }
    }
}

impl From<Formula> for Term {
    fn from(formula: Formula) -> Self {
        match formula {
            Formula::Value(value) => Self::Value(value),
            formula => Self::Formula(formula),
        }
    }
}

/// The variables in scope. Later ones shadow earlier ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct Scope(Option<Arc<Binding>>);

#[derive(Debug)]
struct Binding {
    name: Arc<str>,
    term: Term,
    outer: Scope,
}

impl Scope {
    pub fn with(self, name: Arc<str>, term: Term) -> Self {
        Self(Some(Arc::new(Binding { name, term, outer: self })))
    }

    pub fn find(&self, name: &str) -> Option<&Term> {
        let mut scope = self;
        while let Some(bound) = &scope.0 {
            if *bound.name == *name {
                return Some(&bound.term);
            }
            scope = &bound.outer;
        }
        None
    }
}
