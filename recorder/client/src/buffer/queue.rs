//! The queue of unsent lines: a segmented log whose segments are removed once the server has
//! acknowledged them.
//!
//! Callers append to the last segment while the sender thread reads the first one. A segment holds
//! lines for one *destination*: database, retention policy and precision. The queue lives under the
//! buffer's mutex, so it hands out what to read and what to sync, and its callers do that slow work
//! after releasing the lock.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::Arc;

use tidewire_log::{Segments, disk};

use super::cursor::Cursor;
use super::segment::{Segment, UnsentRange};
use crate::{BufferError, BufferOptions, WhenFull};

const EXTENSION: &str = "lines";
/// A folder with a small limit has smaller segments.
const MAX_SEGMENT_BYTES: u64 = 8 << 20;
/// A full folder has at least this many segments.
const MIN_SEGMENTS: u64 = 16;

/// The unsent lines, the oldest first.
#[derive(Debug)]
pub struct LineQueue {
    files: Segments,
    /// The limit for all segments together.
    max_bytes: u64,
    when_full: WhenFull,
    segments: VecDeque<Segment>,
    /// The file of the last segment, while it is appended to. A recovered segment is never opened.
    open_file: Option<Arc<File>>,
    next_number: u64,
    /// The offset of the first unsent line in the first segment.
    send_offset: u64,
    /// A running count of the bytes of records, over all segments.
    written: u64,
    /// The value of `written` up to which no sync is needed any more.
    synced: u64,
    /// The errno of a failed sync. Every sync reports it until the server has all lines.
    sync_errno: Option<i32>,
    /// The lines that were dropped to make space.
    pub dropped_lines: u64,
}

/// A file to sync, and the count of written bytes that are on disk afterwards.
pub struct PendingSync {
    pub file: Arc<File>,
    pub written: u64,
}

/// The state of the queue after the server has acknowledged a batch.
#[derive(Default)]
pub struct SendProgress {
    pub cursor: Cursor,
    /// This segment's file can be removed once the cursor is saved.
    pub finished_segment: Option<u64>,
}

impl LineQueue {
    /// Recovers what an earlier process has left, and removes acknowledged segments.
    pub fn open(dir: &Path, options: &BufferOptions, cursor: &Cursor) -> Result<Self, BufferError> {
        let mut queue = Self {
            files: Segments::new(dir, EXTENSION),
            max_bytes: options.max_bytes,
            when_full: options.when_full,
            segments: VecDeque::new(),
            open_file: None,
            next_number: cursor.segment + 1,
            send_offset: 0,
            written: 0,
            synced: 0,
            sync_errno: None,
            dropped_lines: 0,
        };
        for (number, _) in queue.files.list().map_err(BufferError::io(dir, "read it"))? {
            queue.next_number = queue.next_number.max(number + 1);
            if number < cursor.segment {
                queue.remove(number);
                continue;
            }

            let acknowledged = if number == cursor.segment { cursor.from } else { 0 };
            let path = queue.files.path(number);
            let Some(segment) = Segment::recover(&path, number, acknowledged)? else {
                queue.remove(number);
                continue;
            };
            if queue.segments.is_empty() {
                queue.send_offset = acknowledged.max(segment.first_line_offset());
            }
            queue.segments.push_back(segment);
        }
        queue.written = queue.waiting_bytes();
        queue.synced = queue.written;
        Ok(queue)
    }

    /// Appends framed lines for a destination: all of them, or none on an error.
    pub fn add(
        &mut self,
        destination: &Arc<str>,
        records: &[u8],
        lines: u64,
    ) -> Result<(), BufferError> {
        self.make_space(records.len() as u64)?;

        if self.segments.back().is_none_or(|last| last.end >= self.segment_bytes()) {
            self.end_segment()?;
        }
        let file = match &self.open_file {
            Some(file) => file.clone(),
            None => self.begin_segment(destination)?,
        };

        let Some(last) = self.segments.back_mut() else { unreachable!("one was begun") };
        tidewire_log::append(&file, last.end, records).map_err(|error| {
            BufferError::io(&self.files.path(last.number), "write to it")(error)
        })?;
        last.end += records.len() as u64;
        last.lines += lines;
        self.written += records.len() as u64;
        Ok(())
    }

    /// A segment of this size is full.
    fn segment_bytes(&self) -> u64 {
        MAX_SEGMENT_BYTES.min(self.max_bytes / MIN_SEGMENTS)
    }

    fn has_space_for(&self, bytes: u64) -> bool {
        let used: u64 = self.segments.iter().map(|segment| segment.end).sum();
        used + bytes <= self.max_bytes
    }

    fn make_space(&mut self, bytes: u64) -> Result<(), BufferError> {
        // The first segment is being sent and the last one written, so only those between them can
        // be dropped.
        while !self.has_space_for(bytes)
            && self.when_full == WhenFull::DropOldest
            && self.segments.len() > 2
            && let Some(oldest) = self.segments.remove(1)
        {
            if self.dropped_lines == 0 {
                let dir = self.files.dir().display();
                tracing::warn!(%dir, "it is full: the oldest lines are dropped from now on");
            }
            self.dropped_lines += oldest.lines;
            self.remove(oldest.number);
        }

        if self.has_space_for(bytes) {
            return Ok(());
        }
        Err(BufferError::Full {
            dir: self.files.dir().to_owned(),
            waiting: self.waiting_lines(),
            limit: self.max_bytes,
            why: None,
        })
    }

