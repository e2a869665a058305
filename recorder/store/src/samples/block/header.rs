//! The header of a block of samples: counts, time range and statistics.
//!
//! Headers are stored apart from the blocks, in the directory of their file, so a query can skip or
//! count a block without reading it. A stored header has a fixed part, the statistics of each
//! numeric column, and the CRC-32 of both. Numbers are little-endian.

use crate::journal::record::{array_at, u32_at, u64_at};

const VERSION: u8 = 1;
/// The version of a block by instance. An earlier release then refuses the file of a peer, and does
/// not copy what it cannot decode.
const BY_INSTANCE_VERSION: u8 = 2;
/// The flag of a block that is ordered by instance. Its data says so too.
pub(crate) const BY_INSTANCE: u32 = 2;
const FIXED_BYTES: usize = 64;
const STATS_BYTES: usize = 28;
const CRC_BYTES: usize = 4;

/// Offsets in the fixed part.
mod field {
    pub const VERSION: usize = 0;
    pub const ENCODING: usize = 1;
    pub const STATS_COUNT: usize = 2;
    pub const COUNT: usize = 4;
    pub const ALIVE: usize = 8;
    /// Earlier releases write the flags as zero, and ignore them.
    pub const FLAGS: usize = 12;
    pub const FIRST_SEQ: usize = 16;
    pub const LAST_SEQ: usize = 24;
    pub const MIN_TIME: usize = 32;
    pub const MAX_TIME: usize = 40;
    pub const PAYLOAD_BYTES: usize = 48;
    pub const DATA_LEN: usize = 56;
    pub const DATA_CRC: usize = 60;
}

/// How a block stores its payloads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// Payload bytes, compressed.
    Raw,
    /// One column per leaf field of the type.
    Columnar,
}

/// The statistics of one numeric column of a block.
#[derive(Clone, Copy, Debug, PartialEq, Default)]
pub struct Stats {
    /// The number of values, which is one per data sample.
    pub count: u32,
    /// The smallest value, rounded down where a 64-bit integer has no exact `f64`. It is `-inf` if
    /// the block holds a NaN, so that the block is never pruned.
    pub min: f64,
    /// The largest value, rounded up. It is `inf` if the block holds a NaN.
    pub max: f64,
    /// The sum of the values. It is NaN if the block holds one.
    pub sum: f64,
}

impl Stats {
    fn write(&self, out: &mut Vec<u8>) {
        out.extend_from_slice(&self.count.to_le_bytes());
        out.extend_from_slice(&self.min.to_le_bytes());
        out.extend_from_slice(&self.max.to_le_bytes());
        out.extend_from_slice(&self.sum.to_le_bytes());
    }

    fn read(bytes: &[u8]) -> Self {
        Self {
            count: u32_at(bytes, 0),
            min: f64::from_le_bytes(array_at(bytes, 4)),
            max: f64::from_le_bytes(array_at(bytes, 12)),
            sum: f64::from_le_bytes(array_at(bytes, 20)),
        }
    }
}

/// What is known of a block without decoding it.
#[derive(Clone, Debug, PartialEq)]
pub struct BlockHeader {
    /// The number of samples.
    pub count: u32,
    /// Data samples among them; the rest are disposes and unregisters.
    pub alive: u32,
    /// The journal's sequence number (seq) of the first sample that arrived.
    pub first_seq: u64,
    /// Journal seq of the last sample that arrived.
    pub last_seq: u64,
    /// Smallest source time: ns since the Unix epoch.
    pub min_time: i64,
    /// Largest source time, inclusive.
    pub max_time: i64,
    /// Sum of the payload sizes.
    pub payload_bytes: u64,
    /// The size of the encoded block.
    pub data_len: u32,
    /// The CRC-32 of the encoded block.
    pub data_crc: u32,
    pub encoding: Encoding,
    /// Statistics, in the order of the type's numeric columns; empty where they do not cover every
    /// data sample of the block.
    pub stats: Vec<Stats>,
}

/// Why stored bytes are no block header.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum BlockHeaderError {
    #[error("a block header of {0} bytes is too short")]
    TooShort(usize),
    #[error("the block header's checksum is wrong")]
    WrongChecksum,
    #[error("block version {0} is not known")]
    UnknownVersion(u8),
    #[error("block encoding {0} is not known")]
    UnknownEncoding(u8),
    #[error("the block header's length does not fit its statistics")]
    WrongLength,
}

