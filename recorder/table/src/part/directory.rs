//! The directory at the end of a part file: its tables, their series and columns, and every block.
//!
//! A *block* has consecutive rows of one table. It consists of *streams*, which are read and
//! checksummed separately: the row count of each series, the times, and one for each column. Blocks
//! and streams follow each other without gaps, so the directory stores lengths and no offsets.
//!
//! `put` encodes and `get` decodes. `docs/development/file-formats.md` specifies the bytes.

use std::sync::Arc;

use super::layout::{HEADER_BYTES, Trailer};
use super::statistics::ColumnEntry;
use crate::cells::{Kind, Texts};
use crate::name::TableName;
use crate::schema::Column;
use crate::stream::{
    DecodeError, Streams, put_integers, put_quick, put_quick_texts, put_table_name, put_texts,
    signed_bits,
};

// These are indices into `Block::streams`.
pub const SERIES_STREAM: usize = 0;
pub const TIMES_STREAM: usize = 1;
pub const FIRST_COLUMN_STREAM: usize = 2;

/// The most bytes that one byte of a directory may decode to. It is high because a constant list
/// takes a few bytes, however long it is.
const MAX_EXPANSION: usize = 1 << 12;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Directory {
    /// The last journal sequence number whose rows the file may have.
    pub seq: u64,
    /// The numbers of the files that were compacted into this one.
    pub replaces: Vec<u64>,
    pub tables: Vec<TableEntry>,
}

/// One table of a file.
#[derive(Clone, Debug, PartialEq)]
pub struct TableEntry {
    pub name: TableName,
    pub series_count: usize,
    /// The tags, ascending by name.
    pub tags: Vec<TagEntry>,
    pub columns: Vec<ColumnEntry>,
    pub blocks: Vec<Block>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct TagEntry {
    pub name: Arc<str>,
    /// The tag's value in each series, in the order of the file.
    pub values: Texts,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Block {
    pub row_count: u32,
    /// The index of the block's first series among those of its table in the file.
    pub first_series: u32,
    pub series_count: u32,
    pub min_time: i64,
    pub max_time: i64,
    /// Where the first stream begins in the file.
    pub offset: u64,
    pub streams: Vec<StreamEntry>,
}

/// The length in bytes and the CRC-32 of a stream.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct StreamEntry {
    pub len: u32,
    pub crc: u32,
}

impl StreamEntry {
    /// Stands for a stream that a block does not need, such as that of a column without values.
    pub const EMPTY: Self = Self { len: 0, crc: 0 };
}

impl Block {
    /// The index after that of the block's last series.
    pub fn series_end(&self) -> u32 {
        self.first_series + self.series_count
    }

    /// Where a stream begins in the file.
    pub fn stream_offset(&self, stream: usize) -> u64 {
        let earlier = &self.streams[..stream];
        self.offset + earlier.iter().map(|stream| u64::from(stream.len)).sum::<u64>()
    }

    fn end_offset(&self) -> u64 {
        self.stream_offset(self.streams.len())
    }
}

impl Directory {
    /// Appends the directory and the trailer. `offset` is the directory's position in the file.
    pub fn put_with_trailer(&self, out: &mut Vec<u8>, offset: u64) {
        let start = out.len();
        self.put(out);
        let bytes = &out[start..];
        let trailer = Trailer {
            directory_offset: offset,
            directory_len: bytes.len() as u32,
            directory_crc: crc32fast::hash(bytes),
        };
        trailer.put(out);
    }

    fn put(&self, out: &mut Vec<u8>) {
        let head = [self.seq as i64, self.replaces.len() as i64, self.tables.len() as i64];
        put_quick(out, &head, &[]);
        put_integers(out, &signed_bits(&self.replaces));
        for table in &self.tables {
            table.put(out);
        }
    }

    pub fn get(bytes: &[u8]) -> Result<Self, DecodeError> {
        let mut streams = Streams::within(bytes, bytes.len().saturating_mul(MAX_EXPANSION));
        let head = streams.integers(3)?;
        let seq = head[0] as u64;
        let replaced_count = checked_count(head[1])?;
        let replaces = streams.unsigned(replaced_count)?;

        let table_count = checked_count(head[2])?;
        let mut tables = Vec::new();
        let mut block_offset = HEADER_BYTES as u64;
        for _ in 0..table_count {
            tables.push(TableEntry::get(&mut streams, &mut block_offset)?);
        }
        Ok(Self { seq, replaces, tables })
    }
}

/// The numbers with which the entry of a table begins.
struct TableCounts {
    series: usize,
    tags: usize,
    columns: usize,
    blocks: usize,
}

impl TableEntry {
    pub fn streams_per_block(&self) -> usize {
        FIRST_COLUMN_STREAM + self.columns.len()
    }

