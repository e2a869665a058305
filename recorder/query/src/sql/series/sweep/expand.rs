//! Turns lists of readings into rows.

use std::sync::Arc;

use datafusion::arrow::array::{Int64Array, RecordBatch, TimestampNanosecondArray, UInt32Array};
use datafusion::arrow::compute::{take, take_arrays};
use datafusion::arrow::datatypes::{DataType, Field, SchemaRef};
use datafusion::common::{DFSchema, Result};
use datafusion::logical_expr::Expr;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};

use super::Layout;
use super::operator::{Operator, Task};
use crate::source::time_type;
use crate::sql::series::reading::ReadingLists;

/// A list can have hundreds of readings, so only this many rows are expanded at once.
const INPUT_ROWS: usize = 512;

/// Its input has the columns of the series, and a list for each signal. Readings that came in one row share a row again.
#[derive(Debug)]
pub(in crate::sql::series) struct Expand(pub Layout);

impl Operator for Expand {
    fn name(&self) -> &'static str {
        "ExpandReadings"
    }

    fn fields(&self, input: &DFSchema, _: &[Expr]) -> Result<Vec<Field>> {
        let (series, lists) = input.fields().split_at(self.0.series);
        let mut types: Vec<DataType> = series.iter().map(|it| it.data_type().clone()).collect();
        types.extend([time_type(), DataType::Int64]);
        for list in lists {
            types.extend([ReadingLists::value_type(list.data_type()), DataType::Int64]);
        }
        let columns = self.0.names().into_iter().zip(types);
        Ok(columns.map(|(name, data_type)| Field::new(name, data_type, true)).collect())
    }

    fn run(self: Arc<Self>, task: Task) -> BoxStream<'static, Result<RecordBatch>> {
        let Task { inputs, schema, .. } = task;
        let parts = stream::iter(inputs).flatten().map_ok(|batch| stream::iter(parts_of(&batch)));
        parts.try_flatten().map(move |part| self.expand(&part?, schema.clone())).boxed()
    }
}

fn parts_of(batch: &RecordBatch) -> Vec<Result<RecordBatch>> {
    let rows = batch.num_rows();
    let starts = (0..rows).step_by(INPUT_ROWS);
    starts.map(|start| Ok(batch.slice(start, INPUT_ROWS.min(rows - start)))).collect()
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    input_row: u32,
    time: i64,
    arrival: i64,
}

impl Expand {
    fn expand(&self, batch: &RecordBatch, schema: SchemaRef) -> Result<RecordBatch> {
        let (series, lists) = batch.columns().split_at(self.0.series);
        let signals: Vec<ReadingLists<'_>> = lists.iter().map(ReadingLists::new).collect();
        let mut readings = Vec::new();
        for (signal, lists) in signals.iter().enumerate() {
            for row in 0..batch.num_rows() {
                for index in lists.of_row(row) {
                    let time = lists.times.value(index);
                    let arrival = lists.arrivals.value(index);
                    readings.push((Place { input_row: row as u32, time, arrival }, signal, index));
                }
            }
        }
        readings.sort();

        let mut places: Vec<Place> = Vec::new();
        let mut sources = vec![Vec::new(); signals.len()];
        for (place, signal, index) in readings {
            if places.last() != Some(&place) {
                places.push(place);
                sources.iter_mut().for_each(|indices| indices.push(None));
            }
            sources[signal][places.len() - 1].get_or_insert(index as u32);
        }

        let input_rows = UInt32Array::from_iter_values(places.iter().map(|it| it.input_row));
        let times = TimestampNanosecondArray::from_iter_values(places.iter().map(|it| it.time));
        let mut columns = take_arrays(series, &input_rows, None)?;
        columns.push(Arc::new(times.with_data_type(time_type())));
        columns.push(Arc::new(Int64Array::from_iter_values(places.iter().map(|it| it.arrival))));
        for (lists, indices) in signals.iter().zip(sources) {
            let indices = UInt32Array::from(indices);
            columns.push(take(lists.values, &indices, None)?);
            columns.push(take(lists.links, &indices, None)?);
        }
        Ok(RecordBatch::try_new(schema, columns)?)
    }
}
