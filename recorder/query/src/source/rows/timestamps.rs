//! Joins the stored columns of a timestamp field into one Arrow array.
//!
//! One column holds nanoseconds. Another holds the strings that were written to the field, which
//! are parsed here. A row has a value in at most one of them.

use std::ops::Range;
use std::sync::Arc;

use datafusion::arrow::array::{ArrayRef, TimestampNanosecondBuilder};
use datafusion::arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use tidewire_store::{Cells, Value, Values};

use crate::source::time_type;

pub(super) struct TimestampBuilder {
    /// Each stored column's index among those that are read.
    inputs: Vec<usize>,
    values: TimestampNanosecondBuilder,
    /// Whether a string could not be parsed as a time, and has become NULL.
    pub has_misfits: bool,
}

impl TimestampBuilder {
    pub fn new(inputs: Vec<usize>) -> Self {
        let values = TimestampNanosecondBuilder::new().with_data_type(time_type());
        Self { inputs, values, has_misfits: false }
    }

    /// The field's stored column if it has only one, whose statistics are then those of the field.
    pub fn only_input(&self) -> Option<usize> {
        match self.inputs[..] {
            [input] => Some(input),
            _ => None,
        }
    }

    /// Appends some rows. `cells` has all columns that are read.
    pub fn append(&mut self, cells: &[Option<&Cells>], rows: Range<usize>) {
        let columns: Vec<&Cells> = self.inputs.iter().filter_map(|input| cells[*input]).collect();

        // Without any strings, the times are copied in one go.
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
