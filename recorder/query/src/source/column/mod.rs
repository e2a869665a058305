//! An Arrow column of a topic, or of the lists of a table, under construction.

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
pub(crate) use fill::Selection;
pub(crate) use json::lists_from_json;

/// Unlike Arrow's builders it can be truncated, for a sample that fails half-way.
pub(crate) struct ColumnBuffer {
    data: Data,
    valid: NullBufferBuilder,
    /// Whether [`Self::value`] has appended NULL for a value of another type.
    has_misfits: bool,
}

enum Data {
    Bool(Vec<bool>),
    /// Times, or durations.
    Nanoseconds(Vec<i64>, DataType),
    I64(Vec<i64>),
    U64(Vec<u64>),
    F32(Vec<f32>),
    F64(Vec<f64>),
    Decimal(Vec<i128>, Digits),
    /// Never truncated. Arrow does not validate the strings of its own builder again.
    Point(StringBuilder),
    Text(Bytes),
    Bytes(Bytes),
    List {
        field: FieldRef,
        ends: Vec<usize>,
        items: Box<ColumnBuffer>,
    },
    Struct(Fields, Vec<ColumnBuffer>),
}

/// Values end to end with their end offsets.
#[derive(Default)]
struct Bytes {
    ends: Vec<usize>,
    data: Vec<u8>,
}

impl ColumnBuffer {
    /// For one of the types that the columns of topics have.
    pub(crate) fn new(ty: &DataType) -> Self {
        let of = |field: &FieldRef| Self::new(field.data_type());
        let data = match ty {
            DataType::Boolean => Data::Bool(Vec::new()),
            DataType::Timestamp(..) | DataType::Duration(_) => {
                Data::Nanoseconds(Vec::new(), ty.clone())
            }
            DataType::Int64 => Data::I64(Vec::new()),
            DataType::UInt64 => Data::U64(Vec::new()),
            DataType::Float32 => Data::F32(Vec::new()),
            DataType::Float64 => Data::F64(Vec::new()),
            DataType::Decimal128(..) if let Some(digits) = Digits::of(ty) => {
                Data::Decimal(Vec::new(), digits)
            }
            DataType::Binary => Data::Bytes(Bytes::default()),
            DataType::List(field) => {
                Data::List { field: field.clone(), ends: Vec::new(), items: of(field).into() }
            }
            DataType::Struct(fields) => {
                Data::Struct(fields.clone(), fields.iter().map(of).collect())
            }
            _ => Data::Text(Bytes::default()),
        };
        Self { data, valid: NullBufferBuilder::new(0), has_misfits: false }
    }

    pub(crate) fn of_points() -> Self {
        Self {
            data: Data::Point(StringBuilder::new()),
            valid: NullBufferBuilder::new(0),
            has_misfits: false,
        }
    }

    fn len(&self) -> usize {
        self.valid.len()
    }

    pub(crate) fn time(&mut self, v: i64) {
        if let Data::Nanoseconds(values, _) = &mut self.data {
            values.push(v);
            self.valid.append_non_null();
        }
    }

    pub(crate) fn bool(&mut self, v: bool) {
        if let Data::Bool(values) = &mut self.data {
            values.push(v);
            self.valid.append_non_null();
        }
    }

    // If a member's type changed, the column's numeric type differs from the sample's.

    pub(crate) fn i64(&mut self, v: i64) {
        match (&mut self.data, u64::try_from(v)) {
            (Data::I64(values), _) => values.push(v),
            (Data::U64(values), Ok(v)) => values.push(v),
            (Data::F64(values), _) => values.push(v as f64),
            (Data::Decimal(..), _) => return self.decimal(Decimal { units: v.into(), scale: 0 }),
            _ => return,
        }
        self.valid.append_non_null();
    }

    pub(crate) fn u64(&mut self, v: u64) {
        match (&mut self.data, i64::try_from(v)) {
            (Data::U64(values), _) => values.push(v),
            (Data::I64(values), Ok(v)) => values.push(v),
            (Data::F64(values), _) => values.push(v as f64),
            (Data::Decimal(..), _) => return self.decimal(Decimal { units: v.into(), scale: 0 }),
            _ => return,
        }
        self.valid.append_non_null();
    }

    pub(crate) fn f32(&mut self, v: f32) {
        match &mut self.data {
            Data::F32(values) => values.push(v),
            Data::F64(values) => values.push(v.into()),
            _ => return,
        }
        self.valid.append_non_null();
    }

    pub(crate) fn f64(&mut self, v: f64) {
        if let Data::F64(values) = &mut self.data {
            values.push(v);
            self.valid.append_non_null();
        }
    }

    pub(crate) fn decimal(&mut self, v: Decimal) {
        if let Data::Decimal(values, digits) = &mut self.data
            && let Some(units) = digits.units(v)
        {
            values.push(units);
            self.valid.append_non_null();
        }
    }

    pub(crate) fn bytes(&mut self, v: &[u8]) {
        if let Data::Text(bytes) | Data::Bytes(bytes) = &mut self.data {
            bytes.data.extend_from_slice(v);
            bytes.ends.push(bytes.data.len());
            self.valid.append_non_null();
        }
    }

