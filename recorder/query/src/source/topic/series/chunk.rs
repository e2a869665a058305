//! Converts record batches to InfluxQL's chunks.
//!
//! A [`Chunk`] borrows a plain slice for each field. Arrays of 64-bit numbers already are such
//! slices. All others are converted first.

use std::ops::ControlFlow;

use datafusion::arrow::array::{Array, AsArray, RecordBatch};
use datafusion::arrow::datatypes::{
    DataType, Decimal128Type, Float32Type, Float64Type, Int64Type, TimestampNanosecondType,
    UInt64Type,
};
use tidewire_influxql::{Cells, Chunk, Column, Piece, TakePiece};
use tidewire_text::Decimal;

use super::float::shortest_decimal;

/// The converted values of an array that has no slice of InfluxQL's type.
enum ConvertedValues<'a> {
    Nothing,
    Floats(Vec<f64>),
    Booleans(Vec<bool>),
    Texts(Vec<&'a str>),
}

/// Emits a batch whose first column is the time.
pub(super) fn emit(
    series: usize,
    batch: &RecordBatch,
    take: &mut TakePiece<'_>,
) -> ControlFlow<()> {
    let fields = &batch.columns()[1..];
    let converted: Vec<ConvertedValues<'_>> = fields.iter().map(|array| converted(array)).collect();
    // NaN is not marked as NULL here, since a rollup must know that it has left a value out.
    let valid: Vec<Option<Vec<bool>>> = fields.iter().map(|array| not_null(array)).collect();
    let columns = fields.iter().zip(&converted).zip(&valid);
    let columns: Vec<Column<'_>> = columns
        .map(|((array, converted), valid)| Column {
            cells: cells(array, converted),
            valid: valid.as_deref(),
        })
        .collect();
    let times = batch.column(0).as_primitive::<TimestampNanosecondType>().values();
    take(series, Piece::Rows(&Chunk { times, columns: &columns }))
}

/// How many rows have a value in some field. The first column is the time.
pub(super) fn rows_with_values(batch: &RecordBatch) -> usize {
    let valid: Vec<_> = batch.columns()[1..].iter().map(|array| valid(array)).collect();
    let has_value =
        |row: &usize| valid.iter().any(|field| field.as_ref().is_none_or(|valid| valid[*row]));
    (0..batch.num_rows()).filter(has_value).count()
}

fn converted(array: &dyn Array) -> ConvertedValues<'_> {
    match array.data_type() {
        DataType::Float32 => {
            let values = array.as_primitive::<Float32Type>().values();
            ConvertedValues::Floats(values.iter().map(|value| shortest_decimal(*value)).collect())
        }
        DataType::Decimal128(_, scale) => {
            let values = array.as_primitive::<Decimal128Type>().values();
            let float = |units: &i128| Decimal { units: *units, scale: *scale as u8 }.to_f64();
            ConvertedValues::Floats(values.iter().map(float).collect())
        }
        DataType::Boolean => {
            ConvertedValues::Booleans(array.as_boolean().values().iter().collect())
        }
        DataType::Utf8 => {
            let texts = array.as_string::<i32>();
            ConvertedValues::Texts((0..texts.len()).map(|row| texts.value(row)).collect())
        }
        _ => ConvertedValues::Nothing,
    }
}

fn cells<'a>(array: &'a dyn Array, converted: &'a ConvertedValues<'_>) -> Cells<'a> {
    match (converted, array.data_type()) {
        (ConvertedValues::Floats(values), _) => Cells::Float(values),
        (ConvertedValues::Booleans(values), _) => Cells::Boolean(values),
        (ConvertedValues::Texts(values), _) => Cells::String(values),
        (_, DataType::Float64) => Cells::Float(array.as_primitive::<Float64Type>().values()),
        (_, DataType::Int64) => Cells::Integer(array.as_primitive::<Int64Type>().values()),
        (_, DataType::UInt64) => Cells::Unsigned(array.as_primitive::<UInt64Type>().values()),
        _ => Cells::Nothing,
    }
}

/// Which rows are not NULL, unless all are.
fn not_null(array: &dyn Array) -> Option<Vec<bool>> {
    let nulls = array.nulls().filter(|nulls| nulls.null_count() > 0)?;
    Some(nulls.iter().collect())
}

/// Which rows are neither NULL nor NaN, unless all are.
fn valid(array: &dyn Array) -> Option<Vec<bool>> {
    let not_nan = match array.data_type() {
        DataType::Float32 => not_nan(array.as_primitive::<Float32Type>().values(), f32::is_nan),
        DataType::Float64 => not_nan(array.as_primitive::<Float64Type>().values(), f64::is_nan),
        _ => None,
    };
    let Some(nulls) = array.nulls().filter(|nulls| nulls.null_count() > 0) else { return not_nan };
    let is_number = |row: usize| not_nan.as_ref().is_none_or(|not_nan| not_nan[row]);
    Some(nulls.iter().enumerate().map(|(row, valid)| valid && is_number(row)).collect())
}

/// Which values are not NaN, unless all are.
fn not_nan<T: Copy>(values: &[T], is_nan: impl Fn(T) -> bool) -> Option<Vec<bool>> {
    let has_nan = values.iter().any(|value| is_nan(*value));
    has_nan.then(|| values.iter().map(|value| !is_nan(*value)).collect())
}
