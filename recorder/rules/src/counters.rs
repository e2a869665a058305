//! Counts, for each rule, the rows that it has changed and those that have failed it.
//!
//! A rule is identified by its index in the file. The index after the last rule belongs to the
//! implicit rule that a field keeps its type.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::rule::Rule;

const TYPE_RULE_NAME: &str = "type";

/// The counters of one rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Count {
    /// The name of the rule.
    pub rule: String,
    /// Rows that the rule has changed, including rows and samples that a script has dropped.
    pub changed: u64,
    /// Rows and samples that have failed the rule.
    pub failed: u64,
}

#[derive(Debug)]
pub(crate) struct Counters {
    rules: Arc<[Rule]>,
    by_rule: Vec<RuleCounters>,
}

#[derive(Debug, Default)]
struct RuleCounters {
    changed: AtomicU64,
    failed: AtomicU64,
}

impl Counters {
    pub fn new(rules: Arc<[Rule]>) -> Self {
        let by_rule = (0..=rules.len()).map(|_| RuleCounters::default()).collect();
        Self { rules, by_rule }
    }

    pub fn type_rule_index(&self) -> usize {
        self.rules.len()
    }

    pub fn rule_name(&self, rule: usize) -> &str {
        self.rules.get(rule).map_or(TYPE_RULE_NAME, |rule| &rule.name)
    }

    pub fn counts(&self) -> Vec<Count> {
        let counts = self.by_rule.iter().enumerate().map(|(rule, counters)| Count {
            rule: self.rule_name(rule).to_owned(),
            changed: counters.changed.load(Ordering::Relaxed),
            failed: counters.failed.load(Ordering::Relaxed),
        });
        counts.collect()
    }

    pub fn count_changes(&self, rule: usize, row_count: usize) {
        self.by_rule[rule].changed.fetch_add(row_count as u64, Ordering::Relaxed);
    }

    pub fn count_failure(&self, rule: usize) {
        self.by_rule[rule].failed.fetch_add(1, Ordering::Relaxed);
    }
}
