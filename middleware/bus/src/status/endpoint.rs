//! Keeps the statuses of one endpoint in step with discovery.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_qos::policy::DataRepresentation;
use tidewire_qos::{Mismatch, Qos};
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::RemoteEndpoint;

use super::counts::{IncompatibleQos, Matched, SampleLost};
use super::matches::MatchTracker;
use crate::deadline::DeadlineMissed;
use crate::liveliness::{LivelinessChanged, LivelinessLost};
use crate::participant::ParticipantCore;
use crate::support::EndpointRole;

/// The statuses of an endpoint. The data path does not touch them.
pub(crate) struct EndpointStatuses {
    matches: Mutex<MatchTracker>,
    /// Whether DDS discovery had an event since the last refresh.
    is_stale: AtomicBool,
    /// Locked for a whole refresh, so that no thread sees "unchanged" while another is still
    /// recording a change.
    local_peers: Mutex<LocalPeers>,
    /// The loss total for which waiters were last woken.
    noticed_lost: AtomicU64,
    /// Totals when they were last read.
    lost: AtomicU64,
    missed: AtomicU64,
    liveliness_lost: AtomicU64,
    /// LIVELINESS_CHANGED when it was last read.
    liveliness: Mutex<LivelinessChanged>,
}

/// What shared memory reported at the last refresh.
struct LocalPeers {
    generation: u64,
    /// The local endpoints on the topic, each with its incompatible policies.
    neighbours: Vec<(Guid, Vec<Mismatch>)>,
}

/// Whether the matched and the incompatible-QoS status have changed since they were last read.
pub(crate) struct UnreadMatching {
    pub matched: bool,
    pub incompatible: bool,
}

impl EndpointStatuses {
    pub fn new() -> Box<Self> {
        Box::new(Self {
            matches: Mutex::default(),
            is_stale: AtomicBool::new(true),
            local_peers: Mutex::new(LocalPeers { generation: u64::MAX, neighbours: Vec::new() }),
            noticed_lost: AtomicU64::new(0),
            lost: AtomicU64::new(0),
            missed: AtomicU64::new(0),
            liveliness_lost: AtomicU64::new(0),
            liveliness: Mutex::default(),
        })
    }

    pub fn invalidate(&self) {
        self.is_stale.store(true, Ordering::Release);
    }

    /// Recomputes the matches of the endpoint `spec`, and returns whether they changed. `over_dds`
    /// gives the DDS matches. The DDS receive thread calls this with the participant's endpoint
    /// list locked, so it must not touch that list.
    pub fn refresh_matches(
        &self,
        core: &ParticipantCore,
        spec: &EndpointSpec,
        role: EndpointRole,
        over_dds: impl FnOnce() -> Vec<Guid>,
    ) -> bool {
        let mut local_peers = self.local_peers.lock();
        let generation = core.shm.as_ref().map_or(0, |shm| shm.generation());
        let moved = local_peers.generation != generation;
        if !self.is_stale.swap(false, Ordering::AcqRel) && !moved {
            return false;
        }
        if moved {
            local_peers.generation = generation;
            local_peers.neighbours = match &core.shm {
                Some(shm) if role == EndpointRole::Writer => shm.readers_of(spec),
                Some(shm) => shm.writers_of(spec),
                None => Vec::new(),
            };
        }
        let mut peers: BTreeSet<Guid> =
            over_dds().into_iter().filter(|guid| !core.is_local(&guid.prefix())).collect();
        if let Some(dds) = &core.dds {
            // RustDDS matches by topic name alone. An unknown endpoint belongs to this participant.
            dds.with_discovered(|known| {
                let theirs =
                    if role == EndpointRole::Writer { &known.readers } else { &known.writers };
                peers.retain(|guid| {
                    theirs.get(guid).is_none_or(|other| other.type_name == spec.type_name)
                });
            });
        }
        let fits = local_peers
            .neighbours
            .iter()
            .filter(|(_, incompatible_peers)| incompatible_peers.is_empty());
        peers.extend(fits.map(|(guid, _)| *guid));
        let mut matches = self.matches.lock();
        let mut changed = matches.set_peers(&peers);
        for (guid, incompatible_peers) in &local_peers.neighbours {
            changed |= matches.add_incompatible(
                *guid,
                incompatible_peers.iter().map(|add_incompatible| add_incompatible.policy),
            );
        }
        matches.retain_incompatible(|guid| {
            local_peers.neighbours.iter().any(|(neighbour, _)| neighbour == guid)
                || core.dds.as_ref().is_some_and(|dds| {
                    dds.with_discovered(|known| {
                        known.writers.contains_key(guid) || known.readers.contains_key(guid)
                    })
                })
        });
        changed
    }

