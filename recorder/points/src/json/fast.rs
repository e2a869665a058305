//! The fast path: points straight from the text into columns. It gives up at any error, which `point` then explains.

use tidewire_table::Value;

use super::cursor::{Text, plain};
use super::time;
use crate::heads::HeadCache;
use crate::number;
use crate::row_builder::{Row, RowBuilder, check};
use crate::timestamp::Clock;

enum Tags<'t> {
    /// As they are written.
    Written(&'t [u8]),
    Series(u32),
}

/// Why a point was not added.
enum Stop {
    SlowPath,
    /// Its values preceded its measurement, and went to the rows of another one. The right one is predicted now.
    WrongMeasurement,
}

/// Adds the point that begins at `start` and returns its end. `None` if it needs the slow path; nothing is added then.
pub fn read(
    into: &mut RowBuilder<'_>,
    known: &HeadCache,
    bytes: &[u8],
    start: usize,
) -> Option<usize> {
    let mut attempt = || {
        let mut shape = None;
        into.begin();
        let read = point(into, known, Text { bytes, at: start }, &mut shape);
        if let (Err(_), Some(shape)) = (&read, shape) {
            into.undo(shape);
        }
        read
    };
    match attempt() {
        Ok(end) => Some(end),
        Err(Stop::SlowPath) => None,
        Err(Stop::WrongMeasurement) => attempt().ok(),
    }
}

/// `shape` is the shape whose rows hold the point's values.
fn point(
    into: &mut RowBuilder<'_>,
    known: &HeadCache,
    mut text: Text<'_>,
    shape: &mut Option<usize>,
) -> Result<usize, Stop> {
    let begin = text;
    let (mut seen, mut values, mut time) = (0u8, 0, None);
    let (mut measurement, mut tags) = (None, Tags::Written(b""));
    text.eat(b'{').ok_or(Stop::SlowPath)?;
    loop {
        let (member, name) = member(&mut text).ok_or(Stop::SlowPath)?;
        if seen & member as u8 != 0 {
            return Err(Stop::SlowPath);
        }
        seen |= member as u8;
        let read = match member {
            Member::Measurement => {
                let found = self::measurement(into, &mut text).ok_or(Stop::SlowPath)?;
                if shape.is_some_and(|shape| shape != found) {
                    return Err(Stop::WrongMeasurement);
                }
                (measurement, *shape) = (Some(found), Some(found));
                Some(())
            }
            Member::Tags => {
                let expected = measurement.and_then(|shape| into.expect(known, shape, text.rest()));
                if let Some((series, len)) = expected {
                    (text.at, tags) = (text.at + len, Tags::Series(series));
                    Some(())
                } else {
                    text.skip().map(|written| tags = Tags::Written(written))
                }
            }
            Member::Fields | Member::Value => {
                // Some clients sort the members by name. Usually the measurement is that of the previous point.
                let expected = shape.or(into.latest).or_else(|| {
                    let is_it = |name: &[u8], at| (name == b"\"measurement\"").then_some(at);
                    measurement_at(into, begin.members(is_it)?)
                });
                let index = *shape.insert(expected.ok_or(Stop::SlowPath)?);
                let mut row = into.row(index);
                let read = match member {
                    Member::Fields => fields(&mut row, &mut text),
                    _ => field(&mut row, &mut text, &name),
                };
                read.map(|count| values += count)
            }
            Member::Timestamp => timestamp(&mut into.clock, &mut text).map(|given| time = given),
        };
        read.ok_or(Stop::SlowPath)?;
        match text.peek() {
            Some(b',') => text.at += 1,
            Some(b'}') => break,
            _ => return Err(Stop::SlowPath),
        }
    }
    let shape = measurement.filter(|_| values > 0).ok_or(Stop::SlowPath)?;
    let time = time.unwrap_or_else(|| into.now());
    if time < into.target.since {
        return Err(Stop::SlowPath);
    }
    let series = match tags {
        Tags::Series(series) => series,
        Tags::Written(written) => {
            let read = || super::point::tags_of(written);
            into.series(known, shape, written, read).ok_or(Stop::SlowPath)?
        }
    };
    into.end(shape, series, time);
    Ok(text.at + 1)
}

