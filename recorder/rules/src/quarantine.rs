//! Writes to the *quarantine*, the table in which users find the rows and samples that failed a
//! rule.

use std::sync::atomic::AtomicI64;
use std::sync::atomic::Ordering::Relaxed;

use tidewire_store::store::now_ns;
use tidewire_table::{Batch, TableName, Value};

/// The table of rejected rows, in each database.
pub const QUARANTINE: &str = "quarantine";

#[derive(Debug, Default)]
pub(crate) struct QuarantineWriter {
    last_time: AtomicI64,
}

impl QuarantineWriter {
    /// Adds a row with these fields to the quarantine of the database that `table` is in.
    pub fn add(
        &self,
        batch: &mut Batch,
        table: &TableName,
        rule_name: &str,
        fields: &[(&str, Value<'_>)],
    ) {
        let time = self.unique_time();
        let rows = batch.rows(&TableName::of(&table.database, &table.policy, QUARANTINE));
        let series = rows.series([("table", &*table.name), ("rule", rule_name)]);
        for (name, value) in fields {
            let column = rows.column(name, value.kind());
            rows.set(column, *value);
        }
        rows.end(series, time);
    }

    /// Returns the current time, but always a later one than before. Rows of equal time and series
    /// would overwrite each other.
    fn unique_time(&self) -> i64 {
        let now = now_ns();
        let next_after = |last: i64| now.max(last + 1);
        let last = self.last_time.update(Relaxed, Relaxed, next_after);
        next_after(last)
    }
}
