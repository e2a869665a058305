//! Which windows have rows that are newer than a rollup.

use std::collections::BTreeSet;
use std::ops::Range;

use tidewire_table::TableName;

use crate::index::rollup::{Rollup, Windows};
use crate::rows::file::failed;
use crate::rows::snapshot::Tables;
use crate::{StoreError, StoreReader};

/// A rollup that has all rows and ends at a time: only those of its open windows count as changed.
fn up_to(every: i64, until: i64) -> Rollup {
    Rollup { through: u64::MAX, until, ..Rollup::new("", every) }
}

impl Tables {
    /// How far the recording's rollups have come.
    pub fn rollups(&self) -> &[Rollup] {
        &self.rollups
    }

    /// The windows before the end of a rollup that a table has changed since: by rows that came later than those in it, or whose time
    /// is `open` or later.
    ///
    /// # Errors
    /// A file cannot be read. What is damaged is passed over.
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
    ///
    /// # Errors
    /// As for [`Self::changed`].
    pub fn windows(
        &self,
        name: &TableName,
        every: i64,
        times: Range<i64>,
    ) -> Result<Windows, StoreError> {
        self.changed(name, &up_to(every, times.end), times.start)
    }

    /// The tables for which [`Self::changed`] may find something. The cost does not grow with the other tables.
    ///
    /// # Errors
    /// As for [`Self::changed`].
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
        for (id, runs) in self.memories.iter().flat_map(|memory| &memory.runs) {
            if runs
                .iter()
                .any(|(seq, run)| run.times().and_then(|it| rollup.since(*seq, it, open)).is_some())
            {
                names.insert(registered[*id as usize].name.clone());
            }
        }
        Ok(names)
    }

    /// The first time of a table's rows that a rollup does not know yet, ns since the Unix epoch; `i64::MAX` if it knows all that
    /// it can.
    ///
    /// # Errors
    /// As for [`Self::changed`].
    pub fn unrolled_since(&self, name: &TableName, rollup: &Rollup) -> Result<i64, StoreError> {
        let mut first = i64::MAX;
        let take = &mut |times: &[i64], _| first = first.min(rollup.first(times));
        self.times_since(name, rollup, i64::MAX, take)?;
        Ok(first)
    }

    /// Hands over times of rows, and from which on they are meant: of those that came later than what a rollup has all, of others
    /// from `open` on.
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
                let is_meant = |at: &usize| {
                    let (first, last) = own.block_times(*at);
                    first < rollup.until && last >= from
                };
                for block in (0..own.blocks()).filter(is_meant) {
                    match own.block_rows(block).map_err(failed) {
                        Err(StoreError::Damaged { .. }) => {}
                        rows => take(&rows?.times, from),
                    }
                }
            }
        }
        for (seq, run) in self.memories.iter().filter_map(|all| all.runs.get(&table.id)).flatten() {
            if let Some(from) = run.times().and_then(|times| rollup.since(*seq, times, open)) {
                take(&run.times, from);
            }
        }
        Ok(())
    }
}

impl StoreReader {
    /// As [`Tables::changed`], for a topic.
    ///
    /// # Errors
    /// A file cannot be read. What is damaged is passed over.
    pub fn changed(&self, topic: &str, rollup: &Rollup, open: i64) -> Result<Windows, StoreError> {
        let mut windows = Windows::new();
        self.times_since(topic, rollup, open, &mut |times, from| {
            rollup.add(times.iter().copied().filter(|time| *time >= from), &mut windows);
        })?;
        Ok(windows)
    }

    /// As [`Tables::windows`], for a topic.
    ///
    /// # Errors
    /// As for [`Self::changed`].
    pub fn windows(
        &self,
        topic: &str,
        every: i64,
        times: Range<i64>,
    ) -> Result<Windows, StoreError> {
        self.changed(topic, &up_to(every, times.end), times.start)
    }

    /// As [`Tables::unrolled_since`], for a topic.
    ///
    /// # Errors
    /// As for [`Self::changed`].
    pub fn unrolled_since(&self, topic: &str, rollup: &Rollup) -> Result<i64, StoreError> {
        let mut first = i64::MAX;
        let take = &mut |times: &[i64], _| first = first.min(rollup.first(times));
        self.times_since(topic, rollup, i64::MAX, take)?;
        Ok(first)
    }
}