    fn put(&self, out: &mut Vec<u8>) {
        let counts = [self.series_count, self.tags.len(), self.columns.len(), self.blocks.len()];
        put_quick(out, &counts.map(|count| count as i64), &[]);
        put_table_name(out, &self.name);

        put_quick_texts(out, self.tags.iter().map(|tag| &*tag.name));
        for tag in &self.tags {
            put_texts(out, &tag.values.ends, tag.values.text.as_bytes());
        }

        put_quick_texts(out, self.columns.iter().map(|entry| &*entry.column.name));
        let kinds: Vec<i64> = self.columns.iter().map(|entry| entry.column.kind as i64).collect();
        put_quick(out, &kinds, &[]);

        self.put_blocks(out);
        for column in &self.columns {
            column.put(out);
        }
    }

    fn put_blocks(&self, out: &mut Vec<u8>) {
        self.put_per_block(out, &|block| i64::from(block.row_count));
        self.put_per_block(out, &|block| i64::from(block.first_series));
        self.put_per_block(out, &|block| i64::from(block.series_count));
        self.put_per_block(out, &|block| block.min_time);
        self.put_per_block(out, &|block| block.max_time.wrapping_sub(block.min_time));
        for stream in 0..self.streams_per_block() {
            self.put_per_block(out, &|block| i64::from(block.streams[stream].len));
            self.put_per_block(out, &|block| i64::from(block.streams[stream].crc));
        }
    }

    /// Writes one property of all blocks as a list.
    fn put_per_block(&self, out: &mut Vec<u8>, property: &dyn Fn(&Block) -> i64) {
        let values: Vec<i64> = self.blocks.iter().map(property).collect();
        put_integers(out, &values);
    }

    /// Decodes a table whose blocks begin at `block_offset`, and advances that past them.
    fn get(streams: &mut Streams<'_>, block_offset: &mut u64) -> Result<Self, DecodeError> {
        let head = streams.integers(4)?;
        let counts = TableCounts {
            series: checked_count(head[0])?,
            tags: checked_count(head[1])?,
            columns: checked_count(head[2])?,
            blocks: checked_count(head[3])?,
        };
        let name = streams.table_name()?;
        let tags = get_tags(streams, &counts)?;
        let column_names = streams.string_list(counts.columns)?;
        let kinds = streams.integers(counts.columns)?;
        let blocks = get_blocks(streams, &counts, block_offset)?;

        let mut columns = Vec::new();
        for (index, kind) in kinds.into_iter().enumerate() {
            let kind = u8::try_from(kind).ok().and_then(Kind::from_u8);
            let kind = kind.ok_or("a column has an unknown kind")?;
            let column = Column { name: column_names.get(index).into(), kind };
            columns.push(ColumnEntry::get(streams, column, counts.blocks)?);
        }
        Ok(Self { name, series_count: counts.series, tags, columns, blocks })
    }
}

fn get_tags(streams: &mut Streams<'_>, counts: &TableCounts) -> Result<Vec<TagEntry>, DecodeError> {
    let names = streams.string_list(counts.tags)?;
    let mut tags = Vec::new();
    for index in 0..counts.tags {
        let (ends, bytes) = streams.texts(counts.series)?;
        let values = Texts::from_utf8(ends, bytes).ok_or("a tag is not UTF-8")?;
        tags.push(TagEntry { name: names.get(index).into(), values });
    }
    Ok(tags)
}

fn get_blocks(
    streams: &mut Streams<'_>,
    counts: &TableCounts,
    block_offset: &mut u64,
) -> Result<Vec<Block>, DecodeError> {
    let row_counts = streams.integers(counts.blocks)?;
    let first_series = streams.integers(counts.blocks)?;
    let series_counts = streams.integers(counts.blocks)?;
    let min_times = streams.integers(counts.blocks)?;
    let durations = streams.integers(counts.blocks)?;
    let stream_count = FIRST_COLUMN_STREAM + counts.columns;
    let mut lens_and_crcs = Vec::with_capacity(stream_count);
    for _ in 0..stream_count {
        let lens = streams.integers(counts.blocks)?;
        let crcs = streams.integers(counts.blocks)?;
        lens_and_crcs.push((lens, crcs));
    }

    let mut blocks = Vec::with_capacity(counts.blocks);
    for index in 0..counts.blocks {
        let entries = lens_and_crcs.iter().map(|(lens, crcs)| {
            Ok(StreamEntry { len: checked_u32(lens[index])?, crc: checked_u32(crcs[index])? })
        });
        let block = Block {
            row_count: checked_u32(row_counts[index])?,
            first_series: checked_u32(first_series[index])?,
            series_count: checked_u32(series_counts[index])?,
            min_time: min_times[index],
            max_time: min_times[index].wrapping_add(durations[index]),
            offset: *block_offset,
            streams: entries.collect::<Result<_, DecodeError>>()?,
        };
        let series_end = block.first_series.checked_add(block.series_count);
        if block.series_count == 0 || series_end.is_none_or(|end| end as usize > counts.series) {
            return Err("a block has series that are not there");
        }
        *block_offset = block.end_offset();
        blocks.push(block);
    }
    Ok(blocks)
}

fn checked_count(number: i64) -> Result<usize, DecodeError> {
    Ok(checked_u32(number)? as usize)
}

fn checked_u32(number: i64) -> Result<u32, DecodeError> {
    u32::try_from(number).map_err(|_| "a number of the directory is out of range")
}
