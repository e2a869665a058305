//! Reads a log on disk from an index on, while it is appended to and trimmed.
//!
//! The log is a row of *segment* files, each a row of checksummed *frames* with several entries.
//! [`SegmentReader`] decodes the frames of one file, and skips damage by searching for the next
//! valid frame. [`DiskCursor`] moves from file to file, and hands out entries. Indexes may be
//! missing because of trimming, too, so only those that are missing right after damage count as
//! damaged.

use std::collections::VecDeque;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use tidewire_log::{Framing, PREFIX_BYTES};

use super::frame::{self, LAYOUT};
use super::segments::{DiskLog, LogEnd, Segment};
use crate::Error;
use crate::log::entry::StoredEntry;

/// A read from a file takes at least this much, if the segment has that much left.
const READ_BYTES: u64 = 128 << 10;

/// A frame whose index lies this far beyond the start of its segment is taken for damage.
const MAX_INDEXES_PER_SEGMENT: u64 = 1 << 40;

pub struct DiskCursor {
    /// The index of the next entry to return.
    index: u64,
    reader: Option<SegmentReader>,
    /// The entries of the last frame that have not been returned yet.
    read_ahead: VecDeque<StoredEntry>,
    /// Whether the cursor has skipped damaged bytes, and returned no entry since.
    is_past_damage: bool,
    /// Whether it has been at the end of the log. From then on it takes recent frames from memory.
    has_caught_up: bool,
    /// How many entries were lost to damage.
    pub damaged: u64,
}

struct SegmentReader {
    segment: Arc<Segment>,
    file: File,
    /// Where in the file the next frame begins.
    offset: u64,
    /// The bytes from `offset` on that have been read.
    buffer: Bytes,
    /// Whether the buffer has never left memory, so that its checksums need no checking.
    is_trusted: bool,
}

enum DecodedFrame {
    Valid(Vec<StoredEntry>),
    Damaged,
}

impl DiskCursor {
    pub fn new(index: u64) -> Self {
        Self {
            index,
            reader: None,
            read_ahead: VecDeque::new(),
            is_past_damage: false,
            has_caught_up: false,
            damaged: 0,
        }
    }

    /// A cursor for the entries that are appended from now on.
    pub fn at_end(log: &DiskLog) -> Self {
        let LogEnd { index, last_segment, offset } = log.end();
        let reader = last_segment.and_then(|segment| SegmentReader::open_at(log, segment, offset));
        Self { reader, has_caught_up: true, ..Self::new(index) }
    }

    pub fn index(&self) -> u64 {
        self.index
    }

    pub fn seek(&mut self, log: &DiskLog, index: u64) {
        if index == self.index {
            return;
        }

        // A reader only goes forward, and only within its segment.
        let is_same_segment = match (log.open_segment(index, None), &self.reader) {
            (Ok(Some((segment, _))), Some(reader)) => Arc::ptr_eq(&segment, &reader.segment),
            _ => false,
        };
        if index < self.index || !is_same_segment {
            self.reader = None;
            self.is_past_damage = false;
            self.read_ahead.clear();
        }
        self.index = index;
    }

    /// The next entries before the index `until`: about `bytes` of them, and at least one if there
    /// is one.
    pub fn read(
        &mut self,
        log: &DiskLog,
        until: u64,
        bytes: usize,
    ) -> Result<Vec<StoredEntry>, Error> {
        let end = log.next_index();
        let until = until.min(end);
        let mut entries = Vec::new();
        let mut size = 0;
        while self.index < until && size < bytes {
            match self.peek(log) {
                // The entries that were read are returned first. The error will recur on the next
                // call.
                Err(_) if !entries.is_empty() => break,
                Err(error) => return Err(error),
                Ok(Some(next)) if next.index < until => {}

                // No entry is left before `until`.
                Ok(_) => {
                    self.skip_to(until);
                    break;
                }
            }

            let Some(next) = self.read_ahead.pop_front() else { break };
            self.skip_to(next.index);
            self.index = next.index + 1;
            size += next.entry.size();
            entries.push(next);
        }

        self.has_caught_up |= self.index >= end;
        Ok(entries)
    }

    /// Advances to an index over entries that do not exist.
    fn skip_to(&mut self, index: u64) {
        if std::mem::take(&mut self.is_past_damage) {
            self.damaged += index - self.index;
        }
        self.index = index;
    }

    /// The next entry, without consuming it.
    pub fn peek(&mut self, log: &DiskLog) -> Result<Option<&StoredEntry>, Error> {
        loop {
            while self.read_ahead.front().is_some_and(|next| next.index < self.index) {
                self.read_ahead.pop_front();
            }
            if !self.read_ahead.is_empty() {
                return Ok(self.read_ahead.front());
            }

            match self.next_frame(log)? {
                Some(DecodedFrame::Valid(entries)) => self.read_ahead = entries.into(),
                Some(DecodedFrame::Damaged) => self.is_past_damage = true,
                None => {
                    let finished = self.reader.as_ref().map(|reader| &*reader.segment);
                    let Some((segment, file)) = log.open_segment(self.index, finished)? else {
                        return Ok(None);
                    };
                    // IMPORTANT: the old segment may have grown between the last read and the start
                    // of the new one. The reader then stays, and reads the rest first.
                    if self.reader.as_ref().is_none_or(SegmentReader::is_at_end) {
                        self.reader = Some(SegmentReader::new(segment, file, 0));
                    }
                }
            }
        }
    }

