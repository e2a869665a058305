//! The index at the start of a block by instance: its parts, and the key and sample count of each
//! instance.
//!
//! An *instance* is the samples with one key. The *parts* follow the index, each encoded like a
//! block of its own: the *timeline* with the times of all samples, *pages* with the payloads of
//! whole instances, and the disposes. The index itself consists of *streams*, which are encoded
//! columns.

use std::ops::Range;

use tidewire_table::stream::{DecodeError, Streams, put_numbers, put_texts};

use crate::journal::record::u32_at;
use crate::samples::block::encode::Sealed;
use crate::samples::block::header::BlockHeader;
use crate::samples::block::layout::each_text;
use crate::samples::block::leaves::Leaf;
use crate::samples::block::plan::{Columns, Plan};
use crate::samples::block::rows::MAX_BLOCK_SAMPLES;

/// The index is a stream of this codec. Any other block starts with a stream of times.
const INDEX_CODEC: u8 = 12;

/// The index begins with its codec, the length of the stream, and the CRC-32 of what follows in it.
pub const INDEX_PREFIX_BYTES: usize = 9;
const LENGTH_OFFSET: usize = 1;
const CRC_OFFSET: usize = 5;

/// A damaged count must not cause a larger allocation. It is well above the payloads of a grown
/// block, which hold the keys.
const MAX_DECODED_BYTES: usize = 256 << 20;

const MISFIT: DecodeError = "the block's parts do not match its header";

/// Whether the data of a block begins with an index.
pub fn is_by_instance(data: &[u8]) -> bool {
    data.first() == Some(&INDEX_CODEC)
}

/// The size of the index, from the first [`INDEX_PREFIX_BYTES`] of a block.
pub fn index_len(data: &[u8]) -> Result<usize, DecodeError> {
    if !is_by_instance(data) || data.len() < INDEX_PREFIX_BYTES {
        return Err("the block has no index of instances");
    }
    // The length counts from the checksum on.
    Ok(CRC_OFFSET.saturating_add(u32_at(data, LENGTH_OFFSET) as usize))
}

/// Appends the index of a block. `counts` has the number of samples of each instance, and `keys`
/// its key members.
pub(super) fn put_index(
    out: &mut Vec<u8>,
    parts: &[Sealed],
    counts: &[u32],
    plan: &Plan,
    keys: &Columns,
) {
    let mut headers = Vec::new();
    let mut header_ends = Vec::new();
    for part in parts {
        headers.extend(part.header.write());
        header_ends.push(headers.len() as u32);
    }

    let mut body = Vec::new();
    put_numbers(&mut body, &[parts.len() as u32]);
    put_texts(&mut body, &header_ends, &headers);
    put_numbers(&mut body, &[counts.len() as u32]);
    put_numbers(&mut body, counts);
    put_numbers(&mut body, &[plan.keys().len() as u32]);
    put_numbers(&mut body, &key_columns(plan));
    plan.write_keys(keys, &mut body);

    out.push(INDEX_CODEC);
    out.extend_from_slice(&((size_of::<u32>() + body.len()) as u32).to_le_bytes());
    out.extend_from_slice(&crc32fast::hash(&body).to_le_bytes());
    out.extend_from_slice(&body);
}

/// The numbers of the key members among the columns of the type.
fn key_columns(plan: &Plan) -> Vec<u32> {
    plan.keys().iter().map(|key| key.column as u32).collect()
}

/// The timeline, a page or the disposes. Each has a checksum of its own, so that it can be read
/// alone.
#[derive(Clone, Debug)]
pub struct BlockPart {
    pub header: BlockHeader,
    /// The part occupies this range of the block's data.
    pub bytes: Range<usize>,
}

/// The parts of a block, which cover its data and its samples exactly.
pub(super) struct BlockParts {
    pub timeline: BlockPart,
    /// The pages, and then the disposes if there are any.
    pub samples: Vec<BlockPart>,
}

impl BlockParts {
    /// Reads the list of parts, and returns it with the rest of the index. `data` starts as the
    /// block does, and has at least the index.
    pub fn read<'d>(
        block: &BlockHeader,
        data: &'d [u8],
    ) -> Result<(Self, Streams<'d>), DecodeError> {
        let mut offset = index_len(data)?;
        let body = data.get(INDEX_PREFIX_BYTES..offset).ok_or("the block's index is truncated")?;
        if crc32fast::hash(body) != u32_at(data, CRC_OFFSET) {
            return Err("the checksum of the block's index is wrong");
        }

        let mut streams = Streams::within(body, MAX_DECODED_BYTES);
        let count = read_count(&mut streams)?;
        let (ends, headers) = streams.texts(count)?;
        let mut parts = Vec::new();
        for header in each_text(&ends, &headers) {
            let header = BlockHeader::read(header).map_err(|_| "a part's header is damaged")?;
            let bytes = offset..offset.saturating_add(header.data_len as usize);
            offset = bytes.end;
            parts.push(BlockPart { header, bytes });
        }
        if parts.is_empty() || offset != block.data_len as usize {
            return Err(MISFIT);
        }

        let parts = Self { timeline: parts.remove(0), samples: parts };
        if !parts.add_up_to(block) {
            return Err(MISFIT);
        }
        Ok((parts, streams))
    }

    fn add_up_to(&self, block: &BlockHeader) -> bool {
        let headers = || self.samples.iter().map(|part| &part.header);
        let samples: u64 = headers().map(|header| u64::from(header.count)).sum();
        let payload_bytes: u128 = headers().map(|header| u128::from(header.payload_bytes)).sum();
        block.count as usize <= MAX_BLOCK_SAMPLES
            && self.timeline.header.count == block.count
            && samples == u64::from(block.count)
            && payload_bytes == u128::from(block.payload_bytes)
    }
}

