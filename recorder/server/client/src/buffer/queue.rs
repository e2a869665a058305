//! The lines that wait, in segments: files that grow at their end and go when the server has all of them.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_log::{Scanner, Segments, TornWrite};

use super::cursor::Cursor;
use super::record::{self, LAYOUT, Lines};
use crate::{BufferError, BufferOptions, WhenFull};

const MAGIC: [u8; 8] = *b"TWLINE1\n";
const EXTENSION: &str = "lines";
/// The largest segment; a folder that may hold little has smaller ones.
const SEGMENT: u64 = 8 << 20;
/// So many segments a full folder has at least.
const SEGMENTS: u64 = 16;

/// A file of lines for one place on the server.
#[derive(Debug)]
struct Segment {
    number: u64,
    place: Arc<str>,
    /// Its length.
    end: u64,
    /// Lines that the server has not answered for.
    lines: u64,
}

/// What waits, the oldest first.
#[derive(Debug)]
pub struct Queue {
    files: Segments,
    limit: u64,
    when_full: WhenFull,
    segments: VecDeque<Segment>,
    /// Takes new lines at the end of the last segment.
    open: Option<Arc<File>>,
    next: u64,
    /// The beginning of what waits in the first segment.
    from: u64,
    /// Bytes that were ever written, and those that are on disk for certain.
    written: u64,
    synced: u64,
    /// A failed sync: it is not known what the disk has of the bytes before this one.
    doubt: Option<(u64, i32)>,
    pub dropped: u64,
}

/// Where the next batch begins, and up to where it may go.
#[derive(Clone, Debug)]
pub struct Front {
    pub segment: u64,
    pub path: PathBuf,
    pub place: Arc<str>,
    pub from: u64,
    pub end: u64,
}

/// Lines that are sent together.
#[derive(Debug, Default)]
pub struct Batch {
    /// Each with a line feed.
    pub text: Vec<u8>,
    pub lines: u64,
    /// The byte of the segment behind them.
    pub to: u64,
}

impl Queue {
    /// Finds what an earlier process has left. What the server has answered for is removed.
    pub fn open(dir: &Path, options: &BufferOptions, cursor: &Cursor) -> Result<Self, BufferError> {
        let mut queue = Self {
            files: Segments::new(dir, EXTENSION),
            limit: options.max_bytes,
            when_full: options.when_full,
            segments: VecDeque::new(),
            open: None,
            next: cursor.segment + 1,
            from: 0,
            written: 0,
            synced: 0,
            doubt: None,
            dropped: 0,
        };
        for (number, _) in queue.files.list().map_err(BufferError::io(dir, "read it"))? {
            queue.next = queue.next.max(number + 1);
            let from = if number == cursor.segment { cursor.from } else { 0 };
            let found = if number < cursor.segment { None } else { queue.recover(number, from)? };
            match found {
                Some(segment) => {
                    if queue.segments.is_empty() {
                        queue.from = from.max(begin(&segment.place));
                    }
                    queue.segments.push_back(segment);
                }
                None => queue.remove(number),
            }
        }
        queue.written = queue.waiting_bytes();
        queue.synced = queue.written;
        Ok(queue)
    }

