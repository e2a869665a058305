//! Decodes a `Point` of `points.proto` into one row.
//!
//! Most encoders write a message in the order of its field numbers. So the *head* (measurement and
//! tags) comes first, and can be looked up in the series cache without decoding it. The *body*
//! (fields and time) follows. A point in any other order is rewritten into this one, and read
//! again.

use std::borrow::Cow;

use super::error::Wrong;
use super::fields::FieldDecoder;
use super::head::{decode_measurement, resolve_series};
use super::schema::point::{FIELD, MEASUREMENT, TAG, TIME};
use super::wire::{Broken, DELIMITED, FIXED64, Wire, WireValue, put_bytes, short_key};
use crate::heads::HeadCache;
use crate::row_builder::RowBuilder;

// Each member of a point normally begins with one of these bytes.
const MEASUREMENT_KEY: u8 = short_key(MEASUREMENT, DELIMITED);
const TAG_KEY: u8 = short_key(TAG, DELIMITED);
const FIELD_KEY: u8 = short_key(FIELD, DELIMITED);
const TIME_KEY: u8 = short_key(TIME, FIXED64);

/// The length of the time with its key.
const TIME_BYTES: usize = 1 + size_of::<i64>();

enum PointTags<'m> {
    /// The tags are those of the series that was predicted to come next.
    Predicted(u32),
    /// The encoded tags. They are resolved last, so that an invalid point creates no series.
    Written(&'m [u8]),
}

enum PointBody {
    Complete {
        time: Option<i64>,
    },
    /// A measurement or a tag follows the head.
    OutOfOrder,
}

/// Adds a point, or leaves none of its values behind. `scratch` is reused for reordering.
pub fn read(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    scratch: &mut Vec<u8>,
    message: &[u8],
) -> Result<(), Wrong> {
    builder.begin_point();
    if message.first() != Some(&MEASUREMENT_KEY) {
        return read_reordered(builder, cache, scratch, message);
    }

    let mut wire = Wire { bytes: message, offset: 1 };
    let name = wire.delimited()?;
    let written = &message[..wire.offset];
    let shape = builder.resolve_shape(written, || decode_measurement(name).map(Cow::Borrowed))?;
    let tags = read_tags(builder, cache, shape, &mut wire)?;

    let mut fields = FieldDecoder::new(builder.row(shape));
    let body = read_body(&mut fields, wire);
    let FieldDecoder { value_count, non_finite_count, .. } = fields;
    let time = match body {
        Ok(PointBody::Complete { time }) => time.unwrap_or_else(|| builder.now()),
        Ok(PointBody::OutOfOrder) => {
            builder.roll_back(shape);
            return read_reordered(builder, cache, scratch, message);
        }
        Err(error) => {
            builder.roll_back(shape);
            return Err(error);
        }
    };

    if time < builder.target.since {
        builder.roll_back(shape);
        return Err(Wrong::too_old());
    }
    if value_count == 0 {
        if non_finite_count == 0 {
            return Err(Wrong::new("fields", "expected at least one field with a value"));
        }
        builder.report.left_out += 1;
        return Ok(());
    }

    if let Err(refusal) = builder.admit_fields(shape) {
        builder.roll_back(shape);
        return Err(Wrong::new("fields", refusal.to_string()));
    }
    let series = match tags {
        PointTags::Predicted(series) => series,
        PointTags::Written(entries) => match resolve_series(builder, cache, shape, entries) {
            Ok(series) => series,
            Err(error) => {
                builder.roll_back(shape);
                return Err(error);
            }
        },
    };
    builder.end_point(shape, series, time);
    Ok(())
}

/// Skips the tags that follow the measurement `shape`.
#[inline(always)]
fn read_tags<'m>(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    shape: usize,
    wire: &mut Wire<'m>,
) -> Result<PointTags<'m>, Broken> {
    let start = wire.offset;
    // The predicted tags may be only the first of this point's, so the head must end after them.
    if let Some((series, len)) = builder.predict_series(cache, shape, wire.rest())
        && !matches!(wire.bytes.get(start + len), Some(&(MEASUREMENT_KEY | TAG_KEY)))
    {
        wire.offset += len;
        return Ok(PointTags::Predicted(series));
    }

    while wire.bytes.get(wire.offset) == Some(&TAG_KEY) {
        wire.next()?;
    }
    Ok(PointTags::Written(&wire.bytes[start..wire.offset]))
}

#[inline]
fn read_body(fields: &mut FieldDecoder<'_>, mut wire: Wire<'_>) -> Result<PointBody, Wrong> {
    let mut time = None;
    loop {
        // A shortcut for the usual body: fields whose key and length take a byte each, then the
        // time.
        while let Some([FIELD_KEY, len @ ..0x80]) = wire.rest().first_chunk() {
            let start = wire.offset + 2;
            let end = start + usize::from(*len);
            fields.add_entry(wire.bytes.get(start..end).ok_or(Broken::Short(end))?)?;
            wire.offset = end;
        }
        if let Some([TIME_KEY, time_bytes @ ..]) = wire.rest().first_chunk::<TIME_BYTES>() {
            time = Some(i64::from_le_bytes(*time_bytes));
            wire.offset += TIME_BYTES;
        }

        let Some(member) = wire.next()? else { return Ok(PointBody::Complete { time }) };
        match member {
            (FIELD, WireValue::Bytes(entry)) => fields.add_entry(entry)?,
            (TIME, WireValue::Fixed64(bits)) => time = Some(bits as i64),
            (MEASUREMENT | TAG, WireValue::Bytes(_)) => return Ok(PointBody::OutOfOrder),
            (MEASUREMENT, _) => return Err(Wrong::wire_type("measurement")),
            (TAG, _) => return Err(Wrong::wire_type("tags")),
            (FIELD, _) => return Err(Wrong::wire_type("fields")),
            (TIME, _) => return Err(Wrong::wire_type("time")),
            _ => {}
        }
    }
}

/// Reads a point again with its head at the beginning. That copy is in order, so [`read`] recurses
/// only once.
#[cold]
fn read_reordered(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    scratch: &mut Vec<u8>,
    message: &[u8],
) -> Result<(), Wrong> {
    let mut measurement = None;
    let mut tags = Vec::new();
    let mut body = Vec::new();
    let mut wire = Wire::new(message);
    loop {
        let start = wire.offset;
        let Some(member) = wire.next()? else { break };
        match member {
            (MEASUREMENT, WireValue::Bytes(name)) => measurement = Some(name),
            (TAG, WireValue::Bytes(entry)) => put_bytes(&mut tags, TAG, entry),
            _ => body.extend_from_slice(&message[start..wire.offset]),
        }
    }
    let measurement = measurement.ok_or_else(|| Wrong::new("measurement", "expected a name"))?;

    scratch.clear();
    put_bytes(scratch, MEASUREMENT, measurement);
    scratch.extend_from_slice(&tags);
    scratch.extend_from_slice(&body);
    read(builder, cache, &mut Vec::new(), scratch)
}
