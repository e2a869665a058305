//! The log on disk: files of entries, each made durable before openraft hears of it.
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
use tidewire_log::{Scanner, Segments};
use tokio::task::block_in_place;

use super::{Entry, LogId, StorageError, Types, Vote, entry, files};
use crate::ClusterError;
use crate::pieces::Pieces;

/// Files that the log that is kept is spread over, and their least size: only whole ones go.
const SEGMENTS: u64 = 8;
const LEAST: u64 = 4 << 10;

/// Bytes of entries that stay in memory for recorders that are a little behind.
const RECENT: usize = 32 << 20;

/// How long a recorder that got a recording may take to go on from there.
const PATIENCE: Duration = Duration::from_secs(600);

/// A recorder that lacks no more entries has caught up.
pub const NEAR: u64 = 100;

/// Bytes that are sent or carried out at once.
const PIECE: usize = 2 << 20;

/// The log of one group. Clones share it.
#[derive(Clone, Debug)]
pub struct Log(Arc<Mutex<Inner>>);

#[derive(Debug)]
struct Inner {
    dir: PathBuf,
    files: Segments,
    /// A file is closed at this size.
    most: u64,
    segments: VecDeque<Segment>,
    /// One for each entry, ascending.
    places: VecDeque<Place>,
    /// Bytes of entries in memory, and the place before which there are none.
    recent: usize,
    kept_from: u64,
    purged: Option<LogId>,
    committed: File,
    /// A write failed: nobody knows what the file holds.
    broken: bool,
    /// Recorders that get a recording, and the entry up to which it goes.
    held: HashMap<u64, Held>,
}

#[derive(Debug)]
struct Held {
    from: u64,
    /// When the recording had been sent.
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
struct Place {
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
    /// Opens the log in a cluster's folder, or makes one. So many bytes of it will be kept.
    pub fn open(dir: &Path, keep: u64) -> Result<Self, ClusterError> {
        let logs = segments(dir);
        fs::create_dir_all(logs.dir()).map_err(ClusterError::io(logs.dir()))?;
        let committed = dir.join("committed");
        let committed = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(&committed)
            .map_err(ClusterError::io(&committed))?;
        let mut inner = Inner {
            dir: dir.to_owned(),
            files: logs.clone(),
            most: (keep / SEGMENTS).max(LEAST),
            segments: VecDeque::new(),
            places: VecDeque::new(),
            recent: 0,
            kept_from: 0,
            purged: files::read(&dir.join("purged.json"))?,
            committed,
            broken: false,
            held: HashMap::new(),
        };
        let paths = logs.list().map_err(ClusterError::io(logs.dir()))?;
        let last = paths.len().saturating_sub(1);
        for (at, (_, path)) in paths.into_iter().enumerate() {
            inner.read(path, at == last)?;
        }
        inner.drop_purged().map_err(ClusterError::io(logs.dir()))?;
        Ok(Self(Arc::new(Mutex::new(inner))))
    }

    /// Makes entries durable. Others may read meanwhile, and only one writes.
    fn write(&self, entries: Vec<Entry>) -> io::Result<()> {
        let Some(first) = entries.first().map(|entry| entry.log_id.index) else { return Ok(()) };
        let (mut out, mut ends) = (Pieces::default(), Vec::with_capacity(entries.len()));
        for entry in &entries {
            entry::put(&mut out, entry);
            ends.push(out.len());
        }
        let file = files::insist(|| self.0.lock().open_segment(first))?;
        let len = file.metadata()?.len();
        let write = || out.write(&mut &*file).and_then(|()| file.sync_data());
        let written = files::insist(|| tidewire_log::append_with(&file, len, write));
        let mut inner = self.0.lock();
        match &written {
            Ok(()) => inner.add(entries, &ends),
            Err(_) => inner.broken = true,
        }
        written
    }

    /// The last entry.
    pub fn last(&self) -> Option<LogId> {
        let inner = self.0.lock();
        inner.places.back().map(|place| place.id).max(inner.purged)
    }

    /// The last entry that is gone from the log.
    pub fn purged(&self) -> Option<LogId> {
        self.0.lock().purged
    }

