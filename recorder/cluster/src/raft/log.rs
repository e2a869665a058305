//! The Raft log on disk. Entries are durable before openraft is notified.
//!
//! The log is a series of files, its *segments*. Raft appends at the end, *truncates* the end when
//! a new leader replaces entries, and *purges* the start once a snapshot covers it. A *pin* holds
//! the purging back for a follower that is sent a snapshot, and will need the entries after it.
//!
//! ```text
//! cluster/log/00000000000000000001.twr  entries, named by the first
//! cluster/vote.json  purged.json        replaced as a whole
//! cluster/committed                     a hint, never synced
//! ```

use std::collections::{HashMap, VecDeque};
use std::fmt::Debug;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::{Bound, RangeBounds};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use openraft::storage::{LogFlushed, LogState, RaftLogStorage};
use openraft::{EntryPayload, OptionalSend, RaftLogReader, StorageIOError};
use parking_lot::Mutex;
use tidewire_log::files::open_or_create;
use tidewire_log::{Scanner, Segments};
use tidewire_memory::Share;
use tidewire_store::activity::{Activity, Work};
use tokio::task::block_in_place;

use super::files::{COMMITTED_FILE, LOG_DIR, PURGED_FILE, VOTE_FILE};
use super::{Entry, LogId, StorageError, Types, Vote, entry, files};
use crate::ClusterError;
use crate::chunks::Chunks;
use crate::command::Command;

/// The retained log is spread over this many segments, since only whole ones are purged.
const RETAINED_SEGMENTS: u64 = 8;
const MIN_SEGMENT_BYTES: u64 = 4 << 10;

/// Bytes of entries cached in memory for followers that lag a little.
const CACHE_MEMORY: Share = Share::one_in(32).at_most(32 << 20);

/// How long a follower may take to resume replication after a snapshot.
const PIN_TIMEOUT: Duration = Duration::from_secs(600);

/// A follower that lacks at most this many entries has caught up.
pub const MAX_CAUGHT_UP_LAG: u64 = 100;

/// Bytes of entries that are replicated or applied at once.
const MAX_READ_BYTES: usize = 2 << 20;

/// The hint in [`COMMITTED_FILE`] is padded to this size, so that each overwrites the last in full.
const COMMITTED_HINT_BYTES: usize = 200;

/// The log of one Raft group. Clones share it.
#[derive(Clone, Debug)]
pub struct RaftLog(Arc<Mutex<LogStore>>);

/// The open segments, and the index of their entries.
#[derive(Debug)]
struct LogStore {
    /// The syncs are counted here, for the metrics.
    activity: Activity,
    dir: PathBuf,
    /// It names and lists the files of the segments.
    files: Segments,
    /// A segment is rolled at this size.
    segment_bytes: u64,
    segments: VecDeque<Segment>,
    /// Each entry that is not purged has one, in ascending order and without gaps.
    locations: VecDeque<EntryLocation>,
    cached_bytes: usize,
    /// No entry before this index is cached.
    cached_from: u64,
    /// The last purged entry.
    purged: Option<LogId>,
    committed: File,
    /// A write failed, so the file's content is unknown.
    is_broken: bool,
    /// The pins, by the node id of their follower.
    pins: HashMap<u64, PinState>,
}

#[derive(Debug)]
struct PinState {
    /// The follower needs the entries after this index.
    from: u64,
    /// When the snapshot had been sent, or the follower last made progress. It is `None` during the
    /// transfer.
    sent: Option<Instant>,
}

impl PinState {
    /// Moves the pin along with a follower that has the log up to `matched`. Returns whether the
    /// pin is still needed.
    fn advance(&mut self, matched: Option<u64>, last_index: u64) -> bool {
        let Some(sent) = self.sent else { return true };
        match matched {
            // The follower is catching up, and needs all later entries.
            Some(matched) if matched > self.from => {
                *self = Self { from: matched, sent: Some(Instant::now()) };
                matched + MAX_CAUGHT_UP_LAG < last_index
            }
            _ => sent.elapsed() < PIN_TIMEOUT,
        }
    }
}

