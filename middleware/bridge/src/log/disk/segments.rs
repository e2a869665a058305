//! A feed's segmented log: entries in the order of their arrival, each with an index from 0.

use std::collections::VecDeque;
use std::fs::{self, File, remove_file};
use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_bus::now_ns;
use tidewire_log::Segments;

use super::cursor::DiskCursor;
use super::frame::{self, Compressor};
use super::tail::Tail;
use crate::Error;
use crate::log::entry::{self, Entry, Stored};

/// Frames are compressed once this much waits for a sync, which comes ten times a second. At such rates the disk is the bottleneck,
/// and at lower ones compression would only add latency.
const BUSY_BYTES: usize = 4 << 20;

/// Approximate bytes of entries in one frame.
const FRAME_BYTES: usize = 64 << 10;

/// One file. It has the indexes from its first to the first of the next segment.
#[derive(Debug)]
pub struct Segment {
    pub first: u64,
    pub path: PathBuf,
    /// Bytes that can be read.
    pub len: AtomicU64,
    /// When it was created, in ns since 1970.
    pub begun: i64,
    /// It has only what [`DiskLog::compact`] has kept.
    is_compacted: bool,
}

pub struct DiskLog {
    files: Segments,
    /// A segment is rolled at this size.
    segment_bytes: u64,
    /// The index of the next entry, and of the first that may not be on disk.
    next: AtomicU64,
    synced: AtomicU64,
    state: Mutex<State>,
    /// It has a lock of its own, since `state` is locked during a write.
    tail: Mutex<Tail>,
    /// Why a sync has failed, if one ever has.
    failure: Mutex<Option<ErrorKind>>,
}

#[derive(Default)]
struct State {
    segments: VecDeque<Arc<Segment>>,
    /// The last segment, while it is appended to.
    open: Option<Arc<File>>,
    unsynced: Vec<Arc<File>>,
    has_new_files: bool,
    /// The bytes of the entries that were appended since the last sync, and between the two before it.
    recent_bytes: [usize; 2],
    compressor: Compressor,
}

impl DiskLog {
    /// Opens a log whose entries before the index `checkpoint` were on disk. `found` gets the later ones. A torn tail is cut off.
    /// Damage stays in its file, where cursors count the entries that it costs.
    pub fn open(
        dir: &Path,
        segment_bytes: u64,
        checkpoint: u64,
        found: &mut dyn FnMut(&Entry),
    ) -> Result<Self, Error> {
        let (files, mut segments) = (Segments::new(dir, "log"), Vec::new());
        for (first, path) in files.list().map_err(Error::io("list", dir))? {
            let meta = path.metadata().map_err(Error::io("read", &path))?;
            let begun = std::os::unix::fs::MetadataExt::mtime(&meta).saturating_mul(1_000_000_000);
            segments.push(Segment::new(first, path, meta.len(), begun));
        }
        let unsynced = segments.partition_point(|it| it.first <= checkpoint).saturating_sub(1);
        let mut next = checkpoint;
        for (at, segment) in segments.iter().enumerate().skip(unsynced) {
            let mut read = segment.first;
            let whole = DiskCursor::walk(segment, &mut |Stored { index, entry, .. }| {
                read = read.max(index + 1);
                next = next.max(read);
                found(&entry);
            })?;
            let (path, rest) = (segment.path.display(), segment.size() - whole);
            // Only a write that was not synced can be torn.
            if rest > 0 && (at + 1 < segments.len() || read < checkpoint) {
                tracing::warn!(%path, "its last {rest} bytes are damaged: their entries are skipped");
                continue;
            }
            if rest > 0 {
                tracing::warn!(%path, "cut off {rest} bytes of an incomplete batch");
            }
            tidewire_log::truncate(&segment.path, whole)
                .map_err(Error::io("write", &segment.path))?;
            segment.len.store(whole, Ordering::Release);
        }
        // An empty segment would collide with the next one of its name.
        segments.retain(|segment| segment.size() > 0 || remove_file(&segment.path).is_err());
        let state = State { segments: segments.into(), has_new_files: true, ..State::default() };
        let (synced, failure) = (next.into(), Mutex::default());
        Ok(Self {
            files,
            segment_bytes,
            next: next.into(),
            synced,
            failure,
            state: state.into(),
            tail: Mutex::default(),
        })
    }

    pub fn next(&self) -> u64 {
        self.next.load(Ordering::Acquire)
    }

    pub fn synced(&self) -> u64 {
        self.synced.load(Ordering::Acquire)
    }

