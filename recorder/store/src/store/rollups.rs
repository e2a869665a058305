//! The methods of [`Store`] for the thread that builds rollups.
//!
//! That thread takes a [`Basis`], computes windows from a snapshot, and writes them unless a
//! deletion has come in between. It then clears their *marks*, which record in the index which
//! windows are dirty, and saves its progress.

use std::sync::atomic::Ordering;

use tidewire_table::{Batch, TableName, wire};

use super::Store;
use crate::base::StoreError;
use crate::catalog::Retention;
use crate::index::marks::add;
use crate::index::{AllMarks, Marks, ROWS, Ranges, Rollup};
use crate::rollups::{Basis, Built};
use crate::rows::{invalid_batch, to_bytes};

impl Store {
    /// Sets the rollups, as patterns and window lengths in ns, together with the retention. From
    /// then on no row expires before it is in its rollups. Other rollups are no longer updated.
    pub fn configure_rollups(
        &self,
        wanted: &[(String, i64)],
        retention: Option<Retention>,
    ) -> Result<(), StoreError> {
        let _rewrite = self.shared.rewrite_lock.foreground();
        // This check precedes the retention: after a refusal, no rollup would hold rows back.
        let known = self.rollups();
        for (_, every) in wanted {
            if known.iter().all(|rollup| rollup.every != *every) {
                self.require_free_policy(&Rollup::new("", *every).policy())?;
            }
        }
        if let Some(retention) = retention {
            self.set_retention(retention);
        }

        // IMPORTANT: the old rollups get their marks before they are replaced. Their `fixed` says
        // where rows may have expired.
        self.reconcile_marks(true)?;
        let before = self.rollups();
        let last_seq = self.last_seq();
        let mut after = Vec::new();
        for (tables, every) in wanted {
            let known =
                before.iter().find(|rollup| rollup.tables == *tables && rollup.every == *every);
            after.push(match known {
                // Progress that is ahead of the journal belongs to other files.
                Some(known) if known.through <= last_seq => {
                    Rollup { fixed: i64::MIN, ..known.clone() }
                }
                _ => Rollup::new(&**tables, *every),
            });
        }
        if after != before {
            self.set_rollups(after)?;
        }
        self.reconcile_marks(true)
    }

    /// A rollup must not take over a retention policy in which users have written.
    fn require_free_policy(&self, policy: &str) -> Result<(), StoreError> {
        let tables = self.tables();
        for table in tables.catalog.tables.iter().filter(|table| table.policy == policy) {
            let Ok(Some(view)) = tables.view(table, &(i64::MIN..=i64::MAX)) else { continue };
            let is_rollup_field = |name: &str| name == ROWS || name.starts_with("count_");
            if !view.fields().is_empty()
                && !view.fields().iter().any(|field| is_rollup_field(&field.name))
            {
                let what = format!(
                    "the retention policy `{policy}` of `{}` has the table `{}`, which is not a rollup; drop that policy, or choose windows of another length",
                    table.database, table.name
                );
                return Err(StoreError::Option { option: "rollup", what });
            }
        }
        Ok(())
    }

    /// Gives marks to the tables and topics that have begun to match a rollup. Those that no longer
    /// match are marked dirty, in case they match again.
    pub fn mark_sources(&self) -> Result<(), StoreError> {
        // In a cluster, a rollup that has appeared since the start is another recorder's of the
        // same rows.
        let adopts = !self.is_replicated();
        self.reconcile_marks(adopts)
    }

    /// Applies committed rows of rollups, which any recorder of the cluster may have computed.
    #[doc(hidden)]
    pub fn apply_rollups(&self, batch: &[u8]) -> Result<u64, StoreError> {
        let runs = wire::get(batch, &self.shared.registry()).map_err(invalid_batch)?;
        let catalog = self.catalog();
        let names = runs.iter().map(|(table, _)| &table.name);
        let new_tables: Vec<&TableName> =
            names.filter(|name| !catalog.tables.contains(name)).collect();
        // IMPORTANT: the marks go before the rows. A deletion leaves the windows of a rollup
        // without marks in place, and after a restart they would be taken for what is left of
        // expired rows.
        self.mark_new_rollups(&new_tables)?;
        self.apply_rows(batch)
    }

