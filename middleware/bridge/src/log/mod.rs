//! What a bridge holds. A `store` has a `feed` for each `topic` of each site, and the state of each `peer`. A feed's samples are
//! entries of a [`Log`], in `memory` or on `disk`, which [`Cursor`]s read.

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

use std::ops::Range;

use disk::cursor::DiskCursor;
use disk::segments::DiskLog;
use entry::{Entry, Stored};
use memory::MemoryLog;

use crate::Error;

/// Entries in the order of their arrival, each with an index from 0.
pub enum Log {
    Memory(MemoryLog),
    Disk(DiskLog),
}

impl Log {
    /// The index of the next entry.
    pub fn next(&self) -> u64 {
        match self {
            Self::Memory(log) => log.next(),
            Self::Disk(log) => log.next(),
        }
    }

    /// The first index that a power failure could reuse.
    pub fn synced(&self) -> u64 {
        match self {
            Self::Memory(log) => log.next(),
            Self::Disk(log) => log.synced(),
        }
    }

    /// The indexes that it still has. The history for late joiners has gaps.
    pub fn indexes(&self) -> Range<u64> {
        match self {
            Self::Memory(log) => log.indexes(),
            Self::Disk(log) => log.indexes(),
        }
    }

    /// Its size in bytes.
    pub fn size(&self) -> u64 {
        match self {
            Self::Memory(log) => log.size(),
            Self::Disk(log) => log.size(),
        }
    }

    /// Moves entries into the log, and tells `appended` of each. After an error the rest stay in `entries`.
    pub fn append(
        &self,
        entries: &mut Vec<Entry>,
        appended: &mut impl FnMut(&Entry),
    ) -> Result<(), Error> {
        match self {
            Self::Memory(log) => {
                entries.iter().for_each(appended);
                log.append(entries.drain(..));
            }
            Self::Disk(log) => {
                while !entries.is_empty() {
                    let count = log.append(entries)?;
                    entries.drain(..count).for_each(|entry| appended(&entry));
                }
            }
        }
        Ok(())
    }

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
            Log::Memory(log) => Self::new(log.next()),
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

    /// The next entries before the index `until`: about `bytes` of them, and at least one if there is one.
    pub fn read(&mut self, log: &Log, until: u64, bytes: usize) -> Result<Vec<Stored>, Error> {
        match log {
            Log::Memory(log) => Ok(log.read(&mut self.index, until, bytes)),
            Log::Disk(log) => {
                let disk = self.on_disk(log);
                let entries = disk.read(log, until, bytes);
                self.index = disk.index();
                entries
            }
        }
    }

    /// When the next entry was appended, in ns since 1970.
    pub fn next_time(&mut self, log: &Log) -> Option<i64> {
        match log {
            Log::Memory(log) => {
                let mut index = self.index;
                Some(log.read(&mut index, u64::MAX, 1).first()?.at)
            }
            Log::Disk(log) => Some(self.on_disk(log).peek(log).ok()??.at),
        }
    }

    /// How many entries it could not read since the last call.
    pub fn take_damaged(&mut self) -> u64 {
        self.disk.as_mut().map_or(0, |disk| std::mem::take(&mut disk.damaged))
    }

    fn on_disk(&mut self, log: &DiskLog) -> &mut DiskCursor {
        let disk = self.disk.get_or_insert_with(|| DiskCursor::new(self.index));
        disk.seek(log, self.index);
        disk
    }
}

/// A random id.
pub fn random() -> u64 {
    use std::hash::{BuildHasher, RandomState};
    RandomState::new().hash_one(tidewire_bus::now_ns())
}
