//! The samples that a bridge holds, and the interface that hides whether they are in memory or on
//! disk.
//!
//! The `store` has all feeds, and the state of each `peer`, which is a neighbouring site. A `feed`
//! is the stream of samples of one site's writers that share a `topic`, a type and a QoS. Its
//! samples are the entries of a [`Log`], which [`Cursor`]s read.
//!
//! An entry's *index* is its position in this site's log. Its *number* is given by the site where
//! it was written, and is the same at all sites.

pub mod checkpoint;
pub mod disk;
pub mod entry;
pub mod feed;
mod history;
pub mod memory;
pub mod peer;
pub mod position;
pub mod ranges;
pub mod store;
#[cfg(test)]
mod tests;
pub mod topic;
pub mod varint;

use std::ops::Range;

use disk::cursor::DiskCursor;
use disk::segments::DiskLog;
use entry::{LogEntry, StoredEntry};
use memory::MemoryLog;

use crate::Error;

/// Entries in the order of their arrival, each with an index from 0.
pub enum Log {
    Memory(MemoryLog),
    Disk(DiskLog),
}

impl Log {
    /// The index of the next entry.
    pub fn next_index(&self) -> u64 {
        match self {
            Self::Memory(log) => log.next_index(),
            Self::Disk(log) => log.next_index(),
        }
    }

    /// The first index that a power failure could reuse.
    pub fn first_unsynced(&self) -> u64 {
        match self {
            Self::Memory(log) => log.next_index(),
            Self::Disk(log) => log.first_unsynced(),
        }
    }

    /// The range from the oldest entry that is left to the end. Its older part has gaps if only the
    /// history for late joiners is kept there.
    pub fn indexes(&self) -> Range<u64> {
        match self {
            Self::Memory(log) => log.indexes(),
            Self::Disk(log) => log.indexes(),
        }
    }

    /// The size of the log in bytes.
    pub fn size(&self) -> u64 {
        match self {
            Self::Memory(log) => log.size(),
            Self::Disk(log) => log.size(),
        }
    }

    /// Moves entries into the log, and calls `on_appended` for each. After an error the rest stay
    /// in `entries`.
    pub fn append(
        &self,
        entries: &mut Vec<LogEntry>,
        on_appended: &mut impl FnMut(&LogEntry),
    ) -> Result<(), Error> {
        match self {
            Self::Memory(log) => {
                entries.iter().for_each(on_appended);
                log.append(entries.drain(..));
            }
            Self::Disk(log) => {
                // One append fills at most one segment.
                while !entries.is_empty() {
                    let count = log.append(entries)?;
                    entries.drain(..count).for_each(|entry| on_appended(&entry));
                }
            }
        }
        Ok(())
    }

    /// Makes all earlier appends survive a power failure, if the log is on disk.
    pub fn sync(&self) -> Result<(), Error> {
        match self {
            Self::Memory(_) => Ok(()),
            Self::Disk(log) => log.sync(),
        }
    }
}

/// Reads a log from an index on, while it is appended to and trimmed.
pub struct Cursor {
    /// The index of the next entry to return.
    index: u64,
    /// The open segment and what is read ahead, for a log on disk.
    disk: Option<DiskCursor>,
}

impl Cursor {
    pub fn new(index: u64) -> Self {
        Self { index, disk: None }
    }

    /// A cursor for the entries that are appended from now on.
    pub fn at_end(log: &Log) -> Self {
        match log {
            Log::Memory(log) => Self::new(log.next_index()),
            Log::Disk(log) => {
                let disk = DiskCursor::at_end(log);
                Self { index: disk.index(), disk: Some(disk) }
            }
        }
    }

    pub fn index(&self) -> u64 {
        self.index
    }

    pub fn seek(&mut self, index: u64) {
        self.index = index;
    }

    /// Reads the next entries before the index `until`: about `bytes` of them, and at least one if
    /// there is one. The cursor also advances over entries that are trimmed or damaged.
    pub fn read(&mut self, log: &Log, until: u64, bytes: usize) -> Result<Vec<StoredEntry>, Error> {
        match log {
            Log::Memory(log) => Ok(log.read(&mut self.index, until, bytes)),
            Log::Disk(log) => {
                let disk = self.disk_cursor(log);
                let entries = disk.read(log, until, bytes);
                self.index = disk.index();
                entries
            }
        }
    }

    /// When the next entry was appended, in ns since 1970. The cursor does not move.
    pub fn peek_append_time(&mut self, log: &Log) -> Option<i64> {
        match log {
            Log::Memory(log) => {
                let mut index = self.index;
                let entries = log.read(&mut index, u64::MAX, 1);
                entries.first().map(|stored| stored.appended_at)
            }
            Log::Disk(log) => {
                let next = self.disk_cursor(log).peek(log).ok()?;
                next.map(|stored| stored.appended_at)
            }
        }
    }

    /// How many damaged entries the cursor has skipped since the last call.
    pub fn take_damaged(&mut self) -> u64 {
        self.disk.as_mut().map_or(0, |disk| std::mem::take(&mut disk.damaged))
    }

    /// The cursor on the segment files, moved to this cursor's index.
    fn disk_cursor(&mut self, log: &DiskLog) -> &mut DiskCursor {
        let disk = self.disk.get_or_insert_with(|| DiskCursor::new(self.index));
        disk.seek(log, self.index);
        disk
    }
}

/// A random id. Its randomness comes from the keys of the standard library's hasher.
pub fn random_id() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(tidewire_bus::now_ns())
}