#[derive(Debug)]
struct Segment {
    path: PathBuf,
    file: Arc<File>,
    len: u64,
    /// The index of the segment's last entry.
    last: u64,
}

#[derive(Debug)]
struct EntryLocation {
    id: LogId,
    file: Arc<File>,
    offset: u64,
    len: u32,
    cached: Option<Entry>,
}

impl EntryLocation {
    fn cached_bytes(&self) -> usize {
        if self.cached.is_some() { self.len as usize } else { 0 }
    }
}

/// The segments of the log in a cluster folder.
pub fn segments(dir: &Path) -> Segments {
    Segments::new(dir.join(LOG_DIR), "twr")
}

impl RaftLog {
    /// Opens or creates the log in a cluster folder. `keep_bytes` of it will be retained.
    pub fn open(dir: &Path, keep_bytes: u64) -> Result<Self, ClusterError> {
        let segment_files = segments(dir);
        fs::create_dir_all(segment_files.dir()).map_err(ClusterError::io(segment_files.dir()))?;
        let committed = dir.join(COMMITTED_FILE);
        let committed = open_or_create(&committed).map_err(ClusterError::io(&committed))?;
        let mut log = LogStore {
            activity: Activity::default(),
            dir: dir.to_owned(),
            files: segment_files.clone(),
            segment_bytes: (keep_bytes / RETAINED_SEGMENTS).max(MIN_SEGMENT_BYTES),
            segments: VecDeque::new(),
            locations: VecDeque::new(),
            cached_bytes: 0,
            cached_from: 0,
            purged: files::read(&dir.join(PURGED_FILE))?,
            committed,
            is_broken: false,
            pins: HashMap::new(),
        };

        let paths = segment_files.list().map_err(ClusterError::io(segment_files.dir()))?;
        let last = paths.len().saturating_sub(1);
        for (position, (_, path)) in paths.into_iter().enumerate() {
            log.load_segment(path, position == last)?;
        }
        log.drop_purged().map_err(ClusterError::io(segment_files.dir()))?;
        Ok(Self(Arc::new(Mutex::new(log))))
    }

    /// Makes entries durable. Readers may run concurrently; there is only one writer.
    fn write(&self, entries: Vec<Entry>) -> io::Result<()> {
        let Some(first) = entries.first().map(|entry| entry.log_id.index) else { return Ok(()) };
        let mut out = Chunks::default();
        let mut ends = Vec::with_capacity(entries.len());
        for entry in &entries {
            entry::encode_into(&mut out, entry);
            ends.push(out.len());
        }

        let file = files::retry_while_full(|| self.0.lock().open_segment(first))?;
        let len = file.metadata()?.len();
        // The lock is free during the write and the sync, so that replication can go on reading.
        let write = || out.write(&mut &*file).and_then(|()| file.sync_data());
        let written = files::retry_while_full(|| tidewire_log::append_with(&file, len, write));

        let mut log = self.0.lock();
        match &written {
            Ok(()) => log.add(entries, &ends),
            Err(_) => log.is_broken = true,
        }
        written
    }

    /// Returns the id of the last entry, even if that is purged.
    pub fn last(&self) -> Option<LogId> {
        let log = self.0.lock();
        log.locations.back().map(|location| location.id).max(log.purged)
    }

    /// Returns the index of the last entry, or 0 for an empty log.
    pub fn last_index(&self) -> u64 {
        self.last().map_or(0, |last| last.index)
    }

    /// Forgets which entries are committed. The leader says so again.
    pub fn forget_committed(&self) {
        let _ = self.0.lock().committed.set_len(0);
    }

    /// Counts the log's syncs in `activity` from now on.
    pub fn report_to(&self, activity: Activity) {
        self.0.lock().activity = activity;
    }

