//! Reads the values for the parameters of a query over Flight. Whichever way a client sends them,
//! they become a batch with one row, and a column for each parameter.

use std::sync::Arc;

use arrow_flight::decode::FlightRecordBatchStream;
use arrow_flight::sql::server::PeekableFlightDataStream;
use futures::{TryStreamExt, future};
use serde_json::{Map, Value};
use tidewire_query::arrow::array::{
    ArrayRef, AsArray, BooleanArray, Float64Array, Int64Array, NullArray, RecordBatch, StringArray,
    UInt64Array,
};
use tidewire_query::arrow::datatypes::Schema;
use tonic::Status;

use super::invalid_argument;

/// Reads the values that a Flight SQL client binds to a prepared statement.
pub(super) async fn one_row(data: PeekableFlightDataStream) -> Result<RecordBatch, Status> {
    // The first message may have only the descriptor.
    let data = data.try_filter(|message| future::ready(!message.data_header.is_empty()));
    let batches = FlightRecordBatchStream::new_from_flight_data(data.map_err(Into::into));
    let mut batches = batches.try_filter(|batch| future::ready(batch.num_rows() > 0));

    let first = batches.try_next().await?;
    if batches.try_next().await?.is_some() {
        return Err(Status::invalid_argument("a query takes one row of parameters"));
    }
    match first {
        Some(row) => without_unions(row),
        None => Ok(RecordBatch::new_empty(Schema::empty().into())),
    }
}

/// `flightsql-dbapi` wraps each value in a union of all the types that it knows.
fn without_unions(row: RecordBatch) -> Result<RecordBatch, Status> {
    // Binding refuses other numbers of rows.
    if row.num_rows() != 1 || row.num_columns() == 0 {
        return Ok(row);
    }
    let columns = row.schema_ref().fields().iter().zip(row.columns()).map(|(field, column)| {
        let value = column.as_union_opt().map_or_else(|| column.clone(), |union| union.value(0));
        (field.name(), value, true)
    });
    RecordBatch::try_from_iter_with_nullable(columns).map_err(invalid_argument)
}

/// The `params` of an InfluxDB 3 client.
pub(super) fn from_json(values: &Map<String, Value>) -> Result<RecordBatch, Status> {
    let mut columns = Vec::new();
    for (name, value) in values {
        let Some(column) = single_value_column(value) else {
            let text = format!("the parameter {name} is not a number, string, boolean or null");
            return Err(Status::invalid_argument(text));
        };
        columns.push((name, column));
    }
    RecordBatch::try_from_iter(columns).map_err(invalid_argument)
}

fn single_value_column(value: &Value) -> Option<ArrayRef> {
    Some(match value {
        Value::Null => Arc::new(NullArray::new(1)),
        Value::Bool(value) => Arc::new(BooleanArray::from(vec![*value])),
        Value::Number(number) if number.is_i64() => {
            Arc::new(Int64Array::from(vec![number.as_i64()]))
        }
        Value::Number(number) if number.is_u64() => {
            Arc::new(UInt64Array::from(vec![number.as_u64()]))
        }
        Value::Number(number) => Arc::new(Float64Array::from(vec![number.as_f64()])),
        Value::String(text) => Arc::new(StringArray::from(vec![text.as_str()])),
        Value::Array(_) | Value::Object(_) => return None,
    })
}