/// The members of a point, each with a bit of its own.
#[derive(Clone, Copy)]
enum Member {
    Measurement = 1,
    Tags = 2,
    Fields = 4,
    Value = 8,
    Timestamp = 16,
}

/// Skips a member's name and the colon after it. Also returns the position of the name.
#[inline(always)]
fn member<'t>(text: &mut Text<'t>) -> Option<(Member, Text<'t>)> {
    text.peek()?;
    let begin = *text;
    let member = match text.rest().get(1)? {
        b'm' => text.eat_word(b"\"measurement\"").map(|()| Member::Measurement),
        b'f' => text.eat_word(b"\"fields\"").map(|()| Member::Fields),
        b'v' => text.eat_word(b"\"value\"").map(|()| Member::Value),
        _ => match text.eat_word(b"\"tags\"") {
            Some(()) => Some(Member::Tags),
            None => text.eat_word(b"\"timestamp\"").map(|()| Member::Timestamp),
        },
    };
    text.eat(b':')?;
    text.peek()?;
    Some((member?, begin))
}

#[inline]
fn measurement(into: &mut RowBuilder<'_>, text: &mut Text<'_>) -> Option<usize> {
    let written = text.string()?;
    into.shape(written, || plain(written).filter(|name| !name.is_empty() && !name.contains('\0')))
}

fn measurement_at(into: &mut RowBuilder<'_>, mut text: Text<'_>) -> Option<usize> {
    measurement(into, &mut text)
}

/// Reads an object of fields and returns how many have a value.
#[inline]
fn fields(row: &mut Row<'_>, text: &mut Text<'_>) -> Option<usize> {
    if text.peek()? == b'n' {
        return null(text).map(|()| 0);
    }
    text.eat(b'{')?;
    let mut count = 0;
    if text.peek()? != b'}' {
        loop {
            text.peek()?;
            let index = match row.expect(text.rest()) {
                Some((index, len)) => {
                    text.at += len;
                    index
                }
                None => {
                    let written = text.string()?;
                    let name = || plain(written).filter(|name| check(name).is_ok());
                    row.field(written, name)?
                }
            };
            text.eat(b':')?;
            count += value(row, text, index)?;
            match text.peek()? {
                b',' => text.at += 1,
                b'}' => break,
                _ => return None,
            }
        }
    }
    text.at += 1;
    Some(count)
}

/// Reads the value of the field whose name is at `name`.
#[inline]
fn field(row: &mut Row<'_>, text: &mut Text<'_>, name: &Text<'_>) -> Option<usize> {
    let index = match row.expect(name.rest()) {
        Some((index, _)) => index,
        None => {
            let written = { *name }.string()?;
            row.field(written, || plain(written))?
        }
    };
    value(row, text, index)
}

/// Sets a field to the value that follows, and returns 0 if it is null.
#[inline(always)]
fn value(row: &mut Row<'_>, text: &mut Text<'_>, index: usize) -> Option<usize> {
    if !row.is_new(index) {
        return None;
    }
    match text.peek()? {
        b'-' | b'0'..=b'9' => {
            let (number, end) = number::json(text.bytes, text.at)?;
            text.at = end;
            row.set_number(index, number);
        }
        b'"' => row.set(index, Value::Text(&plain(text.string()?)?)),
        b't' => {
            text.eat_word(b"true")?;
            row.set(index, Value::Boolean(true));
        }
        b'f' => {
            text.eat_word(b"false")?;
            row.set(index, Value::Boolean(false));
        }
        _ => return null(text).map(|()| 0),
    }
    Some(1)
}

fn null(text: &mut Text<'_>) -> Option<()> {
    text.eat_word(b"null")
}

/// A time in nanoseconds since the Unix epoch, or `None` for null.
#[inline]
fn timestamp(clock: &mut Clock, text: &mut Text<'_>) -> Option<Option<i64>> {
    match text.peek()? {
        b'n' => null(text).map(|()| None),
        b'"' => time::of_text(clock, &plain(text.string()?)?).map(Some),
        _ => {
            let (number, end) = number::json(text.bytes, text.at)?;
            text.at = end;
            time::of_number(number).map(Some)
        }
    }
}
