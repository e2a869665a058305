//! Reads a log from a place on, while it grows at one end and goes at the other.

use std::collections::VecDeque;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::log::{HEAD, Log, Segment};
use crate::durable::Error;
use crate::durable::entry::{self, Entry};

/// Bytes that are read at once, if there are so many.
const READ: u64 = 128 << 10;

/// An entry as a log has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    pub place: u64,
    /// When it came here, in ns since 1970.
    pub at: i64,
    pub entry: Entry,
}

pub struct Cursor {
    /// Everything before this place is behind it.
    place: u64,
    reader: Option<Reader>,
    ahead: VecDeque<Stored>,
    /// It has stepped over bytes that are damaged, and nothing whole has come since.
    is_past_damage: bool,
    /// Entries that it could not read.
    pub damaged: u64,
}

struct Reader {
    segment: Arc<Segment>,
    file: File,
    /// Where the next batch begins, and the bytes from there on that were read.
    offset: u64,
    buffer: Bytes,
}

enum Batch {
    Whole(Vec<Stored>),
    Damaged,
}

impl Cursor {
    pub fn new(place: u64) -> Self {
        Self { place, reader: None, ahead: VecDeque::new(), is_past_damage: false, damaged: 0 }
    }

    /// One that gets what comes from now on.
    pub fn at_end(log: &Log) -> Self {
        let (place, last) = log.end();
        let reader = last.and_then(|(segment, offset)| {
            let (same, file) = log.segment_of(segment.first, None).ok()??;
            Arc::ptr_eq(&same, &segment).then(|| Reader {
                segment,
                file,
                offset,
                buffer: Bytes::new(),
            })
        });
        Self { reader, ..Self::new(place) }
    }

    pub fn place(&self) -> u64 {
        self.place
    }

    pub fn seek(&mut self, log: &Log, place: u64) {
        if place == self.place {
            return;
        }
        let own = log.segment_of(place, None).ok().flatten();
        let is_near = own
            .zip(self.reader.as_ref())
            .is_some_and(|((own, _), it)| Arc::ptr_eq(&own, &it.segment));
        if place < self.place || !is_near {
            (self.reader, self.is_past_damage) = (None, false);
            self.ahead.clear();
        }
        self.place = place;
    }

    /// The next entries before the place `until`: of about `bytes`, and one at least if there is one.
    pub fn read(&mut self, log: &Log, until: u64, bytes: usize) -> Result<Vec<Stored>, Error> {
        let (until, mut all, mut size) = (until.min(log.next()), Vec::new(), 0);
        while self.place < until && size < bytes {
            match self.peek(log) {
                // What was read is not lost to an error that comes again.
                Err(_) if !all.is_empty() => break,
                Err(error) => return Err(error),
                Ok(Some(next)) if next.place < until => {}
                Ok(_) => {
                    self.pass(until);
                    break;
                }
            }
            let Some(next) = self.ahead.pop_front() else { break };
            self.pass(next.place);
            (self.place, size) = (next.place + 1, size + next.entry.size());
            all.push(next);
        }
        Ok(all)
    }

    /// There is nothing up to this place.
    fn pass(&mut self, place: u64) {
        if std::mem::take(&mut self.is_past_damage) {
            self.damaged += place - self.place;
        }
        self.place = place;
    }

    /// The next entry, which stays the next.
    pub fn peek(&mut self, log: &Log) -> Result<Option<&Stored>, Error> {
        loop {
            while self.ahead.front().is_some_and(|next| next.place < self.place) {
                self.ahead.pop_front();
            }
            if !self.ahead.is_empty() {
                return Ok(self.ahead.front());
            }
            match self.reader.as_mut().map(Reader::next).transpose()?.flatten() {
                Some(Batch::Whole(entries)) => self.ahead = entries.into(),
                Some(Batch::Damaged) => self.is_past_damage = true,
                None => {
                    let done = self.reader.as_ref().map(|reader| &*reader.segment);
                    let Some((segment, file)) = log.segment_of(self.place, done)? else {
                        return Ok(None);
                    };
                    // IMPORTANT: it may have grown between the last look and the beginning of the next one.
                    if self.reader.as_ref().is_none_or(|it| it.offset >= it.segment.size()) {
                        self.reader =
                            Some(Reader { segment, file, offset: 0, buffer: Bytes::new() });
                    }
                }
            }
        }
    }

    /// Hands out all entries of a segment, and says where the last whole one ends.
    pub fn walk(segment: &Arc<Segment>, take: &mut dyn FnMut(Stored)) -> Result<u64, Error> {
        let file = File::open(&segment.path).map_err(Error::io("read", &segment.path))?;
        let mut reader = Reader { segment: segment.clone(), file, offset: 0, buffer: Bytes::new() };
        let mut whole = 0;
        while let Some(batch) = reader.next()? {
            if let Batch::Whole(entries) = batch {
                entries.into_iter().for_each(&mut *take);
                whole = reader.offset;
            }
        }
        Ok(whole)
    }
}

impl Reader {
    /// `None` at the end of the segment.
    fn next(&mut self) -> Result<Option<Batch>, Error> {
        let size = self.segment.size();
        if self.offset >= size {
            return Ok(None);
        }
        if let Some(entries) = self.batch(size)? {
            return Ok(Some(Batch::Whole(entries)));
        }
        // Its length may be what is damaged. A batch begins where a checksum is right.
        self.offset += 1;
        self.buffer.advance(self.buffer.len().min(1));
        Ok(Some(Batch::Damaged))
    }

    /// The batch that begins here, if a whole one does.
    fn batch(&mut self, size: u64) -> Result<Option<Vec<Stored>>, Error> {
        if !self.fill(HEAD, size)? {
            return Ok(None);
        }
        let mut head = &self.buffer[..HEAD];
        let (len, crc) = (HEAD + head.get_u32_le() as usize, head.get_u32_le());
        let (first, at) = (head.get_u64_le(), head.get_i64_le());
        // Cheap doubts first: this may be asked at each byte of a damaged batch.
        let is_likely = len > HEAD && first.wrapping_sub(self.segment.first) < 1 << 40 && at > 0;
        if !is_likely || !self.fill(len, size)? || crc32fast::hash(&self.buffer[8..len]) != crc {
            return Ok(None);
        }
        let Some(entries) = entry::take(self.buffer.slice(HEAD..len)) else { return Ok(None) };
        self.buffer.advance(len);
        self.offset += len as u64;
        Ok(Some((first..).zip(entries).map(|(place, entry)| Stored { place, at, entry }).collect()))
    }

    /// Has so many bytes in the buffer, if the segment has them.
    fn fill(&mut self, len: usize, size: u64) -> Result<bool, Error> {
        let left = size - self.offset;
        if self.buffer.len() < len && len as u64 <= left {
            let mut bytes = vec![0; (len as u64).max(READ).min(left) as usize];
            let read = self.file.read_exact_at(&mut bytes, self.offset);
            read.map_err(Error::io("read", &self.segment.path))?;
            self.buffer = bytes.into();
        }
        Ok(self.buffer.len() >= len)
    }
}
