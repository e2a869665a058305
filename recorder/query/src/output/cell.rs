//! One value of a result, read from its Arrow array.
//!
//! A [`Cell`] reduces Arrow's many types to the few that text, CSV and JSON tell apart. Times
//! become RFC 3339 text, and bytes become hexadecimal.

use std::borrow::Cow;

use datafusion::arrow::array::{Array, AsArray, RecordBatch, StructArray};
use datafusion::arrow::datatypes::{
    DataType, Date32Type, Field, Float16Type, Float32Type, Float64Type, Int8Type, Int16Type,
    Int32Type, Int64Type, TimeUnit, TimestampMicrosecondType, TimestampMillisecondType,
    TimestampNanosecondType, TimestampSecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use datafusion::arrow::util::display::{ArrayFormatter, FormatOptions};
use serde_json::Value;

use super::time::{date, rfc3339};

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Cell<'a> {
    Null,
    Bool(bool),
    Int(i64),
    UInt(u64),
    F32(f32),
    F64(f64),
    /// An exact decimal. JSON has it as a string, since most parsers would round a number.
    Decimal(String),
    Text(Cow<'a, str>),
    /// JSON text of a sequence, union or large array.
    Json(&'a str),
    /// List or struct made by the query.
    Nested(Value),
}

impl Cell<'_> {
    /// The value for people and CSV. A number is the shortest text that reads back the same, and
    /// NULL is empty.
    pub(crate) fn text(&self) -> Cow<'_, str> {
        match self {
            Cell::Null => Cow::Borrowed(""),
            Cell::Bool(value) => Cow::Borrowed(if *value { "true" } else { "false" }),
            Cell::Int(value) => Cow::Owned(value.to_string()),
            Cell::UInt(value) => Cow::Owned(value.to_string()),
            Cell::F32(value) => Cow::Owned(value.to_string()),
            Cell::F64(value) => Cow::Owned(float_text(*value)),
            Cell::Decimal(value) => Cow::Borrowed(value),
            Cell::Text(value) => Cow::Borrowed(value),
            Cell::Json(value) => Cow::Borrowed(value),
            Cell::Nested(value) => Cow::Owned(value.to_string()),
        }
    }

    /// The value as JSON. That has no NaN or infinity (RFC 8259, 6), so they become `null`.
    pub(crate) fn json(&self) -> Value {
        match self {
            Cell::Null => Value::Null,
            Cell::Bool(value) => Value::Bool(*value),
            Cell::Int(value) => Value::from(*value),
            Cell::UInt(value) => Value::from(*value),
            // Through the decimal text, so that 0.1f32 prints as 0.1 and not 0.10000000149011612.
            Cell::F32(value) => {
                value.to_string().parse::<f64>().map(Value::from).unwrap_or(Value::Null)
            }
            Cell::F64(value) => Value::from(*value),
            Cell::Decimal(value) => Value::String(value.clone()),
            Cell::Text(value) => Value::String(value.to_string()),
            Cell::Json(value) => {
                serde_json::from_str(value).unwrap_or_else(|_| Value::String((*value).to_owned()))
            }
            Cell::Nested(value) => value.clone(),
        }
    }

    /// Whether a text table aligns the value to the right.
    pub(crate) fn is_number(&self) -> bool {
        matches!(
            self,
            Cell::Int(_) | Cell::UInt(_) | Cell::F32(_) | Cell::F64(_) | Cell::Decimal(_)
        )
    }
}

/// Uses an exponent for very small and very large numbers, which Rust would write out in full.
fn float_text(value: f64) -> String {
    let magnitude = value.abs();
    if magnitude != 0.0 && !(1e-5..1e16).contains(&magnitude) {
        format!("{value:e}")
    } else {
        value.to_string()
    }
}

/// Field metadata key that marks a text column as JSON.
pub(crate) const JSON_MARK: &str = "tidewire.json";

pub(crate) fn cell(batch: &RecordBatch, column: usize, row: usize) -> Cell<'_> {
    let schema = batch.schema_ref();
    let field = schema.field(column);
    read(batch.column(column).as_ref(), field, row)
}

