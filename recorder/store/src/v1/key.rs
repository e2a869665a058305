//! The keys and the watermarks in a *v1 environment*, an LMDB environment in which format 1 kept
//! samples.
//!
//! A v1 environment has one database with these entries, in the order in which LMDB keeps them:
//!
//! | key | value |
//! |---|---|
//! | `B` series start seq | a block's encoded bytes |
//! | `I` series start seq | the block's header |
//! | `S` series | topic id u32, topic name, NUL, point |
//! | `W` series | the series' watermark in this v1 environment |
//!
//! Numbers in keys are big-endian, so that bytes sort as numbers. `seq` is a sequence number of the
//! journal.

use crate::index::lmdb::{time_from_key, time_to_key};
use crate::journal::record::{array_at, put_at, u32_at, u64_at};
use crate::samples::BlockHeader;

/// Tag of a block's data.
pub const BLOCK: u8 = b'B';
/// Tag of a block's header.
pub const INDEX: u8 = b'I';
/// Tag of a series' name.
pub const SERIES: u8 = b'S';
/// Tag of a series' watermark.
pub const WATERMARK: u8 = b'W';

// The offsets of the fields that follow the tag in a key.
const SERIES_OFFSET: usize = 1;
const START_OFFSET: usize = 5;
const SEQ_OFFSET: usize = 13;
const BLOCK_KEY_BYTES: usize = 21;

/// Identifies a block of samples in a v1 environment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BlockKey {
    pub series: u32,
    /// Smallest source time in the block.
    pub start: i64,
    /// The journal seq of its first sample, which distinguishes blocks with equal start.
    pub seq: u64,
}

impl BlockKey {
    /// The key of the block's data for the tag [`BLOCK`], or of its header for [`INDEX`].
    pub fn bytes(&self, tag: u8) -> [u8; BLOCK_KEY_BYTES] {
        let mut out = [0; BLOCK_KEY_BYTES];
        out[0] = tag;
        put_at(&mut out, SERIES_OFFSET, self.series.to_be_bytes());
        put_at(&mut out, START_OFFSET, time_to_key(self.start));
        put_at(&mut out, SEQ_OFFSET, self.seq.to_be_bytes());
        out
    }

    /// The inverse of [`Self::bytes`]. It ignores the tag.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        if bytes.len() != BLOCK_KEY_BYTES {
            return None;
        }
        Some(Self {
            series: u32::from_be_bytes(array_at(bytes, SERIES_OFFSET)),
            start: time_from_key(array_at(bytes, START_OFFSET)),
            seq: u64::from_be_bytes(array_at(bytes, SEQ_OFFSET)),
        })
    }
}

/// The series id in a key with any tag.
pub fn series_of(key: &[u8]) -> Option<u32> {
    let id = key.get(SERIES_OFFSET..START_OFFSET)?;
    Some(u32::from_be_bytes(array_at(id, 0)))
}

/// How far a series is in a v1 environment, with its totals. It changes in the same transaction as
/// the blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Watermark {
    /// Every sample of the series and period with a journal seq up to this one is in a block.
    pub seq: u64,
    pub samples: u64,
    /// The samples that have data, unlike disposes and unregisters.
    pub alive: u64,
    pub blocks: u64,
    pub payload_bytes: u64,
    pub min_time: i64,
    pub max_time: i64,
}

impl Default for Watermark {
    fn default() -> Self {
        Self {
            seq: 0,
            samples: 0,
            alive: 0,
            blocks: 0,
            payload_bytes: 0,
            min_time: i64::MAX,
            max_time: i64::MIN,
        }
    }
}

/// A stored watermark is its seven fields as little-endian words, and then their CRC-32.
const WATERMARK_CRC_OFFSET: usize = 7 * 8;
const WATERMARK_LEN: usize = WATERMARK_CRC_OFFSET + 4;

/// Why stored bytes are no watermark.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum WatermarkError {
    #[error("a watermark of {0} bytes")]
    WrongLength(usize),
    #[error("a watermark's checksum is wrong")]
    WrongChecksum,
}

impl Watermark {
    pub fn read(bytes: &[u8]) -> Result<Self, WatermarkError> {
        if bytes.len() != WATERMARK_LEN {
            return Err(WatermarkError::WrongLength(bytes.len()));
        }
        if u32_at(bytes, WATERMARK_CRC_OFFSET) != crc32fast::hash(&bytes[..WATERMARK_CRC_OFFSET]) {
            return Err(WatermarkError::WrongChecksum);
        }

        Ok(Self {
            seq: u64_at(bytes, 0),
            samples: u64_at(bytes, 8),
            alive: u64_at(bytes, 16),
            blocks: u64_at(bytes, 24),
            payload_bytes: u64_at(bytes, 32),
            min_time: u64_at(bytes, 40) as i64,
            max_time: u64_at(bytes, 48) as i64,
        })
    }

    /// Extends the watermark over one more block.
    pub fn add(&mut self, header: &BlockHeader) {
        self.seq = self.seq.max(header.last_seq);
        self.samples += u64::from(header.count);
        self.alive += u64::from(header.alive);
        self.blocks += 1;
        self.payload_bytes += header.payload_bytes;
        self.min_time = self.min_time.min(header.min_time);
        self.max_time = self.max_time.max(header.max_time);
    }

    pub fn write(&self) -> [u8; WATERMARK_LEN] {
        let mut out = [0; WATERMARK_LEN];
        let fields = [
            self.seq,
            self.samples,
            self.alive,
            self.blocks,
            self.payload_bytes,
            self.min_time as u64,
            self.max_time as u64,
        ];
        for (i, field) in fields.iter().enumerate() {
            put_at(&mut out, i * 8, field.to_le_bytes());
        }

        let crc = crc32fast::hash(&out[..WATERMARK_CRC_OFFSET]);
        put_at(&mut out, WATERMARK_CRC_OFFSET, crc.to_le_bytes());
        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn block_keys_sort_by_series_time_and_seq() {
        let key = |series, start, seq| BlockKey { series, start, seq };
        let keys = [
            key(0, i64::MIN, 9),
            key(0, -1, 1),
            key(0, 0, 0),
            key(0, 0, 1),
            key(0, i64::MAX, 0),
            key(1, i64::MIN, 0),
        ];
        let bytes: Vec<_> = keys.iter().map(|k| k.bytes(INDEX)).collect();
        assert!(bytes.is_sorted());
        assert!(keys.iter().zip(&bytes).all(|(k, b)| BlockKey::read(b) == Some(*k)));
    }

    #[test]
    fn watermarks_round_trip_and_refuse_flips() {
        let mark = Watermark { seq: 7, samples: 6, min_time: -4, ..Watermark::default() };
        let bytes = mark.write();
        assert_eq!(Watermark::read(&bytes), Ok(mark));
        for i in 0..bytes.len() {
            let mut bad = bytes;
            bad[i] ^= 1;
            assert!(Watermark::read(&bad).is_err());
        }
    }
}
