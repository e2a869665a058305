//! The methods of [`Store`] that correct stored rows: deleting by value, renaming and dropping.
//!
//! A single recorder does all in [`Store::correct`]. In a cluster, the log has every replica
//! [check](Store::check_correction) the correction, commits it to the log, and has each
//! [apply](Store::apply_correction) it.

use super::Store;
use crate::base::StoreError;
use crate::correction::{Correction, LogPosition};
use crate::replication::shards::Epochs;

#[doc(hidden)]
impl Store {
    /// Corrects tables and their rollups, on all replicas. A crash leaves all of it done or
    /// nothing.
    ///
    /// # Errors
    /// [`StoreError::Uncorrectable`] before anything has changed, or the disk fails.
    pub fn correct(&self, correction: &Correction) -> Result<(), StoreError> {
        if let Some(log) = self.replicated_log() {
            correction.validate()?;
            return log.commit_correction(correction);
        }
        self.mark_sources()?;
        self.shared.correct(correction, None)?;
        self.renew_staging();
        Ok(())
    }

    /// Checks a correction against this replica, before it enters the log. `owners` are those of a
    /// sharded cluster.
    pub fn check_correction(
        &self,
        correction: &Correction,
        owners: Option<&Epochs>,
    ) -> Result<(), StoreError> {
        self.check_correction_for_group(correction, owners, None)
    }

    /// Checks like [`Self::check_correction`], and also in place of a replica that lacks volumes up
    /// to the time `spread_until`.
    pub fn check_correction_for_group(
        &self,
        correction: &Correction,
        owners: Option<&Epochs>,
        spread_until: Option<i64>,
    ) -> Result<(), StoreError> {
        if let Some(owners) = owners {
            self.require_same_owners(correction, owners)?;
        }
        self.shared.check_as_replica(correction, spread_until)
    }

    /// Applies a committed correction. It may be retried after an error, but not after a success.
    pub fn apply_correction(
        &self,
        correction: &Correction,
        position: LogPosition,
    ) -> Result<(), StoreError> {
        let applied = self.shared.correct(correction, Some(position));
        applied.map_err(|error| self.shared.as_transient(error))?;
        self.renew_staging();
        Ok(())
    }

    /// Resets the registry in which rows are parsed before they are routed. The next rows must not
    /// get the types of fields that are gone.
    fn renew_staging(&self) {
        self.staging.follow(self.shared.registry());
        self.staging.forget(|_| true);
    }

    /// Refuses a correction that moves a series to another slot. Each group corrects its rows in
    /// place. Queries, overwrites and drains would miss rows that then belong to another one.
    fn require_same_owners(
        &self,
        correction: &Correction,
        owners: &Epochs,
    ) -> Result<(), StoreError> {
        let tables = self.tables();
        for (times, assignment) in owners.all() {
            let has_several_owners = assignment.owners.counts().len() > 1;
            if !has_several_owners {
                continue;
            }
            correction.each_renamed(&tables, &times, |renamed| {
                let sharding = &assignment.sharding;
                let table = &renamed.view.table().name;
                let mut old_key = sharding.key(table, false).of(renamed.view.all_series());
                let mut new_key = sharding.key(&renamed.new_name, false).of(&renamed.new_series);
                let keeps_slots = renamed
                    .numbers
                    .iter()
                    .all(|(old, new)| old_key.slot(*old) == new_key.slot(*new));
                if keeps_slots {
                    return Ok(());
                }
                Err(StoreError::uncorrectable(
                    format!("this would change the shard key of rows of `{}`", table.name),
                    "export those rows, import them under the new name, and delete the old ones",
                ))
            })?;
        }
        Ok(())
    }
}
