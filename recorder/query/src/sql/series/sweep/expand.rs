//! The operator that turns lists of readings into rows, as the sweep needs them.
//!
//! The readings around a range and those replayed from a rollup arrive as one list for each signal
//! (a value that changes over time). Readings of different signals with the same time and arrival
//! number came from one stored row, and share a row again.
//!
//! ```text
//! input:   series…, list of signal 0, list of signal 1, …
//! output:  series…, time, arrival, value 0, link 0, value 1, link 1, …
//! ```

use std::sync::Arc;

use datafusion::arrow::array::{Int64Array, RecordBatch, TimestampNanosecondArray, UInt32Array};
use datafusion::arrow::compute::{take, take_arrays};
use datafusion::arrow::datatypes::{DataType, Field, SchemaRef};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::Expr;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use super::ReadingLayout;
use super::operator::{OperatorTask, ReadingOperator};
use crate::source::time_type;
use crate::sql::series::reading::ReadingLists;

/// A list can have hundreds of readings, so only this many rows are expanded at once.
const INPUT_ROWS: usize = 512;

/// A signal that has no reading in a row of the result is NULL there.
#[derive(Debug)]
pub(in crate::sql::series) struct ExpandReadings {
    pub layout: ReadingLayout,
}

impl ReadingOperator for ExpandReadings {
    fn name(&self) -> &'static str {
        "ExpandReadings"
    }

    fn fields(&self, input: &DFSchema, _: &[Expr]) -> Result<Vec<Field>> {
        let (series, lists) = input.fields().split_at(self.layout.series);
        let mut types: Vec<DataType> =
            series.iter().map(|field| field.data_type().clone()).collect();
        types.extend([time_type(), DataType::Int64]);
        for list in lists {
            types.extend([ReadingLists::value_type(list.data_type()), DataType::Int64]);
        }
        let columns = self.layout.names().into_iter().zip(types);
        Ok(columns.map(|(name, data_type)| Field::new(name, data_type, true)).collect())
    }

    fn run(self: Arc<Self>, task: OperatorTask) -> BoxStream<'static, Result<RecordBatch>> {
        let OperatorTask { inputs, schema, .. } = task;
        let parts = stream::iter(inputs).flatten().map_ok(|batch| stream::iter(parts_of(&batch)));
        parts.try_flatten().map(move |part| self.expand(&part?, schema.clone())).boxed()
    }
}

fn parts_of(batch: &RecordBatch) -> Vec<Result<RecordBatch>> {
    let rows = batch.num_rows();
    let starts = (0..rows).step_by(INPUT_ROWS);
    starts.map(|start| Ok(batch.slice(start, INPUT_ROWS.min(rows - start)))).collect()
}

/// Identifies a row of the result. The order of the fields is the order of the rows.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RowPlace {
    input_row: u32,
    time: i64,
    arrival: i64,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct PlacedReading {
    place: RowPlace,
    signal: usize,
    /// The position among all readings of the signal in the batch.
    index: usize,
}

fn sorted_readings(signals: &[ReadingLists<'_>], input_rows: usize) -> Vec<PlacedReading> {
    let mut readings = Vec::new();
    for (signal, lists) in signals.iter().enumerate() {
        for row in 0..input_rows {
            for index in lists.indices_of_row(row) {
                let place = RowPlace {
                    input_row: row as u32,
                    time: lists.times.value(index),
                    arrival: lists.arrivals.value(index),
                };
                readings.push(PlacedReading { place, signal, index });
            }
        }
    }
    readings.sort();
    readings
}

impl ExpandReadings {
    fn expand(&self, batch: &RecordBatch, schema: SchemaRef) -> Result<RecordBatch> {
        let (series, lists) = batch.columns().split_at(self.layout.series);
        let signals: Vec<ReadingLists<'_>> = lists.iter().map(ReadingLists::new).collect();

        // Each distinct place becomes a row. `sources[signal][row]` is the reading that it shows.
        let mut places: Vec<RowPlace> = Vec::new();
        let mut sources = vec![Vec::new(); signals.len()];
        for PlacedReading { place, signal, index } in sorted_readings(&signals, batch.num_rows()) {
            if places.last() != Some(&place) {
                places.push(place);
                for indices in &mut sources {
                    indices.push(None);
                }
            }
            sources[signal][places.len() - 1].get_or_insert(index as u32);
        }

        let input_rows = UInt32Array::from_iter_values(places.iter().map(|place| place.input_row));
        let times =
            TimestampNanosecondArray::from_iter_values(places.iter().map(|place| place.time));
        let mut columns = take_arrays(series, &input_rows, None)?;
        columns.push(Arc::new(times.with_data_type(time_type())));
        columns
            .push(Arc::new(Int64Array::from_iter_values(places.iter().map(|place| place.arrival))));
        for (lists, indices) in signals.iter().zip(sources) {
            let indices = UInt32Array::from(indices);
            columns.push(take(lists.values, &indices, None)?);
            columns.push(take(lists.links, &indices, None)?);
        }
        Ok(RecordBatch::try_new(schema, columns)?)
    }
}
