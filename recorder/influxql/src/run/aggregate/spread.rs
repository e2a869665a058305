//! `spread()` and `stddev()`, which measure how much the values of a window differ.

use crate::formula::{condition_holds, subtract};
use crate::run::aggregate::selector::{Extreme, extreme_row};
use crate::run::aggregate::{Accumulator, Point, WindowRows, window_state};
use crate::source::Summary;
use crate::statement::Op;
use crate::value::Value;

/// The difference between the maximum and the minimum of each window.
#[derive(Default)]
pub(super) struct SpreadAccumulator {
    windows: Vec<Option<ValueRange>>,
}

#[derive(Clone)]
struct ValueRange {
    min: Value,
    max: Value,
}

impl SpreadAccumulator {
    fn widen(&mut self, window: usize, min: Value, max: Value) {
        match window_state(&mut self.windows, window) {
            Some(range) => {
                if condition_holds(Op::Less, &min, &range.min) {
                    range.min = min;
                }
                if condition_holds(Op::Less, &range.max, &max) {
                    range.max = max;
                }
            }
            empty => *empty = Some(ValueRange { min, max }),
        }
    }
}

impl Accumulator for SpreadAccumulator {
    fn add_rows(&mut self, window: usize, rows: &WindowRows<'_>) {
        if let Some(min_row) = extreme_row(rows, Extreme::Min)
            && let Some(max_row) = extreme_row(rows, Extreme::Max)
        {
            self.widen(window, rows.column.get(min_row), rows.column.get(max_row));
        }
    }

    fn add_summary(&mut self, window: usize, summary: &Summary) {
        self.widen(window, summary.min.1.clone(), summary.max.1.clone());
    }

    fn finish_window(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        if let Some(Some(range)) = self.windows.get(window) {
            out.push(Point::new(start, subtract(&range.max, &range.min)));
        }
    }
}

/// The standard deviation of a sample, for each window.
#[derive(Default)]
pub(super) struct StddevAccumulator {
    windows: Vec<Moments>,
}

#[derive(Clone, Copy, Default)]
struct Moments {
    count: f64,
    mean: f64,
    /// The sum of squared deviations from the mean.
    squares: f64,
}

impl Moments {
    /// Adds the moments of other values, by the pairwise update of Chan, Golub and LeVeque.
    fn merge(&mut self, other: Self) {
        let delta = other.mean - self.mean;
        let total_count = self.count + other.count;
        self.squares += other.squares + delta * delta * self.count * other.count / total_count;
        self.mean += delta * other.count / total_count;
        self.count = total_count;
    }
}

impl Accumulator for StddevAccumulator {
    fn add_rows(&mut self, window: usize, rows: &WindowRows<'_>) {
        let values = || rows.present().filter_map(|row| rows.column.get(row).as_f64());
        let count = values().count() as f64;
        if count == 0.0 {
            return;
        }
        let mean = values().sum::<f64>() / count;
        let squares: f64 = values().map(|value| (value - mean).powi(2)).sum();
        window_state(&mut self.windows, window).merge(Moments { count, mean, squares });
    }

    fn finish_window(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        let Some(moments) = self.windows.get(window).filter(|moments| moments.count > 0.0) else {
            return;
        };

        // The variance of one value is undefined. NaN becomes null in the result.
        let variance =
            if moments.count < 2.0 { f64::NAN } else { moments.squares / (moments.count - 1.0) };
        out.push(Point::new(start, Value::Float(variance.sqrt())));
    }
}
