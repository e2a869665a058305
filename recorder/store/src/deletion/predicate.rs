//! The predicate of a deletion. It uses only names, so that it selects the same rows on every replica.

use std::collections::HashMap;

use regex::Regex;
use serde::{Deserialize, Serialize};
use tidewire_table::{DATABASE, TableName};

use crate::base::StoreError;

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

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    pub name: Text,
    /// `None`: all retention policies.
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
    /// Equality.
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

pub struct Predicate<'d> {
    pub deletion: &'d Deletion,
    patterns: HashMap<&'d str, Regex>,
}

impl<'d> Predicate<'d> {
    pub fn new(deletion: &'d Deletion) -> Result<Self, StoreError> {
        let values = deletion.condition.iter().filter_map(|term| match term {
            Term::Tag(_, text) => Some(text),
            _ => None,
        });
        let mut patterns = HashMap::new();
        for text in values.chain(deletion.targets.iter().map(|target| &target.name)) {
            if let Text::Matches(pattern) = text {
                let wrong = |error: regex::Error| StoreError::Option {
                    option: "deletion",
                    what: error.to_string(),
                };
                patterns.insert(&**pattern, Regex::new(pattern).map_err(wrong)?);
            }
        }
        Ok(Self { deletion, patterns })
    }

    fn passes(&self, test: &Text, text: &str) -> bool {
        match test {
            Text::Is(wanted) => wanted == text,
            Text::Matches(pattern) => {
                self.patterns.get(&**pattern).is_some_and(|it| it.is_match(text))
            }
        }
    }

    /// The target that selects a table or topic. One that deletes the rollups too takes precedence.
    pub fn target(&self, table: &TableName, is_topic: bool, default: &str) -> Option<&'d Target> {
        let own = if is_topic { (DATABASE, default) } else { (&*table.database, &*table.policy) };
        let selects = |target: &&Target| {
            (if is_topic { target.topics } else { target.tables })
                && own.0 == self.deletion.database
                && target.policy.as_ref().is_none_or(|policy| policy == own.1)
                && self.passes(&target.name, &table.name)
        };
        self.deletion.targets.iter().filter(selects).min_by_key(|target| target.keeps_rollups)
    }

    /// Whether the condition names a tag other than this one.
    pub fn reads_other_than(&self, tag: &str) -> bool {
        self.deletion.condition.iter().any(|term| match term {
            Term::Tag(name, _) => name != tag,
            term => matches!(term, Term::Same(..)),
        })
    }

    /// Whether a series with these tags matches.
    pub fn holds<'v>(&self, value: impl Fn(&str) -> &'v str) -> bool {
        let mut stack = Vec::new();
        for term in &self.deletion.condition {
            let mut operand = || stack.pop().unwrap_or(false);
            let result = match term {
                Term::Constant(constant) => *constant,
                Term::Tag(tag, test) => self.passes(test, value(tag)),
                Term::Same(one, other) => value(one) == value(other) && !value(one).is_empty(),
                Term::Not => !operand(),
                Term::And => [operand(), operand()] == [true; 2],
                Term::Or => [operand(), operand()] != [false; 2],
            };
            stack.push(result);
        }
        stack.pop().unwrap_or(true)
    }
}
