//! Keeps the rollup marks true while rows are deleted.
//!
//! The marks of a rollup are sets of times: `dirty` windows have to be built again, `expired` ones
//! stand for rows that are gone, and `lost` ones may lack such rows. Raising their `version` keeps
//! a build that is under way from clearing them.
//!
//! A deletion takes many commits. So all its times are marked dirty before the first, and the
//! windows that it has removed completely are cleared after the last.

use tidewire_table::TableName;

use super::SelectedSource;
use super::predicate::Deletion;
use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::marks::add;
use crate::index::{AllMarks, Marks, Ranges, Rolled, floor, source_of};
use crate::rows::Tables;

impl SelectedSource {
    /// The marks of this source's rollups. If a table and a topic have the same name, only one of
    /// them has rollups.
    pub(super) fn marks<'t>(&self, tables: &'t Tables) -> Option<&'t Rolled> {
        tables.marks.get(&self.table).filter(|rolled| rolled.is_topic == self.is_topic)
    }
}

impl Shared {
    /// Marks the windows dirty, or the rows as expired where their rollups stay. Call it before
    /// anything is removed.
    pub(super) fn mark_deleted(
        &self,
        tables: &Tables,
        selected: &[SelectedSource],
        deletion: &Deletion,
    ) -> Result<(), StoreError> {
        if !selected.iter().any(|source| tables.affects_marks(&source.table)) {
            return Ok(());
        }
        self.update_marks(|all_marks| {
            for source in selected {
                mark_source(all_marks, source, deletion);
            }
        })
    }

    /// Leaves only those windows dirty that the deletion has cut, or that were dirty `before` it.
    /// Call it after everything is removed.
    pub(super) fn unmark_deleted(
        &self,
        before: &Tables,
        selected: &[SelectedSource],
        deletion: &Deletion,
    ) -> Result<(), StoreError> {
        let mut marked = Vec::new();
        for source in selected {
            if !source.keeps_rollups
                && let Some(rolled) = source.marks(before)
            {
                marked.push((&source.table, rolled));
            }
        }
        if marked.is_empty() {
            return Ok(());
        }

        self.update_marks(|all_marks| {
            for (table, before) in marked {
                // `mark_deleted` has raised the version once. If it has grown further, rows of a
                // rollup have expired meanwhile.
                if let Some(rolled) = all_marks.get_mut(table)
                    && rolled.version == before.version + 1
                {
                    clear_removed_windows(rolled, before, deletion);
                }
            }
        })
    }

    /// Marks the windows at some times dirty, as far as there are rows to build them from. If
    /// `table` is a rollup itself, it marks all of those windows.
    pub(super) fn mark_for_rebuild(
        &self,
        tables: &Tables,
        table: &TableName,
        times: &Ranges,
    ) -> Result<(), StoreError> {
        if let Some((source, every)) = source_of(&tables.marks, table) {
            return self
                .update_marks(|all_marks| mark_rollup_dirty(all_marks, &source, every, times));
        }
        if !tables.marks.contains_key(table) {
            return Ok(());
        }

        self.update_marks(|all_marks| {
            let Some(rolled) = all_marks.get_mut(table) else { return };
            rolled.version += 1;
            for marks in rolled.rollups.values_mut() {
                let gone = marks.gone().union(&tables.expired_without_marks());
                add(&mut marks.dirty, &times.minus(&gone));
            }
        })
    }

    /// Notes that a window no longer stands for its expired rows.
    pub(super) fn mark_lost(
        &self,
        source: &TableName,
        every: i64,
        window: &Ranges,
    ) -> Result<(), StoreError> {
        self.update_marks(|all_marks| {
            let Some(rolled) = all_marks.get_mut(source) else { return };
            if let Some(marks) = rolled.rollups.get_mut(&every) {
                add(&mut marks.lost, &marks.expired.within(window));
            }
        })
    }
}

fn mark_source(all_marks: &mut AllMarks, selected: &SelectedSource, deletion: &Deletion) {
    let times = Ranges::from(deletion.times());
    if !selected.is_topic
        && let Some((source, every)) = source_of(all_marks, &selected.table)
    {
        // The deletion selects a rollup itself.
        mark_rollup_dirty(all_marks, &source, every, &times);
        return;
    }

    let Some(rolled) = all_marks.get_mut(&selected.table) else { return };
    if rolled.is_topic != selected.is_topic {
        return;
    }
    rolled.version += 1;
    for (every, marks) in &mut rolled.rollups {
        if selected.keeps_rollups {
            mark_as_expired(marks, &selected.extent, floor(deletion.now, *every));
        } else {
            add(&mut marks.dirty, &times);
        }
    }
}

fn mark_rollup_dirty(all_marks: &mut AllMarks, source: &TableName, every: i64, times: &Ranges) {
    let Some(rolled) = all_marks.get_mut(source) else { return };
    rolled.version += 1;
    if let Some(marks) = rolled.rollups.get_mut(&every) {
        add(&mut marks.dirty, times);
    }
}

/// Lets a rollup stand for deleted rows. Windows from `open_from` on are not over yet, so they are
/// built from the rows that remain.
fn mark_as_expired(marks: &mut Marks, deleted: &Ranges, open_from: i64) {
    let closed = deleted.within(&(i64::MIN..open_from).into());
    let is_built = marks.dirty != Ranges::all();
    if is_built {
        add(&mut marks.expired, &closed);
    } else {
        add(&mut marks.lost, &closed);
    }
    add(&mut marks.dirty, &deleted.minus(&closed));
}

fn clear_removed_windows(rolled: &mut Rolled, before: &Rolled, deletion: &Deletion) {
    for (every, marks) in &mut rolled.rollups {
        let Some(before) = before.rollups.get(every) else { continue };
        let removed = Ranges::from(deletion.times()).inward(*every);
        marks.dirty = marks.dirty.minus(&removed.minus(&before.dirty));
        // Marks hold for all series, so these can go only if all series were deleted.
        if deletion.condition.is_empty() {
            marks.expired = marks.expired.minus(&removed);
            marks.lost = marks.lost.minus(&removed);
        }
    }
}
