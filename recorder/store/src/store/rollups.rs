//! The interface for the thread that builds rollups.

use std::cell::LazyCell;
use std::collections::HashSet;
use std::sync::atomic::Ordering;

use tidewire_table::{Batch, TableName, wire};

use super::Store;
use crate::base::StoreError;
use crate::catalog::Retention;
use crate::index::marks::{add, named_source, unused_number};
use crate::index::{AllMarks, Marks, ROWS, Ranges, Rolled, Rollup, rollup_table, source_of};
use crate::reader::StoreReader;
use crate::rollups::coverage::configured_rollups;
use crate::rollups::{Basis, Built};
use crate::rows::{invalid_batch, to_bytes};

impl Store {
    /// Sets the rollups, as patterns and window lengths in ns, together with the retention. From then on no row expires before it
    /// is in its rollups. Other rollups are no longer updated.
    pub fn configure_rollups(
        &self,
        wanted: &[(String, i64)],
        retention: Option<Retention>,
    ) -> Result<(), StoreError> {
        let _rewrite = self.shared.rewrite_lock.foreground();
        // Before retention is set: after a refusal no rollup would hold rows back.
        let known = self.rollups();
        for (_, every) in wanted.iter().filter(|it| known.iter().all(|own| own.every != it.1)) {
            self.require_free(&Rollup::new("", *every).policy())?;
        }
        if let Some(retention) = retention {
            self.set_retention(retention);
        }
        // IMPORTANT: first. The old entries say where rows may have expired.
        self.mark(true)?;
        let (before, last_seq) = (self.rollups(), self.last_seq());
        let entry = |(tables, every): &(String, i64)| {
            let known = before.iter().find(|it| it.tables == *tables && it.every == *every);
            // An entry that is ahead of the journal belongs to other files.
            match known.filter(|known| known.through <= last_seq) {
                Some(known) => Rollup { fixed: i64::MIN, ..known.clone() },
                None => Rollup::new(&**tables, *every),
            }
        };
        let after: Vec<Rollup> = wanted.iter().map(entry).collect();
        if after != before {
            self.set_rollups(after)?;
        }
        self.mark(true)
    }

    /// A rollup must not take over a retention policy in which users have written.
    fn require_free(&self, policy: &str) -> Result<(), StoreError> {
        let tables = self.tables();
        for table in tables.catalog.tables.iter().filter(|table| table.policy == policy) {
            let Ok(Some(view)) = tables.view(table, &(i64::MIN..=i64::MAX)) else { continue };
            let is_own = |name: &str| name == ROWS || name.starts_with("count_");
            if !view.fields().is_empty() && !view.fields().iter().any(|field| is_own(&field.name)) {
                let what = format!(
                    "the retention policy `{policy}` of `{}` has the table `{}`, which is not a rollup; drop that policy, or choose windows of another length",
                    table.database, table.name
                );
                return Err(StoreError::Option { option: "rollup", what });
            }
        }
        Ok(())
    }

    /// Gives marks to the tables and topics that have begun to match a rollup. Those that no longer match are marked dirty, in case
    /// they match again.
    pub fn mark_sources(&self) -> Result<(), StoreError> {
        // In a cluster, a rollup that has appeared since the start is another recorder's of the same rows.
        self.mark(!self.is_replicated())
    }

    /// Applies committed rows of rollups, which any recorder of the cluster may have computed.
    #[doc(hidden)]
    pub fn apply_rollups(&self, batch: &[u8]) -> Result<u64, StoreError> {
        let runs = wire::get(batch, &self.shared.registry()).map_err(invalid_batch)?;
        let catalog = self.catalog();
        let names = runs.iter().map(|(table, _)| &table.name);
        let new_tables: Vec<&TableName> =
            names.filter(|name| !catalog.tables.contains(name)).collect();
        // IMPORTANT: marks before rows. A deletion leaves the windows of a rollup without marks in place, and after a restart
        // they would be taken for what is left of expired rows.
        self.mark_new_rollups(&new_tables)?;
        self.apply_rows(batch)
    }

