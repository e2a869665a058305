//! Collects all rows, for transformations without an aggregate.

use crate::run::fold::{Accumulator, Part, Point};

/// The rows of all series.
#[derive(Default)]
pub(super) struct Collect {
    points: Vec<Point>,
    /// Whether the series overlap in time, so that the rows need sorting.
    mixed: bool,
}

impl Accumulator for Collect {
    fn take(&mut self, _window: usize, part: &Part<'_>) {
        let first = part.rows.times[part.range.start];
        self.mixed |= self.points.last().is_some_and(|last| last.time > first);
        let points =
            part.present().map(|row| Point::new(part.rows.times[row], part.column.get(row)));
        self.points.extend(points);
    }

    fn held(&self) -> usize {
        self.points.len()
    }

    fn points(&mut self, _window: usize, _start: i64, out: &mut Vec<Point>) {
        if self.mixed {
            self.points.sort_by_key(|point| point.time);
        }
        out.append(&mut self.points);
    }
}
