//! The rule `rate` for tables: compares each number with the newest stored one of its field and
//! series.
//!
//! These readings are kept for the table that rows are stored in, whichever tables the rows arrived
//! for. They are loaded from the store when a table is first checked.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_store::{Store, StoreError};
use tidewire_table::{Registry, Table, TableName};
use tidewire_text::duration::saturating_nanos;

use super::stored::{NewestByField, load_newest};
use super::{RateLimit, Reading};
use crate::cells::number_at;
use crate::rows::RuleRows;
use crate::rule::{NamePatterns, RuleRef};
use crate::series::renumber;

/// The newest readings of all tables that have rate rules.
#[derive(Debug, Default)]
pub(crate) struct RateTracker {
    /// Each table has a lock of its own, which is held while its readings are loaded and its rows
    /// are checked.
    tables: Mutex<HashMap<TableName, Arc<Mutex<Option<TableReadings>>>>>,
    /// Numbers the series in a sharded cluster, where the IDs in a batch do not last.
    stable_ids: Registry,
}

#[derive(Debug)]
struct TableReadings {
    /// The table that the series IDs refer to.
    table: Arc<Table>,
    newest: NewestByField,
}

impl RateTracker {
    /// Checks rows that are about to be stored in `table`; `series` are their IDs there. A dry run
    /// has no `store`.
    pub fn check(
        &self,
        limits: &[(RuleRef, RateLimit)],
        rows: &mut RuleRows,
        series: &[u32],
        table: &Arc<Table>,
        store: Option<&Store>,
    ) -> Result<(), StoreError> {
        if limits.is_empty() {
            return Ok(());
        }
        let is_sharded = store.and_then(Store::shards).is_some();
        if !is_sharded {
            return self.check_with_stable_ids(limits, rows, series, table, store);
        }

        let stable_table = self.stable_ids.table(&table.name);
        let stable_series = renumber_rows(series, &rows.removed, table, &stable_table);
        self.check_with_stable_ids(limits, rows, &stable_series, &stable_table, store)
    }

    fn check_with_stable_ids(
        &self,
        limits: &[(RuleRef, RateLimit)],
        rows: &mut RuleRows,
        series: &[u32],
        table: &Arc<Table>,
        store: Option<&Store>,
    ) -> Result<(), StoreError> {
        let slot = self.tables.lock().entry(table.name.clone()).or_default().clone();
        let mut slot = slot.lock();
        let readings = match &mut *slot {
            Some(readings) if Arc::ptr_eq(&readings.table, table) => readings,
            // The table is checked for the first time, or was dropped and created again.
            stale => stale.insert(TableReadings::load(limits, rows, table, store)?),
        };

        let all_fields = NamePatterns::default();
        for column in rows.numeric_columns(&all_fields) {
            readings.check_column(limits, rows, series, column);
        }
        Ok(())
    }
}

impl TableReadings {
    /// Loads the stored readings that are recent enough to be compared with `rows`.
    fn load(
        limits: &[(RuleRef, RateLimit)],
        rows: &RuleRows,
        table: &Arc<Table>,
        store: Option<&Store>,
    ) -> Result<Self, StoreError> {
        let Some(store) = store else {
            return Ok(Self { table: table.clone(), newest: NewestByField::new() });
        };
        let lookback = limits.iter().map(|(_, limit)| limit.within).max().unwrap_or_default();
        let first_time = rows.times.iter().min();
        let since = first_time.map_or(0, |time| time.saturating_sub(saturating_nanos(lookback)));
        let is_limited = |field: &str| limits.iter().any(|(_, limit)| limit.fields.matches(field));
        Ok(Self { table: table.clone(), newest: load_newest(store, table, since, is_limited)? })
    }

    fn check_column(
        &mut self,
        limits: &[(RuleRef, RateLimit)],
        rows: &mut RuleRows,
        series: &[u32],
        index: usize,
    ) {
        // This cheap copy lets a failure change `rows` while the column is read.
        let column = rows.columns[index].clone();
        let field = column.name();
        let limits: Vec<_> =
            limits.iter().filter(|(_, limit)| limit.fields.matches(field)).collect();
        if limits.is_empty() {
            return;
        }

        let newest_by_series = self.newest.entry(field.to_owned()).or_default();
        for (row, &series) in series.iter().enumerate() {
            if rows.removed[row] {
                continue;
            }
            let Some(value) = number_at(&column.cells, row) else { continue };
            let current = Reading { time: rows.times[row], value };

            let newest = newest_by_series.slot(series);
            if let Some(previous) = *newest {
                for (rule, limit) in &limits {
                    if let Some(reason) = limit.violation(field, previous, current) {
                        rows.fail(*rule, row, Some(index), reason);
                    }
                }
            }

            // A failure may just have removed the row or cleared the value.
            let is_stored = !rows.removed[row] && rows.columns[index].cells.has(row);
            if is_stored && newest.is_none_or(|previous| current.time >= previous.time) {
                *newest = Some(current);
            }
        }
    }
}

/// Translates the series ID of each row from one table to another. A removed row has no valid ID,
/// and gets 0.
fn renumber_rows(series: &[u32], removed: &[bool], from: &Table, to: &Table) -> Vec<u32> {
    let mut translated = HashMap::new();
    let mut ids = vec![0; series.len()];
    for (row, &series) in series.iter().enumerate() {
        if !removed[row] {
            ids[row] = *translated.entry(series).or_insert_with(|| renumber(from, series, to));
        }
    }
    ids
}
