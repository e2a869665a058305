//! Per-rule counters, and writing to the quarantine table.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use tidewire_store::store::now_ns;
use tidewire_table::{Batch, TableName, Value};

use crate::engine::QUARANTINE;
use crate::rule::Rule;

/// The name of the implicit rule that a field keeps its type.
const TYPE_RULE_NAME: &str = "type";

/// The counters of one rule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Count {
    pub rule: String,
    /// Rows that it has changed.
    pub changed: u64,
    /// Rows and samples that failed it.
    pub failed: u64,
}

#[derive(Debug)]
pub(crate) struct Counters {
    rules: Arc<[Rule]>,
    /// One for each rule, and one for types.
    counts: Vec<(AtomicU64, AtomicU64)>,
    /// The timestamp of the last quarantine row. Each row needs its own.
    last: AtomicI64,
}

impl Counters {
    pub fn new(rules: Arc<[Rule]>) -> Self {
        let counts = (0..=rules.len()).map(|_| Default::default()).collect();
        Self { rules, counts, last: AtomicI64::default() }
    }

    /// The name of a rule by its index.
    pub fn name(&self, rule: usize) -> &str {
        self.rules.get(rule).map_or(TYPE_RULE_NAME, |rule| &rule.name)
    }

    pub fn counts(&self) -> Vec<Count> {
        let count = |(at, (changed, failed)): (usize, &(AtomicU64, AtomicU64))| Count {
            rule: self.name(at).to_owned(),
            changed: changed.load(Ordering::Relaxed),
            failed: failed.load(Ordering::Relaxed),
        };
        self.counts.iter().enumerate().map(count).collect()
    }

    pub fn changed(&self, rule: usize, rows: usize) {
        self.counts[rule].0.fetch_add(rows as u64, Ordering::Relaxed);
    }

    pub fn failed(&self, rule: usize) {
        self.counts[rule].1.fetch_add(1, Ordering::Relaxed);
    }

    /// Adds a row to the quarantine table of its database, with the rule that it failed.
    pub fn quarantine(
        &self,
        batch: &mut Batch,
        of: &TableName,
        rule: usize,
        about: &[(&str, Value<'_>)],
    ) {
        let now = now_ns();
        let next = |last: i64| Some(now.max(last + 1));
        let set = self.last.fetch_update(Ordering::Relaxed, Ordering::Relaxed, next);
        let time = set.map_or(now, |last| now.max(last + 1));
        let TableName { database, policy, name } = of.clone();
        let rows = batch.rows(&TableName::of(database, policy, QUARANTINE));
        let series = rows.series([("table", &*name), ("rule", self.name(rule))]);
        for (column, value) in about {
            let column = rows.column(column, value.kind());
            rows.set(column, *value);
        }
        rows.end(series, time);
    }
}
