//! The directory at the end of a sample file, which lists its series and blocks.
//!
//! A *series* is the samples of one topic from one collection point, and a *block* is some of them,
//! encoded together. The stored directory has the fields of [`Directory`] in order. Numbers are
//! little-endian. Each list begins with a u64 count, and each string or header with a u32 length.

use super::block::by_instance::is_by_instance;
use super::block::encode::Sealed;
use super::block::header::{BY_INSTANCE, BlockHeader, BlockHeaderError};
use super::block::lag::ReceptionLag;
use crate::catalog::Named;
use crate::journal::record::{u32_at, u64_at};

/// The flag of a block whose compression was deferred.
const DEFERRED: u32 = 1;

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Directory {
    /// The sequence number of the last journal record that may be in the file.
    pub seq: u64,
    /// The numbers of the files that this one replaces. A rebuild of the index leaves those out.
    pub replaces: Vec<u64>,
    pub series: Vec<Named>,
    /// The blocks, ordered by series, time and arrival.
    pub blocks: Vec<BlockEntry>,
}

/// Why the bytes of a directory are invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum DirectoryError {
    #[error("the directory is truncated")]
    Truncated,
    #[error("the directory has bytes after its last block")]
    TrailingBytes,
    #[error("a name is not UTF-8")]
    InvalidName,
    #[error("{0}")]
    InvalidHeader(BlockHeaderError),
}

/// The directory's entry for a block. The last three fields are stored as flags of the header.
#[derive(Clone, Debug, PartialEq)]
pub struct BlockEntry {
    pub series: u32,
    /// Where the block's data begins in the file.
    pub offset: u64,
    pub header: BlockHeader,
    /// Whether the block is uncompressed only for lack of time, and is to be encoded again.
    pub is_deferred: bool,
    /// Whether its payloads are ordered by key instead of time.
    pub is_by_instance: bool,
    pub lag: ReceptionLag,
}

impl BlockEntry {
    pub fn of(series: u32, offset: u64, sealed: &Sealed) -> Self {
        Self {
            series,
            offset,
            header: sealed.header.clone(),
            is_deferred: sealed.is_deferred,
            is_by_instance: is_by_instance(&sealed.data),
            lag: sealed.lag,
        }
    }

    /// The time from which retention counts the age of its oldest sample.
    pub fn first_date(&self) -> i64 {
        self.lag.add_to(self.header.min_time)
    }

    /// The time from which retention counts the block's age: its largest source time, or its last
    /// reception if that was later.
    pub fn last_date(&self) -> i64 {
        self.lag.add_to(self.header.max_time)
    }

    fn flags(&self) -> u32 {
        let deferred = if self.is_deferred { DEFERRED } else { 0 };
        let by_instance = if self.is_by_instance { BY_INSTANCE } else { 0 };
        deferred | by_instance | self.lag.to_flags()
    }
}

/// The totals of one series in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeriesTotal {
    pub series: u32,
    pub samples: u64,
    /// The samples that have data, unlike disposes and unregisters.
    pub alive: u64,
    /// The size of the payloads as they were received.
    pub bytes: u64,
    /// The first and the last source time.
    pub min: i64,
    pub max: i64,
}

impl SeriesTotal {
    /// Adds up the blocks of one series. There must be at least one.
    fn of(blocks: &[BlockEntry]) -> Self {
        let series = blocks[0].series;
        let mut total =
            Self { series, samples: 0, alive: 0, bytes: 0, min: i64::MAX, max: i64::MIN };
        for BlockEntry { header, .. } in blocks {
            total.samples += u64::from(header.count);
            total.alive += u64::from(header.alive);
            total.bytes += header.payload_bytes;
            total.min = total.min.min(header.min_time);
            total.max = total.max.max(header.max_time);
        }
        total
    }
}

impl Directory {
    pub fn totals(&self) -> Vec<SeriesTotal> {
        self.blocks.chunk_by(|a, b| a.series == b.series).map(SeriesTotal::of).collect()
    }

    /// The size of the blocks whose compression was deferred.
    pub fn deferred_bytes(&self) -> u64 {
        let deferred = self.blocks.iter().filter(|block| block.is_deferred);
        deferred.map(|block| u64::from(block.header.data_len)).sum()
    }

