//! Appends group commits to the journal, rolls its segments and removes them.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_log::CommitWriter;
use tidewire_log::files::if_exists;

use super::segment::{self, JOURNAL_MAGIC, SegmentFile};
use crate::files::Files;

/// The writing end of the journal: one thread calls it.
pub struct JournalWriter {
    files: Arc<dyn Files>,
    dir: PathBuf,
    fsync: bool,
    segment_bytes: u64,
    open: Option<CommitWriter>,
    segments: VecDeque<SegmentFile>,
    has_unsynced_removals: bool,
}

impl JournalWriter {
    /// `segments` are the recovered ones; none of them is appended to again.
    pub fn new(
        files: Arc<dyn Files>,
        dir: PathBuf,
        fsync: bool,
        segment_bytes: u64,
        segments: Vec<SegmentFile>,
    ) -> Self {
        Self {
            files,
            dir,
            fsync,
            segment_bytes,
            open: None,
            segments: segments.into(),
            has_unsynced_removals: false,
        }
    }

    /// Makes a batch of records durable. `first_seq` is its first sample's, `durable` the last seq
    /// on disk. After an error nothing of the batch counts and the same batch is to be tried again.
    ///
    /// After an error the retry goes to a new segment, whose header makes readers ignore whatever the old one has beyond `durable`.
    /// That covers a rollback that failed too.
    pub fn commit(
        &mut self,
        batch: &[u8],
        first_seq: u64,
        durable: u64,
    ) -> Result<(), (PathBuf, io::Error)> {
        let files = &*self.files;
        if let Some(open) = self.open.take().filter(|open| open.size() < self.segment_bytes) {
            let path = || self.segments.back().map(|last| last.path.clone()).unwrap_or_default();
            self.open = Some(open.commit(files, batch, self.fsync).map_err(|e| (path(), e))?);
            return Ok(());
        }
        let path = segment::path(&self.dir, first_seq);
        let header = segment::header(JOURNAL_MAGIC, first_seq, durable);
        let open = CommitWriter::create(files, path.clone(), &header)
            .and_then(|open| open.commit(files, batch, self.fsync));
        self.open = Some(open.map_err(|e| (path.clone(), e))?);
        self.segments.push_back(SegmentFile { first_seq, path });
        Ok(())
    }

    /// Length of the segment that is being written.
    pub fn open_bytes(&self) -> u64 {
        self.open.as_ref().map_or(0, CommitWriter::size)
    }

    /// Removes segments whose every seq is below `unsealed`. `damaged` ones are kept under another
    /// name as evidence. Not synced: a segment that comes back after a crash is skipped by the
    /// watermarks.
    pub fn remove_before(&mut self, unsealed: u64, damaged: &mut Vec<PathBuf>) -> io::Result<()> {
        while self.segments.len() > 1 && self.segments[1].first_seq <= unsealed {
            let path = &self.segments[0].path;
            retire(&*self.files, path, damaged)?;
            self.segments.pop_front();
        }
        Ok(())
    }

    /// As [`Self::remove_all`], but no segment comes back after a crash.
    pub fn remove_all_durably(&mut self, damaged: &mut Vec<PathBuf>) -> io::Result<()> {
        self.remove_all(damaged)?;
        if self.fsync && self.has_unsynced_removals {
            self.files.sync_dir(&self.dir)?;
        }
        self.has_unsynced_removals = false;
        Ok(())
    }

    /// Removes every segment, once all records are in files.
    pub fn remove_all(&mut self, damaged: &mut Vec<PathBuf>) -> io::Result<()> {
        self.open = None;
        while let Some(segment) = self.segments.front() {
            retire(&*self.files, &segment.path, damaged)?;
            self.has_unsynced_removals = true;
            self.segments.pop_front();
        }
        Ok(())
    }
}

fn retire(files: &dyn Files, path: &Path, damaged: &mut Vec<PathBuf>) -> io::Result<()> {
    match damaged.iter().position(|d| d == path) {
        Some(i) => {
            files.rename(path, &path.with_extension("damaged"))?;
            damaged.remove(i);
            Ok(())
        }
        None => if_exists(files.remove(path)).map(drop),
    }
}
