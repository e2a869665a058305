//! The count, minimum, maximum and sum that a file's directory keeps of each column in each block.
//!
//! With them, a query can aggregate a whole block without reading it.

use super::stored::{get_values, put_values};
use crate::cells::{Kind, Value, Values};
use crate::schema::Column;
use crate::stream::{DecodeError, Streams, put_floats, put_integers};

/// The statistics of a column in one block.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ColumnStats<'a> {
    /// The number of values.
    pub count: u64,
    /// The minimum, for numbers.
    pub least: Option<Value<'a>>,
    /// The maximum, for numbers.
    pub most: Option<Value<'a>>,
    pub sum: f64,
}

/// A column in the directory. Each list has an element for each block of the table.
///
/// Minimum, maximum and sum are 0 for a block without values, and for strings and booleans.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnEntry {
    pub column: Column,
    pub counts: Vec<i64>,
    minima: Values,
    maxima: Values,
    sums: Vec<f64>,
}

impl ColumnEntry {
    /// Begins a column that has no values in the first `empty_blocks` blocks.
    pub fn new(column: Column, empty_blocks: usize) -> Self {
        let kind = if column.kind.is_number() { column.kind } else { Kind::Integer };
        let mut entry = Self {
            column,
            counts: Vec::new(),
            minima: Values::new(kind),
            maxima: Values::new(kind),
            sums: Vec::new(),
        };
        entry.fill_to(empty_blocks);
        entry
    }

    /// Appends empty blocks until there are `block_count`.
    pub fn fill_to(&mut self, block_count: usize) {
        while self.counts.len() < block_count {
            self.counts.push(0);
            push_zero(&mut self.minima);
            push_zero(&mut self.maxima);
            self.sums.push(0.0);
        }
    }

    /// Appends the statistics of a block, given its values without the NULLs.
    pub fn push(&mut self, values: &Values) {
        self.counts.push(values.len() as i64);
        let sum = match (values, &mut self.minima, &mut self.maxima) {
            (Values::Float(values), Values::Float(minima), Values::Float(maxima)) => {
                summarize(values, minima, maxima, |value| value)
            }
            (Values::Integer(values), Values::Integer(minima), Values::Integer(maxima)) => {
                summarize(values, minima, maxima, |value| value as f64)
            }
            (Values::Unsigned(values), Values::Unsigned(minima), Values::Unsigned(maxima)) => {
                summarize(values, minima, maxima, |value| value as f64)
            }
            (_, minima, maxima) => {
                push_zero(minima);
                push_zero(maxima);
                0.0
            }
        };
        self.sums.push(sum);
    }

    pub fn statistics(&self, block: usize) -> ColumnStats<'_> {
        let has_numbers = self.column.kind.is_number() && self.counts[block] > 0;
        ColumnStats {
            count: self.counts[block] as u64,
            least: has_numbers.then(|| self.minima.get(block)),
            most: has_numbers.then(|| self.maxima.get(block)),
            sum: self.sums[block],
        }
    }

    /// Encodes the statistics. The directory stores the column's name and kind elsewhere.
    pub fn put(&self, out: &mut Vec<u8>) {
        put_integers(out, &self.counts);
        if self.column.kind.is_number() {
            put_values(out, &self.minima);
            put_values(out, &self.maxima);
            put_floats(out, &self.sums);
        }
    }

    /// Decodes what [`Self::put`] wrote.
    pub fn get(
        streams: &mut Streams<'_>,
        column: Column,
        block_count: usize,
    ) -> Result<Self, DecodeError> {
        let counts = streams.integers(block_count)?;
        if !column.kind.is_number() {
            return Ok(Self { counts, ..Self::new(column, block_count) });
        }
        let minima = get_values(streams, column.kind, block_count)?;
        let maxima = get_values(streams, column.kind, block_count)?;
        let sums = streams.floats(block_count)?;
        Ok(Self { column, counts, minima, maxima, sums })
    }
}

/// Appends the minimum and the maximum of `values` to their lists, and returns the sum.
fn summarize<T: Copy + Default + PartialOrd>(
    values: &[T],
    minima: &mut Vec<T>,
    maxima: &mut Vec<T>,
    to_float: impl Fn(T) -> f64,
) -> f64 {
    let mut min = values.first().copied().unwrap_or_default();
    let mut max = min;
    let mut sum = 0.0;
    for &value in values {
        if value < min {
            min = value;
        }
        if value > max {
            max = value;
        }
        sum += to_float(value);
    }
    minima.push(min);
    maxima.push(max);
    sum
}

fn push_zero(numbers: &mut Values) {
    match numbers {
        Values::Float(values) => values.push(0.0),
        Values::Unsigned(values) => values.push(0),
        Values::Integer(values) => values.push(0),
        Values::Boolean(_) | Values::Text(_) => {}
    }
}
