//! The commit thread, which writes the queued records to the journal (the write-ahead log).
//!
//! Each round is a *group commit*: one write for everything that has queued up. The records then
//! survive the process, and readers see them. An fdatasync follows if a thread waits for it, or else
//! at the store's sync interval. Only that *acknowledges* the records' numbers (seqs), and releases
//! the writers that wait for them. Between rounds the thread removes journal segments whose records
//! are all in data files.
//!
//! The thread also writes the catalog, which names the topics and series that records refer to.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use tidewire_log::sync;
use tidewire_text::duration::Backoff;

use super::bypass::{self, FloodWatch, batch_interval, full_batch_bytes};
use super::shared::Shared;
use super::state::EngineState;
use crate::base::{JOURNAL, Refusal, StoreOptions, activity};
use crate::catalog;
use crate::files::{self, LogFile};
use crate::journal::queue::{CommitBatch, MARK, SpareBuffer};
use crate::journal::segment::HEADER;
use crate::journal::write::JournalWriter;
use crate::recovery::RecoveredJournal;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// An idle store gets empty commits at growing intervals. They shrink the buffers and remove
/// obsolete segments, and write nothing.
const IDLE_BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(500), max: Duration::from_secs(30) };

/// The open segment is removed only from this size on, since the next commit has to create another.
const MIN_RETIRED_BYTES: u64 = 64 << 10;

/// A batch keeps growing while the previous one is synced, so its buffer keeps room for this many
/// times `commit_bytes`.
const BUFFER_GROWTH_FACTOR: usize = 4;

pub struct Committer {
    shared: Arc<Shared>,
    journal: JournalWriter,
    /// Segments in which recovery found damage. They are renamed instead of removed.
    damaged_segments: Vec<PathBuf>,
    /// The catalog file, once it has been opened for appending.
    catalog: Option<Box<dyn LogFile>>,
    /// How many empty commits have followed each other with nothing else happening.
    idle_rounds: u32,
    spare: SpareBuffer,
    flood: FloodWatch,
    /// The last seq in the journal on disk. Right after opening, `acknowledged` is higher: it is at
    /// the end of a reservation.
    durable_seq: u64,
    /// The last seq in the journal, synced or not.
    written_seq: u64,
    /// When the journal has to be synced, if it has unsynced records.
    sync_due: Option<Instant>,
    /// The catalog on disk is damaged, or unknown after a failed write, so it has to be rewritten.
    rewrite_catalog: bool,
}

/// The input of one group commit.
struct GroupCommit {
    batch: CommitBatch,
    /// The last seq that was assigned. The commit acknowledges it.
    last_seq: u64,
    catalog_records: Vec<u8>,
    /// The last request for a topic registration that this commit completes.
    last_registration: u64,
    closing: bool,
    /// Whether the journal has to be synced.
    must_sync: bool,
    /// Whether the samples are to be flushed instead of journalled.
    bypasses: bool,
}

impl Committer {
    pub fn new(shared: Arc<Shared>, recovered: RecoveredJournal) -> Self {
        let RecoveredJournal {
            segments,
            damaged: damaged_segments,
            last_seq: durable_seq,
            rewrite_catalog,
        } = recovered;
        let StoreOptions { files, fsync, segment_bytes, .. } = shared.options.clone();
        let dir = shared.dir.join(JOURNAL);
        let journal = JournalWriter::new(files, dir, fsync, segment_bytes, segments);
        let flood = FloodWatch::new(&shared.state.lock().journal, Instant::now());
        Self {
            shared,
            journal,
            damaged_segments,
            catalog: None,
            idle_rounds: 0,
            spare: SpareBuffer::default(),
            flood,
            durable_seq,
            written_seq: durable_seq,
            sync_due: None,
            rewrite_catalog,
        }
    }

    pub fn run(mut self) {
        loop {
            let mut group = self.next_commit();
            if self.shared.is_abandoned() || !self.commit(&mut group) {
                break;
            }
            self.remove_obsolete_segments();
            if group.closing && self.try_finish() {
                break;
            }

            let usual_bytes = self.shared.options.commit_bytes.saturating_mul(BUFFER_GROWTH_FACTOR);
            self.spare.put(group.batch.bytes, usual_bytes);
        }

        self.shared.state.lock().journal.worker.exit();
        self.shared.progress.notify_all();
        self.shared.wake_seal.notify_all();
    }

    /// Returns whether a closing store has nothing left to commit. If everything is in data files
    /// too, it removes the journal.
    fn try_finish(&mut self) -> bool {
        let state = self.shared.state.lock();
        let is_done = state.has_stopped_writing_files() && !state.has_uncommitted();
        let is_all_in_files = state.is_all_in_files();
        drop(state);
        if is_done
            && is_all_in_files
            && let Err(error) = self.journal.remove_all(&mut self.damaged_segments)
        {
            tracing::warn!(%error, "obsolete journal segments stay until the next opening");
        }
        is_done
    }

