//! A feed: the samples of one site's writers that share a topic, a type and a QoS.
//!
//! Each site on the feed's route has a [`Feed`] with a log of its own. The origin site gives each
//! sample a *number*, and the other sites append each number once, so a sample may be resent or
//! come by two routes. The *checkpoint* remembers the numbers of entries that are trimmed. An
//! *index*, in contrast, is a position in this site's log.
//!
//! The *history* of a TRANSIENT_LOCAL feed is what late joiners get: the last samples of each
//! writer and instance. It outlives trimming.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tidewire_bus::now_ns;
use tidewire_idl::{Guid, Sample};
use tidewire_log::sync::{SyncTimer, is_urgent_type};

use super::checkpoint::{Checkpoint, WriterProgress};
use super::disk::cursor::DiskCursor;
use super::disk::segments::{DiskLog, Segment};
use super::disk::{FEED_FILE, load, save};
use super::entry::{LogEntry, StoredEntry};
use super::history::FeedHistory;
use super::memory::{HistoryBudget, MemoryLog};
use super::topic::{FeedMeta, FeedSource, UPLOADS, WriterList};
use super::{Cursor, Log};
use crate::Error;
use crate::forwarding::TopicRule;
use crate::loss::Loss;
use crate::signal::{Listeners, Signal};

/// How long the last segment of a log stays after all consumers have it. Replacing it takes several
/// syncs for each feed.
const LINGER_NS: i64 = 3_600_000_000_000;

/// The numbers of a log on disk jump at least this far at each start.
const RESTART_GAP: u64 = 1 << 32;

/// The numbers of a log in memory begin with the time in ns, so a gap this large means a restart
/// and not dropped samples.
const MAX_COUNTED_GAP: u64 = 100_000_000;

/// How long a feed without writers keeps its history. They may only be hidden by a restart or by
/// discovery, and would not repeat it.
const WRITERS_ABSENCE: Duration = Duration::from_secs(600);

/// The history is collected from the log in reads of this size.
const HISTORY_READ_BYTES: usize = 1 << 20;

const CHECKPOINT_FILE: &str = "memory.json";
const WRITERS_FILE: &str = "writers.json";

/// Where a feed keeps its log.
pub enum FeedStorage<'a> {
    Memory(Arc<HistoryBudget>),
    Disk { dir: &'a Path, segment_bytes: u64, timer: Arc<SyncTimer> },
}

/// What this site does with a feed.
#[derive(Clone, Debug, Default)]
pub struct FeedTreatment {
    /// Whether the feed's writers are at this site.
    pub is_own: bool,
    /// Whether other sites get it from here.
    pub is_sent: bool,
    /// Whether it is of another site, and wanted at this one.
    pub is_received: bool,
    /// The name of the feed's topic on this site's bus.
    pub local_name: String,
    pub rule: TopicRule,
}

/// One site's copy of a feed. The threads that append to it, read it and trim it all share it.
pub struct Feed {
    pub meta: FeedMeta,
    /// Identifies the feed in maps and files, and names its folder.
    pub key: String,
    /// The feed's folder, unless the log is in memory.
    pub dir: Option<PathBuf>,

    // These five are the feed's `FeedTreatment`.
    pub is_own: bool,
    pub is_sent: bool,
    pub is_received: bool,
    pub local_name: String,
    pub rule: TopicRule,

    /// Whether the key of the topic's type names the collection point.
    pub has_key_point: bool,
    pub log: Log,
    /// Raised on each append, and when its writers change.
    pub events: Signal,
    /// This lock is held during each append, so that the checkpoint always matches the log.
    checkpoint: Mutex<Checkpoint>,
    /// The index up to which the checkpoint is saved.
    saved_until: Mutex<u64>,

    /// The writers that are alive at the origin site.
    writers: Mutex<Arc<WriterList>>,
    writers_changed: Mutex<Instant>,
    has_unsaved_writers: AtomicBool,

    /// The senders that have a track for it.
    pub senders: Listeners,
    /// Whether a program at this site reads its topic.
    pub has_reader: AtomicBool,
    /// Whether the bridge's recording reads it, which waits for each sync.
    pub is_recorded: AtomicBool,
    /// How many connected sites want it now.
    pub demand: AtomicUsize,
    /// For each connected site, the index of the first live sample that it has not confirmed.
    live_positions: Mutex<Vec<Weak<AtomicU64>>>,

    /// Samples that the rate limit replaced by later ones.
    pub thinned: AtomicU64,
    /// Samples that were left out because a site had no reader.
    pub undemanded: AtomicU64,
    /// Samples that some consumer will never get.
    pub losses: Mutex<BTreeMap<Loss, u64>>,
}

