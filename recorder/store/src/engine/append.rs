//! The write path of samples: one lock, one checksum, two copies.

use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;
use tidewire_idl::Sample;

use super::shared::Shared;
use super::state::State;
use super::write::Origin;
use crate::base::StoreError;
use crate::catalog::{TopicId, TopicMeta};
use crate::journal::record::{self, MAX_BODY, SAMPLE_FIXED, SampleHead, sample_len};

impl Shared {
    pub fn register(&self, meta: &TopicMeta) -> Result<TopicId, StoreError> {
        let mut state = self.state.lock();
        if state.closing {
            return Err(StoreError::Closed);
        }
        let (id, changed) = state.topics.register(meta);
        if changed {
            state.journal.worker.request();
            self.commit.notify_one();
        }
        // Registrations are rare enough to wait for the disk. Readers then know a topic before its first sample.
        self.await_worker(state, |state| &state.journal.worker).map(|()| id)
    }

    pub fn append(
        &self,
        topic: TopicId,
        sample: &Sample,
        origin: Origin,
    ) -> Result<u64, StoreError> {
        let size = sample.payload.len();
        if size > MAX_BODY - SAMPLE_FIXED {
            return Err(StoreError::TooLarge { bytes: size, max: MAX_BODY - SAMPLE_FIXED });
        }
        let mut state = self.wait_for_capacity(sample_len(size), origin != Origin::Client)?;
        let state = &mut *state;
        let info = &sample.info;
        let series = state.topics.series_at(topic, &info.point)?;
        let head = SampleHead::of(info, state.take_seqs(1), series);
        let put = |out: &mut Vec<u8>| record::put_sample(out, &head, &sample.payload);
        let wake = state.journal.push(head.seq, self.options.commit_bytes, put);
        let topic = state.topics.count(topic, 1, size as u64);
        if origin != Origin::Moved {
            state.subscribers.sample(head.seq, &topic.meta, sample);
            self.written.fetch_add(1, Ordering::Relaxed);
        }
        if state.samples.push(
            &state.tables.volumes,
            self.options.block_bytes,
            &head,
            &sample.payload,
        ) {
            self.seal.notify_one();
        }
        if wake {
            self.commit.notify_one();
        }
        Ok(head.seq)
    }

    /// Backpressure: waits until there is capacity for a record of `bytes`. Committed entries of a cluster may use the disk's
    /// reserve.
    pub(crate) fn wait_for_capacity(
        &self,
        bytes: usize,
        is_committed: bool,
    ) -> Result<MutexGuard<'_, State>, StoreError> {
        let options = &self.options;
        let mut state = self.state.lock();
        loop {
            if state.closing {
                return Err(StoreError::Closed);
            }
            if let Some(refusal) = state.journal.refusal(is_committed) {
                return Err(refusal.error(options.min_free_bytes));
            }
            let behind = state.journal.is_backlogged(bytes, options.max_backlog_bytes);
            let full = state.samples.bytes() > options.max_unsealed_bytes;
            if !behind && !full {
                return Ok(state);
            }
            if full {
                if let Some(refusal) = state.samples.worker.refusal() {
                    return Err(refusal.error(options.min_free_bytes));
                }
                if !state.samples.has_full_blocks() && !state.samples.worker.has_requests() {
                    // All samples are in open blocks.
                    state.samples.worker.request();
                }
                self.seal.notify_one();
            }
            if behind {
                state.journal.hurry();
            }
            self.commit.notify_one();
            self.progress.wait(&mut state);
        }
    }

    pub fn sync(&self) -> Result<u64, StoreError> {
        let target = self.state.lock().journal.last_seq();
        self.sync_to(target)
    }

    /// Returns once everything up to a seq is on disk.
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
            self.commit.notify_one();
            self.progress.wait(&mut state);
        }
    }

    pub fn seal_all(&self) -> Result<(), StoreError> {
        self.seal_samples()?;
        self.flush_all()
    }

    /// Returns once all samples appended so far are in files.
    pub fn seal_samples(&self) -> Result<(), StoreError> {
        let mut state = self.state.lock();
        state.samples.worker.request();
        self.seal.notify_one();
        self.await_worker(state, |state| &state.samples.worker)
    }
}
