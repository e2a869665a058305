//! The fast path: lines that look like earlier ones, straight from bytes into columns.

use tidewire_table::{Kind, Rows, Value};

use super::Lines;
use super::head::{self, Head};
use super::shape::Shape;
use super::slow::MAX_COLUMNS;
use crate::heads::{HeadCache, NewHead};
use crate::number;

enum Series<'l> {
    HeadCache(u32),
    /// Not resolved yet.
    Unknown(Head<'l>),
}

impl Lines<'_> {
    /// Reads the line that begins at `start` and returns the next offset. `None`, with nothing added, for the slow
    /// path.
    pub(super) fn fast_line(
        &mut self,
        known: &HeadCache,
        bytes: &[u8],
        start: usize,
    ) -> Option<usize> {
        self.begun.clear();
        self.run = 0..0;
        let line = &bytes[start..];
        let found = match known.expect(self.head + 1, self.space, line) {
            Some(head) => Ok((self.head + 1, head)),
            None => {
                let text = &line[..head::end(line)?];
                known.find(self.space, text).ok_or(text)
            }
        };
        let (len, tags, series) = match found {
            Ok((index, head)) => {
                self.head = index;
                if self.latest.0 != head.table {
                    self.latest = (head.table, *self.tables.get(&head.table)?);
                }
                (head.len(), head.tags, Series::HeadCache(head.series))
            }
            Err(text) => {
                let head = Head::read(text)?;
                self.latest = *self.names.get(head.measurement)?;
                (text.len(), head.tags.len() as u32, Series::Unknown(head))
            }
        };
        let shape = &mut self.shapes[self.latest.1];
        let rows = self.batch.at(shape.index);
        let (mut at, mut expected, mut count) = (start + len + 1, 0, tags as usize);
        let time = loop {
            let rest = bytes.get(at..)?;
            let index = match shape.fields.get(expected) {
                Some(field) if field.name.begins(rest) => expected,
                _ => unexpected_field(rest, shape, rows, &mut self.cells_left)?,
            };
            if index != expected {
                self.begun.push(std::mem::replace(&mut self.run, index..index));
            }
            expected = index + 1;
            self.run.end = expected;
            let field = &mut shape.fields[index];
            if field.line == self.line {
                return None;
            }
            field.line = self.line;
            let start = at + field.name.len();
            let (end, next) = value(bytes, start, field.kind, rows, field.column)?;
            count += 1;
            at = end + 1;
            match next {
                b',' => {}
                b' ' => {
                    let (time, end) = number::signed(bytes, at)?;
                    at = end;
                    break self.target.time(time)?;
                }
                _ => {
                    at = end;
                    break self.target.now;
                }
            }
        };
        let next = match (bytes.get(at)?, bytes.get(at + 1)) {
            (b'\n', _) => at + 1,
            (b'\r', Some(b'\n')) => at + 2,
            _ => return None,
        };
        if count > MAX_COLUMNS || time < self.target.since {
            return None;
        }
        let series = match series {
            Series::HeadCache(series) => series,
            Series::Unknown(head) => {
                if !rows.table().takes(head.tags.iter().map(|(name, _)| *name)) {
                    return None;
                }
                let series = rows.series(head.tags.iter().copied());
                let text = start..start + len;
                self.new.push(NewHead { text, table: self.latest.0, series, tags });
                series
            }
        };
        rows.end(series, time);
        shape.rows += 1;
        self.cells_left -= shape.fields.len() as i64;
        Some(next)
    }
}

/// The index of the field that `rest` begins with, if the batch or its table has that field.
#[cold]
#[inline(never)]
fn unexpected_field(
    rest: &[u8],
    shape: &mut Shape,
    rows: &mut Rows,
    cells_left: &mut i64,
) -> Option<usize> {
    let written = written_name(rest)?;
    if let Some(index) = shape.find(written) {
        return Some(index);
    }
    let cells_before = shape.cell_count();
    let index = shape.adopt(written, rows)?;
    *cells_left -= shape.cell_count() - cells_before;
    Some(index)
}

/// The name that `rest` begins with, including its `=`.
fn written_name(rest: &[u8]) -> Option<&[u8]> {
    let mut before = b'=';
    for (end, byte) in rest.iter().enumerate() {
        match byte {
            b'=' if before != b'\\' => return Some(&rest[..=end]),
            b'\n' => return None,
            _ => before = *byte,
        }
    }
    None
}

/// Reads a value of a type into a column, and returns the offset after it and the byte there.
#[inline]
fn value(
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
            let (value, end) = other(bytes, start, kind)?;
            rows.set(column, value);
            Some((end, *bytes.get(end)?))
        }
    }
}

fn other(bytes: &[u8], start: usize, kind: Kind) -> Option<(Value<'_>, usize)> {
    match kind {
        Kind::Float | Kind::Integer => None,
        Kind::Unsigned => {
            let (value, end) = number::unsigned(bytes, start)?;
            Some((Value::Unsigned(value), end))
        }
        Kind::Boolean => {
            let end = start + bytes[start..].iter().position(|byte| number::is_end(*byte))?;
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
            let closed = text[end] == b'"';
            let text = std::str::from_utf8(&text[..end]).ok().filter(|_| closed)?;
            Some((Value::Text(text), start + end + 2))
        }
    }
}