    /// The next frame of the open segment; `None` at its end, or if none is open.
    fn next_frame(&mut self, log: &DiskLog) -> Result<Option<DecodedFrame>, Error> {
        let Some(reader) = &mut self.reader else { return Ok(None) };
        if self.has_caught_up {
            reader.take_recent(log);
        }
        reader.next_frame()
    }

    /// Visits all entries of a segment, and returns the offset after the last valid frame.
    pub fn walk(segment: &Arc<Segment>, visit: &mut dyn FnMut(StoredEntry)) -> Result<u64, Error> {
        let file = File::open(&segment.path).map_err(Error::io("read", &segment.path))?;
        let mut reader = SegmentReader::new(segment.clone(), file, 0);
        let mut valid_bytes = 0;
        while let Some(frame) = reader.next_frame()? {
            if let DecodedFrame::Valid(entries) = frame {
                entries.into_iter().for_each(&mut *visit);
                valid_bytes = reader.offset;
            }
        }
        Ok(valid_bytes)
    }
}

impl SegmentReader {
    fn new(segment: Arc<Segment>, file: File, offset: u64) -> Self {
        Self { segment, file, offset, buffer: Bytes::new(), is_trusted: false }
    }

    /// `None` if the segment cannot be opened, or is not part of the log any more.
    fn open_at(log: &DiskLog, segment: Arc<Segment>, offset: u64) -> Option<Self> {
        let Ok(Some((opened, file))) = log.open_segment(segment.first, None) else { return None };
        Arc::ptr_eq(&opened, &segment).then(|| Self::new(segment, file, offset))
    }

    fn is_at_end(&self) -> bool {
        self.offset >= self.segment.size()
    }

    /// Continues with frames that are still in memory, if there are some.
    fn take_recent(&mut self, log: &DiskLog) {
        if self.is_trusted && self.buffer.has_remaining() {
            return;
        }
        // An append shows its frames in memory just before it makes the segment that much longer.
        if let Some(frames) = log.recent_frames(&self.segment, self.offset)
            && self.offset + frames.len() as u64 <= self.segment.size()
        {
            self.buffer = frames;
            self.is_trusted = true;
        }
    }

    /// `None` at the end of the segment.
    fn next_frame(&mut self) -> Result<Option<DecodedFrame>, Error> {
        let left = self.segment.size().saturating_sub(self.offset);
        if left == 0 {
            return Ok(None);
        }

        // The prefix tells how long the whole frame is.
        self.fill(PREFIX_BYTES as u64, left)?;
        let frame_len = LAYOUT.frame_len(&self.buffer).unwrap_or(0);
        self.fill(frame_len as u64, left)?;

        let (frame, len) = match self.read(0) {
            Some((entries, len)) => (DecodedFrame::Valid(entries), len),
            None => {
                // The length may be what is damaged, so the next frame can begin anywhere.
                self.fill(left, left)?;
                (DecodedFrame::Damaged, self.resync(0).unwrap_or(self.buffer.len()))
            }
        };
        self.buffer.advance(len);
        self.offset += len as u64;
        Ok(Some(frame))
    }

    /// Buffers at least `len` bytes, or all that are `left` of the segment.
    fn fill(&mut self, len: u64, left: u64) -> Result<(), Error> {
        if (self.buffer.len() as u64) < len.min(left) {
            let mut bytes = vec![0; len.max(READ_BYTES).min(left) as usize];
            let read = self.file.read_exact_at(&mut bytes, self.offset);
            read.map_err(Error::io("read", &self.segment.path))?;
            self.buffer = bytes.into();
            self.is_trusted = false;
        }
        Ok(())
    }
}

/// Offsets count from the start of the buffer.
impl Framing for SegmentReader {
    type Record = Vec<StoredEntry>;

    fn read(&self, offset: usize) -> Option<(Vec<StoredEntry>, usize)> {
        let mut header = self.buffer.get(offset + PREFIX_BYTES..)?;
        let first = header.try_get_u64_le().ok()?;
        let appended_at = header.try_get_i64_le().ok()?;
        // Cheap checks come before the checksum: this runs at each byte of a damaged frame.
        if first.wrapping_sub(self.segment.first) >= MAX_INDEXES_PER_SEGMENT || appended_at <= 0 {
            return None;
        }

        let frame = &self.buffer[offset..];
        let body = if self.is_trusted {
            frame.get(PREFIX_BYTES..LAYOUT.frame_len(frame)?)?
        } else {
            LAYOUT.body(frame)?
        };
        let entries = frame::take_entries(self.buffer.slice_ref(&body[LAYOUT.uncounted..]))?;
        let stored =
            (first..).zip(entries).map(|(index, entry)| StoredEntry { index, appended_at, entry });
        Some((stored.collect(), offset + PREFIX_BYTES + body.len()))
    }

    fn resync(&self, damaged_offset: usize) -> Option<usize> {
        (damaged_offset + 1..self.buffer.len()).find(|offset| self.read(*offset).is_some())
    }
}
