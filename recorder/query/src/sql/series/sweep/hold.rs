//! Fills the signals in a sweep's rows forward, so that expressions can combine them in any row.
//!
//! A signal is a value that changes over time, and a row may have readings of only some signals.
//! Each of the others *holds* the value of its latest reading, across batches but never from one
//! series into the next. The rows arrive sorted by series and time.

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, new_null_array};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::compute::interleave;
use datafusion::common::Result;

use super::ReadingLayout;
use super::merge::{RowOrder, end_of_run};
use crate::sql::series::reading::rows_with_value;

/// Rows in which each signal has the value of its latest reading.
pub(super) struct HeldRows {
    pub batch: RecordBatch,
    /// Whether each row is the first of its series.
    pub begins_series: Vec<bool>,
    /// For each signal, the rows that are readings of it.
    pub readings: Vec<BooleanBuffer>,
}

impl HeldRows {
    /// `previous` are the rows just before these. Neither is empty.
    pub fn new(rows: &RecordBatch, previous: Option<&Self>, layout: ReadingLayout) -> Result<Self> {
        let last_row = previous.map(|held| held.batch.slice(held.batch.num_rows() - 1, 1));
        let begins_series = series_starts(rows, last_row.as_ref(), layout)?;

        let mut columns = rows.columns().to_vec();
        let mut readings = Vec::with_capacity(layout.signals);
        for signal in 0..layout.signals {
            let values = rows.column(layout.value(signal));
            // A row with a link but no value is a reading too: it makes the signal unknown.
            let is_reading =
                &rows_with_value(values) | &rows_with_value(rows.column(layout.link(signal)));
            if is_reading.count_set_bits() < values.len() {
                let earlier = last_row.as_ref().map(|row| row.column(layout.value(signal)));
                columns[layout.value(signal)] =
                    fill_forward(values, earlier, &is_reading, &begins_series)?;
            }
            readings.push(is_reading);
        }
        Ok(Self { batch: RecordBatch::try_new(rows.schema(), columns)?, begins_series, readings })
    }
}

/// Whether each row is the first of its series. `last_row` is the end of the previous batch.
fn series_starts(
    rows: &RecordBatch,
    last_row: Option<&RecordBatch>,
    layout: ReadingLayout,
) -> Result<Vec<bool>> {
    let keys = &rows.columns()[layout.series()];
    let order = RowOrder::new(keys, keys)?;
    let mut starts = vec![false; rows.num_rows()];
    let mut start = 0;
    while start < starts.len() {
        starts[start] = true;
        start = end_of_run(start + 1..starts.len(), |row| order.compare(start, row).is_eq());
    }

    // The first series may go on from the previous batch.
    if let Some(last_row) = last_row {
        starts[0] = RowOrder::new(keys, last_row.columns())?.compare(0, 0).is_ne();
    }
    Ok(starts)
}

/// Repeats each reading up to the next one, or to the end of its series. `earlier` has the one
/// value that held before these rows.
fn fill_forward(
    values: &ArrayRef,
    earlier: Option<&ArrayRef>,
    is_reading: &BooleanBuffer,
    begins_series: &[bool],
) -> Result<ArrayRef> {
    // `interleave` picks each value by an array and a row in it. These number the arrays.
    const CURRENT: usize = 0;
    const EARLIER: usize = 1;
    const UNKNOWN: usize = 2;

    let unknown = new_null_array(values.data_type(), 1);
    let mut source = (EARLIER, 0);
    let mut sources = Vec::with_capacity(values.len());
    for (row, begins) in begins_series.iter().enumerate() {
        if is_reading.value(row) {
            source = (CURRENT, row);
        } else if *begins {
            source = (UNKNOWN, 0);
        }
        sources.push(source);
    }
    Ok(interleave(&[values, earlier.unwrap_or(&unknown), &unknown], &sources)?)
}
