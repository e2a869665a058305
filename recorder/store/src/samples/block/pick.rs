//! Projection: decodes some leaf fields of a block and skips the other columns.

use std::fmt::Write;
use std::ops::Range;
use std::sync::Arc;

use tidewire_idl::FixedType;
use tidewire_table::stream::{DecodeError, Streams};

use super::by_instance::is_by_instance;
use super::decode::open;
use super::encode::SPLIT;
use super::header::BlockHeader;
use super::plan::{Check, Column, Count, LeafKind, Plan};
use crate::journal::record::u32_at;

/// The source times of some samples, ascending, and leaves of theirs.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Leaves {
    /// ns since the Unix epoch.
    pub times: Vec<i64>,
    /// In the order of the names that were asked for, each as long as the times.
    pub values: Vec<Leaf>,
}

/// The source times and some leaves of a whole block, shared with the cache.
#[derive(Clone, Debug)]
pub struct SharedLeaves {
    /// ns since the Unix epoch, ascending.
    pub times: Arc<Vec<i64>>,
    /// In the order of the names that were asked for.
    pub values: Vec<Arc<Leaf>>,
    /// The samples in the scan's time range.
    pub rows: Range<usize>,
}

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
    pub(crate) fn bytes(&self) -> usize {
        match self {
            Self::Bool(values) => values.len(),
            Self::I64(values) => size_of_val(&values[..]),
            Self::U64(values) => size_of_val(&values[..]),
            Self::F32(values) => size_of_val(&values[..]),
            Self::F64(values) => size_of_val(&values[..]),
            Self::Text(texts) => texts.text.len() + 4 * (texts.ends.len() + texts.numbers.len()),
        }
    }
}

/// Dictionary-encoded strings.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Texts {
    /// The dictionary's strings, concatenated, and the end of each.
    pub(super) text: String,
    pub(super) ends: Vec<u32>,
    pub(super) numbers: Vec<u32>,
}

impl Texts {
    /// The size of the dictionary. It may have duplicates and unused entries.
    pub fn count(&self) -> usize {
        self.ends.len()
    }

    /// A dictionary entry. Empty beyond [`Self::count`].
    pub fn get(&self, number: u32) -> &str {
        let at = number as usize;
        let start = at.checked_sub(1).map_or(0, |before| self.ends[before] as usize);
        self.ends.get(at).map_or("", |end| &self.text[start..*end as usize])
    }

    /// The dictionary index of each sample.
    pub fn numbers(&self) -> &[u32] {
        &self.numbers
    }
}

impl Leaves {
    /// Leaves out what is not in an inclusive range of time.
    pub fn within(&mut self, low: i64, high: i64) {
        let Range { start, end } = rows_within(&self.times, low, high);
        cut(&mut self.times, start, end);
        for leaf in &mut self.values {
            match leaf {
                Leaf::Bool(values) => cut(values, start, end),
                Leaf::I64(values) => cut(values, start, end),
                Leaf::U64(values) => cut(values, start, end),
                Leaf::F32(values) => cut(values, start, end),
                Leaf::F64(values) => cut(values, start, end),
                Leaf::Text(texts) => cut(&mut texts.numbers, start, end),
            }
        }
    }
}

/// The positions of ascending times that are in an inclusive range.
pub fn rows_within(times: &[i64], low: i64, high: i64) -> Range<usize> {
    let end = times.partition_point(|time| *time <= high);
    times.partition_point(|time| *time < low).min(end)..end
}

fn cut<T>(values: &mut Vec<T>, start: usize, end: usize) {
    values.truncate(end);
    values.drain(..start);
}

/// Decodes some leaves of a block whose samples are all data. `None` where payloads have to be made:
/// if some were kept whole, or may not decode as their type. Without any leaf the times are enough.
pub fn leaves(
    header: &BlockHeader,
    data: &[u8],
    plan: Option<&Plan>,
    names: &[&str],
) -> Result<Option<Leaves>, DecodeError> {
    let block = Block::open(header, data)?;
    let times = block.times()?;
    if !times.is_sorted() {
        return Ok(None);
    }
    let values = match (names, plan) {
        ([], _) => Some(Vec::new()),
        (_, None) => None,
        (_, Some(plan)) if block.decodes(plan)? => {
            let leaves: Result<Vec<_>, _> =
                names.iter().map(|name| block.leaf(plan, name, &times)).collect();
            leaves?.into_iter().collect()
        }
        _ => None,
    };
    Ok(values.map(|values| Leaves { times, values }))
}

/// Whether all payloads of a block decode as their type.
pub fn decodes(header: &BlockHeader, data: &[u8], plan: &Plan) -> Result<bool, DecodeError> {
    if is_by_instance(data) {
        // It would not have been ordered by instance otherwise.
        return open(header, data).map(|_| true);
    }
    Block::open(header, data)?.decodes(plan)
}

