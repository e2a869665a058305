//! The commit thread: group commits to the write-ahead log, each with one write and one fdatasync.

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
use crate::journal::queue::{Batch, SpareBuffer};
use crate::journal::segment::HEADER;
use crate::journal::write::JournalWriter;
use crate::recovery::RecoveredJournal;

const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// A smaller obsolete segment stays open.
const MIN_RETIRED_BYTES: u64 = 64 << 10;
const FREE_SPACE_INTERVAL: Duration = Duration::from_millis(500);

pub struct Committer {
    shared: Arc<Shared>,
    journal: JournalWriter,
    /// Segments in which recovery found damage. They are renamed instead of removed.
    damaged: Vec<PathBuf>,
    catalog: Option<Box<dyn LogFile>>,
    free_checked: Option<Instant>,
    spare: SpareBuffer,
    flood: FloodWatch,
    /// The last seq in the journal on disk. Right after opening, `acknowledged` is higher: it is at the end of a reservation.
    durable: u64,
    /// The catalog on disk is damaged, or unknown after a failed write, so it has to be rewritten.
    rewrite_catalog: bool,
}

/// The input of one group commit.
struct Work {
    batch: Batch,
    last_seq: u64,
    catalog: Vec<u8>,
    catalog_wanted: u64,
    closing: bool,
    /// Whether the samples are to be flushed instead of journalled.
    bypasses: bool,
}

impl Committer {
    pub fn new(shared: Arc<Shared>, recovered: RecoveredJournal) -> Self {
        let RecoveredJournal { segments, damaged, last_seq: durable, rewrite_catalog } = recovered;
        let StoreOptions { files, fsync, segment_bytes, .. } = shared.options.clone();
        let dir = shared.dir.join(JOURNAL);
        let journal = JournalWriter::new(files, dir, fsync, segment_bytes, segments);
        let flood = FloodWatch::new(&shared.state.lock().journal, Instant::now());
        Self {
            shared,
            journal,
            damaged,
            catalog: None,
            free_checked: None,
            spare: SpareBuffer::default(),
            flood,
            durable,
            rewrite_catalog,
        }
    }

    pub fn run(mut self) {
        loop {
            let mut work = self.next_work();
            if self.shared.is_abandoned() || !self.commit(&mut work) {
                break;
            }
            self.retire();
            self.check_free();
            if work.closing && self.finished() {
                break;
            }
            // Batches keep growing while the previous one is synced.
            self.spare.put(work.batch.bytes, self.shared.options.commit_bytes.saturating_mul(4));
        }
        self.shared.state.lock().journal.worker.exit();
        self.shared.progress.notify_all();
        self.shared.wake_seal.notify_all();
    }

    /// While closing: whether all is written. Removes the journal if all is in files too.
    fn finished(&mut self) -> bool {
        let state = self.shared.state.lock();
        let done = state.has_stopped_writing_files() && !state.has_uncommitted();
        let sealed = state.is_all_in_files();
        drop(state);
        if done
            && sealed
            && let Err(error) = self.journal.remove_all(&mut self.damaged)
        {
            tracing::warn!(%error, "obsolete journal segments stay until the next opening");
        }
        done
    }

    fn next_work(&mut self) -> Work {
        let shared = self.shared.clone();
        let options = &shared.options;
        let mut state = shared.state.lock();
        loop {
            if shared.is_abandoned() {
                return self.take(&mut state);
            }
            let now = Instant::now();
            let due =
                state.journal.batch().since.map(|since| since + batch_interval(&shared, &state));
            let ready = state.journal.is_urgent()
                || state.closing
                || state.journal.batch().size() >= full_batch_bytes(options, &state)
                || due.is_some_and(|due| due <= now)
                || (due.is_none() && state.topics.has_pending());
            if ready && (!state.closing || Self::closing_work(&state)) {
                return self.take(&mut state);
            }
            // The timeout bounds how long a full disk or an obsolete segment goes unnoticed.
            let until = due.filter(|_| !state.closing).unwrap_or(now + FREE_SPACE_INTERVAL);
            let timed_out = shared.wake_commit.wait_until(&mut state, until).timed_out();
            if timed_out && state.journal.is_empty() {
                self.spare.shrink_soon();
                return self.take(&mut state);
            }
        }
    }

    /// While closing, the seal and flush threads finish first. Until then there may be nothing to commit.
    fn closing_work(state: &EngineState) -> bool {
        state.has_stopped_writing_files() || state.journal.is_urgent() || state.has_uncommitted()
    }

    fn take(&mut self, state: &mut EngineState) -> Work {
        Work {
            bypasses: bypass::begin(&self.shared, state, &mut self.flood),
            batch: state.journal.take(self.spare.take()),
            last_seq: state.journal.last_seq(),
            catalog: state.topics.take_pending(),
            catalog_wanted: state.journal.worker.requested(),
            closing: state.closing,
        }
    }

    /// Retries until the commit succeeds. Returns `false` if the store closes first. Meanwhile appends are refused and the batch
    /// stays in memory.
    fn commit(&mut self, work: &mut Work) -> bool {
        if work.bypasses && self.commit_by_flush(work) {
            return true;
        }
        let durable = self.durable;
        let has_records = !work.batch.bytes.is_empty();
        work.batch.complete(durable);
        let records = work.batch.records();
        loop {
            match self.write(&work.catalog, &records, work.batch.first_seq, durable) {
                Ok(()) => {
                    if has_records {
                        self.durable = work.batch.last_seq;
                    }
                    self.acknowledge(work);
                    return true;
                }
                Err((path, error)) => {
                    let refusal = self.refusal(path, &error);
                    let mut state = self.shared.state.lock();
                    if state.journal.worker.fail(refusal.clone()) {
                        tracing::error!(error = %refusal.error(0), "journal");
                    }
                    let give_up = state.closing;
                    drop(state);
                    self.shared.progress.notify_all();
                    self.shared.wake_seal.notify_one();
                    if give_up || self.shared.is_abandoned() {
                        return false;
                    }
                    std::thread::sleep(RETRY_INTERVAL);
                }
            }
        }
    }

