//! The samples of one writer that a recorder keeps until its cluster has committed them.
//!
//! Every recorder of the cluster receives the same samples, and any of them may propose one to the
//! replicated log. So when memory runs short, a queue first *evicts* payloads and keeps the
//! identities: it can then still tell whether another recorder has saved the sample.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_idl::Sample;
use tidewire_store::TopicId;
use tidewire_store::replication::ReplicatedLog;

/// How long a healthy cluster may take to commit a sample whose payload was evicted here, before it
/// counts as lost.
const MISSING_TIMEOUT: Duration = Duration::from_secs(30);

/// A sample that may not be committed yet.
pub(super) struct PendingSample {
    pub sample: Sample,
    queued_at: Instant,
    /// Whether this recorder has proposed the sample, or has found it committed.
    pub is_proposed: bool,
    pub is_evicted: bool,
    /// Whether the sample should become a row, and cannot be converted.
    pub is_invalid: bool,
}

impl PendingSample {
    pub fn is_committed(&self, log: &dyn ReplicatedLog) -> bool {
        log.committed_prefix(&mut std::iter::once(&self.sample.info)) > 0
    }
}

/// The pending samples of one writer, in sequence order.
pub(super) struct WriterQueue {
    /// The index of the writer's topic in the recorder's list.
    pub topic: usize,
    /// The topic's ID in the store, or `None` if its samples become rows of a table.
    pub store_id: Option<TopicId>,
    pub pending: VecDeque<PendingSample>,
    /// Samples that were dropped for lack of room, and that the topic has not counted as lost yet.
    pub dropped: u64,
}

impl WriterQueue {
    pub fn new(topic: usize) -> Self {
        Self { topic, store_id: None, pending: VecDeque::new(), dropped: 0 }
    }

    pub fn push(&mut self, sample: Sample) {
        self.pending.push_back(PendingSample {
            sample,
            queued_at: Instant::now(),
            is_proposed: false,
            is_evicted: false,
            is_invalid: false,
        });
    }

    /// Evicts the older half of the payloads that are left. Returns the bytes freed.
    pub fn evict_older_payloads(&mut self) -> usize {
        let payloads = self.pending.iter().filter(|pending| !pending.is_evicted).count();
        let with_payload = self.pending.iter_mut().filter(|pending| !pending.is_evicted);

        let mut freed_bytes = 0;
        for pending in with_payload.take(payloads.div_ceil(2)) {
            freed_bytes += pending.sample.payload.len();
            pending.sample.payload = Bytes::new();
            pending.is_evicted = true;
        }
        freed_bytes
    }

    /// Gives up the oldest `count` samples as lost. Returns the payload bytes freed.
    pub fn drop_oldest(&mut self, count: usize) -> usize {
        self.dropped += count as u64;
        self.pending.drain(..count).map(|pending| pending.sample.payload.len()).sum()
    }

    /// Removes the evicted samples at the front that no other recorder has saved in time, and
    /// returns their number. The time before the cluster's `last_failure` does not count.
    pub fn drop_missing(&mut self, now: Instant, last_failure: Instant) -> usize {
        let mut missing = 0;
        while let Some(oldest) = self.pending.front()
            && oldest.is_evicted
            && now.duration_since(oldest.queued_at.max(last_failure)) > MISSING_TIMEOUT
        {
            self.pending.pop_front();
            missing += 1;
        }
        missing
    }

    /// Whether the oldest sample has been pending for longer than `delay`.
    pub fn has_waited_over(&self, delay: Duration, now: Instant) -> bool {
        self.pending.front().is_some_and(|oldest| now.duration_since(oldest.queued_at) > delay)
    }

    /// How many samples at the front are committed.
    pub fn committed_prefix(&self, log: &dyn ReplicatedLog) -> usize {
        if self.pending.is_empty() {
            return 0;
        }
        log.committed_prefix(&mut self.pending.iter().map(|pending| &pending.sample.info))
    }

    /// How many samples at the front precede a committed one. The recorder that proposed that one
    /// has missed those of them that are still uncommitted.
    ///
    /// Only the positions 1, 2, 4 and so on are tried, which keeps this cheap for a long queue.
    pub fn overtaken_prefix(&self, log: &dyn ReplicatedLog) -> usize {
        let mut position = 1;
        while let Some(pending) = self.pending.get(position) {
            if pending.is_committed(log) {
                return position;
            }
            position *= 2;
        }
        0
    }
}
