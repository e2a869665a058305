//! A feed's log on disk: entries in the order of their arrival, each with an index from 0.
//!
//! The log is a row of *segments*, which are files named by their first index. Entries are appended
//! in checksummed *frames* to the last one, the *active* segment. Space is freed at the front, by
//! whole segments: they are removed, or *compacted* into one that has only what late joiners get.
//!
//! An append reaches the file at once, and becomes durable with the next [`DiskLog::sync`], or as a
//! copy in the `journal` that all feeds share.

use std::collections::VecDeque;
use std::fs::{self, File, remove_file};
use std::io::ErrorKind;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_bus::now_ns;
use tidewire_log::Segments;
use tidewire_log::sync::SyncTimer;

use super::cursor::DiskCursor;
use super::frame::{self, Compressor};
use super::journal::FrameCopy;
use super::tail::Tail;
use crate::Error;
use crate::log::entry::{self, LogEntry, StoredEntry};

/// Frames are compressed once this much waits for a sync, which then comes ten times a second. At
/// such rates the disk is the bottleneck, and at lower ones compression would only add latency.
const BUSY_BYTES: usize = 4 << 20;

/// Approximate bytes of entries in one frame.
const FRAME_BYTES: usize = 64 << 10;

/// A log is *quiet* if at most this much is appended between two syncs. Writing that twice wears the
/// device less than a sync of its own.
const MAX_QUIET_BYTES: usize = 24 << 10;

/// One file. It has the indexes from its first to the first of the next segment.
#[derive(Debug)]
pub struct Segment {
    pub first: u64,
    pub path: PathBuf,
    /// Bytes that can be read.
    pub len: AtomicU64,
    /// When it was created, in ns since 1970.
    pub begun: i64,
    /// Whether [`DiskLog::compact`] has written the segment in this run of the bridge.
    is_compacted: bool,
}

/// Where a log ends at one moment.
pub struct LogEnd {
    /// The index of the next entry.
    pub index: u64,
    /// The segment that the next entry goes to, unless it begins a new one.
    pub last_segment: Option<Arc<Segment>>,
    /// The size of that segment.
    pub offset: u64,
}

/// The age and the contents of a segment that could be evicted.
pub struct SegmentSpan {
    /// When the segment was created, in ns since 1970.
    pub begun: i64,
    pub indexes: Range<u64>,
}

pub struct DiskLog {
    files: Segments,
    /// A new segment begins when the active one has reached this size.
    segment_bytes: u64,
    timer: Arc<SyncTimer>,
    /// The index of the next entry.
    next: AtomicU64,
    /// The index of the first entry that may not be on disk.
    synced: AtomicU64,
    state: Mutex<DiskLogState>,
    /// The last frames, for cursors that keep up. They have a lock of their own, since `state` is
    /// locked during a write.
    tail: Mutex<Tail>,
    /// Why a sync has failed, if one ever has.
    failure: Mutex<Option<ErrorKind>>,
}

#[derive(Default)]
struct DiskLogState {
    segments: VecDeque<Arc<Segment>>,
    /// The file of the last segment, while it is appended to.
    active_file: Option<Arc<File>>,
    /// The files that were appended to since the last sync.
    unsynced: Vec<Arc<File>>,
    /// Whether the next sync has to include the folder.
    has_new_files: bool,
    /// What was appended since the last sync or copy.
    pending: PendingFrames,
    /// The bytes of the entries that were appended since the last sync.
    bytes_since_sync: usize,
    /// The same for the interval between the last two syncs.
    bytes_of_last_sync: usize,
    compressor: Compressor,
}

#[derive(Default)]
enum PendingFrames {
    #[default]
    None,
    /// They are few enough for the journal.
    Copied(FrameCopy),
    /// They are too many for it, or their file is new.
    NeedOwnSync,
}