fn read<'a>(array: &'a dyn Array, field: &Field, row: usize) -> Cell<'a> {
    if array.is_null(row) {
        return Cell::Null;
    }
    match array.data_type() {
        DataType::Null => Cell::Null,
        DataType::Boolean => Cell::Bool(array.as_boolean().value(row)),
        DataType::Int8 => Cell::Int(array.as_primitive::<Int8Type>().value(row).into()),
        DataType::Int16 => Cell::Int(array.as_primitive::<Int16Type>().value(row).into()),
        DataType::Int32 => Cell::Int(array.as_primitive::<Int32Type>().value(row).into()),
        DataType::Int64 => Cell::Int(array.as_primitive::<Int64Type>().value(row)),
        DataType::UInt8 => Cell::UInt(array.as_primitive::<UInt8Type>().value(row).into()),
        DataType::UInt16 => Cell::UInt(array.as_primitive::<UInt16Type>().value(row).into()),
        DataType::UInt32 => Cell::UInt(array.as_primitive::<UInt32Type>().value(row).into()),
        DataType::UInt64 => Cell::UInt(array.as_primitive::<UInt64Type>().value(row)),
        DataType::Float16 => Cell::F32(array.as_primitive::<Float16Type>().value(row).to_f32()),
        DataType::Float32 => Cell::F32(array.as_primitive::<Float32Type>().value(row)),
        DataType::Float64 => Cell::F64(array.as_primitive::<Float64Type>().value(row)),
        DataType::Utf8 => text(array.as_string::<i32>().value(row), field),
        DataType::LargeUtf8 => text(array.as_string::<i64>().value(row), field),
        DataType::Utf8View => text(array.as_string_view().value(row), field),
        DataType::Binary => hex(array.as_binary::<i32>().value(row)),
        DataType::LargeBinary => hex(array.as_binary::<i64>().value(row)),
        DataType::BinaryView => hex(array.as_binary_view().value(row)),
        DataType::Timestamp(unit, zone) => {
            Cell::Text(Cow::Owned(rfc3339(nanoseconds(array, *unit, row), zone.as_deref())))
        }
        DataType::List(element) => list(array.as_list::<i32>().value(row).as_ref(), element),
        DataType::LargeList(element) => list(array.as_list::<i64>().value(row).as_ref(), element),
        DataType::FixedSizeList(element, _) => {
            list(array.as_fixed_size_list().value(row).as_ref(), element)
        }
        DataType::Struct(_) => Cell::Nested(object(array.as_struct(), row)),
        DataType::Date32 => {
            Cell::Text(Cow::Owned(date(array.as_primitive::<Date32Type>().value(row))))
        }
        // Arrow formats the rest, such as intervals, decimals and maps.
        _ => match ArrayFormatter::try_new(array, &FormatOptions::default()) {
            Ok(formatter) if array.data_type().is_decimal() => {
                Cell::Decimal(formatter.value(row).to_string())
            }
            Ok(formatter) => Cell::Text(Cow::Owned(formatter.value(row).to_string())),
            Err(_) => Cell::Null,
        },
    }
}

fn text<'a>(value: &'a str, field: &Field) -> Cell<'a> {
    if field.metadata().contains_key(JSON_MARK) {
        Cell::Json(value)
    } else {
        Cell::Text(Cow::Borrowed(value))
    }
}

fn hex(bytes: &[u8]) -> Cell<'static> {
    Cell::Text(tidewire_text::hex(bytes).into())
}

fn nanoseconds(array: &dyn Array, unit: TimeUnit, row: usize) -> i128 {
    match unit {
        TimeUnit::Second => {
            i128::from(array.as_primitive::<TimestampSecondType>().value(row)) * 1_000_000_000
        }
        TimeUnit::Millisecond => {
            i128::from(array.as_primitive::<TimestampMillisecondType>().value(row)) * 1_000_000
        }
        TimeUnit::Microsecond => {
            i128::from(array.as_primitive::<TimestampMicrosecondType>().value(row)) * 1_000
        }
        TimeUnit::Nanosecond => {
            i128::from(array.as_primitive::<TimestampNanosecondType>().value(row))
        }
    }
}

fn list(values: &dyn Array, field: &Field) -> Cell<'static> {
    let items = (0..values.len()).map(|index| read(values, field, index).json()).collect();
    Cell::Nested(Value::Array(items))
}

fn object(array: &StructArray, row: usize) -> Value {
    let fields = array.fields().iter().zip(array.columns());
    Value::Object(
        fields
            .map(|(field, column)| (field.name().clone(), read(column.as_ref(), field, row).json()))
            .collect(),
    )
}