    /// The indexes that it still has.
    pub fn indexes(&self) -> Range<u64> {
        let state = self.state.lock();
        state.segments.front().map_or(self.next(), |segment| segment.first)..self.next()
    }

    pub fn size(&self) -> u64 {
        self.state.lock().segments.iter().map(|segment| segment.size()).sum()
    }

    /// Appends as many leading entries as fill a segment, or none on an error. They survive this process at once, and a power
    /// failure after [`Self::sync`].
    pub fn append(&self, entries: &[Entry]) -> Result<usize, Error> {
        let mut state = self.state.lock();
        let (next, now) = (self.next(), now_ns());
        let last = state.segments.back().filter(|last| last.size() < self.segment_bytes).cloned();
        let (segment, file) = match last.zip(state.open.clone()) {
            Some(open) => open,
            None => {
                let path = self.files.path(next);
                let file = self.files.create(next, &[]).map_err(Error::io("write", &path))?;
                let (file, segment) = (Arc::new(file), Segment::new(next, path, 0, now));
                state.segments.push_back(segment.clone());
                (state.open, state.has_new_files) = (Some(file.clone()), true);
                (segment, file)
            }
        };
        // Space is freed by whole segments, so a burst must not make a large one.
        let space = self.segment_bytes.saturating_sub(segment.size()).max(1);
        let entries = &entries[..count_to_fill(entries, space.try_into().unwrap_or(usize::MAX))];
        let is_busy = state.recent_bytes.iter().any(|bytes| *bytes > BUSY_BYTES);
        let capacity = entry::capacity_for(entries);
        state.recent_bytes[0] += capacity;
        let mut frames = Vec::with_capacity(if is_busy { 0 } else { capacity });
        let mut done = 0;
        while done < entries.len() {
            let count = count_to_fill(&entries[done..], FRAME_BYTES);
            let first = next + done as u64;
            let some = &entries[done..done + count];
            if is_busy {
                state.compressor.put(&mut frames, first, now, some);
            } else {
                frame::put(&mut frames, first, now, some);
            }
            done += count;
        }
        tidewire_log::append(&file, segment.size(), &frames)
            .map_err(Error::io("write", &segment.path))?;
        let written = frames.len() as u64;
        frames.shrink_to_fit();
        self.tail.lock().push(segment.clone(), segment.size(), frames.into());
        segment.len.fetch_add(written, Ordering::Release);
        self.next.store(next + entries.len() as u64, Ordering::Release);
        if !state.unsynced.last().is_some_and(|last| Arc::ptr_eq(last, &file)) {
            state.unsynced.push(file);
        }
        Ok(entries.len())
    }

    /// Makes all earlier appends durable, without blocking further ones.
    pub fn sync(&self) -> Result<(), Error> {
        // IMPORTANT: syncs are serialised. A caller that finds nothing to sync must not return before a running sync has.
        let mut failure = self.failure.lock();
        let mut state = self.state.lock();
        let (next, files) = (self.next(), std::mem::take(&mut state.unsynced));
        let has_new_files = std::mem::take(&mut state.has_new_files);
        state.recent_bytes = [0, state.recent_bytes[0]];
        drop(state);
        if files.is_empty() {
            // The log has been idle since the last sync.
            *self.tail.lock() = Tail::default();
        }
        let sync = || {
            files.iter().try_for_each(|file| file.sync_data())?;
            if has_new_files { self.files.sync() } else { Ok(()) }
        };
        // A second try may succeed without having written.
        *failure = failure.or(sync().err().map(|error| error.kind()));
        failure.map_or(Ok(()), |kind| Err(Error::io("write", self.files.dir())(kind.into())))?;
        self.synced.store(next, Ordering::Release);
        Ok(())
    }

    /// The frames of a recent append that begins at this place. They need no checking.
    pub fn recent_frames(&self, segment: &Arc<Segment>, offset: u64) -> Option<Bytes> {
        self.tail.lock().frames_at(segment, offset)
    }

