//! Spread and standard deviation.

use crate::formula::binary;
use crate::run::fold::selector::extreme;
use crate::run::fold::{Accumulator, Part, Point, state};
use crate::source::Summary;
use crate::statement::Op;
use crate::value::Value;

/// The difference between the maximum and the minimum of each window.
#[derive(Default)]
pub(super) struct Spread {
    windows: Vec<Option<(Value, Value)>>,
}

impl Spread {
    fn widen(&mut self, window: usize, least: Value, greatest: Value) {
        let less = |a: &Value, b: &Value| binary(Op::Less, a, b, true) == Value::Boolean(true);
        let ends = state(&mut self.windows, window);
        match ends {
            None => *ends = Some((least, greatest)),
            Some((from, to)) => {
                if less(&least, from) {
                    *from = least;
                }
                if less(to, &greatest) {
                    *to = greatest;
                }
            }
        }
    }
}

impl Accumulator for Spread {
    fn take(&mut self, window: usize, part: &Part<'_>) {
        if let (Some(least), Some(greatest)) = (extreme(part, false), extreme(part, true)) {
            self.widen(window, part.column.get(least), part.column.get(greatest));
        }
    }

    fn summary(&mut self, window: usize, summary: &Summary) {
        self.widen(window, summary.min.1.clone(), summary.max.1.clone());
    }

    fn points(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        if let Some(Some((from, to))) = self.windows.get(window) {
            out.push(Point::new(start, binary(Op::Subtract, to, from, true)));
        }
    }
}

/// The standard deviation of a sample, for each window.
#[derive(Default)]
pub(super) struct Deviation {
    windows: Vec<Moments>,
}

#[derive(Clone, Copy, Default)]
struct Moments {
    count: f64,
    mean: f64,
    /// The sum of squared deviations from the mean.
    squares: f64,
}

impl Accumulator for Deviation {
    fn take(&mut self, window: usize, part: &Part<'_>) {
        let values = || part.present().filter_map(|row| part.column.get(row).as_f64());
        let count = values().count() as f64;
        if count == 0.0 {
            return;
        }
        let mean = values().sum::<f64>() / count;
        let squares: f64 = values().map(|value| (value - mean).powi(2)).sum();
        // The pairwise update of Chan, Golub and LeVeque.
        let all = state(&mut self.windows, window);
        let apart = mean - all.mean;
        let both = all.count + count;
        all.squares += squares + apart * apart * all.count * count / both;
        all.mean += apart * count / both;
        all.count = both;
    }

    fn points(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        let Some(all) = self.windows.get(window).filter(|all| all.count > 0.0) else { return };
        // Undefined for one value: 0 / 0.
        let variance = if all.count < 2.0 { f64::NAN } else { all.squares / (all.count - 1.0) };
        out.push(Point::new(start, Value::Float(variance.sqrt())));
    }
}