impl DiskLogState {
    /// Notes frames that were appended at the end of `segment`, whose entries end before `until`.
    fn add_pending(&mut self, segment: &Segment, frames: &[u8], until: u64) {
        if self.has_new_files || self.bytes_since_sync > MAX_QUIET_BYTES {
            self.pending = PendingFrames::NeedOwnSync;
        } else if matches!(self.pending, PendingFrames::None) {
            let copy = FrameCopy {
                segment: segment.first,
                offset: segment.size(),
                ..FrameCopy::default()
            };
            self.pending = PendingFrames::Copied(copy);
        }
        if let PendingFrames::Copied(copy) = &mut self.pending {
            copy.frames.extend_from_slice(frames);
            copy.until = until;
        }
    }

    /// Encodes entries as frames, which are compressed while the log is busy.
    fn encode(&mut self, entries: &[LogEntry], first_index: u64, now: i64) -> Vec<u8> {
        let is_busy = self.bytes_since_sync > BUSY_BYTES || self.bytes_of_last_sync > BUSY_BYTES;
        let plain_bytes = entry::capacity_for(entries);
        self.bytes_since_sync += plain_bytes;

        let mut frames = Vec::with_capacity(if is_busy { 0 } else { plain_bytes });
        let mut done = 0;
        while done < entries.len() {
            let count = count_to_fill(&entries[done..], FRAME_BYTES);
            let index = first_index + done as u64;
            let frame_entries = &entries[done..done + count];
            if is_busy {
                self.compressor.put(&mut frames, index, now, frame_entries);
            } else {
                frame::put(&mut frames, index, now, frame_entries);
            }
            done += count;
        }
        frames
    }

    /// The position in `segments` of the one that has an index, or 0 if the index is before all.
    fn position_of_index(&self, index: u64) -> usize {
        self.segments.partition_point(|segment| segment.first <= index).saturating_sub(1)
    }

    /// The position in `segments` after a segment, or 0 if that has been removed.
    fn position_after(&self, segment: &Segment) -> usize {
        let position = self.segments.partition_point(|other| other.first < segment.first);
        // A removed segment may have been compacted into another with the same first index.
        match self.segments.get(position) {
            Some(found) if std::ptr::eq(segment, &**found) => position + 1,
            _ => 0,
        }
    }
}

impl DiskLog {
    /// Opens a log whose entries before the index `checkpoint` are known to have been on disk.
    /// `on_recovered` gets all entries from that index's segment on.
    pub fn open(
        dir: &Path,
        segment_bytes: u64,
        timer: Arc<SyncTimer>,
        checkpoint: u64,
        on_recovered: &mut dyn FnMut(&LogEntry),
    ) -> Result<Self, Error> {
        let files = segment_files(dir);
        let mut found = Vec::new();
        for (first, path) in files.list().map_err(Error::io("list", dir))? {
            let metadata = path.metadata().map_err(Error::io("read", &path))?;
            // The time of the last write stands in for that of the creation.
            let begun = metadata.mtime().saturating_mul(1_000_000_000);
            found.push(Segment::new(first, path, metadata.len(), begun));
        }
        let next = recover(&found, checkpoint, on_recovered)?;

        let mut state = DiskLogState { has_new_files: true, ..DiskLogState::default() };
        for segment in found {
            // An empty segment would collide with the next one of its name.
            let is_removed = segment.size() == 0 && remove_file(&segment.path).is_ok();
            if !is_removed {
                state.segments.push_back(segment);
            }
        }

        Ok(Self {
            files,
            segment_bytes,
            timer,
            next: next.into(),
            synced: next.into(),
            failure: Mutex::default(),
            state: state.into(),
            tail: Mutex::default(),
        })
    }

    pub fn next_index(&self) -> u64 {
        self.next.load(Ordering::Acquire)
    }

    pub fn first_unsynced(&self) -> u64 {
        self.synced.load(Ordering::Acquire)
    }

    /// The indexes that it still has.
    pub fn indexes(&self) -> Range<u64> {
        let state = self.state.lock();
        let end = self.next_index();
        let start = state.segments.front().map_or(end, |segment| segment.first);
        start..end
    }

