//! Decodes a `Point`: one row.

use std::borrow::Cow;

use tidewire_table::{MAX_TAGS, Value};

use super::wire::{Broken, Value as Plain, Wire, put_bytes};
use super::{Wrong, finite, measurement, tags, text};
use crate::heads::HeadCache;
use crate::row_builder::{Row, RowBuilder, check};

/// Protobuf keys (field number and wire type) of the parts of a point.
const MEASUREMENT: u8 = 1 << 3 | 2;
const TAG: u8 = 2 << 3 | 2;
const FIELD: u8 = 3 << 3 | 2;

/// Keys of the time, of the name and the value of a map entry, and of a float in that value.
const TIME: u8 = 4 << 3 | 1;
const NAME: u8 = 1 << 3 | 2;
const VALUE: u8 = 2 << 3 | 2;
const DOUBLE: u8 = 1 << 3 | 1;

struct Values<'i> {
    row: Row<'i>,
    count: usize,
    /// Values that are NaN or infinite.
    left_out: usize,
}

/// Adds a point. Most encoders write fields in the order of their numbers; others are first reordered into `ordered`.
pub fn read(
    into: &mut RowBuilder<'_>,
    known: &HeadCache,
    ordered: &mut Vec<u8>,
    message: &[u8],
) -> Result<(), Wrong> {
    into.begin();
    let mut wire = Wire::new(message);
    if message.first() != Some(&MEASUREMENT) {
        return sort(into, known, ordered, message);
    }
    wire.at = 1;
    let name = wire.delimited()?;
    let mut invalid = None;
    let shape = into.shape(&message[..wire.at], || {
        measurement(name).map_err(|why| invalid = Some(why)).ok().map(Cow::Borrowed)
    });
    let Some(shape) = shape else {
        return Err(invalid.unwrap_or_else(|| Wrong::kind("measurement")));
    };
    let is_head = |at: usize| matches!(message.get(at), Some(&(MEASUREMENT | TAG)));
    let (expected, tags) = match into.expect(known, shape, &message[wire.at..]) {
        Some((series, len)) if !is_head(wire.at + len) => {
            wire.at += len;
            (Some(series), &[][..])
        }
        _ => {
            let start = wire.at;
            while message.get(wire.at) == Some(&TAG) {
                wire.next()?;
            }
            (None, &message[start..wire.at])
        }
    };
    let mut values = Values { row: into.row(shape), count: 0, left_out: 0 };
    let read = rest(&mut values, wire);
    let Values { count, left_out, .. } = values;
    let time = match read {
        Ok(Some(time)) => time.unwrap_or_else(|| into.now()),
        Ok(None) => {
            into.undo(shape);
            return sort(into, known, ordered, message);
        }
        Err(invalid) => {
            into.undo(shape);
            return Err(invalid);
        }
    };
    if time < into.target.since {
        into.undo(shape);
        return Err(Wrong::old());
    }
    match (count, left_out) {
        (0, 0) => return Err(Wrong::new("fields", "expected at least one field with a value")),
        (0, _) => {
            into.report.left_out += 1;
            return Ok(());
        }
        _ => {}
    }
    let series = match expected {
        Some(series) => series,
        None => series(into, known, shape, tags).inspect_err(|_| into.undo(shape))?,
    };
    into.end(shape, series, time);
    Ok(())
}

pub fn series(
    into: &mut RowBuilder<'_>,
    known: &HeadCache,
    shape: usize,
    entries: &[u8],
) -> Result<u32, Wrong> {
    if !entries.is_empty()
        && let Some(series) = into.find(known, shape, entries)
    {
        return Ok(series);
    }
    // Go encodes maps in a different order each time.
    let ordered = in_order(entries).filter(|ordered| ordered != entries);
    if let Some(series) = ordered.as_ref().and_then(|tags| into.find(known, shape, tags)) {
        return Ok(series);
    }
    let mut invalid = None;
    let read = || tags(entries).map_err(|why| invalid = Some(why)).ok();
    let series = into.series(known, shape, entries, read).ok_or_else(|| {
        let reason = || format!("at most {MAX_TAGS} different tags in all points of a measurement");
        invalid.unwrap_or_else(|| Wrong::new("tags", reason()))
    })?;
    if let Some(ordered) = ordered {
        into.add_ordered(shape, &ordered, series);
    }
    Ok(series)
}

/// The same tags sorted by name. `None` if a name is duplicated or encoded unusually.
fn in_order(entries: &[u8]) -> Option<Vec<u8>> {
    let (mut tags, mut wire) = (Vec::with_capacity(16), Wire::new(entries));
    while wire.at < entries.len() {
        let start = wire.at;
        let (_, Plain::Bytes(entry)) = wire.next().ok()?? else { return None };
        let name = name(entry)?;
        let mut value = Wire { bytes: entry, at: name.len() };
        let (2, _) = value.next().ok()?? else { return None };
        if value.at < entry.len() {
            return None;
        }
        tags.push((name, &entries[start..wire.at]));
    }
    tags.sort_unstable();
    let is_once = tags.windows(2).all(|pair| pair[0].0 != pair[1].0);
    is_once.then(|| tags.iter().flat_map(|(_, tag)| *tag).copied().collect())
}

/// The name that a map entry begins with, including its length, if that is short.
#[inline]
fn name(entry: &[u8]) -> Option<&[u8]> {
    match entry {
        [NAME, len @ ..0x80, ..] => entry.get(..2 + usize::from(*len)),
        _ => None,
    }
}

