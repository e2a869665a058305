//! The rows of one broker on disk, from before their acknowledgement until a recorder has them.
//!
//! It is a segmented log. A *position* counts its bytes since it was created, and a segment is
//! named after that of its first byte. Each segment begins with a snapshot of the subscriber's
//! state, so a restart reads only the last one.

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
use tidewire_log::sync::SyncTimer;
use tidewire_log::{FolderLock, LockError, Scanner, Segments, disk, is_torn_gap, write_over_zeros};

pub(super) use record::{BufferRecord, BufferedRow, RecordBatch, RowStamp};
use record::{LAYOUT, SegmentBytes};

/// The extension of segment files. Its digit is the version of the format.
const EXTENSION: &str = "rows1";

/// A segment ends at about this size, or earlier in a small buffer.
const MAX_SEGMENT_BYTES: u64 = 16 << 20;

/// Space is released a segment at a time, so a full buffer has about this many, or more.
const MIN_SEGMENTS: u64 = 16;

/// A segment is at least this many times as long as its snapshot, so that it is mostly rows.
const MIN_SEGMENT_TO_SNAPSHOT_RATIO: u64 = 4;

/// One read takes this much from the disk, unless its first record is longer.
const READ_BYTES: u64 = 256 << 10;

/// The log of one broker. One thread appends and begins segments, while others read, sync and
/// release. The lock of `state` is never held during I/O.
pub(super) struct RowBuffer {
    files: Segments,
    limit_bytes: u64,
    state: Mutex<SegmentState>,
    appended: Condvar,
    /// Says when rows that nobody waits for have to be synced.
    pub sync_timer: SyncTimer,
    /// The position up to which the log is synced. It stays locked during a sync, and is locked
    /// before `state`.
    synced: Mutex<u64>,
    /// Why a sync has failed. That is final, since a second sync may succeed without having
    /// written.
    sync_failure: OnceLock<String>,
    _lock: FolderLock,
}

struct SegmentState {
    /// The position at which each segment begins. There is always at least one.
    starts: VecDeque<u64>,
    last_file: Arc<File>,
    /// The position after the last record.
    end: u64,
    /// The size of the last segment's snapshot. It is 0 for a segment of an earlier run.
    snapshot_bytes: u64,
}

impl SegmentState {
    fn last_segment_bytes(&self) -> u64 {
        self.end - self.starts.back().copied().unwrap_or_default()
    }

    fn range(&self) -> Range<u64> {
        self.starts.front().copied().unwrap_or_default()..self.end
    }

    /// Returns the positions of the oldest segment, unless it is the one that is being written.
    fn oldest_finished_segment(&self) -> Option<Range<u64>> {
        let end = *self.starts.get(1)?;
        Some(self.starts[0]..end)
    }
}

/// How far one call of [`RowBuffer::read`] has got.
pub(super) struct ReadOutcome {
    pub next_position: u64,
    /// How many bytes were skipped because they hold no valid record.
    pub damaged_bytes: u64,
}

