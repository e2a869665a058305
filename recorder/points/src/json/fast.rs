//! The fast path of JSON: a point goes straight from the text into columns, without a tree of
//! values.
//!
//! A point is an object with the members `measurement`, `tags`, `fields`, `value` and `timestamp`,
//! in any order. Names and tags are looked up as they are *written*, with quotes and escapes. A
//! *shape* is the row builder's index for a measurement. At anything invalid, incomplete or unusual
//! the functions here give up, mostly with `None`, and the slow path in `point` takes over.

use tidewire_table::Value;

use super::cursor::{JsonCursor, unescape};
use super::point::parse_tags;
use super::time;
use crate::heads::HeadCache;
use crate::number;
use crate::row::RowWriter;
use crate::row_builder::{NeedsSlowPath, RowBuilder, check_column_name, is_valid_measurement};
use crate::timestamp::Clock;

/// The members of a point, each with a bit of its own.
#[derive(Clone, Copy)]
enum PointMember {
    Measurement = 1,
    Tags = 2,
    Fields = 4,
    Value = 8,
    Timestamp = 16,
}

enum PointTags<'t> {
    /// The tags are those of the series that was predicted to come next.
    Predicted(u32),
    /// The text of the tags. It is resolved last, so that an invalid point creates no series.
    Written(&'t [u8]),
}

/// Why an attempt at a point has failed.
enum AttemptError {
    SlowPath,
    /// The values preceded the measurement, and went to the rows of another one.
    WrongMeasurement,
}

impl From<NeedsSlowPath> for AttemptError {
    fn from(_: NeedsSlowPath) -> Self {
        Self::SlowPath
    }
}

/// Adds the point at the cursor and returns its end. Returns `None`, with nothing added, if it
/// needs the slow path.
pub fn read_point(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    point: JsonCursor<'_>,
) -> Option<usize> {
    match attempt(builder, cache, point) {
        Ok(end) => Some(end),
        Err(AttemptError::SlowPath) => None,
        // The first attempt has resolved the right measurement, so the second guesses it.
        Err(AttemptError::WrongMeasurement) => attempt(builder, cache, point).ok(),
    }
}

/// Adds a point, or rolls back its values.
fn attempt(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    point: JsonCursor<'_>,
) -> Result<usize, AttemptError> {
    let mut used_shape = None;
    builder.begin_point();
    let result = read_members(builder, cache, point, &mut used_shape);
    if result.is_err()
        && let Some(shape) = used_shape
    {
        builder.roll_back(shape);
    }
    result
}

/// Reads a point and ends its row. Sets `used_shape` to the shape whose rows get the values.
fn read_members(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    point: JsonCursor<'_>,
    used_shape: &mut Option<usize>,
) -> Result<usize, AttemptError> {
    let mut seen_members = 0u8;
    let mut named_shape = None;
    let mut tags = PointTags::Written(b"");
    let mut value_count = 0;
    let mut time = None;

    let mut cursor = point;
    cursor.eat(b'{').ok_or(NeedsSlowPath)?;
    loop {
        let (member, name) = read_member_name(&mut cursor).ok_or(NeedsSlowPath)?;
        if seen_members & member as u8 != 0 {
            return Err(AttemptError::SlowPath);
        }
        seen_members |= member as u8;

        match member {
            PointMember::Measurement => {
                let shape = read_measurement(builder, &mut cursor).ok_or(NeedsSlowPath)?;
                if used_shape.is_some_and(|guess| guess != shape) {
                    return Err(AttemptError::WrongMeasurement);
                }
                named_shape = Some(shape);
                *used_shape = Some(shape);
            }
            PointMember::Tags => {
                tags = read_tags(builder, cache, named_shape, &mut cursor).ok_or(NeedsSlowPath)?;
            }
            PointMember::Fields | PointMember::Value => {
                let shape = match *used_shape {
                    Some(shape) => shape,
                    None => guess_shape(builder, point).ok_or(NeedsSlowPath)?,
                };
                *used_shape = Some(shape);
                let mut row = builder.row(shape);
                let count = match member {
                    PointMember::Fields => read_fields(&mut row, &mut cursor),
                    _ => read_value_member(&mut row, &mut cursor, name),
                };
                value_count += count.ok_or(NeedsSlowPath)?;
            }
            PointMember::Timestamp => {
                if cursor.eat_word(b"null").is_none() {
                    time =
                        Some(read_timestamp(&mut builder.clock, &mut cursor).ok_or(NeedsSlowPath)?);
                }
            }
        }

        match cursor.peek() {
            Some(b',') => cursor.offset += 1,
            Some(b'}') => break,
            _ => return Err(AttemptError::SlowPath),
        }
    }

    let shape = named_shape.ok_or(NeedsSlowPath)?;
    let time = time.unwrap_or_else(|| builder.now());
    if value_count == 0 || time < builder.target.since {
        return Err(AttemptError::SlowPath);
    }
    builder.admit_fields(shape).map_err(|_| NeedsSlowPath)?;
    let series = match tags {
        PointTags::Predicted(series) => series,
        PointTags::Written(written) => {
            let decode = || parse_tags(written).ok_or(NeedsSlowPath);
            builder.resolve_series(cache, shape, written, decode).map_err(|_| NeedsSlowPath)?
        }
    };
    builder.end_point(shape, series, time);
    Ok(cursor.offset + 1)
}

