//! The fast path of CSV: rows with simple quoting and plain numbers go straight from bytes into
//! columns.
//!
//! The table's [`Layout`] says what each cell of a row is. Throughout this file, `None` means that
//! the slow path must read the row, because it is unusual, invalid or incomplete.

use tidewire_csv::{Kind, Times};
use tidewire_table::Value;

use super::layout::{CellRole, Layout};
use super::row::{PendingRow, TagKey};
use crate::heads::HeadCache;
use crate::number::{self, Literal};
use crate::position::skip_line_end;
use crate::row::RowWriter;
use crate::row_builder::RowBuilder;
use crate::timestamp::Clock;

/// The common spellings of a missing number. The slow path knows more.
const MISSING_WORDS: [&[u8]; 5] = [b"", b"nan", b"null", b"na", b"-"];

/// Where a row begins.
#[derive(Clone, Copy)]
pub struct RowStart {
    pub offset: usize,
    pub line: u64,
}

/// What is left to do for a row whose values are set.
struct ParsedCells {
    /// `None` if the layout has no [`CellRole::Time`].
    time: Option<i64>,
    value_count: usize,
    next_row: usize,
}

/// Adds the row at `start` to the measurement `shape`, and returns the offset of the next row.
/// After `None`, nothing has been added. `tag_key` is scratch space.
pub fn read_row(
    builder: &mut RowBuilder<'_>,
    cache: &HeadCache,
    layout: &mut Layout,
    shape: usize,
    tag_key: &mut TagKey,
    bytes: &[u8],
    start: RowStart,
) -> Option<usize> {
    builder.begin_point();
    tag_key.clear();

    // The row writer borrows the whole builder, so the clock is taken out meanwhile.
    let mut clock = std::mem::take(&mut builder.clock);
    let mut row = builder.row(shape);
    let parsed = read_cells(&mut row, &mut clock, layout, tag_key, bytes, start.offset);
    builder.clock = clock;

    if let Some(ParsedCells { time, value_count, next_row }) = parsed
        && let Some(time) = time.or_else(|| read_other_time(layout, bytes, start))
        && let row = (PendingRow { time, value_count })
        && row.commit(builder, cache, shape, &layout.tag_names, tag_key).is_ok()
    {
        return Some(next_row);
    }
    builder.roll_back(shape);
    None
}

/// Reads a time in any format, such as a local date beside a time of day.
#[inline(never)]
fn read_other_time(layout: &mut Layout, bytes: &[u8], start: RowStart) -> Option<i64> {
    let may_be_comment = bytes[start.offset] == b'#';
    if may_be_comment {
        return None;
    }
    let separator = layout.separator;
    layout.reading.time_of_line(start.line, |index| {
        let mut offset = start.offset;
        for _ in 0..index {
            let (_, end) = read_cell(bytes, offset, separator)?;
            offset = end + 1;
        }
        let (cell, _) = read_cell(bytes, offset, separator)?;
        str::from_utf8(cell).ok()
    })
}

/// Writes the values of a row into `row`, and its tags into `tag_key`.
#[inline]
fn read_cells(
    row: &mut RowWriter<'_>,
    clock: &mut Clock,
    layout: &Layout,
    tag_key: &mut TagKey,
    bytes: &[u8],
    start: usize,
) -> Option<ParsedCells> {
    let separator = layout.separator;
    let mut offset = start;
    let mut row_time = None;
    let mut value_count = 0;
    for (index, role) in layout.roles.iter().enumerate() {
        if index > 0 {
            if *bytes.get(offset)? != separator {
                return None;
            }
            offset += 1;
        }

        offset = match role {
            CellRole::Field { field, kind: Some(Kind::Number), has_decimal_comma } => {
                let (number, end) = if *has_decimal_comma {
                    read_comma_number(bytes, offset, separator)?
                } else {
                    read_number(bytes, offset, separator)?
                };
                if let Some(number) = number {
                    row.set_number(layout.shape_fields[*field], number);
                    value_count += 1;
                }
                end
            }
            CellRole::Field { field, kind, .. } => {
                let (text, end) = read_cell(bytes, offset, separator)?;
                if !text.is_empty() {
                    let value = text_or_boolean(text, *kind)?;
                    row.set(layout.shape_fields[*field], value);
                    value_count += 1;
                }
                end
            }
            CellRole::Time => {
                let (time, end) = read_time(clock, layout.times, bytes, offset, separator)?;
                // The slow path reads an implausible time in another unit, or rejects it.
                if !layout.reading.accepts(time) {
                    return None;
                }
                row_time = Some(time);
                end
            }
            CellRole::Tag => {
                let (text, end) = read_cell(bytes, offset, separator)?;
                tag_key.push(text);
                end
            }
            CellRole::Skipped => {
                let (_, end) = read_cell(bytes, offset, separator)?;
                end
            }
        };
    }

    let next_row = skip_line_end(bytes, offset)?;
    Some(ParsedCells { time: row_time, value_count, next_row })
}