    /// Keeps what follows on an entry for a recorder that gets everything up to there.
    pub fn hold(&self, node: u64, from: u64) -> Hold {
        self.0.lock().held.insert(node, Held { from, sent: None });
        Hold { log: self.clone(), node, from }
    }

    /// Ends a hold at once.
    pub fn release(&self, hold: Hold) {
        self.0.lock().held.remove(&hold.node);
    }

    /// The last entry that may go before others have passed it. `reached` tells how far a recorder has come.
    pub fn free(&self, reached: impl Fn(u64) -> Option<u64>) -> u64 {
        let mut inner = self.0.lock();
        let last = inner.places.back().map_or(0, |place| place.id.index);
        inner.held.retain(|node, held| {
            let Some(sent) = held.sent else { return true };
            match reached(*node).filter(|now| *now > held.from) {
                // It goes on from there, and needs all that follows.
                Some(now) => {
                    *held = Held { from: now, sent: Some(Instant::now()) };
                    now + NEAR < last
                }
                None => sent.elapsed() < PATIENCE,
            }
        });
        inner.held.values().map(|held| held.from).min().unwrap_or(u64::MAX)
    }

    /// The last entry that may go if so many bytes of later ones are to stay.
    pub fn before(&self, keep: u64) -> Option<u64> {
        let (inner, mut bytes) = (self.0.lock(), 0);
        let old = inner.segments.iter().rev().find(|segment| {
            let later = bytes;
            bytes += segment.len;
            later >= keep
        });
        old.map(|segment| segment.last)
    }
}

/// While this is there, a recording is being sent.
#[derive(Debug)]
pub struct Hold {
    log: Log,
    node: u64,
    from: u64,
}

impl Drop for Hold {
    fn drop(&mut self) {
        // Another one may be on its way by now.
        let mut inner = self.log.0.lock();
        let held = inner.held.get_mut(&self.node).filter(|held| held.from == self.from);
        if let Some(held) = held {
            held.sent = Some(Instant::now());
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
            if self.places.back().is_some_and(|before| before.id.index + 1 != id.index) {
                return Err(damaged(format!("entries before number {} are missing", id.index)));
            }
            let end = scanner.end() as u64;
            let len = (end - offset) as u32;
            self.places.push_back(Place { id, file: file.clone(), offset, len, entry: None });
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
        let last = self.places.back().map_or(0, |place| place.id.index);
        self.segments.push_back(Segment { path, file, len: offset, last });
        Ok(())
    }

    fn first(&self) -> u64 {
        self.places.front().map_or(0, |place| place.id.index)
    }

    /// The file that entries from `first` on go to.
    fn open_segment(&mut self, first: u64) -> io::Result<Arc<File>> {
        if self.broken {
            return Err(io::Error::other("an earlier write failed: start this recorder again"));
        }
        if let Some(segment) = self.segments.back().filter(|segment| segment.len < self.most) {
            return Ok(segment.file.clone());
        }
        let path = self.files.path(first);
        let file = OpenOptions::new().read(true).append(true).create(true).open(&path)?;
        self.files.sync()?;
        let file = Arc::new(file);
        self.segments.push_back(Segment { path, file: file.clone(), len: 0, last: 0 });
        Ok(file)
    }

    /// Takes in entries that are on disk. `ends` are those of their bytes.
    fn add(&mut self, entries: Vec<Entry>, ends: &[usize]) {
        let Some(segment) = self.segments.back_mut() else { return };
        let (base, mut start) = (segment.len, 0);
        for (entry, end) in entries.into_iter().zip(ends) {
            let (offset, len) = (base + start as u64, (end - start) as u32);
            self.recent += len as usize;
            segment.last = entry.log_id.index;
            let (id, file) = (entry.log_id, segment.file.clone());
            self.places.push_back(Place { id, file, offset, len, entry: Some(entry) });
            start = *end;
        }
        segment.len = base + start as u64;
        self.forget();
    }

    /// Lets go of entries in memory, the oldest first.
    fn forget(&mut self) {
        let first = self.first();
        let mut at = self.kept_from.saturating_sub(first) as usize;
        while self.recent > RECENT && at < self.places.len() {
            if self.places[at].entry.take().is_some() {
                self.recent -= self.places[at].len as usize;
            }
            at += 1;
        }
        self.kept_from = first + at as u64;
    }

    fn get(&self, at: usize) -> io::Result<Entry> {
        let place = &self.places[at];
        if let Some(entry) = &place.entry {
            return Ok(entry.clone());
        }
        let mut bytes = vec![0; place.len as usize];
        place.file.read_exact_at(&mut bytes, place.offset)?;
        match entry::get(&mut Bytes::from(bytes)) {
            Some(Ok(entry)) => Ok(entry),
            Some(Err(what)) => Err(io::Error::other(what)),
            None => Err(io::Error::other("the log is damaged: check the disk")),
        }
    }

    /// Entries of a range, as many as fit into some bytes, and at least one.
    fn range(&self, first: u64, end: u64, most: usize) -> io::Result<Vec<Entry>> {
        // Others get no gaps.
        let Some(start) = first.checked_sub(self.first()) else { return Ok(Vec::new()) };
        let start = start as usize;
        let end = end.saturating_sub(self.first()).min(self.places.len() as u64) as usize;
        let (mut entries, mut bytes) = (Vec::new(), 0);
        for at in start..end {
            bytes += self.places[at].len as usize;
            if bytes > most && !entries.is_empty() {
                break;
            }
            entries.push(self.get(at)?);
        }
        Ok(entries)
    }

    fn truncate(&mut self, from: u64) -> io::Result<()> {
        while self.places.back().is_some_and(|place| place.id.index >= from) {
            let Some(place) = self.places.pop_back() else { break };
            self.recent -= place.entry.map_or(0, |_| place.len as usize);
            while let Some(segment) = self.segments.back_mut() {
                if Arc::ptr_eq(&segment.file, &place.file) {
                    segment.len = place.offset;
                    segment.last = place.id.index.saturating_sub(1);
                    break;
                }
                fs::remove_file(&segment.path)?;
                self.segments.pop_back();
            }
        }
        self.kept_from = self.kept_from.min(from);
        if let Some(segment) = self.segments.back() {
            segment.file.set_len(segment.len)?;
            segment.file.sync_data()?;
        }
        self.files.sync()
    }

    fn drop_purged(&mut self) -> io::Result<()> {
        let Some(purged) = self.purged else { return Ok(()) };
        while self.places.front().is_some_and(|place| place.id.index <= purged.index) {
            if let Some(place) = self.places.pop_front() {
                self.recent -= place.entry.map_or(0, |_| place.len as usize);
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
        block_in_place(|| self.0.lock().range(start, end, PIECE)).map_err(reading)
    }
}

impl RaftLogStorage<Types> for Log {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<Types>, StorageError> {
        let inner = self.0.lock();
        let last = inner.places.back().map(|place| place.id).max(inner.purged);
        Ok(LogState { last_purged_log_id: inner.purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), StorageError> {
        let path = self.0.lock().dir.join("vote.json");
        block_in_place(|| files::insist(|| files::write(&path, vote)))
            .map_err(|error| StorageIOError::write_vote(&error).into())
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, StorageError> {
        let path = self.0.lock().dir.join("vote.json");
        files::read(&path).map_err(|error| StorageIOError::read_vote(&error).into())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), StorageError> {
        // Without it the recorder would only carry out less before it hears from the leader.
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
        // The log's end may have been lost with the machine's power, the hint not.
        Ok(committed.filter(|id| inner.places.back().is_some_and(|last| last.id >= *id)))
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
        // openraft waits for the disk before it does anything else.
        callback.log_io_completed(block_in_place(|| self.write(entries)));
        Ok(())
    }

    async fn truncate(&mut self, log_id: LogId) -> Result<(), StorageError> {
        block_in_place(|| self.0.lock().truncate(log_id.index)).map_err(writing)
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), StorageError> {
        block_in_place(|| {
            let path = self.0.lock().dir.join("purged.json");
            files::insist(|| files::write(&path, &log_id))?;
            let mut inner = self.0.lock();
            inner.purged = Some(log_id);
            inner.drop_purged()
        })
        .map_err(writing)
    }
}