    /// Gives marks to rollup tables that are about to get their first rows, even if this recorder has not got their setting yet.
    fn mark_new_rollups(&self, new_tables: &[&TableName]) -> Result<(), StoreError> {
        let marks = self.tables().marks;
        let unmarked: Vec<(TableName, i64)> = new_tables
            .iter()
            .filter(|table| source_of(&marks, table).is_none())
            .filter_map(|table| named_source(table).zip(Rollup::named_length(table)))
            .collect();
        if unmarked.is_empty() {
            return Ok(());
        }
        let topics: HashSet<TableName> =
            self.shared.topic_names().into_iter().map(TableName::new).collect();
        self.shared.update_marks(|all| {
            let unused_numbers = unused_number(all)..;
            for ((source, every), number) in unmarked.into_iter().zip(unused_numbers) {
                let is_topic = topics.contains(&source);
                let rolled =
                    all.entry(source).or_insert(Rolled { number, is_topic, ..Rolled::default() });
                let unbuilt = Marks::unbuilt(rolled.gone());
                rolled.rollups.entry(every).or_insert(unbuilt);
                rolled.version += 1;
            }
        })
    }

    /// With `adopts`, a rollup that exists without marks may stand for expired rows.
    fn mark(&self, adopts: bool) -> Result<(), StoreError> {
        let (tables, shared) = (self.tables(), &*self.shared);
        if tables.rollups.is_empty() && tables.marks.is_empty() {
            return Ok(());
        }
        let (topics, retention) = (shared.topic_names(), shared.retention());
        let topics: HashSet<TableName> = topics.into_iter().map(TableName::new).collect();
        let reader = LazyCell::new(|| StoreReader::open_among(self.dir(), self.replicator()));
        let rows =
            tables.catalog.tables.iter().filter(|it| !Rollup::is_one(it) && !topics.contains(it));
        let mut changes = Vec::new();
        for source in rows.chain(&topics) {
            let is_topic = topics.contains(source);
            let title = if is_topic { source.name.clone() } else { tables.catalog.title(source) };
            let (wanted, known) =
                (configured_rollups(&tables.rollups, &title), tables.marks.get(source));
            let is_other_kind = known.is_some_and(|known| known.is_topic != is_topic);
            for (every, marks) in known.iter().flat_map(|known| &known.rollups) {
                if is_other_kind || !wanted.contains_key(every) && marks.dirty != Ranges::all() {
                    changes.push((source, is_topic, *every, None));
                }
            }
            let is_new = |every: &i64| known.is_none_or(|known| !known.rollups.contains_key(every));
            for (every, rollup) in wanted.into_iter().filter(|(every, _)| is_new(every)) {
                let target = rollup_table(source, every);
                let adopted = (adopts && tables.catalog.tables.contains(&target)).then(|| {
                    let (first, age) = match is_topic {
                        true => (
                            reader.as_ref().ok().and_then(|it| it.first_time(&title)),
                            retention.age(&title),
                        ),
                        false => {
                            (tables.first_time(source), shared.table_max_age(&retention, source))
                        }
                    };
                    // A limit on size may have cut the first window.
                    let may_be_cut = retention.max_bytes.is_some() || retention.min_free.is_some();
                    let first = first.map(|it| {
                        if may_be_cut { it.saturating_add(1) } else { rollup.window(it) }
                    });
                    let now = rollup.window(self.now());
                    let old = i64::MIN..shared.cutoff(age).min(now);
                    let expired = || -> Result<i64, StoreError> {
                        let rows = match is_topic.then(|| reader.as_ref()) {
                            Some(Ok(reader)) => reader.windows(&title, every, old.clone())?,
                            Some(Err(_)) => return Ok(old.end),
                            None => tables.windows(source, every, old.clone())?,
                        };
                        // Rows have expired up to the last window without any, and maybe in the next one.
                        let windows = tables.windows(&target, every, old.clone())?;
                        let last = windows.iter().rev().find(|start| !rows.contains(start));
                        let next =
                            last.map(|last| windows.range(last + 1..).next().unwrap_or(last));
                        Ok(next.map_or(i64::MIN, |next| next.saturating_add(every).min(old.end)))
                    };
                    let complete = first.unwrap_or(now).max(expired().unwrap_or(old.end)).min(now);
                    // The marks of another rollup know how far rows have expired.
                    let gone = known.and_then(|known| known.gone().outward(every).hull());
                    let complete = gone.map_or(complete, |gone| complete.min(gone.end));
                    let has_older = tables.first_time(&target).is_none_or(|own| own < complete);
                    Marks::adopted(rollup, if has_older { complete } else { i64::MIN })
                });
                changes.push((source, is_topic, every, adopted));
            }
        }
        if changes.is_empty() {
            return Ok(());
        }
        shared.update_marks(|all| {
            let mut next = unused_number(all);
            // Adopted rollups first: the others learn from them what has expired.
            changes.sort_by_key(|(.., adopted)| adopted.is_none());
            for (source, is_topic, every, adopted) in changes {
                let rolled = all.entry(source.clone()).or_insert_with(|| {
                    next += 1;
                    Rolled { number: next - 1, ..Rolled::default() }
                });
                let new = adopted.unwrap_or_else(|| Marks::unbuilt(rolled.gone()));
                rolled.rollups.entry(every).or_insert(new).dirty = Ranges::all();
                (rolled.is_topic, rolled.version) = (is_topic, rolled.version + 1);
            }
        })
    }

