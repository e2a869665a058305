//! Collects all rows of a group, for a transformation without an aggregate such as `derivative(v)`.

use crate::run::aggregate::{Accumulator, Point, WindowRows};

/// The rows of all series. This accumulator ignores windows.
#[derive(Default)]
pub(super) struct RowCollector {
    points: Vec<Point>,
    /// Whether the series overlap in time, so that the rows need sorting.
    needs_sorting: bool,
}

impl Accumulator for RowCollector {
    fn add_rows(&mut self, _window: usize, rows: &WindowRows<'_>) {
        let first_time = rows.chunk.times[rows.range.start];
        self.needs_sorting |= self.points.last().is_some_and(|last| last.time > first_time);

        let points =
            rows.present().map(|row| Point::new(rows.chunk.times[row], rows.column.get(row)));
        self.points.extend(points);
    }

    fn held_rows(&self) -> usize {
        self.points.len()
    }

    fn finish_window(&mut self, _window: usize, _start: i64, out: &mut Vec<Point>) {
        if self.needs_sorting {
            self.points.sort_by_key(|point| point.time);
        }
        out.append(&mut self.points);
    }
}
