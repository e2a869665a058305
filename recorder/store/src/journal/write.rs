//! Appends group commits to the journal, rolls its segments and removes them.
//!
//! A segment is one file of the write-ahead log, named after the sequence number (*seq*) of its
//! first record. It is removed once all its records are in data files.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use rustix::fs::{FallocateFlags, fallocate};
use tidewire_log::CommitWriter;
use tidewire_log::files::if_exists;
use tidewire_log::sync::MAX_UNSYNCED_BYTES;

use super::segment::{self, JOURNAL_MAGIC, SegmentFile};
use crate::files::Files;

/// Space for a trickle of commits is allocated this far ahead.
const ALLOCATION_BYTES: u64 = 1 << 20;

/// The writing end of the journal. Only the commit thread uses it.
pub struct JournalWriter {
    files: Arc<dyn Files>,
    dir: PathBuf,
    fsync: bool,
    /// A segment of this size gets no more commits.
    segment_bytes: u64,
    /// The last segment, unless the next commit has to create a new one.
    open: Option<CommitWriter>,
    /// The offset up to which the open segment has space allocated.
    allocated_until: u64,
    /// All segments, the oldest first.
    segments: VecDeque<SegmentFile>,
    /// The records since the last sync. If the next one fails, they have to be written again.
    unsynced: Vec<u8>,
    /// The seq of the first of them.
    first_unsynced_seq: u64,
    /// Whether segments have been removed that a crash could bring back.
    has_unsynced_removals: bool,
}

impl JournalWriter {
    /// Takes over the `segments` that recovery has found. None of them is appended to again.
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
            allocated_until: 0,
            segments: segments.into(),
            unsynced: Vec::new(),
            first_unsynced_seq: 0,
            has_unsynced_removals: false,
        }
    }

    /// Appends a batch of records, which may be empty. `first_seq` is the batch's first seq, and
    /// `durable` the last seq on disk. The journal is synced if it `must_sync`, and where that is
    /// due anyway: see [`Self::is_synced`]. After an error nothing of the batch counts, and the
    /// caller has to try the same batch again.
    ///
    /// The retry writes all records beyond `durable` to a new segment, whose header makes readers
    /// ignore whatever the old one has of them. That covers a rollback that failed too.
    pub fn commit(
        &mut self,
        batch: &[u8],
        first_seq: u64,
        durable: u64,
        must_sync: bool,
    ) -> Result<(), (PathBuf, io::Error)> {
        if self.unsynced.is_empty() {
            self.first_unsynced_seq = first_seq;
        }

        // The segment is put back only after a commit to it has succeeded.
        let Some(open) = self.open.take().filter(|open| open.size() < self.segment_bytes) else {
            return self.begin_segment(batch, durable);
        };

        // IMPORTANT: a full segment is synced now, since later syncs cover only the next one.
        let is_full = open.size() + batch.len() as u64 >= self.segment_bytes;
        let has_much = self.unsynced.len() + batch.len() >= MAX_UNSYNCED_BYTES;
        let syncs = must_sync || is_full || has_much;
        let committed = open.commit(&*self.files, batch, syncs && self.fsync);
        self.open = Some(committed.map_err(|error| (self.last_path(), error))?);
        if syncs {
            self.unsynced.clear();
        } else {
            self.unsynced.extend_from_slice(batch);
            self.allocate_ahead();
        }
        Ok(())
    }

    /// Spares the next syncs the file system's records of free blocks, which are two fifths of what
    /// ext4 adds to each. The length of the file stays, and a failure costs only that saving.
    fn allocate_ahead(&mut self) {
        let len = self.open_bytes();
        if len < self.allocated_until {
            return;
        }
        self.allocated_until = len + ALLOCATION_BYTES;
        if let Ok(file) = File::options().write(true).open(self.last_path()) {
            let _ = fallocate(file, FallocateFlags::KEEP_SIZE, len, ALLOCATION_BYTES);
        }
    }

    /// Writes the unsynced records and `batch` to a new segment. That is synced at once, so that a
    /// power cut leaves no segment with a damaged header.
    fn begin_segment(&mut self, batch: &[u8], durable: u64) -> Result<(), (PathBuf, io::Error)> {
        let records =
            if self.unsynced.is_empty() { batch } else { &[&self.unsynced, batch].concat() };
        let first_seq = self.first_unsynced_seq;
        let path = segment::path(&self.dir, first_seq);
        let header = segment::header(JOURNAL_MAGIC, first_seq, durable);
        let committed = CommitWriter::create(&*self.files, path.clone(), &header)
            .and_then(|open| open.commit(&*self.files, records, self.fsync));
        self.open = Some(committed.map_err(|error| (path.clone(), error))?);
        self.segments.push_back(SegmentFile { first_seq, path });
        self.allocated_until = 0;
        self.unsynced.clear();
        Ok(())
    }

    /// Whether all commits are durable.
    pub fn is_synced(&self) -> bool {
        self.unsynced.is_empty()
    }

    pub fn unsynced_bytes(&self) -> usize {
        self.unsynced.len()
    }

    fn last_path(&self) -> PathBuf {
        self.segments.back().map(|last| last.path.clone()).unwrap_or_default()
    }

    /// Length of the segment that is being written.
    pub fn open_bytes(&self) -> u64 {
        self.open.as_ref().map_or(0, CommitWriter::size)
    }

    /// Removes the segments whose every seq is below `first_needed`. Those in `damaged` are kept
    /// under another name as evidence.
    pub fn remove_before(
        &mut self,
        first_needed: u64,
        damaged: &mut Vec<PathBuf>,
    ) -> io::Result<()> {
        // A segment ends before the first seq of the next one, so the last segment always stays.
        while self.segments.len() > 1 && self.segments[1].first_seq <= first_needed {
            self.remove_oldest(damaged)?;
        }
        self.sync_removals()
    }

    /// Removes every segment, once all records are in files.
    pub fn remove_all(&mut self, damaged: &mut Vec<PathBuf>) -> io::Result<()> {
        self.open = None;
        self.unsynced.clear();
        while !self.segments.is_empty() {
            self.remove_oldest(damaged)?;
        }
        self.sync_removals()
    }

    fn remove_oldest(&mut self, damaged: &mut Vec<PathBuf>) -> io::Result<()> {
        retire(&*self.files, &self.segments[0].path, damaged)?;
        self.has_unsynced_removals = true;
        self.segments.pop_front();
        Ok(())
    }

    /// A file system without a journal of its own may otherwise bring a segment's name back with
    /// the contents of a later file.
    fn sync_removals(&mut self) -> io::Result<()> {
        if self.fsync && self.has_unsynced_removals {
            self.files.sync_dir(&self.dir)?;
        }
        self.has_unsynced_removals = false;
        Ok(())
    }
}

/// Removes a segment. One that is in `damaged` is renamed instead, and taken off that list.
fn retire(files: &dyn Files, path: &Path, damaged: &mut Vec<PathBuf>) -> io::Result<()> {
    match damaged.iter().position(|damaged_path| damaged_path == path) {
        Some(position) => {
            files.rename(path, &path.with_extension("damaged"))?;
            damaged.remove(position);
            Ok(())
        }
        None => if_exists(files.remove(path)).map(drop),
    }
}
