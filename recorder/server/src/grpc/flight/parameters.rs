//! The parameters of queries over Flight.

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

/// The values that a client binds.
pub(super) async fn one_row(data: PeekableFlightDataStream) -> Result<RecordBatch, Status> {
    // The first message may have only the descriptor.
    let data = data.try_filter(|message| future::ready(!message.data_header.is_empty()));
    let batches = FlightRecordBatchStream::new_from_flight_data(data.map_err(Into::into));
    let mut batches = batches.try_filter(|batch| future::ready(batch.num_rows() > 0));
    match (batches.try_next().await?, batches.try_next().await?) {
        (_, Some(_)) => Err(Status::invalid_argument("a query takes one row of parameters")),
        (Some(row), None) => without_unions(row),
        (None, None) => Ok(RecordBatch::new_empty(Schema::empty().into())),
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
    RecordBatch::try_from_iter_with_nullable(columns)
        .map_err(|error| Status::invalid_argument(error.to_string()))
}

/// The `params` of an InfluxDB 3 client.
pub(super) fn of_json(values: &Map<String, Value>) -> Result<RecordBatch, Status> {
    let column = |(name, value): (&String, &Value)| {
        let column: ArrayRef = match value {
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
            _ => {
                return Err(Status::invalid_argument(format!(
                    "the parameter {name} is not a number, string, boolean or null"
                )));
            }
        };
        Ok((name.clone(), column))
    };
    let columns = values.iter().map(column).collect::<Result<Vec<_>, _>>()?;
    RecordBatch::try_from_iter(columns).map_err(|error| Status::invalid_argument(error.to_string()))
}
