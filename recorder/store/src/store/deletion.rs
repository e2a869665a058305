//! Deleting from an open store, on all replicas.

use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use tidewire_table::TableName;

use super::Store;
use crate::base::StoreError;
use crate::deletion::SelectedSource;
use crate::deletion::predicate::{Deletion, Predicate};
use crate::replication::command::deletion as resolved;
use crate::rollups::expiry::Expiring;

/// How long a deletion that keeps rollups waits for them to be built.
const ROLLUP_TIMEOUT: Duration = Duration::from_secs(20);

impl Store {
    /// Deletes rows and samples, on all replicas, and corrects their rollups.
    ///
    /// # Errors
    /// The disk fails, an affected file is damaged, or rollups that are to stay have not been built.
    pub fn delete_where(&self, deletion: &Deletion) -> Result<(), StoreError> {
        let predicate = Predicate::new(deletion)?;
        self.mark_before_deleting()?;
        if deletion.targets.iter().any(|target| target.keeps_rollups) {
            self.await_rollups(&predicate)?;
        }
        let Some(replicator) = self.replicator() else {
            return self.shared.delete_where(&predicate, false).map(drop);
        };
        let numbers = self.shared.series_numbers.read();
        let selected = self.shared.select(&self.tables(), &predicate, true)?;
        let tables = selected.iter().filter(|it| !it.is_topic && !it.series.is_empty());
        let change =
            |it: &SelectedSource| resolved(&self.shared, &it.table, &it.series, &deletion.times());
        let resolved = tables.filter_map(change).collect();
        drop(numbers);
        replicator.delete(deletion.clone(), resolved)
    }

    /// Frees the memory of series whose rows were deleted, have expired or are offloaded, and returns their number.
    ///
    /// The other series of their tables get new numbers, as after a drop. Whoever keeps such numbers from one batch to the next has
    /// to compare the table's id, or to use [`Self::with_series_numbers`].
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
        // A table may be gone now, here or in another group. Its next rows must not get the former types.
        self.staging.forget(|_| true);
        Ok(())
    }

    /// Removes the samples of a topic in a range of source times, and returns their number. The topic and its type stay registered.
    /// It is not replicated.
    pub fn delete_samples(
        &self,
        topic: &str,
        times: &RangeInclusive<i64>,
    ) -> Result<u64, StoreError> {
        let deletion = Deletion::of(&TableName::new(topic), true, times);
        self.mark_before_deleting()?;
        self.shared.delete_where(&Predicate::new(&deletion)?, self.is_replicated())
    }

    /// Rollups of an earlier release have no marks yet. A recorder of a cluster has set them when it started.
    fn mark_before_deleting(&self) -> Result<(), StoreError> {
        if self.is_replicated() { Ok(()) } else { self.mark_sources() }
    }

    pub(super) fn await_rollups(&self, predicate: &Predicate<'_>) -> Result<(), StoreError> {
        let (seq, began, now) = (self.sync()?, Instant::now(), predicate.deletion.now);
        let closed = self.rollups().iter().map(|rollup| rollup.window(now)).min().unwrap_or(now);
        let selected = self.shared.select(&self.tables(), predicate, false)?;
        for SelectedSource { table, is_topic, extent, .. } in
            selected.into_iter().filter(|it| it.keeps_rollups)
        {
            let Some(times) = extent.hull() else { continue };
            let rows = Expiring { table, is_topic, times: times.start..times.end.min(closed), seq };
            while !self.tables().rollup_status(&rows)?.lacking.is_empty() {
                if began.elapsed() > ROLLUP_TIMEOUT {
                    let what = format!(
                        "the rollups of `{}` lack some of these rows; try again later",
                        rows.table.name
                    );
                    return Err(StoreError::Option { option: "deletion", what });
                }
                std::thread::sleep(Duration::from_millis(20));
            }
        }
        Ok(())
    }

    /// Removes the rows of some series (ids from the table's view) in a time range. A table without rows is no longer listed. Its
    /// rollups are rebuilt from the remaining rows. See also [`Self::delete_where`].
    pub fn delete(
        &self,
        name: &TableName,
        series: &[u32],
        times: &RangeInclusive<i64>,
    ) -> Result<(), StoreError> {
        let Some(replicator) = self.replicator() else {
            return self.shared.delete(name, series, times);
        };
        match resolved(&self.shared, name, series, times) {
            Some(change) => replicator.change(change),
            None => Ok(()),
        }
    }
}
