//! Projection: decodes some leaf fields of a block and skips the other columns.
//!
//! A columnar block has a *stream*, an encoded column, for each field in the [`Plan`] of its type.
//! Reading those directly must give the same result as decoding each payload as CDR. So the columns
//! are first checked for anything that the CDR decoder would refuse, such as a boolean of 2. If
//! there is any, the caller falls back to whole samples.

use tidewire_table::stream::{DecodeError, Streams};

use super::by_instance::is_by_instance;
use super::decode::open;
use super::header::BlockHeader;
use super::layout::{ENCAPSULATION_BYTES, SPLIT, STREAM_HEAD_BYTES, TextColumn, codec, stream};
use super::leaves::{Leaf, Leaves, Texts};
use super::plan::{Column, LeafKind, Plan, ValueCheck, ValueCount, declared_padding};
use crate::journal::record::u32_at;

/// Decodes some leaves of a block whose samples are all data. Returns `None` if the caller has to
/// decode whole samples, because some payloads were not split or may not decode as their type.
pub fn leaves(
    header: &BlockHeader,
    data: &[u8],
    plan: Option<&Plan>,
    names: &[&str],
) -> Result<Option<Leaves>, DecodeError> {
    let block = BlockStreams::open(header, data)?;
    let times = block.times()?;
    if !times.is_sorted() {
        return Ok(None);
    }
    if names.is_empty() {
        return Ok(Some(Leaves { times, values: Vec::new() }));
    }

    let Some(plan) = plan else { return Ok(None) };
    if !block.decodes(plan)? {
        return Ok(None);
    }

    let mut leaves = Vec::with_capacity(names.len());
    for name in names {
        leaves.push(block.leaf(plan, name, &times)?);
    }
    let values: Option<Vec<Leaf>> = leaves.into_iter().collect();
    Ok(values.map(|values| Leaves { times, values }))
}

/// Whether all payloads of a block decode as their type.
pub fn decodes(header: &BlockHeader, data: &[u8], plan: &Plan) -> Result<bool, DecodeError> {
    if is_by_instance(data) {
        // A block is ordered by instance only if they do, so a correct checksum is enough.
        open(header, data)?;
        return Ok(true);
    }
    BlockStreams::open(header, data)?.decodes(plan)
}

/// Whether all payloads of a block decode as their type, and all its strings are UTF-8.
pub(super) fn has_all_leaves(
    header: &BlockHeader,
    data: &[u8],
    plan: &Plan,
) -> Result<bool, DecodeError> {
    let block = BlockStreams::open(header, data)?;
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

/// The streams of an ordinary block, or of a part of a block by instance.
pub struct BlockStreams<'a> {
    header: &'a BlockHeader,
    /// The bytes of each stream, including its head.
    streams: Vec<&'a [u8]>,
}

impl<'a> BlockStreams<'a> {
    /// Verifies the checksum and finds the streams, without decoding any.
    pub fn open(header: &'a BlockHeader, data: &'a [u8]) -> Result<Self, DecodeError> {
        open(header, data)?;
        Ok(Self { header, streams: split_streams(data)? })
    }

    /// Decodes the source times.
    pub fn times(&self) -> Result<Vec<i64>, DecodeError> {
        self.decoder(stream::SOURCE_TIMES)?.numbers(self.header.count as usize)
    }