/// Whether all payloads of a block decode as their type, and all its strings are UTF-8.
pub(super) fn has_all_leaves(
    header: &BlockHeader,
    data: &[u8],
    plan: &Plan,
) -> Result<bool, DecodeError> {
    let block = Block::open(header, data)?;
    if !block.decodes(plan)? {
        return Ok(false);
    }
    for name in plan.text_names() {
        if block.leaf(plan, name, &[])?.is_none() {
            return Ok(false);
        }
    }
    Ok(true)
}

const SOURCE: usize = 0;
const DELAY: usize = 1;
const SEQUENCE: usize = 2;
const KINDS: usize = 6;
const HEADS: usize = 7;
const FIRST: usize = 9;

/// Codecs of streams with repeated values.
const CONST: u8 = 0;
const DICTIONARY: u8 = 4;

/// The streams of an ordinary block, or of a part of a block by instance.
pub struct Block<'a> {
    header: &'a BlockHeader,
    streams: Vec<&'a [u8]>,
}

fn split_streams(mut data: &[u8]) -> Result<Vec<&[u8]>, DecodeError> {
    let mut streams = Vec::new();
    while !data.is_empty() {
        let head = data.get(..5).ok_or("a column is missing")?;
        let len = 5 + u32_at(head, 1) as usize;
        let (stream, rest) = data.split_at_checked(len).ok_or("a column is truncated")?;
        streams.push(stream);
        data = rest;
    }
    Ok(streams)
}

impl<'a> Block<'a> {
    /// Verifies the checksum.
    pub fn open(header: &'a BlockHeader, data: &'a [u8]) -> Result<Self, DecodeError> {
        open(header, data)?;
        Ok(Self { header, streams: split_streams(data)? })
    }

    pub fn times(&self) -> Result<Vec<i64>, DecodeError> {
        self.stream(SOURCE)?.numbers(self.header.count as usize)
    }

    fn raw(&self, at: usize) -> Result<&'a [u8], DecodeError> {
        self.streams.get(at).copied().ok_or("a column is missing")
    }

    fn over(&self, bytes: &'a [u8]) -> Streams<'a> {
        Streams::new(bytes, self.header.count as usize, self.header.payload_bytes)
    }

    fn stream(&self, at: usize) -> Result<Streams<'a>, DecodeError> {
        Ok(self.over(self.raw(at)?))
    }

    /// The number of values of a column.
    fn count(&self, plan: &Plan, count: Count) -> Result<usize, DecodeError> {
        let elements = match count.lengths {
            None => self.header.count as usize,
            Some(column) => {
                let sequences = self.count(plan, plan.count(column))?;
                let lengths: Vec<u32> = self.stream(FIRST + column)?.numbers(sequences)?;
                lengths.iter().map(|length| *length as usize).sum()
            }
        };
        // Each value has at least one byte in a payload.
        let total = elements.checked_mul(count.times);
        total.filter(|total| *total as u64 <= self.header.payload_bytes).ok_or("a list is too long")
    }

    /// How many of the `rows` of a stream to decode in order to see all values: one if it is constant.
    fn distinct(&self, at: usize, rows: usize) -> Result<usize, DecodeError> {
        Ok(if self.raw(at)?[0] == CONST { rows.min(1) } else { rows })
    }

    /// Whether every payload was taken apart, and decodes as its type.
    fn decodes(&self, plan: &Plan) -> Result<bool, DecodeError> {
        let Some(checks) = plan.checks() else { return Ok(false) };
        if self.streams.len() != FIRST + plan.width() {
            return Ok(false);
        }
        let rows = self.header.count as usize;
        let kinds = self.stream(KINDS)?.octets(self.distinct(KINDS, rows)?)?;
        if kinds.iter().any(|kind| *kind != SPLIT) {
            return Ok(false);
        }
        // A header may declare padding that is absent. Then the decoder lacks the last bytes.
        let (_, heads) = self.stream(HEADS)?.texts(self.distinct(HEADS, rows)?)?;
        let padding = |head: &[u8]| usize::from(head[3] & 3);
        let padded = |head: &[u8]| padding(head) == 0 || Some(padding(head)) == plan.lacking();
        if !heads.chunks_exact(4).all(padded) {
            return Ok(false);
        }
        for (column, check) in checks {
            if !self.passes(plan, *column, *check)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn passes(&self, plan: &Plan, column: usize, check: Check) -> Result<bool, DecodeError> {
        let (at, rows) = (FIRST + column, self.count(plan, plan.count(column))?);
        let mut values = plan.empty(column);
        if !matches!(values, Column::Text(..)) {
            values.read(&mut self.stream(at)?, self.distinct(at, rows)?)?;
        }
        Ok(match (&values, check) {
            (Column::U8(bytes), Check::Flags) => bytes.iter().all(|byte| *byte <= 1),
            (Column::U32(lens), Check::MaxLen(max)) => lens.iter().all(|len| *len as usize <= max),
            (Column::Text(..), check) => {
                let (ends, bytes) = self.texts(at, rows)?;
                each(&ends, &bytes).all(|text| match check {
                    Check::Flags => text.iter().all(|byte| *byte <= 1),
                    Check::MaxLen(max) => text.len() <= max,
                    Check::Fixed(fixed) => fixed.unpack(text).is_some(),
                    Check::Text(max) => match text {
                        [] => true,
                        [text @ .., 0] => text.len() <= max,
                        _ => false,
                    },
                })
            }
            _ => false,
        })
    }

    /// The different texts of a column, or all: where they end, and their bytes.
    fn texts(&self, at: usize, rows: usize) -> Result<(Vec<u32>, Vec<u8>), DecodeError> {
        let stream = self.raw(at)?;
        if stream[0] != DICTIONARY {
            return self.over(stream).texts(self.distinct(at, rows)?);
        }
        let (mut ends, mut bytes) = (Vec::new(), Vec::new());
        for entry in dictionary(stream)?.0 {
            bytes.extend_from_slice(entry);
            ends.push(bytes.len() as u32);
        }
        Ok((ends, bytes))
    }

    /// `None` if the type has no such leaf, or a text is no UTF-8. Only the reception times need the source `times`.
    pub fn leaf(
        &self,
        plan: &Plan,
        name: &str,
        times: &[i64],
    ) -> Result<Option<Leaf>, DecodeError> {
        let Some((_, leaf)) = plan.leaf(name) else { return Ok(None) };
        let (at, rows) = (FIRST + leaf.column, self.count(plan, leaf.count)?);
        match leaf.is {
            LeafKind::Length(length) => return Ok(Some(Leaf::I64(vec![length.into(); rows]))),
            LeafKind::SequenceNumber => {
                return Ok(Some(Leaf::U64(self.stream(SEQUENCE)?.numbers(rows)?)));
            }
            LeafKind::ReceptionTime => {
                let delays: Vec<i64> = self.stream(DELAY)?.numbers(rows)?;
                let times = times.iter().zip(delays).map(|(time, delay)| time.wrapping_add(delay));
                return Ok(Some(Leaf::I64(times.collect())));
            }
            _ => {}
        }
        if matches!(leaf.is, LeafKind::Text | LeafKind::Fixed(_)) {
            let (ends, bytes) = self.texts(at, rows)?;
            let numbers = match self.raw(at)?[0] {
                CONST => vec![0; rows],
                DICTIONARY => {
                    let indices = self.over(dictionary(self.raw(at)?)?.1).octets(rows)?;
                    indices.into_iter().map(u32::from).collect()
                }
                _ => (0..rows as u32).collect(),
            };
            if numbers.iter().any(|number| *number as usize >= ends.len()) {
                return Err("a dictionary index is wrong");
            }
            let texts = match leaf.is {
                LeafKind::Fixed(fixed) => decimals(fixed, &ends, &bytes, numbers),
                _ => texts(&ends, &bytes, numbers),
            };
            return Ok(texts.map(Leaf::Text));
        }
        let mut column = plan.empty(leaf.column);
        column.read(&mut self.stream(at)?, rows)?;
        Ok(leaf_of(column, leaf.is))
    }
}

/// `None` if a text is no UTF-8.
pub(super) fn leaf_of(column: Column, kind: LeafKind) -> Option<Leaf> {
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
            Leaf::Text(texts(&ends, &bytes, (0..ends.len() as u32).collect())?)
        }
    })
}