    /// Reads a segment of an earlier process and cuts off what is no line; `None` if nothing of it waits.
    fn recover(&self, number: u64, from: u64) -> Result<Option<Segment>, BufferError> {
        let path = self.files.path(number);
        let bytes = fs::read(&path).map_err(BufferError::io(&path, "read it"))?;
        let mut scanner = Scanner::new(Lines(&bytes), MAGIC.len());
        // Only the first record is the destination: what follows a damaged one is a line.
        let place = scanner.next_adjacent().filter(|_| bytes.starts_with(&MAGIC));
        let place = place.and_then(|place| std::str::from_utf8(place).ok());
        let Some(place) = place.map(Arc::<str>::from) else {
            // The power failed before the first line was on disk, or it is not ours to judge.
            if bytes.iter().any(|byte| *byte != 0) && !MAGIC.starts_with(&bytes) {
                let aside = path.with_extension("unknown");
                tracing::warn!(path = %aside.display(), "set aside: this version cannot read it");
                fs::rename(&path, &aside).map_err(BufferError::io(&path, "rename it"))?;
            }
            return Ok(None);
        };
        let (mut lines, mut damaged) = (0, 0);
        for frame in &mut scanner {
            lines += u64::from((frame.offset + record::length(frame.record)) as u64 > from);
            damaged += frame.skipped;
        }
        let end = scanner.end();
        if end < bytes.len() {
            let torn = bytes.len() - end;
            if LAYOUT.is_torn(&bytes, end, TornWrite::Lenient) {
                tracing::warn!(path = %path.display(), "cut off {torn} bytes that were being written when the program ended");
            } else {
                damaged += torn;
            }
            let cut = tidewire_log::truncate(&path, end as u64);
            cut.map_err(BufferError::io(&path, "cut off its torn end"))?;
        }
        if damaged > 0 {
            tracing::warn!(path = %path.display(), "{damaged} bytes of lines are damaged and left out");
        }
        Ok((lines > 0).then_some(Segment { number, place, end: end as u64, lines }))
    }

