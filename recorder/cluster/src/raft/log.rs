//! The Raft log on disk. Entries are durable before openraft is notified.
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
use openraft::{OptionalSend, RaftLogReader, StorageIOError};
use parking_lot::Mutex;
use tidewire_log::files::open_or_create;
use tidewire_log::{Scanner, Segments};
use tidewire_store::activity::{Activity, Work};
use tokio::task::block_in_place;

use super::{Entry, LogId, StorageError, Types, Vote, entry, files};
use crate::ClusterError;
use crate::chunks::Chunks;

/// The retained log is spread over this many segments, since only whole ones are purged.
const RETAINED_SEGMENTS: u64 = 8;
const MIN_SEGMENT_BYTES: u64 = 4 << 10;

/// Bytes of entries cached in memory for followers that lag a little.
const CACHE_BYTES: usize = 32 << 20;

/// How long a follower may take to resume replication after a snapshot.
const PIN_TIMEOUT: Duration = Duration::from_secs(600);

/// A follower that lacks at most this many entries has caught up.
pub const MAX_CAUGHT_UP_LAG: u64 = 100;

/// Bytes of entries that are replicated or applied at once.
const MAX_READ_BYTES: usize = 2 << 20;

/// The log of one Raft group. Clones share it.
#[derive(Clone, Debug)]
pub struct Log(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    activity: Activity,
    dir: PathBuf,
    files: Segments,
    /// A segment is rolled at this size.
    segment_bytes: u64,
    segments: VecDeque<Segment>,
    /// One for each entry, ascending.
    locations: VecDeque<Location>,
    /// Bytes of cached entries, and the index before which none is cached.
    cached_bytes: usize,
    cached_from: u64,
    purged: Option<LogId>,
    committed: File,
    /// A write failed, so the file's content is unknown.
    broken: bool,
    /// Followers that are sent a snapshot, and the entry up to which it goes.
    pins: HashMap<u64, PinState>,
}

#[derive(Debug)]
struct PinState {
    from: u64,
    /// When the snapshot had been sent.
    sent: Option<Instant>,
}

#[derive(Debug)]
struct Segment {
    path: PathBuf,
    file: Arc<File>,
    len: u64,
    last: u64,
}

#[derive(Debug)]
struct Location {
    id: LogId,
    file: Arc<File>,
    offset: u64,
    len: u32,
    entry: Option<Entry>,
}

/// The segments of the log in a cluster folder.
pub fn segments(dir: &Path) -> Segments {
    Segments::new(dir.join("log"), "twr")
}

impl Log {
    /// Opens or creates the log in a cluster folder. `keep` bytes of it will be retained.
    pub fn open(dir: &Path, keep: u64) -> Result<Self, ClusterError> {
        let logs = segments(dir);
        fs::create_dir_all(logs.dir()).map_err(ClusterError::io(logs.dir()))?;
        let committed = dir.join("committed");
        let committed = open_or_create(&committed).map_err(ClusterError::io(&committed))?;
        let mut inner = Inner {
            activity: Activity::default(),
            dir: dir.to_owned(),
            files: logs.clone(),
            segment_bytes: (keep / RETAINED_SEGMENTS).max(MIN_SEGMENT_BYTES),
            segments: VecDeque::new(),
            locations: VecDeque::new(),
            cached_bytes: 0,
            cached_from: 0,
            purged: files::read(&dir.join("purged.json"))?,
            committed,
            broken: false,
            pins: HashMap::new(),
        };
        let paths = logs.list().map_err(ClusterError::io(logs.dir()))?;
        let last = paths.len().saturating_sub(1);
        for (at, (_, path)) in paths.into_iter().enumerate() {
            inner.read(path, at == last)?;
        }
        inner.drop_purged().map_err(ClusterError::io(logs.dir()))?;
        Ok(Self(Arc::new(Mutex::new(inner))))
    }

    /// Makes entries durable. Readers may run concurrently; there is only one writer.
    fn write(&self, entries: Vec<Entry>) -> io::Result<()> {
        let Some(first) = entries.first().map(|entry| entry.log_id.index) else { return Ok(()) };
        let (mut out, mut ends) = (Chunks::default(), Vec::with_capacity(entries.len()));
        for entry in &entries {
            entry::put(&mut out, entry);
            ends.push(out.len());
        }
        let file = files::retry_while_full(|| self.0.lock().open_segment(first))?;
        let len = file.metadata()?.len();
        let write = || out.write(&mut &*file).and_then(|()| file.sync_data());
        let written = files::retry_while_full(|| tidewire_log::append_with(&file, len, write));
        let mut inner = self.0.lock();
        match &written {
            Ok(()) => inner.add(entries, &ends),
            Err(_) => inner.broken = true,
        }
        written
    }