    /// Decodes one leaf. Returns `None` if the type has no such leaf, or a string is not UTF-8.
    /// Only the reception times need the source `times`.
    pub fn leaf(
        &self,
        plan: &Plan,
        name: &str,
        times: &[i64],
    ) -> Result<Option<Leaf>, DecodeError> {
        let Some(leaf) = plan.leaf(name) else { return Ok(None) };
        let number = stream::FIRST_COLUMN + leaf.column;
        let count = self.value_count(plan, leaf.count)?;

        Ok(match leaf.kind {
            LeafKind::Length(length) => Some(Leaf::I64(vec![length.into(); count])),
            LeafKind::SequenceNumber => {
                Some(Leaf::U64(self.decoder(stream::SEQUENCE_NUMBERS)?.numbers(count)?))
            }
            LeafKind::ReceptionTime => {
                let delays: Vec<i64> = self.decoder(stream::DELAYS)?.numbers(count)?;
                let times = times.iter().zip(delays).map(|(time, delay)| time.wrapping_add(delay));
                Some(Leaf::I64(times.collect()))
            }
            LeafKind::Text => {
                let entries = self.text_entries(number, count)?;
                let indices = self.text_indices(number, count, &entries)?;
                Texts::from_strings(entries.iter(), indices).map(Leaf::Text)
            }
            LeafKind::Fixed(fixed) => {
                let entries = self.text_entries(number, count)?;
                let indices = self.text_indices(number, count, &entries)?;
                Texts::from_decimals(fixed, &entries, indices).map(Leaf::Text)
            }
            LeafKind::Number | LeafKind::Signed | LeafKind::Bool => {
                let mut column = plan.empty_column(leaf.column);
                column.read(&mut self.decoder(number)?, count)?;
                Leaf::from_column(column, leaf.kind)
            }
        })
    }

    /// Whether every payload was split into columns, and decodes as its type.
    fn decodes(&self, plan: &Plan) -> Result<bool, DecodeError> {
        let Some(checks) = plan.checks() else { return Ok(false) };
        if self.streams.len() != stream::FIRST_COLUMN + plan.column_count() {
            return Ok(false);
        }
        if !self.are_all_split()? || !self.have_declared_padding(plan)? {
            return Ok(false);
        }
        for (column, check) in checks {
            if !self.passes(plan, *column, *check)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn are_all_split(&self) -> Result<bool, DecodeError> {
        let count = self.stored_count(stream::ROW_KINDS, self.header.count as usize)?;
        let kinds = self.decoder(stream::ROW_KINDS)?.octets(count)?;
        Ok(kinds.iter().all(|kind| *kind == SPLIT))
    }

    /// Whether the payloads are known to have the padding that their encapsulation headers declare.
    /// If it is absent, the CDR decoder cuts off their last bytes instead.
    fn have_declared_padding(&self, plan: &Plan) -> Result<bool, DecodeError> {
        let count = self.stored_count(stream::ENCAPSULATIONS, self.header.count as usize)?;
        let (_, heads) = self.decoder(stream::ENCAPSULATIONS)?.texts(count)?;
        let (heads, _) = heads.as_chunks::<ENCAPSULATION_BYTES>();
        let mut paddings = heads.iter().map(|head| declared_padding(head));
        Ok(paddings.all(|padding| padding == 0 || Some(padding) == plan.fixed_end_padding()))
    }

    /// Whether all values of a column pass a check.
    fn passes(&self, plan: &Plan, column: usize, check: ValueCheck) -> Result<bool, DecodeError> {
        let number = stream::FIRST_COLUMN + column;
        let count = self.value_count(plan, plan.count(column))?;
        let mut values = plan.empty_column(column);
        if matches!(values, Column::Text(..)) {
            let entries = self.text_entries(number, count)?;
            return Ok(entries.iter().all(|text| check.accepts_bytes(text)));
        }

        values.read(&mut self.decoder(number)?, self.stored_count(number, count)?)?;
        Ok(match (&values, check) {
            (Column::U8(bytes), ValueCheck::Booleans) => check.accepts_bytes(bytes),
            (Column::U32(lens), ValueCheck::MaxLen(max)) => {
                lens.iter().all(|len| *len as usize <= max)
            }
            _ => false,
        })
    }

    /// The number of values of a column. Inside a sequence, it follows from that one's lengths.
    fn value_count(&self, plan: &Plan, count: ValueCount) -> Result<usize, DecodeError> {
        let elements = match count.lengths {
            None => self.header.count as usize,
            Some(column) => {
                let sequences = self.value_count(plan, plan.count(column))?;
                let lengths: Vec<u32> =
                    self.decoder(stream::FIRST_COLUMN + column)?.numbers(sequences)?;
                lengths.iter().map(|length| *length as usize).sum()
            }
        };

        match elements.checked_mul(count.repeats) {
            // Each value has at least one byte in a payload.
            Some(total) if total as u64 <= self.header.payload_bytes => Ok(total),
            _ => Err("a list is too long"),
        }
    }

    /// How many of the `count` values of a stream to decode in order to see all different ones.
    fn stored_count(&self, number: usize, count: usize) -> Result<usize, DecodeError> {
        Ok(if self.codec(number)? == codec::CONSTANT { count.min(1) } else { count })
    }

    /// The texts that a stream stores: its constant, its dictionary, or else all `count` values.
    fn text_entries(&self, number: usize, count: usize) -> Result<TextColumn, DecodeError> {
        if self.codec(number)? != codec::DICTIONARY {
            let (ends, bytes) = self.decoder(number)?.texts(self.stored_count(number, count)?)?;
            return Ok(TextColumn { ends, bytes });
        }

        let mut entries = TextColumn::default();
        for entry in DictionaryStream::parse(self.bytes(number)?)?.entries {
            entries.push(entry);
        }
        Ok(entries)
    }

    /// The index into [`Self::text_entries`] of each of the `count` values of a stream.
    fn text_indices(
        &self,
        number: usize,
        count: usize,
        entries: &TextColumn,
    ) -> Result<Vec<u32>, DecodeError> {
        let indices = match self.codec(number)? {
            codec::CONSTANT => vec![0; count],
            codec::DICTIONARY => {
                let dictionary = DictionaryStream::parse(self.bytes(number)?)?;
                let indices = self.decoder_of(dictionary.indices).octets(count)?;
                indices.into_iter().map(u32::from).collect()
            }
            _ => (0..count as u32).collect(),
        };
        if indices.iter().any(|index| *index as usize >= entries.ends.len()) {
            return Err("a dictionary index is wrong");
        }
        Ok(indices)
    }

    fn bytes(&self, number: usize) -> Result<&'a [u8], DecodeError> {
        self.streams.get(number).copied().ok_or("a column is missing")
    }

    fn codec(&self, number: usize) -> Result<u8, DecodeError> {
        Ok(self.bytes(number)?[0])
    }

    fn decoder(&self, number: usize) -> Result<Streams<'a>, DecodeError> {
        Ok(self.decoder_of(self.bytes(number)?))
    }

