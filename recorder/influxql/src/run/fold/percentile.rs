//! Median and percentile, which need all values of a window.

use crate::plan::node::Aggregate;
use crate::run::fold::number::Number;
use crate::run::fold::{Accumulator, Part, Point, state};
use crate::sketch::Sketch;
use crate::source::Summary;
use crate::value::Value;

/// One of these functions and all values of each window.
pub(super) struct Sorted<T> {
    fold: Aggregate,
    windows: Vec<Values<T>>,
    held: usize,
}

#[derive(Clone, Default)]
struct Values<T> {
    values: Vec<T>,
    /// For percentiles, which select a row.
    times: Vec<i64>,
    beside: Vec<Box<[Value]>>,
    /// Values whose rows have expired.
    expired: Option<Sketch>,
}

impl<T: Number> Sorted<T> {
    pub fn new(fold: Aggregate) -> Self {
        Self { fold, windows: Vec::new(), held: 0 }
    }
}

impl<T: Number> Accumulator for Sorted<T> {
    fn take(&mut self, window: usize, part: &Part<'_>) {
        let cells = T::cells(part.column.cells);
        if cells.is_empty() {
            return;
        }
        self.held += part.range.len();
        let all = state(&mut self.windows, window);
        let is_full = part.count() == part.range.len();
        match is_full {
            true => all.values.extend_from_slice(&cells[part.range.clone()]),
            false => all.values.extend(part.present().map(|row| cells[row])),
        }
        if self.fold != Aggregate::Median {
            match is_full {
                true => all.times.extend_from_slice(&part.rows.times[part.range.clone()]),
                false => all.times.extend(part.present().map(|row| part.rows.times[row])),
            }
            if !part.beside.is_empty() {
                all.beside.extend(part.present().map(|row| part.pick(row).beside));
            }
        }
    }

    fn summary(&mut self, window: usize, summary: &Summary) {
        if let Some(sketch) = &summary.sketch {
            state(&mut self.windows, window).expired.get_or_insert_default().merge(sketch);
        }
    }

    fn improves(&self, _window: usize, _summary: &Summary) -> bool {
        // A sketch cannot identify a row.
        false
    }

    fn held(&self) -> usize {
        // Bare numbers take an eighth of a row.
        self.held / 8
    }

    fn points(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        let Some(all) = self.windows.get_mut(window).map(std::mem::take) else { return };
        let index = |count: u64, percent: f64| {
            let index = (count as f64 * percent / 100.0 + 0.5).floor() - 1.0;
            (0.0..count as f64).contains(&index).then_some(index as usize)
        };
        if let Some(mut sketch) = all.expired {
            sketch.extend(all.values.iter().map(|value| value.as_f64()));
            let value = match self.fold {
                Aggregate::Percentile(percent) => index(sketch.count(), percent)
                    .and_then(|index| sketch.at(index as u64))
                    .map(|value| T::near(value).value()),
                _ => sketch.percentile(0.5).map(Value::Float),
            };
            out.extend(value.map(|value| Point::new(start, value)));
            return;
        }
        if let Aggregate::Percentile(percent) = self.fold {
            let Some(index) = index(all.values.len() as u64, percent) else { return };
            let row = ranked(&all.values, &all.times, index);
            let beside = all.beside.get(row).cloned().unwrap_or_default();
            out.push(Point { time: all.times[row], value: all.values[row].value(), beside });
        } else if let Some(median) = median(all.values) {
            out.push(Point::new(start, Value::Float(median)));
        }
    }
}

/// The row of a rank; of equal values the earlier comes first.
fn ranked<T: Number>(values: &[T], times: &[i64], index: usize) -> usize {
    let mut rows: Vec<(T, i64, usize)> =
        values.iter().zip(times).enumerate().map(|(row, (v, time))| (*v, *time, row)).collect();
    let order = |a: &(T, i64, usize), b: &(T, i64, usize)| {
        a.0.order(&b.0).then_with(|| (a.1, a.2).cmp(&(b.1, b.2)))
    };
    rows.select_nth_unstable_by(index, order).1.2
}

fn median<T: Number>(mut values: Vec<T>) -> Option<f64> {
    let half = values.len() / 2;
    if values.is_empty() {
        return None;
    }
    let odd = values.len() % 2 == 1;
    let (below, middle, _) = values.select_nth_unstable_by(half, T::order);
    let middle = *middle;
    if odd {
        return Some(middle.as_f64());
    }
    let before = below.iter().copied().reduce(|a, b| if a.order(&b).is_lt() { b } else { a })?;
    Some(before.middle(middle))
}