    /// Whether the entry at `index` can be read, and has a command for which `is_wanted` holds.
    pub fn has_command(&self, index: u64, is_wanted: impl Fn(&Command) -> bool) -> bool {
        let Some(entry) = self.entry(index) else { return false };
        let EntryPayload::Normal(batch) = entry.payload else { return false };
        batch.commands().is_ok_and(|commands| commands.iter().any(is_wanted))
    }

    fn entry(&self, index: u64) -> Option<Entry> {
        let entries = self.0.lock().range(index, index.checked_add(1)?, usize::MAX).ok()?;
        entries.into_iter().find(|entry| entry.log_id.index == index)
    }

    /// The last purged entry.
    pub fn purged(&self) -> Option<LogId> {
        self.0.lock().purged
    }

    /// Retains the entries after `from` for a follower whose snapshot ends there.
    pub fn pin(&self, node: u64, from: u64) -> LogPin {
        self.0.lock().pins.insert(node, PinState { from, sent: None });
        LogPin { log: self.clone(), node, from }
    }

    /// Ends a pin at once.
    pub fn release(&self, pin: LogPin) {
        self.0.lock().pins.remove(&pin.node);
    }

    /// Updates the pins, and returns the last entry that they allow to be purged. `matched_index`
    /// tells how far a follower has the log.
    pub fn purge_limit(&self, matched_index: impl Fn(u64) -> Option<u64>) -> u64 {
        let mut log = self.0.lock();
        let last = log.locations.back().map_or(0, |location| location.id.index);
        log.pins.retain(|node, pin| pin.advance(matched_index(*node), last));
        log.pins.values().map(|pin| pin.from).min().unwrap_or(u64::MAX)
    }

    /// The last entry that may be purged if `keep_bytes` of later ones are to stay.
    pub fn last_expendable(&self, keep_bytes: u64) -> Option<u64> {
        let log = self.0.lock();
        let mut later_bytes = 0;
        for segment in log.segments.iter().rev() {
            if later_bytes >= keep_bytes {
                return Some(segment.last);
            }
            later_bytes += segment.len;
        }
        None
    }
}

/// Exists while a snapshot is being sent. Dropping it does not end the pin: it gives the follower
/// [`PIN_TIMEOUT`] to resume replication.
#[derive(Debug)]
pub struct LogPin {
    log: RaftLog,
    node: u64,
    from: u64,
}

impl Drop for LogPin {
    fn drop(&mut self) {
        // Another snapshot may have been started meanwhile.
        let mut log = self.log.0.lock();
        if let Some(pin) = log.pins.get_mut(&self.node)
            && pin.from == self.from
        {
            pin.sent = Some(Instant::now());
        }
    }
}

impl LogStore {
    /// Opens the next segment at a start, and indexes its entries.
    fn load_segment(&mut self, path: PathBuf, is_last: bool) -> Result<(), ClusterError> {
        let file = OpenOptions::new().read(true).append(true).open(&path);
        let file = Arc::new(file.map_err(ClusterError::io(&path))?);
        let bytes = Bytes::from(fs::read(&path).map_err(ClusterError::io(&path))?);
        let damaged = |what: String| ClusterError::Damaged { path: path.clone(), what };

        let mut offset = 0;
        let mut scanner = Scanner::new(entry::SegmentEntries(&bytes), 0);
        while let Some(entry) = scanner.next_adjacent() {
            let entry = entry.map_err(|error| damaged(error.to_string()))?;
            let id = entry.log_id;
            if self.locations.back().is_some_and(|before| before.id.index + 1 != id.index) {
                return Err(damaged(format!("entries before number {} are missing", id.index)));
            }
            let end = scanner.end() as u64;
            let len = (end - offset) as u32;
            self.locations.push_back(EntryLocation {
                id,
                file: file.clone(),
                offset,
                len,
                cached: None,
            });
            offset = end;
        }

        if offset < bytes.len() as u64 {
            if !is_last {
                return Err(damaged(format!("damaged at byte {offset}")));
            }
            // This is a torn write, which was never acknowledged: `repair` has ruled out damage.
            file.set_len(offset).map_err(ClusterError::io(&path))?;
        }
        file.sync_data().map_err(ClusterError::io(&path))?;

        let last = self.locations.back().map_or(0, |location| location.id.index);
        self.segments.push_back(Segment { path, file, len: offset, last });
        Ok(())
    }

