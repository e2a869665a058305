//! Converts an Arrow batch of a table's object back to rows.
//!
//! The first column is the time, each dictionary is a tag, and the others are the table's columns.
//! They get back the names and kinds under which the table stored them.

use arrow::array::{Array, ArrayRef, AsArray, Int32Array, RecordBatch, StringArray};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Field, Float64Type, Int32Type, Int64Type, TimestampNanosecondType, UInt64Type,
};
use parquet::errors::ParquetError;
use tidewire_table::{Kind, Rows, Value};

use super::{decimals, invalid, original_name};

/// Appends all rows of a batch.
pub fn append_rows(rows: &mut Rows, batch: &RecordBatch) -> Result<(), ParquetError> {
    let times = batch
        .column(0)
        .as_primitive_opt::<TimestampNanosecondType>()
        .ok_or_else(|| invalid("its first column is not a timestamp"))?;

    let mut series = SeriesLookup::default();
    let mut columns = Vec::new();
    for (field, array) in batch.schema_ref().fields().iter().zip(batch.columns()).skip(1) {
        let name = original_name(field);
        if let Some(tag) = array.as_dictionary_opt::<Int32Type>() {
            let values = tag
                .values()
                .as_string_opt::<i32>()
                .ok_or_else(|| invalid("a tag column is not a string column"))?;
            series.tags.push(TagColumn { name, keys: tag.keys(), values });
        } else {
            let column = StoredColumn::new(field, array)?;
            if column.has_values() {
                let index = rows.column(name, column.kind);
                columns.push((index, column));
            }
        }
    }

    for row in 0..batch.num_rows() {
        for (index, column) in &columns {
            if let Some(value) = column.value(row) {
                rows.set(*index, value);
            }
        }
        let number = series.number(rows, row);
        rows.end(number, times.value(row));
    }
    Ok(())
}

/// A column in the kind that its table stores.
struct StoredColumn {
    kind: Kind,
    array: ArrayRef,
}

impl StoredColumn {
    fn new(field: &Field, array: &ArrayRef) -> Result<Self, ParquetError> {
        let array = match array.data_type() {
            DataType::Timestamp(..) => cast(array, &DataType::Int64)?,
            _ => decimals::from_arrow(array, field)?,
        };
        let kind = match array.data_type() {
            DataType::Float64 => Kind::Float,
            DataType::Int64 => Kind::Integer,
            DataType::UInt64 => Kind::Unsigned,
            DataType::Boolean => Kind::Boolean,
            DataType::Utf8 => Kind::Text,
            other => return Err(invalid(&format!("a column has {other}"))),
        };
        Ok(Self { kind, array })
    }

    fn has_values(&self) -> bool {
        self.array.null_count() < self.array.len()
    }

    #[inline]
    fn value(&self, row: usize) -> Option<Value<'_>> {
        let array = &self.array;
        if array.is_null(row) {
            return None;
        }
        Some(match self.kind {
            Kind::Float => Value::Float(array.as_primitive::<Float64Type>().value(row)),
            Kind::Integer => Value::Integer(array.as_primitive::<Int64Type>().value(row)),
            Kind::Unsigned => Value::Unsigned(array.as_primitive::<UInt64Type>().value(row)),
            Kind::Boolean => Value::Boolean(array.as_boolean().value(row)),
            Kind::Text => Value::Text(array.as_string::<i32>().value(row)),
        })
    }
}

struct TagColumn<'a> {
    name: &'a str,
    /// The index into `values` of each row. It is NULL where the series lacks the tag.
    keys: &'a Int32Array,
    values: &'a StringArray,
}

/// Finds the series of each row. The rows of a series are consecutive, so it is looked up only when
/// the dictionary keys change.
#[derive(Default)]
struct SeriesLookup<'a> {
    tags: Vec<TagColumn<'a>>,
    /// A buffer for the current row's key of each tag.
    keys: Vec<Option<i32>>,
    previous_keys: Vec<Option<i32>>,
    previous_number: Option<u32>,
}

impl SeriesLookup<'_> {
    #[inline]
    fn number(&mut self, rows: &Rows, row: usize) -> u32 {
        self.keys.clear();
        for tag in &self.tags {
            self.keys.push(tag.keys.is_valid(row).then(|| tag.keys.value(row)));
        }
        if let Some(number) = self.previous_number
            && self.keys == self.previous_keys
        {
            return number;
        }

        let tags = self.tags.iter().zip(&self.keys);
        let tag_set =
            tags.filter_map(|(tag, key)| key.map(|key| (tag.name, tag.values.value(key as usize))));
        let number = rows.series(tag_set);
        self.previous_keys.clone_from(&self.keys);
        self.previous_number = Some(number);
        number
    }
}
