//! The path of a DDS sample into a reader's queue, on the thread that receives it.
//!
//! A sample is dropped if it is a duplicate, fails the content filter, or finds no room. Otherwise
//! it renews deadline and liveliness, and is queued. Under KEEP_LAST the policy filters (ownership,
//! order, minimum separation) run here, so that a rejected sample replaces no other. They run when
//! it is taken under KEEP_ALL, or if the reader cannot tell instances apart.

use std::collections::HashSet;
use std::sync::atomic::Ordering;

use parking_lot::MutexGuard;
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_transport::dds::DdsSample;
use tidewire_transport::{Arrival, now_ns};

use super::writers::WriterInfo;
use super::{Arrivals, IncomingSamples};
use crate::reader::change::ChangeHeader;
use crate::reader::policy_filters::{FilterVerdict, PolicyFilters};
use crate::reader::queue::SampleQueue;
use crate::reader::queued::{FilterState, QueuedSample};

/// How many times its budget a process may hold before even RELIABLE samples are dropped.
const MAX_OVERDRAFT: usize = 2;

impl IncomingSamples {
    #[inline]
    pub(super) fn receive(&self, mut sample: DdsSample) {
        // The filters stay locked until the sample is queued, so that the queue is in their order.
        let mut filters = self.shared_filters.lock_for_arrival();
        let (mut arrivals, writer) = self.lock_with_writer(&sample.writer);
        // The sample of a local writer also comes through shared memory.
        if writer.is_local || self.is_blocked(&sample.writer) {
            return;
        }

        let reception_time = now_ns();
        if sample.source_time == 0 {
            sample.source_time = reception_time;
        }
        if !self.keyed {
            sample.key = KeyHash::default();
        }
        let expires = writer.lifespan.map_or(0, |nanos| sample.source_time.saturating_add(nanos));
        let change = ChangeHeader::of_sample(&sample, expires);

        if !self.record_sequence(&mut arrivals, &sample) {
            return;
        }
        // Filter before queueing, or the sample could replace one that passes.
        if !self.passes_content_filter(sample.state, &sample.payload) {
            return;
        }
        let came_as_history = !self.record_live(&change, &sample.payload);
        if came_as_history {
            return;
        }
        if !arrivals.queue.has_room() && !may_overdraw(&arrivals.queue, &writer) {
            self.count_lost();
            return;
        }

        // This precedes the filters: a write asserts its writer's liveliness, which ownership
        // needs.
        self.renew(&change, false, reception_time, reception_time);
        let disposes = sample.state == InstanceState::Disposed;
        let filter_state = FilterState::Pending;
        let mut queued = QueuedSample { sample, reception_time, expires, filter_state, disposes };
        if let Some(filters) = &mut filters {
            self.filter_on_arrival(filters, &mut arrivals, &mut queued);
        }
        self.enqueue(&mut arrivals.queue, queued);

        let needs_pruning = arrivals.prune.is_exceeded(arrivals.gaps.writers());
        drop(arrivals);
        if needs_pruning {
            self.forget_departed_writers();
        }
    }

    /// Counts the samples that are missing before this one. Returns false for a duplicate.
    #[inline]
    fn record_sequence(&self, arrivals: &mut Arrivals, sample: &DdsSample) -> bool {
        // Cyclone DDS gives no sequence number for samples from this participant's own writers.
        if sample.sequence == 0 {
            return true;
        }
        let Arrival::New { missed } = arrivals.gaps.observe(sample.writer, sample.sequence) else {
            return false;
        };
        // The history for a late joiner has gaps, but that has long arrived when a reader refuses
        // samples.
        if missed > 0 && (self.gaps_are_loss || arrivals.queue.has_refused) {
            self.lost.add(missed);
        }
        true
    }

    /// Applies the policy filters, and notes the result in `queued`.
    fn filter_on_arrival(
        &self,
        filters: &mut PolicyFilters,
        arrivals: &mut MutexGuard<'_, Arrivals>,
        queued: &mut QueuedSample,
    ) {
        let Some(participant) = self.participant() else { return };
        let change = queued.change();
        let now = queued.reception_time;
        let writers = self.strength_lookup(&participant);
        // The policies query discovery, which needs the queue's lock released.
        let verdict = MutexGuard::unlocked(arrivals, || filters.pass(&change, now, &writers));
        drop(participant);

        if verdict == FilterVerdict::Passes {
            queued.filter_state = FilterState::Passed;
            return;
        }
        queued.filter_state = FilterState::Filtered;
        self.discount(&change.key);
        if verdict == FilterVerdict::TooSoon {
            filters.hold(queued.clone(), now);
        }
    }

    #[inline]
    fn enqueue(&self, queue: &mut SampleQueue, queued: QueuedSample) {
        let has_grown = if queued.filter_state != FilterState::Filtered {
            queue.push(queued, self.dds_depth)
        } else if self.records_filtered.load(Ordering::Acquire) {
            // A cache must still learn that this writer has the instance.
            queue.push_filtered(queued)
        } else {
            false
        };
        // This happens under the queue's lock, so that the count is never below what is taken.
        if has_grown {
            self.queued_count.fetch_add(1, Ordering::AcqRel);
        }
    }

    /// Drops the sequence numbers of writers that discovery no longer knows.
    #[cold]
    fn forget_departed_writers(&self) {
        self.settle_refused();
        let Some(participant) = self.participant() else { return };
        let Some(dds) = &participant.dds else { return };
        let discovered: HashSet<Guid> =
            dds.with_discovered(|known| known.writers.keys().copied().collect());
        let mut arrivals = self.arrivals.lock();
        let Arrivals { gaps, prune, .. } = &mut *arrivals;
        gaps.retain(|writer| writer.prefix() == participant.prefix || discovered.contains(writer));
        prune.reset(gaps.writers());
    }
}

/// Whether a sample is queued although there is no room, since its writer is about to be refused
/// and would not send it again.
fn may_overdraw(queue: &SampleQueue, writer: &WriterInfo) -> bool {
    let will_be_refused = queue.gauge.is_some() && writer.may_be_pressed;
    // The limit is reached only if the backend fails to refuse.
    will_be_refused && tidewire_memory::used() / MAX_OVERDRAFT < tidewire_memory::budget()
}