    /// Sleeps until a commit is due. An idle store gets an empty commit now and then.
    fn next_commit(&mut self) -> GroupCommit {
        let shared = self.shared.clone();
        let options = &shared.options;
        let mut state = shared.state.lock();
        loop {
            if shared.is_abandoned() {
                return self.take_queued(&mut state);
            }

            let now = Instant::now();
            let first_queued_at = state.journal.batch().since;
            let write_due =
                first_queued_at.map(|queued_at| queued_at + batch_interval(&shared, &state));
            let due_at = write_due.into_iter().chain(self.sync_due).min();
            let is_ready = if state.closing {
                Self::has_work_while_closing(&state)
            } else {
                state.journal.is_urgent()
                    || state.journal.batch().size() >= full_batch_bytes(options, &state)
                    || due_at.is_some_and(|due_at| due_at <= now)
                    || (write_due.is_none() && self.has_work_without_records(&state))
            };
            if is_ready {
                self.idle_rounds = 0;
                return self.take_queued(&mut state);
            }

            let until = match due_at {
                Some(due_at) if !state.closing => due_at,
                _ => now + IDLE_BACKOFF.delay(self.idle_rounds),
            };
            let timed_out = shared.wake_commit.wait_until(&mut state, until).timed_out();
            if !timed_out {
                // A flush may have made segments obsolete.
                self.idle_rounds = 0;
            } else if state.journal.is_empty() {
                self.idle_rounds = self.idle_rounds.saturating_add(1);
                self.spare.shrink_soon();
                return self.take_queued(&mut state);
            }
        }
    }

    fn has_work_without_records(&self, state: &EngineState) -> bool {
        state.topics.has_pending() || (state.journal.wants_sync() && !self.journal.is_synced())
    }

    /// While closing, the seal and flush threads finish first. Until then there may be nothing to
    /// commit.
    fn has_work_while_closing(state: &EngineState) -> bool {
        state.has_stopped_writing_files() || state.journal.is_urgent() || state.has_uncommitted()
    }

    fn take_queued(&mut self, state: &mut EngineState) -> GroupCommit {
        // The decision depends on the batch, so it precedes taking that.
        let bypasses = bypass::begin(&self.shared, state, &mut self.flood);
        let must_sync = state.journal.wants_sync()
            || state.closing
            || state.journal.sync_interval.is_zero()
            || self.sync_due.is_some_and(|due| due <= Instant::now());
        GroupCommit {
            bypasses,
            must_sync,
            batch: state.journal.take(self.spare.take()),
            last_seq: state.journal.last_seq(),
            catalog_records: state.topics.take_pending(),
            last_registration: state.journal.worker.requested(),
            closing: state.closing,
        }
    }

    /// Retries until the commit succeeds. Returns `false` if the store closes first. Meanwhile
    /// appends are refused and the batch stays in memory.
    fn commit(&mut self, group: &mut GroupCommit) -> bool {
        if group.bypasses && self.commit_by_flush(group) {
            return true;
        }

        let has_records = !group.batch.bytes.is_empty();
        group.batch.complete(self.durable_seq);
        let records = group.batch.records();
        while let Err((path, error)) = self.write(group, &records) {
            let is_closing = self.refuse_writes(path, &error);
            if is_closing || self.shared.is_abandoned() {
                return false;
            }
            std::thread::sleep(RETRY_INTERVAL);
        }

        if has_records {
            self.written_seq = group.batch.last_seq;
        }
        let is_durable = self.journal.is_synced();
        if is_durable {
            self.durable_seq = self.written_seq;
        }
        self.report_committed(group, is_durable);
        true
    }

    /// Makes writers fail until a commit succeeds. Returns whether the store is closing.
    fn refuse_writes(&self, path: PathBuf, error: &io::Error) -> bool {
        let refusal = self.refusal(path, error);
        let mut state = self.shared.state.lock();
        let is_new_outage = state.journal.worker.fail(refusal.clone());
        if is_new_outage {
            tracing::error!(error = %refusal.error(0), "journal");
        }
        let is_closing = state.closing;
        drop(state);

        self.shared.progress.notify_all();
        self.shared.wake_seal.notify_one();
        is_closing
    }

