//! The effect of a deletion on rollups.
//!
//! Windows that it covers are deleted. One that it cuts is deleted and rebuilt from the remaining rows. If rows of that window have
//! expired, the window instead counts where it begins, as in queries, and is marked as lost. Queries prefer another rollup there,
//! or warn.

use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};

use tidewire_table::{TableName, Value, Want};

use super::predicate::{Deletion, Predicate};
use super::{SelectedSource, matching};
use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::marks::add;
use crate::index::{ROWS, Ranges, floor, rollup_table, source_of};
use crate::rows::{Tables, table_error, tags_of};

impl Shared {
    /// Before anything is removed: marks the windows dirty, or the rows as expired where their rollups stay.
    pub(super) fn mark_deleted(
        &self,
        tables: &Tables,
        selected: &[SelectedSource],
        deletion: &Deletion,
    ) -> Result<(), StoreError> {
        let is_marked = |it: &SelectedSource| {
            tables.marks.contains_key(&it.table) || source_of(&tables.marks, &it.table).is_some()
        };
        if !selected.iter().any(is_marked) {
            return Ok(());
        }
        let times = Ranges::from(deletion.times());
        self.update_marks(|all| {
            for one in selected {
                let own = source_of(all, &one.table).filter(|_| !one.is_topic);
                let rolled = all.get_mut(own.as_ref().map_or(&one.table, |(source, _)| source));
                let Some(rolled) = rolled.filter(|it| own.is_some() || it.is_topic == one.is_topic)
                else {
                    continue;
                };
                rolled.version += 1;
                for (every, marks) in &mut rolled.rollups {
                    let is_built = marks.dirty != Ranges::all();
                    match &own {
                        Some((_, own)) if own != every => {}
                        None if one.keeps_rollups => {
                            let closed =
                                one.extent.within(&(i64::MIN..floor(deletion.now, *every)).into());
                            add(
                                if is_built { &mut marks.expired } else { &mut marks.lost },
                                &closed,
                            );
                            add(&mut marks.dirty, &one.extent.minus(&closed));
                        }
                        _ => add(&mut marks.dirty, &times),
                    }
                }
            }
        })
    }

    /// After all is removed: only the windows that were cut are still dirty.
    pub(super) fn unmark_deleted(
        &self,
        before: &Tables,
        selected: &[SelectedSource],
        deletion: &Deletion,
    ) -> Result<(), StoreError> {
        let selected = selected.iter().filter(|one| !one.keeps_rollups);
        let known = selected.filter_map(|one| {
            Some((
                &one.table,
                before.marks.get(&one.table).filter(|it| it.is_topic == one.is_topic)?,
            ))
        });
        let known: Vec<_> = known.collect();
        if known.is_empty() {
            return Ok(());
        }
        self.update_marks(|all| {
            for (table, before) in known {
                // Else rows of a rollup have expired meanwhile.
                let rolled = all.get_mut(table).filter(|it| it.version == before.version + 1);
                for (every, marks) in rolled.into_iter().flat_map(|it| &mut it.rollups) {
                    let Some(before) = before.rollups.get(every) else { continue };
                    let whole = Ranges::from(deletion.times()).inward(*every);
                    marks.dirty = marks.dirty.minus(&whole.minus(&before.dirty));
                    if deletion.condition.is_empty() {
                        marks.expired = marks.expired.minus(&whole);
                        marks.lost = marks.lost.minus(&whole);
                    }
                }
            }
        })
    }

    /// Removes the rows of a table's rollups. `tables` still has the rows that are deleted.
    pub(super) fn delete_windows(
        &self,
        tables: &Tables,
        one: &SelectedSource,
        predicate: &Predicate<'_>,
    ) -> Result<(), StoreError> {
        let rolled = tables.marks.get(&one.table).filter(|it| it.is_topic == one.is_topic);
        let (first, last) = (predicate.deletion.first, predicate.deletion.last);
        for (every, marks) in rolled.into_iter().flat_map(|it| &it.rollups) {
            let (table, start) = (rollup_table(&one.table, *every), floor(first, *every));
            let Some(view) = tables.view(&table, &(start..=last))? else { continue };
            let series = matching(&view, predicate, &(start..=last));
            let (times, mut whole) = (Ranges::from(first..=last), Vec::new());
            for cut in [start, floor(last, *every)] {
                let window = cut..=cut.saturating_add(every - 1);
                if Ranges::from(window.clone()).minus(&times).is_empty() {
                    continue;
                }
                let own = matching(&view, predicate, &window);
                let complete = match marks.gone().within(&window.clone().into()).is_empty() {
                    true => own.clone(),
                    false if one.is_topic => Vec::new(),
                    false => with_all_rows(tables, &one.table, &table, &own, &window)?,
                };
                if complete.len() < own.len() {
                    self.mark_lost(&one.table, *every, &window.into())?;
                }
                if cut < first {
                    whole = complete;
                }
            }
            for (series, times) in
                [(whole, start..=first.saturating_sub(1)), (series, first..=last)]
            {
                if !series.is_empty() {
                    self.remove_rows(&table, &series, &times)?;
                }
            }
        }
        Ok(())
    }

    fn mark_lost(&self, table: &TableName, every: i64, window: &Ranges) -> Result<(), StoreError> {
        self.update_marks(|all| {
            if let Some(marks) = all.get_mut(table).and_then(|it| it.rollups.get_mut(&every)) {
                add(&mut marks.lost, &marks.expired.within(window));
            }
        })
    }
}

/// Those series of a rollup of which no row of a window has expired.
fn with_all_rows(
    tables: &Tables,
    source: &TableName,
    rollup: &TableName,
    series: &[u32],
    window: &RangeInclusive<i64>,
) -> Result<Vec<u32>, StoreError> {
    let (Some(rows), Some(windows)) = (tables.view(source, window)?, tables.view(rollup, window)?)
    else {
        return Ok(Vec::new());
    };
    let Some(field) = windows.fields().iter().position(|field| *field.name == *ROWS) else {
        return Ok(Vec::new());
    };
    let (mut counted, fields) = (HashMap::new(), [field]);
    let want = Want { times: window.clone(), ..Want::new(series, &fields) };
    let read = windows.read(&want, &mut |series, piece| {
        // A window has several rows if its owners changed within it.
        for row in piece.rows.clone() {
            if let Some(Value::Integer(count)) = piece.cells[0].and_then(|it| it.get(row)) {
                *counted.entry(series).or_insert(0) += count;
            }
        }
        ControlFlow::Continue(())
    });
    read.map_err(table_error)?;
    let mut whole = Vec::new();
    for (series, tags) in series.iter().zip(tags_of(windows.all_series(), series)) {
        let own = rows.all_series().find(tags.iter().map(|(tag, value)| (&**tag, &**value)));
        let mut left = 0;
        let want = Want { times: window.clone(), ..Want::new(own.as_slice(), &[]) };
        let read = rows.read(&want, &mut |_, piece| {
            left += piece.rows.len() as i64;
            ControlFlow::Continue(())
        });
        read.map_err(table_error)?;
        whole.extend(counted.get(series).filter(|count| left >= **count).map(|_| *series));
    }
    Ok(whole)
}
