//! Remote write: the series of a `prometheus.WriteRequest`.

use std::borrow::Cow;

use tidewire_table::{Kind, Value};

use super::non_finite::{self, NON_FINITE};
use crate::heads::HeadCache;
use crate::protobuf::wire::{Broken, Value as Plain, Wire, put_bytes};
use crate::protobuf::{Wrong, measurement, series_of};
use crate::report::TOO_OLD;
use crate::row_builder::RowBuilder;

const NAME_LABEL: &[u8] = b"__name__";

/// The Protobuf key of a label: its field number and wire type.
const LABEL_KEY: u8 = 1 << 3 | 2;

/// The field of all samples, padded for the fast comparison.
const VALUE_FIELD: &[u8; 16] = b"value\0\0\0\0\0\0\0\0\0\0\0";

/// Adds the samples of a series: the metric's name is their measurement, and labels are tags. An error includes the
/// number of rejected samples.
pub fn read(
    into: &mut RowBuilder<'_>,
    known: &HeadCache,
    message: &[u8],
) -> Result<(), (Wrong, u64)> {
    let all = |invalid| (invalid, samples(message));
    let mut wire = Wire::new(message);
    let first = match wire.next() {
        Ok(Some((1, Plain::Bytes(first)))) if message[0] == LABEL_KEY => label(first).ok(),
        _ => None,
    };
    let Some((NAME_LABEL, name)) = first else {
        let sorted = sort(message).map_err(all)?;
        return read(into, known, &sorted);
    };
    let end = wire.at;
    let mut invalid = None;
    let shape = into.shape(&message[..end], || {
        measurement(name).map_err(|why| invalid = Some(why)).ok().map(Cow::Borrowed)
    });
    let shape = shape.ok_or_else(|| all(invalid.unwrap_or_else(nameless)))?;
    let mut series = match into.expect(known, shape, &message[end..]) {
        Some((series, len)) if message.get(end + len) != Some(&LABEL_KEY) => {
            wire.at += len;
            Some(series)
        }
        _ => {
            while message.get(wire.at) == Some(&LABEL_KEY) {
                wire.next().map_err(|broken| all(broken.into()))?;
            }
            None
        }
    };
    let (mut rest, mut has_rows) = (wire, false);
    loop {
        match rest.next() {
            Ok(None) => break,
            Ok(Some((1, _))) => {
                let sorted = sort(message).map_err(all)?;
                return read(into, known, &sorted);
            }
            Ok(Some((2, Plain::Bytes(message)))) => {
                let is_row =
                    |(_, time): (f64, Option<i64>)| time.is_some_and(|it| it >= into.target.since);
                has_rows |= sample(message).is_ok_and(is_row);
            }
            Ok(Some(_)) => {}
            Err(broken) => return Err(all(broken.into())),
        }
    }
    if series.is_none() && has_rows {
        series = Some(series_of(into, known, shape, &message[end..wire.at]).map_err(all)?);
    }
    put(into, shape, series.filter(|_| has_rows), wire)
}

/// Adds samples one by one. Without a series none of them becomes a row.
fn put(
    into: &mut RowBuilder<'_>,
    shape: usize,
    series: Option<u32>,
    mut wire: Wire<'_>,
) -> Result<(), (Wrong, u64)> {
    let since = into.target.since;
    into.begin();
    let mut row = into.row(shape);
    let field = match row.expect(VALUE_FIELD) {
        Some((field, _)) => field,
        None => row.field(&VALUE_FIELD[..5], || Some("value".into())).unwrap_or(0),
    };
    let index = series.map(|series| (series, row.column(field, Kind::Float)));
    let (mut taken, mut refused, mut invalid) = (0, 0, None);
    while let Ok(Some(field)) = wire.next() {
        let reason = match field {
            (2, Plain::Bytes(message)) => match sample(message) {
                Ok((value, Some(time))) if time >= since => {
                    if let Some((series, column)) = index {
                        if value.is_finite() {
                            row.rows.set(column, Value::Float(value));
                        } else {
                            let name = NON_FINITE.as_bytes();
                            let field = row.field(name, || Some(NON_FINITE.into())).unwrap_or(0);
                            let column = row.column(field, Kind::Text);
                            row.rows.set(column, Value::Text(non_finite::name(value)));
                        }
                        row.rows.end(series, time);
                        taken += 1;
                    }
                    continue;
                }
                Ok((_, Some(_))) => TOO_OLD.to_owned(),
                Ok((_, None)) => "its time is beyond 64 bits of nanoseconds".to_owned(),
                Err(broken) => broken.to_string(),
            },
            (4, _) => "native histograms are not stored: let Prometheus send classic ones".into(),
            _ => continue,
        };
        refused += 1;
        invalid = invalid.or(Some(Wrong::new("", reason)));
    }
    into.count_rows(shape, taken);
    invalid.map_or(Ok(()), |invalid| Err((invalid, refused)))
}

/// Value and time, which is `None` if 64 bits of nanoseconds cannot hold it.
#[inline]
fn sample(message: &[u8]) -> Result<(f64, Option<i64>), Broken> {
    let (mut value, mut time, mut wire) = (0.0, 0, Wire::new(message));
    while let Some(field) = wire.next()? {
        match field {
            (1, Plain::Fixed64(bits)) => value = f64::from_bits(bits),
            (2, Plain::Varint(milliseconds)) => time = milliseconds as i64,
            (1 | 2, _) => return Err(Broken::Invalid),
            _ => {}
        }
    }
    Ok((value, time.checked_mul(1_000_000)))
}

/// How many samples a series has.
fn samples(message: &[u8]) -> u64 {
    let (mut count, mut wire) = (0, Wire::new(message));
    while let Ok(Some((field, _))) = wire.next() {
        count += u64::from(matches!(field, 2 | 4));
    }
    count
}

/// A label's name and its value.
fn label(message: &[u8]) -> Result<(&[u8], &[u8]), Broken> {
    let (mut name, mut value, mut wire) = (&b""[..], &b""[..], Wire::new(message));
    while let Some(field) = wire.next()? {
        match field {
            (1, Plain::Bytes(given)) => name = given,
            (2, Plain::Bytes(given)) => value = given,
            _ => {}
        }
    }
    Ok((name, value))
}

/// Reorders a series: the metric's name first, then the other labels.
#[cold]
fn sort(message: &[u8]) -> Result<Vec<u8>, Wrong> {
    let (mut name, mut labels, mut others) = (None, Vec::new(), Vec::new());
    let mut wire = Wire::new(message);
    loop {
        let start = wire.at;
        match wire.next()? {
            None => break,
            Some((1, Plain::Bytes(entry))) if label(entry)?.0 == NAME_LABEL => name = Some(entry),
            Some((1, Plain::Bytes(entry))) => put_bytes(&mut labels, 1, entry),
            Some((1, _)) => return Err(Wrong::new("", Broken::Invalid.to_string())),
            Some(_) => others.extend_from_slice(&message[start..wire.at]),
        }
    }
    let mut sorted = Vec::with_capacity(message.len());
    put_bytes(&mut sorted, 1, name.ok_or_else(nameless)?);
    [labels, others].iter().for_each(|part| sorted.extend_from_slice(part));
    Ok(sorted)
}

fn nameless() -> Wrong {
    Wrong::new("__name__", "expected a label with the metric's name")
}
