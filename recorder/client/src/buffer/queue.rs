//! The queue of unsent lines: a segmented log whose segments are removed once the server has acknowledged them.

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
/// A folder with a small limit has smaller segments.
const MAX_SEGMENT_BYTES: u64 = 8 << 20;
/// A full folder has at least this many segments.
const MIN_SEGMENTS: u64 = 16;

/// A file of lines for one destination: database, retention policy and precision.
#[derive(Debug)]
struct Segment {
    number: u64,
    destination: Arc<str>,
    /// Its length.
    end: u64,
    /// Lines that the server has not acknowledged.
    lines: u64,
}

/// The unsent lines, the oldest first.
#[derive(Debug)]
pub struct Queue {
    files: Segments,
    limit: u64,
    when_full: WhenFull,
    segments: VecDeque<Segment>,
    /// The last segment, while it is appended to.
    open: Option<Arc<File>>,
    next: u64,
    /// The offset of the first unsent line in the first segment.
    from: u64,
    /// Bytes that were ever written, and those that are on disk for certain.
    written: u64,
    synced: u64,
    /// A sync failed with this errno: the bytes up to this count may not be on disk.
    failed_sync: Option<(u64, i32)>,
    pub dropped: u64,
}

/// Where the next batch begins, and up to where it may go.
#[derive(Clone, Debug)]
pub struct Front {
    pub segment: u64,
    pub path: PathBuf,
    pub destination: Arc<str>,
    pub from: u64,
    pub end: u64,
}

/// Lines that are sent together.
#[derive(Debug, Default)]
pub struct Batch {
    /// Each with a line feed.
    pub text: Vec<u8>,
    pub lines: u64,
    /// Their end offset in the segment.
    pub to: u64,
}

