//! *Terms*, the values that Flux expressions evaluate to, and the scopes that hold them.
//!
//! A query is evaluated before any data is read. So besides constants, a term can describe later
//! work: a formula to compute for each row, or a stream of tables to read.

use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::Pattern;

use crate::error::{Failure, QueryOffset, Result};
use crate::formula::Formula;
use crate::syntax::{Function, Literal};
use crate::time::{Duration, TimeRange};
use crate::transform::{Step, Transform};
use crate::value::describe;

/// A stream may chain at most this many transforms.
const MAX_STEPS: usize = 200;

#[derive(Clone, Debug)]
pub(crate) enum Term {
    Value(Value),
    Duration(Duration),
    Pattern(Pattern),
    Array(Arc<[Term]>),
    Record(Arc<[(Arc<str>, Term)]>),
    /// The `r` of a row function, which stands for any row. It lists the columns that `{r with …}`
    /// has changed.
    Row(Arc<[(Arc<str>, Formula)]>),
    /// A value that depends on the row.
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
    pub source: StreamSource,
    pub steps: Vec<Arc<Step>>,
    /// Whether its last step is `yield()`.
    pub is_yielded: bool,
}

impl Stream {
    pub fn new(source: StreamSource) -> Self {
        Self { source, steps: Vec::new(), is_yielded: false }
    }

    pub fn push_step(&mut self, position: QueryOffset, transform: Transform) -> Result<()> {
        if self.steps.len() == MAX_STEPS {
            let message = format!("more than {MAX_STEPS} chained functions");
            return Err(Failure::new(position, message));
        }
        self.steps.push(Arc::new(Step { position, transform }));
        self.is_yielded = false;
        Ok(())
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum StreamSource {
    Bucket(Bucket),
    /// The list of all buckets.
    Buckets,
    /// The symbolic input with which the function of `aggregateWindow()` is evaluated.
    Windows,
}

/// The bucket that a call of `from()` names.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Bucket {
    pub position: QueryOffset,
    pub name: Arc<str>,
    /// This is set by `range()`. A bucket cannot be read without it.
    pub range: Option<TimeRange>,
}

impl Term {
    pub fn symbolic_row() -> Self {
        Self::Row([].into())
    }

    /// Says what kind of term it is, for error messages.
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
    pub fn into_formula(self, position: QueryOffset) -> Result<Formula> {
        match self {
            Self::Value(value) => Ok(Formula::Value(value)),
            Self::Formula(formula) => Ok(formula),
            other => Err(Failure::new(
                position,
                format!("a value is expected here, not {}", other.describe()),
            )),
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

/// Looks up a member of a record, or a changed column of a row.
pub(super) fn find_member<'m, T>(members: &'m [(Arc<str>, T)], name: &str) -> Option<&'m T> {
    let (_, value) = members.iter().find(|(member, _)| **member == *name)?;
    Some(value)
}

/// Appends a member, and removes any earlier one of that name.
pub(super) fn set_member<T>(members: &mut Vec<(Arc<str>, T)>, name: &Arc<str>, value: T) {
    members.retain(|(member, _)| member != name);
    members.push((name.clone(), value));
}

/// The variables in scope, as a linked list that closures can share. Later ones shadow earlier
/// ones.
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
        while let Some(binding) = &scope.0 {
            if *binding.name == *name {
                return Some(&binding.term);
            }
            scope = &binding.outer;
        }
        None
    }
}
