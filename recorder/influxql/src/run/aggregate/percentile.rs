//! `median()` and `percentile()`, which keep all values of a window.
//!
//! The median interpolates, while a percentile selects an actual row. If some rows of a window have
//! expired, both are estimated from the sketches that rollups have kept of them.

use crate::plan::node::Aggregate;
use crate::run::aggregate::number::CellNumber;
use crate::run::aggregate::{Accumulator, Point, WindowRows, window_state};
use crate::sketch::Sketch;
use crate::source::Summary;
use crate::value::Value;

/// This many plain numbers take about as much memory as one row.
const NUMBERS_PER_ROW: usize = 8;

/// Collects the values of each window, and ranks them at the end.
pub(super) struct PercentileAccumulator<T> {
    aggregate: Aggregate,
    windows: Vec<WindowValues<T>>,
    /// The number of rows that were added.
    held_rows: usize,
}

#[derive(Clone, Default)]
struct WindowValues<T> {
    values: Vec<T>,
    /// The time of each value. Only a percentile needs it.
    times: Vec<i64>,
    /// The other columns of each value's row, if the query selects any with a percentile.
    auxiliary: Vec<Box<[Value]>>,
    /// A sketch of the values whose rows have expired.
    expired: Option<Sketch>,
}

impl<T: CellNumber> PercentileAccumulator<T> {
    pub fn new(aggregate: Aggregate) -> Self {
        Self { aggregate, windows: Vec::new(), held_rows: 0 }
    }

    fn estimate(&self, sketch: &Sketch) -> Option<Value> {
        let Aggregate::Percentile(percent) = self.aggregate else {
            return sketch.percentile(0.5).map(Value::Float);
        };
        let rank = nearest_rank(sketch.count(), percent)?;
        let estimate = sketch.at(rank as u64)?;
        Some(T::nearest(estimate).into_value())
    }
}

impl<T: CellNumber> Accumulator for PercentileAccumulator<T> {
    fn add_rows(&mut self, window: usize, rows: &WindowRows<'_>) {
        let cells = T::cells(rows.column.cells);
        if cells.is_empty() {
            return;
        }
        self.held_rows += rows.range.len();

        let collected = window_state(&mut self.windows, window);
        let has_no_nulls = rows.count() == rows.range.len();
        if has_no_nulls {
            collected.values.extend_from_slice(&cells[rows.range.clone()]);
        } else {
            collected.values.extend(rows.present().map(|row| cells[row]));
        }
        if self.aggregate == Aggregate::Median {
            return;
        }

        if has_no_nulls {
            collected.times.extend_from_slice(&rows.chunk.times[rows.range.clone()]);
        } else {
            collected.times.extend(rows.present().map(|row| rows.chunk.times[row]));
        }
        if !rows.auxiliary_reads.is_empty() {
            collected.auxiliary.extend(rows.present().map(|row| rows.to_point(row).auxiliary));
        }
    }

    fn add_summary(&mut self, window: usize, summary: &Summary) {
        if let Some(sketch) = &summary.sketch {
            window_state(&mut self.windows, window).expired.get_or_insert_default().merge(sketch);
        }
    }

    fn is_improved_by(&self, _window: usize, _summary: &Summary) -> bool {
        // A sketch cannot identify a row.
        false
    }

    fn held_rows(&self) -> usize {
        self.held_rows / NUMBERS_PER_ROW
    }

    fn finish_window(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        let Some(collected) = self.windows.get_mut(window).map(std::mem::take) else { return };
        if let Some(mut sketch) = collected.expired {
            sketch.extend(collected.values.iter().map(|value| value.as_f64()));
            out.extend(self.estimate(&sketch).map(|value| Point::new(start, value)));
        } else if let Aggregate::Percentile(percent) = self.aggregate {
            let Some(rank) = nearest_rank(collected.values.len() as u64, percent) else { return };
            let row = row_of_rank(&collected.values, &collected.times, rank);
            out.push(Point {
                time: collected.times[row],
                value: collected.values[row].into_value(),
                auxiliary: collected.auxiliary.get(row).cloned().unwrap_or_default(),
            });
        } else if let Some(median) = median(collected.values) {
            out.push(Point::new(start, Value::Float(median)));
        }
    }
}

/// The index of a percentile among `count` sorted values. Returns `None` if it rounds to a place
/// outside of them, as a low percentile of few values does.
fn nearest_rank(count: u64, percent: f64) -> Option<usize> {
    let rank = (count as f64 * percent / 100.0 + 0.5).floor() - 1.0;
    (0.0..count as f64).contains(&rank).then_some(rank as usize)
}

struct RankedRow<T> {
    value: T,
    time: i64,
    index: usize,
}

/// The index of the row that has a rank. Among equal values, the earlier row comes first.
fn row_of_rank<T: CellNumber>(values: &[T], times: &[i64], rank: usize) -> usize {
    let numbered = values.iter().zip(times).enumerate();
    let mut rows: Vec<_> =
        numbered.map(|(index, (&value, &time))| RankedRow { value, time, index }).collect();
    let (_, selected, _) = rows.select_nth_unstable_by(rank, |a, b| {
        a.value.order(&b.value).then_with(|| (a.time, a.index).cmp(&(b.time, b.index)))
    });
    selected.index
}

fn median<T: CellNumber>(mut values: Vec<T>) -> Option<f64> {
    let count = values.len();
    if count == 0 {
        return None;
    }
    let (lower_half, middle, _) = values.select_nth_unstable_by(count / 2, T::order);
    if count % 2 == 1 {
        return Some(middle.as_f64());
    }

    // The lower half is not sorted, so its greatest value has to be searched.
    let greater = |a: T, b: T| if a.order(&b).is_lt() { b } else { a };
    let lower_middle = lower_half.iter().copied().reduce(greater)?;
    Some(lower_middle.midpoint_with(*middle))
}