/// Reads the fields, and returns the time. `None` if measurement or tags are among them.
#[inline]
fn rest(values: &mut Values<'_>, mut wire: Wire<'_>) -> Result<Option<Option<i64>>, Wrong> {
    let mut time = None;
    loop {
        // Usually they are short, and in this order.
        while let Some([FIELD, len @ ..0x80]) = wire.bytes[wire.at..].first_chunk() {
            let start = wire.at + 2;
            let end = start + usize::from(*len);
            values.take(wire.bytes.get(start..end).ok_or(Broken::Short(end))?)?;
            wire.at = end;
        }
        if let Some([TIME, given @ ..]) = wire.bytes[wire.at..].first_chunk::<9>() {
            time = Some(i64::from_le_bytes(*given));
            wire.at += 9;
        }
        let Some(field) = wire.next()? else { break };
        match field {
            (3, Plain::Bytes(entry)) => values.take(entry)?,
            (4, Plain::Fixed64(given)) => time = Some(given as i64),
            (1 | 2, Plain::Bytes(_)) => return Ok(None),
            (1, _) => return Err(Wrong::kind("measurement")),
            (2, _) => return Err(Wrong::kind("tags")),
            (3, _) => return Err(Wrong::kind("fields")),
            (4, _) => return Err(Wrong::kind("time")),
            _ => {}
        }
    }
    Ok(Some(time))
}

impl Values<'_> {
    /// Adds an entry of the map of fields.
    #[inline]
    fn take(&mut self, entry: &[u8]) -> Result<(), Wrong> {
        let mut wire = Wire::new(entry);
        let find = |row: &mut Row<'_>| {
            let name = name(entry)?;
            row.find(name).map(|index| (index, name.len()))
        };
        if let Some((index, len)) = self.row.expect(entry).or_else(|| find(&mut self.row)) {
            // Its name is predicted, and usually only the value follows.
            if let [VALUE, 9, DOUBLE, value @ ..] = &entry[len..]
                && let Ok(value) = <[u8; 8]>::try_from(value)
                && self.row.is_new(index)
            {
                match finite(f64::from_le_bytes(value)) {
                    Some(value) => {
                        self.row.set(index, value);
                        self.count += 1;
                    }
                    None => self.left_out += 1,
                }
                return Ok(());
            }
            wire.at = len;
            if let Some((2, Plain::Bytes(value))) = wire.next()?
                && wire.at == entry.len()
            {
                return self.put(index, value);
            }
            wire.at = 0;
        }
        let (mut name, mut value) = (&b""[..], &b""[..]);
        while let Some((field, given)) = wire.next()? {
            match (field, given) {
                (1, Plain::Bytes(given)) => name = given,
                (2, Plain::Bytes(given)) => value = given,
                (1 | 2, _) => return Err(Wrong::kind("fields")),
                _ => {}
            }
        }
        // The written form that the fast path compares.
        let mut written = Vec::new();
        put_bytes(&mut written, 1, name);
        let mut invalid = None;
        let index = self.row.field(&written, || {
            let name = text(Plain::Bytes(name), "fields").and_then(|name| {
                check(name).map_err(|why| Wrong::name("fields", name, why)).map(|()| name)
            });
            name.map_err(|why| invalid = Some(why)).ok().map(Cow::Borrowed)
        });
        match index {
            Some(index) => self.put(index, value),
            None => Err(invalid.unwrap_or_else(|| Wrong::kind("fields"))),
        }
    }

    /// Sets a field, replacing an earlier value.
    #[inline]
    fn put(&mut self, index: usize, message: &[u8]) -> Result<(), Wrong> {
        let mut value = None;
        let mut wire = Wire::new(message);
        while let Some(field) = wire.next()? {
            value = Some(match field {
                (1, Plain::Fixed64(bits)) => finite(f64::from_bits(bits)),
                (2, Plain::Varint(number)) => Some(Value::Integer(number as i64)),
                (3, Plain::Varint(number)) => Some(Value::Unsigned(number)),
                (4, given @ Plain::Bytes(_)) => {
                    let member = || format!("fields.{}", self.row.name(index));
                    let text = text(given, "").map_err(|why| Wrong::new(member(), why.reason))?;
                    Some(Value::Text(text))
                }
                (5, Plain::Varint(number)) => Some(Value::Boolean(number != 0)),
                (1..=5, _) => {
                    return Err(Wrong::kind(&format!("fields.{}", self.row.name(index))));
                }
                _ => continue,
            });
        }
        if !self.row.is_new(index) {
            self.row.clear(index);
        }
        match value {
            Some(Some(value)) => {
                self.row.set(index, value);
                self.count += 1;
            }
            Some(None) => self.left_out += 1,
            None => {}
        }
        Ok(())
    }
}

/// Reads a point again with its measurement and tags at the beginning.
#[cold]
fn sort(
    into: &mut RowBuilder<'_>,
    known: &HeadCache,
    ordered: &mut Vec<u8>,
    message: &[u8],
) -> Result<(), Wrong> {
    let (mut name, mut tags, mut others) = (None, Vec::new(), Vec::new());
    let mut wire = Wire::new(message);
    loop {
        let start = wire.at;
        let Some(field) = wire.next()? else { break };
        match field {
            (1, Plain::Bytes(given)) => name = Some(given),
            (2, Plain::Bytes(entry)) => put_bytes(&mut tags, 2, entry),
            _ => others.extend_from_slice(&message[start..wire.at]),
        }
    }
    let name = name.ok_or_else(|| Wrong::new("measurement", "expected a name"))?;
    let mut sorted = std::mem::take(ordered);
    sorted.clear();
    put_bytes(&mut sorted, 1, name);
    [tags, others].iter().for_each(|part| sorted.extend_from_slice(part));
    let read = read(into, known, ordered, &sorted);
    *ordered = sorted;
    read
}
