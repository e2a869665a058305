//! Prometheus remote write: turns one series of a `prometheus.WriteRequest` into rows.
//!
//! The metric's name is the measurement, the other labels are tags, and each sample is a row with
//! the field `value`. Usually a series has the name first, then the other labels, then the samples.
//! In that order its labels can be looked up in the series cache without decoding them, so a series
//! in any other order is rewritten and read again.

use std::borrow::Cow;

use tidewire_table::{Kind, Value};

use super::non_finite::{self, NON_FINITE};
use super::schema::time_series::{HISTOGRAM, LABEL, SAMPLE};
use super::schema::{label, sample};
use crate::heads::HeadCache;
use crate::protobuf::error::{RejectedRows, Wrong};
use crate::protobuf::head::{decode_measurement, resolve_series};
use crate::protobuf::wire::{Broken, DELIMITED, Wire, WireValue, put_bytes, short_key};
use crate::report::TOO_OLD;
use crate::row::RowWriter;
use crate::row_builder::RowBuilder;

const NAME_LABEL: &[u8] = b"__name__";

/// An encoded label normally begins with this byte.
const LABEL_KEY: u8 = short_key(LABEL, DELIMITED);

const VALUE_FIELD: &str = "value";

/// Predicted field names are compared eight bytes at a time, which needs padding.
const PADDED_VALUE_FIELD: &[u8; 16] = b"value\0\0\0\0\0\0\0\0\0\0\0";

const NANOSECONDS_PER_MILLISECOND: i64 = 1_000_000;

struct Label<'m> {
    name: &'m [u8],
    value: &'m [u8],
}

struct MetricSample {
    value: f64,
    /// Nanoseconds since the Unix epoch.
    time: i64,
}

/// Why a sample does not become a row.
#[derive(Debug, thiserror::Error)]
enum SampleError {
    #[error("{0}")]
    Malformed(Broken),
    #[error("its time is beyond 64 bits of nanoseconds")]
    TimeOverflow,
    #[error("{TOO_OLD}")]
    TooOld,
    #[error("native histograms are not stored: let Prometheus send classic ones")]
    Histogram,
}

/// What follows the leading labels of a series.
enum SeriesBody {
    /// At least one sample will become a row.
    HasRows,
    NoRows,
    /// There are more labels.
    OutOfOrder,
}

/// Adds the samples of a series. After an error, its other samples may still have been added.
pub fn read(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    message: &[u8],
) -> Result<(), RejectedRows> {
    let mut wire = Wire::new(message);
    let Some(metric_name) = read_metric_name(&mut wire) else {
        return read_reordered(builder, cache, message);
    };
    let tags_start = wire.offset;
    let decode_name = || decode_measurement(metric_name).map(Cow::Borrowed);
    let shape = builder
        .resolve_shape(&message[..tags_start], decode_name)
        .map_err(|error| reject_all(message, error))?;

    let predicted_series = skip_labels(builder, cache, shape, &mut wire)
        .map_err(|error| reject_all(message, error))?;
    let tags = &message[tags_start..wire.offset];

    // The body is scanned first, so that no series is created without rows.
    let body = scan_body(wire, builder.target.since).map_err(|error| reject_all(message, error))?;
    let series = match body {
        SeriesBody::OutOfOrder => return read_reordered(builder, cache, message),
        SeriesBody::NoRows => None,
        SeriesBody::HasRows if predicted_series.is_some() => predicted_series,
        SeriesBody::HasRows => {
            let resolved = resolve_series(builder, cache, shape, tags);
            Some(resolved.map_err(|error| reject_all(message, error))?)
        }
    };
    add_samples(builder, shape, series, wire)
}

/// Reads the first field of a series, and returns the metric's name if it is there.
#[inline]
fn read_metric_name<'m>(wire: &mut Wire<'m>) -> Option<&'m [u8]> {
    if wire.bytes.first() != Some(&LABEL_KEY) {
        return None;
    }
    let Ok(Some((_, WireValue::Bytes(message)))) = wire.next() else { return None };
    let label = decode_label(message).ok()?;
    (label.name == NAME_LABEL).then_some(label.value)
}

/// Skips consecutive labels. Returns their series, if it is the one that was predicted to come
/// next.
#[inline]
fn skip_labels(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    shape: usize,
    wire: &mut Wire<'_>,
) -> Result<Option<u32>, Broken> {
    // The predicted labels may be only the first of this series', so no label may follow them.
    if let Some((series, len)) = builder.predict_series(cache, shape, wire.rest())
        && wire.bytes.get(wire.offset + len) != Some(&LABEL_KEY)
    {
        wire.offset += len;
        return Ok(Some(series));
    }

    while wire.bytes.get(wire.offset) == Some(&LABEL_KEY) {
        wire.next()?;
    }
    Ok(None)
}

#[inline]
fn scan_body(mut wire: Wire<'_>, since: i64) -> Result<SeriesBody, Broken> {
    let mut has_rows = false;
    while let Some(field) = wire.next()? {
        match field {
            (LABEL, _) => return Ok(SeriesBody::OutOfOrder),
            (SAMPLE, WireValue::Bytes(message)) => {
                has_rows |= decode_sample(message, since).is_ok()
            }
            _ => {}
        }
    }
    Ok(if has_rows { SeriesBody::HasRows } else { SeriesBody::NoRows })
}

