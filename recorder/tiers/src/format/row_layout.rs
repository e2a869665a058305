//! Converts the rows of a table to Arrow, for a Parquet object.
//!
//! The time comes first, then the tags as dictionaries, then the stored columns. Decimals and
//! timestamps, which a table stores as integers or strings, get their proper Arrow types. A
//! column's metadata has whatever is needed to undo that.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, BooleanArray, DictionaryArray, Float64Array, Int64Array, RecordBatch, StringArray,
    StringBuilder, TimestampNanosecondArray, UInt64Array, new_null_array,
};
use arrow::buffer::NullBuffer;
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Int32Type, Schema, SchemaRef};
use arrow::error::ArrowError;
use parquet::errors::ParquetError;
use tidewire_table::{Cells, Column, Kind, Layer, Run, Table, Values};

use super::{
    ALL_TIMES, ColumnNames, NAME_KEY, decimals, dictionary_type, sorted_series, timestamp_type,
};

/// The columns of a table's objects.
pub struct RowLayout {
    pub(super) schema: SchemaRef,
    /// How many tags the table had when the layout was made. It may gain more meanwhile.
    tag_count: usize,
    /// The table's numbers of the columns that follow the tags.
    columns: Vec<u32>,
}

impl RowLayout {
    /// Lays out the columns that occur in some runs and files of a table.
    pub fn new(table: &Table, layers: &[Layer]) -> Self {
        let mut columns: Vec<u32> = Vec::new();
        for layer in layers {
            match layer {
                Layer::Part(part) => columns.extend(part.columns()),
                Layer::Run(run) => columns.extend(run.columns.iter().map(|(number, _)| *number)),
            }
        }
        columns.sort_unstable();
        columns.dedup();

        let mut names = ColumnNames::new([]);
        let mut fields = vec![Field::new("time", timestamp_type(), false)];
        let series = table.series.read();
        fields.extend(series.tags().map(|tag| names.field(tag, "tag", dictionary_type())));
        let schema = table.schema.read();
        for number in &columns {
            fields.push(arrow_field(&schema.columns()[*number as usize], &mut names));
        }
        Self { schema: Arc::new(Schema::new(fields)), tag_count: series.tags().len(), columns }
    }

    /// Converts a run, with its series sorted by their tag values.
    pub(super) fn batch(&self, table: &Table, run: &Run) -> Result<RecordBatch, ParquetError> {
        let series = table.series.read();
        let order = sorted_series(&series, run);
        let rows: Vec<Range<usize>> =
            order.iter().map(|number| run.rows(*number, &ALL_TIMES)).collect();

        let times = TimestampNanosecondArray::from(gather(&run.times, &rows)).with_timezone("UTC");
        let mut arrays: Vec<ArrayRef> = vec![Arc::new(times)];
        for tag in 0..self.tag_count {
            let values = order.iter().map(|number| series.value(*number, tag));
            arrays.push(tag_array(StringArray::from_iter_values(values), &rows)?);
        }
        let column_fields = &self.schema.fields()[arrays.len()..];
        for (number, field) in self.columns.iter().zip(column_fields) {
            arrays.push(match run.column(*number) {
                Some(cells) => with_type(stored_array(cells, &rows), field.data_type())?,
                None => new_null_array(field.data_type(), run.len()),
            });
        }
        Ok(RecordBatch::try_new(self.schema.clone(), arrays)?)
    }
}

fn arrow_field(column: &Column, names: &mut ColumnNames) -> Field {
    let special = if let Some(ty) = column.decimal() {
        names.field(column.field(), "decimal", decimals::data_type(ty))
    } else if column.is_timestamp() {
        names.field(column.field(), "timestamp", timestamp_type())
    } else if column.list_type().is_some() {
        names.field(column.field(), "list", DataType::Utf8)
    } else if column.is_arrival() {
        names.field("_arrival", "number", DataType::Int64)
    } else {
        return names.field(&column.name, column.kind.name(), plain_type(column.kind));
    };
    stored_as(special, column)
}

fn plain_type(kind: Kind) -> DataType {
    match kind {
        Kind::Float => DataType::Float64,
        Kind::Integer => DataType::Int64,
        Kind::Unsigned => DataType::UInt64,
        Kind::Boolean => DataType::Boolean,
        Kind::Text => DataType::Utf8,
    }
}

/// Notes the name and kind of a column that has another one in Parquet.
fn stored_as(field: Field, column: &Column) -> Field {
    let metadata = [(NAME_KEY, &*column.name), (decimals::KIND_KEY, column.kind.name())];
    field.with_metadata(metadata.map(|(key, value)| (key.to_owned(), value.to_owned())).into())
}

/// The column of a tag, given the value and the rows of each series. An empty value is NULL.
fn tag_array(values: StringArray, rows: &[Range<usize>]) -> Result<ArrayRef, ArrowError> {
    let mut keys: Vec<Option<i32>> = Vec::new();
    for (index, rows) in rows.iter().enumerate() {
        let key = if values.value(index).is_empty() { None } else { Some(index as i32) };
        keys.extend(std::iter::repeat_n(key, rows.len()));
    }
    Ok(Arc::new(DictionaryArray::<Int32Type>::try_new(keys.into(), Arc::new(values))?))
}

/// Turns stored integers or strings into decimals or timestamps, if `ty` asks for those.
fn with_type(stored: ArrayRef, ty: &DataType) -> Result<ArrayRef, ArrowError> {
    if ty.is_decimal() {
        decimals::to_arrow(&stored, ty)
    } else if ty.is_temporal() {
        cast(&stored, ty)
    } else {
        Ok(stored)
    }
}

fn gather<T: Copy>(values: &[T], rows: &[Range<usize>]) -> Vec<T> {
    rows.iter().flat_map(|rows| &values[rows.clone()]).copied().collect()
}

/// Copies ranges of rows into an array of the column's stored kind.
fn stored_array(cells: &Cells, rows: &[Range<usize>]) -> ArrayRef {
    let valid = cells.valid.as_ref().map(|valid| NullBuffer::from(gather(valid, rows)));
    match &cells.values {
        Values::Float(values) => Arc::new(Float64Array::new(gather(values, rows).into(), valid)),
        Values::Integer(values) => Arc::new(Int64Array::new(gather(values, rows).into(), valid)),
        Values::Unsigned(values) => Arc::new(UInt64Array::new(gather(values, rows).into(), valid)),
        Values::Boolean(values) => Arc::new(BooleanArray::new(gather(values, rows).into(), valid)),
        Values::Text(texts) => {
            let mut builder = StringBuilder::new();
            for row in rows.iter().cloned().flatten() {
                let has_value = cells.valid.as_ref().is_none_or(|valid| valid[row]);
                builder.append_option(has_value.then(|| texts.get(row)));
            }
            Arc::new(builder.finish())
        }
    }
}