    fn begin_segment(&mut self, destination: &Arc<str>) -> Result<Arc<File>, BufferError> {
        // Each segment is a small part of the reserve, so it is enough to look here. An empty buffer
        // may always begin one, so that lines still reach a server that is there.
        if !self.segments.is_empty() && disk::is_full_for_undelivered(self.files.dir()) {
            let full = io::Error::from(io::ErrorKind::StorageFull);
            return Err(BufferError::io(self.files.dir(), "write to it")(full));
        }
        let number = self.next_number;
        let header = Segment::header(destination);
        let file = match self.create_file(number, &header) {
            Ok(file) => Arc::new(file),
            Err(error) => {
                let _ = self.files.remove(number);
                return Err(BufferError::io(&self.files.path(number), "begin it")(error));
            }
        };

        self.next_number += 1;
        let end = header.len() as u64;
        if self.segments.is_empty() {
            self.send_offset = end;
        }
        self.segments.push_back(Segment {
            number,
            destination: destination.clone(),
            end,
            lines: 0,
        });
        self.open_file = Some(file.clone());
        Ok(file)
    }

    fn create_file(&self, number: u64, header: &[u8]) -> io::Result<File> {
        let file = self.files.create(number, header)?;
        self.files.sync()?;
        Ok(file)
    }

    /// Syncs and closes the open segment, so that the next lines go to a new one.
    fn end_segment(&mut self) -> Result<(), BufferError> {
        let Some(file) = self.open_file.take() else { return Ok(()) };
        self.record_sync(self.written, file.sync_data())
    }

    pub fn written(&self) -> u64 {
        self.written
    }

    /// What has to be synced, if anything, so that the first `wanted` written bytes are on disk.
    pub fn pending_sync(&self, wanted: u64) -> Result<Option<PendingSync>, BufferError> {
        if let Some(errno) = self.sync_errno {
            return Err(self.sync_error(io::Error::from_raw_os_error(errno)));
        }
        if self.synced >= wanted {
            return Ok(None);
        }
        Ok(self.open_file.clone().map(|file| PendingSync { file, written: self.written }))
    }

    /// Records the outcome of a sync of the bytes before `written`.
    pub fn record_sync(&mut self, written: u64, synced: io::Result<()>) -> Result<(), BufferError> {
        let Err(error) = synced else {
            self.synced = self.synced.max(written);
            return Ok(());
        };
        // A second sync of the same file may succeed without having written, so further lines go to
        // a new segment.
        self.open_file = None;
        self.sync_errno = Some(error.raw_os_error().unwrap_or_default());
        Err(self.sync_error(error))
    }

    fn sync_error(&self, error: io::Error) -> BufferError {
        BufferError::io(self.files.dir(), "make sure that the last lines are on its disk")(error)
    }

    /// Where the next batch begins, if lines wait.
    pub fn front(&self) -> Option<UnsentRange> {
        let first = self.segments.front().filter(|first| first.end > self.send_offset)?;
        Some(UnsentRange {
            segment: first.number,
            path: self.files.path(first.number),
            destination: first.destination.clone(),
            from: self.send_offset,
            end: first.end,
        })
    }

    /// Records that the server has acknowledged `lines` lines, up to the offset `to` of the first
    /// segment.
    pub fn acknowledge(&mut self, to: u64, lines: u64) -> SendProgress {
        self.send_offset = to;
        let Some(first) = self.segments.front_mut() else { return SendProgress::default() };
        first.lines = first.lines.saturating_sub(lines);
        let Segment { number, end, .. } = *first;

        let can_grow =
            self.segments.len() == 1 && self.open_file.is_some() && end < self.segment_bytes();
        let is_finished = to >= end && !can_grow;
        if is_finished {
            self.pop_first_segment();
        }
        if self.waiting_bytes() == 0 {
            self.sync_errno = None;
        }

        let segment = self.segments.front().map_or(number + 1, |first| first.number);
        SendProgress {
            cursor: Cursor { segment, from: self.send_offset, batch: None },
            finished_segment: is_finished.then_some(number),
        }
    }

    fn pop_first_segment(&mut self) {
        self.segments.pop_front();
        self.send_offset = self.segments.front().map_or(0, Segment::first_line_offset);
        if self.segments.is_empty() {
            self.open_file = None;
            // The server has every line, so none needs to reach this disk any more.
            self.synced = self.written;
        }
    }

    /// Removes the file of a segment that has left the queue.
    pub fn remove(&self, number: u64) {
        if let Err(error) = self.files.remove(number) {
            tracing::warn!(path = %self.files.path(number).display(), "cannot remove it: {error}");
        }
    }

    pub fn waiting_lines(&self) -> u64 {
        self.segments.iter().map(|segment| segment.lines).sum()
    }

    pub fn waiting_bytes(&self) -> u64 {
        let Some(first) = self.segments.front() else { return 0 };
        let record_bytes: u64 =
            self.segments.iter().map(|segment| segment.end - segment.first_line_offset()).sum();
        let sent_bytes = self.send_offset - first.first_line_offset();
        record_bytes - sent_bytes
    }
}
