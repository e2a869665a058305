//! Frees the memory of series whose rows are all gone.
//!
//! Memtables, open files and caches refer to a series by its number, so no number can be taken
//! back. Instead, the table starts again in a new registry, and its remaining series get new
//! numbers as they are written or read. Snapshots keep the old registry, and the old handles of the
//! files.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use tidewire_table::Table;

use super::tables::WritePause;
use crate::base::{StoreError, Work};
use crate::engine::Shared;

/// Fewer series take about two megabytes, which is not worth a flush and a pause of the writers.
const MIN_GONE_SERIES: usize = 20_000;

/// Smaller tables are not examined.
const MIN_TABLE_SERIES: usize = 100;

/// The tables of which at least half of the series are gone.
#[derive(Default)]
struct MostlyGone {
    tables: Vec<Arc<Table>>,
    gone_series: usize,
}

impl Shared {
    /// Renews the tables whose series are mostly gone, if that is worth it. Returns the number of
    /// series that were freed.
    pub(crate) fn free_gone_series(&self) -> Result<usize, StoreError> {
        if !self.has_lost_rows.swap(false, Ordering::AcqRel) {
            return Ok(0);
        }

        let began = Instant::now();
        let found = self.mostly_gone()?;
        if found.gone_series < MIN_GONE_SERIES {
            return Ok(0);
        }

        let bytes = found.tables.iter().map(|table| table.series.read().bytes() as u64).sum();
        if self.renew_tables(found.tables)? {
            let count = found.gone_series;
            self.activity.report(Work::SeriesRelease, began, bytes, format_args!("{count} series"));
            return Ok(count);
        }
        // The next call tries again.
        self.has_lost_rows.store(true, Ordering::Release);
        Ok(0)
    }

    fn mostly_gone(&self) -> Result<MostlyGone, StoreError> {
        let tables = self.tables().own();
        let all_time = i64::MIN..=i64::MAX;
        let mut found = MostlyGone::default();
        for table in tables.registry.tables() {
            let known = table.series.read().len();
            if known < MIN_TABLE_SERIES {
                continue;
            }
            let view = tables.view_past_damage(&table.name, &all_time, &mut |_| {})?;
            let Some(view) = view else { continue };
            let remaining = view.series_in(&all_time).len();
            if 2 * remaining <= known {
                found.gone_series += known - remaining;
                found.tables.push(table);
            }
        }
        Ok(found)
    }

    /// Replaces the registry by one in which these tables have no series. Returns `false` if the
    /// old numbers are still in use.
    fn renew_tables(&self, mut renewed: Vec<Arc<Table>>) -> Result<bool, StoreError> {
        // IMPORTANT: this must not wait. A holder of the lock may wait for a replicated entry,
        // which needs the same lock.
        let Some(_numbers) = self.series_numbers.try_write() else { return Ok(false) };
        let _deleting = self.begin_deletion();
        let _rewrite = self.rewrite_lock.foreground();
        renewed.retain(|table| !table.is_dropped());

        // The first flush runs beside the writers, so that they wait only for the second.
        self.flush_rows()?;
        let _pause = WritePause::begin(self);
        self.flush_rows()?;

        let _index = self.index.lock();
        let mut state = self.state.lock();
        let tables = &mut state.tables;
        if tables.first_unsealed().is_some() {
            // A memtable has rows with the old numbers.
            return Ok(false);
        }
        let successor = self.registry().renew(&renewed);
        *self.registry.write() = Arc::new(successor);
        tables.close_files(&self.dir);
        Ok(true)
    }
}
