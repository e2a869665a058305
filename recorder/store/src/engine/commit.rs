//! The commit thread, which writes the queued records to the journal (the write-ahead log).
//!
//! Each round is a *group commit*: one write and one fdatasync for everything that has queued up.
//! It then *acknowledges* the records' numbers (seqs), which releases the writers that wait for
//! them. Between rounds the thread removes journal segments whose records are all in data files,
//! and watches the free space.
//!
//! The thread also writes the catalog, which names the topics and series that records refer to.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::bypass::{self, FloodWatch, batch_interval, full_batch_bytes};
use super::shared::Shared;
use super::state::EngineState;
use crate::base::{JOURNAL, Refusal, StoreOptions, activity};
use crate::catalog;
use crate::files::{self, LogFile};
use crate::journal::queue::{CommitBatch, SpareBuffer};
use crate::journal::segment::HEADER;
use crate::journal::write::JournalWriter;
use crate::recovery::RecoveredJournal;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
const FREE_SPACE_INTERVAL: Duration = Duration::from_millis(500);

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
    free_space_checked_at: Option<Instant>,
    spare: SpareBuffer,
    flood: FloodWatch,
    /// The last seq in the journal on disk. Right after opening, `acknowledged` is higher: it is at
    /// the end of a reservation.
    durable_seq: u64,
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
            free_space_checked_at: None,
            spare: SpareBuffer::default(),
            flood,
            durable_seq,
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
            self.check_free_space();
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
            let due_at =
                first_queued_at.map(|queued_at| queued_at + batch_interval(&shared, &state));
            let is_ready = if state.closing {
                Self::has_work_while_closing(&state)
            } else {
                state.journal.is_urgent()
                    || state.journal.batch().size() >= full_batch_bytes(options, &state)
                    || due_at.is_some_and(|due_at| due_at <= now)
                    || (due_at.is_none() && state.topics.has_pending())
            };
            if is_ready {
                return self.take_queued(&mut state);
            }

            let until = match due_at {
                Some(due_at) if !state.closing => due_at,
                // This bounds how long a full disk or an obsolete segment goes unnoticed.
                _ => now + FREE_SPACE_INTERVAL,
            };
            let timed_out = shared.wake_commit.wait_until(&mut state, until).timed_out();
            if timed_out && state.journal.is_empty() {
                self.spare.shrink_soon();
                return self.take_queued(&mut state);
            }
        }
    }

    /// While closing, the seal and flush threads finish first. Until then there may be nothing to
    /// commit.
    fn has_work_while_closing(state: &EngineState) -> bool {
        state.has_stopped_writing_files() || state.journal.is_urgent() || state.has_uncommitted()
    }

    fn take_queued(&mut self, state: &mut EngineState) -> GroupCommit {
        // The decision depends on the batch, so it precedes taking that.
        let bypasses = bypass::begin(&self.shared, state, &mut self.flood);
        GroupCommit {
            bypasses,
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
            self.durable_seq = group.batch.last_seq;
        }
        self.acknowledge(group);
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

        self.acknowledge(group);
        // IMPORTANT: the next segment may follow these samples only if no earlier segment exists,
        // which would seem to have lost them. It should follow them, since that is how a reader or
        // a copy with an older index notices what it lacks.
        match self.journal.remove_all_durably(&mut self.damaged_segments) {
            Ok(()) => self.durable_seq = group.batch.last_seq,
            Err(error) => {
                tracing::warn!(%error, "an obsolete journal segment could not be removed yet")
            }
        }
        true
    }

    fn acknowledge(&self, group: &GroupCommit) {
        let mut state = self.shared.state.lock();
        state.journal.worker.succeed();
        state.journal.worker.complete(group.last_registration);
        state.journal.committed(&group.batch);
        state.update_charge();
        // Some seqs have no record: those of bulk loads.
        self.shared.acknowledged.store(group.last_seq, Ordering::Release);
        state.subscribers.publish(group.last_seq);
        drop(state);
        self.shared.progress.notify_all();
        self.shared.wake_seal.notify_one();
    }

    /// Writes the catalog records of `group`, and `records` to the journal. An error comes with the
    /// path of its file.
    fn write(&mut self, group: &GroupCommit, records: &[u8]) -> Result<(), (PathBuf, io::Error)> {
        // The catalog goes first: a journal record must never name a series that is not on disk.
        self.write_catalog(&group.catalog_records)
            .map_err(|error| (catalog::path(&self.shared.dir), error))?;

        if !records.is_empty() {
            let began = Instant::now();
            self.journal.commit(records, group.batch.first_seq, self.durable_seq)?;
            self.shared.activity.count(activity::Work::JournalSync, began, records.len() as u64);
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

    /// Refuses writes before the disk is really full, so that the index and compaction still have
    /// space.
    fn check_free_space(&mut self) {
        let shared = self.shared.clone();
        let reserve = shared.options.min_free_bytes;
        let is_due = self
            .free_space_checked_at
            .is_none_or(|checked_at| checked_at.elapsed() >= FREE_SPACE_INTERVAL);
        if reserve == 0 || !is_due {
            return;
        }
        self.free_space_checked_at = Some(Instant::now());
        // A file system that does not report its free space is no reason to stop recording.
        let Ok(free) = shared.options.files.free_bytes(&shared.dir) else { return };

        let mut state = shared.state.lock();
        if free < reserve {
            let refusal = Refusal::Full { path: shared.dir.clone(), free };
            let had_space = state.journal.set_low_space(Some(refusal)).is_none();
            if had_space {
                tracing::error!(free, reserve, dir = %shared.dir.display(), "disk is full");
            }
        } else {
            state.journal.set_low_space(None);
        }
        drop(state);
        shared.progress.notify_all();
    }
}