impl BlockHeader {
    pub(crate) fn write(&self) -> Vec<u8> {
        self.write_with(0)
    }

    /// The flags in the bytes of a valid header.
    pub(crate) fn flags(bytes: &[u8]) -> u32 {
        u32_at(bytes, field::FLAGS)
    }

    /// Encodes the header with flags, which the directory of a sample file defines.
    pub(crate) fn write_with(&self, flags: u32) -> Vec<u8> {
        let mut out = Vec::with_capacity(FIXED_BYTES + self.stats.len() * STATS_BYTES + CRC_BYTES);
        out.push(if flags & BY_INSTANCE == 0 { VERSION } else { BY_INSTANCE_VERSION });
        out.push(self.encoding as u8);
        out.extend_from_slice(&(self.stats.len() as u16).to_le_bytes());
        out.extend_from_slice(&self.count.to_le_bytes());
        out.extend_from_slice(&self.alive.to_le_bytes());
        out.extend_from_slice(&flags.to_le_bytes());
        out.extend_from_slice(&self.first_seq.to_le_bytes());
        out.extend_from_slice(&self.last_seq.to_le_bytes());
        out.extend_from_slice(&self.min_time.to_le_bytes());
        out.extend_from_slice(&self.max_time.to_le_bytes());
        out.extend_from_slice(&self.payload_bytes.to_le_bytes());
        out.extend_from_slice(&self.data_len.to_le_bytes());
        out.extend_from_slice(&self.data_crc.to_le_bytes());
        for stats in &self.stats {
            stats.write(&mut out);
        }

        let crc = crc32fast::hash(&out);
        out.extend_from_slice(&crc.to_le_bytes());
        out
    }

    pub(crate) fn read(bytes: &[u8]) -> Result<Self, BlockHeaderError> {
        if bytes.len() < FIXED_BYTES + CRC_BYTES {
            return Err(BlockHeaderError::TooShort(bytes.len()));
        }
        let (body, crc) = bytes.split_at(bytes.len() - CRC_BYTES);
        if crc32fast::hash(body) != u32_at(crc, 0) {
            return Err(BlockHeaderError::WrongChecksum);
        }

        let version = body[field::VERSION];
        if !matches!(version, VERSION | BY_INSTANCE_VERSION) {
            return Err(BlockHeaderError::UnknownVersion(version));
        }
        let encoding = match body[field::ENCODING] {
            0 => Encoding::Raw,
            1 => Encoding::Columnar,
            other => return Err(BlockHeaderError::UnknownEncoding(other)),
        };
        let stats_count = u16::from_le_bytes(array_at(body, field::STATS_COUNT)) as usize;
        if body.len() != FIXED_BYTES + stats_count * STATS_BYTES {
            return Err(BlockHeaderError::WrongLength);
        }

        let (stats, _) = body[FIXED_BYTES..].as_chunks::<STATS_BYTES>();
        Ok(Self {
            count: u32_at(body, field::COUNT),
            alive: u32_at(body, field::ALIVE),
            first_seq: u64_at(body, field::FIRST_SEQ),
            last_seq: u64_at(body, field::LAST_SEQ),
            min_time: u64_at(body, field::MIN_TIME) as i64,
            max_time: u64_at(body, field::MAX_TIME) as i64,
            payload_bytes: u64_at(body, field::PAYLOAD_BYTES),
            data_len: u32_at(body, field::DATA_LEN),
            data_crc: u32_at(body, field::DATA_CRC),
            encoding,
            stats: stats.iter().map(|bytes| Stats::read(bytes)).collect(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_trips_and_refuses_flips() {
        let header = BlockHeader {
            count: 3,
            alive: 2,
            first_seq: 10,
            last_seq: 14,
            min_time: -5,
            max_time: 99,
            payload_bytes: 192,
            data_len: 77,
            data_crc: 0xdead_beef,
            encoding: Encoding::Columnar,
            stats: vec![Stats { count: 2, min: -1.5, max: 2.5, sum: 1.0 }; 2],
        };
        let bytes = header.write();
        assert_eq!(BlockHeader::read(&bytes), Ok(header));
        for i in 0..bytes.len() {
            let mut bad = bytes.clone();
            bad[i] ^= 4;
            assert!(BlockHeader::read(&bad).is_err(), "byte {i}");
            assert!(BlockHeader::read(&bytes[..i]).is_err(), "cut at {i}");
        }
    }
}