impl Feed {
    /// Opens or creates a feed.
    pub fn open(
        meta: FeedMeta,
        treatment: FeedTreatment,
        storage: FeedStorage<'_>,
    ) -> Result<Self, Error> {
        let mut checkpoint = Checkpoint::default();
        let mut writers = WriterList::default();
        let (dir, log) = match storage {
            FeedStorage::Memory(budget) => (None, Log::Memory(MemoryLog::new(budget))),
            FeedStorage::Disk { dir, segment_bytes, timer } => {
                create_folder(dir, &meta)?;
                checkpoint = load(&dir.join(CHECKPOINT_FILE))?.unwrap_or_default();
                writers = load(&dir.join(WRITERS_FILE))?.unwrap_or_default();
                let until = checkpoint.until;
                let mut on_recovered = |entry: &LogEntry| {
                    add_to_checkpoint(&mut checkpoint, entry, &meta, treatment.is_own)
                };
                let log = DiskLog::open(dir, segment_bytes, timer, until, &mut on_recovered)?;
                (Some(dir.to_owned()), Log::Disk(log))
            }
        };

        if is_numbered_here(&meta, treatment.is_own) {
            // Other sites may have entries that this log has lost. Their numbers must not come
            // again.
            checkpoint.next = (checkpoint.next + RESTART_GAP).max(now_ns().unsigned_abs());
        }

        Ok(Self {
            key: meta.key(),
            has_key_point: meta.topic.has_key_point(),
            meta,
            dir,
            is_own: treatment.is_own,
            is_sent: treatment.is_sent,
            is_received: treatment.is_received,
            local_name: treatment.local_name,
            rule: treatment.rule,
            log,
            events: Signal::default(),
            saved_until: Mutex::new(checkpoint.until),
            checkpoint: Mutex::new(checkpoint),
            writers: Mutex::new(Arc::new(writers)),
            writers_changed: Mutex::new(Instant::now()),
            has_unsaved_writers: AtomicBool::new(false),
            senders: Listeners::default(),
            has_reader: AtomicBool::new(false),
            is_recorded: AtomicBool::new(false),
            demand: AtomicUsize::new(0),
            live_positions: Mutex::default(),
            thinned: AtomicU64::new(0),
            undemanded: AtomicU64::new(0),
            losses: Mutex::default(),
        })
    }

    /// Numbers new samples and moves them into the log. After an error the rest stay in `samples`.
    pub fn append_new(&self, samples: &mut Vec<Sample>) -> Result<(), Error> {
        let checkpoint = self.checkpoint.lock();
        let numbered = (checkpoint.next..).zip(samples.drain(..));
        let mut entries: Vec<_> =
            numbered.map(|(number, sample)| LogEntry { number, sample }).collect();

        let outcome = self.append(checkpoint, &mut entries);
        samples.extend(entries.into_iter().map(|entry| entry.sample));
        outcome
    }

    /// Appends those entries of another site that have not come before, by any route.
    pub fn append_received(&self, mut entries: Vec<LogEntry>) -> Result<(), Error> {
        let mut checkpoint = self.checkpoint.lock();
        entries.retain(|entry| !checkpoint.numbers.contains(entry.number));
        if self.meta.source == FeedSource::Memory {
            if self.has_history() {
                // After a restart, that site sends its writers' history again under new numbers.
                entries.retain(|entry| {
                    let info = &entry.sample.info;
                    !checkpoint.writers.get(&info.writer).is_some_and(|known| known.is_past(info))
                });
            } else {
                self.close_gaps(&mut checkpoint, &entries);
            }
        }
        self.append(checkpoint, &mut entries)
    }

    /// Counts the numbers that the origin's log in memory has skipped. It sends in order, so they
    /// will never come.
    fn close_gaps(&self, checkpoint: &mut Checkpoint, entries: &[LogEntry]) {
        let mut expected = checkpoint.next;
        for entry in entries {
            let gap = entry.number.saturating_sub(expected);
            if (1..MAX_COUNTED_GAP).contains(&gap) {
                checkpoint.numbers.add(expected..entry.number);

                // A feed on demand skips samples on purpose while there is no reader.
                if !self.is_on_demand() {
                    self.count_dropped(gap, Loss::NeverSent);
                }
            }
            expected = entry.number.saturating_add(1);
        }
    }

    /// Moves entries into the log. After an error the rest stay in `entries`.
    fn append(
        &self,
        mut checkpoint: MutexGuard<'_, Checkpoint>,
        entries: &mut Vec<LogEntry>,
    ) -> Result<(), Error> {
        let offered = entries.len();
        let mut on_appended =
            |entry: &LogEntry| add_to_checkpoint(&mut checkpoint, entry, &self.meta, self.is_own);
        let outcome = self.log.append(entries, &mut on_appended);
        drop(checkpoint);
        if entries.len() < offered {
            self.events.raise();
            if let Log::Disk(log) = &self.log
                && self.is_sync_urgent()
            {
                log.hurry_sync();
            }
        }
        outcome
    }