impl RowBuffer {
    /// Opens or creates a buffer, and passes the complete records of its last segment to `restore`.
    pub fn open(
        dir: &Path,
        limit_bytes: u64,
        restore: impl FnMut(BufferRecord<'_>),
    ) -> io::Result<Self> {
        make_root(&OsFiles, dir)?;
        let lock = lock_folder(dir)?;
        let files = Segments::new(dir, EXTENSION);
        let mut starts = files.list()?.into_iter().map(|(start, _)| start).collect();
        let Range { start, end } = recover_last_segment(&files, &mut starts, restore)?;

        let last_file = open_or_create(&files.path(start))?.into();
        // What is cut off was never acknowledged.
        tidewire_log::truncate(&files.path(start), end - start)?;
        files.sync()?;

        Ok(Self {
            files,
            limit_bytes,
            state: Mutex::new(SegmentState { starts, last_file, end, snapshot_bytes: 0 }),
            appended: Condvar::new(),
            sync_timer: SyncTimer::default(),
            synced: Mutex::new(end),
            sync_failure: OnceLock::new(),
            _lock: lock,
        })
    }

    pub fn dir(&self) -> &Path {
        self.files.dir()
    }

    /// Returns the positions that the buffer holds.
    pub fn range(&self) -> Range<u64> {
        self.state.lock().range()
    }

    /// A buffer with a single segment is never full, since nothing could be released to make space.
    pub fn is_full(&self) -> bool {
        self.oldest_segment_if_size_reaches(self.limit_bytes).is_some()
    }

    /// Returns the positions of the oldest segment, if at most an eighth of the space is left.
    pub fn oldest_segment_if_nearly_full(&self) -> Option<Range<u64>> {
        self.oldest_segment_if_size_reaches(self.limit_bytes - self.limit_bytes / 8)
    }

    fn oldest_segment_if_size_reaches(&self, threshold: u64) -> Option<Range<u64>> {
        let state = self.state.lock();
        let oldest = state.oldest_finished_segment()?;
        let size = state.end - oldest.start;
        drop(state);
        // At the disk's reserve the buffer is as large as it may be.
        (size >= threshold || disk::is_full_for_undelivered(self.dir())).then_some(oldest)
    }

    /// Appends and empties a batch, which then survives the end of this process. On an error
    /// nothing is appended.
    pub fn append(&self, batch: &mut RecordBatch) -> io::Result<()> {
        let state = self.state.lock();
        let file = state.last_file.clone();
        let file_length = state.last_segment_bytes();
        drop(state);

        // With MQTT 5 each append is synced before its acknowledgement, so that has to be cheap.
        write_over_zeros(&file, file_length, &batch.bytes)?;
        // Readers stop at `end`, so it moves only after the write.
        self.state.lock().end += batch.len() as u64;
        self.appended.notify_all();
        self.sync_timer.note_write(batch.len());
        batch.bytes.clear();
        Ok(())
    }

    /// Returns when all that is appended survives a power failure.
    pub fn sync(&self) -> io::Result<()> {
        let mut synced = self.synced.lock();
        let state = self.state.lock();
        let file = state.last_file.clone();
        let end = state.end;
        drop(state);

        if *synced < end && self.sync_failure.get().is_none() {
            match file.sync_data() {
                Ok(()) => *synced = end,
                Err(error) => {
                    self.sync_failure.get_or_init(|| error.to_string());
                }
            }
        }
        self.check_sync_failure()
    }

    /// Fails if a sync on any thread has ever failed.
    pub fn check_sync_failure(&self) -> io::Result<()> {
        match self.sync_failure.get() {
            Some(failure) => Err(io::Error::other(failure.clone())),
            None => Ok(()),
        }
    }

    /// Whether the last segment is long enough to begin another.
    pub fn wants_segment(&self) -> bool {
        let state = self.state.lock();
        let usual_bytes = MAX_SEGMENT_BYTES.min(self.limit_bytes / MIN_SEGMENTS);
        let min_bytes = MIN_SEGMENT_TO_SNAPSHOT_RATIO * state.snapshot_bytes;
        state.last_segment_bytes() >= usual_bytes.max(min_bytes)
    }

    /// Begins a segment with a snapshot. After an error the previous segment stays the last.
    pub fn begin_segment(&self, snapshot: &RecordBatch) -> io::Result<()> {
        // Later syncs cover only the new segment.
        self.sync()?;
        let start = self.range().end;
        let file = self.create_segment(start, snapshot)?;

        // From here on the earlier segments may be released, so the snapshot must be on disk.
        let mut state = self.state.lock();
        state.starts.push_back(start);
        state.last_file = file.into();
        state.snapshot_bytes = snapshot.len() as u64;
        state.end += state.snapshot_bytes;
        Ok(())
    }

    /// Writes and syncs a new segment and its folder, and opens it for use.
    fn create_segment(&self, start: u64, snapshot: &RecordBatch) -> io::Result<File> {
        let file_synced = self.files.create(start, &snapshot.bytes)?.sync_data();
        let folder_synced = file_synced.and_then(|()| self.files.sync());
        let opened = folder_synced.and_then(|()| open_or_create(&self.files.path(start)));
        if opened.is_err() {
            // The previous segment goes on growing, and would overlap this one.
            let _ = self.files.remove(start);
        }
        opened
    }

    /// Waits up to `timeout` until the buffer ends after `position`.
    pub fn wait(&self, position: u64, timeout: Duration) {
        let mut state = self.state.lock();
        if state.end <= position {
            self.appended.wait_for(&mut state, timeout);
        }
    }

    /// Passes some rows from `position` on to `take`, each with its position. If `take` returns
    /// false, the read ends before that row. It never goes beyond one segment.
    pub fn read(
        &self,
        position: u64,
        mut take: impl FnMut(u64, BufferedRow<'_>) -> bool,
    ) -> io::Result<ReadOutcome> {
        let tail = self.segment_tail(position)?;
        let bytes = tail.read_some_records()?;

        let mut scanner = Scanner::new(SegmentBytes(&bytes), 0);
        let mut next_position = tail.position;
        while let Some(record) = scanner.next_adjacent() {
            if let BufferRecord::Row(row) = record
                && !take(next_position, row)
            {
                return Ok(ReadOutcome { next_position, damaged_bytes: 0 });
            }
            next_position = tail.position + scanner.end() as u64;
        }

        // A later record may merely be cut off by this read, but the first one is whole.
        let is_first_record_damaged = next_position == tail.position && tail.length > 0;
        let damaged_bytes = if is_first_record_damaged { tail.measure_damage()? } else { 0 };
        Ok(ReadOutcome { next_position: next_position + damaged_bytes, damaged_bytes })
    }

    /// Finds the segment of a position. One that has been released stands for the buffer's start.
    fn segment_tail(&self, position: u64) -> io::Result<SegmentTail> {
        let state = self.state.lock();
        let position = position.max(state.range().start);
        let next_index = state.starts.partition_point(|start| *start <= position);
        let start = state.starts[next_index - 1];
        let next_start = state.starts.get(next_index).copied();
        let length = next_start.unwrap_or(state.end) - position;
        let last_file = state.last_file.clone();
        drop(state);

        let is_last = next_start.is_none();
        let file = if is_last { last_file } else { File::open(self.files.path(start))?.into() };
        Ok(SegmentTail { file, position, file_offset: position - start, length })
    }

    /// Removes the segments that end at or before `position`, except the last.
    pub fn release(&self, position: u64) -> io::Result<()> {
        while let Some(start) = self.pop_segment_before(position) {
            self.files.remove(start)?;
        }
        Ok(())
    }

    fn pop_segment_before(&self, position: u64) -> Option<u64> {
        let mut state = self.state.lock();
        if state.oldest_finished_segment()?.end > position {
            return None;
        }
        state.starts.pop_front()
    }
}

/// The part of a segment from some position to its end.
struct SegmentTail {
    file: Arc<File>,
    position: u64,
    file_offset: u64,
    length: u64,
}

impl SegmentTail {
    /// Reads at least all of the first record.
    fn read_some_records(&self) -> io::Result<Vec<u8>> {
        let bytes = self.read_up_to(READ_BYTES)?;
        match LAYOUT.frame_len(&bytes) {
            Some(first_length) if first_length > bytes.len() => {
                self.read_up_to(first_length as u64)
            }
            _ => Ok(bytes),
        }
    }

    /// Returns the distance to the first valid record, or else to the end of the segment.
    fn measure_damage(&self) -> io::Result<u64> {
        let bytes = self.read_up_to(self.length)?;
        let first_valid = Scanner::new(SegmentBytes(&bytes), 0).next();
        Ok(first_valid.map_or(self.length, |frame| frame.offset as u64))
    }

    fn read_up_to(&self, max_bytes: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.length.min(max_bytes) as usize];
        match self.file.read_exact_at(&mut bytes, self.file_offset) {
            Ok(()) => Ok(bytes),
            // A damaged segment may be shorter than it should be. The missing bytes stay zero.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(bytes),
            Err(error) => Err(error),
        }
    }
}

fn lock_folder(dir: &Path) -> io::Result<FolderLock> {
    let lock = FolderLock::exclusive(dir).and_then(FolderLock::with_pid);
    lock.map_err(|error| match error {
        LockError::Held(pid) => io::Error::other(format!(
            "process {pid} uses it: give this ingress another --name or --buffer"
        )),
        LockError::Io(_, error) => error,
    })
}

/// Passes the complete records of the last usable segment to `restore`, and returns their
/// positions. Afterwards `starts` ends with that segment, or with an empty one in a new buffer.
fn recover_last_segment(
    files: &Segments,
    starts: &mut VecDeque<u64>,
    mut restore: impl FnMut(BufferRecord<'_>),
) -> io::Result<Range<u64>> {
    while let Some(&start) = starts.back() {
        let bytes = std::fs::read(files.path(start))?;
        let length = committed_length(&bytes);
        if length > 0 || starts.len() == 1 {
            for frame in Scanner::new(SegmentBytes(&bytes[..length]), 0) {
                restore(frame.record);
            }
            return Ok(start..start + length as u64);
        }

        // The last run has ended while it wrote this segment's snapshot.
        files.remove(start)?;
        starts.pop_back();
    }

    starts.push_back(0);
    Ok(0..0)
}

/// Returns where the last complete message or snapshot of a segment ends.
fn committed_length(segment: &[u8]) -> usize {
    let mut scanner = Scanner::new(SegmentBytes(segment), 0);
    let mut length = 0;
    while let Some(frame) = scanner.next() {
        // A message must not count as stored if one of its rows has not reached the disk.
        if frame.skipped > 0 && is_torn_gap(segment, frame.offset - frame.skipped..frame.offset) {
            break;
        }
        if frame.record.is_commit() {
            length = scanner.end();
        }
    }
    length
}

#[cfg(test)]
mod tests {
    use tidewire_types::line::RowRef;

    use super::*;
    use crate::mqtt::history::{MessageDigest, MessageHistory};

    fn append(buffer: &RowBuffer, time: i64) {
        let mut batch = RecordBatch::default();
        batch.push_row(
            "t",
            RowStamp { time, shift: 0, repeated: 0, arrival: time },
            &RowRef::default(),
        );
        batch.push_message(&MessageDigest {
            packet_id: 1,
            is_retained: false,
            topic_hash: 2,
            payload_hash: 3,
        });
        buffer.append(&mut batch).unwrap();
    }

    /// The times of its rows, and the damaged bytes.
    fn contents(buffer: &RowBuffer) -> (Vec<i64>, u64) {
        let mut times = Vec::new();
        let mut damaged = 0;
        let mut position = 0;
        while position < buffer.range().end {
            let take = |_, row: BufferedRow<'_>| {
                times.push(row.stamp.time);
                true
            };
            let outcome = buffer.read(position, take).unwrap();
            position = outcome.next_position;
            damaged += outcome.damaged_bytes;
        }
        (times, damaged)
    }

    #[test]
    fn a_message_is_whole_or_absent_wherever_the_log_is_cut() {
        let dir = tempfile::tempdir().unwrap();
        let open = || RowBuffer::open(dir.path(), 1 << 20, |_| {}).unwrap();
        let buffer = open();
        append(&buffer, 1);
        let start = buffer.range().end;
        let mut snapshot = RecordBatch::default();
        snapshot.push_history(&MessageHistory::default());
        buffer.begin_segment(&snapshot).unwrap();
        append(&buffer, 2);
        assert_eq!(contents(&buffer), (vec![1, 2], 0));
        let path = buffer.files.path(start);
        let mut whole = std::fs::read(&path).unwrap();
        whole.truncate((buffer.range().end - start) as usize);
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
    fn nothing_counts_after_a_sector_that_a_power_cut_has_left_unwritten() {
        let dir = tempfile::tempdir().unwrap();
        let open = || RowBuffer::open(dir.path(), 1 << 20, |_| {}).unwrap();
        let buffer = open();
        append(&buffer, 1);
        let synced_bytes = buffer.range().end;
        (2..=30).for_each(|time| append(&buffer, time));
        let file = buffer.state.lock().last_file.clone();
        file.write_all_at(&vec![0; 512 - synced_bytes as usize], synced_bytes).unwrap();
        drop(buffer);

        assert_eq!(contents(&open()), (vec![1], 0));
    }

    #[test]
    fn damage_costs_only_its_record() {
        let dir = tempfile::tempdir().unwrap();
        let buffer = RowBuffer::open(dir.path(), 1 << 20, |_| {}).unwrap();
        (1..=3).for_each(|time| append(&buffer, time));
        let file = buffer.state.lock().last_file.clone();
        file.write_all_at(&[0xff], buffer.range().end / 3 + 1).unwrap();
        let (times, damaged) = contents(&buffer);
        assert!(times == [1, 3] && damaged > 0, "{times:?} {damaged}");
    }
}
