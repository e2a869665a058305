//! Shares a reader's [`PolicyFilters`] (ownership, source order, minimum separation) between the
//! threads of both transports.
//!
//! What the QoS fixes is copied outside the lock, so that most readers never take it. A sample is
//! *held* if it came too soon for TIME_BASED_FILTER, and becomes *due* if no newer one has passed
//! within the separation.

use parking_lot::{Mutex, MutexGuard};
use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_shm::WriterStrengths;

use super::change::ChangeHeader;
use super::incoming::IncomingSamples;
use super::ownership::StrengthLookup;
use super::policy_filters::{FilterVerdict, PolicyFilters};
use super::queued::QueuedSample;
use crate::participant::ParticipantCore;

/// A reader's policy filters, behind the lock that both transports share.
pub(super) struct SharedFilters {
    filters: Mutex<PolicyFilters>,
    /// Whether every unexpired sample passes.
    passes_all: bool,
    /// Whether DDS samples are filtered on arrival. KEEP_LAST needs that, so that a filtered-out
    /// sample replaces no other. Under KEEP_ALL they are filtered when taken, interleaved with
    /// shared-memory samples.
    filters_on_arrival: bool,
    /// Whether samples that arrive too soon are held, since each may be the last.
    holds_last: bool,
    /// The OWNERSHIP_STRENGTH of the writers on this host.
    strengths: Option<WriterStrengths>,
}

impl SharedFilters {
    /// `knows_instances` is whether every sample's instance is known.
    pub fn new(qos: &Qos, knows_instances: bool, strengths: Option<WriterStrengths>) -> Self {
        let filters = PolicyFilters::new(qos, knows_instances);
        let passes_all = filters.passes_all();
        let filters_on_arrival = !passes_all && knows_instances && qos.history.depth().is_some();
        let holds_last = filters.holds_last();
        Self { filters: Mutex::new(filters), passes_all, filters_on_arrival, holds_last, strengths }
    }

    #[inline]
    pub fn passes_all(&self) -> bool {
        self.passes_all
    }

    pub fn filters_on_arrival(&self) -> bool {
        self.filters_on_arrival
    }

    #[inline]
    pub fn holds_last(&self) -> bool {
        self.holds_last
    }

    /// Releases the instance's held sample, if it precedes `end`.
    pub fn release(&self, end: &QueuedSample) -> Option<QueuedSample> {
        self.filters.lock().release(end)
    }

    /// Makes the held samples of a departed writer due now. Returns true if there are any.
    pub fn expedite(&self, writer: &Guid) -> bool {
        self.holds_last && self.filters.lock().expedite(writer)
    }

    /// Pops a held sample that is due, unless others are queued. `has_queued` is called under the
    /// lock, because a sample that is filtered on arrival is queued under it before another is
    /// held.
    pub fn pop_due(&self, now: i64, has_queued: impl FnOnce() -> bool) -> Option<QueuedSample> {
        let mut filters = self.filters.lock();
        if has_queued() { None } else { filters.pop_due(now) }
    }

    pub fn is_due(&self, now: i64) -> bool {
        self.holds_last && self.filters.lock().is_due(now)
    }

    /// Like [`is_due`](Self::is_due), but true only once per sample.
    pub fn is_newly_due(&self, now: i64) -> bool {
        self.holds_last && self.filters.lock().is_newly_due(now)
    }

    /// Locks the filters, if DDS samples are filtered on arrival. The caller queues the sample
    /// under this lock, so that the queue is in filter order.
    pub fn lock_for_arrival(&self) -> Option<MutexGuard<'_, PolicyFilters>> {
        self.filters_on_arrival.then(|| self.filters.lock())
    }
}

/// The filters' lock, if DDS samples are filtered on arrival. The caller holds it until it has
/// queued the sample, so that the queue is in filter order.
pub(super) type FilterGuard<'reader> = Option<MutexGuard<'reader, PolicyFilters>>;

impl IncomingSamples {
    /// Returns `None` if the change is not delivered at `now`, and calls `copy` if it must be held.
    /// A change that passes gets its [`FilterGuard`], which may be empty.
    pub fn apply_filters(
        &self,
        change: &ChangeHeader,
        now: i64,
        participant: &ParticipantCore,
        copy: impl FnOnce() -> QueuedSample,
    ) -> Option<FilterGuard<'_>> {
        let mut filters = self.shared_filters.filters.lock();
        match filters.pass(change, now, &self.strength_lookup(participant)) {
            FilterVerdict::Passes => {
                Some(self.shared_filters.filters_on_arrival.then_some(filters))
            }
            FilterVerdict::Filtered => None,
            FilterVerdict::TooSoon => {
                filters.hold(copy(), now);
                None
            }
        }
    }

    pub(super) fn strength_lookup<'reader>(
        &'reader self,
        participant: &'reader ParticipantCore,
    ) -> WriterLookup<'reader> {
        WriterLookup { participant, incoming: self }
    }
}

/// Looks writers up in shared memory and DDS discovery.
pub(super) struct WriterLookup<'reader> {
    participant: &'reader ParticipantCore,
    incoming: &'reader IncomingSamples,
}

impl StrengthLookup for WriterLookup<'_> {
    fn strength(&self, writer: Guid) -> Option<i32> {
        // DDS still lists a local writer for a while after it has left, or until its lease expires
        // if it was killed. Its successor would not be heard meanwhile.
        if let Some(strengths) = &self.incoming.shared_filters.strengths
            && self.participant.is_local(&writer.prefix())
        {
            return strengths.of(writer);
        }

        let dds = self.participant.dds.as_ref()?;
        // A writer that has lost its liveliness counts as gone, so that another can take over.
        if self.incoming.liveliness().lock().is_not_alive(&writer) {
            return None;
        }
        if writer.prefix() == self.participant.prefix {
            return self.participant.own_writer(&writer).map(|own_writer| own_writer.strength);
        }
        dds.with_discovered(|known| {
            known.writers.get(&writer).map(|endpoint| endpoint.qos.ownership_strength)
        })
    }
}