    fn first_index(&self) -> u64 {
        self.locations.front().map_or(0, |location| location.id.index)
    }

    /// Returns the segment to append to. If the last one is full, a new one begins with the entry
    /// `first`.
    fn open_segment(&mut self, first: u64) -> io::Result<Arc<File>> {
        if self.is_broken {
            return Err(io::Error::other("an earlier write failed: restart this recorder"));
        }
        if let Some(segment) = self.segments.back()
            && segment.len < self.segment_bytes
        {
            return Ok(segment.file.clone());
        }

        let path = self.files.path(first);
        let file = OpenOptions::new().read(true).append(true).create(true).open(&path)?;
        self.files.sync()?;
        let file = Arc::new(file);
        self.segments.push_back(Segment { path, file: file.clone(), len: 0, last: 0 });
        Ok(file)
    }

    /// Indexes entries that are on disk. `ends` are their end offsets within the write.
    fn add(&mut self, entries: Vec<Entry>, ends: &[usize]) {
        let Some(segment) = self.segments.back_mut() else { return };
        let base = segment.len;
        let mut start = 0;
        for (entry, end) in entries.into_iter().zip(ends) {
            let location = EntryLocation {
                id: entry.log_id,
                file: segment.file.clone(),
                offset: base + start as u64,
                len: (end - start) as u32,
                cached: Some(entry),
            };
            self.cached_bytes += location.cached_bytes();
            segment.last = location.id.index;
            self.locations.push_back(location);
            start = *end;
        }
        segment.len = base + start as u64;
        self.evict();
    }

    /// Evicts cached entries, the oldest first.
    fn evict(&mut self) {
        let first = self.first_index();
        let mut position = self.cached_from.saturating_sub(first) as usize;
        while self.cached_bytes > CACHE_MEMORY.bytes() && position < self.locations.len() {
            self.cached_bytes -= self.locations[position].cached_bytes();
            self.locations[position].cached = None;
            position += 1;
        }
        self.cached_from = first + position as u64;
    }

    /// Returns the entry at a position in `locations`, from the cache or from the disk.
    fn get(&self, position: usize) -> io::Result<Entry> {
        let location = &self.locations[position];
        if let Some(entry) = &location.cached {
            return Ok(entry.clone());
        }
        let mut bytes = vec![0; location.len as usize];
        location.file.read_exact_at(&mut bytes, location.offset)?;
        match entry::decode_next(&mut Bytes::from(bytes)) {
            Some(Ok(entry)) => Ok(entry),
            Some(Err(error)) => Err(io::Error::other(error.to_string())),
            None => Err(io::Error::other("the log is damaged: check the disk")),
        }
    }

    /// Returns the entries with the indexes `first..end`. It stops before `max_bytes` are exceeded,
    /// but not before the first entry.
    fn range(&self, first: u64, end: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        // A range that begins with purged entries is empty: followers must see no gap.
        let Some(start) = first.checked_sub(self.first_index()) else { return Ok(Vec::new()) };
        let start = start as usize;
        let end = end.saturating_sub(self.first_index()).min(self.locations.len() as u64) as usize;

        let mut entries = Vec::new();
        let mut bytes = 0;
        for position in start..end {
            bytes += self.locations[position].len as usize;
            if bytes > max_bytes && !entries.is_empty() {
                break;
            }
            entries.push(self.get(position)?);
        }
        Ok(entries)
    }

