//! Joins the stored columns of a timestamp field into one Arrow array.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, TimestampNanosecondBuilder};
use datafusion::arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use tidewire_store::{Cells, Value, Values};

use crate::source::time_type;

pub(super) struct TimestampBuilder {
    /// Each column's index among those that are read. One holds nanoseconds, and another the strings that were written to the field.
    columns: Vec<usize>,
    values: TimestampNanosecondBuilder,
    /// Whether a string was no time.
    pub has_misfits: bool,
}

impl TimestampBuilder {
    pub fn new(columns: Vec<usize>) -> Self {
        let values = TimestampNanosecondBuilder::new().with_data_type(time_type());
        Self { columns, values, has_misfits: false }
    }

    /// The column whose statistics are those of the field.
    pub fn only_column(&self) -> Option<usize> {
        match self.columns[..] {
            [column] => Some(column),
            _ => None,
        }
    }

    pub fn append(&mut self, cells: &[Option<&Cells>], rows: Range<usize>) {
        let columns: Vec<&Cells> = self.columns.iter().filter_map(|at| cells[*at]).collect();
        if let [Cells { values: Values::Integer(times), valid }] = columns[..] {
            match valid {
                Some(valid) => self.values.append_values(&times[rows.clone()], &valid[rows]),
                None => self.values.append_slice(&times[rows]),
            }
            return;
        }
        for row in rows {
            let time = match columns.iter().rev().find_map(|cells| cells.get(row)) {
                Some(Value::Integer(time)) => Some(time),
                Some(Value::Text(text)) if !text.is_empty() => {
                    let time = string_to_timestamp_nanos(text).ok();
                    self.has_misfits |= time.is_none();
                    time
                }
                _ => None,
            };
            self.values.append_option(time);
        }
    }

    pub fn finish(&mut self) -> ArrayRef {
        Arc::new(self.values.finish())
    }
}
