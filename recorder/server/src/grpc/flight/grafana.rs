//! Results in the types that Grafana's InfluxDB data source reads.
//!
//! It leaves a column of any other type empty, takes every timestamp for nanoseconds, and appends
//! the elements of a list as if they were rows (`pkg/influxdb/fsql/arrow.go` in its source).

use std::sync::Arc;

use hyper::HeaderMap;
use hyper::header::USER_AGENT;
use tidewire_query::arrow::array::{
    Array, ArrayRef, RecordBatch, RecordBatchOptions, StringBuilder,
};
use tidewire_query::arrow::compute::{CastOptions, cast_with_options};
use tidewire_query::arrow::datatypes::{DataType, Field, Schema, SchemaRef, TimeUnit};
use tidewire_query::arrow::error::ArrowError;
use tidewire_query::arrow::util::display::{ArrayFormatter, FormatOptions};

/// Whether a request looks like one of Grafana, which does not name itself: it has the header
/// `database`, and comes from Go's gRPC.
pub(super) fn is_sender(headers: &HeaderMap) -> bool {
    let agent = headers.get(USER_AGENT).and_then(|agent| agent.to_str().ok());
    headers.contains_key("database") && agent.is_some_and(|agent| agent.contains("grpc-go/"))
}

pub(super) fn readable_schema(schema: &Schema) -> SchemaRef {
    let fields = schema.fields().iter();
    let fields =
        fields.map(|field| Field::clone(field).with_data_type(readable_type(field.data_type())));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// `schema` is the [`readable_schema`] of the batch.
pub(super) fn readable_batch(
    batch: &RecordBatch,
    schema: &SchemaRef,
) -> Result<RecordBatch, ArrowError> {
    let mut columns = Vec::with_capacity(batch.num_columns());
    for (column, field) in batch.columns().iter().zip(schema.fields()) {
        columns.push(convert(column, field.data_type())?);
    }
    let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
    RecordBatch::try_new_with_options(schema.clone(), columns, &options)
}

fn readable_type(ty: &DataType) -> DataType {
    match ty {
        DataType::Boolean | DataType::Float32 => ty.clone(),
        _ if ty.is_integer() => ty.clone(),
        _ if ty.is_floating() || ty.is_decimal() => DataType::Float64,
        DataType::Timestamp(_, zone) => DataType::Timestamp(TimeUnit::Nanosecond, zone.clone()),
        DataType::Date32 | DataType::Date64 => {
            DataType::Timestamp(TimeUnit::Nanosecond, Some("UTC".into()))
        }
        DataType::Duration(_) => DataType::Duration(TimeUnit::Nanosecond),
        DataType::Dictionary(_, values) => readable_type(values),
        _ => DataType::Utf8,
    }
}

fn convert(column: &ArrayRef, ty: &DataType) -> Result<ArrayRef, ArrowError> {
    let exact = CastOptions { safe: false, ..CastOptions::default() };
    match column.data_type() {
        same if same == ty => Ok(column.clone()),
        // Arrow's direct cast to nanoseconds does not check for overflow.
        DataType::Date32 | DataType::Date64 => {
            let in_seconds = DataType::Timestamp(TimeUnit::Second, None);
            cast_with_options(&cast_with_options(column, &in_seconds, &exact)?, ty, &exact)
        }
        _ if *ty == DataType::Utf8 => as_text(column),
        _ => cast_with_options(column, ty, &exact),
    }
}

/// A cast would take bytes for UTF-8, and has no text for a struct.
fn as_text(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let options = FormatOptions::default().with_null("NULL");
    let formatter = ArrayFormatter::try_new(column.as_ref(), &options)?;
    let nulls = column.logical_nulls();
    let mut texts = StringBuilder::new();
    for row in 0..column.len() {
        if nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)) {
            texts.append_null();
        } else {
            texts.append_value(formatter.value(row).try_to_string()?);
        }
    }
    Ok(Arc::new(texts.finish()))
}
