//! `top()` and `bottom()`, which select the rows with the greatest or the least values of a window.
//!
//! With tags, as in `top(v, host, 3)`, the rows are partitioned by these, and only the best row of
//! each partition competes.

use std::cmp::Ordering;

use crate::run::aggregate::number::CellNumber;
use crate::run::aggregate::{Accumulator, Point, WindowRows, window_state};
use crate::value::Value;

/// The best rows of each window.
pub(super) struct TopNAccumulator<T> {
    /// This is true for `top()`, and false for `bottom()`.
    greatest: bool,
    count: usize,
    /// The tags that partition the rows, as indices into [`Point::auxiliary`].
    partition_by: Vec<usize>,
    /// Without partitions, a window has its `count` best rows so far, the best first. With
    /// partitions, it has the best row of each series.
    windows: Vec<Vec<CandidateRow<T>>>,
    /// The number of candidates in all windows together.
    held_rows: usize,
}

#[derive(Clone)]
struct CandidateRow<T> {
    value: T,
    series: usize,
    point: Point,
}

impl<T> CandidateRow<T> {
    fn new(value: T, rows: &WindowRows<'_>, row: usize) -> Self {
        Self { value, series: rows.chunk.series, point: rows.to_point(row) }
    }
}

impl<T: CellNumber> TopNAccumulator<T> {
    pub fn new(greatest: bool, count: usize, partition_by: &[usize]) -> Self {
        Self {
            greatest,
            count,
            partition_by: partition_by.to_vec(),
            windows: Vec::new(),
            held_rows: 0,
        }
    }

    /// Compares a candidate with another row. The better one is less, and among equal values that
    /// is the earlier.
    fn compare(&self, candidate: &CandidateRow<T>, value: T, time: i64) -> Ordering {
        let ascending = candidate.value.order(&value);
        let by_value = if self.greatest { ascending.reverse() } else { ascending };
        by_value.then(candidate.point.time.cmp(&time))
    }

    fn keep_best_rows(
        &self,
        candidates: &mut Vec<CandidateRow<T>>,
        cells: &[T],
        rows: &WindowRows<'_>,
    ) {
        for row in rows.present() {
            let value = cells[row];
            let time = rows.chunk.times[row];
            let stays_ahead =
                |candidate: &CandidateRow<T>| self.compare(candidate, value, time).is_le();
            let has_room = candidates.len() < self.count;
            if has_room || candidates.last().is_some_and(|worst| !stays_ahead(worst)) {
                let rank = candidates.partition_point(stays_ahead);
                candidates.insert(rank, CandidateRow::new(value, rows, row));
                candidates.truncate(self.count);
            }
        }
    }

    fn keep_best_of_series(
        &self,
        candidates: &mut Vec<CandidateRow<T>>,
        cells: &[T],
        rows: &WindowRows<'_>,
    ) {
        for row in rows.present() {
            let value = cells[row];
            // Series are scanned one after the other, so only the last candidate can be of this
            // one.
            match candidates.last_mut() {
                Some(best) if best.series == rows.chunk.series => {
                    if self.compare(best, value, rows.chunk.times[row]).is_gt() {
                        *best = CandidateRow::new(value, rows, row);
                    }
                }
                _ => candidates.push(CandidateRow::new(value, rows, row)),
            }
        }
    }

    fn keep_first_of_each_partition(&self, candidates: &mut Vec<CandidateRow<T>>) {
        let mut seen_keys: Vec<Vec<Value>> = Vec::new();
        candidates.retain(|candidate| {
            let columns = &candidate.point.auxiliary;
            let key = self.partition_by.iter().map(|index| columns[*index].clone()).collect();
            let is_new = !seen_keys.contains(&key);
            if is_new {
                seen_keys.push(key);
            }
            is_new
        });
    }
}

impl<T: CellNumber> Accumulator for TopNAccumulator<T> {
    fn add_rows(&mut self, window: usize, rows: &WindowRows<'_>) {
        let cells = T::cells(rows.column.cells);
        if cells.is_empty() {
            return;
        }

        let mut candidates = std::mem::take(window_state(&mut self.windows, window));
        self.held_rows -= candidates.len();
        if self.partition_by.is_empty() {
            self.keep_best_rows(&mut candidates, cells, rows);
        } else {
            self.keep_best_of_series(&mut candidates, cells, rows);
        }
        self.held_rows += candidates.len();
        self.windows[window] = candidates;
    }

    fn held_rows(&self) -> usize {
        self.held_rows
    }

    fn finish_window(&mut self, window: usize, _start: i64, out: &mut Vec<Point>) {
        let Some(mut candidates) = self.windows.get_mut(window).map(std::mem::take) else { return };
        candidates.sort_by(|a, b| self.compare(a, b.value, b.point.time));
        if !self.partition_by.is_empty() {
            self.keep_first_of_each_partition(&mut candidates);
            candidates.truncate(self.count);
        }

        // The result has the winners in time order.
        let first_new = out.len();
        out.extend(candidates.into_iter().map(|candidate| candidate.point));
        out[first_new..].sort_by_key(|point| point.time);
    }
}
