//! What a rule consists of, and the interfaces that each *kind* of rule implements.
//!
//! A rule has a target (tables or topics), an action such as `range`, and an `else` for what fails.
//! Each kind of action has a module here, with a `parse` function that [`RULE_KINDS`] lists. A
//! parsed action is a prototype: each table or topic works with a fresh copy, which may keep state.

mod convert;
mod derive;
mod lookup;
mod range;
mod rate;
mod rename;
mod schema;
mod script;
pub(crate) mod yaml;

use std::rc::Rc;

use tidewire_qos::names::matches;
use tidewire_store::{DATABASE, TableName};
use tidewire_yaml::{Node, Problems};

use crate::bundle::FileResolver;
use crate::decoded::DecodedSample;
use crate::rows::RuleRows;

pub(crate) use rate::{RateLimit, RateTracker};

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
    pub target: RuleTarget,
    pub on_failure: OnFailure,
    pub action: RuleAction,
}

/// What a running action needs to know of its rule in order to report failures.
#[derive(Clone, Copy, Debug)]
pub(crate) struct RuleRef {
    /// The index of the rule in its file.
    pub index: usize,
    pub on_failure: OnFailure,
}

#[derive(Clone, Debug)]
pub(crate) enum RuleAction {
    /// Checks rows as they will be stored, after all other rules.
    Rate(RateLimit),
    /// Checks or changes rows, in the order of the file.
    Rows(Box<dyn RowStep>),
    /// Checks samples of topics.
    Samples(Box<dyn SampleCheck>),
}

/// What a rule applies to.
#[derive(Clone, Debug)]
pub(crate) enum RuleTarget {
    Tables(NamePatterns),
    Topics(NamePatterns),
}

impl RuleTarget {
    /// Outside the default database, a table is matched as `database.table`.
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
pub(crate) trait RowStep: std::fmt::Debug + Send + Sync {
    /// Returns how many rows it has changed. Failures are recorded in `rows`.
    fn apply(&mut self, rule: RuleRef, rows: &mut RuleRows) -> usize;

    /// A copy without per-table state.
    fn fresh_copy(&self) -> Box<dyn RowStep>;

    /// The name that the table has after this step, if the step renames it.
    fn new_table_name(&self) -> Option<&str> {
        None
    }

    /// The names that a field may have had before this step, besides its own.
    fn earlier_names(&self, _field: &str) -> Vec<String> {
        Vec::new()
    }

    fn effect_on_unit(&self, _field: &str) -> UnitEffect<'_> {
        UnitEffect::Unchanged
    }
}

/// What a step does to the physical unit of a field.
pub(crate) enum UnitEffect<'a> {
    Unchanged,
    /// The field is converted by a factor, so its unit is unknown.
    Scaled,
    ConvertedTo(&'a str),
}

impl Clone for Box<dyn RowStep> {
    fn clone(&self) -> Self {
        self.fresh_copy()
    }
}

/// Checks the samples of one topic. Each copy may keep state for each instance.
pub(crate) trait SampleCheck: std::fmt::Debug + Send + Sync {
    fn check(&mut self, sample: &DecodedSample<'_>) -> Result<(), Rejection>;

    /// Is called once all rules have run, if the sample is going to be recorded.
    fn on_recorded(&mut self, _sample: &DecodedSample<'_>) {}

    /// The names or patterns of the members that the rule refers to, so that unknown ones can be
    /// reported.
    fn member_names(&self) -> Vec<&str>;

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
pub(crate) struct NamePatterns(pub Vec<String>);

impl NamePatterns {
    pub fn matches(&self, name: &str) -> bool {
        self.0.is_empty() || self.0.iter().any(|pattern| matches(pattern, name))
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }
}

/// The input of a rule's parser.
pub(crate) struct RuleSource<'a> {
    /// The value of the action's key, such as the `{max: 9}` of `range: {max: 9}`.
    pub node: &'a Rc<Node>,
    /// The rule's `field`.
    pub field_patterns: NamePatterns,
    /// Whether the rule has `topic`, and so applies to samples instead of rows.
    pub is_for_topics: bool,
    /// Resolves referenced files.
    pub files: &'a FileResolver<'a>,
}

pub(crate) struct RuleKind {
    /// The key of the action in a rule.
    pub key: &'static str,
    /// Records any errors in the problems, and returns `None` if it cannot go on.
    pub parse: fn(&RuleSource<'_>, &mut Problems) -> Option<RuleAction>,
    /// Whether the rule's `field` selects what it applies to.
    pub uses_field: bool,
    /// Samples are recorded unchanged, so only kinds that need not change anything apply to them.
    pub supports_topics: bool,
}

pub(crate) const RULE_KINDS: [RuleKind; 8] = [
    RuleKind { key: "range", parse: range::parse, uses_field: true, supports_topics: true },
    RuleKind { key: "rate", parse: rate::parse, uses_field: true, supports_topics: true },
    RuleKind { key: "convert", parse: convert::parse, uses_field: true, supports_topics: false },
    RuleKind { key: "rename", parse: rename::parse, uses_field: false, supports_topics: false },
    RuleKind { key: "lookup", parse: lookup::parse, uses_field: false, supports_topics: false },
    RuleKind { key: "derive", parse: derive::parse, uses_field: false, supports_topics: false },
    RuleKind { key: "schema", parse: schema::parse, uses_field: false, supports_topics: false },
    RuleKind { key: "script", parse: script::parse, uses_field: false, supports_topics: true },
];