/// Moves the cursor from before a member's name to its value. Also returns a cursor at the name.
#[inline(always)]
fn read_member_name<'t>(cursor: &mut JsonCursor<'t>) -> Option<(PointMember, JsonCursor<'t>)> {
    cursor.peek()?;
    let name = *cursor;
    let first_letter = cursor.rest().get(1)?;
    let member = match first_letter {
        b'm' => cursor.eat_word(b"\"measurement\"").map(|()| PointMember::Measurement),
        b'f' => cursor.eat_word(b"\"fields\"").map(|()| PointMember::Fields),
        b'v' => cursor.eat_word(b"\"value\"").map(|()| PointMember::Value),
        _ => match cursor.eat_word(b"\"tags\"") {
            Some(()) => Some(PointMember::Tags),
            None => cursor.eat_word(b"\"timestamp\"").map(|()| PointMember::Timestamp),
        },
    };
    cursor.eat(b':')?;
    cursor.peek()?;
    Some((member?, name))
}

/// Reads the name of a measurement and returns its shape.
#[inline]
fn read_measurement(builder: &mut RowBuilder<'_>, cursor: &mut JsonCursor<'_>) -> Option<usize> {
    let written = cursor.string()?;
    let decode =
        || unescape(written).filter(|name| is_valid_measurement(name)).ok_or(NeedsSlowPath);
    builder.resolve_shape(written, decode).ok()
}

/// Chooses the shape for values that precede their measurement, as they do if a client sorts the
/// members by name. Usually it is that of the previous point; without one, this looks ahead.
#[inline]
fn guess_shape(builder: &mut RowBuilder<'_>, point: JsonCursor<'_>) -> Option<usize> {
    if let Some(shape) = builder.previous_shape {
        return Some(shape);
    }
    let mut measurement = point.find_member(|name| name == b"\"measurement\"")?;
    read_measurement(builder, &mut measurement)
}

/// Skips the tags. Their series can only be predicted if the measurement came first.
#[inline(always)]
fn read_tags<'t>(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    shape: Option<usize>,
    cursor: &mut JsonCursor<'t>,
) -> Option<PointTags<'t>> {
    if let Some(shape) = shape
        && let Some((series, len)) = builder.predict_series(cache, shape, cursor.rest())
    {
        cursor.offset += len;
        return Some(PointTags::Predicted(series));
    }
    cursor.skip_value().map(PointTags::Written)
}

/// Reads an object of fields and returns how many have a value.
#[inline]
fn read_fields(row: &mut RowWriter<'_>, cursor: &mut JsonCursor<'_>) -> Option<usize> {
    if cursor.peek()? == b'n' {
        cursor.eat_word(b"null")?;
        return Some(0);
    }

    cursor.eat(b'{')?;
    let mut value_count = 0;
    if cursor.peek()? != b'}' {
        loop {
            cursor.peek()?;
            let field = read_field_name(row, cursor)?;
            cursor.eat(b':')?;
            value_count += read_value(row, cursor, field)?;
            match cursor.peek()? {
                b',' => cursor.offset += 1,
                b'}' => break,
                _ => return None,
            }
        }
    }
    cursor.offset += 1;
    Some(value_count)
}

/// Reads the member `value`, which is a field of that name.
#[inline]
fn read_value_member(
    row: &mut RowWriter<'_>,
    cursor: &mut JsonCursor<'_>,
    mut name: JsonCursor<'_>,
) -> Option<usize> {
    let field = read_field_name(row, &mut name)?;
    read_value(row, cursor, field)
}

/// Reads the name of a field and returns the field's index.
#[inline(always)]
fn read_field_name(row: &mut RowWriter<'_>, cursor: &mut JsonCursor<'_>) -> Option<usize> {
    if let Some((field, len)) = row.predict_field(cursor.rest()) {
        cursor.offset += len;
        return Some(field);
    }
    let written = cursor.string()?;
    let decode =
        || unescape(written).filter(|name| check_column_name(name).is_ok()).ok_or(NeedsSlowPath);
    row.resolve_field(written, decode).ok()
}

/// Sets a field to the value that follows. Returns how many values it has set: 0 for null, or else
/// 1.
#[inline(always)]
fn read_value(row: &mut RowWriter<'_>, cursor: &mut JsonCursor<'_>, field: usize) -> Option<usize> {
    let is_duplicate = !row.claim(field);
    if is_duplicate {
        return None;
    }
    match cursor.peek()? {
        b'-' | b'0'..=b'9' => {
            let (number, end) = number::json(cursor.bytes, cursor.offset)?;
            cursor.offset = end;
            row.set_number(field, number);
        }
        b'"' => row.set(field, Value::Text(&unescape(cursor.string()?)?)),
        b't' => {
            cursor.eat_word(b"true")?;
            row.set(field, Value::Boolean(true));
        }
        b'f' => {
            cursor.eat_word(b"false")?;
            row.set(field, Value::Boolean(false));
        }
        _ => {
            cursor.eat_word(b"null")?;
            return Some(0);
        }
    }
    Some(1)
}

/// Reads a string or a number as nanoseconds since the Unix epoch.
#[inline]
fn read_timestamp(clock: &mut Clock, cursor: &mut JsonCursor<'_>) -> Option<i64> {
    if cursor.peek()? == b'"' {
        return time::of_text(clock, &unescape(cursor.string()?)?);
    }
    let (number, end) = number::json(cursor.bytes, cursor.offset)?;
    cursor.offset = end;
    time::of_number(number)
}