    /// Adds records of lines for a place. After an error there is none of them.
    pub fn add(&mut self, place: &Arc<str>, records: &[u8], lines: u64) -> Result<(), BufferError> {
        self.make_room(records.len() as u64)?;
        let most = SEGMENT.min(self.limit / SEGMENTS);
        if self.segments.back().is_none_or(|last| last.end >= most) {
            self.end_segment()?;
        }
        let file = match &self.open {
            Some(file) => file.clone(),
            None => self.begin_segment(place)?,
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

    fn make_room(&mut self, bytes: u64) -> Result<(), BufferError> {
        let used = |queue: &Self| queue.segments.iter().map(|segment| segment.end).sum::<u64>();
        // The first segment is being sent, the last one written.
        while used(self) + bytes > self.limit
            && self.when_full == WhenFull::DropOldest
            && self.segments.len() > 2
            && let Some(oldest) = self.segments.remove(1)
        {
            if self.dropped == 0 {
                let dir = self.files.dir().display();
                tracing::warn!(%dir, "it is full: the oldest lines are dropped from now on");
            }
            self.dropped += oldest.lines;
            self.remove(oldest.number);
        }
        if used(self) + bytes <= self.limit {
            return Ok(());
        }
        let (dir, waiting) = (self.files.dir().to_owned(), self.waiting_lines());
        Err(BufferError::Full { dir, waiting, limit: self.limit, why: None })
    }

    fn begin_segment(&mut self, place: &Arc<str>) -> Result<Arc<File>, BufferError> {
        let (number, mut head) = (self.next, MAGIC.to_vec());
        record::put(&mut head, place.as_bytes());
        let file = self.files.create(number, &head);
        let file =
            file.and_then(|file| self.files.sync().map(|()| Arc::new(file))).map_err(|error| {
                let _ = self.files.remove(number);
                BufferError::io(&self.files.path(number), "begin it")(error)
            })?;
        self.next += 1;
        if self.segments.is_empty() {
            self.from = head.len() as u64;
        }
        let (place, end) = (place.clone(), head.len() as u64);
        self.segments.push_back(Segment { number, place, end, lines: 0 });
        self.open = Some(file.clone());
        Ok(file)
    }

    /// The next lines go to a new segment.
    fn end_segment(&mut self) -> Result<(), BufferError> {
        let Some(file) = self.open.take() else { return Ok(()) };
        self.now_synced(self.written, file.sync_data())
    }

    /// Bytes that were written so far.
    pub fn written(&self) -> u64 {
        self.written
    }

    /// What has to be synced so that the first `wanted` bytes are on disk, if anything; and how many are then.
    pub fn unsynced(&self, wanted: u64) -> Result<Option<(Arc<File>, u64)>, BufferError> {
        if let Some((_, code)) = self.doubt {
            return Err(self.unsure(io::Error::from_raw_os_error(code)));
        }
        let file = self.open.as_ref().filter(|_| self.synced < wanted);
        Ok(file.map(|file| (file.clone(), self.written)))
    }

    /// Takes down how a sync of the bytes before `written` has ended.
    pub fn now_synced(&mut self, written: u64, synced: io::Result<()>) -> Result<(), BufferError> {
        let Err(error) = synced else {
            self.synced = self.synced.max(written);
            return Ok(());
        };
        // A second sync of the same file may say that all is well when it is not.
        self.open = None;
        self.doubt = Some((self.written, error.raw_os_error().unwrap_or_default()));
        Err(self.unsure(error))
    }

    fn unsure(&self, error: io::Error) -> BufferError {
        BufferError::io(self.files.dir(), "make sure that the last lines are on its disk")(error)
    }

    /// Where the next batch begins, if lines wait.
    pub fn front(&self) -> Option<Front> {
        let first = self.segments.front().filter(|first| first.end > self.from)?;
        Some(Front {
            segment: first.number,
            path: self.files.path(first.number),
            place: first.place.clone(),
            from: self.from,
            end: first.end,
        })
    }

    /// The server has answered for `lines` lines before the byte `to` of the first segment. Says where what waits
    /// begins now, and which segment is no longer needed once that is written down.
    pub fn answered(&mut self, to: u64, lines: u64) -> (Cursor, Option<u64>) {
        self.from = to;
        let alone = self.segments.len() == 1;
        let Some(first) = self.segments.front_mut() else { return (Cursor::default(), None) };
        first.lines = first.lines.saturating_sub(lines);
        let (number, end) = (first.number, first.end);
        let mut done = None;
        // The last one goes on, if there is room in it.
        if to >= end && (!alone || self.open.is_none() || end >= SEGMENT.min(self.limit / SEGMENTS))
        {
            self.segments.pop_front();
            self.from = self.segments.front().map_or(0, |next| begin(&next.place));
            done = Some(number);
            if alone {
                self.open = None;
                self.synced = self.written;
            }
        }
        if self.waiting_bytes() == 0 {
            self.doubt = None;
        }
        let segment = self.segments.front().map_or(number + 1, |first| first.number);
        (Cursor { segment, from: self.from, batch: None }, done)
    }

    /// Removes a segment's file.
    pub fn remove(&self, number: u64) {
        if let Err(error) = self.files.remove(number) {
            tracing::warn!(path = %self.files.path(number).display(), "cannot remove it: {error}");
        }
    }

    pub fn waiting_lines(&self) -> u64 {
        self.segments.iter().map(|segment| segment.lines).sum()
    }

    pub fn waiting_bytes(&self) -> u64 {
        let of = |segment: &Segment| segment.end - begin(&segment.place);
        let first = self.segments.front().map_or(0, |first| self.from - begin(&first.place));
        self.segments.iter().map(of).sum::<u64>() - first
    }
}

impl Front {
    /// Reads lines of at most `room` bytes, but at least one.
    pub fn read(&self, room: u64) -> io::Result<Batch> {
        let (file, all) = (File::open(&self.path)?, self.end - self.from);
        let (mut some, mut most) = (room.clamp(1, all), usize::MAX);
        loop {
            let mut bytes = vec![0; some as usize];
            file.read_exact_at(&mut bytes, self.from)?;
            let mut batch = Batch::default();
            let mut scanner = Scanner::new(Lines(&bytes), 0);
            // A partial read may end within a record, which must not be taken for damage.
            let next = || match some == all {
                true => scanner.next().map(|frame| frame.record),
                false => scanner.next_adjacent(),
            };
            for line in std::iter::from_fn(next).take(most) {
                batch.text.extend_from_slice(line);
                batch.text.push(b'\n');
                batch.lines += 1;
            }
            batch.to = self.from + scanner.end() as u64;
            if batch.lines > 0 {
                return Ok(batch);
            }
            if some == all {
                // Nothing of it can be read, now or later.
                return Ok(Batch { to: self.end, ..batch });
            }
            // The first line is damaged, or alone longer than it should be.
            (some, most) = (all, 1);
        }
    }
}

/// The first byte of a segment's lines.
fn begin(place: &str) -> u64 {
    (MAGIC.len() + record::length(place.as_bytes())) as u64
}