    /// Waits for the seal thread to flush the batch's samples. Returns `false` if the batch has to go to the journal after all.
    fn commit_by_flush(&mut self, work: &mut Work) -> bool {
        if self.write(&work.catalog, &[], 0, 0).is_err() {
            self.shared.state.lock().journal.set_bypassed(false);
            return false;
        }
        work.catalog.clear();
        if !bypass::await_flush(&self.shared, work.last_seq) {
            return false;
        }
        self.acknowledge(work);
        // IMPORTANT: the next segment may follow these samples only if no earlier segment exists, which would seem to have lost them.
        // It should follow them, since that is how a reader or a copy with an older index notices what it lacks.
        match self.journal.remove_all_durably(&mut self.damaged) {
            Ok(()) => self.durable = work.batch.last_seq,
            Err(error) => {
                tracing::warn!(%error, "an obsolete journal segment could not be removed yet")
            }
        }
        true
    }

    fn acknowledge(&self, work: &Work) {
        let mut state = self.shared.state.lock();
        state.journal.worker.succeed();
        state.journal.worker.complete(work.catalog_wanted);
        state.journal.committed(&work.batch);
        state.update_charge();
        // Some seqs have no record: those of bulk loads.
        self.shared.acknowledged.store(work.last_seq, Ordering::Release);
        state.subscribers.publish(work.last_seq);
        drop(state);
        self.shared.progress.notify_all();
        self.shared.wake_seal.notify_one();
    }

    /// The catalog goes first: a journal record must never name a series that is not on disk.
    fn write(
        &mut self,
        catalog: &[u8],
        records: &[u8],
        first_seq: u64,
        durable: u64,
    ) -> Result<(), (PathBuf, io::Error)> {
        if !catalog.is_empty() || self.rewrite_catalog {
            self.write_catalog(catalog).map_err(|e| (catalog::path(&self.shared.dir), e))?;
        }
        if !records.is_empty() {
            let began = Instant::now();
            self.journal.commit(records, first_seq, durable)?;
            self.shared.activity.count(activity::Work::JournalSync, began, records.len() as u64);
        }
        Ok(())
    }

    fn write_catalog(&mut self, records: &[u8]) -> io::Result<()> {
        let shared = self.shared.clone();
        let (files, fsync) = (&*shared.options.files, shared.options.fsync);
        let path = catalog::path(&shared.dir);
        if !self.rewrite_catalog {
            let written = match &mut self.catalog {
                Some(file) => append(&mut **file, records, fsync),
                None => files.open(&path).and_then(|file| {
                    let file = self.catalog.insert(file);
                    append(&mut **file, records, fsync)
                }),
            };
            if written.is_ok() {
                return written;
            }
            self.catalog = None;
            self.rewrite_catalog = true;
        }
        let image = shared.state.lock().topics.catalog().image();
        debug_assert!(image.len() >= HEADER);
        files::replace(files, &path, &image)?;
        self.rewrite_catalog = false;
        Ok(())
    }

    fn refusal(&self, path: PathBuf, error: &io::Error) -> Refusal {
        let full = matches!(
            error.kind(),
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded | io::ErrorKind::FileTooLarge
        );
        if !full {
            return Refusal::Failing { path, what: error.to_string() };
        }
        let free = self.shared.options.files.free_bytes(&self.shared.dir).unwrap_or(0);
        Refusal::Full { path, free }
    }

    /// Removes segments whose records are all in files.
    fn retire(&mut self) {
        let below = self.shared.sealed_below.load(Ordering::Acquire);
        if let Err(error) = self.journal.remove_before(below, &mut self.damaged) {
            tracing::warn!(%error, "an obsolete journal segment could not be removed yet");
        }
        // Remove the open segment only if it is large, since the next commit has to create another.
        if self.journal.open_bytes() < MIN_RETIRED_BYTES {
            return;
        }
        let state = self.shared.state.lock();
        let idle = state.journal.is_empty() && state.is_all_in_files();
        drop(state);
        if idle && let Err(error) = self.journal.remove_all(&mut self.damaged) {
            tracing::warn!(%error, "an obsolete journal segment could not be removed yet");
        }
    }

    /// Refuses writes before the disk is really full, so that the index and compaction still have space.
    fn check_free(&mut self) {
        let shared = self.shared.clone();
        let reserve = shared.options.min_free_bytes;
        let due = self.free_checked.is_none_or(|at| at.elapsed() >= FREE_SPACE_INTERVAL);
        if reserve == 0 || !due {
            return;
        }
        self.free_checked = Some(Instant::now());
        // A file system that does not report its free space is no reason to stop recording.
        let Ok(free) = shared.options.files.free_bytes(&shared.dir) else { return };
        let mut state = shared.state.lock();
        if free < reserve {
            let refusal = Refusal::Full { path: shared.dir.clone(), free };
            if state.journal.set_low_space(Some(refusal)).is_none() {
                tracing::error!(free, reserve, dir = %shared.dir.display(), "disk is full");
            }
        } else {
            state.journal.set_low_space(None);
        }
        drop(state);
        shared.progress.notify_all();
    }
}

fn append(file: &mut dyn LogFile, records: &[u8], fsync: bool) -> io::Result<()> {
    file.append(records)?;
    if fsync { file.sync() } else { Ok(()) }
}