    /// Lets `snapshot` run while nothing is being deleted.
    pub fn between_deletions<T>(&self, snapshot: impl FnOnce() -> T) -> T {
        let _deleting = self.shared.deletion_lock.lock();
        snapshot()
    }

    /// The state now, for [`Self::write_rollups`]. Snapshots that are taken afterwards have all rows up to it.
    pub fn rollup_basis(&self) -> Result<Basis, StoreError> {
        let entry = self.replicator().map_or(0, |replicator| replicator.reached());
        let deletions =
            self.between_deletions(|| self.shared.deletion_count.load(Ordering::Acquire));
        self.sync().map(|_| Basis { deletions, entry })
    }

    /// Writes rows of rollups, on disk when this returns. `false` if rows were deleted since `basis`, or another recorder of the
    /// cluster has written rollups: then they have to be computed again.
    pub fn write_rollups(&self, batch: Batch, basis: &mut Basis) -> Result<bool, StoreError> {
        let deleting = self.shared.deletion_lock.lock();
        if self.shared.deletion_count.load(Ordering::Acquire) != basis.deletions {
            return Ok(false);
        }
        match self.replicator() {
            None => drop(self.shared.write(batch)?),
            Some(replicator) => {
                // IMPORTANT: the log may have a deletion before these rows.
                drop(deleting);
                let Some(batch) = to_bytes(batch)? else { return Ok(true) };
                self.shared.require_writable()?;
                match replicator.rollups(batch, basis.entry)? {
                    Some(entry) => basis.entry = entry,
                    None => return Ok(false),
                }
            }
        }
        self.sync().map(|_| true)
    }

    /// Clears the marks of windows that were built, and keeps the others dirty.
    pub fn finish_rollups(&self, built: &[(TableName, Built)]) -> Result<(), StoreError> {
        let after = |all: &AllMarks, (source, built): &(TableName, Built)| {
            let rolled = all.get(source)?;
            let before = rolled.rollups.get(&built.every)?;
            let mut marks = before.clone();
            let is_current = rolled.version == built.version;
            let done = if is_current { built.done.clone() } else { Ranges::default() };
            (marks.dirty, marks.inexact) = (marks.dirty.minus(&done), marks.inexact.minus(&done));
            add(&mut marks.dirty, &built.due.minus(&done));
            add(&mut marks.inexact, &built.inexact);
            (marks != *before).then_some(marks)
        };
        let (_deleting, now) = (self.shared.deletion_lock.lock(), self.tables().marks);
        if built.iter().all(|one| after(&now, one).is_none()) {
            return Ok(());
        }
        self.shared.update_marks(|all| {
            for one in built {
                if let (Some(marks), Some(rolled)) = (after(all, one), all.get_mut(&one.0)) {
                    rolled.rollups.insert(one.1.every, marks);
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
