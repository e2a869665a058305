//! Scans the series of a group once, and feeds the accumulators of several leaves. A *leaf* is the
//! innermost part of a call: an aggregate of a field, or else just its rows.
//!
//! A *summary* has the statistics of many rows, and saves reading them. A series is read in the
//! cheapest way that the leaves allow:
//!
//! 1. The table has a summary of each whole window, so there is no scan.
//! 2. The table scans, and passes summaries in place of some rows.
//! 3. The table scans all rows.

use std::collections::HashMap;
use std::ops::{ControlFlow, RangeInclusive};

use crate::error::QueryError;
use crate::plan::SelectPlan;
use crate::plan::node::{Aggregate, CallLeaf};
use crate::run::aggregate::{Accumulator, Point, WindowRows, row_collector};
use crate::run::bind::{Binding, BoundChunk, BoundTable};
use crate::run::filter::exclude_nulls;
use crate::run::group::GroupMember;
use crate::run::window::{WindowGrid, first_row_from};
use crate::source::{Chunk, Piece, Scan, Summary, Windows};

/// With more windows than this, the table is not asked for a summary of each.
const MAX_SUMMARY_WINDOWS: u64 = 10_000;

/// The number of the only window of a query without `GROUP BY time(…)`, and of a leaf without an
/// aggregate.
const SOLE_WINDOW: usize = 0;

/// The values of some leaves with the same time range, while they are being computed.
pub(super) struct GroupScan<'a> {
    plan: &'a SelectPlan<'a>,
    leaves: &'a [&'a CallLeaf],
    /// One accumulator for each leaf.
    accumulators: Vec<Box<dyn Accumulator>>,
    windows: WindowNumbers,
    /// The fields and tags to keep with a selected row: the `w` of `SELECT max(v), w`.
    auxiliary_reads: &'a [usize],
    needed_rows: NeededRows,
    /// How many rows may be held in memory.
    max_rows: usize,
}

/// Which rows of a series can affect the result.
#[derive(Clone, Copy, PartialEq)]
enum NeededRows {
    All,
    First,
    Last,
}

impl NeededRows {
    fn for_leaves(leaves: &[&CallLeaf], grid: Option<&WindowGrid>) -> Self {
        let are_all =
            |aggregate| leaves.iter().all(|leaf| leaf.aggregate.as_ref() == Some(aggregate));
        match grid {
            None if are_all(&Aggregate::First) => Self::First,
            None if are_all(&Aggregate::Last) => Self::Last,
            _ => Self::All,
        }
    }
}

