//! The columns of a block in memory, while its payloads are split or joined.
//!
//! A column has the values of one field of the type, in their original width. It is stored as one
//! *stream*. A *text* is any string of bytes.

use tidewire_table::stream::{DecodeError, Streams, put_numbers, put_octets};

use crate::samples::block::header::Stats;
use crate::samples::block::large::put_texts;

/// The type of a column's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ColumnKind {
    U8,
    I16,
    U16,
    I32,
    U32,
    I64,
    U64,
    F32,
    F64,
    /// Strings with their NUL, octet sequences and arrays.
    Text,
}

#[derive(Debug)]
pub(in crate::samples::block) enum Column {
    U8(Vec<u8>),
    I16(Vec<i16>),
    U16(Vec<u16>),
    I32(Vec<i32>),
    U32(Vec<u32>),
    I64(Vec<i64>),
    U64(Vec<u64>),
    F32(Vec<f32>),
    F64(Vec<f64>),
    /// The end of each text, and the bytes of all.
    Text(Vec<u32>, Vec<u8>),
}

/// How much a column holds.
#[derive(Clone, Copy, Debug)]
struct ColumnSize {
    values: usize,
    text_bytes: usize,
}

/// All columns of a type.
#[derive(Debug)]
pub struct Columns {
    pub(super) columns: Vec<Column>,
    /// The sizes at the last [`Self::checkpoint`]. The list is kept, so that no payload allocates
    /// one.
    saved_sizes: Vec<ColumnSize>,
}

impl Columns {
    pub(super) fn new(kinds: &[ColumnKind]) -> Self {
        let columns = kinds.iter().map(|&kind| Column::new(kind)).collect();
        Self { columns, saved_sizes: Vec::new() }
    }

    /// Remembers the sizes of the columns, before a payload that may fail to split.
    #[inline]
    pub(super) fn checkpoint(&mut self) {
        self.saved_sizes.clear();
        self.saved_sizes.extend(self.columns.iter().map(Column::size));
    }

    /// Removes the values that were added since the last checkpoint.
    pub(super) fn roll_back(&mut self) {
        for (column, size) in self.columns.iter_mut().zip(&self.saved_sizes) {
            column.truncate(*size);
        }
    }

    /// The bytes in all columns of texts.
    pub fn text_bytes(&self) -> usize {
        self.columns.iter().map(|column| column.size().text_bytes).sum()
    }

    /// The number of the first column whose texts have more than `bytes` together.
    pub fn text_column_larger_than(&self, bytes: usize) -> Option<usize> {
        self.columns.iter().position(|column| column.size().text_bytes > bytes)
    }

    /// After the first row, makes room for `rows` rows with texts of the same sizes, up to
    /// `max_bytes` in all. Growing would copy them.
    pub fn reserve_texts(&mut self, rows: usize, max_bytes: usize) {
        let mut left = max_bytes;
        for column in &mut self.columns {
            if let Column::Text(_, bytes) = column {
                let expected = bytes.len().saturating_mul(rows).min(left);
                bytes.reserve_exact(expected.saturating_sub(bytes.len()));
                left -= expected;
            }
        }
    }
}

/// Matches on a [`Column`] with three arms: `numbers` for all types of two bytes or more, `text`
/// and `octets`.
macro_rules! match_column {
    (
        $column:expr,
        numbers($values:ident) => $body:expr,
        text($ends:ident, $bytes:ident) => $text:expr,
        octets($octets:ident) => $byte:expr
    ) => {
        match $column {
            Column::U8($octets) => $byte,
            Column::I16($values) => $body,
            Column::U16($values) => $body,
            Column::I32($values) => $body,
            Column::U32($values) => $body,
            Column::I64($values) => $body,
            Column::U64($values) => $body,
            Column::F32($values) => $body,
            Column::F64($values) => $body,
            Column::Text($ends, $bytes) => $text,
        }
    };
}

