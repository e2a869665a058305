//! Builds one Arrow column of a topic, or the lists of a row table.
//!
//! A [`ColumnBuffer`] takes single values here, decoded values of any shape in `nested`, JSON text
//! in `json`, and whole stored columns in `fill`.
//!
//! The methods in this file append nothing if a value does not fit the column's type. The caller
//! ends each row with [`ColumnBuffer::pad`], which puts a NULL in the place of such a value.

mod decimal;
mod fill;
mod json;
mod nested;

use std::mem::take;
use std::sync::Arc;

use datafusion::arrow::array::{
    ArrayRef, BinaryArray, BooleanArray, Decimal128Array, DurationNanosecondArray, Float32Array,
    Float64Array, Int64Array, ListArray, NullBufferBuilder, StringArray, StringBuilder,
    StructArray, TimestampNanosecondArray, UInt64Array,
};
use datafusion::arrow::buffer::OffsetBuffer;
use datafusion::arrow::datatypes::{DataType, FieldRef, Fields};
use datafusion::arrow::error::ArrowError;
use tidewire_text::Decimal;

pub(crate) use decimal::Digits;
pub(crate) use fill::SampleSelection;
pub(crate) use json::lists_from_json;

/// A column under construction. Unlike Arrow's builders it can be truncated, to take back a sample
/// that fails to decode half-way.
pub(crate) struct ColumnBuffer {
    data: ColumnData,
    /// One entry for each row, which tells whether it has a value.
    valid: NullBufferBuilder,
    /// Whether [`Self::push_value`] has appended NULL for a value of another type.
    has_misfits: bool,
}

/// The values of a column. A row that is NULL has a placeholder.
enum ColumnData {
    Bool(Vec<bool>),
    /// Times, or durations.
    Nanoseconds(Vec<i64>, DataType),
    I64(Vec<i64>),
    U64(Vec<u64>),
    F32(Vec<f32>),
    F64(Vec<f64>),
    Decimal(Vec<i128>, Digits),
    /// Collection points, which are never truncated. They use Arrow's own builder, because Arrow
    /// does not validate its strings again.
    Point(StringBuilder),
    Text(ByteStrings),
    Bytes(ByteStrings),
    List {
        field: FieldRef,
        /// The end of each list in `items`.
        ends: Vec<usize>,
        items: Box<ColumnBuffer>,
    },
    Struct(Fields, Vec<ColumnBuffer>),
}

/// Values end to end with their end offsets.
#[derive(Default)]
struct ByteStrings {
    ends: Vec<usize>,
    data: Vec<u8>,
}

impl ColumnBuffer {
    /// Creates a buffer for one of the types that topics have. Any other type is taken for text.
    pub(crate) fn new(ty: &DataType) -> Self {
        let child = |field: &FieldRef| Self::new(field.data_type());
        let data = match ty {
            DataType::Boolean => ColumnData::Bool(Vec::new()),
            DataType::Timestamp(..) | DataType::Duration(_) => {
                ColumnData::Nanoseconds(Vec::new(), ty.clone())
            }
            DataType::Int64 => ColumnData::I64(Vec::new()),
            DataType::UInt64 => ColumnData::U64(Vec::new()),
            DataType::Float32 => ColumnData::F32(Vec::new()),
            DataType::Float64 => ColumnData::F64(Vec::new()),
            DataType::Decimal128(..) if let Some(digits) = Digits::of(ty) => {
                ColumnData::Decimal(Vec::new(), digits)
            }
            DataType::Binary => ColumnData::Bytes(ByteStrings::default()),
            DataType::List(field) => ColumnData::List {
                field: field.clone(),
                ends: Vec::new(),
                items: child(field).into(),
            },
            DataType::Struct(fields) => {
                ColumnData::Struct(fields.clone(), fields.iter().map(child).collect())
            }
            _ => ColumnData::Text(ByteStrings::default()),
        };
        Self { data, valid: NullBufferBuilder::new(0), has_misfits: false }
    }