    pub fn size(&self) -> u64 {
        self.state.lock().segments.iter().map(|segment| segment.size()).sum()
    }

    /// Appends as many leading entries as fill a segment, and returns their number; or none on an
    /// error. They survive this process at once, and a power failure after [`Self::sync`].
    pub fn append(&self, entries: &[LogEntry]) -> Result<usize, Error> {
        let mut state = self.state.lock();
        let next = self.next_index();
        let now = now_ns();
        let (segment, file) = self.active_segment(&mut state, now)?;

        // Space is freed by whole segments, so a burst must not make a large one.
        let space = self.segment_bytes.saturating_sub(segment.size()).max(1);
        let count = count_to_fill(entries, space.try_into().unwrap_or(usize::MAX));
        let entries = &entries[..count];
        let mut frames = state.encode(entries, next, now);
        tidewire_log::append(&file, segment.size(), &frames)
            .map_err(Error::io("write", &segment.path))?;

        state.add_pending(&segment, &frames, next + entries.len() as u64);

        // The index grows last, so that a cursor which sees it also finds the bytes.
        let written = frames.len() as u64;
        frames.shrink_to_fit();
        self.tail.lock().push(segment.clone(), segment.size(), frames.into());
        segment.len.fetch_add(written, Ordering::Release);
        self.next.store(next + entries.len() as u64, Ordering::Release);

        if !state.unsynced.last().is_some_and(|last| Arc::ptr_eq(last, &file)) {
            state.unsynced.push(file);
        }
        self.timer.note_write(entry::capacity_for(entries));
        Ok(entries.len())
    }

    /// Has the appends so far synced without waiting for the interval.
    pub fn hurry_sync(&self) {
        self.timer.hurry();
    }

    /// The segment to append to, which is created if the last one is full or closed.
    fn active_segment(
        &self,
        state: &mut DiskLogState,
        now: i64,
    ) -> Result<(Arc<Segment>, Arc<File>), Error> {
        if let Some(last) = state.segments.back()
            && last.size() < self.segment_bytes
            && let Some(file) = &state.active_file
        {
            return Ok((last.clone(), file.clone()));
        }

        let first = self.next_index();
        let path = self.files.path(first);
        let file = Arc::new(self.files.create(first, &[]).map_err(Error::io("write", &path))?);
        let segment = Segment::new(first, path, 0, now);
        state.segments.push_back(segment.clone());
        state.active_file = Some(file.clone());
        state.has_new_files = true;
        Ok((segment, file))
    }

    /// Makes all earlier appends durable, without blocking further ones.
    pub fn sync(&self) -> Result<(), Error> {
        // IMPORTANT: syncs are serialised. A caller that finds nothing to sync must not return
        // before a running sync has.
        let mut failure = self.failure.lock();

        let mut state = self.state.lock();
        let next = self.next_index();
        let files = std::mem::take(&mut state.unsynced);
        let has_new_files = std::mem::take(&mut state.has_new_files);
        self.take_pending(&mut state);
        drop(state);

        // A failure is final, since a second try may succeed without having written.
        if let Err(error) = self.sync_files(&files, has_new_files) {
            failure.get_or_insert(error.kind());
        }
        if let Some(kind) = *failure {
            return Err(Error::io("write", self.files.dir())(kind.into()));
        }
        self.confirm_synced(next);
        Ok(())
    }

    /// Does this log's part in a round of syncs. A quiet log returns its new frames, which the caller
    /// has to make durable and then [confirm](Self::confirm_synced).
    pub fn sync_or_copy(&self) -> Result<Option<FrameCopy>, Error> {
        // IMPORTANT: a copy is of use only if all before it is on disk, so a running sync ends first.
        let failure = self.failure.lock();
        let mut state = self.state.lock();
        if failure.is_some() || matches!(state.pending, PendingFrames::NeedOwnSync) {
            drop((state, failure));
            return self.sync().map(|()| None);
        }
        match self.take_pending(&mut state) {
            PendingFrames::Copied(copy) => Ok(Some(copy)),
            _ => Ok(None),
        }
    }

