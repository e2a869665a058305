//! A feed: the samples of one site's writers that share a topic, a type and a QoS, as each site on their route stores them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};
use tidewire_bus::now_ns;
use tidewire_idl::{Guid, Sample};

use super::checkpoint::{Checkpoint, WriterProgress};
use super::disk::cursor::DiskCursor;
use super::disk::segments::{DiskLog, Segment};
use super::disk::{load, save};
use super::entry::{Entry, Stored};
use super::history::History;
use super::memory::{HistoryBudget, MemoryLog};
use super::topic::{FeedMeta, FeedSource, UPLOADS, WriterList};
use super::{Cursor, Log};
use crate::Error;
use crate::forwarding::Rule;
use crate::loss::Loss;
use crate::signal::Signal;

/// How long the last segment of a log stays after all consumers have it.
const LINGER_NS: i64 = 60_000_000_000;

/// The numbers of a log on disk jump at least this far at each start.
const RESTART_GAP: u64 = 1 << 32;

/// The numbers of a log in memory begin with the time in ns, so a gap this large means a restart and not dropped samples.
const MAX_COUNTED_GAP: u64 = 100_000_000;

/// How long a feed without writers keeps its history. They may only be hidden by a restart or by discovery, and would not repeat it.
const WRITERS_ABSENCE: Duration = Duration::from_secs(600);

const CHECKPOINT_FILE: &str = "memory.json";
const WRITERS_FILE: &str = "writers.json";

/// Where a feed keeps its log.
pub enum Storage<'a> {
    Memory(Arc<HistoryBudget>),
    Disk { dir: &'a Path, segment_bytes: u64 },
}

/// What this site does with a feed.
#[derive(Clone, Debug, Default)]
pub struct Treatment {
    pub is_own: bool,
    /// Whether other sites get it from here.
    pub is_sent: bool,
    /// Whether it is of another site, and wanted at this one.
    pub is_received: bool,
    pub local_name: String,
    pub rule: Rule,
}

