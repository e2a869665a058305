//! `count()`, `sum()` and `mean()`, which need only a count and a sum of each window.

use std::ops::Range;

use crate::formula::integer_value;
use crate::plan::node::Aggregate;
use crate::run::aggregate::{Accumulator, Point, WindowRows, window_state};
use crate::source::{Cells, Summary};
use crate::value::{FieldType, Value};

/// Floats are added into this many partial sums, which vectorise and gather less rounding error.
const LANES: usize = 8;

pub(super) struct SumAccumulator {
    aggregate: Aggregate,
    value_type: FieldType,
    windows: Vec<WindowSum>,
}

#[derive(Clone, Copy, Default)]
struct WindowSum {
    count: u64,
    /// The sum, if the field has floats.
    float: f64,
    /// The sum, if the field has integers. With 128 bits it cannot overflow.
    integer: i128,
}

impl WindowSum {
    /// Counts and adds the values of some rows.
    #[inline]
    fn of_rows(rows: &WindowRows<'_>) -> Self {
        let WindowRows { column, range, .. } = rows;
        let mut sum = Self::default();
        match column.cells {
            Cells::Nothing => return sum,
            Cells::Float(cells) => sum.float = sum_floats(cells, column.valid, range.clone()),
            Cells::Integer(cells) => sum.integer = sum_integers(cells, column.valid, range.clone()),
            Cells::Unsigned(cells) => {
                sum.integer = sum_integers(cells, column.valid, range.clone())
            }
            Cells::String(_) | Cells::Boolean(_) => {}
        }

        // NaN counts as null, and is rare enough to be checked for afterwards.
        let may_have_nan = sum.float.is_nan();
        if may_have_nan && let Cells::Float(cells) = column.cells {
            sum.float = rows.present().map(|row| cells[row]).sum();
        }

        let may_have_nulls = may_have_nan || column.valid.is_some();
        let count = if may_have_nulls { rows.count() } else { range.len() };
        Self { count: count as u64, ..sum }
    }
}

impl SumAccumulator {
    pub fn new(aggregate: Aggregate, value_type: FieldType) -> Self {
        Self { aggregate, value_type, windows: Vec::new() }
    }
}

impl Accumulator for SumAccumulator {
    fn add_rows(&mut self, window: usize, rows: &WindowRows<'_>) {
        let added = match self.aggregate {
            Aggregate::Count => WindowSum { count: rows.count() as u64, ..WindowSum::default() },
            _ => WindowSum::of_rows(rows),
        };
        if added.count > 0 {
            let sum = window_state(&mut self.windows, window);
            sum.count += added.count;
            sum.float += added.float;
            sum.integer += added.integer;
        }
    }

    fn add_summary(&mut self, window: usize, summary: &Summary) {
        if self.aggregate != Aggregate::Count && summary.sum.is_null() {
            return;
        }
        let sum = window_state(&mut self.windows, window);
        sum.count += summary.count;
        match summary.sum {
            Value::Float(value) => sum.float += value,
            Value::Integer(value) => sum.integer += i128::from(value),
            Value::Unsigned(value) => sum.integer += i128::from(value),
            _ => {}
        }
    }

    fn finish_window(&mut self, window: usize, start: i64, out: &mut Vec<Point>) {
        let Some(sum) = self.windows.get(window).filter(|sum| sum.count > 0) else { return };
        let is_float = self.value_type == FieldType::Float;
        let value = match self.aggregate {
            Aggregate::Count => Value::Integer(sum.count as i64),
            Aggregate::Sum if is_float => Value::Float(sum.float),
            Aggregate::Sum => integer_value(sum.integer, self.value_type == FieldType::Unsigned),
            // What remains is the mean.
            _ if is_float => Value::Float(sum.float / sum.count as f64),
            _ => Value::Float(sum.integer as f64 / sum.count as f64),
        };
        out.push(Point::new(start, value));
    }
}

/// Adds the valid cells of a range. The sum is NaN if one of them is.
fn sum_floats(cells: &[f64], valid: Option<&[bool]>, range: Range<usize>) -> f64 {
    let cells = &cells[range.clone()];
    let mut sums = [0.0; LANES];
    match valid {
        None => {
            let (blocks, remainder) = cells.as_chunks::<LANES>();
            let rest: f64 = remainder.iter().sum();
            for block in blocks {
                sums.iter_mut().zip(block).for_each(|(sum, cell)| *sum += cell);
            }
            rest + sums.iter().sum::<f64>()
        }
        Some(valid) => {
            for (cells, valid) in cells.chunks(LANES).zip(valid[range].chunks(LANES)) {
                for ((sum, cell), valid) in sums.iter_mut().zip(cells).zip(valid) {
                    *sum += if *valid { *cell } else { 0.0 };
                }
            }
            sums.iter().sum()
        }
    }
}

fn sum_integers<T: Copy + Into<i128>>(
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
