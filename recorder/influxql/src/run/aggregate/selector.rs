//! The selectors `first()`, `last()`, `min()` and `max()`, which keep the best row of each window.

use std::cmp::Ordering;
use std::ops::Range;

use crate::plan::node::Aggregate;
use crate::run::aggregate::{Accumulator, Point, WindowRows, window_state};
use crate::source::{Cells, Summary};
use crate::value::Value;

/// The selected row of each window.
pub(super) struct SelectorAccumulator {
    aggregate: Aggregate,
    windows: Vec<Option<Point>>,
}

impl SelectorAccumulator {
    pub fn new(aggregate: Aggregate) -> Self {
        Self { aggregate, windows: Vec::new() }
    }

    /// Whether a row with this time and value replaces the `best` so far.
    fn beats(&self, time: i64, value: &Value, best: &Point) -> bool {
        let by_time = time.cmp(&best.time);
        let by_value = compare_values(value, &best.value);
        // At one instant the greater value wins, except that `first()` prefers `false`.
        let wins_instant = match value {
            Value::Boolean(_) if self.aggregate == Aggregate::First => by_value.is_lt(),
            _ => by_value.is_gt(),
        };
        match self.aggregate {
            Aggregate::First => by_time.is_lt() || (by_time.is_eq() && wins_instant),
            Aggregate::Last => by_time.is_gt() || (by_time.is_eq() && wins_instant),
            // Among equal values the earliest wins.
            Aggregate::Max => by_value.is_gt() || (by_value.is_eq() && by_time.is_lt()),
            _ => by_value.is_lt() || (by_value.is_eq() && by_time.is_lt()),
        }
    }

    /// The row of a summary that this selector uses.
    fn candidate_in<'s>(&self, summary: &'s Summary) -> &'s (i64, Value) {
        match self.aggregate {
            Aggregate::First => &summary.first,
            Aggregate::Last => &summary.last,
            Aggregate::Max => &summary.max,
            _ => &summary.min,
        }
    }

    /// Keeps a row if it is the best of its window so far. Only then is its point built.
    fn offer(&mut self, window: usize, time: i64, value: &Value, to_point: impl FnOnce() -> Point) {
        let is_better = match self.windows.get(window) {
            Some(Some(best)) => self.beats(time, value, best),
            _ => true,
        };
        if is_better {
            *window_state(&mut self.windows, window) = Some(to_point());
        }
    }

    #[inline]
    fn offer_row(&mut self, window: usize, rows: &WindowRows<'_>, row: usize) {
        self.offer(window, rows.chunk.times[row], &rows.column.get(row), || rows.to_point(row));
    }

    /// Offers the `neighbours` of a row, nearest first, for as long as they have its time.
    fn offer_same_instant(
        &mut self,
        window: usize,
        rows: &WindowRows<'_>,
        row: usize,
        neighbours: impl Iterator<Item = usize>,
    ) {
        let times = rows.chunk.times;
        for neighbour in neighbours.take_while(|neighbour| times[*neighbour] == times[row]) {
            if rows.has(neighbour) {
                self.offer_row(window, rows, neighbour);
            }
        }
    }
}

impl Accumulator for SelectorAccumulator {
    fn add_rows(&mut self, window: usize, rows: &WindowRows<'_>) {
        let row = match self.aggregate {
            Aggregate::First => rows.present().next(),
            Aggregate::Last => rows.range.clone().rev().find(|row| rows.has(*row)),
            Aggregate::Max => extreme_row(rows, Extreme::Max),
            _ => extreme_row(rows, Extreme::Min),
        };
        let Some(row) = row else { return };
        self.offer_row(window, rows, row);

        // Stored events of one instant are in order of arrival, so their position decides. The rows
        // of a subquery are not, so they compete by value.
        if rows.chunk.bound.is_subquery {
            match self.aggregate {
                Aggregate::First => {
                    self.offer_same_instant(window, rows, row, row + 1..rows.range.end)
                }
                Aggregate::Last => {
                    self.offer_same_instant(window, rows, row, (rows.range.start..row).rev())
                }
                _ => {}
            }
        }
    }

    fn add_summary(&mut self, window: usize, summary: &Summary) {
        let (time, value) = self.candidate_in(summary);
        self.offer(window, *time, value, || Point::new(*time, value.clone()));
    }

    fn is_improved_by(&self, window: usize, summary: &Summary) -> bool {
        let (time, value) = self.candidate_in(summary);
        let best = self.windows.get(window).and_then(Option::as_ref);
        best.is_none_or(|best| self.beats(*time, value, best))
    }

    fn finish_window(&mut self, window: usize, _start: i64, out: &mut Vec<Point>) {
        out.extend(self.windows.get_mut(window).and_then(Option::take));
    }
}

/// Compares values of one type.
pub(crate) fn compare_values(a: &Value, b: &Value) -> Ordering {
    match (a, b) {
        (Value::Float(a), Value::Float(b)) => a.partial_cmp(b).unwrap_or(Ordering::Equal),
        (Value::Integer(a), Value::Integer(b)) => a.cmp(b),
        (Value::Unsigned(a), Value::Unsigned(b)) => a.cmp(b),
        (Value::Boolean(a), Value::Boolean(b)) => a.cmp(b),
        (Value::Text(a), Value::Text(b)) => a.cmp(b),
        _ => Ordering::Equal,
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Extreme {
    Min,
    Max,
}

/// The first row with the maximum or the minimum.
pub(super) fn extreme_row(rows: &WindowRows<'_>, extreme: Extreme) -> Option<usize> {
    let valid = rows.column.valid;
    let range = rows.range.clone();
    match rows.column.cells {
        Cells::Nothing => None,
        Cells::Float(cells) => extreme_of_cells(cells, valid, range, extreme),
        Cells::Integer(cells) => extreme_of_cells(cells, valid, range, extreme),
        Cells::Unsigned(cells) => extreme_of_cells(cells, valid, range, extreme),
        Cells::String(cells) => extreme_of_cells(cells, valid, range, extreme),
        Cells::Boolean(cells) => extreme_of_cells(cells, valid, range, extreme),
    }
}

fn extreme_of_cells<T: PartialOrd + Copy>(
    cells: &[T],
    valid: Option<&[bool]>,
    range: Range<usize>,
    extreme: Extreme,
) -> Option<usize> {
    // Only NaN is unequal to itself, and it counts as null.
    #[expect(clippy::eq_op)]
    let has = |row: &usize| valid.is_none_or(|valid| valid[*row]) && cells[*row] == cells[*row];
    let start = range.clone().find(has)?;

    let mut best_row = start;
    let mut best_value = cells[start];
    for row in start + 1..range.end {
        let cell = cells[row];

        // Every comparison with NaN is false, so it needs no test here.
        let is_better = if extreme == Extreme::Max { cell > best_value } else { cell < best_value };
        if is_better && valid.is_none_or(|valid| valid[row]) {
            best_row = row;
            best_value = cell;
        }
    }
    Some(best_row)
}