pub struct Feed {
    pub meta: FeedMeta,
    pub key: String,
    /// Its folder, unless the log is in memory.
    pub dir: Option<PathBuf>,
    pub is_own: bool,
    pub is_sent: bool,
    pub is_received: bool,
    /// The name of its topic on this site's bus.
    pub local_name: String,
    pub rule: Rule,
    pub has_key_point: bool,
    pub log: Log,
    /// Raised on each append, and when its writers change.
    pub events: Signal,
    checkpoint: Mutex<Checkpoint>,
    /// The index up to which the checkpoint is saved.
    saved_until: Mutex<u64>,
    writers: Mutex<Arc<WriterList>>,
    writers_changed: Mutex<Instant>,
    has_unsaved_writers: AtomicBool,
    /// Whether a program at this site reads its topic.
    pub has_reader: AtomicBool,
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
    pub fn open(meta: FeedMeta, treatment: Treatment, storage: Storage<'_>) -> Result<Self, Error> {
        let mut checkpoint = Checkpoint::default();
        let mut writers = WriterList::default();
        let (dir, log) = match storage {
            Storage::Memory(budget) => (None, Log::Memory(MemoryLog::new(budget))),
            Storage::Disk { dir, segment_bytes } => {
                create_folder(dir, &meta)?;
                checkpoint = load(&dir.join(CHECKPOINT_FILE))?.unwrap_or_default();
                writers = load(&dir.join(WRITERS_FILE))?.unwrap_or_default();
                let until = checkpoint.until;
                let mut found =
                    |entry: &Entry| note(&mut checkpoint, entry, &meta, treatment.is_own);
                let log = DiskLog::open(dir, segment_bytes, until, &mut found)?;
                (Some(dir.to_owned()), Log::Disk(log))
            }
        };
        if is_numbered_here(&meta, treatment.is_own) {
            // Other sites may have entries that this log has lost. Their numbers must not come again.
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
            has_reader: AtomicBool::new(false),
            demand: AtomicUsize::new(0),
            live_positions: Mutex::default(),
            thinned: AtomicU64::new(0),
            undemanded: AtomicU64::new(0),
            losses: Mutex::default(),
        })
    }

    /// Numbers samples and moves them into the log. After an error the rest stay in `samples`.
    pub fn write(&self, samples: &mut Vec<Sample>) -> Result<(), Error> {
        let checkpoint = self.checkpoint.lock();
        let numbered = (checkpoint.next..).zip(samples.drain(..));
        let mut entries: Vec<_> =
            numbered.map(|(number, sample)| Entry { number, sample }).collect();
        let outcome = self.append(checkpoint, &mut entries);
        samples.extend(entries.into_iter().map(|entry| entry.sample));
        outcome
    }

    /// Appends those entries of another site that have not come before, by any route.
    pub fn take(&self, mut entries: Vec<Entry>) -> Result<(), Error> {
        let mut checkpoint = self.checkpoint.lock();
        entries.retain(|entry| !checkpoint.numbers.has(entry.number));
        if self.meta.source == FeedSource::Memory {
            if self.has_history() {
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

    /// Counts the numbers that a log in memory has skipped. It sends in order, so they will never come.
    fn close_gaps(&self, checkpoint: &mut Checkpoint, entries: &[Entry]) {
        let mut expected = checkpoint.next;
        for entry in entries {
            let gap = entry.number.saturating_sub(expected);
            if (1..MAX_COUNTED_GAP).contains(&gap) {
                checkpoint.numbers.add(expected..entry.number);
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
        entries: &mut Vec<Entry>,
    ) -> Result<(), Error> {
        let offered = entries.len();
        let mut appended = |entry: &Entry| note(&mut checkpoint, entry, &self.meta, self.is_own);
        let outcome = self.log.append(entries, &mut appended);
        drop(checkpoint);
        if entries.len() < offered {
            self.events.raise();
        }
        outcome
    }

    /// A place for the index of the first live sample that a site has not confirmed. It counts until it is dropped.
    pub fn add_live_position(&self) -> Arc<AtomicU64> {
        let position = Arc::new(AtomicU64::new(u64::MAX));
        let mut positions = self.live_positions.lock();
        positions.retain(|known| known.strong_count() > 0);
        positions.push(Arc::downgrade(&position));
        position
    }

    /// The lowest of these positions, or `u64::MAX`.
    pub fn first_unconfirmed_live(&self) -> u64 {
        let positions = self.live_positions.lock();
        let indexes =
            positions.iter().filter_map(Weak::upgrade).map(|it| it.load(Ordering::Relaxed));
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
        self.write(&mut history.filter(|sample| sample.info.writer == *writer).collect())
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

    /// Whether it has had no writers for long, or does not tell of them.
    pub fn is_abandoned(&self) -> bool {
        !self.meta.lists_writers
            || !self.has_writers() && self.writers_changed.lock().elapsed() > WRITERS_ABSENCE
    }

    pub fn save_writers(&self) -> Result<(), Error> {
        let Some(dir) = &self.dir else { return Ok(()) };
        if !self.has_unsaved_writers.swap(false, Ordering::AcqRel) {
            return Ok(());
        }
        let saved = save(&dir.join(WRITERS_FILE), &*self.writers());
        saved.inspect_err(|_| self.has_unsaved_writers.store(true, Ordering::Release))
    }

    /// Whether its writers keep samples for late joiners.
    pub fn has_history(&self) -> bool {
        self.meta.topic.depth().is_some()
    }

    pub fn is_reliable(&self) -> bool {
        self.meta.topic.qos.reliability.is_reliable()
    }

    pub fn is_upload(&self) -> bool {
        self.meta.topic.name == UPLOADS
    }

    /// Whether its origin site or this one lets it cross only on demand.
    pub fn is_on_demand(&self) -> bool {
        self.meta.on_demand || self.rule.on_demand
    }

    /// Whether the backlog is not sent. A TRANSIENT_LOCAL topic's always is.
    pub fn is_live_only(&self) -> bool {
        self.rule.live_only && !self.has_history()
    }

    /// Whether live samples wait for the backlog. In a TRANSIENT_LOCAL topic an old sample must not arrive last.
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
        let held = self.checkpoint.lock();
        let checkpoint = Checkpoint { until: self.log.next(), ..held.clone() };
        drop(held);
        // IMPORTANT: the entries first. A number that is saved without its entry would be rejected as a duplicate when it is
        // resent.
        self.log.sync()?;
        save(&dir.join(CHECKPOINT_FILE), &checkpoint)?;
        *saved_until = checkpoint.until;
        Ok(())
    }

    /// Removes the whole segments before an index. With `keeps_history` they are compacted to what late joiners get; unless it
    /// `is_urgent`, that waits until it is worth the work.
    pub fn remove_segments(
        &self,
        until: u64,
        is_urgent: bool,
        keeps_history: bool,
    ) -> Result<(), Error> {
        let Log::Disk(log) = &self.log else { return Ok(()) };
        let old = log.removable(until, if is_urgent { i64::MAX } else { now_ns() - LINGER_NS });
        let is_compacted = keeps_history && self.has_history();
        if old.is_empty() || is_compacted && !DiskLog::is_worth_compacting(&old, is_urgent) {
            return Ok(());
        }
        self.save_checkpoint(until)?;
        if is_compacted { log.compact(&old, &self.history_in(&old)?) } else { log.remove(&old) }
    }

    /// What late joiners get of the entries before an index.
    pub fn history(&self, until: u64) -> Result<Vec<Stored>, Error> {
        let mut history = History::default();
        let mut cursor = Cursor::new(0);
        while self.has_history() && cursor.index() < until.min(self.log.next()) {
            for stored in cursor.read(&self.log, until, 1 << 20)? {
                history.add(stored, &self.meta.topic);
            }
        }
        history.prune(&self.meta.topic, &self.writers());
        Ok(history.into_samples())
    }

    fn history_in(&self, segments: &[Arc<Segment>]) -> Result<Vec<Stored>, Error> {
        let mut history = History::default();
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

fn create_folder(dir: &Path, meta: &FeedMeta) -> Result<(), Error> {
    let described = dir.join("feed.json");
    if described.exists() {
        return Ok(());
    }
    fs::create_dir_all(dir).map_err(Error::io("make", dir))?;
    save(&described, meta)?;
    dir.parent().map_or(Ok(()), tidewire_log::files::sync_dir).map_err(Error::io("make", dir))
}

fn is_numbered_here(meta: &FeedMeta, is_own: bool) -> bool {
    is_own || meta.source == FeedSource::Program
}

fn note(checkpoint: &mut Checkpoint, entry: &Entry, meta: &FeedMeta, is_own: bool) {
    let after = entry.number.saturating_add(1);
    if is_numbered_here(meta, is_own) {
        checkpoint.next = checkpoint.next.max(after);
    } else {
        checkpoint.next = after;
        checkpoint.numbers.add(entry.number..after);
    }
    let may_repeat_history = meta.source == FeedSource::Memory && meta.topic.depth().is_some();
    if is_own || may_repeat_history {
        checkpoint.writers.note(&entry.sample.info);
    }
}
