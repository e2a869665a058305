//! The rows of one broker on disk, from before their acknowledgement until a recorder has them.
//!
//! It is a segmented log. A *position* counts its bytes since it was created, and a segment is named after that of its first
//! byte. Each segment begins with a snapshot of the subscriber's state, so a restart reads only the last one.

mod record;

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tidewire_log::files::{OsFiles, make_root, open_or_create};
use tidewire_log::{FolderLock, LockError, Scanner, Segments};

pub(super) use record::{Batch, Record, Row, Stamp};
use record::{LAYOUT, Records};

/// It includes the version of the format.
const EXTENSION: &str = "rows1";

const MAX_SEGMENT_BYTES: u64 = 16 << 20;

/// A full buffer has about this many segments, or more.
const MIN_SEGMENTS: u64 = 16;

const READ_BYTES: u64 = 256 << 10;

/// One thread appends, and others read, sync and release.
pub(super) struct Buffer {
    files: Segments,
    limit: u64,
    state: Mutex<State>,
    appended: Condvar,
    /// The position up to which it is synced.
    synced: Mutex<u64>,
    /// Why a sync has failed. A second one may succeed without having written.
    failure: OnceLock<String>,
    _lock: FolderLock,
}

struct State {
    /// Where each segment begins; never empty.
    starts: VecDeque<u64>,
    /// The last segment.
    file: Arc<File>,
    end: u64,
    /// The bytes of its snapshot.
    snapshot: u64,
}

impl State {
    fn last_start(&self) -> u64 {
        self.starts.back().copied().unwrap_or_default()
    }

    fn range(&self) -> Range<u64> {
        self.starts.front().copied().unwrap_or_default()..self.end
    }
}

