//! `top()` and `bottom()`, which select the rows with the greatest or the least values of a window.
//!
//! With tags, as in `top(v, host, 3)`, the rows are partitioned by these, and only the best row of
//! each partition competes.

use std::cmp::Ordering;

use crate::run::aggregate::number::CellNumber;
use crate::run::aggregate::{Accumulator, Point, WindowRows, window_state};
use crate::run::bind::Binding;

/// The best rows of each window.
pub(super) struct TopNAccumulator<T> {
    /// This is true for `top()`, and false for `bottom()`.
    greatest: bool,
    count: usize,
    /// The tags that partition the rows, as indices into [`Point::auxiliary`].
    partition_by: Vec<usize>,
    /// Each window has its `count` best rows so far, the best first, and at most one of a partition.
    windows: Vec<Vec<CandidateRow<T>>>,
    /// The number of candidates in all windows together.
    held_rows: usize,
}

#[derive(Clone)]
struct CandidateRow<T> {
    value: T,
    point: Point,
}

impl<T> CandidateRow<T> {
    fn new(value: T, rows: &WindowRows<'_>, row: usize) -> Self {
        Self { value, point: rows.to_point(row) }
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
        self.compare_values(candidate.value, value).then(candidate.point.time.cmp(&time))
    }

    fn compare_values(&self, a: T, b: T) -> Ordering {
        let ascending = a.order(&b);
        if self.greatest { ascending.reverse() } else { ascending }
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

    fn keep_best_of_partitions(
        &self,
        candidates: &mut Vec<CandidateRow<T>>,
        cells: &[T],
        rows: &WindowRows<'_>,
    ) {
        // A tag that a subquery selects is a column, whose value can differ from row to row.
        let has_several_partitions = self.partition_by.iter().any(|index| {
            let read = rows.auxiliary_reads[*index];
            matches!(rows.chunk.bound.bindings[read], Binding::Field { .. })
        });
        if has_several_partitions {
            for row in rows.present() {
                self.offer(candidates, cells[row], rows, row);
            }
            return;
        }

        let times = rows.chunk.times;
        let best_row = rows
            .present()
            .min_by(|&a, &b| self.compare_values(cells[a], cells[b]).then(times[a].cmp(&times[b])));
        if let Some(row) = best_row {
            self.offer(candidates, cells[row], rows, row);
        }
    }

    /// Adds a row, unless it ranks too low or its partition has a better one.
    fn offer(
        &self,
        candidates: &mut Vec<CandidateRow<T>>,
        value: T,
        rows: &WindowRows<'_>,
        row: usize,
    ) {
        let time = rows.chunk.times[row];
        let rank = candidates.partition_point(|other| self.compare(other, value, time).is_le());
        if rank >= self.count {
            return;
        }

        let candidate = CandidateRow::new(value, rows, row);
        let rival = candidates.iter().position(|other| self.share_partition(other, &candidate));
        if let Some(rival_rank) = rival {
            if rival_rank < rank {
                return;
            }
            candidates.remove(rival_rank);
        }
        candidates.insert(rank, candidate);
        candidates.truncate(self.count);
    }

    fn share_partition(&self, a: &CandidateRow<T>, b: &CandidateRow<T>) -> bool {
        self.partition_by.iter().all(|&index| a.point.auxiliary[index] == b.point.auxiliary[index])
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
            self.keep_best_of_partitions(&mut candidates, cells, rows);
        }
        self.held_rows += candidates.len();
        self.windows[window] = candidates;
    }

    fn held_rows(&self) -> usize {
        self.held_rows
    }

    fn finish_window(&mut self, window: usize, _start: i64, out: &mut Vec<Point>) {
        let Some(candidates) = self.windows.get_mut(window).map(std::mem::take) else { return };

        // The result has the winners in time order.
        let first_new = out.len();
        out.extend(candidates.into_iter().map(|candidate| candidate.point));
        out[first_new..].sort_by_key(|point| point.time);
    }
}
