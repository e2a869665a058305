//! Applies a correction with one commit of the index.
//!
//! All rows are flushed, affected volumes come back from their tier, and corrected files are
//! written beside the old ones. The commit then exchanges the files, the tables' columns and the
//! rollup marks together, so a crash leaves all of the correction or none.

use std::collections::HashSet;
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use tidewire_table::{Registry, Table, TableName};

use super::plan::CorrectionPlan;
use super::request::{Action, Correction};
use super::rewrite::Replacement;
use crate::base::{StoreError, Work};
use crate::deletion::WritePause;
use crate::engine::Shared;
use crate::index::marks::add;
use crate::index::{
    AllMarks, Floors, LastCorrection, Listing, LogPosition, Ranges, Source, TableEntry,
};
use crate::rollups::coverage::{configured_rollups, window_ranges};
use crate::rows::{RowFile, TableState, Tables};

/// Where the last correction of a recording was in the replicated log. The recording has the effect
/// of all commands up to there.
pub fn last_position(dir: &Path) -> Result<Option<LogPosition>, StoreError> {
    Ok(Listing::read(dir)?.correction.position)
}

/// The marks of a table that go to its new name.
struct RenamedMarks {
    from: TableName,
    to: TableName,
    /// The times of rows that some rollup lacks. A build that is running would look for them under
    /// the old name.
    unbuilt: Ranges,
}

impl Shared {
    /// Plans and applies a correction. One from the replicated log has a `position`. It was checked
    /// before, and cannot be refused any more.
    pub(crate) fn correct(
        &self,
        correction: &Correction,
        position: Option<LogPosition>,
    ) -> Result<(), StoreError> {
        let began = Instant::now();
        let _numbers = self.series_numbers.read();
        let _deleting = self.begin_deletion();
        let _rewrite = self.rewrite_lock.foreground();

        // IMPORTANT: samples have to be on disk too. After a crash, a replica applies no entry from
        // before a correction again.
        self.sync()?;
        self.flush_rows()?;
        let mut tables = if position.is_some() { self.tables().held() } else { self.tables() };
        // These rows have arrived since the flush, and count as written after the correction.
        tables.memtables.clear();
        let plan = match position {
            Some(_) => correction.plan(&tables, usize::MAX)?,
            None => self.checked_plan(correction, &tables, &tables)?,
        };

        let mut files = tables.parts.files.clone();
        for volume in plan.offloaded_volumes(&tables)? {
            let recalled = self.recall_volume(&volume)?;
            files
                .extend(self.row_files().into_iter().filter(|file| recalled.contains(&file.entry)));
        }
        let mut replacement = Replacement::new(self);
        rewrite_files(&files, &plan, &tables, &mut replacement)?;

        // No row may keep an old name. Writers wait only while those that they have added meanwhile
        // are corrected.
        let changes_schema = correction.action.changes_schema();
        let _pause = if changes_schema { Some(WritePause::begin(self)) } else { None };
        if changes_schema {
            self.flush_rows()?;
            let done: HashSet<u64> = files.iter().map(|file| file.entry.number).collect();
            let mut newer = self.row_files();
            newer.retain(|file| !done.contains(&file.entry.number));
            rewrite_files(&newer, &plan, &tables, &mut replacement)?;
        }

        let bytes = replacement.new.iter().map(|entry| entry.bytes).sum();
        self.commit_correction(correction, position, &plan, replacement)?;
        self.activity.report(Work::Correction, began, bytes, format_args!("{correction}"));
        Ok(())
    }

    fn commit_correction(
        &self,
        correction: &Correction,
        position: Option<LogPosition>,
        plan: &CorrectionPlan<'_>,
        mut replacement: Replacement<'_>,
    ) -> Result<(), StoreError> {
        let tables = self.tables();
        let renamed_marks = self.prepare_renaming(correction, &tables)?;
        let successors = successors(&correction.action, plan, &tables);
        let table_entries: Vec<TableEntry> =
            successors.iter().map(|table| TableEntry::of(table)).collect();
        let is_edited = |name: &TableName| plan.edits.iter().any(|edit| edit.table == *name);
        let changes_schema = correction.action.changes_schema();

        let old_files: HashSet<u64> = replacement.old.iter().map(|entry| entry.number).collect();
        // From here on the files may be listed even after an error, so `replacement` must not
        // remove them.
        let new_files = std::mem::take(&mut replacement.new);
        let change = |listing: &mut Listing| {
            listing.parts.retain(|entry| !old_files.contains(&entry.number));
            listing.parts.extend(new_files);
            if changes_schema {
                listing.tables.retain(|_, table| !is_edited(&table.name()));
            }
            listing.add_tables(table_entries);
            update_marks(Arc::make_mut(&mut listing.marks), plan, renamed_marks);
            let count = listing.correction.count + 1;
            listing.correction =
                LastCorrection { count, summary: correction.to_string(), position };
        };
        self.publish(change, |state| {
            if changes_schema {
                self.replace_tables(state, is_edited, &successors);
            }
        })?;
        // A copy of a volume that began during the correction may be from before it.
        self.change_count.fetch_add(1, Ordering::AcqRel);
        Ok(())
    }

