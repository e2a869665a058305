//! Evaluates the calls of a `SELECT`, such as `derivative(mean(v))`, for one group of series.
//!
//! The innermost part of a call, its *leaf*, is computed by a scan. Then its empty windows are
//! filled, and the transformations around it are applied. A transformation may need windows before
//! the time range for its first value; their number is the leaf's *lookback*.

use crate::error::QueryError;
use crate::plan::SelectPlan;
use crate::plan::node::{Aggregate, CallLeaf, CallNode};
use crate::plan::times::TimeRange;
use crate::run::aggregate::Point;
use crate::run::fill::fill_empty_windows;
use crate::run::group::{OpenTable, SeriesGroup};
use crate::run::narrow::range_of_first_windows;
use crate::run::scan::GroupScan;
use crate::run::transform;
use crate::run::window::WindowGrid;
use crate::statement::{Fill, Number};
use crate::value::FieldType;

/// If the first windows have too few values for a LIMIT, the next try reads this many times more.
const WINDOW_GROWTH: usize = 8;

pub(super) struct CallEvaluator<'a> {
    pub plan: &'a SelectPlan<'a>,
    pub tables: &'a [OpenTable<'a>],
    pub group: &'a SeriesGroup,
    /// The whole time range of the query.
    pub times: TimeRange,
    /// How many rows may be held in memory.
    pub max_rows: usize,
}