impl Column {
    pub(super) fn new(kind: ColumnKind) -> Self {
        match kind {
            ColumnKind::U8 => Self::U8(Vec::new()),
            ColumnKind::I16 => Self::I16(Vec::new()),
            ColumnKind::U16 => Self::U16(Vec::new()),
            ColumnKind::I32 => Self::I32(Vec::new()),
            ColumnKind::U32 => Self::U32(Vec::new()),
            ColumnKind::I64 => Self::I64(Vec::new()),
            ColumnKind::U64 => Self::U64(Vec::new()),
            ColumnKind::F32 => Self::F32(Vec::new()),
            ColumnKind::F64 => Self::F64(Vec::new()),
            ColumnKind::Text => Self::Text(Vec::new(), Vec::new()),
        }
    }

    fn size(&self) -> ColumnSize {
        match_column!(self,
            numbers(values) => ColumnSize { values: values.len(), text_bytes: 0 },
            text(ends, bytes) => ColumnSize { values: ends.len(), text_bytes: bytes.len() },
            octets(values) => ColumnSize { values: values.len(), text_bytes: 0 })
    }

    fn truncate(&mut self, size: ColumnSize) {
        match_column!(self,
            numbers(values) => values.truncate(size.values),
            text(ends, bytes) => {
                ends.truncate(size.values);
                bytes.truncate(size.text_bytes);
            },
            octets(values) => values.truncate(size.values));
    }

    /// Appends the values as a stream.
    pub(super) fn write(&self, out: &mut Vec<u8>) {
        match_column!(self,
            numbers(values) => put_numbers(out, values),
            text(ends, bytes) => put_texts(out, ends, bytes),
            octets(values) => put_octets(out, values));
    }

    /// Replaces the values with the `count` values of the next stream.
    pub(in crate::samples::block) fn read(
        &mut self,
        streams: &mut Streams<'_>,
        count: usize,
    ) -> Result<(), DecodeError> {
        match_column!(self,
            numbers(values) => *values = streams.numbers(count)?,
            text(ends, bytes) => (*ends, *bytes) = streams.texts(count)?,
            octets(values) => *values = streams.octets(count)?);
        Ok(())
    }

    pub(super) fn stats(&self) -> Stats {
        match self {
            Self::U8(values) => exact_stats(values),
            Self::I16(values) => exact_stats(values),
            Self::U16(values) => exact_stats(values),
            Self::I32(values) => exact_stats(values),
            Self::U32(values) => exact_stats(values),
            Self::I64(values) => stats(values, |&value| floats_around(value as f64, value.into())),
            Self::U64(values) => stats(values, |&value| floats_around(value as f64, value.into())),
            Self::F32(values) => exact_stats(values),
            Self::F64(values) => exact_stats(values),
            Self::Text(..) => Stats::default(),
        }
    }
}

/// The nearest floats at or below and at or above an integer.
fn floats_around(nearest: f64, exact: i128) -> (f64, f64) {
    let down = if nearest as i128 > exact { nearest.next_down() } else { nearest };
    let up = if (nearest as i128) < exact { nearest.next_up() } else { nearest };
    (down, up)
}

/// The statistics of numbers that an `f64` holds exactly.
fn exact_stats<T: Copy + Into<f64>>(values: &[T]) -> Stats {
    stats(values, |&value| (value.into(), value.into()))
}

/// Computes statistics. `bounds` rounds a value down and up, so that no value is outside of their
/// range.
fn stats<T>(values: &[T], bounds: impl Fn(&T) -> (f64, f64)) -> Stats {
    let mut out =
        Stats { count: values.len() as u32, min: f64::INFINITY, max: f64::NEG_INFINITY, sum: 0.0 };
    for value in values {
        let (down, up) = bounds(value);
        out.min = out.min.min(down);
        out.max = out.max.max(up);
        out.sum += down;
    }

    // `min` and `max` ignore a NaN, and yet no filter may skip a block that has one.
    if out.sum.is_nan() {
        out.min = f64::NEG_INFINITY;
        out.max = f64::INFINITY;
    }
    out
}

pub(super) use match_column;