    pub(crate) fn null(&mut self) {
        match &mut self.data {
            Data::Bool(values) => values.push(false),
            Data::Nanoseconds(values, _) | Data::I64(values) => values.push(0),
            Data::U64(values) => values.push(0),
            Data::F32(values) => values.push(0.0),
            Data::F64(values) => values.push(0.0),
            Data::Decimal(values, _) => values.push(0),
            Data::Point(points) => points.append_null(),
            Data::Text(bytes) | Data::Bytes(bytes) => bytes.ends.push(bytes.data.len()),
            Data::List { ends, items, .. } => ends.push(items.len()),
            Data::Struct(_, members) => members.iter_mut().for_each(Self::null),
        }
        self.valid.append_null();
    }

    pub(crate) fn truncate(&mut self, rows: usize) {
        self.valid.truncate(rows);
        match &mut self.data {
            Data::Bool(values) => values.truncate(rows),
            Data::Nanoseconds(values, _) | Data::I64(values) => values.truncate(rows),
            Data::U64(values) => values.truncate(rows),
            Data::F32(values) => values.truncate(rows),
            Data::F64(values) => values.truncate(rows),
            Data::Decimal(values, _) => values.truncate(rows),
            Data::Point(_) => {}
            Data::Text(bytes) | Data::Bytes(bytes) => {
                bytes.ends.truncate(rows);
                bytes.data.truncate(bytes.ends.last().copied().unwrap_or(0));
            }
            Data::List { ends, items, .. } => {
                ends.truncate(rows);
                items.truncate(ends.last().copied().unwrap_or(0));
            }
            Data::Struct(_, members) => members.iter_mut().for_each(|it| it.truncate(rows)),
        }
    }

    /// Fills with NULL up to `rows`: what the decoder did not mention is absent.
    pub(crate) fn pad(&mut self, rows: usize) {
        while self.len() < rows {
            self.null();
        }
    }

    /// The column as an array; the buffer is empty afterwards.
    pub(crate) fn finish(&mut self) -> Result<ArrayRef, ArrowError> {
        let (rows, nulls) = (self.len(), self.valid.finish());
        Ok(match &mut self.data {
            Data::Bool(values) => Arc::new(BooleanArray::new(take(values).into(), nulls)),
            Data::Nanoseconds(values, DataType::Duration(_)) => {
                Arc::new(DurationNanosecondArray::new(renew(values).into(), nulls))
            }
            Data::Nanoseconds(values, _) => Arc::new(
                TimestampNanosecondArray::new(renew(values).into(), nulls).with_timezone("UTC"),
            ),
            Data::I64(values) => Arc::new(Int64Array::new(renew(values).into(), nulls)),
            Data::U64(values) => Arc::new(UInt64Array::new(renew(values).into(), nulls)),
            Data::F32(values) => {
                clear_sign_of_nan(values, f32::NAN);
                Arc::new(Float32Array::new(renew(values).into(), nulls))
            }
            Data::F64(values) => {
                clear_sign_of_nan(values, f64::NAN);
                Arc::new(Float64Array::new(renew(values).into(), nulls))
            }
            Data::Decimal(values, digits) => Arc::new(
                Decimal128Array::new(renew(values).into(), nulls)
                    .with_data_type(digits.data_type()),
            ),
            Data::Point(points) => Arc::new(points.finish()),
            Data::Text(Bytes { ends, data }) => {
                Arc::new(StringArray::try_new(offsets(ends)?, take(data).into(), nulls)?)
            }
            Data::Bytes(Bytes { ends, data }) => {
                Arc::new(BinaryArray::try_new(offsets(ends)?, take(data).into(), nulls)?)
            }
            Data::List { field, ends, items } => {
                Arc::new(ListArray::try_new(field.clone(), offsets(ends)?, items.finish()?, nulls)?)
            }
            Data::Struct(fields, members) => {
                let members = members.iter_mut().map(Self::finish).collect::<Result<_, _>>()?;
                Arc::new(StructArray::try_new_with_length(fields.clone(), members, nulls, rows)?)
            }
        })
    }
}

/// A publisher on x86 computes a NaN with its sign bit set, which would compare as less than any number.
fn clear_sign_of_nan<T: Copy + Into<f64>>(values: &mut [T], nan: T) {
    for value in values {
        *value = if (*value).into().is_nan() { nan } else { *value };
    }
}

/// Takes the values, and reserves as many for the next batch.
fn renew<T>(values: &mut Vec<T>) -> Vec<T> {
    std::mem::replace(values, Vec::with_capacity(values.len()))
}

/// Takes end offsets.
fn offsets(ends: &mut Vec<usize>) -> Result<OffsetBuffer<i32>, ArrowError> {
    let last = ends.last().copied().unwrap_or(0);
    i32::try_from(last).map_err(|_| ArrowError::OffsetOverflowError(last))?;
    Ok(OffsetBuffer::new(std::iter::once(0).chain(ends.drain(..).map(|end| end as i32)).collect()))
}
