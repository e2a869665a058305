//! Takes a reader's next sample from shared memory, and *parks* samples: copies them into its
//! queue.
//!
//! No thread of the reader runs when such a sample arrives. So all that happens to a DDS sample on
//! arrival happens here: duplicates are dropped, deadline and liveliness are renewed, and the
//! filters are applied. A reader without such policies skips all of it.

use tidewire_shm::{ShmError, ShmReader, ShmSample, SubscriberPort};
use tidewire_transport::dds::DdsSample;
use tidewire_transport::{SampleMeta, buffer, now_ns};

use super::change::ChangeHeader;
use super::core::{ReaderCore, TakeState};
use super::dedup::Deduplicator;
use super::queued::{FilterState, QueuedSample};
use super::shared_filters::FilterGuard;
use super::take::BoxedError;
use crate::error::ReadError;

/// A sample that stays in the writer's memory until it is dropped.
pub(super) type BorrowedShmSample<'reader> = ShmSample<&'reader SubscriberPort>;

/// A shared-memory sample that is to be delivered or parked.
pub(super) struct PassedShmSample<'reader> {
    /// The filters' lock, if it must be kept until the sample has its place among the queued ones.
    pub filter_guard: FilterGuard<'reader>,
    pub sample: BorrowedShmSample<'reader>,
    pub reception_time: i64,
}

impl ReaderCore {
    /// Takes samples from shared memory until one passes, or none is left.
    #[inline(always)]
    pub(super) fn take_shm(
        &self,
        state: &mut TakeState,
    ) -> Result<Option<PassedShmSample<'_>>, BoxedError> {
        let Some(port) = self.port.get() else { return Ok(None) };
        let TakeState { shm: Some(shm), dedup, .. } = state else { return Ok(None) };

        let has_policies = self.is_monitored || self.durable || self.incoming.may_filter();
        while let Some(sample) = shm.take_from(port).map_err(|error| boxed(*error))? {
            let reception_time = now_ns();
            // An ordinary sample is no resent history, and has no lifespan.
            if !has_policies && sample.is_ordinary() {
                return Ok(Some(PassedShmSample { sample, reception_time, filter_guard: None }));
            }
            let passed = self.apply_policies(shm, dedup, &sample.meta(), &sample, reception_time);
            if let Some(filter_guard) = passed {
                return Ok(Some(PassedShmSample { sample, reception_time, filter_guard }));
            }
        }

        // A departed writer can be forgotten only now that all its samples are taken.
        if dedup.needs_pruning() {
            dedup.forget(|writer| shm.is_there(writer));
        }
        Ok(None)
    }

    /// Returns `None` if the sample is not delivered, and otherwise its guard, which may be empty.
    fn apply_policies(
        &self,
        shm: &ShmReader,
        dedup: &mut Deduplicator,
        meta: &SampleMeta,
        payload: &[u8],
        now: i64,
    ) -> Option<FilterGuard<'_>> {
        // A writer resends its history to all readers, even to those that want none.
        let is_new =
            if self.durable { dedup.is_new(meta, || shm.generation()) } else { !meta.is_history() };
        if !is_new
            || self.incoming.is_blocked(&meta.writer)
            || !self.incoming.passes_content_filter(meta.state, payload)
        {
            return None;
        }

        let mut change = ChangeHeader::of_meta(meta);
        change.key = self.incoming.key_hash(meta, payload);
        let came_as_history = !self.incoming.record_live(&change, payload);
        if came_as_history {
            return None;
        }
        self.incoming.renew(&change, true, meta.source_time, now);

        // The filters must see a durability service's history first, so the sample passes for now.
        if self.incoming.filters_after_history() {
            return Some(None);
        }
        let copy = || self.copied(meta, payload, now);
        let passed = self.incoming.apply_filters(&change, now, &self.participant, copy);
        if passed.is_none() {
            self.incoming.discount(&change.key);
            self.record_filtered(&change);
        }
        passed
    }

    /// Moves shared-memory samples into the queue until it has `max` entries.
    pub(super) fn park_up_to(&self, max: usize, state: &mut TakeState) -> Result<(), BoxedError> {
        while self.incoming.queued_count() < max
            && let Some(taken) = self.take_shm(state)?
        {
            self.park(&taken.sample, taken.reception_time, taken.filter_guard);
        }
        Ok(())
    }

    /// Copies a sample into the queue. The filters are unlocked only afterwards, so that the queue
    /// is in their order.
    pub(super) fn park(
        &self,
        sample: &BorrowedShmSample<'_>,
        reception_time: i64,
        filter_guard: FilterGuard<'_>,
    ) {
        let mut queued = self.copied(&sample.meta(), sample, reception_time);
        if self.incoming.filters_after_history() {
            queued.filter_state = FilterState::Pending;
        }
        self.incoming.park(queued);
        drop(filter_guard);
    }

    /// Copies a shared-memory sample that passed the filters.
    fn copied(&self, meta: &SampleMeta, payload: &[u8], reception_time: i64) -> QueuedSample {
        let SampleMeta { writer, sequence, source_time, state, expires, .. } = *meta;
        let key = self.incoming.key_hash(meta, payload);
        let payload = buffer::copied(payload);
        let sample = DdsSample { writer, sequence, source_time, key, state, payload };
        QueuedSample {
            sample,
            reception_time,
            expires,
            filter_state: FilterState::Passed,
            disposes: meta.disposes(),
        }
    }
}

#[cold]
fn boxed(error: ShmError) -> BoxedError {
    Box::new(ReadError::Shm(error))
}
