//! Rows as line protocol.

use std::io::{self, Write};

use tidewire_line::{FieldValue, Line, NANOSECONDS};
use tidewire_query::arrow::array::{Array, AsArray, RecordBatch};
use tidewire_query::arrow::datatypes::{
    DataType, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, Schema,
    TimeUnit, TimestampNanosecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use tidewire_query::arrow::util::display::array_value_to_string;

use super::rows::is_tag;

/// Writes the lines of one measurement, after a header that gives the unit of their timestamps.
pub struct Lines {
    measurement: String,
    columns: Vec<(String, Role)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    Time,
    Tag,
    Field,
}

impl Lines {
    /// A writer for rows of this schema. The column `time` is the timestamp.
    pub fn new(measurement: &str, schema: &Schema, out: &mut dyn Write) -> io::Result<Self> {
        writeln!(out, "{NANOSECONDS}")?;
        let columns = schema.fields().iter().map(|field| {
            let role = match field.data_type() {
                DataType::Timestamp(TimeUnit::Nanosecond, _) if field.name() == "time" => {
                    Role::Time
                }
                _ if is_tag(field) => Role::Tag,
                _ => Role::Field,
            };
            (field.name().clone(), role)
        });
        Ok(Self { measurement: measurement.to_owned(), columns: columns.collect() })
    }

    /// Writes rows, and returns how many were skipped because they have no value or no time.
    pub fn write(&self, batch: &RecordBatch, out: &mut dyn Write) -> io::Result<u64> {
        let mut left_out = 0;
        for row in 0..batch.num_rows() {
            let measurement = self.measurement.as_str().into();
            let mut line =
                Line { measurement, tags: Vec::new(), fields: Vec::new(), timestamp: None };
            for ((name, role), array) in self.columns.iter().zip(batch.columns()) {
                let name = name.as_str().into();
                match role {
                    _ if array.is_null(row) => {}
                    Role::Time => {
                        let times = array.as_primitive::<TimestampNanosecondType>();
                        line.timestamp = Some(times.value(row));
                    }
                    Role::Tag => {
                        let text = array_value_to_string(array, row).map_err(io::Error::other)?;
                        if !text.is_empty() {
                            line.tags.push((name, text.into()));
                        }
                    }
                    Role::Field => {
                        line.fields.extend(value(array.as_ref(), row).map(|value| (name, value)));
                    }
                }
            }
            match line.timestamp.is_some() && !line.fields.is_empty() {
                true => writeln!(out, "{line}")?,
                false => left_out += 1,
            }
        }
        Ok(left_out)
    }
}

/// A value as a field; `None` if there is no way to write it.
fn value(array: &dyn Array, row: usize) -> Option<FieldValue<'_>> {
    macro_rules! number {
        ($type:ty, $kind:ident) => {
            FieldValue::$kind(array.as_primitive::<$type>().value(row).into())
        };
    }
    let value = match array.data_type() {
        DataType::Float32 => number!(Float32Type, Float),
        DataType::Float64 => number!(Float64Type, Float),
        DataType::Int8 => number!(Int8Type, Integer),
        DataType::Int16 => number!(Int16Type, Integer),
        DataType::Int32 => number!(Int32Type, Integer),
        DataType::Int64 => number!(Int64Type, Integer),
        DataType::UInt8 => number!(UInt8Type, Unsigned),
        DataType::UInt16 => number!(UInt16Type, Unsigned),
        DataType::UInt32 => number!(UInt32Type, Unsigned),
        DataType::UInt64 => number!(UInt64Type, Unsigned),
        DataType::Boolean => FieldValue::Boolean(array.as_boolean().value(row)),
        DataType::Utf8 => FieldValue::String(array.as_string::<i32>().value(row).into()),
        _ => FieldValue::String(array_value_to_string(array, row).ok()?.into()),
    };
    let is_number =
        |value: &FieldValue<'_>| !matches!(value, FieldValue::Float(v) if !v.is_finite());
    Some(value).filter(is_number)
}
