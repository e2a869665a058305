//! The seal thread, which decides when buffered samples go to files, and writes them.
//!
//! It makes a *cut*: all samples up to the current journal number (seq) are set aside. Once the
//! encoder threads have encoded the cut's blocks, it writes them to sample files and lists those in
//! the index. From then on the journal no longer needs these samples.
//!
//! Under overload the commit thread makes cuts too, instead of writing the journal: see `bypass`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::shared::Shared;
use super::state::EngineState;
use super::trickle::TrickleWatch;
use crate::base::{Refusal, StoreError, Work};
use crate::recovery::coverage::unacknowledged_marker;
use crate::samples::{EncodedCut, Sealed};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Samples are flushed after this many times `block_age`, and a trickle of them as late as rows are.
const MAX_AGE_FACTOR: u32 = 3;
const TRICKLE_AGE_FACTOR: u32 = 60;

/// The age of the buffered samples is checked four times per `block_age`, within these bounds.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// Spare buffers are freed once no sample has arrived for this long, or only a trickle.
const IDLE_INTERVAL: Duration = Duration::from_millis(500);
const TRICKLE_SAMPLES: u64 = 5_000;

/// Flushes that replace commits can be small and frequent. They wake the maintenance thread once
/// for this many bytes.
const MAINTENANCE_BYTES: u64 = 16 << 20;

pub struct Sealer {
    shared: Arc<Shared>,
    /// Bytes in the files that the maintenance thread has not been woken for.
    unannounced_bytes: u64,
    /// When the rate of samples was last checked, and the seq then.
    rate_checked_at: Instant,
    rate_checked_seq: u64,
    trickle: TrickleWatch,
}

impl Sealer {
    pub fn new(shared: Arc<Shared>) -> Self {
        let now = Instant::now();
        Self {
            shared,
            unannounced_bytes: 0,
            rate_checked_at: now,
            rate_checked_seq: 0,
            trickle: TrickleWatch::new(now),
        }
    }

    pub fn run(mut self) {
        while let Some(cut) = self.next_cut() {
            if !self.write_until_done(&cut) {
                break;
            }
            // The blocks are freed before their memory is reported as free.
            drop(cut);
            self.report_written();
        }

        self.shared.state.lock().samples.worker.exit();
        self.shared.wake_encoders.notify_all();
        self.shared.progress.notify_all();
        self.shared.wake_commit.notify_one();
    }

    /// Sleeps until a flush is due or requested, and its blocks are encoded. `None` once the store
    /// has closed.
    fn next_cut(&mut self) -> Option<EncodedCut> {
        let shared = self.shared.clone();
        let block_age = shared.options.block_age;
        let poll_interval = (block_age / 4).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
        let mut state = shared.state.lock();
        while !shared.is_abandoned() {
            if !state.samples.has_cuts() {
                let is_requested = state.samples.worker.has_requests();
                if state.closing && !is_requested && state.samples.first_seq().is_none() {
                    return None;
                }
                let is_late = self.trickle.may_flush_late(&state, block_age);
                let max_age = block_age * if is_late { TRICKLE_AGE_FACTOR } else { MAX_AGE_FACTOR };
                let is_due = state.samples.is_cut_due(shared.max_sample_bytes(), max_age);
                if state.closing || is_requested || is_due {
                    state.cut_samples();
                }
            }

            if state.samples.queued_bytes() > 0 {
                shared.wake_encoders.notify_all();
            }
            if let Some(cut) = state.samples.take_encoded_cut() {
                self.trickle.note_flush();
                return Some(cut);
            }

            self.release_spare_if_idle(&mut state);
            // Samples that come later are not due for their age before `block_age` has passed.
            let is_idle = state.samples.first_seq().is_none()
                && self.rate_checked_seq == state.journal.last_seq();
            let pause = if is_idle { block_age.max(poll_interval) } else { poll_interval };
            shared.wake_seal.wait_for(&mut state, pause);
        }
        None
    }

    fn release_spare_if_idle(&mut self, state: &mut EngineState) {
        if self.rate_checked_at.elapsed() < IDLE_INTERVAL {
            return;
        }
        let new_samples = state.journal.last_seq() - self.rate_checked_seq;
        self.rate_checked_at = Instant::now();
        self.rate_checked_seq = state.journal.last_seq();
        if new_samples < TRICKLE_SAMPLES {
            state.samples.release_spare();
        }
    }

    /// Retries until the cut is in files. Returns `false` if the store closes first: the journal
    /// keeps what is left.
    fn write_until_done(&mut self, cut: &EncodedCut) -> bool {
        if cut.blocks.is_empty() {
            return true;
        }
        while !self.shared.is_abandoned() {
            // IMPORTANT: the index must not be ahead of the commit thread. The catalog on disk
            // might lack the series of the file, or the reservation of its seqs, and the index
            // would then hide the next records with those seqs.
            if self.await_commit_thread(cut.through) {
                match self.write(cut) {
                    Ok(()) => return true,
                    Err(error) => self.refuse_writes(&error),
                }
            }

            let mut state = self.shared.state.lock();
            let has_failed = state.samples.worker.refusal().is_some();
            if state.closing && (has_failed || state.journal.worker.has_exited()) {
                return false;
            }
            if has_failed {
                self.shared.wake_seal.wait_for(&mut state, RETRY_INTERVAL);
            }
        }
        false
    }