impl CallEvaluator<'_> {
    /// The values of each call in result order, with LIMIT and OFFSET applied.
    pub fn evaluate(&self) -> Result<Vec<Vec<Point>>, QueryError> {
        let rows_needed = self.plan.rows_needed();
        let mut window_count = rows_needed;
        loop {
            let narrowed = range_of_first_windows(self.plan, self.times, window_count);
            let calls = self.evaluate_within(narrowed.unwrap_or(self.times))?;
            if narrowed.is_none() || calls.iter().all(|points| points.len() >= rows_needed) {
                return Ok(calls.into_iter().map(|points| self.apply_limit(points)).collect());
            }
            window_count = window_count.saturating_mul(WINDOW_GROWTH);
        }
    }

    fn apply_limit(&self, points: Vec<Point>) -> Vec<Point> {
        let limit = if self.plan.limit == 0 { usize::MAX } else { self.plan.limit };
        points.into_iter().skip(self.plan.offset).take(limit).collect()
    }

    fn evaluate_within(&self, times: TimeRange) -> Result<Vec<Vec<Point>>, QueryError> {
        let mut leaf_points = vec![Vec::new(); self.plan.leaves.len()];
        // Leaves with the same lookback read the same rows, so they share a scan.
        for lookback in 0..=self.plan.max_lookback() {
            let numbered = self.plan.leaves.iter().enumerate();
            let (indices, leaves): (Vec<usize>, Vec<&CallLeaf>) =
                numbered.filter(|(_, leaf)| leaf.lookback == lookback).unzip();
            if leaves.is_empty() {
                continue;
            }

            let mut leaf_times = with_lookback(self.plan, times, lookback);
            let scanned = self.scan_leaves(&leaves, leaf_times, lookback)?;
            // Without a start time, windows begin at the oldest row, even in a narrowed range.
            if self.times.first.is_none() {
                leaf_times.first = None;
            }
            for (index, points) in indices.into_iter().zip(scanned) {
                leaf_points[index] =
                    self.finish_leaf(&self.plan.leaves[index], points, leaf_times)?;
            }
        }

        let range_start = times.first.unwrap_or(0);
        let calls = self.plan.calls.iter();
        Ok(calls.map(|call| self.apply_transforms(call, &mut leaf_points, range_start)).collect())
    }

    /// The values of some leaves in time order. `times` includes their `lookback`.
    fn scan_leaves(
        &self,
        leaves: &[&CallLeaf],
        times: TimeRange,
        lookback: usize,
    ) -> Result<Vec<Vec<Point>>, QueryError> {
        let range = times.range();
        // Subqueries have applied the time range themselves, but with the longest lookback. Their
        // rows are aligned to windows, so a shorter range is cut at the start of one.
        let subquery_range = match &self.plan.grid {
            Some(grid) if lookback < self.plan.max_lookback() && !self.plan.descending => {
                grid.start_of(*range.start())..=i64::MAX
            }
            _ => i64::MIN..=i64::MAX,
        };

        let mut scan = GroupScan::new(self.plan, leaves, *range.start(), self.max_rows);
        for member in &self.group.members {
            let bound = &self.tables[member.table].bound;
            let range = if bound.is_subquery { &subquery_range } else { &range };
            scan.read_member(bound, member, range)?;
        }
        Ok(scan.finish())
    }

    /// Gives the values of an aggregate the times of their windows, and fills empty windows.
    fn finish_leaf(
        &self,
        leaf: &CallLeaf,
        mut points: Vec<Point>,
        times: TimeRange,
    ) -> Result<Vec<Point>, QueryError> {
        let aggregate = match &leaf.aggregate {
            // These are rows, which keep their own times.
            None | Some(Aggregate::TopN { .. }) => return Ok(points),
            Some(aggregate) => aggregate,
        };
        let Some(grid) = &self.plan.grid else {
            // One selector alone keeps the time of its row.
            let keeps_row_time = self.plan.calls.len() == 1 && aggregate.is_selector();
            if !keeps_row_time {
                for point in &mut points {
                    point.time = times.first.unwrap_or(0);
                }
            }
            return Ok(points);
        };

        for point in &mut points {
            point.time = grid.start_of(point.time);
        }
        if aggregate.is_filled() { self.fill(leaf, points, grid, times) } else { Ok(points) }
    }

    fn fill(
        &self,
        leaf: &CallLeaf,
        points: Vec<Point>,
        grid: &WindowGrid,
        times: TimeRange,
    ) -> Result<Vec<Point>, QueryError> {
        let (Some(oldest), Some(newest)) = (points.first(), points.last()) else {
            return Ok(points);
        };
        let first_window = times.first.map_or(oldest.time, |first| grid.start_of(first));
        let last_window = times.last.map_or(newest.time, |last| grid.start_of(last));

        let is_count = matches!(leaf.aggregate, Some(Aggregate::Count | Aggregate::CountDistinct));
        let fill = match self.plan.fill {
            Fill::Null if is_count => Fill::Number(Number::Integer(0)),
            fill => fill,
        };
        let value_type = match leaf.aggregate {
            Some(Aggregate::Count | Aggregate::CountDistinct) => FieldType::Integer,
            Some(Aggregate::Mean | Aggregate::Median | Aggregate::Stddev) => FieldType::Float,
            Some(Aggregate::Sketch) => FieldType::String,
            _ => self.plan.input_type(leaf),
        };
        fill_empty_windows(
            points,
            fill,
            value_type,
            grid,
            first_window..=last_window,
            self.max_rows,
        )
    }

    /// Takes the points of a call's leaf, which no other call has, and transforms them in result
    /// order.
    fn apply_transforms(
        &self,
        call: &CallNode,
        leaf_points: &mut [Vec<Point>],
        range_start: i64,
    ) -> Vec<Point> {
        match call {
            CallNode::Leaf(leaf) => {
                let mut points = std::mem::take(&mut leaf_points[*leaf]);
                if self.plan.descending {
                    points.reverse();
                }
                points
            }
            CallNode::Transform(function, input) => {
                let points = self.apply_transforms(input, leaf_points, range_start);
                transform::apply(*function, points, self.plan.grid.as_ref(), range_start)
            }
        }
    }
}

/// Extends a range by `lookback` windows, on the side where the result begins.
pub(super) fn with_lookback(
    plan: &SelectPlan<'_>,
    mut times: TimeRange,
    lookback: usize,
) -> TimeRange {
    let interval = plan.grid.as_ref().map_or(0, WindowGrid::interval);
    let margin = interval.saturating_mul(lookback as i64);
    if plan.descending {
        times.last = times.last.map(|last| last.saturating_add(margin));
    } else {
        times.first = times.first.map(|first| first.saturating_sub(margin));
    }
    times
}
