//! Event tables, which keep every row.
//!
//! In other tables, rows of the same series and time are merged. Each row of an event table gets an
//! *arrival number* that keeps it apart. It gets that before replication, so all replicas agree.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicI64, Ordering};

use tidewire_table::{Batch, TableName};

use super::Store;
use crate::base::{StoreError, now_ns};
use crate::catalog::retention::selects;
use crate::rollups::Rollup;

#[derive(Debug, Default)]
pub(super) struct EventTables {
    /// Names of tables, as shell patterns.
    declared: OnceLock<Vec<String>>,
    /// The next arrival number. It follows the clock, so that it also ascends across restarts and
    /// recorders.
    next: AtomicI64,
}

impl Store {
    /// Makes the tables that match a shell pattern event tables, from their next write on. They
    /// stay so until they are dropped. Only the first call counts.
    pub fn declare_events(&self, patterns: Vec<String>) {
        let _ = self.events.declared.set(patterns);
    }

    /// Passes a batch through [`Self::run_write_hook`], and makes all its tables event tables.
    pub fn as_events(&self, batch: Batch) -> Result<Batch, StoreError> {
        let mut batch = self.run_write_hook(batch)?;
        batch.number_events(&may_be_events, &|count| self.reserve_arrivals(count));
        Ok(batch)
    }

    /// Reserves `count` consecutive arrival numbers that no row has, and returns the first.
    pub fn reserve_arrivals(&self, count: usize) -> i64 {
        let now = now_ns();
        let advance = |next: i64| next.max(now) + count as i64;
        let previous = self.events.next.update(Ordering::Relaxed, Ordering::Relaxed, advance);
        previous.max(now)
    }

    /// Whether a table is an event table, or becomes one at its next write.
    pub fn keeps_events(&self, table: &TableName) -> bool {
        self.is_declared(table)
            || self.shared.registry().find(table).is_some_and(|stored| stored.is_events())
    }

    fn is_declared(&self, table: &TableName) -> bool {
        let Some(patterns) = self.events.declared.get() else { return false };
        if patterns.is_empty() || !may_be_events(table) {
            return false;
        }
        let title = self.catalog().title(table);
        patterns.iter().any(|pattern| selects(pattern, &title))
    }

    pub(super) fn number_events(&self, batch: &mut Batch) {
        batch
            .number_events(&|table| self.is_declared(table), &|count| self.reserve_arrivals(count));
    }
}

/// Rollups and internal tables rely on overwriting.
fn may_be_events(table: &TableName) -> bool {
    !table.database.starts_with('_') && !Rollup::is_one(table)
}