    /// A decoder that allocates no more than the block's header justifies.
    fn decoder_of(&self, bytes: &'a [u8]) -> Streams<'a> {
        Streams::new(bytes, self.header.count as usize, self.header.payload_bytes)
    }
}

fn split_streams(mut data: &[u8]) -> Result<Vec<&[u8]>, DecodeError> {
    let mut streams = Vec::new();
    while !data.is_empty() {
        let head = data.get(..STREAM_HEAD_BYTES).ok_or("a column is missing")?;
        // The length follows the byte of the codec.
        let len = STREAM_HEAD_BYTES + u32_at(head, 1) as usize;
        let (stream, rest) = data.split_at_checked(len).ok_or("a column is truncated")?;
        streams.push(stream);
        data = rest;
    }
    Ok(streams)
}

/// A stream of texts in [`codec::DICTIONARY`].
struct DictionaryStream<'a> {
    entries: Vec<&'a [u8]>,
    /// A stream of octets with the entry of each value.
    indices: &'a [u8],
}

impl<'a> DictionaryStream<'a> {
    /// Parses the number of entries, and then the length and the bytes of each.
    fn parse(stream: &'a [u8]) -> Result<Self, DecodeError> {
        let mut rest = &stream[STREAM_HEAD_BYTES..];
        let mut take = |len: usize| rest.split_off(..len).ok_or("a dictionary is truncated");

        let count = u32_at(take(size_of::<u32>())?, 0);
        let mut entries = Vec::new();
        for _ in 0..count {
            let len = u32_at(take(size_of::<u32>())?, 0) as usize;
            entries.push(take(len)?);
        }
        Ok(Self { entries, indices: rest })
    }
}
