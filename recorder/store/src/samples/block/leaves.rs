//! The decoded columns that a query gets of a block.
//!
//! A *leaf* is a field of a topic's type that has no fields itself: a number, a boolean or a
//! string.

use std::fmt::Write;
use std::ops::Range;
use std::sync::Arc;

use tidewire_idl::FixedType;

use super::layout::{TextColumn, each_text};
use super::plan::{Column, LeafKind};

/// The source times of some samples, ascending, and leaves of theirs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Leaves {
    /// The source times, in ns since the Unix epoch.
    pub times: Vec<i64>,
    /// The leaves in the order of the names that were asked for. Each is as long as the times.
    pub values: Vec<Leaf>,
}

impl Leaves {
    /// Keeps only the samples with times in `low..=high`.
    pub fn within(&mut self, low: i64, high: i64) {
        let rows = rows_within(&self.times, low, high);
        keep_range(&mut self.times, &rows);
        for leaf in &mut self.values {
            match leaf {
                Leaf::Bool(values) => keep_range(values, &rows),
                Leaf::I64(values) => keep_range(values, &rows),
                Leaf::U64(values) => keep_range(values, &rows),
                Leaf::F32(values) => keep_range(values, &rows),
                Leaf::F64(values) => keep_range(values, &rows),
                Leaf::Text(texts) => keep_range(&mut texts.numbers, &rows),
            }
        }
    }
}

/// The positions of ascending times that are in an inclusive range.
pub fn rows_within(times: &[i64], low: i64, high: i64) -> Range<usize> {
    let end = times.partition_point(|time| *time <= high);
    let start = times.partition_point(|time| *time < low);
    start.min(end)..end
}

fn keep_range<T>(values: &mut Vec<T>, range: &Range<usize>) {
    values.truncate(range.end);
    values.drain(..range.start);
}

/// The source times and some leaves of a whole block, shared with the cache.
#[derive(Clone, Debug)]
pub struct SharedLeaves {
    /// The source times in ns since the Unix epoch, ascending.
    pub times: Arc<Vec<i64>>,
    /// The leaves in the order of the names that were asked for.
    pub values: Vec<Arc<Leaf>>,
    /// The samples in the scan's time range.
    pub rows: Range<usize>,
}

/// The values of one leaf field.
#[derive(Clone, Debug, PartialEq)]
pub enum Leaf {
    Bool(Vec<bool>),
    /// Every integer that fits `i64`.
    I64(Vec<i64>),
    /// `unsigned long long`.
    U64(Vec<u64>),
    F32(Vec<f32>),
    F64(Vec<f64>),
    Text(Texts),
}

impl Leaf {
    /// Converts a column from the width in which it is stored. Returns `None` if a string is not
    /// UTF-8.
    pub(super) fn from_column(column: Column, kind: LeafKind) -> Option<Self> {
        Some(match column {
            Column::U8(bytes) => match kind {
                LeafKind::Bool => Leaf::Bool(bytes.iter().map(|byte| *byte != 0).collect()),
                LeafKind::Signed => {
                    Leaf::I64(bytes.iter().map(|byte| i64::from(*byte as i8)).collect())
                }
                _ => integers(bytes),
            },
            Column::I16(values) => integers(values),
            Column::U16(values) => integers(values),
            Column::I32(values) => integers(values),
            Column::U32(values) => integers(values),
            Column::I64(values) => Leaf::I64(values),
            Column::U64(values) => Leaf::U64(values),
            Column::F32(values) => Leaf::F32(values),
            Column::F64(values) => Leaf::F64(values),
            Column::Text(ends, bytes) => {
                let numbers = (0..ends.len() as u32).collect();
                Leaf::Text(Texts::from_strings(each_text(&ends, &bytes), numbers)?)
            }
        })
    }

    /// The memory that the values take, for the cache.
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Bool(values) => values.len(),
            Self::I64(values) => size_of_val(&values[..]),
            Self::U64(values) => size_of_val(&values[..]),
            Self::F32(values) => size_of_val(&values[..]),
            Self::F64(values) => size_of_val(&values[..]),
            Self::Text(texts) => {
                texts.text.len() + size_of_val(&texts.ends[..]) + size_of_val(&texts.numbers[..])
            }
        }
    }
}

fn integers<T: Into<i64>>(values: Vec<T>) -> Leaf {
    Leaf::I64(values.into_iter().map(Into::into).collect())
}

/// Dictionary-encoded strings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Texts {
    /// The dictionary's strings, concatenated, and the end of each.
    pub(super) text: String,
    pub(super) ends: Vec<u32>,
    /// The dictionary index of each value.
    pub(super) numbers: Vec<u32>,
}

impl Texts {
    /// Makes a dictionary of CDR strings, without their final NULs. Returns `None` if one is not
    /// UTF-8.
    pub(super) fn from_strings<'a>(
        entries: impl Iterator<Item = &'a [u8]>,
        numbers: Vec<u32>,
    ) -> Option<Self> {
        let mut texts = Self { numbers, ..Self::default() };
        for entry in entries {
            let without_nul = entry.strip_suffix(&[0]).unwrap_or(entry);
            texts.text.push_str(std::str::from_utf8(without_nul).ok()?);
            texts.ends.push(texts.text.len() as u32);
        }
        Some(texts)
    }

    /// Makes a dictionary of the digits of packed decimals. Returns `None` if one is invalid.
    pub(super) fn from_decimals(
        fixed: FixedType,
        entries: &TextColumn,
        numbers: Vec<u32>,
    ) -> Option<Self> {
        let mut texts = Self { numbers, ..Self::default() };
        for octets in entries.iter() {
            write!(texts.text, "{}", fixed.unpack(octets)?).ok()?;
            texts.ends.push(texts.text.len() as u32);
        }
        Some(texts)
    }

    /// The size of the dictionary. It may have duplicates and unused entries.
    pub fn count(&self) -> usize {
        self.ends.len()
    }

    /// A dictionary entry. `number` should be below [`Self::count`].
    pub fn get(&self, number: u32) -> &str {
        let index = number as usize;
        let start = if index == 0 { 0 } else { self.ends[index - 1] as usize };
        self.ends.get(index).map_or("", |end| &self.text[start..*end as usize])
    }

    /// The dictionary index of each sample.
    pub fn numbers(&self) -> &[u32] {
        &self.numbers
    }
}