    /// Whether its samples report a fault, or their site waits until they are on disk here: it has
    /// little room for them in memory, or sends only a few chunks of an upload at a time.
    fn is_sync_urgent(&self) -> bool {
        let is_awaited =
            !self.is_own && (self.meta.source == FeedSource::Memory || self.is_upload());
        let is_recorded = self.is_recorded.load(Ordering::Relaxed);
        is_awaited || is_recorded || is_urgent_type(&self.meta.topic.type_name)
    }

    /// Registers a cell in which a link keeps the index of the first live sample that its site has
    /// not confirmed. The cell counts until it is dropped. A sample is live unless it belongs to
    /// the backlog of an outage.
    pub fn add_live_position(&self) -> Arc<AtomicU64> {
        let position = Arc::new(AtomicU64::new(u64::MAX));
        let mut positions = self.live_positions.lock();
        positions.retain(|known| known.strong_count() > 0);
        positions.push(Arc::downgrade(&position));
        position
    }

    /// The first live sample that any connected site has not confirmed, or `u64::MAX`.
    pub fn first_unconfirmed_live(&self) -> u64 {
        let positions = self.live_positions.lock();
        let indexes = positions
            .iter()
            .filter_map(Weak::upgrade)
            .map(|position| position.load(Ordering::Relaxed));
        indexes.min().unwrap_or(u64::MAX)
    }

    /// How far a local writer's samples have come into this feed.
    pub fn progress_of(&self, writer: &Guid) -> Option<WriterProgress> {
        self.checkpoint.lock().writers.get(writer)
    }

    /// Takes over the history of a writer that was in another feed until now.
    pub fn inherit(&self, former: &Self, writer: &Guid) -> Result<(), Error> {
        if !self.has_history() {
            return Ok(());
        }
        let history = former.history(u64::MAX)?.into_iter().map(|stored| stored.entry.sample);
        let mut samples = history.filter(|sample| sample.info.writer == *writer).collect();
        self.append_new(&mut samples)
    }

    pub fn writers(&self) -> Arc<WriterList> {
        self.writers.lock().clone()
    }

    pub fn set_writers(&self, writers: Arc<WriterList>) {
        *self.writers_changed.lock() = Instant::now();
        *self.writers.lock() = writers;
        self.has_unsaved_writers.store(true, Ordering::Release);
        self.events.raise();
    }

    pub fn has_writers(&self) -> bool {
        !self.writers.lock().writers.is_empty()
    }

    /// Whether the feed has had no writers for long, or its origin does not list them.
    pub fn is_abandoned(&self) -> bool {
        !self.meta.lists_writers
            || (!self.has_writers() && self.writers_changed.lock().elapsed() > WRITERS_ABSENCE)
    }

    /// Saves the list of writers if it has changed. After an error the next call tries again.
    pub fn save_writers(&self) -> Result<(), Error> {
        let Some(dir) = &self.dir else { return Ok(()) };
        if !self.has_unsaved_writers.swap(false, Ordering::AcqRel) {
            return Ok(());
        }
        let saved = save(&dir.join(WRITERS_FILE), &*self.writers());
        if saved.is_err() {
            self.has_unsaved_writers.store(true, Ordering::Release);
        }
        saved
    }

    /// Whether its writers keep samples for late joiners.
    pub fn has_history(&self) -> bool {
        self.meta.topic.depth().is_some()
    }

    pub fn is_reliable(&self) -> bool {
        self.meta.topic.qos.reliability.is_reliable()
    }

    /// Whether the feed carries chunks of snapshots, which appear on no bus.
    pub fn is_upload(&self) -> bool {
        self.meta.topic.name == UPLOADS
    }

    /// Whether its origin site or this one lets it cross only on demand.
    pub fn is_on_demand(&self) -> bool {
        self.meta.on_demand || self.rule.on_demand
    }

    /// Whether the backlog of an outage is dropped. That of a TRANSIENT_LOCAL topic is always sent.
    pub fn is_live_only(&self) -> bool {
        self.rule.live_only && !self.has_history()
    }

    /// Whether live samples wait for the backlog. In a TRANSIENT_LOCAL topic an old sample must not
    /// arrive last.
    pub fn is_in_order(&self) -> bool {
        self.meta.in_order || self.has_history()
    }

    /// Counts samples that some consumer will never get, and logs the first loss for each reason.
    pub fn count_dropped(&self, samples: u64, loss: Loss) {
        if samples == 0 {
            return;
        }
        let mut losses = self.losses.lock();
        if !losses.contains_key(&loss) {
            tracing::warn!(
                "samples of topic {:?} of site {:?} are dropped, {samples} so far: {}; further ones are only counted",
                self.meta.topic.name,
                self.meta.origin(),
                loss.why(),
            );
        }
        *losses.entry(loss).or_default() += samples;
    }

