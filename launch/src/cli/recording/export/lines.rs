//! Encodes exported rows as InfluxDB's line protocol: `measurement,tag=a field=1.5 timestamp`.
//!
//! The format loses some things, and the encoder keeps track of them for the user. Decimals become
//! doubles, and InfluxDB merges *ties*: lines with the same series (set of tags) and time.

use std::collections::{BTreeSet, HashSet};
use std::io::{self, Write};

use tidewire_edge::base::output;
use tidewire_line::{FieldValue, Line, NANOSECONDS};
use tidewire_query::arrow::array::{Array, AsArray, RecordBatch};
use tidewire_query::arrow::datatypes::{
    DataType, Field, Float32Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type, Schema,
    TimeUnit, TimestampNanosecondType, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use tidewire_query::arrow::util::display::array_value_to_string;
use tidewire_store::Decimal;

use super::columns::{is_decimal, is_tag};

/// Writes the lines of one measurement, after a header that gives the unit of their timestamps.
pub struct LineEncoder {
    measurement: String,
    columns: Vec<(String, ColumnRole)>,
    ties: TieCounter,
    /// Decimal columns with a value that a double cannot hold.
    rounded: BTreeSet<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ColumnRole {
    Time,
    Tag,
    Field,
    Decimal,
}

impl ColumnRole {
    fn of(field: &Field) -> Self {
        let is_timestamp =
            matches!(field.data_type(), DataType::Timestamp(TimeUnit::Nanosecond, _));
        if is_timestamp && field.name() == "time" {
            Self::Time
        } else if is_tag(field) {
            Self::Tag
        } else if is_decimal(field) {
            Self::Decimal
        } else {
            Self::Field
        }
    }
}

/// Counts the lines with the series and time of an earlier one. It compares only within a run of
/// equal times, which is enough for rows that are sorted by time.
#[derive(Default)]
struct TieCounter {
    time: Option<i64>,
    /// The tags of all lines so far that have this time.
    series: HashSet<Vec<(String, String)>>,
    count: u64,
}

impl TieCounter {
    fn add(&mut self, line: &Line<'_>) {
        if self.time != line.timestamp {
            self.time = line.timestamp;
            self.series.clear();
        }
        let tags = line.tags.iter().map(|(name, tag)| (name.to_string(), tag.to_string()));
        let is_new = self.series.insert(tags.collect());
        if !is_new {
            self.count += 1;
        }
    }
}

impl LineEncoder {
    /// A writer for rows of this schema. The column `time` is the timestamp.
    pub fn new(measurement: &str, schema: &Schema, out: &mut dyn Write) -> io::Result<Self> {
        writeln!(out, "{NANOSECONDS}")?;
        let columns =
            schema.fields().iter().map(|field| (field.name().clone(), ColumnRole::of(field)));
        Ok(Self {
            measurement: measurement.to_owned(),
            columns: columns.collect(),
            ties: TieCounter::default(),
            rounded: BTreeSet::new(),
        })
    }

    /// Writes rows, and returns how many were skipped because they have no value or no time.
    pub fn write(&mut self, batch: &RecordBatch, out: &mut dyn Write) -> io::Result<u64> {
        let mut left_out = 0;
        for row in 0..batch.num_rows() {
            let measurement = self.measurement.as_str().into();
            let mut line =
                Line { measurement, tags: Vec::new(), fields: Vec::new(), timestamp: None };
            for ((column, role), array) in self.columns.iter().zip(batch.columns()) {
                if array.is_null(row) {
                    continue;
                }
                let name = column.as_str().into();
                match role {
                    ColumnRole::Time => {
                        let times = array.as_primitive::<TimestampNanosecondType>();
                        line.timestamp = Some(times.value(row));
                    }
                    ColumnRole::Tag => {
                        let text = array_value_to_string(array, row).map_err(io::Error::other)?;
                        if !text.is_empty() {
                            line.tags.push((name, text.into()));
                        }
                    }
                    ColumnRole::Decimal => {
                        let text = array_value_to_string(array, row).map_err(io::Error::other)?;
                        let number: f64 = text.parse().map_err(io::Error::other)?;
                        if !is_exact(number, &text) && !self.rounded.contains(column) {
                            self.rounded.insert(column.clone());
                        }
                        line.fields.push((name, FieldValue::Float(number)));
                    }
                    ColumnRole::Field => {
                        if let Some(value) = field_value(array.as_ref(), row) {
                            line.fields.push((name, value));
                        }
                    }
                }
            }

            if line.timestamp.is_none() || line.fields.is_empty() {
                left_out += 1;
                continue;
            }
            writeln!(out, "{line}")?;
            self.ties.add(&line);
        }
        Ok(left_out)
    }

    /// What a reader of the lines does not get back.
    pub fn notes(&self) -> Vec<String> {
        let rounded = self.rounded.iter().map(|name| {
            format!(
                "line protocol has no decimals: `{name}` is rounded to doubles; all other \
                 formats of rows keep its digits"
            )
        });
        let ties = (self.ties.count > 0).then(|| {
            format!(
                "{} with the series and time of another: InfluxDB merges such lines; to import \
                 them again say --events",
                output::number(self.ties.count, "row")
            )
        });
        rounded.chain(ties).collect()
    }
}

/// Whether the shortest text of a double has the value of a decimal.
fn is_exact(number: f64, decimal: &str) -> bool {
    let both = Decimal::parse(decimal).zip(Decimal::parse(&number.to_string()));
    both.is_some_and(|(decimal, double)| double.with_scale(decimal.scale) == Some(decimal))
}

/// A value as a field; `None` if there is no way to write it.
fn field_value(array: &dyn Array, row: usize) -> Option<FieldValue<'_>> {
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
    match value {
        // Line protocol has neither NaN nor infinity.
        FieldValue::Float(number) if !number.is_finite() => None,
        value => Some(value),
    }
}