    /// The positions in `blocks` of the blocks of a series.
    pub fn of(&self, series: u32) -> std::ops::Range<usize> {
        let start = self.blocks.partition_point(|block| block.series < series);
        start..self.blocks.partition_point(|block| block.series <= series)
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        put_u64(&mut out, self.seq);

        put_u64(&mut out, self.replaces.len() as u64);
        for number in &self.replaces {
            put_u64(&mut out, *number);
        }

        put_u64(&mut out, self.series.len() as u64);
        for series in &self.series {
            put_u32(&mut out, series.id);
            put_u32(&mut out, series.topic);
            put_bytes(&mut out, series.name.as_bytes());
            put_bytes(&mut out, series.point.as_bytes());
        }

        put_u64(&mut out, self.blocks.len() as u64);
        for block in &self.blocks {
            put_u32(&mut out, block.series);
            put_u64(&mut out, block.offset);
            put_bytes(&mut out, &block.header.write_with(block.flags()));
        }
        out
    }

    pub fn decode(bytes: &[u8]) -> Result<Self, DirectoryError> {
        let mut parser = DirectoryParser { rest: bytes };
        let directory = Self {
            seq: parser.u64()?,
            replaces: parser.list(DirectoryParser::u64)?,
            series: parser.list(DirectoryParser::series)?,
            blocks: parser.list(DirectoryParser::block)?,
        };
        if !parser.rest.is_empty() {
            return Err(DirectoryError::TrailingBytes);
        }
        Ok(directory)
    }
}

fn put_u32(out: &mut Vec<u8>, number: u32) {
    out.extend_from_slice(&number.to_le_bytes());
}

fn put_u64(out: &mut Vec<u8>, number: u64) {
    out.extend_from_slice(&number.to_le_bytes());
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_u32(out, bytes.len() as u32);
    out.extend_from_slice(bytes);
}

/// Each method consumes the next item of a stored directory.
struct DirectoryParser<'a> {
    rest: &'a [u8],
}

impl<'a> DirectoryParser<'a> {
    fn list<T>(
        &mut self,
        item: impl Fn(&mut Self) -> Result<T, DirectoryError>,
    ) -> Result<Vec<T>, DirectoryError> {
        // The count may be damaged, so nothing is reserved for it.
        let mut items = Vec::new();
        for _ in 0..self.u64()? {
            items.push(item(self)?);
        }
        Ok(items)
    }

    fn series(&mut self) -> Result<Named, DirectoryError> {
        Ok(Named { id: self.u32()?, topic: self.u32()?, name: self.text()?, point: self.text()? })
    }

    fn block(&mut self) -> Result<BlockEntry, DirectoryError> {
        let series = self.u32()?;
        let offset = self.u64()?;
        let header_bytes = self.bytes()?;
        let header = BlockHeader::read(header_bytes).map_err(DirectoryError::InvalidHeader)?;
        let flags = BlockHeader::flags(header_bytes);
        Ok(BlockEntry {
            series,
            offset,
            header,
            is_deferred: flags & DEFERRED != 0,
            is_by_instance: flags & BY_INSTANCE != 0,
            lag: ReceptionLag::from_flags(flags),
        })
    }

    fn text(&mut self) -> Result<String, DirectoryError> {
        String::from_utf8(self.bytes()?.to_vec()).map_err(|_| DirectoryError::InvalidName)
    }

    fn bytes(&mut self) -> Result<&'a [u8], DirectoryError> {
        let len = self.u32()?;
        self.take(len as usize)
    }

    fn u64(&mut self) -> Result<u64, DirectoryError> {
        Ok(u64_at(self.take(8)?, 0))
    }

    fn u32(&mut self) -> Result<u32, DirectoryError> {
        Ok(u32_at(self.take(4)?, 0))
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], DirectoryError> {
        self.rest.split_off(..len).ok_or(DirectoryError::Truncated)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::block::header::Encoding;

    #[test]
    fn comes_back_and_refuses_what_is_cut() {
        let header = BlockHeader {
            count: 1,
            alive: 1,
            first_seq: 3,
            last_seq: 3,
            min_time: 7,
            max_time: 7,
            payload_bytes: 4,
            data_len: 9,
            data_crc: 0,
            encoding: Encoding::Raw,
            stats: Vec::new(),
        };
        let block = |series| BlockEntry {
            series,
            offset: 16,
            header: header.clone(),
            is_deferred: series == 5,
            is_by_instance: series == 2,
            lag: ReceptionLag::between(7, 1 << 60),
        };
        let named = Named { id: 2, topic: 1, name: "a/b".into(), point: "ü".into() };
        let directory = Directory {
            seq: 9,
            replaces: vec![4],
            series: vec![named],
            blocks: vec![block(2), block(2), block(5)],
        };
        let bytes = directory.encode();
        assert_eq!(Directory::decode(&bytes), Ok(directory.clone()));
        assert_eq!((directory.of(2), directory.of(3), directory.of(5)), (0..2, 2..2, 2..3));
        for len in 0..bytes.len() {
            assert!(Directory::decode(&bytes[..len]).is_err(), "cut at {len}");
        }
    }
}
