//! The write path of samples, with the backpressure and the waits for the disk that rows use too.
//!
//! An appended sample gets the next journal number, its *seq*. Under one lock it is copied twice:
//! into the journal's queue, and into the open block of its series. A large sample is copied only
//! once, outside the lock, and queue and block share that copy.
//!
//! A *run* is the part of a batch of samples that is appended in one hold of the lock.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use parking_lot::MutexGuard;
use tidewire_idl::Sample;

use super::bypass::full_batch_bytes;
use super::encoder::ENCODER_BATCH_BYTES;
use super::shared::Shared;
use super::state::EngineState;
use super::write::WriteOrigin;
use crate::base::StoreError;
use crate::catalog::{TopicId, TopicMeta};
use crate::journal::record::{self, MAX_BODY, SAMPLE_FIXED, SampleHead, sample_len};
use crate::samples::block::by_instance::is_worth_recording_by_instance;

/// A longer batch releases the lock in between, so that it delays no commit and meets backpressure.
const MAX_RUN_BYTES: usize = 512 << 10;

/// The store may use this fraction of the memory budget however full the readers' queues are. With
/// less it would write tiny files, and fall further behind.
const GUARANTEED_BUDGET_FRACTION: usize = 8;

/// A sample of this size, which also fills a block, is shared between that block and the journal's
/// queue.
const MIN_SHARED_BYTES: usize = 64 << 10;

/// What [`Store::append_batch`](crate::Store::append_batch) has taken.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct AppendedSamples {
    /// How many samples were taken, from the start of the batch.
    pub count: usize,
    /// They are durable once [`Store::acknowledged`](crate::Store::acknowledged) has reached this
    /// seq. It is 0 for an empty batch.
    pub last_seq: u64,
}

impl Shared {
    /// Adds or updates a topic, and returns once the catalog on disk has it.
    pub fn register_topic(&self, meta: &TopicMeta) -> Result<TopicId, StoreError> {
        let mut state = self.state.lock();
        if state.closing {
            return Err(StoreError::Closed);
        }
        let (id, changed) = state.topics.register(meta);
        if changed {
            state.journal.worker.request();
            self.wake_commit.notify_one();
        }
        // Registrations are rare enough to wait for the disk. Readers then know a topic before its
        // first sample.
        self.await_worker(state, |state| &state.journal.worker).map(|()| id)
    }

    /// Appends one sample and returns its seq.
    pub fn append(
        &self,
        topic: TopicId,
        sample: &Sample,
        origin: WriteOrigin,
    ) -> Result<u64, StoreError> {
        self.append_run(topic, std::slice::from_ref(sample), origin).map(|run| run.last_seq)
    }

    /// Appends the first sample, and those after it that fit into the same hold of the lock.
    /// `samples` is not empty.
    pub fn append_run(
        &self,
        topic: TopicId,
        samples: &[Sample],
        origin: WriteOrigin,
    ) -> Result<AppendedSamples, StoreError> {
        // An oversized sample later in the batch ends this run, and is the first of the next.
        check_sample_size(&samples[0])?;
        let (run, record_bytes) = first_run(samples, self.options.max_backlog_bytes);

        // The caller's payload may be a loan from shared memory, so it cannot be kept.
        let large = run.iter().filter(|sample| self.shares_payload(sample));
        let copies: Vec<Bytes> =
            large.map(|sample| Bytes::copy_from_slice(&sample.payload)).collect();
        let mut copies = copies.into_iter();

        let mut guard = self.wait_for_capacity(record_bytes, origin)?;
        let state = &mut *guard;
        let mut wakes_commit = false;
        for same_point in run.chunk_by(|a, b| a.info.point == b.info.point) {
            // Only an unknown topic fails, so nothing has been appended then.
            let series = state.topics.series_at(topic, &same_point[0].info.point)?;
            for sample in same_point {
                let head = SampleHead::of(&sample.info, state.take_seqs(1), series);
                let copy = if self.shares_payload(sample) { copies.next() } else { None };
                wakes_commit |= match copy {
                    Some(payload) => self.push_shared(state, &head, payload),
                    None => self.push(state, &head, &sample.payload),
                };

                let topic = state.topics.count(topic, 1, sample.payload.len() as u64);
                if origin.is_new_data() {
                    state.subscribers.sample(head.seq, &topic.meta, sample);
                }
            }
        }
        state.update_charge();
        if origin.is_new_data() {
            self.written.fetch_add(run.len() as u64, Ordering::Relaxed);
        }

        let last_seq = state.journal.last_seq();
        let wakes_encoder = state.samples.queued_bytes() >= ENCODER_BATCH_BYTES;
        drop(guard);
        if wakes_encoder {
            self.wake_encoders.notify_one();
        }
        if wakes_commit {
            self.wake_commit.notify_one();
        }
        Ok(AppendedSamples { count: run.len(), last_seq })
    }

    fn shares_payload(&self, sample: &Sample) -> bool {
        sample.payload.len() >= MIN_SHARED_BYTES.max(self.options.block_bytes)
    }