impl Queue {
    /// Recovers what an earlier process has left, and removes acknowledged segments.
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
            failed_sync: None,
            dropped: 0,
        };
        for (number, _) in queue.files.list().map_err(BufferError::io(dir, "read it"))? {
            queue.next = queue.next.max(number + 1);
            let from = if number == cursor.segment { cursor.from } else { 0 };
            let found = if number < cursor.segment { None } else { queue.recover(number, from)? };
            match found {
                Some(segment) => {
                    if queue.segments.is_empty() {
                        queue.from = from.max(begin(&segment.destination));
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

    /// Scans a segment and cuts off its invalid tail; `None` if it has no unsent line.
    fn recover(&self, number: u64, from: u64) -> Result<Option<Segment>, BufferError> {
        let path = self.files.path(number);
        let bytes = fs::read(&path).map_err(BufferError::io(&path, "read it"))?;
        let mut scanner = Scanner::new(Lines(&bytes), MAGIC.len());
        // Only the first record is the destination: what follows a damaged one is a line.
        let destination = scanner.next_adjacent().filter(|_| bytes.starts_with(&MAGIC));
        let destination = destination.and_then(|destination| std::str::from_utf8(destination).ok());
        let Some(destination) = destination.map(Arc::<str>::from) else {
            // The power failed before the header was on disk, or the file is of another format.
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
                tracing::warn!(path = %path.display(), "truncated {torn} bytes that were being written when the program exited");
            } else {
                damaged += torn;
            }
            let cut = tidewire_log::truncate(&path, end as u64);
            cut.map_err(BufferError::io(&path, "truncate its torn end"))?;
        }
        if damaged > 0 {
            tracing::warn!(path = %path.display(), "{damaged} bytes of lines are damaged and left out");
        }
        Ok((lines > 0).then_some(Segment { number, destination, end: end as u64, lines }))
    }

    /// Appends framed lines for a destination: all of them, or none on an error.
    pub fn add(
        &mut self,
        destination: &Arc<str>,
        records: &[u8],
        lines: u64,
    ) -> Result<(), BufferError> {
        self.make_space(records.len() as u64)?;
        let segment_bytes = MAX_SEGMENT_BYTES.min(self.limit / MIN_SEGMENTS);
        if self.segments.back().is_none_or(|last| last.end >= segment_bytes) {
            self.end_segment()?;
        }
        let file = match &self.open {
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

    fn make_space(&mut self, bytes: u64) -> Result<(), BufferError> {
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

    fn begin_segment(&mut self, destination: &Arc<str>) -> Result<Arc<File>, BufferError> {
        let (number, mut head) = (self.next, MAGIC.to_vec());
        record::put(&mut head, destination.as_bytes());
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
        let (destination, end) = (destination.clone(), head.len() as u64);
        self.segments.push_back(Segment { number, destination, end, lines: 0 });
        self.open = Some(file.clone());
        Ok(file)
    }

    /// The next lines go to a new segment.
    fn end_segment(&mut self) -> Result<(), BufferError> {
        let Some(file) = self.open.take() else { return Ok(()) };
        self.now_synced(self.written, file.sync_data())
    }

    pub fn written(&self) -> u64 {
        self.written
    }

    /// The file to sync so that the first `wanted` bytes are on disk, if any; and how many are then.
    pub fn unsynced(&self, wanted: u64) -> Result<Option<(Arc<File>, u64)>, BufferError> {
        if let Some((_, code)) = self.failed_sync {
            return Err(self.sync_error(io::Error::from_raw_os_error(code)));
        }
        let file = self.open.as_ref().filter(|_| self.synced < wanted);
        Ok(file.map(|file| (file.clone(), self.written)))
    }

    /// Records the outcome of a sync of the bytes before `written`.
    pub fn now_synced(&mut self, written: u64, synced: io::Result<()>) -> Result<(), BufferError> {
        let Err(error) = synced else {
            self.synced = self.synced.max(written);
            return Ok(());
        };
        // A second sync of the same file may succeed without having written.
        self.open = None;
        self.failed_sync = Some((self.written, error.raw_os_error().unwrap_or_default()));
        Err(self.sync_error(error))
    }

    fn sync_error(&self, error: io::Error) -> BufferError {
        BufferError::io(self.files.dir(), "make sure that the last lines are on its disk")(error)
    }

    /// Where the next batch begins, if lines wait.
    pub fn front(&self) -> Option<Front> {
        let first = self.segments.front().filter(|first| first.end > self.from)?;
        Some(Front {
            segment: first.number,
            path: self.files.path(first.number),
            destination: first.destination.clone(),
            from: self.from,
            end: first.end,
        })
    }

    /// The server has acknowledged `lines` lines before the offset `to` of the first segment. Returns the new cursor, and a segment
    /// that can be removed once that is saved.
    pub fn acknowledge(&mut self, to: u64, lines: u64) -> (Cursor, Option<u64>) {
        self.from = to;
        let alone = self.segments.len() == 1;
        let Some(first) = self.segments.front_mut() else { return (Cursor::default(), None) };
        first.lines = first.lines.saturating_sub(lines);
        let (number, end) = (first.number, first.end);
        let mut done = None;
        // The last segment stays open unless it is full.
        if to >= end
            && (!alone
                || self.open.is_none()
                || end >= MAX_SEGMENT_BYTES.min(self.limit / MIN_SEGMENTS))
        {
            self.segments.pop_front();
            self.from = self.segments.front().map_or(0, |next| begin(&next.destination));
            done = Some(number);
            if alone {
                self.open = None;
                self.synced = self.written;
            }
        }
        if self.waiting_bytes() == 0 {
            self.failed_sync = None;
        }
        let segment = self.segments.front().map_or(number + 1, |first| first.number);
        (Cursor { segment, from: self.from, batch: None }, done)
    }

    pub fn remove(&self, number: u64) {
        if let Err(error) = self.files.remove(number) {
            tracing::warn!(path = %self.files.path(number).display(), "cannot remove it: {error}");
        }
    }

    pub fn waiting_lines(&self) -> u64 {
        self.segments.iter().map(|segment| segment.lines).sum()
    }

    pub fn waiting_bytes(&self) -> u64 {
        let of = |segment: &Segment| segment.end - begin(&segment.destination);
        let first = self.segments.front().map_or(0, |first| self.from - begin(&first.destination));
        self.segments.iter().map(of).sum::<u64>() - first
    }
}

impl Front {
    /// Reads lines of at most `max_bytes`, but at least one.
    pub fn read(&self, max_bytes: u64) -> io::Result<Batch> {
        let (file, all) = (File::open(&self.path)?, self.end - self.from);
        let (mut some, mut max_lines) = (max_bytes.clamp(1, all), usize::MAX);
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
            for line in std::iter::from_fn(next).take(max_lines) {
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
            // The first line is damaged, or longer than a batch.
            (some, max_lines) = (all, 1);
        }
    }
}

/// The offset of a segment's first line.
fn begin(destination: &str) -> u64 {
    (MAGIC.len() + record::length(destination.as_bytes())) as u64
}
