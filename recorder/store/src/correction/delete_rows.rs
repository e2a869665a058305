//! Finds the rows that a condition on fields selects, and the windows of rollups that include them.
//!
//! The condition is tested on whole rows, as queries see them. A single file may have only some fields of a row, or values that
//! were overwritten.

use std::collections::{BTreeSet, HashMap};

use tidewire_table::{Piece, TableName, TableView, Value};

use super::condition::{Matcher, Selection};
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
        let windows = self.remove_rows(plan, &view, &rollups)?;
        for (mut rollup, windows) in rollups.into_iter().zip(windows) {
            self.remove_windows(plan, &mut rollup, &view, &windows)?;
            plan.rollups.push(rollup);
        }
        Ok(())
    }

    /// Returns the affected windows of each rollup.
    fn remove_rows(
        &self,
        plan: &mut CorrectionPlan<'c>,
        view: &TableView,
        rollups: &[RollupEffect],
    ) -> Result<Vec<WindowsBySeries>, StoreError> {
        let Self { matcher, selection, .. } = self;
        let mut fields = Projection::default();
        let tests = matcher.field_tests.iter();
        let tests: Vec<_> = tests.map(|(name, test)| (fields.add(view, name), *test)).collect();
        let mut edit = TableEdit::new(&view.table().name, self.action);
        let mut windows = vec![WindowsBySeries::new(); rollups.len()];
        let mut stretch_count = 0;
        let mut current = None;
        // The series of the previous row, if that is removed.
        let mut open_stretch = None;
        let candidates = matcher.candidates(view, &selection.times);
        each_row(view, &candidates, &fields.0, &selection.times, |series, key, piece, row| {
            current.take_if(|(known, _)| *known != series);
            let (_, condition) = current
                .get_or_insert_with(|| (series, matcher.for_series(view.all_series(), series)));
            let is_selected = condition.holds(|at| {
                let (place, test) = tests[at];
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
                windows.entry(series).or_default().insert(rollup.window(key.0).start);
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

    fn remove_windows(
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
            let places =
                ["count", "min", "max"].map(|it| fields.add(&view, &format!("{it}_{name}")));
            tests.push((places, *test));
        }
        let mut edit = TableEdit::new(&rollup.table, self.action);
        let mut current = None;
        let candidates = self.matcher.candidates(&view, &times);
        each_row(&view, &candidates, &fields.0, &times, |series, (time, _), piece, row| {
            current.take_if(|(known, _, _)| *known != series);
            let (_, starts, condition) = current.get_or_insert_with(|| {
                let source = rows.all_series().find(tags(view.all_series(), series));
                let starts = source.and_then(|source| affected.get(&source));
                (series, starts, self.matcher.for_series(view.all_series(), series))
            });
            let may_pass = |at: usize| {
                let (places, test) = tests[at];
                match places.map(|place| cell(piece, place, row)) {
                    [_, Some(min), Some(max)] => test.may_pass(min, max),
                    [count, ..] => count.is_some(),
                }
            };
            let window = rollup.window(time);
            if starts.is_some_and(|starts| starts.contains(&window.start)) {
                edit.remove_window(series, window.start, rollup.every);
                rollup.rebuild(window.start);
                plan.removed_windows += 1;
            } else if rollup.has_expired(time) && condition.holds(may_pass) {
                rollup.lost.push(window);
            }
        })?;
        plan.edits.push(edit);
        Ok(())
    }
}
