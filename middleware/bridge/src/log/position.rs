//! How far this site has consumed a feed of another one.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::feed::Feed;
use crate::Error;

#[derive(Debug, Default)]
pub struct Position {
    /// The index of the next entry.
    index: AtomicU64,
    /// Holds the index across restarts, unless the log is in memory.
    file: Option<File>,
    /// Samples that were published since the bridge started.
    pub written: AtomicU64,
    /// Why the next entry cannot be consumed.
    pub trouble: Mutex<Option<String>>,
}

impl Position {
    pub fn open(feed: &Feed) -> Result<Self, Error> {
        let Some(dir) = &feed.dir else { return Ok(Self::default()) };
        let path = dir.join("written");
        let file = tidewire_log::files::open_or_create(&path).map_err(Error::io("write", &path))?;
        // After a power cut it may be missing, or ahead of the log.
        let mut bytes = [0; 8];
        let saved = file.read_exact_at(&mut bytes, 0).map_or(0, |()| u64::from_le_bytes(bytes));
        let position = Self { file: Some(file), ..Self::default() };
        position.reach(saved.min(feed.log.next())).map_err(Error::io("write", &path))?;
        Ok(position)
    }

    pub fn index(&self) -> u64 {
        self.index.load(Ordering::Relaxed)
    }

    pub fn reach(&self, index: u64) -> std::io::Result<()> {
        self.index.store(index, Ordering::Relaxed);
        self.file.as_ref().map_or(Ok(()), |file| file.write_all_at(&index.to_le_bytes(), 0))
    }
}
