//! The fast path of line protocol: lines that look like earlier ones go straight from bytes into
//! columns.
//!
//! A line is `head fields [timestamp]`, where the *head* is the measurement with the tags. The head
//! is looked up in the series cache, and the fields in the measurement's *shape*, which lists them
//! in the order of earlier lines. Throughout this file, `None` means that the slow path must read
//! the line, because it is unusual, invalid or incomplete.

use std::ops::Range;

use tidewire_line::MAX_COLUMNS;
use tidewire_table::{Kind, Rows, Value};

use super::head::{PlainHead, head_len};
use super::shape::LineShape;
use super::{Lines, TableShape};
use crate::heads::{HeadCache, NewHead};
use crate::number;
use crate::position::skip_line_end;

/// What the head of the current line says.
struct LineHead<'l> {
    len: usize,
    tag_count: u32,
    series: HeadSeries<'l>,
}

enum HeadSeries<'l> {
    Cached(u32),
    /// The series is resolved last, so that an invalid line does not create one.
    Uncached(PlainHead<'l>),
}

/// The fields that the current line has set, as runs of indices into its shape. A line whose fields
/// come in the predicted order is one run, and needs no allocation.
#[derive(Debug, Default)]
pub struct FieldRuns {
    current: Range<usize>,
    earlier: Vec<Range<usize>>,
}

impl FieldRuns {
    #[inline]
    pub fn clear(&mut self) {
        self.earlier.clear();
        self.current = 0..0;
    }

    #[inline]
    fn begin_run(&mut self, field: usize) {
        let finished = std::mem::replace(&mut self.current, field..field);
        self.earlier.push(finished);
    }
}

impl Lines<'_> {
    /// Adds the line that begins at `start`, and returns the offset of the next one. After `None`,
    /// the caller must call [`Self::roll_back_fast_line`].
    pub(super) fn read_fast_line(
        &mut self,
        cache: &HeadCache,
        bytes: &[u8],
        start: usize,
    ) -> Option<usize> {
        self.set_fields.clear();
        let head = self.read_head(cache, &bytes[start..])?;
        let shape = &mut self.shapes[self.current.shape];
        let rows = self.batch.at(shape.batch_index);

        // `offset` is always at the delimiter after what has been read.
        let mut offset = start + head.len;
        let mut predicted = 0;
        let mut column_count = head.tag_count as usize;
        let has_timestamp = loop {
            let name_start = offset + 1;
            let rest = bytes.get(name_start..)?;
            let index = match shape.fields.get(predicted) {
                Some(field) if field.name.is_prefix_of(rest) => predicted,
                _ => unexpected_field(rest, shape, rows, &mut self.cells_left)?,
            };
            if index != predicted {
                self.set_fields.begin_run(index);
            }
            predicted = index + 1;
            self.set_fields.current.end = predicted;

            let field = &mut shape.fields[index];
            let is_duplicate = field.last_line == self.line_number;
            if is_duplicate {
                return None;
            }
            field.last_line = self.line_number;

            let value_start = name_start + field.name.len();
            let (value_end, delimiter) =
                read_value(bytes, value_start, field.kind, rows, field.column)?;
            column_count += 1;
            offset = value_end;
            if delimiter != b',' {
                break delimiter == b' ';
            }
        };

        let time = if has_timestamp {
            let (timestamp, timestamp_end) = number::signed(bytes, offset + 1)?;
            offset = timestamp_end;
            self.target.time(timestamp)?
        } else {
            self.target.now
        };
        let next_line = skip_line_end(bytes, offset)?;
        if column_count > MAX_COLUMNS || time < self.target.since {
            return None;
        }

        let series = match head.series {
            HeadSeries::Cached(series) => series,
            HeadSeries::Uncached(PlainHead { tags, .. }) => {
                rows.table().admit(tags.iter().copied()).ok()?;
                let series = rows.series(tags.iter().copied());
                self.new_heads.push(NewHead {
                    text: start..start + head.len,
                    table: self.current.table,
                    series,
                    tag_count: head.tag_count,
                });
                series
            }
        };
        rows.end(series, time);
        shape.row_count += 1;
        self.cells_left -= shape.fields.len() as i64;
        Some(next_line)
    }

    /// Reads the head that `line` begins with, and makes its table the current one. The table must
    /// be in the batch already.
    #[inline(always)]
    fn read_head<'l>(&mut self, cache: &HeadCache, line: &'l [u8]) -> Option<LineHead<'l>> {
        // Clients tend to send their series in the same order each time.
        let predicted = self.previous_head + 1;
        let (index, head) = match cache.match_line(predicted, self.namespace, line) {
            Some(head) => (predicted, head),
            None => {
                let text = &line[..head_len(line)?];
                match cache.find(self.namespace, text) {
                    Some(found) => found,
                    None => return self.read_uncached_head(text),
                }
            }
        };

        self.previous_head = index;
        if self.current.table != head.table {
            let shape = *self.shape_by_table.get(&head.table)?;
            self.current = TableShape { table: head.table, shape };
        }
        Some(LineHead {
            len: head.len(),
            tag_count: head.tag_count,
            series: HeadSeries::Cached(head.series),
        })
    }

    #[inline(always)]
    fn read_uncached_head<'l>(&mut self, text: &'l [u8]) -> Option<LineHead<'l>> {
        let head = PlainHead::parse(text)?;
        self.current = *self.shape_by_measurement.get(head.measurement)?;
        Some(LineHead {
            len: text.len(),
            tag_count: head.tags.len() as u32,
            series: HeadSeries::Uncached(head),
        })
    }

    /// Removes the values of a line on which the fast path has given up, if there are any.
    pub(super) fn roll_back_fast_line(&mut self) {
        let Some(shape) = self.shapes.get(self.current.shape) else { return };
        let rows = self.batch.at(shape.batch_index);
        for run in self.set_fields.earlier.iter().chain([&self.set_fields.current]) {
            for field in &shape.fields[run.clone()] {
                rows.unset(field.column);
            }
        }
        self.set_fields.clear();
    }
}

