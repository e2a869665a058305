//! Reassembles CDR payloads from columns, which is the inverse of splitting them.
//!
//! The [`FieldOp`]s of a type list its fields in the order of a payload. Each takes the next value
//! of its column. Padding is not stored, since a payload is split only if all its padding is zero.

use tidewire_table::stream::{DecodeError, Num, Streams};

use super::encapsulation::{end_padding, is_little_endian, max_alignment};
use super::op::FieldOp;
use super::values::{Column, match_column};
use crate::samples::block::layout::ENCAPSULATION_BYTES;

/// Decodes the columns of `ops`, which occur `count` times in a block. The streams are in column
/// order, so the lengths of a sequence come before its elements, and tell their number.
pub(super) fn read_columns(
    ops: &[FieldOp],
    count: usize,
    columns: &mut [Column],
    streams: &mut Streams<'_>,
) -> Result<(), DecodeError> {
    for op in ops {
        match op {
            FieldOp::Number { column }
            | FieldOp::Text { column }
            | FieldOp::Octets { column, .. } => {
                columns[*column].read(streams, count)?;
            }
            FieldOp::Sequence { length_column, body } => {
                columns[*length_column].read(streams, count)?;
                let Column::U32(lengths) = &columns[*length_column] else {
                    return Err("a length column holds no lengths");
                };
                let total = lengths.iter().map(|&length| length as usize).sum();
                // Each element takes at least a byte, which bounds a damaged length.
                streams.fits(total, 1)?;
                read_columns(body, total, columns, streams)?;
            }
            FieldOp::Array { length, body } => {
                let total = count.checked_mul(*length).ok_or("an array is too long")?;
                streams.fits(total, 1)?;
                read_columns(body, total, columns, streams)?;
            }
        }
    }
    Ok(())
}

/// Reassembles the payloads of one block, one after the other.
pub struct PayloadJoiner<'a> {
    ops: &'a [FieldOp],
    columns: Vec<Column>,
    /// The index of the next value in each column.
    next: Vec<usize>,
}

impl<'a> PayloadJoiner<'a> {
    pub(super) fn new(ops: &'a [FieldOp], columns: Vec<Column>) -> Self {
        let next = vec![0; columns.len()];
        Self { ops, columns, next }
    }

    /// Appends the next payload; `head` is its encapsulation header.
    pub fn join(
        &mut self,
        head: [u8; ENCAPSULATION_BYTES],
        out: &mut Vec<u8>,
    ) -> Result<(), DecodeError> {
        out.extend_from_slice(&head);
        let body_start = out.len();
        let mut writer = CdrWriter {
            out,
            body_start,
            max_alignment: max_alignment(&head),
            is_little_endian: is_little_endian(&head),
        };
        join(self.ops, &mut writer, &self.columns, &mut self.next)
            .ok_or("a column ends before its rows")?;

        let padding = end_padding(out.len() - body_start, &head);
        out.resize(out.len() + padding, 0);
        Ok(())
    }
}

/// Appends the body of one payload.
struct CdrWriter<'a> {
    out: &'a mut Vec<u8>,
    /// CDR aligns numbers relative to this offset, the first after the encapsulation header.
    body_start: usize,
    max_alignment: usize,
    is_little_endian: bool,
}

impl CdrWriter<'_> {
    fn number<T: Num>(&mut self, value: &T) {
        let offset = self.out.len() - self.body_start;
        let padding = offset.next_multiple_of(T::SIZE.min(self.max_alignment)) - offset;
        self.out.resize(self.out.len() + padding, 0);

        value.put(self.out);
        if !self.is_little_endian {
            let from = self.out.len() - T::SIZE;
            self.out[from..].reverse();
        }
    }
}

/// Writes one value for each of `ops`. Returns `None` if a column has no more values.
fn join(
    ops: &[FieldOp],
    writer: &mut CdrWriter<'_>,
    columns: &[Column],
    next: &mut [usize],
) -> Option<()> {
    for op in ops {
        match op {
            FieldOp::Number { column } => {
                let i = advance(next, *column);
                match_column!(&columns[*column],
                    numbers(values) => writer.number(values.get(i)?),
                    text(_ends, _bytes) => return None,
                    octets(values) => writer.out.push(*values.get(i)?));
            }
            FieldOp::Text { column } => {
                let text = text_at(&columns[*column], advance(next, *column))?;
                writer.number(&(text.len() as u32));
                writer.out.extend_from_slice(text);
            }
            FieldOp::Octets { column, .. } => {
                let text = text_at(&columns[*column], advance(next, *column))?;
                writer.out.extend_from_slice(text);
            }
            FieldOp::Sequence { length_column, body } => {
                let i = advance(next, *length_column);
                let Column::U32(lengths) = &columns[*length_column] else { return None };
                let length = *lengths.get(i)?;
                writer.number(&length);
                for _ in 0..length {
                    join(body, writer, columns, next)?;
                }
            }
            FieldOp::Array { length, body } => {
                for _ in 0..*length {
                    join(body, writer, columns, next)?;
                }
            }
        }
    }
    Some(())
}

/// Returns the index of a column's next value, and moves past it.
fn advance(next: &mut [usize], column: usize) -> usize {
    let i = next[column];
    next[column] += 1;
    i
}

fn text_at(column: &Column, i: usize) -> Option<&[u8]> {
    let Column::Text(ends, bytes) = column else { return None };
    let start = if i == 0 { 0 } else { ends[i - 1] as usize };
    bytes.get(start..*ends.get(i)? as usize)
}
