//! How far this site has consumed a feed of another site: published it on the bus or, for uploads,
//! stored it in the inbox.
//!
//! The consumer advances the position. Trimming and the status read it from other threads.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::feed::Feed;
use crate::Error;

#[derive(Debug, Default)]
pub struct ConsumerPosition {
    /// The index of the next entry to consume.
    index: AtomicU64,
    /// Holds the index across restarts, unless the log is in memory.
    file: Option<File>,
    /// Samples that were published since the bridge started.
    pub written: AtomicU64,
    /// Why the next entry cannot be consumed.
    pub error: Mutex<Option<String>>,
}

impl ConsumerPosition {
    /// Continues where the last run of the bridge stopped, if the feed is on disk.
    pub fn open(feed: &Feed) -> Result<Self, Error> {
        let Some(dir) = &feed.dir else { return Ok(Self::default()) };
        let path = dir.join("written");
        let file = tidewire_log::files::open_or_create(&path).map_err(Error::io("write", &path))?;

        // After a power cut the saved index may be missing, or ahead of the log.
        let mut bytes = [0; 8];
        let saved = file.read_exact_at(&mut bytes, 0).map_or(0, |()| u64::from_le_bytes(bytes));
        let position = Self { file: Some(file), ..Self::default() };
        position.advance_to(saved.min(feed.log.next_index())).map_err(Error::io("write", &path))?;
        Ok(position)
    }

    pub fn index(&self) -> u64 {
        self.index.load(Ordering::Relaxed)
    }

    /// Marks the entries before an index as consumed. The file is not synced, so some are consumed
    /// again after a power cut.
    pub fn advance_to(&self, index: u64) -> std::io::Result<()> {
        self.index.store(index, Ordering::Relaxed);
        match &self.file {
            Some(file) => file.write_all_at(&index.to_le_bytes(), 0),
            None => Ok(()),
        }
    }
}