    /// Lets `snapshot` run while nothing is being deleted.
    pub fn between_deletions<T>(&self, snapshot: impl FnOnce() -> T) -> T {
        let _deleting = self.shared.deletion_lock.lock();
        snapshot()
    }

    /// The state now, for [`Self::write_rollups`]. Snapshots that are taken afterwards have all
    /// rows up to it.
    pub fn rollup_basis(&self) -> Result<Basis, StoreError> {
        let entry = self.replicated_log().map_or(0, |log| log.applied_index());
        let deletions =
            self.between_deletions(|| self.shared.deletion_count.load(Ordering::Acquire));
        self.sync()?;
        Ok(Basis { deletions, entry })
    }

    /// Writes rows of rollups, on disk when this returns. `false` if rows were deleted since
    /// `basis`, or another recorder of the cluster has written rollups: then they have to be
    /// computed again.
    pub fn write_rollups(&self, batch: Batch, basis: &mut Basis) -> Result<bool, StoreError> {
        let deleting = self.shared.deletion_lock.lock();
        if self.shared.deletion_count.load(Ordering::Acquire) != basis.deletions {
            return Ok(false);
        }

        match self.replicated_log() {
            None => {
                self.shared.write(batch)?;
            }
            Some(log) => {
                // IMPORTANT: the log may have a deletion before these rows, and applying it needs
                // this lock.
                drop(deleting);
                let Some(batch) = to_bytes(batch)? else { return Ok(true) };
                self.shared.require_writable()?;
                match log.commit_rollups(batch, basis.entry)? {
                    Some(entry) => basis.entry = entry,
                    None => return Ok(false),
                }
            }
        }
        self.sync()?;
        Ok(true)
    }

    /// Clears the marks of windows that were built, and keeps the others dirty.
    pub fn finish_rollups(&self, built: &[(TableName, Built)]) -> Result<(), StoreError> {
        let _deleting = self.shared.deletion_lock.lock();
        let current = self.tables().marks;
        if built.iter().all(|(source, built)| marks_after_build(&current, source, built).is_none())
        {
            return Ok(());
        }

        // Retention may change the marks until the index is locked, so they are worked out again.
        self.shared.update_marks(|all_marks| {
            for (source, built) in built {
                if let Some(marks) = marks_after_build(all_marks, source, built)
                    && let Some(rolled) = all_marks.get_mut(source)
                {
                    rolled.rollups.insert(built.every, marks);
                }
            }
        })
    }

    /// The configured rollups and their progress.
    pub fn rollups(&self) -> Vec<Rollup> {
        self.shared.state.lock().tables.rollups.to_vec()
    }

    /// Records the progress of the rollups durably. Their rows must be durable already.
    pub fn set_rollups(&self, rollups: Vec<Rollup>) -> Result<(), StoreError> {
        Rollup::write(&rollups, self.dir(), &*self.shared.options.files)?;
        self.shared.state.lock().tables.rollups = rollups.into();
        Ok(())
    }
}

/// The new marks of a rollup, or `None` if they do not change.
fn marks_after_build(all_marks: &AllMarks, source: &TableName, built: &Built) -> Option<Marks> {
    let rolled = all_marks.get(source)?;
    let before = rolled.rollups.get(&built.every)?;
    // If windows were marked dirty during the build, none counts as done.
    let is_current = rolled.version == built.version;
    let done = if is_current { built.done.clone() } else { Ranges::default() };

    let mut marks = before.clone();
    marks.dirty = marks.dirty.minus(&done);
    add(&mut marks.dirty, &built.due.minus(&done));
    marks.inexact = marks.inexact.minus(&done);
    add(&mut marks.inexact, &built.inexact);
    (marks != *before).then_some(marks)
}