    /// Creates the buffer for a topic's `point` column.
    pub(crate) fn of_points() -> Self {
        Self {
            data: ColumnData::Point(StringBuilder::new()),
            valid: NullBufferBuilder::new(0),
            has_misfits: false,
        }
    }

    fn len(&self) -> usize {
        self.valid.len()
    }

    pub(crate) fn push_time(&mut self, value: i64) {
        if let ColumnData::Nanoseconds(values, _) = &mut self.data {
            values.push(value);
            self.valid.append_non_null();
        }
    }

    pub(crate) fn push_bool(&mut self, value: bool) {
        if let ColumnData::Bool(values) = &mut self.data {
            values.push(value);
            self.valid.append_non_null();
        }
    }

    // If a member's type changed, the column's numeric type differs from the sample's.

    pub(crate) fn push_i64(&mut self, value: i64) {
        match (&mut self.data, u64::try_from(value)) {
            (ColumnData::I64(values), _) => values.push(value),
            (ColumnData::U64(values), Ok(value)) => values.push(value),
            (ColumnData::F64(values), _) => values.push(value as f64),
            (ColumnData::Decimal(..), _) => {
                return self.push_decimal(Decimal { units: value.into(), scale: 0 });
            }
            _ => return,
        }
        self.valid.append_non_null();
    }

    pub(crate) fn push_u64(&mut self, value: u64) {
        match (&mut self.data, i64::try_from(value)) {
            (ColumnData::U64(values), _) => values.push(value),
            (ColumnData::I64(values), Ok(value)) => values.push(value),
            (ColumnData::F64(values), _) => values.push(value as f64),
            (ColumnData::Decimal(..), _) => {
                return self.push_decimal(Decimal { units: value.into(), scale: 0 });
            }
            _ => return,
        }
        self.valid.append_non_null();
    }

    pub(crate) fn push_f32(&mut self, value: f32) {
        match &mut self.data {
            ColumnData::F32(values) => values.push(value),
            ColumnData::F64(values) => values.push(value.into()),
            _ => return,
        }
        self.valid.append_non_null();
    }

    pub(crate) fn push_f64(&mut self, value: f64) {
        if let ColumnData::F64(values) = &mut self.data {
            values.push(value);
            self.valid.append_non_null();
        }
    }

    pub(crate) fn push_decimal(&mut self, value: Decimal) {
        if let ColumnData::Decimal(values, digits) = &mut self.data
            && let Some(units) = digits.units(value)
        {
            values.push(units);
            self.valid.append_non_null();
        }
    }

    pub(crate) fn push_bytes(&mut self, value: &[u8]) {
        if let ColumnData::Text(bytes) | ColumnData::Bytes(bytes) = &mut self.data {
            bytes.data.extend_from_slice(value);
            bytes.ends.push(bytes.data.len());
            self.valid.append_non_null();
        }
    }

    pub(crate) fn push_null(&mut self) {
        match &mut self.data {
            ColumnData::Bool(values) => values.push(false),
            ColumnData::Nanoseconds(values, _) | ColumnData::I64(values) => values.push(0),
            ColumnData::U64(values) => values.push(0),
            ColumnData::F32(values) => values.push(0.0),
            ColumnData::F64(values) => values.push(0.0),
            ColumnData::Decimal(values, _) => values.push(0),
            ColumnData::Point(points) => points.append_null(),
            ColumnData::Text(bytes) | ColumnData::Bytes(bytes) => bytes.ends.push(bytes.data.len()),
            ColumnData::List { ends, items, .. } => ends.push(items.len()),
            ColumnData::Struct(_, members) => members.iter_mut().for_each(Self::push_null),
        }
        self.valid.append_null();
    }