    pub fn last(&self) -> Option<LogId> {
        let inner = self.0.lock();
        inner.locations.back().map(|location| location.id).max(inner.purged)
    }

    /// Forgets which entries are committed. The leader says so again.
    pub fn forget_committed(&self) {
        let _ = self.0.lock().committed.set_len(0);
    }

    /// Has its syncs counted there.
    pub fn report_to(&self, activity: Activity) {
        self.0.lock().activity = activity;
    }

    /// `None` also if it cannot be read.
    pub fn entry(&self, index: u64) -> Option<Entry> {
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

    /// The last entry that pins allow to be purged. `reached` gives a follower's matched index.
    pub fn purge_limit(&self, reached: impl Fn(u64) -> Option<u64>) -> u64 {
        let mut inner = self.0.lock();
        let last = inner.locations.back().map_or(0, |location| location.id.index);
        inner.pins.retain(|node, pin| {
            let Some(sent) = pin.sent else { return true };
            match reached(*node).filter(|now| *now > pin.from) {
                // The follower is catching up, and needs all later entries.
                Some(now) => {
                    *pin = PinState { from: now, sent: Some(Instant::now()) };
                    now + MAX_CAUGHT_UP_LAG < last
                }
                None => sent.elapsed() < PIN_TIMEOUT,
            }
        });
        inner.pins.values().map(|pin| pin.from).min().unwrap_or(u64::MAX)
    }

    /// The last entry that may be purged if `keep` bytes of later ones are to stay.
    pub fn last_expendable(&self, keep: u64) -> Option<u64> {
        let (inner, mut bytes) = (self.0.lock(), 0);
        let old = inner.segments.iter().rev().find(|segment| {
            let later = bytes;
            bytes += segment.len;
            later >= keep
        });
        old.map(|segment| segment.last)
    }
}

/// Exists while a snapshot is being sent.
#[derive(Debug)]
pub struct LogPin {
    log: Log,
    node: u64,
    from: u64,
}

impl Drop for LogPin {
    fn drop(&mut self) {
        // Another snapshot may have been started meanwhile.
        let mut inner = self.log.0.lock();
        let pin = inner.pins.get_mut(&self.node).filter(|pin| pin.from == self.from);
        if let Some(pin) = pin {
            pin.sent = Some(Instant::now());
        }
    }
}

impl Inner {
    fn read(&mut self, path: PathBuf, is_last: bool) -> Result<(), ClusterError> {
        let file = OpenOptions::new().read(true).append(true).open(&path);
        let file = Arc::new(file.map_err(ClusterError::io(&path))?);
        let bytes = Bytes::from(fs::read(&path).map_err(ClusterError::io(&path))?);
        let damaged = |what: String| ClusterError::Damaged { path: path.clone(), what };
        let (whole, mut offset) = (bytes.len() as u64, 0);
        let mut scanner = Scanner::new(entry::Entries(&bytes), 0);
        while let Some(entry) = scanner.next_adjacent() {
            let entry = entry.map_err(damaged)?;
            let id = entry.log_id;
            if self.locations.back().is_some_and(|before| before.id.index + 1 != id.index) {
                return Err(damaged(format!("entries before number {} are missing", id.index)));
            }
            let end = scanner.end() as u64;
            let len = (end - offset) as u32;
            self.locations.push_back(Location { id, file: file.clone(), offset, len, entry: None });
            offset = end;
        }
        if offset < whole {
            if !is_last {
                return Err(damaged(format!("damaged at byte {offset}")));
            }
            // A torn write, which was never acknowledged: `repair` has ruled out damage.
            file.set_len(offset).map_err(ClusterError::io(&path))?;
        }
        file.sync_data().map_err(ClusterError::io(&path))?;
        let last = self.locations.back().map_or(0, |location| location.id.index);
        self.segments.push_back(Segment { path, file, len: offset, last });
        Ok(())
    }

    fn first(&self) -> u64 {
        self.locations.front().map_or(0, |location| location.id.index)
    }

    /// The segment that entries from `first` on are appended to.
    fn open_segment(&mut self, first: u64) -> io::Result<Arc<File>> {
        if self.broken {
            return Err(io::Error::other("an earlier write failed: restart this recorder"));
        }
        if let Some(segment) =
            self.segments.back().filter(|segment| segment.len < self.segment_bytes)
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
        let (base, mut start) = (segment.len, 0);
        for (entry, end) in entries.into_iter().zip(ends) {
            let (offset, len) = (base + start as u64, (end - start) as u32);
            self.cached_bytes += len as usize;
            segment.last = entry.log_id.index;
            let (id, file) = (entry.log_id, segment.file.clone());
            self.locations.push_back(Location { id, file, offset, len, entry: Some(entry) });
            start = *end;
        }
        segment.len = base + start as u64;
        self.evict();
    }

