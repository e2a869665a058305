//! Splits a CDR payload into columns, by following the [`FieldOp`]s of its type.
//!
//! Everything here returns `None` for a payload that could not be joined again byte for byte: one
//! that is too short, or has padding that is not zero. A *text* is any string of bytes.

use std::ops::Range;

use tidewire_table::stream::Num;

use super::encapsulation::{is_little_endian, is_plain_cdr, max_alignment};
use super::op::FieldOp;
use super::values::{Column, match_column};
use crate::samples::block::layout::ENCAPSULATION_BYTES;

/// Reads a payload from front to back.
pub(super) struct CdrCursor<'a> {
    /// The payload after its encapsulation header. CDR aligns numbers relative to its start.
    pub(super) body: &'a [u8],
    pub(super) offset: usize,
    max_alignment: usize,
    is_little_endian: bool,
    /// A column whose texts are not copied.
    pub(super) skipped_column: Option<usize>,
    /// Where those texts are in `body`.
    pub(super) skipped_texts: Vec<Range<usize>>,
}

impl<'a> CdrCursor<'a> {
    /// Returns `None` unless the payload is plain CDR.
    pub(super) fn new(payload: &'a [u8]) -> Option<Self> {
        let (head, body) = payload.split_at_checked(ENCAPSULATION_BYTES)?;
        if !is_plain_cdr(head) {
            return None;
        }
        Some(Self {
            body,
            offset: 0,
            max_alignment: max_alignment(head),
            is_little_endian: is_little_endian(head),
            skipped_column: None,
            skipped_texts: Vec::new(),
        })
    }

    /// Skips the padding before a number of `size` bytes.
    fn align(&mut self, size: usize) -> Option<()> {
        let aligned = self.offset.next_multiple_of(size.min(self.max_alignment));
        let padding = self.body.get(self.offset..aligned)?;
        self.offset = aligned;
        padding.iter().all(|&byte| byte == 0).then_some(())
    }

    fn take(&mut self, len: usize) -> Option<&'a [u8]> {
        let bytes = self.body.get(self.offset..self.offset.checked_add(len)?)?;
        self.offset += len;
        Some(bytes)
    }

    fn number<T: Num>(&mut self) -> Option<T> {
        if !self.offset.is_multiple_of(T::SIZE.min(self.max_alignment)) {
            self.align(T::SIZE)?;
        }
        let bytes = self.take(T::SIZE)?;
        if self.is_little_endian {
            return Some(T::get(bytes));
        }

        let mut swapped = [0u8; 8];
        swapped[..T::SIZE].copy_from_slice(bytes);
        swapped[..T::SIZE].reverse();
        Some(T::get(&swapped[..T::SIZE]))
    }
}

/// Appends one value for each of `ops` to its column. After a failure, the columns keep the values
/// that were appended before it.
pub(super) fn split(
    ops: &[FieldOp],
    cursor: &mut CdrCursor<'_>,
    columns: &mut [Column],
) -> Option<()> {
    for op in ops {
        match op {
            FieldOp::Number { column } => {
                match_column!(&mut columns[*column],
                    numbers(values) => values.push(cursor.number()?),
                    text(_ends, _bytes) => return None,
                    octets(values) => values.push(cursor.take(1)?[0]));
            }
            FieldOp::Text { column } => {
                let len = cursor.number::<u32>()? as usize;
                split_text(*column, len, cursor, columns)?;
            }
            FieldOp::Octets { len, column } => split_text(*column, *len, cursor, columns)?,
            FieldOp::Sequence { length_column, body } => {
                let length = cursor.number::<u32>()?;
                let Column::U32(lengths) = &mut columns[*length_column] else { return None };
                lengths.push(length);
                for _ in 0..length {
                    // An element of no bytes would let a length of 2^32 spin here.
                    let before = cursor.offset;
                    split(body, cursor, columns)?;
                    if cursor.offset == before {
                        return None;
                    }
                }
            }
            FieldOp::Array { length, body } => {
                for _ in 0..*length {
                    split(body, cursor, columns)?;
                }
            }
        }
    }
    Some(())
}

fn split_text(
    column: usize,
    len: usize,
    cursor: &mut CdrCursor<'_>,
    columns: &mut [Column],
) -> Option<()> {
    let text = cursor.take(len)?;
    if cursor.skipped_column == Some(column) {
        cursor.skipped_texts.push(cursor.offset - len..cursor.offset);
    } else if let Column::Text(ends, bytes) = &mut columns[column] {
        bytes.extend_from_slice(text);
        ends.push(bytes.len() as u32);
    }
    Some(())
}