    /// Notes that the entries before an index survive a power failure.
    pub fn confirm_synced(&self, until: u64) {
        self.synced.fetch_max(until, Ordering::Release);
    }

    /// Ends the time between two syncs.
    fn take_pending(&self, state: &mut DiskLogState) -> PendingFrames {
        state.bytes_of_last_sync = std::mem::take(&mut state.bytes_since_sync);
        if state.bytes_of_last_sync > FRAME_BYTES {
            // Another round follows, which frees the tail if the log has calmed down.
            self.timer.note_write(0);
        } else {
            *self.tail.lock() = Tail::default();
        }
        std::mem::take(&mut state.pending)
    }

    fn sync_files(&self, files: &[Arc<File>], has_new_files: bool) -> std::io::Result<()> {
        for file in files {
            file.sync_data()?;
        }
        if has_new_files {
            self.files.sync()?;
        }
        Ok(())
    }

    /// The frames of a recent append that begins at this place. They need no checking.
    pub fn recent_frames(&self, segment: &Arc<Segment>, offset: u64) -> Option<Bytes> {
        self.tail.lock().frames_at(segment, offset)
    }

    /// Opens the segment that has an index, or else the first later one. It skips all up to and
    /// including the one that the caller has `finished`.
    pub fn open_segment(
        &self,
        index: u64,
        finished: Option<&Segment>,
    ) -> Result<Option<(Arc<Segment>, File)>, Error> {
        let state = self.state.lock();
        let first_unread = finished.map_or(0, |finished| state.position_after(finished));
        let position = state.position_of_index(index).max(first_unread);
        let Some(segment) = state.segments.get(position) else { return Ok(None) };

        // The file is opened under the lock, so that it is not removed meanwhile.
        let file = File::open(&segment.path).map_err(Error::io("read", &segment.path))?;
        Ok(Some((segment.clone(), file)))
    }

    pub fn end(&self) -> LogEnd {
        let state = self.state.lock();
        let last = state.segments.back();
        LogEnd {
            index: self.next_index(),
            last_segment: last.cloned(),
            offset: last.map_or(0, |last| last.size()),
        }
    }

    /// The first index of the last segment, or 0 if there is none.
    pub fn last_segment_start(&self) -> u64 {
        self.state.lock().segments.back().map_or(0, |last| last.first)
    }

    /// The oldest segment that is neither compacted nor empty.
    pub fn oldest_evictable(&self) -> Option<SegmentSpan> {
        let state = self.state.lock();
        let position = state
            .segments
            .iter()
            .position(|segment| !segment.is_compacted && segment.size() > 0)?;
        let segment = &state.segments[position];
        let end = state.segments.get(position + 1).map_or(self.next_index(), |next| next.first);
        Some(SegmentSpan { begun: segment.begun, indexes: segment.first..end })
    }

    /// The segments that have nothing from the index `until` on. The active one is among them only
    /// if it was created before the given time, and is then closed to further appends.
    pub fn prepare_removal(&self, until: u64, close_if_begun_before: i64) -> Vec<Arc<Segment>> {
        let mut state = self.state.lock();
        let mut count = state.position_of_index(until);
        if until >= self.next_index()
            && let Some(last) = state.segments.back()
            && last.begun < close_if_begun_before
            && last.size() > 0
        {
            state.active_file = None;
            count = state.segments.len();
        }
        state.segments.iter().take(count).cloned().collect()
    }

    /// Removes segments, which must be the first ones of the log.
    pub fn remove(&self, old: &[Arc<Segment>]) -> Result<(), Error> {
        self.state.lock().segments.drain(..old.len());
        remove_files(old)
    }

