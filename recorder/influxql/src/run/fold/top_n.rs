//! `top()` and `bottom()`.

use std::cmp::Ordering;

use crate::run::fold::number::Number;
use crate::run::fold::{Accumulator, Part, Point, state};
use crate::value::Value;

/// The best rows of each window.
pub(super) struct TopN<T> {
    greatest: bool,
    count: usize,
    /// The columns that partition the rows: only the best row of each partition competes.
    by: Vec<usize>,
    windows: Vec<Vec<Row<T>>>,
    held: usize,
}

#[derive(Clone)]
struct Row<T> {
    value: T,
    series: usize,
    point: Point,
}

impl<T: Number> TopN<T> {
    pub fn new(greatest: bool, count: usize, by: &[usize]) -> Self {
        Self { greatest, count, by: by.to_vec(), windows: Vec::new(), held: 0 }
    }

    /// Better rows first, of equal ones the earlier.
    fn order(&self, a: (T, i64), b: (T, i64)) -> Ordering {
        let values = a.0.order(&b.0);
        let values = if self.greatest { values.reverse() } else { values };
        values.then(a.1.cmp(&b.1))
    }
}

impl<T: Number> Accumulator for TopN<T> {
    fn take(&mut self, window: usize, part: &Part<'_>) {
        let cells = T::cells(part.column.cells);
        if cells.is_empty() {
            return;
        }
        let mut rows = std::mem::take(state(&mut self.windows, window));
        self.held -= rows.len();
        for row in part.present() {
            let new = (cells[row], part.rows.times[row]);
            let before = |old: &Row<T>| self.order((old.value, old.point.time), new).is_le();
            let made = || Row { value: new.0, series: part.rows.series, point: part.pick(row) };
            if self.by.is_empty() {
                // A sorted list of at most `count` rows.
                if rows.len() < self.count || rows.last().is_some_and(|last| !before(last)) {
                    let at = rows.partition_point(before);
                    rows.insert(at, made());
                    rows.truncate(self.count);
                }
            } else {
                // The best one of each series.
                match rows.last_mut().filter(|last| last.series == part.rows.series) {
                    Some(last) if before(last) => {}
                    Some(last) => *last = made(),
                    None => rows.push(made()),
                }
            }
        }
        self.held += rows.len();
        self.windows[window] = rows;
    }

    fn held(&self) -> usize {
        self.held
    }

    fn points(&mut self, window: usize, _start: i64, out: &mut Vec<Point>) {
        let Some(mut rows) = self.windows.get_mut(window).map(std::mem::take) else { return };
        rows.sort_by(|a, b| self.order((a.value, a.point.time), (b.value, b.point.time)));
        if !self.by.is_empty() {
            let mut taken: Vec<Vec<Value>> = Vec::new();
            rows.retain(|row| {
                let key = self.by.iter().map(|at| row.point.beside[*at].clone()).collect();
                let is_new = !taken.contains(&key);
                if is_new {
                    taken.push(key);
                }
                is_new
            });
            rows.truncate(self.count);
        }
        let first = out.len();
        out.extend(rows.into_iter().map(|row| row.point));
        out[first..].sort_by_key(|point| point.time);
    }
}