/// Adds the valid samples to the measurement `shape`, and counts the others under the first error.
/// `series` is `None` if no sample is valid.
fn add_samples(
    builder: &mut RowBuilder<'_>,
    shape: usize,
    series: Option<u32>,
    mut wire: Wire<'_>,
) -> Result<(), RejectedRows> {
    let since = builder.target.since;
    builder.begin_point();
    let mut row = builder.row(shape);
    let value_field = match row.predict_field(PADDED_VALUE_FIELD) {
        Some((field, _)) => field,
        None => row.field_named(VALUE_FIELD.as_bytes(), VALUE_FIELD),
    };
    // The column is only created if there will be rows.
    let destination = series.map(|series| (series, row.column(value_field, Kind::Float)));

    let mut taken = 0;
    let mut refused = 0;
    let mut first_error = None;
    while let Ok(Some(field)) = wire.next() {
        let decoded = match field {
            (SAMPLE, WireValue::Bytes(message)) => decode_sample(message, since),
            (HISTOGRAM, _) => Err(SampleError::Histogram),
            _ => continue,
        };
        match decoded {
            Ok(sample) => {
                let Some((series, value_column)) = destination else { continue };
                set_value(&mut row, value_column, sample.value);
                row.rows.end(series, sample.time);
                taken += 1;
            }
            Err(error) => {
                refused += 1;
                first_error.get_or_insert(error);
            }
        }
    }

    builder.count_rows(shape, taken);
    match first_error {
        None => Ok(()),
        Some(error) => {
            Err(RejectedRows { error: Wrong::new("", error.to_string()), row_count: refused })
        }
    }
}

/// Stores a sample's value. NaN and infinity go to a field of their own, where they spoil no sums.
#[inline]
fn set_value(row: &mut RowWriter<'_>, value_column: usize, value: f64) {
    if value.is_finite() {
        row.rows.set(value_column, Value::Float(value));
    } else {
        let field = row.field_named(NON_FINITE.as_bytes(), NON_FINITE);
        let column = row.column(field, Kind::Text);
        row.rows.set(column, Value::Text(non_finite::name(value)));
    }
}

/// Decodes a sample, whose time must not be before `since`.
#[inline]
fn decode_sample(message: &[u8], since: i64) -> Result<MetricSample, SampleError> {
    let mut value = 0.0;
    let mut time_ms = 0;
    let mut wire = Wire::new(message);
    while let Some(field) = wire.next().map_err(SampleError::Malformed)? {
        match field {
            (sample::VALUE, WireValue::Fixed64(bits)) => value = f64::from_bits(bits),
            (sample::TIME_MS, WireValue::Varint(number)) => time_ms = number as i64,
            (sample::VALUE | sample::TIME_MS, _) => {
                return Err(SampleError::Malformed(Broken::Invalid));
            }
            _ => {}
        }
    }

    let time = time_ms.checked_mul(NANOSECONDS_PER_MILLISECOND).ok_or(SampleError::TimeOverflow)?;
    if time < since {
        return Err(SampleError::TooOld);
    }
    Ok(MetricSample { value, time })
}

fn decode_label(message: &[u8]) -> Result<Label<'_>, Broken> {
    let mut label = Label { name: b"", value: b"" };
    let mut wire = Wire::new(message);
    while let Some(field) = wire.next()? {
        match field {
            (label::NAME, WireValue::Bytes(name)) => label.name = name,
            (label::VALUE, WireValue::Bytes(value)) => label.value = value,
            _ => {}
        }
    }
    Ok(label)
}

/// Rejects all samples of the series `message`, as far as they can be counted.
fn reject_all(message: &[u8], error: impl Into<Wrong>) -> RejectedRows {
    let mut row_count = 0;
    let mut wire = Wire::new(message);
    while let Ok(Some((field, _))) = wire.next() {
        if matches!(field, SAMPLE | HISTOGRAM) {
            row_count += 1;
        }
    }
    RejectedRows { error: error.into(), row_count }
}

/// Reads a copy of the series that is in the usual order, so [`read`] recurses only once.
#[cold]
fn read_reordered(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    message: &[u8],
) -> Result<(), RejectedRows> {
    let reordered = reorder(message).map_err(|error| reject_all(message, error))?;
    read(builder, cache, &reordered)
}

/// Puts the metric's name first, then the other labels, then the rest.
fn reorder(message: &[u8]) -> Result<Vec<u8>, Wrong> {
    let mut name_label = None;
    let mut other_labels = Vec::new();
    let mut body = Vec::new();
    let mut wire = Wire::new(message);
    loop {
        let start = wire.offset;
        let Some(field) = wire.next()? else { break };
        match field {
            (LABEL, WireValue::Bytes(label)) if decode_label(label)?.name == NAME_LABEL => {
                name_label = Some(label)
            }
            (LABEL, WireValue::Bytes(label)) => put_bytes(&mut other_labels, LABEL, label),
            (LABEL, _) => return Err(Broken::Invalid.into()),
            _ => body.extend_from_slice(&message[start..wire.offset]),
        }
    }
    let Some(name_label) = name_label else {
        return Err(Wrong::new("__name__", "expected a label with the metric's name"));
    };

    let mut reordered = Vec::with_capacity(message.len());
    put_bytes(&mut reordered, LABEL, name_label);
    reordered.extend_from_slice(&other_labels);
    reordered.extend_from_slice(&body);
    Ok(reordered)
}