    /// Whether enough was appended since the last [`Self::compact`] to be worth another one, which
    /// rewrites all that the last one has kept.
    pub fn is_worth_compacting(old: &[Arc<Segment>], is_urgent: bool) -> bool {
        let mut compacted_bytes = 0;
        let mut new_bytes = 0;
        for segment in old {
            if segment.is_compacted {
                compacted_bytes += segment.size();
            } else {
                new_bytes += segment.size();
            }
        }
        new_bytes > 0 && (is_urgent || new_bytes >= compacted_bytes / 2)
    }

    /// Replaces the first segments of the log by one with the entries that are `kept` of them.
    pub fn compact(&self, old: &[Arc<Segment>], kept: &[StoredEntry]) -> Result<(), Error> {
        if old.is_empty() || kept.is_empty() {
            return self.remove(old);
        }
        let oldest = &old[0];

        // The indexes have gaps, so each entry gets a frame of its own.
        let mut bytes = Vec::new();
        for StoredEntry { index, appended_at, entry } in kept {
            frame::put(&mut bytes, *index, *appended_at, std::slice::from_ref(entry));
        }
        let temp = oldest.path.with_extension("new");
        super::replace(&temp, &bytes)?;
        let compacted = Segment {
            first: oldest.first,
            path: oldest.path.clone(),
            len: AtomicU64::new(bytes.len() as u64),
            begun: oldest.begun,
            is_compacted: true,
        };

        // The file is renamed under the lock, so that no cursor opens it as the old segment.
        let mut state = self.state.lock();
        fs::rename(&temp, &oldest.path).map_err(Error::io("write", &oldest.path))?;
        state.segments.drain(..old.len());
        state.segments.push_front(Arc::new(compacted));
        drop(state);

        // IMPORTANT: the rename is synced first. Otherwise a power failure could leave neither the
        // old segments nor the new one.
        self.files.sync().map_err(Error::io("write", self.files.dir()))?;
        remove_files(&old[1..])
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

/// The segments in a feed's folder.
pub fn segment_files(dir: &Path) -> Segments {
    Segments::new(dir, "log")
}

/// Reads the segments from the one with the index `checkpoint` on, and returns the index of the
/// next entry.
///
/// A torn tail is cut off. Damage stays in its file, where cursors count the entries that it costs.
fn recover(
    segments: &[Arc<Segment>],
    checkpoint: u64,
    on_recovered: &mut dyn FnMut(&LogEntry),
) -> Result<u64, Error> {
    let covered = segments.partition_point(|segment| segment.first <= checkpoint).saturating_sub(1);
    let mut next = checkpoint;
    for (position, segment) in segments.iter().enumerate().skip(covered) {
        let mut read_until = segment.first;
        let valid_bytes =
            DiskCursor::walk(segment, &mut |StoredEntry { index, entry, .. }| {
                read_until = read_until.max(index + 1);
                next = next.max(read_until);
                on_recovered(&entry);
            })?;

        let invalid_bytes = segment.size() - valid_bytes;
        if invalid_bytes > 0 {
            let path = segment.path.display();
            // Only a write that was not synced can be torn.
            let may_be_torn = position + 1 == segments.len() && read_until >= checkpoint;
            if !may_be_torn {
                tracing::warn!(%path, "its last {invalid_bytes} bytes are damaged: their entries are skipped");
                continue;
            }
            tracing::warn!(%path, "cut off {invalid_bytes} bytes of an incomplete batch");
        }
        tidewire_log::truncate(&segment.path, valid_bytes)
            .map_err(Error::io("write", &segment.path))?;
        segment.len.store(valid_bytes, Ordering::Release);
    }
    Ok(next)
}

fn remove_files(segments: &[Arc<Segment>]) -> Result<(), Error> {
    for segment in segments {
        remove_file(&segment.path).map_err(Error::io("remove", &segment.path))?;
    }
    Ok(())
}

/// How many leading entries it takes to fill `bytes`. The last of them may reach beyond that.
fn count_to_fill(entries: &[LogEntry], bytes: usize) -> usize {
    let mut size = 0;
    for (count, entry) in entries.iter().enumerate() {
        if size >= bytes {
            return count;
        }
        size += entry.size();
    }
    entries.len()
}