impl<'a> GroupScan<'a> {
    pub fn new(
        plan: &'a SelectPlan<'a>,
        leaves: &'a [&'a CallLeaf],
        range_start: i64,
        max_rows: usize,
    ) -> Self {
        let accumulators = leaves.iter().map(|leaf| match &leaf.aggregate {
            Some(aggregate) => aggregate.accumulator(plan.input_type(leaf)),
            None => row_collector(),
        });
        let mut windows = WindowNumbers::default();
        if plan.grid.is_none() {
            // This becomes `SOLE_WINDOW`.
            windows.register(range_start);
        }
        Self {
            plan,
            leaves,
            accumulators: accumulators.collect(),
            windows,
            // Only a single function can have other columns beside it.
            auxiliary_reads: if plan.calls.len() == 1 { &plan.bare_reads } else { &[] },
            needed_rows: NeededRows::for_leaves(leaves, plan.grid.as_ref()),
            max_rows,
        }
    }

    /// Adds the series that one table contributes to the group.
    pub fn read_member(
        &mut self,
        bound: &BoundTable<'_>,
        member: &GroupMember,
        range: &RangeInclusive<i64>,
    ) -> Result<(), QueryError> {
        let may_skip_scan = !member.needs_row_filter && self.can_use_window_summaries(range);
        let mut unread_series = Vec::with_capacity(member.series.len());
        for &series in &member.series {
            let is_added = may_skip_scan && self.try_add_window_summaries(bound, series, range);
            if !is_added {
                unread_series.push(series);
            }
        }

        // With several fields or a filter, the outermost row might not serve every leaf.
        let needs_one_row = self.needed_rows != NeededRows::All
            && bound.fields.len() == 1
            && !member.needs_row_filter;
        let scan = Scan {
            series: &unread_series,
            fields: &bound.fields,
            times: range.clone(),
            newest_first: self.needed_rows == NeededRows::Last,
            enough: needs_one_row.then_some(1),
            sketches: self.has_aggregate(Aggregate::can_use_sketches),
        };
        self.run_scan(bound, &scan, member.needs_row_filter)
    }

    /// The values of each leaf, in time order.
    pub fn finish(self) -> Vec<Vec<Point>> {
        let starts = &self.windows.starts;
        let mut windows_by_time: Vec<usize> = (0..starts.len()).collect();
        windows_by_time.sort_unstable_by_key(|window| starts[*window]);

        let mut leaf_points = Vec::with_capacity(self.leaves.len());
        for (leaf, mut accumulator) in self.leaves.iter().zip(self.accumulators) {
            let mut points = Vec::new();
            if leaf.aggregate.is_some() {
                for &window in &windows_by_time {
                    accumulator.finish_window(window, starts[window], &mut points);
                }
            } else {
                accumulator.finish_window(SOLE_WINDOW, 0, &mut points);
            }
            leaf_points.push(points);
        }
        leaf_points
    }

    fn has_aggregate(&self, test: fn(&Aggregate) -> bool) -> bool {
        self.leaves.iter().any(|leaf| leaf.has_aggregate(test))
    }

    fn can_use_window_summaries(&self, range: &RangeInclusive<i64>) -> bool {
        let has_too_many_windows = self.plan.grid.as_ref().is_some_and(|grid| {
            range.end().abs_diff(*range.start()) / grid.interval() as u64 > MAX_SUMMARY_WINDOWS
        });
        self.auxiliary_reads.is_empty()
            && !has_too_many_windows
            && self.leaves.iter().all(|leaf| leaf.has_aggregate(Aggregate::can_use_summaries))
    }

    /// Adds a series from the table's summary of each window. If one is missing, it adds none of
    /// them and returns false, so that a scan does not count any row twice.
    fn try_add_window_summaries(
        &mut self,
        bound: &BoundTable<'_>,
        series: usize,
        range: &RangeInclusive<i64>,
    ) -> bool {
        let mut summaries = Vec::new();
        let mut next_first = Some(*range.start());
        while let Some(first) = next_first {
            let (window_start, last) = clipped_window(self.plan.grid.as_ref(), first, *range.end());
            for (leaf_index, leaf) in self.leaves.iter().enumerate() {
                let Some(summary) = bound.summary(series, leaf.read, &(first..=last)) else {
                    return false;
                };
                if summary.count > 0 {
                    let window = self.windows.register(window_start);
                    summaries.push((window, leaf_index, summary));
                }
            }
            next_first = if last < *range.end() { Some(last + 1) } else { None };
        }

        for (window, leaf_index, summary) in summaries {
            self.accumulators[leaf_index].add_summary(window, &summary);
        }
        true
    }

    fn run_scan(
        &mut self,
        bound: &BoundTable<'_>,
        scan: &Scan<'_>,
        needs_row_filter: bool,
    ) -> Result<(), QueryError> {
        let accepts_summaries = !needs_row_filter && self.can_mix_in_summaries(bound);
        let summary_windows = accepts_summaries.then(|| self.summary_windows());

        let mut current_series = None;
        // This tells for each leaf whether it has had a value of the current series.
        let mut has_value = vec![false; self.leaves.len()];
        let mut is_too_large = false;
        let mut take = |series: usize, piece: Piece<'_>| {
            // `Break` ends only the current series, so each later one has to be refused too.
            if is_too_large {
                return ControlFlow::Break(());
            }
            let chunk = match piece {
                Piece::Summaries(summaries) => return self.add_summaries(bound, summaries),
                Piece::Rows(chunk) if chunk.times.is_empty() => return ControlFlow::Continue(()),
                Piece::Rows(chunk) => chunk,
            };
            if current_series != Some(series) {
                current_series = Some(series);
                has_value.fill(false);
            }

            bound.with_chunk(series, chunk, |chunk| {
                self.add_chunk(chunk, needs_row_filter, &mut has_value)
            });
            is_too_large = self.held_rows() > self.max_rows;
            let is_series_done = self.needed_rows != NeededRows::All && !has_value.contains(&false);
            if is_series_done { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        };

        if let Some(windows) = summary_windows {
            bound.table.scan_windows(scan, &windows, &mut take).map_err(QueryError::Read)?;
        } else {
            // Nothing stands in for expired rows, so the table gets to warn of them.
            bound.table.miss(scan).map_err(QueryError::Read)?;
            let mut take_rows = |series, chunk: &Chunk<'_>| take(series, Piece::Rows(chunk));
            bound.table.scan(scan, &mut take_rows).map_err(QueryError::Read)?;
        }
        if is_too_large { Err(QueryError::TooLarge { most: self.max_rows }) } else { Ok(()) }
    }

    fn held_rows(&self) -> usize {
        let held: usize = self.accumulators.iter().map(|accumulator| accumulator.held_rows()).sum();
        held.max(self.windows.starts.len())
    }

    /// Splits a chunk at the bounds of windows, and passes the parts to the accumulators.
    fn add_chunk(
        &mut self,
        chunk: &BoundChunk<'_>,
        needs_row_filter: bool,
        has_value: &mut [bool],
    ) {
        let masks = if needs_row_filter { self.filter_masks(chunk) } else { Vec::new() };
        let rows_for = |leaf_index: usize, range| {
            let mut column = chunk.columns[self.leaves[leaf_index].read];
            if let Some(mask) = masks.get(leaf_index) {
                column.valid = Some(mask);
            }
            WindowRows { column, chunk, range, auxiliary_reads: self.auxiliary_reads }
        };

        let row_count = chunk.times.len();
        let mut first_row = 0;
        while first_row < row_count {
            let (window, end_row) = match &self.plan.grid {
                None => (SOLE_WINDOW, row_count),
                Some(grid) => {
                    let (start, end) = grid.around(chunk.times[first_row]);
                    // The end of a window can saturate at the time of its row, which must not
                    // stall.
                    let end_row = first_row_from(chunk.times, first_row, end).max(first_row + 1);
                    (self.windows.register(start), end_row)
                }
            };
            for (leaf_index, accumulator) in self.accumulators.iter_mut().enumerate() {
                if self.leaves[leaf_index].aggregate.is_some() {
                    accumulator.add_rows(window, &rows_for(leaf_index, first_row..end_row));
                }
            }
            first_row = end_row;
        }

        for (leaf_index, accumulator) in self.accumulators.iter_mut().enumerate() {
            let all_rows = rows_for(leaf_index, 0..row_count);
            if self.leaves[leaf_index].aggregate.is_none() {
                accumulator.add_rows(SOLE_WINDOW, &all_rows);
            }
            if self.needed_rows != NeededRows::All && !has_value[leaf_index] {
                has_value[leaf_index] = all_rows.has_value();
            }
        }
    }

    /// For each leaf, which rows pass the filter and have a value of its field.
    fn filter_masks(&self, chunk: &BoundChunk<'_>) -> Vec<Vec<bool>> {
        let passing = self.plan.filter.passing_rows(chunk);
        let mut masks = vec![passing; self.leaves.len()];
        for (mask, leaf) in masks.iter_mut().zip(self.leaves) {
            exclude_nulls(mask, &chunk.columns[leaf.read]);
        }
        masks
    }

    /// Whether summaries can replace rows in a scan, at least expired ones.
    fn can_mix_in_summaries(&self, bound: &BoundTable<'_>) -> bool {
        let accepts_summaries = |leaf: &&CallLeaf| {
            let has_stored_type =
                matches!(bound.bindings[leaf.read], Binding::Field { cast: None, .. });
            has_stored_type
                && (leaf.has_aggregate(Aggregate::can_use_summaries)
                    || leaf.has_aggregate(Aggregate::can_use_sketches))
        };
        self.auxiliary_reads.is_empty() && self.leaves.iter().all(accepts_summaries)
    }

    /// The windows within which the table may replace rows with a summary.
    fn summary_windows(&self) -> Windows {
        // The first row, the last one and percentiles come from raw rows where those exist.
        if self.has_aggregate(Aggregate::can_use_sketches)
            || self.has_aggregate(Aggregate::is_first_or_last)
        {
            return Windows::None;
        }
        match &self.plan.grid {
            Some(grid) => grid.windows(),
            None if self.needs_row_of_extreme() => Windows::Extremes,
            None => Windows::One,
        }
    }

    /// One selector alone returns the time of its row, which a summary need not know exactly.
    fn needs_row_of_extreme(&self) -> bool {
        let [leaf] = self.leaves else { return false };
        self.plan.calls.len() == 1
            && leaf
                .has_aggregate(|aggregate| aggregate.is_selector() && !aggregate.is_first_or_last())
    }

    /// Consumes a summary of each scanned field, for rows that lie in one window. `Break` requests
    /// the rows instead.
    fn add_summaries(&mut self, bound: &BoundTable<'_>, summaries: &[Summary]) -> ControlFlow<()> {
        let summary_for = |leaf: &CallLeaf| match bound.bindings[leaf.read] {
            Binding::Field { column, .. } => summaries.get(column),
            _ => None,
        };
        let Some(first_summary) = summaries.first() else { return ControlFlow::Break(()) };
        if self.plan.grid.is_none() && self.needs_row_of_extreme() {
            let may_have_extreme = summary_for(self.leaves[0])
                .is_none_or(|summary| self.accumulators[0].is_improved_by(SOLE_WINDOW, summary));
            if may_have_extreme {
                return ControlFlow::Break(());
            }
        }

        // All times of the summaries are in the same window, so any of them finds it.
        let (time, _) = first_summary.min;
        let window = match &self.plan.grid {
            Some(grid) => self.windows.register(grid.start_of(time)),
            None => SOLE_WINDOW,
        };
        for (leaf, accumulator) in self.leaves.iter().zip(&mut self.accumulators) {
            if let Some(summary) = summary_for(leaf)
                && summary.count > 0
            {
                accumulator.add_summary(window, summary);
            }
        }
        ControlFlow::Continue(())
    }
}