    /// Copies a sample into the journal's queue and into its block. Returns whether to wake the
    /// commit thread.
    fn push(&self, state: &mut EngineState, head: &SampleHead, payload: &[u8]) -> bool {
        let block_bytes = self.options.block_bytes;
        state.samples.push(&state.tables.volumes, block_bytes, head, payload, |block| {
            state.topics.grow(block, block_bytes, is_worth_recording_by_instance)
        });
        let full_bytes = full_batch_bytes(&self.options, state);
        state
            .journal
            .push(head.seq, full_bytes, |out| record::put_unchecked_sample(out, head, payload))
    }

    /// Gives the journal's queue and a new block the same payload, without a copy. Returns whether
    /// to wake the commit thread.
    fn push_shared(&self, state: &mut EngineState, head: &SampleHead, payload: Bytes) -> bool {
        state.samples.push_shared(head, payload.clone());
        let full_bytes = full_batch_bytes(&self.options, state);
        state.journal.push_shared(head, full_bytes, payload)
    }

    /// Backpressure: waits until there is room for a record of `bytes`, and returns the locked
    /// state. Fails instead while the disk refuses the writes that would make room.
    pub(crate) fn wait_for_capacity(
        &self,
        bytes: usize,
        origin: WriteOrigin,
    ) -> Result<MutexGuard<'_, EngineState>, StoreError> {
        let options = &self.options;
        let mut state = self.state.lock();
        loop {
            if state.closing {
                return Err(StoreError::Closed);
            }
            if state.journal.is_empty() {
                // Once for each group commit is often enough.
                self.check_free_space(&mut state);
            }
            if let Some(refusal) = state.journal.refusal(origin.may_use_disk_reserve()) {
                return Err(refusal.error(options.min_free_bytes));
            }

            let buffered = state.journal.backlog() + state.samples.bytes();
            let is_over_budget = !state.charge.has_room()
                && buffered > tidewire_memory::budget() / GUARANTEED_BUDGET_FRACTION;
            let is_journal_behind = state.journal.is_backlogged(bytes, options.max_backlog_bytes)
                || (is_over_budget && state.journal.backlog() > 0);
            let are_buffers_full = state.samples.bytes() > options.max_unsealed_bytes
                || (is_over_budget && state.samples.bytes() > 0);
            if !is_journal_behind && !are_buffers_full {
                return Ok(state);
            }

            if are_buffers_full {
                if let Some(refusal) = state.samples.worker.refusal() {
                    return Err(refusal.error(options.min_free_bytes));
                }
                if !state.samples.has_cuts() && !state.samples.worker.has_requests() {
                    // No flush is under way that would free memory.
                    state.samples.worker.request();
                }
                self.wake_seal.notify_one();
            }
            if is_journal_behind {
                state.journal.hurry();
            }
            self.wake_commit.notify_one();
            self.progress.wait(&mut state);
        }
    }

    /// Returns once everything written so far is on disk.
    pub fn sync(&self) -> Result<u64, StoreError> {
        let target = self.state.lock().journal.last_seq();
        self.sync_to(target)
    }

    /// Waits until everything up to the seq `target` is on disk. Returns that seq or a later
    /// durable one.
    pub fn sync_to(&self, target: u64) -> Result<u64, StoreError> {
        if self.acknowledged.load(Ordering::Acquire) >= target {
            return Ok(target);
        }
        let mut state = self.state.lock();
        loop {
            let acknowledged = self.acknowledged.load(Ordering::Acquire);
            if acknowledged >= target {
                return Ok(acknowledged);
            }
            if let Some(refusal) = state.journal.worker.refusal() {
                return Err(refusal.error(self.options.min_free_bytes));
            }
            if state.journal.worker.has_exited() {
                return Err(StoreError::Closed);
            }
            state.journal.hurry();
            self.wake_commit.notify_one();
            self.progress.wait(&mut state);
        }
    }

    /// Returns once all samples and rows written so far are in files.
    pub fn seal_all(&self) -> Result<(), StoreError> {
        self.seal_samples()?;
        self.flush_rows()
    }

    /// Returns once all samples appended so far are in files.
    pub fn seal_samples(&self) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        state.samples.worker.request();
        self.wake_seal.notify_one();
        self.await_worker(state, |state| &state.samples.worker)
    }
}

/// Refuses a sample that does not fit into a journal record.
#[inline]
pub fn check_sample_size(sample: &Sample) -> Result<(), StoreError> {
    let bytes = sample.payload.len();
    let max = MAX_BODY - SAMPLE_FIXED;
    if bytes > max {
        return Err(StoreError::TooLarge { bytes, max });
    }
    Ok(())
}

/// The samples for one hold of the lock, at least one, and the size of their journal records.
fn first_run(samples: &[Sample], max_backlog_bytes: usize) -> (&[Sample], usize) {
    let max_bytes = MAX_RUN_BYTES.min(max_backlog_bytes);
    let mut bytes = 0;
    for (count, sample) in samples.iter().enumerate() {
        let record_bytes = sample_len(sample.payload.len());
        if count > 0 && bytes + record_bytes > max_bytes {
            return (&samples[..count], bytes);
        }
        bytes += record_bytes;
    }
    (samples, bytes)
}
