//! The kinds of rules: one file for each, with its parser and its implementation.

mod convert;
mod derive;
mod lookup;
mod range;
mod rate;
mod rename;
mod schema;
mod script;

use std::rc::Rc;

use tidewire_qos::names::matches;
use tidewire_store::{DATABASE, TableName};
use tidewire_yaml::{Node, Problems, suggest};

use crate::bundle::Folder;
use crate::rows::{Rows, RuleRef};
use crate::samples::DecodedSample;

pub(crate) use rate::{Rate, Rates};
pub(crate) use schema::{Cast, cast};

/// What happens to a row that fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OnFailure {
    /// It goes to the quarantine instead of its table.
    Quarantine,
    /// Only the value is removed.
    Clear,
    /// It is stored, and also reported in the quarantine.
    Flag,
    /// It is counted and discarded.
    Drop,
    /// It is stored unchanged.
    Keep,
}

pub(crate) const ON_FAILURE_NAMES: [(&str, OnFailure); 5] = [
    ("quarantine", OnFailure::Quarantine),
    ("clear", OnFailure::Clear),
    ("flag", OnFailure::Flag),
    ("drop", OnFailure::Drop),
    ("keep", OnFailure::Keep),
];

#[derive(Clone, Debug)]
pub(crate) struct Rule {
    pub name: String,
    pub of: Target,
    pub on_failure: OnFailure,
    pub action: Action,
}

#[derive(Clone, Debug)]
pub(crate) enum Action {
    /// Checks rows as they will be stored, after all other rules.
    Rate(Rate),
    Other(Box<dyn Step>),
    /// Checks samples of topics.
    Samples(Box<dyn SampleCheck>),
}

/// What a rule applies to.
#[derive(Clone, Debug)]
pub(crate) enum Target {
    Tables(Names),
    Topics(Names),
}

impl Target {
    /// Tables of other databases are matched with the database as a prefix.
    pub fn matches_table(&self, table: &TableName) -> bool {
        match self {
            Self::Topics(_) => false,
            Self::Tables(names) if table.database == DATABASE => names.matches(&table.name),
            Self::Tables(names) => names.matches(&format!("{}.{}", table.database, table.name)),
        }
    }

    pub fn matches_topic(&self, topic: &str) -> bool {
        matches!(self, Self::Topics(names) if names.matches(topic))
    }
}

/// Checks or changes the rows of one table. Each copy may cache results for its table's series.
pub(crate) trait Step: std::fmt::Debug + Send + Sync {
    /// Returns how many rows it has changed.
    fn apply(&mut self, at: RuleRef, rows: &mut Rows) -> usize;

    /// A copy without per-table state.
    fn fresh_copy(&self) -> Box<dyn Step>;

    /// The table's name for the following rules.
    fn renamed(&self) -> Option<&str> {
        None
    }

    /// The names that a field may have had before this step, besides its own.
    fn earlier_names(&self, _field: &str) -> Vec<String> {
        Vec::new()
    }

    /// If it converts this field: the resulting unit, where that is known.
    fn unit(&self, _field: &str) -> Option<Option<&str>> {
        None
    }
}

impl Clone for Box<dyn Step> {
    fn clone(&self) -> Self {
        self.fresh_copy()
    }
}

/// Checks the samples of one topic. Each copy may keep state for each instance.
pub(crate) trait SampleCheck: std::fmt::Debug + Send + Sync {
    fn check(&mut self, sample: &DecodedSample<'_>) -> Result<(), Rejection>;

    /// Called for each sample that is recorded.
    fn take(&mut self, sample: &DecodedSample<'_>) {
        let _ = sample;
    }

    /// Members that it refers to and that the type does not have.
    fn unknown(&self, has: &dyn Fn(&str) -> bool) -> Vec<String>;

    /// A copy without per-topic state.
    fn fresh_copy(&self) -> Box<dyn SampleCheck>;
}

impl Clone for Box<dyn SampleCheck> {
    fn clone(&self) -> Self {
        (**self).fresh_copy()
    }
}

/// Why a sample is rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Rejection {
    Invalid(String),
    /// A script has dropped it.
    Drop,
}

/// Names or patterns; an empty list matches all.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names(pub Vec<String>);

impl Names {
    pub fn matches(&self, name: &str) -> bool {
        self.0.is_empty() || self.0.iter().any(|known| matches(known, name))
    }

    /// Those that match nothing.
    pub fn unknown(&self, has: &dyn Fn(&str) -> bool) -> Vec<String> {
        self.0.iter().filter(|name| !has(name)).cloned().collect()
    }
}

/// The input of a rule's parser.
pub(crate) struct RuleSource<'a> {
    pub node: &'a Rc<Node>,
    /// Fields that the rule names.
    pub fields: Names,
    /// Whether it is for samples of topics.
    pub of_topic: bool,
    /// Resolves referenced files.
    pub folder: &'a Folder<'a>,
}

type Parser = fn(&RuleSource<'_>, &mut Problems) -> Option<Action>;

/// The kinds by their keys, and whether they use the rule's `field`.
pub(crate) const KINDS: [(&str, Parser, bool); 8] = [
    ("range", range::read, true),
    ("rate", rate::read, true),
    ("convert", convert::read, true),
    ("rename", rename::read, false),
    ("lookup", lookup::read, false),
    ("derive", derive::read, false),
    ("schema", schema::read, false),
    ("script", script::read, false),
];

/// The kinds that change nothing, and so can apply to topics.
pub(crate) const READ_ONLY_KINDS: [&str; 3] = ["range", "rate", "script"];

fn other(step: impl Step + 'static) -> Option<Action> {
    Some(Action::Other(Box::new(step)))
}

fn number(node: &Node, what: &str, problems: &mut Problems) -> Option<f64> {
    let text = &problems.scalar(node, what)?.text;
    let number = text.trim().parse().ok().filter(|number: &f64| number.is_finite());
    if number.is_none() {
        problems.add(
            &node.span,
            format!("{what} must be a number, not `{text}`"),
            "write it as 12.5",
        );
    }
    number
}

fn text(node: &Node, what: &str, problems: &mut Problems) -> Option<String> {
    problems.scalar(node, what).map(|scalar| scalar.text.clone())
}

/// Parses a map into names and values.
fn pairs(node: &Node, what: &str, problems: &mut Problems) -> Vec<(String, Rc<Node>)> {
    let fields = problems.map(node, what).map(|fields| fields.entries).unwrap_or_default();
    fields.into_iter().map(|(key, node)| (key.text, node)).collect()
}

/// Parses one of some names, or reports an error with a suggestion.
fn one_of<'a>(
    node: &Node,
    name: &str,
    what: &str,
    known: &[&'a str],
    problems: &mut Problems,
) -> Option<&'a str> {
    let found = known.iter().find(|known| **known == name).copied();
    if found.is_none() {
        problems.add(
            &node.span,
            format!("there is no {what} `{name}`"),
            suggest::remedy(name, known),
        );
    }
    found
}
