//! Applies the reader's policy filters to the samples of both transports.

use parking_lot::{Mutex, MutexGuard};
use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_shm::WriterStrengths;

use super::incoming::IncomingSamples;
use super::policy_filters::{Change, FilterVerdict, PolicyFilters, Writers};
use super::queued::QueuedSample;
use crate::participant::ParticipantCore;

/// A reader's policy filters, behind the lock that both transports share.
pub(super) struct SharedFilters {
    filters: Mutex<PolicyFilters>,
    /// Whether every unexpired sample passes.
    is_open: bool,
    /// Whether DDS samples are filtered on arrival. KEEP_LAST needs that, so that a filtered-out
    /// sample replaces no other. Under KEEP_ALL they are filtered when taken, interleaved with
    /// shared-memory samples.
    filters_on_arrival: bool,
    /// Whether samples that arrive too soon are held, since each may be the last.
    holds: bool,
    strengths: Option<WriterStrengths>,
}

impl SharedFilters {
    /// `knows_instances` is whether every sample's instance is known.
    pub fn new(qos: &Qos, knows_instances: bool, strengths: Option<WriterStrengths>) -> Self {
        let filters = PolicyFilters::new(qos, knows_instances);
        let is_open = filters.are_open();
        let filters_on_arrival = !is_open && knows_instances && qos.history.depth().is_some();
        let holds = filters.holds();
        Self { filters: Mutex::new(filters), is_open, filters_on_arrival, holds, strengths }
    }

    #[inline]
    pub fn is_open(&self) -> bool {
        self.is_open
    }

    pub fn filters_on_arrival(&self) -> bool {
        self.filters_on_arrival
    }

    #[inline]
    pub fn holds(&self) -> bool {
        self.holds
    }

    /// Releases the instance's held sample, if it precedes `end`.
    pub fn release(&self, end: &QueuedSample) -> Option<QueuedSample> {
        self.filters.lock().release(end)
    }

    /// Makes the held samples of a departed writer due now. Returns true if there are any.
    pub fn expedite(&self, writer: &Guid) -> bool {
        self.holds && self.filters.lock().expedite(writer)
    }

    /// Pops a held sample that is due, unless others are queued. A sample filtered on arrival is
    /// queued before another is held.
    pub fn due(&self, now: i64, others_wait: impl FnOnce() -> bool) -> Option<QueuedSample> {
        let mut filters = self.filters.lock();
        if others_wait() { None } else { filters.due(now) }
    }

    pub fn is_due(&self, now: i64) -> bool {
        self.holds && self.filters.lock().is_due(now)
    }

    /// Like [`is_due`](Self::is_due), but true only once per sample.
    pub fn is_newly_due(&self, now: i64) -> bool {
        self.holds && self.filters.lock().is_newly_due(now)
    }

    /// Locks the filters, if DDS samples are filtered on arrival. The caller queues the sample
    /// under this lock, so that the queue is in filter order.
    pub fn for_arrival(&self) -> Option<MutexGuard<'_, PolicyFilters>> {
        self.filters_on_arrival.then(|| self.filters.lock())
    }
}

/// The filters' lock, if DDS samples are filtered on arrival. The caller holds it until it has
/// queued the sample, so that the queue is in filter order.
pub(super) type FilterGuard<'reader> = Option<MutexGuard<'reader, PolicyFilters>>;

impl IncomingSamples {
    /// `Some` if the sample is delivered at `now`. `copy` is called if it must be held.
    pub fn apply_filters(
        &self,
        change: &Change,
        now: i64,
        core: &ParticipantCore,
        copy: impl FnOnce() -> QueuedSample,
    ) -> Option<FilterGuard<'_>> {
        let mut filters = self.shared_filters.filters.lock();
        match filters.pass(change, now, &self.writers(core)) {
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

    pub(super) fn writers<'reader>(
        &'reader self,
        core: &'reader ParticipantCore,
    ) -> WriterLookup<'reader> {
        WriterLookup { core, incoming: self }
    }
}

/// Looks writers up in shared memory and DDS discovery.
pub(super) struct WriterLookup<'reader> {
    core: &'reader ParticipantCore,
    incoming: &'reader IncomingSamples,
}

impl Writers for WriterLookup<'_> {
    fn strength(&self, writer: Guid) -> Option<i32> {
        let local = self.incoming.shared_filters.strengths.as_ref();
        if let Some(strength) = local.and_then(|strengths| strengths.of(writer)) {
            return Some(strength);
        }
        let dds = self.core.dds.as_ref()?;
        if self.incoming.tracker().lock().is_not_alive(&writer) {
            return None;
        }
        if writer.prefix() == self.core.prefix {
            return self.core.own_writer(&writer).map(|own| own.strength);
        }
        dds.with_discovered(|known| known.writers.get(&writer).map(|w| w.qos.ownership_strength))
    }
}