    /// Evicts cached entries, the oldest first.
    fn evict(&mut self) {
        let first = self.first();
        let mut at = self.cached_from.saturating_sub(first) as usize;
        while self.cached_bytes > CACHE_BYTES && at < self.locations.len() {
            if self.locations[at].entry.take().is_some() {
                self.cached_bytes -= self.locations[at].len as usize;
            }
            at += 1;
        }
        self.cached_from = first + at as u64;
    }

    fn get(&self, at: usize) -> io::Result<Entry> {
        let location = &self.locations[at];
        if let Some(entry) = &location.entry {
            return Ok(entry.clone());
        }
        let mut bytes = vec![0; location.len as usize];
        location.file.read_exact_at(&mut bytes, location.offset)?;
        match entry::get(&mut Bytes::from(bytes)) {
            Some(Ok(entry)) => Ok(entry),
            Some(Err(what)) => Err(io::Error::other(what)),
            None => Err(io::Error::other("the log is damaged: check the disk")),
        }
    }

    /// Entries of a range, up to `max_bytes`, and at least one.
    fn range(&self, first: u64, end: u64, max_bytes: usize) -> io::Result<Vec<Entry>> {
        // A range that begins with purged entries is empty: followers must see no gap.
        let Some(start) = first.checked_sub(self.first()) else { return Ok(Vec::new()) };
        let start = start as usize;
        let end = end.saturating_sub(self.first()).min(self.locations.len() as u64) as usize;
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for at in start..end {
            bytes += self.locations[at].len as usize;
            if bytes > max_bytes && !entries.is_empty() {
                break;
            }
            entries.push(self.get(at)?);
        }
        Ok(entries)
    }

    fn truncate(&mut self, from: u64) -> io::Result<()> {
        while self.locations.back().is_some_and(|location| location.id.index >= from) {
            let Some(location) = self.locations.pop_back() else { break };
            self.cached_bytes -= location.entry.map_or(0, |_| location.len as usize);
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

    fn drop_purged(&mut self) -> io::Result<()> {
        let Some(purged) = self.purged else { return Ok(()) };
        while self.locations.front().is_some_and(|location| location.id.index <= purged.index) {
            if let Some(location) = self.locations.pop_front() {
                self.cached_bytes -= location.entry.map_or(0, |_| location.len as usize);
            }
        }
        while self.segments.front().is_some_and(|segment| segment.last <= purged.index) {
            if let Some(segment) = self.segments.pop_front() {
                fs::remove_file(&segment.path)?;
            }
        }
        Ok(())
    }
}

fn reading(error: io::Error) -> StorageError {
    StorageIOError::read_logs(&error).into()
}

fn writing(error: io::Error) -> StorageError {
    StorageIOError::write_logs(&error).into()
}

impl RaftLogReader<Types> for Log {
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
        block_in_place(|| self.0.lock().range(first, end, usize::MAX)).map_err(reading)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, StorageError> {
        block_in_place(|| self.0.lock().range(start, end, MAX_READ_BYTES)).map_err(reading)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        Ok(LogState { last_purged_log_id: self.purged(), last_log_id: self.last() })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let path = self.0.lock().dir.join("vote.json");
        block_in_place(|| files::retry_while_full(|| files::write(&path, vote)))
            .map_err(|error| StorageIOError::write_vote(&error).into())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let path = self.0.lock().dir.join("vote.json");
        files::read(&path).map_err(|error| StorageIOError::read_vote(&error).into())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        // Only a hint: without it the recorder applies less before the leader contacts it.
        let mut text = serde_json::to_vec(&committed).unwrap_or_default();
        text.resize(200, b' ');
        let _ = self.0.lock().committed.write_all_at(&text, 0);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, StorageError> {
        let (mut text, inner) = (vec![0; 200], self.0.lock());
        let known = inner.committed.read_exact_at(&mut text, 0).ok();
        let committed: Option<LogId> =
            known.and_then(|()| serde_json::from_slice(&text).ok()).flatten();
        // A power failure may have lost the log's end but not the hint.
        Ok(committed.filter(|id| inner.locations.back().is_some_and(|last| last.id >= *id)))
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
        callback.log_io_completed(block_in_place(|| self.write(entries)));
        self.0.lock().activity.count(Work::RaftSync, began, 0);
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        block_in_place(|| self.0.lock().truncate(log_id.index)).map_err(writing)
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        block_in_place(|| {
            let path = self.0.lock().dir.join("purged.json");
            files::retry_while_full(|| files::write(&path, &log_id))?;
            let mut inner = self.0.lock();
            inner.purged = Some(log_id);
            inner.drop_purged()
        })
        .map_err(writing)
    }
}