    /// Waits for the seal thread to flush the batch's samples. Returns `false` if the batch has to
    /// go to the journal after all.
    fn commit_by_flush(&mut self, group: &mut GroupCommit) -> bool {
        if self.write_catalog(&group.catalog_records).is_err() {
            self.shared.state.lock().journal.set_bypassed(false);
            return false;
        }
        group.catalog_records.clear();
        if !bypass::await_flush(&self.shared, group.last_seq) {
            return false;
        }

        self.report_committed(group, true);
        // IMPORTANT: the next segment may follow these samples only if no earlier segment exists,
        // which would seem to have lost them. It should follow them, since that is how a reader or
        // a copy with an older index notices what it lacks.
        match self.journal.remove_all(&mut self.damaged_segments) {
            Ok(()) => self.durable_seq = group.batch.last_seq,
            Err(error) => {
                tracing::warn!(%error, "an obsolete journal segment could not be removed yet")
            }
        }
        self.written_seq = self.durable_seq;
        true
    }

    /// Tells the other threads of a commit, and acknowledges it if it `is_durable`.
    fn report_committed(&mut self, group: &GroupCommit, is_durable: bool) {
        let mut state = self.shared.state.lock();
        state.journal.worker.succeed();
        state.journal.worker.complete(group.last_registration);
        state.journal.committed(&group.batch, group.last_seq);
        state.update_charge();
        if is_durable {
            self.sync_due = None;
            // Some seqs have no record: those of bulk loads.
            self.shared.acknowledged.store(group.last_seq, Ordering::Release);
        } else if self.sync_due.is_none() {
            self.sync_due = Some(sync::next_due(state.journal.sync_interval));
        }
        state.subscribers.publish(group.last_seq);
        drop(state);
        if is_durable {
            self.shared.sync_listeners.notify();
        }
        self.shared.progress.notify_all();
        self.shared.wake_seal.notify_one();
    }

    /// Writes the catalog records of `group`, and `records` to the journal. An error comes with the
    /// path of its file.
    fn write(&mut self, group: &GroupCommit, records: &[u8]) -> Result<(), (PathBuf, io::Error)> {
        // The catalog goes first: a journal record must never name a series that is not on disk.
        self.write_catalog(&group.catalog_records)
            .map_err(|error| (catalog::path(&self.shared.dir), error))?;

        let has_to_sync = group.must_sync && !self.journal.is_synced();
        if records.is_empty() && !has_to_sync {
            return Ok(());
        }

        // The commits that share a sync share a mark.
        let mark_bytes = if self.journal.is_synced() { 0 } else { MARK.min(records.len()) };
        let records = &records[mark_bytes..];

        let began = Instant::now();
        let bytes = self.journal.unsynced_bytes() + records.len();
        self.shared.activity.watch_disk(activity::Work::JournalSync, || {
            self.journal.commit(records, group.batch.first_seq, self.durable_seq, group.must_sync)
        })?;
        if self.journal.is_synced() {
            self.shared.activity.count(activity::Work::JournalSync, began, bytes as u64);
        }
        Ok(())
    }

    /// Appends records to the catalog, or replaces the whole file if it cannot be appended to.
    fn write_catalog(&mut self, records: &[u8]) -> io::Result<()> {
        if !self.rewrite_catalog {
            if records.is_empty() || self.append_to_catalog(records).is_ok() {
                return Ok(());
            }
            self.catalog = None;
            self.rewrite_catalog = true;
        }

        // The catalog in memory already includes `records`.
        let image = self.shared.state.lock().topics.catalog().image();
        debug_assert!(image.len() >= HEADER);
        files::replace(&*self.shared.options.files, &catalog::path(&self.shared.dir), &image)?;
        self.rewrite_catalog = false;
        Ok(())
    }

    fn append_to_catalog(&mut self, records: &[u8]) -> io::Result<()> {
        let Shared { dir, options, .. } = &*self.shared;
        let file = match &mut self.catalog {
            Some(file) => file,
            None => self.catalog.insert(options.files.open(&catalog::path(dir))?),
        };
        file.append(records)?;
        if options.fsync { file.sync() } else { Ok(()) }
    }

    fn refusal(&self, path: PathBuf, error: &io::Error) -> Refusal {
        let is_disk_full = matches!(
            error.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge
        );
        if !is_disk_full {
            return Refusal::Failing { path, what: error.to_string() };
        }
        let free = self.shared.options.files.free_bytes(&self.shared.dir).unwrap_or(0);
        Refusal::Full { path, free }
    }

    /// Removes segments whose records are all in files.
    fn remove_obsolete_segments(&mut self) {
        let below = self.shared.sealed_below.load(Ordering::Acquire);
        if let Err(error) = self.journal.remove_before(below, &mut self.damaged_segments) {
            tracing::warn!(%error, "an obsolete journal segment could not be removed yet");
        }

        if self.journal.open_bytes() < MIN_RETIRED_BYTES {
            return;
        }
        let state = self.shared.state.lock();
        let idle = state.journal.is_empty() && state.is_all_in_files();
        drop(state);
        if idle && let Err(error) = self.journal.remove_all(&mut self.damaged_segments) {
            tracing::warn!(%error, "an obsolete journal segment could not be removed yet");
        }
    }
}