fn integers<T: Into<i64>>(values: Vec<T>) -> Leaf {
    Leaf::I64(values.into_iter().map(Into::into).collect())
}

pub(super) fn each<'a>(ends: &'a [u32], bytes: &'a [u8]) -> impl Iterator<Item = &'a [u8]> {
    let mut start = 0;
    ends.iter().map(move |end| &bytes[std::mem::replace(&mut start, *end as usize)..*end as usize])
}

fn texts(ends: &[u32], bytes: &[u8], numbers: Vec<u32>) -> Option<Texts> {
    let mut texts = Texts { numbers, ..Texts::default() };
    for text in each(ends, bytes) {
        texts.text.push_str(std::str::from_utf8(text.strip_suffix(&[0]).unwrap_or(text)).ok()?);
        texts.ends.push(texts.text.len() as u32);
    }
    Some(texts)
}

fn decimals(fixed: FixedType, ends: &[u32], bytes: &[u8], numbers: Vec<u32>) -> Option<Texts> {
    let mut texts = Texts { numbers, ..Texts::default() };
    for octets in each(ends, bytes) {
        write!(texts.text, "{}", fixed.unpack(octets)?).ok()?;
        texts.ends.push(texts.text.len() as u32);
    }
    Some(texts)
}

/// The entries of a stream that is a dictionary, and the stream of the indices.
fn dictionary(stream: &[u8]) -> Result<(Vec<&[u8]>, &[u8]), DecodeError> {
    let mut rest = &stream[5..];
    let mut take = |len: usize| {
        let (head, tail) = rest.split_at_checked(len).ok_or("a dictionary is truncated")?;
        rest = tail;
        Ok::<_, DecodeError>(head)
    };
    let mut entries = Vec::new();
    for _ in 0..u32_at(take(4)?, 0) {
        let len = u32_at(take(4)?, 0) as usize;
        entries.push(take(len)?);
    }
    Ok((entries, rest))
}
