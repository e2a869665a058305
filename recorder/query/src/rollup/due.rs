//! Finds the windows of one rollup that have to be built, and divides them into jobs.
//!
//! A rollup applies to several *sources*, which are topics or tables. Its state, a [`Rollup`], says
//! that it has all rows up to the journal position `through`, in the windows from the time `from`
//! to the time `until`. A window is *due* if it gains rows as that state advances, or if the store
//! has marked it dirty.

use std::collections::BTreeSet;

use tidewire_store::rollups::{Built, Ranges, Windows};
use tidewire_store::{Rollup, StoreError, TableName, Tables};

use super::failures::BuildFailures;
use super::jobs::BuildJob;
use crate::source::{LazyCatalog, OpenStore, TableId, TableSource};

/// The most consecutive windows that are computed together.
const MAX_WINDOWS_PER_JOB: usize = 120;

#[derive(Default)]
pub(super) struct DueWork {
    /// What each source's marks are to become if all its jobs succeed.
    pub outcomes: Vec<(TableName, Built)>,
    pub jobs: Vec<BuildJob>,
    /// The database and the name of each retention policy that the jobs write to.
    pub policies: BTreeSet<(String, String)>,
}

impl DueWork {
    /// Finds the work that brings a rollup from its `saved` state to the `next` one.
    ///
    /// `find_split` returns the windows that must wait because their series are divided among
    /// replica groups. It may read a file, so it is called at most once, and only if needed.
    pub fn find(
        open: &OpenStore,
        saved: &Rollup,
        next: &Rollup,
        find_split: &dyn Fn() -> Result<Ranges, StoreError>,
        failures: &mut BuildFailures,
    ) -> Result<Self, StoreError> {
        let tables = open.store.between_deletions(|| open.store.tables());
        let search = WindowSearch {
            tables: &tables,
            unseen: Rollup { through: saved.through, ..next.clone() },
            built_until: saved.until,
        };
        let is_idle = saved.through == next.through && saved.until == next.until;
        let touched = if is_idle { BTreeSet::new() } else { search.touched_tables()? };
        let every = saved.every;
        let retained = next.from..i64::MAX;

        let mut work = Self::default();
        let mut catalogs = LazyCatalog::new(&tables);
        let mut split_windows = None;
        for (source, rolled) in tables.marks() {
            let Some(marks) = rolled.rollups.get(&every) else { continue };
            let id = TableId::from_store(source, rolled.is_topic);
            let is_dirty = marks.dirty.overlaps(&retained) && !failures.is_waiting(source);
            let is_touched = !is_idle && id.may_have_changed(&touched);
            if !(is_dirty || is_touched) || !saved.is_for(&id.title(&tables)) {
                continue;
            }

            let table = catalogs.containing(&id, open)?.open(&id);
            let target = saved.table(source);
            let retained = Ranges::from(retained.clone());
            let dirty = if is_dirty {
                marks.dirty.outward(every).within(&retained)
            } else {
                Ranges::default()
            };
            let split = match &split_windows {
                Some(split) => split,
                None => split_windows.insert(find_split()?),
            };

            let mut outcome = Built { every, version: rolled.version, ..Built::default() };
            match search.due_windows(table.as_deref(), &target, &dirty) {
                Ok(windows) => {
                    outcome.due =
                        windows.iter().map(|start| *start..start.saturating_add(every)).collect();
                    outcome.done = outcome.due.within(&retained).union(&dirty).minus(split);
                    work.add_jobs(&id, &target, &buildable(&windows, next.from, split), every);
                }
                Err(error) => {
                    // It is unknown which windows have changed, so all become dirty.
                    outcome.due = Ranges::all();
                    failures.record(source, error);
                }
            }
            work.outcomes.push((source.clone(), outcome));
        }
        Ok(work)
    }

    /// Adds jobs for the windows at `starts`. The caller appends the source's outcome next.
    fn add_jobs(&mut self, source: &TableId, target: &TableName, starts: &[i64], every: i64) {
        let consecutive = starts.chunk_by(|start, next| start.saturating_add(every) == *next);
        for starts in consecutive.flat_map(|starts| starts.chunks(MAX_WINDOWS_PER_JOB)) {
            let times = starts[0]..starts[starts.len() - 1].saturating_add(every);
            self.jobs.push(BuildJob { outcome: self.outcomes.len(), table: source.clone(), times });
            self.policies.insert((target.database.clone(), target.policy.clone()));
        }
    }
}

/// The starts of those windows that are neither before `from` nor split.
fn buildable(windows: &Windows, from: i64, split: &Ranges) -> Vec<i64> {
    let is_whole = |start: &i64| !split.overlaps(&(*start..start.saturating_add(1)));
    windows.range(from..).copied().filter(is_whole).collect()
}

/// Asks the store where a rollup lags behind.
struct WindowSearch<'a> {
    tables: &'a Tables,
    /// The next state with the saved journal position, so that all later rows count as changes.
    unseen: Rollup,
    /// No window from this time on has been built yet.
    built_until: i64,
}

impl WindowSearch<'_> {
    /// The row tables that may have changed windows.
    fn touched_tables(&self) -> Result<BTreeSet<TableName>, StoreError> {
        self.tables.touched(&self.unseen, self.built_until)
    }

    /// The starts of the due windows of a source, which is `None` if it no longer exists. `target`
    /// is the table of its rollup.
    fn due_windows(
        &self,
        source: Option<&dyn TableSource>,
        target: &TableName,
        dirty: &Ranges,
    ) -> Result<Windows, StoreError> {
        let Rollup { every, until, .. } = self.unseen;
        let mut windows = match source {
            Some(source) => source.changed_windows(&self.unseen, self.built_until)?,
            None => Windows::new(),
        };
        for times in dirty.within(&(i64::MIN..until).into()).iter() {
            // A stored window is due even if all its rows have been deleted.
            windows.extend(self.tables.windows(target, every, times.clone())?);
            if let Some(source) = source {
                windows.extend(source.windows(every, times)?);
            }
        }
        Ok(windows)
    }
}