    /// Waits a little until the journal has all samples up to `seq`, or the commit thread has left
    /// them to this thread. Returns whether that has happened.
    fn await_commit_thread(&self, seq: u64) -> bool {
        let mut state = self.shared.state.lock();
        let until = Instant::now() + RETRY_INTERVAL;
        loop {
            let acknowledged = self.shared.acknowledged.load(Ordering::Acquire);
            if acknowledged.max(state.journal.left_to_files()) >= seq {
                return true;
            }
            if state.journal.worker.has_exited() {
                return false;
            }
            state.journal.hurry();
            self.shared.wake_commit.notify_one();
            if self.shared.progress.wait_until(&mut state, until).timed_out() {
                return false;
            }
        }
    }

    /// Makes one attempt to write a cut.
    fn write(&mut self, cut: &EncodedCut) -> Result<(), StoreError> {
        let is_journalled = self.shared.acknowledged.load(Ordering::Acquire) >= cut.through;
        let marker = if is_journalled { None } else { Some(self.mark_unacknowledged()?) };
        let written = self.write_and_list(cut);
        if let Some(marker) = marker {
            // If this fails, the next opening removes the marker.
            let _ = self.shared.options.files.remove(&marker);
        }

        self.unannounced_bytes += written?;
        if is_journalled || self.unannounced_bytes >= MAINTENANCE_BYTES {
            self.unannounced_bytes = 0;
            self.shared.wake_maintenance.notify_one();
        }
        Ok(())
    }

    /// Creates a marker file which says that the next sample files were never acknowledged. Without
    /// it, recovery would take an unlisted file whose samples are in no journal for a sign of a
    /// damaged index.
    fn mark_unacknowledged(&self) -> Result<PathBuf, StoreError> {
        // The number is used up, so that a retry gets another name.
        let number = self.shared.next_file_number.fetch_add(1, Ordering::Relaxed);
        let path = unacknowledged_marker(&self.shared.dir, number);
        self.shared.make_parts_dir()?;
        self.shared.options.files.create(&path).map_err(StoreError::io(&path, "create"))?;
        Ok(path)
    }

    /// Writes the files of a cut, lists them, and returns their size.
    fn write_and_list(&self, cut: &EncodedCut) -> Result<u64, StoreError> {
        let began = Instant::now();
        let through = cut.through;
        let volumes = self.shared.state.lock().tables.volumes.clone();

        // A volume (a partition of old data) is offloaded file by file, so no file spans two. A
        // file's seq and time tell its volume, so the seq must not exceed the volume's.
        let mut by_volume: BTreeMap<_, Vec<(u32, &Sealed)>> = BTreeMap::new();
        for (series, sealed) in &cut.blocks {
            let volume = volumes.of(sealed.header.last_seq, sealed.header.min_time);
            let seq = volume.map_or(through, |volume| volume.seq.min(through));
            by_volume
                .entry((volume.map(|volume| volume.id), seq))
                .or_default()
                .push((*series, sealed));
        }

        let mut entries = Vec::new();
        for ((_, seq), blocks) in by_volume {
            let written = self.shared.write_samples(seq, &[], &blocks);
            entries.extend(written.inspect_err(|_| self.shared.discard_files(&entries))?);
        }

        let bytes = entries.iter().map(|entry| entry.bytes).sum();
        let samples: u64 = entries.iter().map(|entry| entry.rows).sum();
        self.shared.publish_listing(|listing| {
            listing.parts.extend(entries);
            listing.last_sample_seq = listing.last_sample_seq.max(through);
        })?;
        self.shared.activity.report(Work::Flush, began, bytes, format_args!("{samples} samples"));
        Ok(bytes)
    }

    fn refuse_writes(&self, error: &StoreError) {
        let refusal = Refusal::of(&self.shared.options, &self.shared.dir, error);
        let mut state = self.shared.state.lock();
        let is_new_outage = state.samples.worker.fail(refusal);
        if is_new_outage {
            tracing::error!(%error, "samples cannot be written to a file; they stay in the journal");
        }
        drop(state);
        self.shared.progress.notify_all();
    }

    /// Tells the other threads that the oldest cut is in files.
    fn report_written(&self) {
        let mut state = self.shared.state.lock();
        state.samples.written();
        state.update_charge();
        let first_unsealed = state.first_unsealed();
        drop(state);
        self.shared.announce_sealed_below(first_unsealed);
    }
}