    /// Copies what is known of a table outside the index to its new name. That does no harm if the
    /// commit fails.
    fn prepare_renaming(
        &self,
        correction: &Correction,
        tables: &Tables,
    ) -> Result<Vec<RenamedMarks>, StoreError> {
        let mut renamed = Vec::new();
        for from in correction.tables() {
            let to = correction.action.name_of(&from);
            if to == from {
                continue;
            }
            self.late_rows.lock().copy(&from, &to);
            self.save_late_rows();
            let floor = self.expiry.floors().of(&Source { name: from.clone(), is_topic: false });
            let successor = Source { name: to.clone(), is_topic: false };
            self.raise_floors(&Floors::new([(successor, floor)].into_iter()));

            let mut unbuilt = Ranges::default();
            for (every, rollup) in configured_rollups(&tables.rollups, &tables.catalog.title(&from))
            {
                let changed = tables.clone().own().changed(&from, rollup, i64::MAX)?;
                unbuilt = unbuilt.union(&window_ranges(&changed, every));
                unbuilt = unbuilt.union(&(rollup.until..i64::MAX).into());
            }
            renamed.push(RenamedMarks { from, to, unbuilt });
        }
        Ok(renamed)
    }

    /// Puts the corrected tables into a new registry. Running queries keep the old one, so the old
    /// files that they open bring no old name back.
    fn replace_tables(
        &self,
        state: &mut TableState,
        is_replaced: impl Fn(&TableName) -> bool,
        successors: &[Arc<Table>],
    ) {
        let registry = self.registry().renew(&[]);
        registry.forget(&is_replaced);
        let catalog = Arc::make_mut(&mut state.catalog);
        catalog.tables.retain(|name| !is_replaced(name));
        for successor in successors {
            if registry.find(&successor.name).is_none() {
                // A deletion that waits for this correction may have looked up the numbers of its
                // series.
                *registry.table(&successor.name).series.write() = successor.series.read().clone();
            }
            TableEntry::of(successor).register(&registry);
            catalog.tables.insert(successor.name.clone());
        }
        *self.registry.write() = Arc::new(registry);
        state.close_files(&self.dir);
    }

    /// Turns failures that pass, a full disk and an unreachable tier, into the errors for which a
    /// replica waits.
    pub(crate) fn as_transient(&self, error: StoreError) -> StoreError {
        match error {
            StoreError::Io { path, source, .. } if source.kind() == ErrorKind::StorageFull => {
                StoreError::DiskFull { path, free: 0, reserve: self.options.min_free_bytes }
            }
            // A path outside the recording belongs to a tier.
            StoreError::Io { ref path, .. } if !path.starts_with(&self.dir) => {
                let volumes = self.tables().volumes;
                let first =
                    volumes.away().map(|(_, content)| content.first).min().unwrap_or_default();
                let last =
                    volumes.away().map(|(_, content)| content.last).max().unwrap_or_default();
                StoreError::Unlent { first, last, what: error.to_string() }
            }
            other => other,
        }
    }
}

fn rewrite_files(
    files: &[Arc<RowFile>],
    plan: &CorrectionPlan<'_>,
    tables: &Tables,
    replacement: &mut Replacement<'_>,
) -> Result<(), StoreError> {
    for file in files {
        let edits = plan.edits_of(tables, file)?;
        replacement.add(file, &edits)?;
    }
    Ok(())
}

/// The tables whose name, columns or tags change, as they are afterwards.
fn successors(action: &Action, plan: &CorrectionPlan<'_>, tables: &Tables) -> Vec<Arc<Table>> {
    // The new tables get a registry of their own, so that no query sees them before the commit.
    let registry = Registry::default();
    let mut successors = Vec::new();
    for edit in &plan.edits {
        let Some(old) = tables.table(&edit.table) else { continue };
        if let Action::SetTag { tag, .. } = action
            && !edit.retagged.is_empty()
        {
            old.declare([tag.as_str()].into_iter());
            successors.push(old);
        } else if action.changes_schema() {
            let new = registry.table(&edit.new_name());
            *new.series.write() = old.series.read().clone();
            // A write may have taken the new name since the check. Then both tables become one.
            if let Some(existing) = tables.table(&new.name).filter(|existing| existing.id != old.id)
            {
                TableEntry::of(&existing).register(&registry);
            }
            let columns = edit.new_columns(&old.schema.read());
            for column in columns.iter().flatten() {
                new.column(column);
            }
            successors.push(new);
        }
    }
    successors
}

fn update_marks(all_marks: &mut AllMarks, plan: &CorrectionPlan<'_>, renamed: Vec<RenamedMarks>) {
    for rollup in &plan.rollups {
        let Some(rolled) = all_marks.get_mut(&rollup.source) else { continue };
        rolled.version += 1;
        if let Some(marks) = rolled.rollups.get_mut(&rollup.every) {
            add(&mut marks.dirty, &rollup.dirty.iter().cloned().collect());
            // Only a replica that took no part in the check, or whose rows have expired since, has
            // lost windows.
            add(&mut marks.lost, &rollup.lost.iter().cloned().collect());
        }
    }

    for RenamedMarks { from, to, unbuilt } in renamed {
        if all_marks.get(&from).is_some_and(|rolled| !rolled.is_topic)
            && let Some(mut rolled) = all_marks.remove(&from)
        {
            rolled.version += 1;
            for marks in rolled.rollups.values_mut() {
                add(&mut marks.dirty, &unbuilt);
            }
            all_marks.insert(to, rolled);
        }
    }
}