    /// The segment that has an index, else the first later one; but none up to `after`.
    pub fn segment_of(
        &self,
        index: u64,
        after: Option<&Segment>,
    ) -> Result<Option<(Arc<Segment>, File)>, Error> {
        let state = self.state.lock();
        let own = state.segments.partition_point(|it| it.first <= index).saturating_sub(1);
        // A removed segment may have been compacted into another of the same name.
        let is_it = |at: &usize| {
            after.zip(state.segments.get(*at)).is_some_and(|(after, it)| std::ptr::eq(after, &**it))
        };
        let at = after.map(|after| state.segments.partition_point(|it| it.first < after.first));
        let least = at.filter(is_it).map_or(0, |at| at + 1);
        // Opened under the lock, so that it is not removed meanwhile.
        let open = |it: &Arc<Segment>| {
            Ok((it.clone(), File::open(&it.path).map_err(Error::io("read", &it.path))?))
        };
        state.segments.get(own.max(least)).map(open).transpose()
    }

    /// The index of the next entry, and its segment and offset unless the log rolls first.
    pub fn end(&self) -> (u64, Option<(Arc<Segment>, u64)>) {
        let state = self.state.lock();
        (self.next(), state.segments.back().map(|last| (last.clone(), last.size())))
    }

    /// The creation time and the indexes of the oldest segment that can be removed.
    pub fn oldest(&self) -> Option<(i64, Range<u64>)> {
        let state = self.state.lock();
        let at = state.segments.iter().position(|it| !it.is_compacted && it.size() > 0)?;
        let end = state.segments.get(at + 1).map_or(self.next(), |it| it.first);
        Some((state.segments[at].begun, state.segments[at].first..end))
    }

    /// The segments that have nothing from `until` on. The active one is included, and closed, if it was created before `begun`.
    pub fn removable(&self, until: u64, begun: i64) -> Vec<Arc<Segment>> {
        let mut state = self.state.lock();
        let mut count = state.segments.partition_point(|it| it.first <= until).saturating_sub(1);
        if until >= self.next()
            && state.segments.back().is_some_and(|it| it.begun < begun && it.size() > 0)
        {
            (state.open, count) = (None, state.segments.len());
        }
        state.segments.iter().take(count).cloned().collect()
    }

    /// Removes these, which are its first ones.
    pub fn remove(&self, old: &[Arc<Segment>]) -> Result<(), Error> {
        self.state.lock().segments.drain(..old.len());
        Self::unlink(old)
    }

    fn unlink(old: &[Arc<Segment>]) -> Result<(), Error> {
        old.iter().try_for_each(|it| remove_file(&it.path).map_err(Error::io("remove", &it.path)))
    }

    /// Whether enough was appended since the last [`Self::compact`] to be worth another one.
    pub fn is_worth_compacting(old: &[Arc<Segment>], is_urgent: bool) -> bool {
        let size = |is_compacted| {
            old.iter().filter(|it| it.is_compacted == is_compacted).map(|it| it.size()).sum::<u64>()
        };
        size(false) > 0 && (is_urgent || size(false) >= size(true) / 2)
    }

    /// Replaces its first segments by one with the entries that are `left` of them.
    pub fn compact(&self, old: &[Arc<Segment>], left: &[Stored]) -> Result<(), Error> {
        let (Some(oldest), false) = (old.first(), left.is_empty()) else { return self.remove(old) };
        let mut bytes = Vec::new();
        left.iter().for_each(|it| {
            frame::put(&mut bytes, it.index, it.at, std::slice::from_ref(&it.entry))
        });
        let temp = oldest.path.with_extension("new");
        super::replace(&temp, &bytes)?;
        let (path, len) = (oldest.path.clone(), (bytes.len() as u64).into());
        let compacted =
            Segment { first: oldest.first, path, len, begun: oldest.begun, is_compacted: true };
        let mut state = self.state.lock();
        fs::rename(&temp, &oldest.path).map_err(Error::io("write", &oldest.path))?;
        state.segments.drain(..old.len());
        state.segments.push_front(Arc::new(compacted));
        drop(state);
        // IMPORTANT: the rename is synced first. Otherwise a power failure could leave neither the old segments nor the new one.
        self.files.sync().map_err(Error::io("write", self.files.dir()))?;
        Self::unlink(&old[1..])
    }
}

impl Segment {
    fn new(first: u64, path: PathBuf, len: u64, begun: i64) -> Arc<Self> {
        Arc::new(Self { first, path, len: len.into(), begun, is_compacted: false })
    }

    pub fn size(&self) -> u64 {
        self.len.load(Ordering::Acquire)
    }
}

/// How many leading entries it takes to fill `bytes`.
fn count_to_fill(entries: &[Entry], bytes: usize) -> usize {
    let mut size = 0;
    let fits = |entry: &&Entry| {
        size += entry.size();
        size - entry.size() < bytes
    };
    entries.iter().take_while(fits).count()
}
