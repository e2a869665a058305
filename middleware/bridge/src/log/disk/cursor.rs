//! Reads a log from an index on, while it is appended to and trimmed.

use std::collections::VecDeque;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use tidewire_log::{Framing, PREFIX_BYTES};

use super::frame::{self, LAYOUT};
use super::segments::{DiskLog, Segment};
use crate::Error;
use crate::log::entry::Stored;

const READ_BYTES: u64 = 128 << 10;

pub struct DiskCursor {
    /// The index of the next entry to return.
    index: u64,
    reader: Option<Reader>,
    ahead: VecDeque<Stored>,
    /// It has skipped damaged bytes, and returned no entry since.
    is_past_damage: bool,
    /// Whether it has been at the end of the log. From then on it takes recent frames from memory.
    has_caught_up: bool,
    /// Entries that it could not read.
    pub damaged: u64,
}

struct Reader {
    segment: Arc<Segment>,
    file: File,
    /// Where the next frame begins, and the bytes from there on that were read.
    offset: u64,
    buffer: Bytes,
    /// Whether the buffer has never left memory, so that its checksums need no checking.
    is_trusted: bool,
}

enum Frame {
    Valid(Vec<Stored>),
    Damaged,
}

impl DiskCursor {
    pub fn new(index: u64) -> Self {
        Self {
            index,
            reader: None,
            ahead: VecDeque::new(),
            is_past_damage: false,
            has_caught_up: false,
            damaged: 0,
        }
    }

    /// A cursor for the entries that are appended from now on.
    pub fn at_end(log: &DiskLog) -> Self {
        let (index, last) = log.end();
        let reader = last.and_then(|(segment, offset)| {
            let (same, file) = log.segment_of(segment.first, None).ok()??;
            Arc::ptr_eq(&same, &segment).then(|| Reader::new(segment, file, offset))
        });
        Self { reader, has_caught_up: true, ..Self::new(index) }
    }

    pub fn index(&self) -> u64 {
        self.index
    }

    pub fn seek(&mut self, log: &DiskLog, index: u64) {
        if index == self.index {
            return;
        }
        let own = log.segment_of(index, None).ok().flatten();
        let is_near = own
            .zip(self.reader.as_ref())
            .is_some_and(|((own, _), it)| Arc::ptr_eq(&own, &it.segment));
        if index < self.index || !is_near {
            (self.reader, self.is_past_damage) = (None, false);
            self.ahead.clear();
        }
        self.index = index;
    }

    /// The next entries before the index `until`: about `bytes` of them, and at least one if there is one.
    pub fn read(&mut self, log: &DiskLog, until: u64, bytes: usize) -> Result<Vec<Stored>, Error> {
        let end = log.next();
        let until = until.min(end);
        let mut all = Vec::new();
        let mut size = 0;
        while self.index < until && size < bytes {
            match self.peek(log) {
                // Returns what was read: the error will recur on the next call.
                Err(_) if !all.is_empty() => break,
                Err(error) => return Err(error),
                Ok(Some(next)) if next.index < until => {}
                Ok(_) => {
                    self.pass(until);
                    break;
                }
            }
            let Some(next) = self.ahead.pop_front() else { break };
            self.pass(next.index);
            (self.index, size) = (next.index + 1, size + next.entry.size());
            all.push(next);
        }
        self.has_caught_up |= self.index >= end;
        Ok(all)
    }

    /// Advances to an index over entries that do not exist.
    fn pass(&mut self, index: u64) {
        if std::mem::take(&mut self.is_past_damage) {
            self.damaged += index - self.index;
        }
        self.index = index;
    }