impl Buffer {
    /// Opens or creates it, and passes the complete records of its last segment to `restore`.
    pub fn open(dir: &Path, limit: u64, mut restore: impl FnMut(Record<'_>)) -> io::Result<Self> {
        make_root(&OsFiles, dir)?;
        let lock = FolderLock::exclusive(dir).and_then(FolderLock::with_pid);
        let lock = lock.map_err(|error| match error {
            LockError::Held(pid) => io::Error::other(format!(
                "process {pid} uses it: give this ingress another --name or --buffer"
            )),
            LockError::Io(_, error) => error,
        })?;
        let files = Segments::new(dir, EXTENSION);
        let mut starts: VecDeque<u64> = files.list()?.into_iter().map(|(start, _)| start).collect();
        let (start, length) = loop {
            let Some(&start) = starts.back() else {
                starts.push_back(0);
                break (0, 0);
            };
            let bytes = std::fs::read(files.path(start))?;
            let (mut scanner, mut length) = (Scanner::new(Records(&bytes), 0), 0);
            while let Some(frame) = scanner.next() {
                length = if frame.record.is_commit() { scanner.end() } else { length };
            }
            if length > 0 || starts.len() == 1 {
                Scanner::new(Records(&bytes[..length]), 0).for_each(|frame| restore(frame.record));
                break (start, length as u64);
            }
            // Its snapshot was being written.
            files.remove(start)?;
            starts.pop_back();
        };
        let file = open_or_create(&files.path(start))?;
        // What is cut off was never acknowledged.
        tidewire_log::truncate(&files.path(start), length)?;
        files.sync()?;
        let end = start + length;
        let state = Mutex::new(State { starts, file: file.into(), end, snapshot: 0 });
        let (appended, synced, failure) = (Condvar::new(), Mutex::new(end), OnceLock::new());
        Ok(Self { files, limit, state, appended, synced, failure, _lock: lock })
    }

    pub fn dir(&self) -> &Path {
        self.files.dir()
    }

    /// The positions that it holds.
    pub fn range(&self) -> Range<u64> {
        self.state.lock().range()
    }

    /// The positions of the oldest segment, if that may be released and the buffer has less than `free` eighths of its space left.
    fn oldest_if_short_of(&self, free: u64) -> Option<Range<u64>> {
        let state = self.state.lock();
        let oldest = state.range().start..*state.starts.get(1)?;
        (state.end - oldest.start >= self.limit - self.limit / 8 * free).then_some(oldest)
    }

    pub fn is_full(&self) -> bool {
        self.oldest_if_short_of(0).is_some()
    }

    /// The oldest segment, if the buffer is nearly full.
    pub fn overdue(&self) -> Option<Range<u64>> {
        self.oldest_if_short_of(1)
    }

    /// Appends and empties a batch, which then survives the end of this process. On an error nothing is appended.
    pub fn append(&self, batch: &mut Batch) -> io::Result<()> {
        let state = self.state.lock();
        let (file, length) = (state.file.clone(), state.end - state.last_start());
        drop(state);
        tidewire_log::append(&file, length, &batch.0)?;
        self.state.lock().end += batch.len() as u64;
        self.appended.notify_all();
        batch.0.clear();
        Ok(())
    }

    /// Returns when all that is appended survives a power failure.
    pub fn sync(&self) -> io::Result<()> {
        let mut synced = self.synced.lock();
        let state = self.state.lock();
        let (file, end) = (state.file.clone(), state.end);
        drop(state);
        if *synced < end && self.failure.get().is_none() {
            match file.sync_data() {
                Ok(()) => *synced = end,
                Err(error) => drop(self.failure.set(error.to_string())),
            }
        }
        self.check()
    }

    /// Fails if a sync has.
    pub fn check(&self) -> io::Result<()> {
        self.failure.get().map_or(Ok(()), |why| Err(io::Error::other(why.clone())))
    }

    /// Whether the last segment is long enough to begin another.
    pub fn wants_segment(&self) -> bool {
        let state = self.state.lock();
        let usual = MAX_SEGMENT_BYTES.min(self.limit / MIN_SEGMENTS);
        state.end - state.last_start() >= usual.max(4 * state.snapshot)
    }

    /// Begins a segment. The earlier ones may be released only after its snapshot is on disk.
    pub fn begin_segment(&self, snapshot: &Batch) -> io::Result<()> {
        self.sync()?;
        let start = self.range().end;
        let synced = self.files.create(start, &snapshot.0)?.sync_data();
        let synced = synced.and_then(|()| self.files.sync());
        let file = synced.and_then(|()| open_or_create(&self.files.path(start)));
        let file = file.inspect_err(|_| drop(self.files.remove(start)))?;
        let mut state = self.state.lock();
        state.starts.push_back(start);
        (state.file, state.snapshot) = (file.into(), snapshot.len() as u64);
        state.end += state.snapshot;
        Ok(())
    }

    /// Waits until it ends after `position`.
    pub fn wait(&self, position: u64, timeout: Duration) {
        let mut state = self.state.lock();
        if state.end <= position {
            self.appended.wait_for(&mut state, timeout);
        }
    }

    /// Passes some rows from `position` on to `take`, each with its position, until that returns false. Returns the position to
    /// continue at, and how many bytes were skipped as damaged.
    pub fn read(
        &self,
        position: u64,
        mut take: impl FnMut(u64, Row<'_>) -> bool,
    ) -> io::Result<(u64, u64)> {
        let state = self.state.lock();
        let position = position.max(state.range().start);
        let next = state.starts.partition_point(|start| *start <= position);
        let (start, end) = (state.starts[next - 1], state.starts.get(next).copied());
        let (left, last) = (end.unwrap_or(state.end) - position, state.file.clone());
        drop(state);
        let file = if end.is_none() { last } else { File::open(self.files.path(start))?.into() };
        // A damaged segment may be shorter than it should be.
        let read = |length: u64| {
            let mut bytes = vec![0; length as usize];
            match file.read_exact_at(&mut bytes, position - start) {
                Err(error) if error.kind() != io::ErrorKind::UnexpectedEof => Err(error),
                _ => Ok(bytes),
            }
        };
        let mut bytes = read(left.min(READ_BYTES))?;
        if let Some(length) = LAYOUT.frame_len(&bytes).filter(|length| *length > bytes.len()) {
            bytes = read(left.min(length as u64))?;
        }
        let mut scanner = Scanner::new(Records(&bytes), 0);
        let mut at = position;
        while let Some(record) = scanner.next_adjacent() {
            if let Record::Row(row) = record
                && !take(at, row)
            {
                return Ok((at, 0));
            }
            at = position + scanner.end() as u64;
        }
        if at > position || left == 0 {
            return Ok((at, 0));
        }
        let valid = Scanner::new(Records(&read(left)?), 0).next().map(|frame| frame.offset as u64);
        let damaged = valid.unwrap_or(left);
        Ok((position + damaged, damaged))
    }

    /// Removes the segments that end at or before `position`, except the last.
    pub fn release(&self, position: u64) -> io::Result<()> {
        loop {
            let mut state = self.state.lock();
            let is_done = state.starts.get(1).is_some_and(|end| *end <= position);
            let Some(start) = state.starts.pop_front_if(|_| is_done) else { return Ok(()) };
            drop(state);
            self.files.remove(start)?;
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_types::line::RowRef;

    use super::*;
    use crate::mqtt::history::{Digest, History};

    fn append(buffer: &Buffer, time: i64) {
        let mut batch = Batch::default();
        batch.row("t", Stamp { time, shift: 0, repeated: 0, arrival: time }, &RowRef::default());
        batch.message(&Digest { packet_id: 1, is_retained: false, topic: 2, payload: 3 });
        buffer.append(&mut batch).unwrap();
    }

    /// The times of its rows, and the damaged bytes.
    fn contents(buffer: &Buffer) -> (Vec<i64>, u64) {
        let (mut times, mut damaged, mut at) = (Vec::new(), 0, 0);
        while at < buffer.range().end {
            let take = |_, row: Row<'_>| {
                times.push(row.stamp.time);
                true
            };
            let (next, skipped) = buffer.read(at, take).unwrap();
            (at, damaged) = (next, damaged + skipped);
        }
        (times, damaged)
    }

    #[test]
    fn a_message_is_whole_or_absent_wherever_the_log_is_cut() {
        let dir = tempfile::tempdir().unwrap();
        let open = || Buffer::open(dir.path(), 1 << 20, |_| {}).unwrap();
        let buffer = open();
        append(&buffer, 1);
        let (mut snapshot, start) = (Batch::default(), buffer.range().end);
        snapshot.history(&History::default());
        buffer.begin_segment(&snapshot).unwrap();
        append(&buffer, 2);
        assert_eq!(contents(&buffer), (vec![1, 2], 0));
        let path = buffer.files.path(start);
        let whole = std::fs::read(&path).unwrap();
        drop(buffer);
        for length in (0..whole.len()).step_by(9).chain([whole.len()]) {
            std::fs::write(&path, &whole[..length]).unwrap();
            let buffer = open();
            append(&buffer, 3);
            let expected = if length == whole.len() { vec![1, 2, 3] } else { vec![1, 3] };
            assert_eq!(contents(&buffer), (expected, 0), "{length}");
            tidewire_log::truncate(&buffer.files.path(0), start).unwrap();
        }
    }

    #[test]
    fn damage_costs_only_its_record() {
        let dir = tempfile::tempdir().unwrap();
        let buffer = Buffer::open(dir.path(), 1 << 20, |_| {}).unwrap();
        (1..=3).for_each(|time| append(&buffer, time));
        let file = buffer.state.lock().file.clone();
        file.write_all_at(&[0xff], buffer.range().end / 3 + 1).unwrap();
        let (times, damaged) = contents(&buffer);
        assert!(times == [1, 3] && damaged > 0, "{times:?} {damaged}");
    }
}
