//! Which windows have rows that are newer than a rollup.

use std::collections::BTreeSet;
use std::ops::Range;

use tidewire_table::TableName;

use crate::base::StoreError;
use crate::index::{Rollup, Windows};
use crate::reader::StoreReader;
use crate::rows::{Tables, table_error};

/// A complete rollup that ends at a time, so that only its open windows count as changed.
fn up_to(every: i64, until: i64) -> Rollup {
    Rollup { through: u64::MAX, until, ..Rollup::new("", every) }
}

impl Tables {
    /// The configured rollups and their progress.
    pub fn rollups(&self) -> &[Rollup] {
        &self.rollups
    }

    /// The windows of a rollup that are out of date for a table: those with rows that are newer than the rollup, or whose time is
    /// `open` or later.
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
        self.times_since(name, rollup, open, &mut |times, from| {
            rollup.add(times.iter().copied().filter(|time| *time >= from), &mut windows);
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
        self.changed(name, &up_to(every, times.end), times.start)
    }

    /// The tables for which [`Self::changed`] may find something. The cost does not grow with the other tables.
    pub fn touched(&self, rollup: &Rollup, open: i64) -> Result<BTreeSet<TableName>, StoreError> {
        let mut names = BTreeSet::new();
        for file in self.files_since(None, rollup, open)? {
            if rollup.since(file.entry.seq, (file.entry.min, file.entry.max), open).is_none() {
                continue;
            }
            let part = match file.open(&self.registry, &self.cache) {
                Err(StoreError::Damaged { .. }) => continue,
                part => part?,
            };
            let is_new = |times| rollup.since(file.entry.seq, times, open).is_some();
            let tables = part.tables().iter().filter(|own| own.times().is_some_and(is_new));
            names.extend(tables.map(|own| own.table().name.clone()));
        }
        let registered = std::cell::LazyCell::new(|| self.registry.tables());
        for (id, runs) in self.memtables.iter().flat_map(|memory| &memory.runs) {
            if runs
                .iter()
                .any(|(seq, run)| run.times().and_then(|it| rollup.since(*seq, it, open)).is_some())
            {
                names.insert(registered[*id as usize].name.clone());
            }
        }
        Ok(names)
    }

    /// The first time of a table's rows that a rollup lacks, in ns since the Unix epoch. `i64::MAX` if it is up to date.
    pub fn unrolled_since(&self, name: &TableName, rollup: &Rollup) -> Result<i64, StoreError> {
        let mut first = i64::MAX;
        let take = &mut |times: &[i64], _| first = first.min(rollup.first(times));
        self.times_since(name, rollup, i64::MAX, take)?;
        Ok(first)
    }

    /// Calls `take` with times of rows and the time from which they count: all rows that are newer than the rollup, and others from
    /// `open` on.
    fn times_since(
        &self,
        name: &TableName,
        rollup: &Rollup,
        open: i64,
        take: &mut dyn FnMut(&[i64], i64),
    ) -> Result<(), StoreError> {
        let Some(table) = self.registry.find(name) else { return Ok(()) };
        for file in self.files_since(Some(name), rollup, open)? {
            let Some(from) = rollup.since(file.entry.seq, (file.entry.min, file.entry.max), open)
            else {
                continue;
            };
            let part = match file.open(&self.registry, &self.cache) {
                Err(StoreError::Damaged { .. }) => continue,
                part => part?,
            };
            for own in part.of_table(table.id) {
                let is_selected = |at: &usize| {
                    let (first, last) = own.block_times(*at);
                    first < rollup.until && last >= from
                };
                for block in (0..own.blocks()).filter(is_selected) {
                    match own.block_rows(block).map_err(table_error) {
                        Err(StoreError::Damaged { .. }) => {}
                        rows => take(&rows?.times, from),
                    }
                }
            }
        }
        for (seq, run) in self.memtables.iter().filter_map(|all| all.runs.get(&table.id)).flatten()
        {
            if let Some(from) = run.times().and_then(|times| rollup.since(*seq, times, open)) {
                take(&run.times, from);
            }
        }
        Ok(())
    }
}

impl StoreReader {
    /// As [`Tables::changed`], for a topic.
    pub fn changed(&self, topic: &str, rollup: &Rollup, open: i64) -> Result<Windows, StoreError> {
        let mut windows = Windows::new();
        self.times_since(topic, rollup, open, &mut |times, from| {
            rollup.add(times.iter().copied().filter(|time| *time >= from), &mut windows);
        })?;
        Ok(windows)
    }

    /// As [`Tables::windows`], for a topic.
    pub fn windows(
        &self,
        topic: &str,
        every: i64,
        times: Range<i64>,
    ) -> Result<Windows, StoreError> {
        self.changed(topic, &up_to(every, times.end), times.start)
    }

    /// As [`Tables::unrolled_since`], for a topic.
    pub fn unrolled_since(&self, topic: &str, rollup: &Rollup) -> Result<i64, StoreError> {
        let mut first = i64::MAX;
        let take = &mut |times: &[i64], _| first = first.min(rollup.first(times));
        self.times_since(topic, rollup, i64::MAX, take)?;
        Ok(first)
    }
}