    /// Finds existing incompatible endpoints. DDS reported them before this endpoint was
    /// registered, so those events were lost.
    pub fn find_incompatible(
        &self,
        core: &ParticipantCore,
        spec: &EndpointSpec,
        role: EndpointRole,
    ) {
        let Some(dds) = &core.dds else { return };
        let found: Vec<(Guid, Qos)> = dds.with_discovered(|known| {
            let theirs = if role == EndpointRole::Writer { &known.readers } else { &known.writers };
            let on_topic = |other: &&RemoteEndpoint| {
                other.topic == spec.topic
                    && other.type_name == spec.type_name
                    && other.guid.is_keyed() == spec.keyed
            };
            let others = theirs.values().filter(on_topic);
            others.map(|other| (other.guid, other.qos.clone())).collect()
        });
        let mut own = spec.qos.clone();
        if role == EndpointRole::Reader && own.data_representation.is_empty() {
            // A reader that names no representation accepts both.
            own.data_representation = vec![DataRepresentation::Xcdr1, DataRepresentation::Xcdr2];
        }
        for (guid, theirs) in found {
            let (offered, requested) =
                if role == EndpointRole::Writer { (&own, &theirs) } else { (&theirs, &own) };
            self.add_incompatible(guid, offered, requested);
        }
    }

    pub fn add_incompatible(&self, guid: Guid, offered: &Qos, requested: &Qos) {
        let incompatible_peers: Vec<Mismatch> = tidewire_qos::check(offered, requested);
        self.matches.lock().add_incompatible(
            guid,
            incompatible_peers.iter().map(|add_incompatible| add_incompatible.policy),
        );
    }

    /// Whether `guid` was matched at the last refresh.
    pub fn is_matched(&self, guid: &Guid) -> bool {
        self.matches.lock().peers().contains(guid)
    }

    /// Whether `guid` was ever matched, and is remembered.
    pub fn has_left(&self, guid: &Guid) -> bool {
        self.matches.lock().has_left(guid)
    }

    /// The endpoints matched at the last refresh.
    pub fn peers(&self) -> Vec<Guid> {
        self.matches.lock().peers().iter().copied().collect()
    }

    pub fn read_matched(&self) -> Matched {
        self.matches.lock().read_matched()
    }

    pub fn read_incompatible(&self) -> IncompatibleQos {
        self.matches.lock().read_incompatible()
    }

    pub fn read_lost(&self, total: u64) -> SampleLost {
        let before = self.lost.swap(total, Ordering::AcqRel);
        SampleLost { total, total_change: total.saturating_sub(before) }
    }

    pub fn read_missed(&self, missed: DeadlineMissed) -> DeadlineMissed {
        let before = self.missed.swap(missed.total, Ordering::AcqRel);
        DeadlineMissed { total_change: missed.total.saturating_sub(before), ..missed }
    }

    pub fn read_liveliness_lost(&self, lost: LivelinessLost) -> LivelinessLost {
        let before = self.liveliness_lost.swap(lost.total, Ordering::AcqRel);
        LivelinessLost { total_change: lost.total.saturating_sub(before), ..lost }
    }

    pub fn is_liveliness_lost_new(&self, total: u64) -> bool {
        total > self.liveliness_lost.load(Ordering::Acquire)
    }

    pub fn read_liveliness(&self, now: LivelinessChanged) -> LivelinessChanged {
        let before = std::mem::replace(&mut *self.liveliness.lock(), now);
        let change = |now: u32, before: u32| now.wrapping_sub(before) as i32;
        LivelinessChanged {
            alive_count_change: change(now.alive_count, before.alive_count),
            not_alive_count_change: change(now.not_alive_count, before.not_alive_count),
            ..now
        }
    }

    pub fn is_liveliness_new(&self, changes: u64) -> bool {
        changes > self.liveliness.lock().changes
    }

    pub fn unread_matching(&self) -> UnreadMatching {
        let matches = self.matches.lock();
        UnreadMatching {
            matched: matches.is_matched_new(),
            incompatible: matches.is_incompatible_new(),
        }
    }

    /// Records the loss total. Returns true if waiters have not been woken for it yet.
    pub fn notice_lost(&self, total: u64) -> bool {
        self.noticed_lost.swap(total, Ordering::AcqRel) != total
    }

    pub fn is_lost_new(&self, total: u64) -> bool {
        total > self.lost.load(Ordering::Acquire)
    }

    pub fn is_missed_new(&self, total: u64) -> bool {
        total > self.missed.load(Ordering::Acquire)
    }
}
