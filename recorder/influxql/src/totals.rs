//! The statistics that a rollup keeps of one field in one window.
//!
//! The executor does not use them itself. They are here because they consume its [`Column`]s.

use std::cmp::Ordering;
use std::ops::Range;

use crate::{Cells, Column, Sketch, Value};

/// The count, sum, extremes, first and last value, and sketch of some values. The sum does not
/// depend on how they are split into chunks.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Totals {
    /// The number of values, without NaN.
    pub count: u64,
    /// The sum of the floats.
    pub float: f64,
    /// The sum of the integers.
    pub whole: i128,
    /// The minimum; strings have none.
    pub min: Value,
    pub max: Value,
    /// The first one and its time.
    pub first: (i64, Value),
    /// The last one and its time.
    pub last: (i64, Value),
    pub sketch: Sketch,
    /// Whether NaN was left out.
    pub has_nan: bool,
}

impl Totals {
    /// Adds some rows of a chunk.
    pub fn add(&mut self, column: &Column<'_>, times: &[i64], rows: Range<usize>) {
        let present: Vec<usize> = rows.clone().filter(|row| column.has(*row)).collect();
        let valid_count = match column.valid {
            Some(valid) => valid[rows].iter().filter(|is_valid| **is_valid).count(),
            None => rows.len(),
        };
        // A valid float that has no value is NaN.
        self.has_nan |= matches!(column.cells, Cells::Float(_)) && valid_count > present.len();
        let (Some(&first), Some(&last)) = (present.first(), present.last()) else { return };

        let rows = || present.iter().copied();
        let extremes = match column.cells {
            Cells::Float(cells) => {
                // A subtotal of the chunk would make the rounding depend on where chunks end.
                for row in rows() {
                    self.float += cells[row];
                }
                self.sketch.extend(rows().map(|row| cells[row]));
                Some(extreme_rows(cells, &present))
            }
            Cells::Integer(cells) => {
                self.whole += rows().map(|row| i128::from(cells[row])).sum::<i128>();
                self.sketch.extend(rows().map(|row| cells[row] as f64));
                Some(extreme_rows(cells, &present))
            }
            Cells::Unsigned(cells) => {
                self.whole += rows().map(|row| i128::from(cells[row])).sum::<i128>();
                self.sketch.extend(rows().map(|row| cells[row] as f64));
                Some(extreme_rows(cells, &present))
            }
            Cells::Boolean(cells) => Some(extreme_rows(cells, &present)),
            Cells::String(_) | Cells::Nothing => None,
        };
        let (min, max) = match extremes {
            Some((min_row, max_row)) => (column.get(min_row), column.get(max_row)),
            None => (Value::Null, Value::Null),
        };

        // The sums and the sketch are already up to date.
        self.merge(Self {
            count: present.len() as u64,
            min,
            max,
            first: (times[first], column.get(first)),
            last: (times[last], column.get(last)),
            ..Self::default()
        });
    }

    /// Adds the totals of other values, except their `has_nan`.
    pub fn merge(&mut self, other: Self) {
        if other.count == 0 {
            return;
        }

        if self.min.is_null() || Self::order(&other.min, &self.min) == Some(Ordering::Less) {
            self.min = other.min;
        }
        if self.max.is_null() || Self::order(&other.max, &self.max) == Some(Ordering::Greater) {
            self.max = other.max;
        }
        if self.count == 0 || other.first.0 < self.first.0 {
            self.first = other.first;
        }
        if self.count == 0 || other.last.0 > self.last.0 {
            self.last = other.last;
        }

        self.sketch.merge(&other.sketch);
        self.count += other.count;
        self.float += other.float;
        self.whole += other.whole;
    }

    /// Compares two numbers, also of different types, or two booleans.
    pub fn order(a: &Value, b: &Value) -> Option<Ordering> {
        match (a, b) {
            (Value::Integer(a), Value::Integer(b)) => Some(a.cmp(b)),
            (Value::Unsigned(a), Value::Unsigned(b)) => Some(a.cmp(b)),
            (Value::Boolean(a), Value::Boolean(b)) => Some(a.cmp(b)),
            _ => a.as_f64()?.partial_cmp(&b.as_f64()?),
        }
    }
}

/// The row with the minimum and the row with the maximum. `rows` must not be empty.
fn extreme_rows<T: PartialOrd>(cells: &[T], rows: &[usize]) -> (usize, usize) {
    let mut min_row = rows[0];
    let mut max_row = rows[0];
    for &row in rows {
        if cells[row] < cells[min_row] {
            min_row = row;
        }
        if cells[row] > cells[max_row] {
            max_row = row;
        }
    }
    (min_row, max_row)
}
