//! The options of a store.
//!
//! A write goes to the *journal*, the write-ahead log, in a *group commit* with others. It also
//! stays in memory, in a sample buffer or a memtable of rows, until it is *flushed* to a data file.
//! Some options remain from format 1, which kept samples in one LMDB environment for each period
//! and partition.
//!
//! ```
//! use std::time::Duration;
//! use tidewire_store::{PartitionBy, StoreOptions};
//!
//! let options = StoreOptions {
//!     commit_interval: Duration::from_millis(5),
//!     partition: PartitionBy::FirstSegment,
//!     ..StoreOptions::default()
//! };
//! assert_eq!(options.partition.name("plant/pump1"), "plant");
//! ```

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_memory::Share;

use super::error::StoreError;
use crate::files::{Files, OsFiles};

/// Which collection points share an LMDB environment in format 1. Newer files hold all points.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, Default)]
#[serde(rename_all = "snake_case")]
pub enum PartitionBy {
    /// One environment per collection point.
    #[default]
    Point,
    /// Points with the same first `/` segment share one: `plant/pump1` and `plant/pump2`.
    FirstSegment,
    /// This many partitions, by CRC-32 of the point: for thousands of points.
    Hash(u32),
}

impl PartitionBy {
    /// The environment's folder name for a point: every byte outside `[A-Za-z0-9._-]`
    /// percent-encoded.
    pub fn name(&self, point: &str) -> String {
        match self {
            Self::Point => escape(point),
            Self::FirstSegment => escape(point.split('/').next().unwrap_or_default()),
            Self::Hash(partitions) => {
                let partition = crc32fast::hash(point.as_bytes()) % (*partitions).max(1);
                format!("{partition:04}")
            }
        }
    }
}

/// File names have at most 255 bytes. A longer name is truncated and ends in its checksum.
const MAX_NAME_BYTES: usize = 200;

/// Turns any text into a folder name. A leading dot is escaped too, so that no name is `.` or `..`.
fn escape(text: &str) -> String {
    let mut name = String::with_capacity(text.len());
    for (i, byte) in text.bytes().enumerate() {
        match byte {
            b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-' => name.push(byte as char),
            b'.' if i > 0 => name.push('.'),
            _ => name.push_str(&format!("%{byte:02X}")),
        }
    }

    if name.is_empty() {
        name.push('%');
    }
    if name.len() > MAX_NAME_BYTES {
        name.truncate(MAX_NAME_BYTES);
        name.push_str(&format!("%%{:08x}", crc32fast::hash(text.as_bytes())));
    }
    name
}

/// The longest [`StoreOptions::period`] is a leap year.
const MAX_PERIOD_SECONDS: u64 = 366 * 86_400;

/// The upper limit of [`StoreOptions::block_bytes`].
const MAX_BLOCK_BYTES: usize = 256 << 20;

const COMMIT_MEMORY: Share = Share::one_in(64).at_most(4 << 20);
const BACKLOG_MEMORY: Share = Share::one_in(16).at_most(64 << 20);

/// Each running query has a copy of the data that is not in files yet.
const UNSEALED_MEMORY: Share = Share::one_in(12).at_most(256 << 20);

/// Recovery and readers hold one segment of the journal in memory at a time.
const SEGMENT_SIZE: Share = Share::one_in(32).at_most(32 << 20);

/// How a [`Store`](crate::Store) batches, buffers and syncs its writes. The default sizes fit the
/// memory limit of the process.
#[derive(Clone, Debug)]
pub struct StoreOptions {
    /// Longest time a sample waits in memory before its group commit starts.
    pub commit_interval: Duration,
    /// A group commit starts early once this many journal bytes wait.
    pub commit_bytes: usize,
    /// Backpressure: `append` waits while more journal bytes than this are not yet on disk. A batch
    /// of samples that has grown to a quarter of it is flushed instead of journalled.
    pub max_backlog_bytes: usize,
    /// Backpressure: `append` waits while the sample buffers exceed this, and `write` while the
    /// memtables do. Samples are flushed at a quarter of it and rows at half of it. The backlog and
    /// the sample buffers also count against the memory budget of the process.
    pub max_unsealed_bytes: usize,
    /// A journal segment is closed at this size.
    pub segment_bytes: u64,
    /// The period of an LMDB environment of format 1. It has no effect on new data.
    pub period: Duration,
    /// Which points share an LMDB environment of format 1. It has no effect on new data.
    pub partition: PartitionBy,
    /// A block is sealed at this many payload bytes, or at up to 8 times as many during a burst of
    /// long samples.
    pub block_bytes: usize,
    /// Samples are flushed after 3 times this at the latest, and rows after 60 times. That bounds
    /// the journal, which readers have to scan. With [`Store::sync_every`](crate::Store::sync_every),
    /// a steady trickle of samples waits as long as rows.
    pub block_age: Duration,
    /// Only format 1 used this. It has no effect.
    pub shard_interval: Duration,
    /// Only format 1 used this. It has no effect.
    pub map_bytes: usize,
    /// Only format 1 used this. It has no effect.
    pub max_open_shards: usize,
    /// Appends are refused while the file system has less than this free.
    pub min_free_bytes: u64,
    /// `false` skips the journal's fdatasync: acknowledged then means written to the page cache,
    /// which survives the death of the process but not of the machine.
    pub fsync: bool,
    /// The file system. Tests inject faults here.
    pub files: Arc<dyn Files>,
}

impl Default for StoreOptions {
    fn default() -> Self {
        Self {
            commit_interval: Duration::from_millis(10),
            commit_bytes: COMMIT_MEMORY.bytes(),
            max_backlog_bytes: BACKLOG_MEMORY.bytes(),
            max_unsealed_bytes: UNSEALED_MEMORY.bytes(),
            segment_bytes: SEGMENT_SIZE.bytes() as u64,
            period: Duration::from_secs(3600),
            partition: PartitionBy::Point,
            block_bytes: 64 << 10,
            block_age: Duration::from_secs(10),
            shard_interval: Duration::from_secs(5),
            map_bytes: 16 << 30,
            max_open_shards: 128,
            min_free_bytes: tidewire_log::disk::RESERVE_BYTES,
            fsync: true,
            files: Arc::new(OsFiles),
        }
    }
}

impl StoreOptions {
    /// Fails with the first option that is out of range.
    pub(crate) fn check(&self) -> Result<(), StoreError> {
        let bad = |option, what: &str| Err(StoreError::Option { option, what: what.to_owned() });
        if self.period.as_secs() == 0 || self.period.subsec_nanos() != 0 {
            return bad("period", "must be an integer number of seconds, 1 or more");
        }
        if self.period.as_secs() > MAX_PERIOD_SECONDS {
            return bad("period", "may be at most a year, 31622400 seconds");
        }
        if self.block_bytes == 0 || self.block_bytes > MAX_BLOCK_BYTES {
            return bad("block_bytes", "must be between 1 and 268435456");
        }
        if matches!(self.partition, PartitionBy::Hash(0)) {
            return bad("partition", "hash needs at least 1 shard");
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partition_names_are_safe_and_distinct() {
        let by = PartitionBy::Point;
        assert_eq!(by.name("plant/pump1"), "plant%2Fpump1");
        assert_eq!(by.name(".."), "%2E.");
        assert_eq!(by.name(""), "%");
        assert_ne!(by.name("a%2F"), by.name("a/"));
        let (a, b) = (format!("{}a", "x".repeat(300)), format!("{}b", "x".repeat(300)));
        assert_ne!(by.name(&a), by.name(&b));
        assert!(by.name(&a).len() < 255);
    }
}
