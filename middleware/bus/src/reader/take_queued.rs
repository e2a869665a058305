//! Takes a reader's next sample from its own memory: from the queue, or from the time filter.
//!
//! For a RELIABLE reader, TIME_BASED_FILTER *holds* the newest sample of an instance that came too
//! soon, since it may be the last. That sample is delivered when it becomes *due*, or just before
//! the *end* of its instance: a dispose or an unregister.

use std::sync::atomic::Ordering;

use tidewire_transport::{is_over, now_ns};

use super::core::ReaderCore;
use super::queued::{FilterState, QueuedSample};

impl ReaderCore {
    /// Pops samples from the queue until one passes, or none is left.
    pub(super) fn take_queued(&self) -> Option<QueuedSample> {
        while let Some(queued) = self.incoming.pop() {
            if !self.filter_queued(&queued) {
                self.record_filtered(&queued.change());
                continue;
            }
            if self.incoming.shared_filters.holds_last() && queued.is_end() {
                return Some(self.held_sample_or(queued));
            }
            return Some(queued);
        }
        None
    }

    /// Applies the policies that were not applied on arrival. Returns whether the sample passes.
    #[inline]
    fn filter_queued(&self, queued: &QueuedSample) -> bool {
        match queued.filter_state {
            FilterState::Filtered => false,
            FilterState::Pending if !self.incoming.shared_filters.passes_all() => {
                let change = queued.change();
                let copy = || queued.clone();
                self.incoming.apply_filters(&change, now_ns(), &self.participant, copy).is_some()
            }
            // Only its lifespan can still stop the sample. Without one, the clock is not read.
            _ => queued.expires == 0 || !is_over(queued.expires, now_ns()),
        }
    }

    /// Returns the instance's held sample and requeues `end`, or returns `end` if none is held.
    #[cold]
    fn held_sample_or(&self, mut end: QueuedSample) -> QueuedSample {
        let Some(held) = self.incoming.shared_filters.release(&end) else { return end };
        if is_over(held.expires, now_ns()) {
            return end;
        }

        // The end comes next: it is not filtered again, and shared memory must not overtake it.
        end.filter_state = FilterState::Passed;
        self.incoming.put_back(end);
        self.takes_via_queue.store(true, Ordering::Relaxed);

        self.incoming.recount(&held.sample.key);
        held
    }

    /// Takes a held sample that is due. Call it only when nothing else is queued, since that might
    /// be newer.
    pub(super) fn take_due(&self) -> Option<QueuedSample> {
        if !self.incoming.shared_filters.holds_last() {
            return None;
        }
        let now = now_ns();
        while let Some(queued) =
            self.incoming.shared_filters.pop_due(now, || self.incoming.has_queued())
        {
            if !is_over(queued.expires, now) {
                self.incoming.recount(&queued.sample.key);
                return Some(queued);
            }
        }
        None
    }
}
