//! The methods of [`Store`] that delete rows and samples.
//!
//! A single recorder deletes at once. A replica hands the deletion to its cluster, and applies
//! it when it comes back from the log.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use tidewire_table::TableName;

use super::Store;
use crate::base::StoreError;
use crate::deletion::SelectedSource;
use crate::deletion::predicate::{Deletion, Predicate};
use crate::replication::command::{Change, deletion as deletion_of_series};
use crate::rollups::expiry::Expiring;

/// How long a deletion that keeps rollups waits for them to be built.
const ROLLUP_TIMEOUT: Duration = Duration::from_secs(20);
const ROLLUP_POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Store {
    /// Deletes rows and samples, on all replicas, and corrects their rollups.
    ///
    /// # Errors
    /// The disk fails, an affected file is damaged, or rollups that are to stay have not been
    /// built.
    pub fn delete_where(&self, deletion: &Deletion) -> Result<(), StoreError> {
        let predicate = Predicate::new(deletion)?;
        self.mark_before_deleting()?;
        if deletion.targets.iter().any(|target| target.keeps_rollups) {
            self.await_rollups(&predicate)?;
        }

        let Some(log) = self.replicated_log() else {
            return self.shared.delete_where(&predicate, false).map(drop);
        };
        let resolved = self.resolve_deletion(&predicate)?;
        log.commit_deletion(deletion.clone(), resolved)
    }

    /// Spells out the series that a deletion selects now, for replicas of a release without
    /// predicates.
    fn resolve_deletion(&self, predicate: &Predicate<'_>) -> Result<Vec<Change>, StoreError> {
        let _numbers = self.shared.series_numbers.read();
        let times = predicate.deletion.times();
        let selected = self.shared.select(&self.tables(), predicate, true)?;
        let mut changes = Vec::new();
        for SelectedSource { table, is_topic, series, .. } in selected {
            if !is_topic && !series.is_empty() {
                changes.extend(deletion_of_series(&self.shared, &table, &series, &times));
            }
        }
        Ok(changes)
    }

    /// Frees the memory of series whose rows were deleted, have expired or are offloaded, and
    /// returns their number.
    ///
    /// The other series of their tables get new numbers, as after a drop. Whoever keeps such
    /// numbers from one batch to the next has to compare the table's id, or to use
    /// [`Self::with_series_numbers`].
    #[doc(hidden)]
    pub fn free_gone_series(&self) -> Result<usize, StoreError> {
        let freed = self.shared.free_gone_series()?;
        self.staging.follow(self.shared.registry());
        Ok(freed)
    }

    /// Runs `work` while all series keep their numbers.
    #[doc(hidden)]
    pub fn with_series_numbers<T>(&self, work: impl FnOnce() -> T) -> T {
        let _numbers = self.shared.series_numbers.read();
        work()
    }

    /// Applies a committed deletion.
    pub fn apply_deletion(&self, deletion: &Deletion) -> Result<(), StoreError> {
        self.shared.delete_where(&Predicate::new(deletion)?, true)?;
        // A table may be gone now, here or in another group. Its next rows must not get the former
        // types.
        self.staging.forget(|_| true);
        Ok(())
    }

    /// Removes the samples of a topic in a range of source times, and returns their number. The
    /// topic and its type stay registered. It is not replicated.
    pub fn delete_samples(
        &self,
        topic: &str,
        times: &RangeInclusive<i64>,
    ) -> Result<u64, StoreError> {
        let deletion = Deletion::of(&TableName::new(topic), true, times);
        self.mark_before_deleting()?;
        self.shared.delete_where(&Predicate::new(&deletion)?, self.is_replicated())
    }

    /// A deletion finds rollups by their marks, and those of an earlier release have none yet. A
    /// recorder of a cluster has set them when it started.
    fn mark_before_deleting(&self) -> Result<(), StoreError> {
        if self.is_replicated() { Ok(()) } else { self.mark_sources() }
    }

    /// Waits until the rollups that are to outlast a deletion have its rows.
    pub(super) fn await_rollups(&self, predicate: &Predicate<'_>) -> Result<(), StoreError> {
        let seq = self.sync()?;
        let began = Instant::now();
        // Windows that are not over yet are not built, so there is no waiting for them.
        let now = predicate.deletion.now;
        let open_from = self.rollups().iter().map(|rollup| rollup.window(now)).min().unwrap_or(now);

        let selected = self.shared.select(&self.tables(), predicate, false)?;
        for source in selected.into_iter().filter(|source| source.keeps_rollups) {
            let Some(extent) = source.extent.hull() else { continue };
            let times = extent.start..extent.end.min(open_from);
            let rows = Expiring { table: source.table, is_topic: source.is_topic, times, seq };
            while !self.tables().rollup_status(&rows)?.lacking.is_empty() {
                if began.elapsed() > ROLLUP_TIMEOUT {
                    let what = format!(
                        "the rollups of `{}` lack some of these rows; try again later",
                        rows.table.name
                    );
                    return Err(StoreError::Option { option: "deletion", what });
                }
                std::thread::sleep(ROLLUP_POLL_INTERVAL);
            }
        }
        Ok(())
    }

    /// Removes the rows of some series (ids from the table's view) in a time range. A table without
    /// rows is no longer listed. Its rollups are rebuilt from the remaining rows. See also
    /// [`Self::delete_where`].
    pub fn delete(
        &self,
        name: &TableName,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let Some(log) = self.replicated_log() else {
            return self.shared.delete(name, series, times);
        };
        match deletion_of_series(&self.shared, name, series, times) {
            Some(change) => log.commit_change(change),
            None => Ok(()),
        }
    }
}
