//! Count, sum and mean.

use std::ops::Range;

use crate::formula::fit;
use crate::plan::node::Aggregate;
use crate::run::fold::{Accumulator, Part, Point, state};
use crate::source::{Cells, Summary};
use crate::value::{FieldType, Value};

pub(super) struct Total {
    fold: Aggregate,
    kind: FieldType,
    windows: Vec<Sum>,
}

#[derive(Clone, Copy, Default)]
struct Sum {
    count: u64,
    /// Of floats.
    float: f64,
    /// Of integers; it cannot overflow.
    whole: i128,
}

impl Total {
    pub fn new(fold: Aggregate, kind: FieldType) -> Self {
        Self { fold, kind, windows: Vec::new() }
    }
}

impl Accumulator for Total {
    fn take(&mut self, window: usize, part: &Part<'_>) {
        let Part { column, range, .. } = part;
        let mut new = Sum::default();
        if self.fold != Aggregate::Count {
            match column.cells {
                Cells::Float(cells) => new.float = floats(cells, column.valid, range.clone()),
                Cells::Integer(cells) => new.whole = integers(cells, column.valid, range.clone()),
                Cells::Unsigned(cells) => new.whole = integers(cells, column.valid, range.clone()),
                _ => {}
            }
            // NaN counts as null, and is rare enough to be checked for afterwards.
            if let (Cells::Float(cells), true) = (column.cells, new.float.is_nan()) {
                new.float = part.present().map(|row| cells[row]).sum();
            } else if column.valid.is_none() && !matches!(column.cells, Cells::Nothing) {
                new.count = range.len() as u64;
            }
        }
        if new.count == 0 {
            new.count = part.count() as u64;
        }
        if new.count > 0 {
            let sum = state(&mut self.windows, window);
            sum.count += new.count;
            sum.float += new.float;
            sum.whole += new.whole;
        }
    }

    fn summary(&mut self, window: usize, summary: &Summary) {
        if self.fold != Aggregate::Count && summary.sum.is_null() {
            return;
        }
        let sum = state(&mut self.windows, window);
        sum.count += summary.count;
        match summary.sum {
            Value::Float(value) => sum.float += value,
            Value::Integer(value) => sum.whole += i128::from(value),
            Value::Unsigned(value) => sum.whole += i128::from(value),
            _ => {}
        }
    }

    fn points(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        let Some(sum) = self.windows.get(window).filter(|sum| sum.count > 0) else { return };
        let float = self.kind == FieldType::Float;
        let value = match self.fold {
            Aggregate::Count => Value::Integer(sum.count as i64),
            Aggregate::Sum if float => Value::Float(sum.float),
            Aggregate::Sum => fit(sum.whole, self.kind == FieldType::Unsigned),
            _ if float => Value::Float(sum.float / sum.count as f64),
            _ => Value::Float(sum.whole as f64 / sum.count as f64),
        };
        out.push(Point::new(start, value));
    }
}

/// Eight partial sums: they vectorise, and accumulate less rounding error.
fn floats(cells: &[f64], valid: Option<&[bool]>, range: Range<usize>) -> f64 {
    let cells = &cells[range.clone()];
    let mut sums = [0.0; 8];
    match valid {
        None => {
            let eights = cells.chunks_exact(8);
            let rest: f64 = eights.remainder().iter().sum();
            for eight in eights {
                sums.iter_mut().zip(eight).for_each(|(sum, cell)| *sum += cell);
            }
            rest + sums.iter().sum::<f64>()
        }
        Some(valid) => {
            for (cells, valid) in cells.chunks(8).zip(valid[range].chunks(8)) {
                for ((sum, cell), valid) in sums.iter_mut().zip(cells).zip(valid) {
                    *sum += if *valid { *cell } else { 0.0 };
                }
            }
            sums.iter().sum()
        }
    }
}

fn integers<T: Copy + Into<i128>>(
    cells: &[T],
    valid: Option<&[bool]>,
    range: Range<usize>,
) -> i128 {
    let cells = &cells[range.clone()];
    match valid {
        None => cells.iter().map(|cell| (*cell).into()).sum(),
        Some(valid) => {
            let pairs = cells.iter().zip(&valid[range]);
            pairs.map(|(cell, valid)| if *valid { (*cell).into() } else { 0 }).sum()
        }
    }
}