    pub(crate) fn truncate(&mut self, rows: usize) {
        self.valid.truncate(rows);
        match &mut self.data {
            ColumnData::Bool(values) => values.truncate(rows),
            ColumnData::Nanoseconds(values, _) | ColumnData::I64(values) => values.truncate(rows),
            ColumnData::U64(values) => values.truncate(rows),
            ColumnData::F32(values) => values.truncate(rows),
            ColumnData::F64(values) => values.truncate(rows),
            ColumnData::Decimal(values, _) => values.truncate(rows),
            ColumnData::Point(_) => {}
            ColumnData::Text(bytes) | ColumnData::Bytes(bytes) => {
                bytes.ends.truncate(rows);
                bytes.data.truncate(bytes.ends.last().copied().unwrap_or(0));
            }
            ColumnData::List { ends, items, .. } => {
                ends.truncate(rows);
                items.truncate(ends.last().copied().unwrap_or(0));
            }
            ColumnData::Struct(_, members) => {
                members.iter_mut().for_each(|member| member.truncate(rows))
            }
        }
    }

    /// Fills with NULL up to `rows`: what the decoder did not mention is absent.
    pub(crate) fn pad(&mut self, rows: usize) {
        while self.len() < rows {
            self.push_null();
        }
    }

    /// The column as an array; the buffer is empty afterwards.
    pub(crate) fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        let rows = self.len();
        let nulls = self.valid.finish();
        Ok(match &mut self.data {
            ColumnData::Bool(values) => Arc::new(BooleanArray::new(take(values).into(), nulls)),
            ColumnData::Nanoseconds(values, DataType::Duration(_)) => {
                Arc::new(DurationNanosecondArray::new(take_values(values).into(), nulls))
            }
            ColumnData::Nanoseconds(values, _) => Arc::new(
                TimestampNanosecondArray::new(take_values(values).into(), nulls)
                    .with_timezone("UTC"),
            ),
            ColumnData::I64(values) => Arc::new(Int64Array::new(take_values(values).into(), nulls)),
            ColumnData::U64(values) => {
                Arc::new(UInt64Array::new(take_values(values).into(), nulls))
            }
            ColumnData::F32(values) => {
                clear_sign_of_nan(values, f32::NAN);
                Arc::new(Float32Array::new(take_values(values).into(), nulls))
            }
            ColumnData::F64(values) => {
                clear_sign_of_nan(values, f64::NAN);
                Arc::new(Float64Array::new(take_values(values).into(), nulls))
            }
            ColumnData::Decimal(values, digits) => Arc::new(
                Decimal128Array::new(take_values(values).into(), nulls)
                    .with_data_type(digits.data_type()),
            ),
            ColumnData::Point(points) => Arc::new(points.finish()),
            ColumnData::Text(ByteStrings { ends, data }) => {
                Arc::new(StringArray::try_new(take_offsets(ends)?, take(data).into(), nulls)?)
            }
            ColumnData::Bytes(ByteStrings { ends, data }) => {
                Arc::new(BinaryArray::try_new(take_offsets(ends)?, take(data).into(), nulls)?)
            }
            ColumnData::List { field, ends, items } => Arc::new(ListArray::try_new(
                field.clone(),
                take_offsets(ends)?,
                items.finish()?,
                nulls,
            )?),
            ColumnData::Struct(fields, members) => {
                let members = members.iter_mut().map(Self::finish).collect::<Result<_, _>>()?;
                Arc::new(StructArray::try_new_with_length(fields.clone(), members, nulls, rows)?)
            }
        })
    }
}

/// A publisher on x86 computes a NaN with its sign bit set, which would compare as less than any
/// number.
fn clear_sign_of_nan<T: Copy + Into<f64>>(values: &mut [T], nan: T) {
    for value in values {
        *value = if (*value).into().is_nan() { nan } else { *value };
    }
}

/// Takes the values, and reserves as many for the next batch.
fn take_values<T>(values: &mut Vec<T>) -> Vec<T> {
    std::mem::replace(values, Vec::with_capacity(values.len()))
}

/// Drains end offsets into Arrow's form, which begins with 0. Fails if they exceed 32 bits.
fn take_offsets(ends: &mut Vec<usize>) -> Result<OffsetBuffer<i32>, ArrowError> {
    let last = ends.last().copied().unwrap_or(0);
    i32::try_from(last).map_err(|_| ArrowError::OffsetOverflowError(last))?;
    Ok(OffsetBuffer::new(std::iter::once(0).chain(ends.drain(..).map(|end| end as i32)).collect()))
}