fn read_count(streams: &mut Streams<'_>) -> Result<usize, DecodeError> {
    Ok(streams.numbers::<u32>(1)?[0] as usize)
}

/// The instances of a block, ascending by key. Its *rows* are its data samples, instance by
/// instance and ascending by time in each.
#[derive(Debug)]
pub struct InstanceIndex {
    /// The name of each key member, and its value in each instance.
    keys: Vec<(String, Leaf)>,
    /// The first row of each instance, followed by the total number of rows.
    starts: Vec<u32>,
    pages: Vec<InstancePage>,
    pub(crate) timeline: BlockPart,
}

/// Consecutive instances that are decoded together.
#[derive(Debug)]
pub struct InstancePage {
    pub instances: Range<usize>,
    pub rows: Range<usize>,
    pub(crate) part: BlockPart,
}

impl InstanceIndex {
    /// Reads the index from the start of a block's data, and checks it against the block's header.
    pub(crate) fn read(block: &BlockHeader, data: &[u8], plan: &Plan) -> Result<Self, DecodeError> {
        let (parts, mut streams) = BlockParts::read(block, data)?;
        let instances = read_count(&mut streams)?;
        let counts: Vec<u32> = streams.numbers(instances)?;
        let rows: u64 = counts.iter().map(|count| u64::from(*count)).sum();
        if rows != u64::from(block.alive) || counts.contains(&0) {
            return Err(MISFIT);
        }

        let mut starts = Vec::with_capacity(instances + 1);
        starts.push(0);
        for (instance, count) in counts.iter().enumerate() {
            starts.push(starts[instance] + count);
        }

        let pages = find_pages(parts.samples, &starts)?;
        let keys = read_keys(&mut streams, instances, plan)?;
        Ok(Self { keys, starts, pages, timeline: parts.timeline })
    }

    pub fn instance_count(&self) -> usize {
        self.starts.len() - 1
    }

    pub fn rows_of(&self, instance: usize) -> Range<usize> {
        self.starts[instance] as usize..self.starts[instance + 1] as usize
    }

    /// The name of each key member, and its value in each instance. The first member ascends.
    pub fn keys(&self) -> &[(String, Leaf)] {
        &self.keys
    }

    /// The values of some key members in each instance. `None` if one of them is not in the index.
    pub fn key_leaves(&self, names: &[&str]) -> Option<Vec<&Leaf>> {
        let keys = names.iter().map(|name| self.keys.iter().find(|(member, _)| member == name));
        keys.map(|key| key.map(|(_, values)| values)).collect()
    }

    pub fn pages(&self) -> &[InstancePage] {
        &self.pages
    }

    /// The number of the page that has a row.
    pub fn page_of(&self, row: usize) -> usize {
        self.pages.partition_point(|page| page.rows.end <= row)
    }

    /// Estimates the memory that the index takes, for the cache.
    pub(crate) fn bytes(&self) -> usize {
        let keys: usize = self.keys.iter().map(|(_, leaf)| leaf.bytes()).sum();
        let stats = self.pages.iter().map(|page| size_of_val(&page.part.header.stats[..]));
        keys + stats.sum::<usize>() + size_of_val(&self.starts[..]) + size_of_val(&self.pages[..])
    }
}

/// Finds the instances and rows of each page. The pages must have whole instances, and all of them.
fn find_pages(parts: Vec<BlockPart>, starts: &[u32]) -> Result<Vec<InstancePage>, DecodeError> {
    let mut pages = Vec::new();
    let mut first = 0;
    // The part of the disposes has no data samples, and is no page.
    for part in parts.into_iter().filter(|part| part.header.alive > 0) {
        let end_row = starts[first].saturating_add(part.header.count);
        let end = starts.binary_search(&end_row).map_err(|_| MISFIT)?;
        let rows = starts[first] as usize..end_row as usize;
        pages.push(InstancePage { instances: first..end, rows, part });
        first = end;
    }
    if first + 1 == starts.len() { Ok(pages) } else { Err(MISFIT) }
}

fn read_keys(
    streams: &mut Streams<'_>,
    instances: usize,
    plan: &Plan,
) -> Result<Vec<(String, Leaf)>, DecodeError> {
    let members = read_count(streams)?;
    // A repair may have given the topic a type with the same layout and other keys.
    if members == 0 || streams.numbers::<u32>(members)? != key_columns(plan) {
        return Err("the block is ordered by other members than the keys of its type");
    }

    let mut keys = Vec::new();
    for key in plan.keys() {
        let mut column = plan.empty_column(key.column);
        column.read(streams, instances)?;
        let leaf = Leaf::from_column(column, key.kind).ok_or("a key is not UTF-8")?;
        keys.push((key.name.clone(), leaf));
    }
    Ok(keys)
}