    /// Removes the entries from the index `from` on.
    fn truncate(&mut self, from: u64) -> io::Result<()> {
        while let Some(location) = self.locations.pop_back_if(|last| last.id.index >= from) {
            self.cached_bytes -= location.cached_bytes();
            // The entry's segment now ends before it, and any later segment is removed.
            while let Some(segment) = self.segments.back_mut() {
                if Arc::ptr_eq(&segment.file, &location.file) {
                    segment.len = location.offset;
                    segment.last = location.id.index.saturating_sub(1);
                    break;
                }
                fs::remove_file(&segment.path)?;
                self.segments.pop_back();
            }
        }
        self.cached_from = self.cached_from.min(from);

        if let Some(segment) = self.segments.back() {
            segment.file.set_len(segment.len)?;
            segment.file.sync_data()?;
        }
        self.files.sync()
    }

    /// Forgets the purged entries, and removes the segments that have no others.
    fn drop_purged(&mut self) -> io::Result<()> {
        let Some(purged) = self.purged else { return Ok(()) };
        while let Some(location) =
            self.locations.pop_front_if(|first| first.id.index <= purged.index)
        {
            self.cached_bytes -= location.cached_bytes();
        }
        while let Some(segment) = self.segments.pop_front_if(|first| first.last <= purged.index) {
            fs::remove_file(&segment.path)?;
        }
        Ok(())
    }
}

fn read_error(error: io::Error) -> StorageError {
    StorageIOError::read_logs(&error).into()
}

fn write_error(error: io::Error) -> StorageError {
    StorageIOError::write_logs(&error).into()
}

impl RaftLogReader<Types> for RaftLog {
    async fn try_get_log_entries<RB: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: RB,
    ) -> Result<Vec<Entry>, StorageError> {
        let first = match range.start_bound() {
            Bound::Included(first) => *first,
            Bound::Excluded(before) => before + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(last) => last.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        block_in_place(|| self.0.lock().range(first, end, usize::MAX)).map_err(read_error)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        block_in_place(|| self.0.lock().range(start, end, MAX_READ_BYTES)).map_err(read_error)
    }
}

impl RaftLogStorage<Types> for RaftLog {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        Ok(LogState { last_purged_log_id: self.purged(), last_log_id: self.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let path = self.0.lock().dir.join(VOTE_FILE);
        block_in_place(|| files::retry_while_full(|| files::write(&path, vote)))
            .map_err(|error| StorageIOError::write_vote(&error).into())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let path = self.0.lock().dir.join(VOTE_FILE);
        files::read(&path).map_err(|error| StorageIOError::read_vote(&error).into())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        // Errors are ignored: without the hint, the recorder only applies less before the leader
        // contacts it.
        let mut text = serde_json::to_vec(&committed).unwrap_or_default();
        text.resize(COMMITTED_HINT_BYTES, b' ');
        let _ = self.0.lock().committed.write_all_at(&text, 0);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        let mut text = [0; COMMITTED_HINT_BYTES];
        let log = self.0.lock();
        if log.committed.read_exact_at(&mut text, 0).is_err() {
            return Ok(None);
        }
        let committed: Option<LogId> = serde_json::from_slice(&text).unwrap_or_default();
        // A power failure may have lost the log's end but not the hint.
        Ok(committed.filter(|id| log.locations.back().is_some_and(|last| last.id >= *id)))
    }

    async fn append<I>(
        &mut self,
        entries: I,
        callback: LogFlushed<Types>,
    ) -> Result<(), StorageError>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        // openraft waits for this write before it does anything else.
        let began = Instant::now();
        let activity = self.0.lock().activity.clone();
        let written =
            block_in_place(|| activity.watch_disk(Work::RaftSync, || self.write(entries)));
        callback.log_io_completed(written);
        activity.count(Work::RaftSync, began, 0);
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        block_in_place(|| self.0.lock().truncate(log_id.index)).map_err(write_error)
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        block_in_place(|| {
            // The purge is saved first. Otherwise the missing segments would look like damage after
            // a crash.
            let path = self.0.lock().dir.join(PURGED_FILE);
            files::retry_while_full(|| files::write(&path, &log_id))?;
            let mut log = self.0.lock();
            log.purged = Some(log_id);
            log.drop_purged()
        })
        .map_err(write_error)
    }
}