    /// Saves a checkpoint, unless the last one covers the entries before this index.
    pub fn save_checkpoint(&self, until: u64) -> Result<(), Error> {
        let Some(dir) = &self.dir else { return Ok(()) };
        let mut saved_until = self.saved_until.lock();
        if *saved_until >= until {
            return Ok(());
        }

        let current = self.checkpoint.lock();
        let checkpoint = Checkpoint { until: self.log.next_index(), ..current.clone() };
        drop(current);

        // IMPORTANT: the entries first. A number that is saved without its entry would be rejected
        // as a duplicate when it is resent.
        self.log.sync()?;
        save(&dir.join(CHECKPOINT_FILE), &checkpoint)?;
        *saved_until = checkpoint.until;
        Ok(())
    }

    /// Removes the whole segments before an index. With `keeps_history` they are compacted to what
    /// late joiners get; unless it `is_urgent`, that waits until it is worth the work.
    pub fn remove_segments(
        &self,
        until: u64,
        is_urgent: bool,
        keeps_history: bool,
    ) -> Result<(), Error> {
        let Log::Disk(log) = &self.log else { return Ok(()) };
        let close_if_begun_before = if is_urgent { i64::MAX } else { now_ns() - LINGER_NS };
        let segments = log.prepare_removal(until, close_if_begun_before);
        if segments.is_empty() {
            return Ok(());
        }
        let compacts = keeps_history && self.has_history();
        if compacts && !DiskLog::is_worth_compacting(&segments, is_urgent) {
            return Ok(());
        }

        // Once the segments are gone, only the checkpoint knows the numbers that were in them.
        self.save_checkpoint(until)?;
        if compacts {
            log.compact(&segments, &self.history_in(&segments)?)
        } else {
            log.remove(&segments)
        }
    }

    /// What late joiners get of the entries before an index.
    pub fn history(&self, until: u64) -> Result<Vec<StoredEntry>, Error> {
        let mut history = FeedHistory::default();
        let mut cursor = Cursor::new(0);
        while self.has_history() && cursor.index() < until.min(self.log.next_index()) {
            for stored in cursor.read(&self.log, until, HISTORY_READ_BYTES)? {
                history.add(stored, &self.meta.topic);
            }
        }
        history.prune(&self.meta.topic, &self.writers());
        Ok(history.into_samples())
    }

    /// What late joiners get of the entries in these segments.
    fn history_in(&self, segments: &[Arc<Segment>]) -> Result<Vec<StoredEntry>, Error> {
        let mut history = FeedHistory::default();
        let mut next = 0;
        for segment in segments {
            // After a crash during a compaction some entries exist twice.
            DiskCursor::walk(segment, &mut |stored| {
                if stored.index >= next {
                    next = stored.index + 1;
                    history.add(stored, &self.meta.topic);
                }
            })?;
        }
        history.prune(&self.meta.topic, &self.writers());
        Ok(history.into_samples())
    }
}

/// The index up to which the checkpoint in a feed's folder reaches.
pub fn saved_until(dir: &Path) -> Result<u64, Error> {
    let checkpoint: Option<Checkpoint> = load(&dir.join(CHECKPOINT_FILE))?;
    Ok(checkpoint.map_or(0, |checkpoint| checkpoint.until))
}

/// Durably creates a feed's folder with its description, unless that exists.
fn create_folder(dir: &Path, meta: &FeedMeta) -> Result<(), Error> {
    let meta_path = dir.join(FEED_FILE);
    if meta_path.exists() {
        return Ok(());
    }
    fs::create_dir_all(dir).map_err(Error::io("make", dir))?;
    save(&meta_path, meta)?;
    if let Some(parent) = dir.parent() {
        tidewire_log::files::sync_dir(parent).map_err(Error::io("make", dir))?;
    }
    Ok(())
}

/// A bridge numbers the samples of its own site, and those of plain zenoh programs.
fn is_numbered_here(meta: &FeedMeta, is_own: bool) -> bool {
    is_own || meta.source == FeedSource::Program
}

/// Makes the checkpoint cover an entry that is in the log.
fn add_to_checkpoint(checkpoint: &mut Checkpoint, entry: &LogEntry, meta: &FeedMeta, is_own: bool) {
    let next_number = entry.number.saturating_add(1);
    if is_numbered_here(meta, is_own) {
        checkpoint.next = checkpoint.next.max(next_number);
    } else {
        checkpoint.next = next_number;
        checkpoint.numbers.add(entry.number..next_number);
    }

    // The writers' progress is needed where a sample can come again under another number.
    let may_repeat_history = meta.source == FeedSource::Memory && meta.topic.depth().is_some();
    if is_own || may_repeat_history {
        checkpoint.writers.advance(&entry.sample.info);
    }
}
