//! Removes the windows of rollups that include deleted rows. A window's rows have the time at which
//! it starts.
//!
//! A window that the deletion covers is removed. One that it *cuts*, at its first or last time, is
//! removed too, and later rebuilt from the remaining rows. That is impossible if rows of the window
//! have expired. The window then counts where it begins, as in queries, and is marked as lost.
//! Queries prefer another rollup there, or warn.

use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};

use tidewire_table::{ReadRequest, TableName, TableView, Value};

use super::SelectedSource;
use super::count::count_in_view;
use super::predicate::Predicate;
use crate::base::StoreError;
use crate::engine::Shared;
use crate::index::{Marks, ROWS, Ranges, floor, rollup_table};
use crate::rows::{Tables, table_error, tags_of};

impl Shared {
    /// Removes the rows of a table's rollups. `tables` still has the rows that are deleted.
    pub(super) fn delete_windows(
        &self,
        tables: &Tables,
        source: &SelectedSource,
        predicate: &Predicate<'_>,
    ) -> Result<(), StoreError> {
        let Some(rolled) = source.marks(tables) else { return Ok(()) };
        for (every, marks) in &rolled.rollups {
            self.delete_from_rollup(tables, source, predicate, *every, marks)?;
        }
        Ok(())
    }

    fn delete_from_rollup(
        &self,
        tables: &Tables,
        source: &SelectedSource,
        predicate: &Predicate<'_>,
        every: i64,
        marks: &Marks,
    ) -> Result<(), StoreError> {
        let (first, last) = predicate.deletion.times().into_inner();
        let first_window = floor(first, every);
        let rollup = rollup_table(&source.table, every);
        let Some(view) = tables.view(&rollup, &(first_window..=last))? else { return Ok(()) };
        let series = predicate.matching_series(&view, &(first_window..=last));

        // A window that starts before the deletion is removed only for the series that can rebuild
        // it.
        let mut rebuilt_in_first_window = Vec::new();
        for start in [first_window, floor(last, every)] {
            let window = start..=start.saturating_add(every - 1);
            let window_times = Ranges::from(window.clone());
            let is_covered = window_times.minus(&(first..=last).into()).is_empty();
            if is_covered {
                continue;
            }

            let affected = predicate.matching_series(&view, &window);
            let rebuildable = if marks.gone().within(&window_times).is_empty() {
                affected.clone()
            } else if source.is_topic {
                Vec::new()
            } else {
                with_all_rows(tables, &source.table, &rollup, &affected, &window)?
            };
            if rebuildable.len() < affected.len() {
                self.mark_lost(&source.table, every, &window_times)?;
            }
            if start < first {
                rebuilt_in_first_window = rebuildable;
            }
        }

        if !rebuilt_in_first_window.is_empty() {
            let before_deletion = first_window..=first.saturating_sub(1);
            self.remove_rows(&rollup, &rebuilt_in_first_window, &before_deletion)?;
        }
        if !series.is_empty() {
            self.remove_rows(&rollup, &series, &(first..=last))?;
        }
        Ok(())
    }
}

/// Those `series` of a rollup for which the source still has as many rows as the window has
/// counted, so that none has expired.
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
    let rolled_up = sum_by_series(&windows, field, series, window)?;

    let mut complete = Vec::new();
    for (series, tags) in series.iter().zip(tags_of(windows.all_series(), series)) {
        // The two tables number their series differently.
        let in_source = rows.all_series().find(tags.iter().map(|(tag, value)| (&**tag, &**value)));
        let remaining = count_in_view(&rows, in_source.as_slice(), window.clone())? as i64;
        if rolled_up.get(series).is_some_and(|count| remaining >= *count) {
            complete.push(*series);
        }
    }
    Ok(complete)
}

/// Sums an integer field over one window. A window has several rows if the replica group that owns
/// its series has changed within it.
fn sum_by_series(
    windows: &TableView,
    field: usize,
    series: &[u32],
    window: &RangeInclusive<i64>,
) -> Result<HashMap<u32, i64>, StoreError> {
    let fields = [field];
    let request = ReadRequest { times: window.clone(), ..ReadRequest::new(series, &fields) };
    let mut sums = HashMap::new();
    let read = windows.read(&request, &mut |series, piece| {
        for row in piece.rows.clone() {
            if let Some(Value::Integer(count)) = piece.cells[0].and_then(|cells| cells.get(row)) {
                *sums.entry(series).or_insert(0) += count;
            }
        }
        ControlFlow::Continue(())
    });
    read.map_err(table_error)?;
    Ok(sums)
}