#[inline(always)]
fn text_or_boolean(text: &[u8], kind: Option<Kind>) -> Option<Value<'_>> {
    match kind? {
        Kind::Text => std::str::from_utf8(text).ok().map(Value::Text),
        Kind::Flag if text.eq_ignore_ascii_case(b"true") => Some(Value::Boolean(true)),
        Kind::Flag if text.eq_ignore_ascii_case(b"false") => Some(Value::Boolean(false)),
        _ => None,
    }
}

/// A cell's trimmed content, and the offset after the cell. `None` if its quotes hold a quote or a
/// line feed.
#[inline]
fn read_cell(bytes: &[u8], offset: usize, separator: u8) -> Option<(&[u8], usize)> {
    let rest = bytes.get(offset..)?;
    if let [b'"', inner @ ..] = rest {
        let len = inner.iter().position(|byte| matches!(byte, b'"' | b'\n'))?;
        let is_closed = inner[len] == b'"' && inner.get(len + 1) != Some(&b'"');
        return is_closed.then(|| (trim(&inner[..len]), offset + len + 2));
    }

    let is_end = |byte: &u8| *byte == separator || matches!(byte, b'\n' | b'\r' | b'"');
    let len = rest.iter().position(is_end)?;
    (rest[len] != b'"').then(|| (trim(&rest[..len]), offset + len))
}

/// Trims as the slow path does, which also knows blanks beyond ASCII, such as a no-break space.
#[inline]
fn trim(cell: &[u8]) -> &[u8] {
    let cell = cell.trim_ascii();
    match (cell.first(), cell.last()) {
        (Some(first), Some(last)) if !(first | last).is_ascii() => {
            str::from_utf8(cell).map_or(cell, |text| text.trim().as_bytes())
        }
        _ => cell,
    }
}

/// Reads a cell of a numeric column. Returns its number, unless that is missing, and the offset
/// after the cell.
#[inline]
fn read_number(bytes: &[u8], mut offset: usize, separator: u8) -> Option<(Option<Literal>, usize)> {
    let is_end = |byte: u8| byte == separator || matches!(byte, b'\n' | b'\r');
    while *bytes.get(offset)? == b' ' && separator != b' ' {
        offset += 1;
    }
    let first = bytes[offset];
    if is_end(first) {
        return Some((None, offset));
    }

    // A minus on its own stands for a missing number.
    let after_sign = *bytes.get(offset + usize::from(first == b'-'))?;
    if after_sign.is_ascii_digit() {
        let (number, end) = number::json(bytes, offset)?;
        return is_end(*bytes.get(end)?).then_some((Some(number), end));
    }

    let (cell, end) = read_cell(bytes, offset, separator)?;
    if first == b'"' && cell.first().is_some_and(u8::is_ascii_digit) {
        let (number, number_end) = number::json(bytes, offset + 1)?;
        let fills_quotes = number_end + 1 == end;
        return fills_quotes.then_some((Some(number), end));
    }

    is_missing(cell).then_some((None, end))
}

/// Works like [`read_number`], in a column with decimal commas.
fn read_comma_number(
    bytes: &[u8],
    offset: usize,
    separator: u8,
) -> Option<(Option<Literal>, usize)> {
    let (cell, end) = read_cell(bytes, offset, separator)?;
    let quotes = usize::from(bytes[offset] == b'"');
    match number::with_decimal_comma(bytes, offset + quotes) {
        Some((number, number_end)) => (number_end + quotes == end).then_some((Some(number), end)),
        None => is_missing(cell).then_some((None, end)),
    }
}

pub fn is_missing(cell: &[u8]) -> bool {
    MISSING_WORDS.iter().any(|word| cell.eq_ignore_ascii_case(word))
}

/// Reads the time cell. Returns nanoseconds since the Unix epoch, and the offset after the cell.
#[inline]
fn read_time(
    clock: &mut Clock,
    times: Times,
    bytes: &[u8],
    offset: usize,
    separator: u8,
) -> Option<(i64, usize)> {
    match times {
        Times::Iso => {
            let (cell, end) = read_cell(bytes, offset, separator)?;
            let (time, _has_zone) = clock.read(cell)?;
            Some((time, end))
        }
        Times::Since(unit) => {
            let (time, end) = number::epoch_time(bytes, offset, unit)?;
            let next = *bytes.get(end)?;
            (next == separator || matches!(next, b'\n' | b'\r')).then_some((time, end))
        }
        Times::Other => None,
    }
}