/// The index of the field that `rest` begins with, if the batch or its table has that field.
#[cold]
#[inline(never)]
fn unexpected_field(
    rest: &[u8],
    shape: &mut LineShape,
    rows: &mut Rows,
    cells_left: &mut i64,
) -> Option<usize> {
    let written = written_name(rest)?;
    if let Some(index) = shape.find(written) {
        return Some(index);
    }
    let cells_before = shape.cell_count();
    let index = shape.adopt_from_table(written, rows)?;
    *cells_left -= shape.cell_count() - cells_before;
    Some(index)
}

/// The name that `rest` begins with, including its `=`.
fn written_name(rest: &[u8]) -> Option<&[u8]> {
    let mut previous_byte = b'=';
    for (end, byte) in rest.iter().enumerate() {
        match byte {
            b'=' if previous_byte != b'\\' => return Some(&rest[..=end]),
            b'\n' => return None,
            _ => previous_byte = *byte,
        }
    }
    None
}

/// Reads a value of a type into a column, and returns the offset after it and the byte there.
#[inline]
fn read_value(
    bytes: &[u8],
    start: usize,
    kind: Kind,
    rows: &mut Rows,
    column: usize,
) -> Option<(usize, u8)> {
    match kind {
        Kind::Float => {
            let (value, end, next) = number::float(bytes, start)?;
            rows.set(column, Value::Float(value));
            Some((end, next))
        }
        Kind::Integer => {
            let (value, end) = number::integer(bytes, start)?;
            rows.set(column, Value::Integer(value));
            Some((end, *bytes.get(end)?))
        }
        _ => {
            let (value, end) = parse_rare_value(bytes, start, kind)?;
            rows.set(column, value);
            Some((end, *bytes.get(end)?))
        }
    }
}

/// Parses a value that is neither a float nor a signed integer. Also returns the offset after it.
fn parse_rare_value(bytes: &[u8], start: usize, kind: Kind) -> Option<(Value<'_>, usize)> {
    match kind {
        Kind::Float | Kind::Integer => None,
        Kind::Unsigned => {
            let (value, end) = number::unsigned(bytes, start)?;
            Some((Value::Unsigned(value), end))
        }
        Kind::Boolean => {
            let end = start + bytes[start..].iter().position(|byte| number::ends_value(*byte))?;
            let value = match &bytes[start..end] {
                b"t" | b"T" | b"true" | b"True" | b"TRUE" => true,
                b"f" | b"F" | b"false" | b"False" | b"FALSE" => false,
                _ => return None,
            };
            Some((Value::Boolean(value), end))
        }
        Kind::Text => {
            let text = bytes.get(start..)?.strip_prefix(b"\"")?;
            let end = text.iter().position(|byte| matches!(byte, b'"' | b'\\' | b'\n' | 0))?;
            // Escapes, line feeds and NULs are left to the slow path.
            if text[end] != b'"' {
                return None;
            }
            let text = std::str::from_utf8(&text[..end]).ok()?;
            let len_with_quotes = end + 2;
            Some((Value::Text(text), start + len_with_quotes))
        }
    }
}
