//! Finds the rows that a condition on fields selects, and the windows of rollups that include them.
//!
//! The condition is tested on whole rows, as queries see them. A single file may have only some
//! fields of a row, or values that were overwritten.
//!
//! Nothing is removed here. The rows enter the plan as *stretches*: ranges of adjacent rows of one
//! series.

use std::collections::{BTreeSet, HashMap};

use tidewire_table::{Piece, TableName, TableView, Value};

use super::condition::{Matcher, Selection, Test};
use super::edit::{TableEdit, tags};
use super::plan::{CorrectionPlan, RollupEffect, each_row};
use super::request::Action;
use crate::base::StoreError;
use crate::rows::Tables;

/// The starts of the windows in which each series loses rows.
type WindowsBySeries = HashMap<u32, BTreeSet<i64>>;

/// The fields that are read of a view.
#[derive(Default)]
struct Projection(Vec<usize>);

impl Projection {
    /// Returns the place of a field in the cells of a piece. `None` if the view lacks it.
    fn add(&mut self, view: &TableView, name: &str) -> Option<usize> {
        let field = view.fields().binary_search_by(|field| (*field.name).cmp(name)).ok()?;
        if !self.0.contains(&field) {
            self.0.push(field);
        }
        self.0.iter().position(|known| *known == field)
    }
}

fn cell<'p>(piece: &Piece<'p>, place: Option<usize>, row: usize) -> Option<Value<'p>> {
    piece.cells[place?]?.get(row)
}

/// A test of a field, applied to the statistics that a rollup has of that field.
struct WindowTest<'c> {
    test: &'c Test,
    // The places of the statistics in the cells of a piece.
    count: Option<usize>,
    min: Option<usize>,
    max: Option<usize>,
}

impl WindowTest<'_> {
    /// Whether any of the rows behind a window may have passed.
    fn may_pass(&self, piece: &Piece<'_>, row: usize) -> bool {
        match (cell(piece, self.min, row), cell(piece, self.max, row)) {
            (Some(min), Some(max)) => self.test.may_pass(min, max),
            _ => cell(piece, self.count, row).is_some(),
        }
    }
}

/// Caches a value for the series that is being read. Rows come series by series.
struct PerSeries<T>(Option<(u32, T)>);

impl<T> PerSeries<T> {
    fn get(&mut self, series: u32, compute: impl FnOnce() -> T) -> &mut T {
        if self.0.as_ref().is_some_and(|(cached, _)| *cached != series) {
            self.0 = None;
        }
        let (_, value) = self.0.get_or_insert_with(|| (series, compute()));
        value
    }
}

/// Plans an [`Action::DeleteRows`] on a snapshot.
pub struct RowDeletion<'a, 'c> {
    pub tables: &'a Tables,
    pub action: &'c Action,
    pub selection: &'c Selection,
    pub matcher: Matcher<'c>,
    /// The search gives up beyond this many stretches of adjacent rows, which it holds in memory.
    pub max_stretches: usize,
}

impl<'c> RowDeletion<'_, 'c> {
    pub fn add_to(
        &self,
        plan: &mut CorrectionPlan<'c>,
        table: &TableName,
    ) -> Result<(), StoreError> {
        let Some(view) = self.tables.view(table, &self.selection.times)? else { return Ok(()) };
        let rollups = RollupEffect::all(self.tables, table);
        let windows = self.plan_rows(plan, &view, &rollups)?;
        for (mut rollup, windows) in rollups.into_iter().zip(windows) {
            self.plan_windows(plan, &mut rollup, &view, &windows)?;
            plan.rollups.push(rollup);
        }
        Ok(())
    }

    /// Adds the selected rows to the plan, and returns the windows of each rollup that include
    /// some.
    fn plan_rows(
        &self,
        plan: &mut CorrectionPlan<'c>,
        view: &TableView,
        rollups: &[RollupEffect],
    ) -> Result<Vec<WindowsBySeries>, StoreError> {
        let Self { matcher, selection, .. } = self;
        let mut fields = Projection::default();
        let mut tests = Vec::new();
        for &(name, test) in &matcher.field_tests {
            tests.push((fields.add(view, name), test));
        }

        let mut edit = TableEdit::new(&view.table().name, self.action);
        let mut windows = vec![WindowsBySeries::new(); rollups.len()];
        let mut stretch_count = 0;
        let mut current = PerSeries(None);
        // The series of the previous row, if that is removed.
        let mut open_stretch = None;
        let candidates = matcher.candidates(view, &selection.times);
        each_row(view, &candidates, &fields.0, &selection.times, |series, key, piece, row| {
            let condition = current.get(series, || matcher.for_series(view.all_series(), series));
            let is_selected = condition.holds(|index| {
                let (place, test) = tests[index];
                cell(piece, place, row).is_some_and(|value| matcher.passes(test, value))
            });
            if !is_selected || stretch_count > self.max_stretches {
                open_stretch = None;
                return;
            }

            plan.removed_rows += 1;
            let stretches = edit.removed.entry(series).or_default();
            match stretches.last_mut() {
                Some(last) if open_stretch == Some(series) => *last = *last.start()..=key,
                _ => {
                    stretches.push(key..=key);
                    stretch_count += 1;
                }
            }
            open_stretch = Some(series);
            for (rollup, windows) in rollups.iter().zip(&mut windows) {
                windows.entry(series).or_default().insert(rollup.window(key.time).start);
            }
        })?;

        if stretch_count > self.max_stretches {
            return Err(StoreError::uncorrectable(
                format!("the condition selects more than {} scattered rows", self.max_stretches),
                "delete them in several time ranges",
            ));
        }
        plan.edits.push(edit);
        Ok(windows)
    }

    /// Adds the `affected` windows of a rollup to the plan, to be removed and built again. `rows`
    /// is the view of the table whose series numbers `affected` uses.
    fn plan_windows(
        &self,
        plan: &mut CorrectionPlan<'c>,
        rollup: &mut RollupEffect,
        rows: &TableView,
        affected: &WindowsBySeries,
    ) -> Result<(), StoreError> {
        let times = rollup.around(&self.selection.times);
        let Some(view) = self.tables.view(&rollup.table, &times)? else { return Ok(()) };
        let mut fields = Projection::default();
        let mut tests = Vec::new();
        for (name, test) in &self.matcher.field_tests {
            let count = fields.add(&view, &format!("count_{name}"));
            let min = fields.add(&view, &format!("min_{name}"));
            let max = fields.add(&view, &format!("max_{name}"));
            tests.push(WindowTest { test, count, min, max });
        }

        let mut edit = TableEdit::new(&rollup.table, self.action);
        let mut current = PerSeries(None);
        let candidates = self.matcher.candidates(&view, &times);
        each_row(&view, &candidates, &fields.0, &times, |series, key, piece, row| {
            let (affected_starts, condition) = current.get(series, || {
                let source = rows.all_series().find(tags(view.all_series(), series));
                let affected_starts = source.and_then(|source| affected.get(&source));
                (affected_starts, self.matcher.for_series(view.all_series(), series))
            });

            let window = rollup.window(key.time);
            if affected_starts.is_some_and(|starts| starts.contains(&window.start)) {
                edit.remove_window(series, window.start, rollup.every);
                rollup.rebuild(window.start);
                plan.removed_windows += 1;
            } else if rollup.has_expired(key.time)
                && condition.holds(|index| tests[index].may_pass(piece, row))
            {
                // The window may include a selected row that has expired, and so was not found.
                rollup.lost.push(window);
            }
        })?;
        plan.edits.push(edit);
        Ok(())
    }
}
