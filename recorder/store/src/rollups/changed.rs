//! Finds the windows of a rollup that have to be built, from the times of rows and samples.
//!
//! A rollup has all rows up to a journal seq, [`Rollup::through`]. A row *counts* as a change if
//! its seq is higher, or if its time is at least `open`, from which on the caller wants every
//! window. Rows from [`Rollup::until`] on are beyond the rollup.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use tidewire_table::TableName;
use tidewire_table::part::Part;

use crate::base::StoreError;
use crate::index::{Rollup, Windows};
use crate::reader::StoreReader;
use crate::rows::{RowFile, Tables, table_error};

/// A rollup that no row is newer than. With it, exactly the rows between `open` and `until` count.
fn complete_rollup(every: i64, until: i64) -> Rollup {
    Rollup { through: u64::MAX, until, ..Rollup::new("", every) }
}

impl Tables {
    /// The configured rollups and their progress.
    pub fn rollups(&self) -> &[Rollup] {
        &self.rollups
    }

    /// The windows of a rollup that are out of date for a table: those with rows that are newer
    /// than the rollup, or whose time is `open` or later.
    ///
    /// # Errors
    /// A file is unreadable. Damaged data is skipped.
    pub fn changed(
        &self,
        name: &TableName,
        rollup: &Rollup,
        open: i64,
    ) -> Result<Windows, StoreError> {
        let mut windows = Windows::new();
        self.times_since(name, rollup, open, &mut |times, counts_from| {
            rollup.add(times.iter().copied().filter(|time| *time >= counts_from), &mut windows);
        })?;
        Ok(windows)
    }

    /// The windows of some length that have rows of a table in a range of time.
    pub fn windows(
        &self,
        name: &TableName,
        every: i64,
        times: Range<i64>,
    ) -> Result<Windows, StoreError> {
        self.changed(name, &complete_rollup(every, times.end), times.start)
    }

    /// The tables for which [`Self::changed`] may find something. The cost does not grow with the
    /// other tables.
    pub fn touched(&self, rollup: &Rollup, open: i64) -> Result<BTreeSet<TableName>, StoreError> {
        let mut names = BTreeSet::new();
        for file in self.files_since(None, rollup, open)? {
            let may_count = |times| rollup.since(file.entry.seq, times, open).is_some();
            if !may_count((file.entry.min, file.entry.max)) {
                continue;
            }
            let Some(part) = self.open_unless_damaged(&file)? else { continue };
            for stored in part.tables() {
                if stored.times().is_some_and(may_count) {
                    names.insert(stored.table().name.clone());
                }
            }
        }

        let tables_by_id = std::cell::LazyCell::new(|| self.registry.tables());
        for (id, runs) in self.memtables.iter().flat_map(|memtable| &memtable.runs) {
            let may_count = runs.iter().any(|(seq, run)| {
                run.times().is_some_and(|times| rollup.since(*seq, times, open).is_some())
            });
            if may_count {
                names.insert(tables_by_id[*id as usize].name.clone());
            }
        }
        Ok(names)
    }

    /// The first time of a table's rows that a rollup lacks, in ns since the Unix epoch. `i64::MAX`
    /// if it is up to date.
    pub fn unrolled_since(&self, name: &TableName, rollup: &Rollup) -> Result<i64, StoreError> {
        let mut first = i64::MAX;
        let visit = &mut |times: &[i64], _| first = first.min(rollup.first(times));
        self.times_since(name, rollup, i64::MAX, visit)?;
        Ok(first)
    }

    /// Calls `visit` for each block or run of a table in which rows may count. It gets the times of
    /// all those rows, and the time from which they count.
    fn times_since(
        &self,
        name: &TableName,
        rollup: &Rollup,
        open: i64,
        visit: &mut dyn FnMut(&[i64], i64),
    ) -> Result<(), StoreError> {
        let Some(table) = self.registry.find(name) else { return Ok(()) };
        for file in self.files_since(Some(name), rollup, open)? {
            let file_times = (file.entry.min, file.entry.max);
            let Some(counts_from) = rollup.since(file.entry.seq, file_times, open) else {
                continue;
            };
            let Some(part) = self.open_unless_damaged(&file)? else { continue };
            for stored in part.of_table(table.id) {
                for block in 0..stored.blocks() {
                    let (first, last) = stored.block_times(block);
                    if first >= rollup.until || last < counts_from {
                        continue;
                    }
                    match stored.block_rows(block).map_err(table_error) {
                        Ok(rows) => visit(&rows.times, counts_from),
                        Err(StoreError::Damaged { .. }) => {}
                        Err(error) => return Err(error),
                    }
                }
            }
        }

        let runs = self.memtables.iter().filter_map(|memtable| memtable.runs.get(&table.id));
        for (seq, run) in runs.flatten() {
            if let Some(counts_from) = run.times().and_then(|times| rollup.since(*seq, times, open))
            {
                visit(&run.times, counts_from);
            }
        }
        Ok(())
    }

    fn open_unless_damaged(&self, file: &RowFile) -> Result<Option<Arc<Part>>, StoreError> {
        match file.open(&self.registry, &self.cache) {
            Ok(part) => Ok(Some(part)),
            Err(StoreError::Damaged { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl StoreReader {
    /// The windows of a rollup that are out of date for a topic. See [`Tables::changed`].
    pub fn changed(&self, topic: &str, rollup: &Rollup, open: i64) -> Result<Windows, StoreError> {
        let mut windows = Windows::new();
        self.times_since(topic, rollup, open, &mut |times, counts_from| {
            rollup.add(times.iter().copied().filter(|time| *time >= counts_from), &mut windows);
        })?;
        Ok(windows)
    }

    /// The windows of `every` ns that have samples of a topic in a range of time.
    pub fn windows(
        &self,
        topic: &str,
        every: i64,
        times: Range<i64>,
    ) -> Result<Windows, StoreError> {
        self.changed(topic, &complete_rollup(every, times.end), times.start)
    }

    /// The first time of a topic's samples that a rollup lacks, or `i64::MAX` if it is up to date.
    pub fn unrolled_since(&self, topic: &str, rollup: &Rollup) -> Result<i64, StoreError> {
        let mut first = i64::MAX;
        let visit = &mut |times: &[i64], _| first = first.min(rollup.first(times));
        self.times_since(topic, rollup, i64::MAX, visit)?;
        Ok(first)
    }
}
