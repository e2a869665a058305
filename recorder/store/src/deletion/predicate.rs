//! What a deletion selects. A [`Deletion`] uses only names, so that it selects the same rows on
//! every replica. A [`Predicate`] evaluates it.

use std::collections::HashMap;
use std::ops::RangeInclusive;

use regex::Regex;
use serde::{Deserialize, Serialize};
use tidewire_table::{DATABASE, TableName, TableView};

use crate::base::StoreError;

/// A request to delete rows and samples by their table or topic, their tags and their time.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deletion {
    /// Topics belong to the default database.
    pub database: String,
    /// A table or topic is selected if any target matches it.
    pub targets: Vec<Target>,
    /// A condition on tags in postfix order. An empty one matches all series.
    pub condition: Vec<Term>,
    /// The first and the last time, in ns since the Unix epoch.
    pub first: i64,
    pub last: i64,
    /// When it was requested.
    pub now: i64,
}

/// Selects tables or topics by name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub name: Text,
    /// The retention policy, or `None` for all.
    pub policy: Option<String>,
    /// Whether it selects tables.
    pub tables: bool,
    /// Whether it selects topics.
    pub topics: bool,
    /// The rows count as expired: their rollups stay.
    pub keeps_rollups: bool,
}

/// A test of a string.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Text {
    /// The string equals this one.
    Is(String),
    /// This regular expression of the crate `regex` matches a part of it.
    Matches(String),
}

/// A part of a condition. A series that lacks a tag has an empty value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Term {
    Constant(bool),
    /// The value of a tag passes a test.
    Tag(String, Text),
    /// Two tags have one value, which is not empty.
    Same(String, String),
    /// The operators take their operands from the top of the stack.
    Not,
    And,
    Or,
}

/// A deletion with its regular expressions compiled.
pub struct Predicate<'d> {
    pub deletion: &'d Deletion,
    patterns: HashMap<&'d str, Regex>,
}

impl<'d> Predicate<'d> {
    pub fn new(deletion: &'d Deletion) -> Result<Self, StoreError> {
        let tag_tests = deletion.condition.iter().filter_map(|term| match term {
            Term::Tag(_, text) => Some(text),
            _ => None,
        });
        let mut patterns = HashMap::new();
        for text in tag_tests.chain(deletion.targets.iter().map(|target| &target.name)) {
            if let Text::Matches(pattern) = text {
                let invalid = |error: regex::Error| StoreError::Option {
                    option: "deletion",
                    what: error.to_string(),
                };
                patterns.insert(&**pattern, Regex::new(pattern).map_err(invalid)?);
            }
        }
        Ok(Self { deletion, patterns })
    }

    fn passes(&self, test: &Text, text: &str) -> bool {
        match test {
            Text::Is(wanted) => wanted == text,
            Text::Matches(pattern) => {
                self.patterns.get(&**pattern).is_some_and(|regex| regex.is_match(text))
            }
        }
    }

    /// The target that selects a table or topic. Topics count as part of `topic_policy` in the
    /// default database.
    pub fn target(
        &self,
        table: &TableName,
        is_topic: bool,
        topic_policy: &str,
    ) -> Option<&'d Target> {
        let database = if is_topic { DATABASE } else { &table.database };
        if database != self.deletion.database {
            return None;
        }

        let policy = if is_topic { topic_policy } else { &table.policy };
        let matching = self.deletion.targets.iter().filter(|target| {
            let has_kind = if is_topic { target.topics } else { target.tables };
            has_kind
                && target.policy.as_ref().is_none_or(|wanted| wanted == policy)
                && self.passes(&target.name, &table.name)
        });
        // A target that deletes the rollups too takes precedence.
        matching.min_by_key(|target| target.keeps_rollups)
    }

    /// Whether the condition names a tag other than this one.
    pub fn reads_other_than(&self, tag: &str) -> bool {
        self.deletion.condition.iter().any(|term| match term {
            Term::Tag(name, _) => name != tag,
            Term::Same(..) => true,
            _ => false,
        })
    }

    /// Whether a series with these tags matches.
    pub fn holds<'v>(&self, tag_value: impl Fn(&str) -> &'v str) -> bool {
        let mut stack = Vec::new();
        for term in &self.deletion.condition {
            let mut pop = || stack.pop().unwrap_or(false);
            let result = match term {
                Term::Constant(constant) => *constant,
                Term::Tag(tag, test) => self.passes(test, tag_value(tag)),
                Term::Same(one, other) => {
                    tag_value(one) == tag_value(other) && !tag_value(one).is_empty()
                }
                Term::Not => !pop(),
                // `&&` and `||` could leave the second operand on the stack.
                Term::And => pop() & pop(),
                Term::Or => pop() | pop(),
            };
            stack.push(result);
        }
        stack.pop().unwrap_or(true)
    }

    /// The numbers of the matching series that a view has in a time range, ascending.
    pub(super) fn matching_series(
        &self,
        view: &TableView,
        times: &RangeInclusive<i64>,
    ) -> Vec<u32> {
        let all_series = view.all_series();
        let mut matching = view.series_in(times);
        matching.retain(|&series| {
            self.holds(|name| all_series.tag(name).map_or("", |tag| all_series.value(series, tag)))
        });
        matching.sort_unstable();
        matching
    }
}
