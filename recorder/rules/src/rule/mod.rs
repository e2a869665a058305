//! What rules do: one file for each kind, with its keys and its work.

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
use crate::rows::{At, Rows};
use crate::samples::Seen;

pub(crate) use rate::{Rate, Rates};
pub(crate) use schema::{Cast, cast};

/// What becomes of a row that does not do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fails {
    /// It goes to the quarantine in place of its table.
    Quarantine,
    /// The value alone is taken out.
    Clear,
    /// It is stored and told of.
    Flag,
    /// It is counted and forgotten.
    Drop,
    /// Nothing.
    Keep,
}

/// The words for it.
pub(crate) const FAILS: [(&str, Fails); 5] = [
    ("quarantine", Fails::Quarantine),
    ("clear", Fails::Clear),
    ("flag", Fails::Flag),
    ("drop", Fails::Drop),
    ("keep", Fails::Keep),
];

/// One rule of a file.
#[derive(Clone, Debug)]
pub(crate) struct Rule {
    pub name: String,
    pub of: Of,
    pub fails: Fails,
    pub does: Does,
}

/// What it does.
#[derive(Clone, Debug)]
pub(crate) enum Does {
    /// It looks at rows as they are stored, after all others.
    Rate(Rate),
    Other(Box<dyn Step>),
    /// It looks at samples of topics.
    Samples(Box<dyn Look>),
}

/// What a rule is for.
#[derive(Clone, Debug)]
pub(crate) enum Of {
    Tables(Names),
    Topics(Names),
}

impl Of {
    /// Tables of other databases have theirs in front.
    pub fn means_table(&self, table: &TableName) -> bool {
        match self {
            Self::Topics(_) => false,
            Self::Tables(names) if table.database == DATABASE => names.mean(&table.name),
            Self::Tables(names) => names.mean(&format!("{}.{}", table.database, table.name)),
        }
    }

    pub fn means_topic(&self, topic: &str) -> bool {
        matches!(self, Self::Topics(names) if names.mean(topic))
    }
}

/// Looks at rows of one table, or changes them. A copy may remember what it has worked out for the table's series.
pub(crate) trait Step: std::fmt::Debug + Send + Sync {
    /// Returns how many rows it has changed.
    fn apply(&mut self, at: At, rows: &mut Rows) -> usize;

    /// Another one that has not met any table.
    fn copy(&self) -> Box<dyn Step>;

    /// What a table is called from here on.
    fn renamed(&self) -> Option<&str> {
        None
    }
}

impl Clone for Box<dyn Step> {
    fn clone(&self) -> Self {
        self.copy()
    }
}

/// Looks at the samples of one topic. A copy may remember something of each instance.
pub(crate) trait Look: std::fmt::Debug + Send + Sync {
    /// Whether a sample does.
    fn look(&mut self, sample: &Seen<'_>) -> Result<(), Wrong>;

    /// A sample that is recorded.
    fn take(&mut self, sample: &Seen<'_>) {
        let _ = sample;
    }

    /// Members that it looks at and that no sample can have.
    fn unknown(&self, has: &dyn Fn(&str) -> bool) -> Vec<String>;

    /// Another one that has not met any topic.
    fn copy(&self) -> Box<dyn Look>;
}

impl Clone for Box<dyn Look> {
    fn clone(&self) -> Self {
        (**self).copy()
    }
}

/// Why a sample does not do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Wrong {
    /// It has something wrong.
    Fails(String),
    /// Nobody wants it.
    Drop,
}

/// Names or patterns; none mean all.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names(pub Vec<String>);

impl Names {
    pub fn mean(&self, name: &str) -> bool {
        self.0.is_empty() || self.0.iter().any(|known| matches(known, name))
    }

    /// Those that mean nothing.
    pub fn unknown(&self, has: &dyn Fn(&str) -> bool) -> Vec<String> {
        self.0.iter().filter(|name| !has(name)).cloned().collect()
    }
}

/// What a kind of rule is read from.
pub(crate) struct Given<'a> {
    /// Its value.
    pub node: &'a Rc<Node>,
    /// Fields that the rule names.
    pub fields: Names,
    /// Whether it is for samples of topics.
    pub of_topic: bool,
    /// Where files are looked for.
    pub folder: &'a Folder<'a>,
}

/// Reads the value of one key into a kind of rule.
type Read = fn(&Given<'_>, &mut Problems) -> Option<Does>;

/// The kinds, by their keys, and whether they look at fields that the rule names.
pub(crate) const KINDS: [(&str, Read, bool); 8] = [
    ("range", range::read, true),
    ("rate", rate::read, true),
    ("convert", convert::read, true),
    ("rename", rename::read, false),
    ("lookup", lookup::read, false),
    ("derive", derive::read, false),
    ("schema", schema::read, false),
    ("script", script::read, false),
];

/// The kinds that only look, as topics want it.
pub(crate) const LOOKS: [&str; 3] = ["range", "rate", "script"];

fn other(step: impl Step + 'static) -> Option<Does> {
    Some(Does::Other(Box::new(step)))
}

/// A number as it is written.
fn number(node: &Node, what: &str, problems: &mut Problems) -> Option<f64> {
    let text = &problems.scalar(node, what)?.text;
    let number = text.trim().parse().ok().filter(|number: &f64| number.is_finite());
    if number.is_none() {
        problems.add(&node.span, format!("{what} is a number, not `{text}`"), "write it as 12.5");
    }
    number
}

/// A text as it is written.
fn text(node: &Node, what: &str, problems: &mut Problems) -> Option<String> {
    problems.scalar(node, what).map(|scalar| scalar.text.clone())
}

/// Names with something for each.
fn pairs(node: &Node, what: &str, problems: &mut Problems) -> Vec<(String, Rc<Node>)> {
    let fields = problems.map(node, what).map(|fields| fields.entries).unwrap_or_default();
    fields.into_iter().map(|(key, node)| (key.text, node)).collect()
}

/// One of some names, or what to do.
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