    /// The next entry, without consuming it.
    pub fn peek(&mut self, log: &DiskLog) -> Result<Option<&Stored>, Error> {
        loop {
            while self.ahead.front().is_some_and(|next| next.index < self.index) {
                self.ahead.pop_front();
            }
            if !self.ahead.is_empty() {
                return Ok(self.ahead.front());
            }
            if self.has_caught_up {
                self.reader.iter_mut().for_each(|reader| reader.take_recent(log));
            }
            match self.reader.as_mut().map(Reader::next).transpose()?.flatten() {
                Some(Frame::Valid(entries)) => self.ahead = entries.into(),
                Some(Frame::Damaged) => self.is_past_damage = true,
                None => {
                    let done = self.reader.as_ref().map(|reader| &*reader.segment);
                    let Some((segment, file)) = log.segment_of(self.index, done)? else {
                        return Ok(None);
                    };
                    // IMPORTANT: the segment may have grown between the last read and the roll.
                    if self.reader.as_ref().is_none_or(|it| it.offset >= it.segment.size()) {
                        self.reader = Some(Reader::new(segment, file, 0));
                    }
                }
            }
        }
    }

    /// Passes on all entries of a segment, and returns the offset after the last valid frame.
    pub fn walk(segment: &Arc<Segment>, take: &mut dyn FnMut(Stored)) -> Result<u64, Error> {
        let file = File::open(&segment.path).map_err(Error::io("read", &segment.path))?;
        let mut reader = Reader::new(segment.clone(), file, 0);
        let mut whole = 0;
        while let Some(frame) = reader.next()? {
            if let Frame::Valid(entries) = frame {
                entries.into_iter().for_each(&mut *take);
                whole = reader.offset;
            }
        }
        Ok(whole)
    }
}

impl Reader {
    fn new(segment: Arc<Segment>, file: File, offset: u64) -> Self {
        Self { segment, file, offset, buffer: Bytes::new(), is_trusted: false }
    }

    /// Continues with frames that are still in memory, if there are some.
    fn take_recent(&mut self, log: &DiskLog) {
        if !(self.is_trusted && self.buffer.has_remaining())
            && let Some(frames) = log.recent_frames(&self.segment, self.offset)
            && self.offset + frames.len() as u64 <= self.segment.size()
        {
            self.buffer = frames;
            self.is_trusted = true;
        }
    }

    /// `None` at the end of the segment.
    fn next(&mut self) -> Result<Option<Frame>, Error> {
        let left = self.segment.size().saturating_sub(self.offset);
        if left == 0 {
            return Ok(None);
        }
        self.fill(PREFIX_BYTES as u64, left)?;
        self.fill(LAYOUT.frame_len(&self.buffer).unwrap_or(0) as u64, left)?;
        let (frame, len) = match self.read(0) {
            Some((entries, len)) => (Frame::Valid(entries), len),
            None => {
                self.fill(left, left)?;
                (Frame::Damaged, self.resync(0).unwrap_or(self.buffer.len()))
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
impl Framing for Reader {
    type Record = Vec<Stored>;

    fn read(&self, offset: usize) -> Option<(Vec<Stored>, usize)> {
        let mut header = self.buffer.get(offset + PREFIX_BYTES..)?;
        let (first, at) = (header.try_get_u64_le().ok()?, header.try_get_i64_le().ok()?);
        // Cheap checks come before the checksum: this runs at each byte of a damaged batch.
        (first.wrapping_sub(self.segment.first) < 1 << 40 && at > 0).then_some(())?;
        let frame = &self.buffer[offset..];
        let body = if self.is_trusted {
            frame.get(PREFIX_BYTES..LAYOUT.frame_len(frame)?)?
        } else {
            LAYOUT.body(frame)?
        };
        let entries = frame::take_entries(self.buffer.slice_ref(&body[LAYOUT.uncounted..]))?;
        let stored = (first..).zip(entries).map(|(index, entry)| Stored { index, at, entry });
        Some((stored.collect(), offset + PREFIX_BYTES + body.len()))
    }

    fn resync(&self, at: usize) -> Option<usize> {
        (at + 1..self.buffer.len()).find(|at| self.read(*at).is_some())
    }
}