/// The start of the window around `time`, and its last time that is not after `range_last`. Without
/// a grid, one window goes from `time` to `range_last`.
fn clipped_window(grid: Option<&WindowGrid>, time: i64, range_last: i64) -> (i64, i64) {
    let Some(grid) = grid else { return (time, range_last) };
    let (start, end) = grid.around(time);
    let ends_in_range = time < end && end <= range_last;
    let last = if ends_in_range { end - 1 } else { range_last };
    (start, last)
}

/// Numbers the windows that have rows, in order of discovery. Empty windows take no memory.
#[derive(Default)]
struct WindowNumbers {
    /// The start time of each window, by its number.
    starts: Vec<i64>,
    by_start: HashMap<i64, usize>,
    most_recent: usize,
}

impl WindowNumbers {
    /// Returns the number of the window that begins at `start`. A new window gets the next one.
    fn register(&mut self, start: i64) -> usize {
        // The next series usually has the same windows in the same order, which saves the hashing.
        for guess in [self.most_recent, self.most_recent + 1] {
            if self.starts.get(guess) == Some(&start) {
                self.most_recent = guess;
                return guess;
            }
        }

        let next_number = self.starts.len();
        self.most_recent = *self.by_start.entry(start).or_insert(next_number);
        if self.most_recent == next_number {
            self.starts.push(start);
        }
        self.most_recent
    }
}
