//! Converts the rows of a table into Prometheus samples, for remote read.
//!
//! A sample's number is in the field `value`. Remote write stores NaN, infinities and staleness
//! markers as text in a second field, [`NON_FINITE`]. A table may have either field or both.

use tidewire_influxql::{Cells, Chunk, Column, Table};
use tidewire_points::prometheus::{NON_FINITE, non_finite_value};

const VALUE_FIELD: &str = "value";

pub const NANOS_PER_MILLI: i64 = 1_000_000;

/// A time in ms since the Unix epoch, and a value.
pub type PromSample = (i64, f64);

pub struct SampleFields {
    /// The table's fields to scan. If it has both, `value` comes first.
    pub indices: Vec<usize>,
    has_value: bool,
    has_non_finite: bool,
}

impl SampleFields {
    /// Returns `None` for a table that is no metric.
    pub fn find(table: &dyn Table) -> Option<Self> {
        let index_of = |name: &str| table.fields().iter().position(|field| field.name == name);
        let value = index_of(VALUE_FIELD);
        let non_finite = index_of(NON_FINITE);
        let indices: Vec<usize> = value.into_iter().chain(non_finite).collect();
        if indices.is_empty() {
            return None;
        }
        Some(Self { indices, has_value: value.is_some(), has_non_finite: non_finite.is_some() })
    }

    /// Appends the scanned rows of a series to its samples.
    pub fn append(&self, chunk: &Chunk<'_>, samples: &mut Vec<PromSample>) {
        for (row, time) in chunk.times.iter().enumerate() {
            let Some(value) = self.value_at(chunk.columns, row) else { continue };
            let time = time.div_euclid(NANOS_PER_MILLI);
            match samples.last_mut() {
                // Prometheus allows one sample per millisecond, so the last row in each counts.
                Some((last_time, last_value)) if *last_time == time => *last_value = value,
                _ => samples.push((time, value)),
            }
        }
    }

    fn value_at(&self, columns: &[Column<'_>], row: usize) -> Option<f64> {
        if self.has_value
            && let Some(number) = number_at(&columns[0], row)
        {
            return Some(number);
        }
        if !self.has_non_finite {
            return None;
        }
        let column = &columns[self.indices.len() - 1];
        match column.cells {
            Cells::String(cells) if column.has(row) => non_finite_value(cells[row]),
            _ => None,
        }
    }
}

fn number_at(column: &Column<'_>, row: usize) -> Option<f64> {
    if !column.has(row) {
        return None;
    }
    match column.cells {
        Cells::Float(cells) => Some(cells[row]),
        Cells::Integer(cells) => Some(cells[row] as f64),
        Cells::Unsigned(cells) => Some(cells[row] as f64),
        Cells::Boolean(cells) => Some(f64::from(u8::from(cells[row]))),
        _ => None,
    }
}
