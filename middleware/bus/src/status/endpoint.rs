//! Keeps the statuses of one reader or writer, and what the application has read of them.
//!
//! The matched and incompatible *peers* (the readers of a writer's topic, or the reverse) are
//! merged here from shared memory and DDS discovery. The endpoint counts the other statuses itself,
//! and passes their totals in. A `read_*` method resets a status's change, and an `is_*_new` method
//! only tells whether there is one.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use parking_lot::Mutex;
use tidewire_idl::Guid;
use tidewire_qos::policy::DataRepresentation;
use tidewire_qos::{Mismatch, Qos};
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::{Discovered, RemoteEndpoint};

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
    /// This is locked for a whole refresh, so that no thread sees "unchanged" while another is
    /// still recording a change.
    local_peers: Mutex<LocalPeers>,
    /// The loss total for which waiters were last woken.
    noticed_lost: AtomicU64,
    lost_when_read: AtomicU64,
    missed_when_read: AtomicU64,
    liveliness_lost_when_read: AtomicU64,
    liveliness_when_read: Mutex<LivelinessChanged>,
}

/// What shared memory reported at the last refresh.
struct LocalPeers {
    /// Shared memory's generation changes whenever an endpoint on this host comes or goes.
    generation: u64,
    /// The local endpoints on the topic, each with its incompatible policies.
    endpoints: Vec<(Guid, Vec<Mismatch>)>,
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
            local_peers: Mutex::new(LocalPeers { generation: u64::MAX, endpoints: Vec::new() }),
            noticed_lost: AtomicU64::new(0),
            lost_when_read: AtomicU64::new(0),
            missed_when_read: AtomicU64::new(0),
            liveliness_lost_when_read: AtomicU64::new(0),
            liveliness_when_read: Mutex::default(),
        })
    }

    /// Makes the next refresh ask DDS again.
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
        let shm_has_changed = local_peers.generation != generation;
        let dds_has_changed = self.is_stale.swap(false, Ordering::AcqRel);
        if !dds_has_changed && !shm_has_changed {
            return false;
        }

        if shm_has_changed {
            local_peers.generation = generation;
            local_peers.endpoints = match (&core.shm, role) {
                (Some(shm), EndpointRole::Writer) => shm.readers_of(spec),
                (Some(shm), EndpointRole::Reader) => shm.writers_of(spec),
                (None, _) => Vec::new(),
            };
        }
        let mut peers = remote_peers(core, spec, role, over_dds());
        for (guid, mismatches) in &local_peers.endpoints {
            if mismatches.is_empty() {
                peers.insert(*guid);
            }
        }

        let mut matches = self.matches.lock();
        let mut changed = matches.set_peers(&peers);
        for (guid, mismatches) in &local_peers.endpoints {
            let policies = mismatches.iter().map(|mismatch| mismatch.policy);
            changed |= matches.add_incompatible(*guid, policies);
        }
        matches.retain_incompatible(|guid| {
            local_peers.endpoints.iter().any(|(peer, _)| peer == guid) || is_discovered(core, guid)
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
        let peers: Vec<(Guid, Qos)> = dds.with_discovered(|known| {
            opposite_endpoints(known, role)
                .values()
                .filter(|peer| peer.topic == spec.topic)
                .filter(|peer| {
                    peer.type_name == spec.type_name && peer.guid.is_keyed() == spec.keyed
                })
                .map(|peer| (peer.guid, peer.qos.clone()))
                .collect()
        });

        let mut qos = spec.qos.clone();
        if role == EndpointRole::Reader && qos.data_representation.is_empty() {
            // A reader that names no representation accepts both.
            qos.data_representation = vec![DataRepresentation::Xcdr1, DataRepresentation::Xcdr2];
        }
        for (guid, peer_qos) in peers {
            match role {
                EndpointRole::Writer => self.add_incompatible(guid, &qos, &peer_qos),
                EndpointRole::Reader => self.add_incompatible(guid, &peer_qos, &qos),
            }
        }
    }

    /// Counts the peer `guid` as incompatible, if `offered` does not satisfy `requested`.
    pub fn add_incompatible(&self, guid: Guid, offered: &Qos, requested: &Qos) {
        let mismatches = tidewire_qos::check(offered, requested);
        let policies = mismatches.iter().map(|mismatch| mismatch.policy);
        self.matches.lock().add_incompatible(guid, policies);
    }

    /// Whether `guid` was matched at the last refresh.
    pub fn is_matched(&self, guid: &Guid) -> bool {
        self.matches.lock().peers().contains(guid)
    }

    /// Whether `guid` was matched recently, and no longer is.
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
        let before = self.lost_when_read.swap(total, Ordering::AcqRel);
        SampleLost { total, total_change: total.saturating_sub(before) }
    }

    pub fn read_missed(&self, missed: DeadlineMissed) -> DeadlineMissed {
        let before = self.missed_when_read.swap(missed.total, Ordering::AcqRel);
        DeadlineMissed { total_change: missed.total.saturating_sub(before), ..missed }
    }

    pub fn read_liveliness_lost(&self, lost: LivelinessLost) -> LivelinessLost {
        let before = self.liveliness_lost_when_read.swap(lost.total, Ordering::AcqRel);
        LivelinessLost { total_change: lost.total.saturating_sub(before), ..lost }
    }

    pub fn is_liveliness_lost_new(&self, total: u64) -> bool {
        total > self.liveliness_lost_when_read.load(Ordering::Acquire)
    }

    pub fn read_liveliness(&self, now: LivelinessChanged) -> LivelinessChanged {
        let before = std::mem::replace(&mut *self.liveliness_when_read.lock(), now);
        let change = |now: u32, before: u32| now.wrapping_sub(before) as i32;
        LivelinessChanged {
            alive_count_change: change(now.alive_count, before.alive_count),
            not_alive_count_change: change(now.not_alive_count, before.not_alive_count),
            ..now
        }
    }

    pub fn is_liveliness_new(&self, changes: u64) -> bool {
        changes > self.liveliness_when_read.lock().changes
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
        total > self.lost_when_read.load(Ordering::Acquire)
    }

    pub fn is_missed_new(&self, total: u64) -> bool {
        total > self.missed_when_read.load(Ordering::Acquire)
    }
}

/// Those of the DDS matches with which samples are really exchanged over DDS.
fn remote_peers(
    core: &ParticipantCore,
    spec: &EndpointSpec,
    role: EndpointRole,
    dds_matches: Vec<Guid>,
) -> BTreeSet<Guid> {
    let mut peers: BTreeSet<Guid> =
        dds_matches.into_iter().filter(|guid| !core.is_local(&guid.prefix())).collect();
    if let Some(dds) = &core.dds {
        // RustDDS matches by topic name alone. An unknown endpoint belongs to this participant.
        dds.with_discovered(|known| {
            let endpoints = opposite_endpoints(known, role);
            peers.retain(|guid| {
                endpoints.get(guid).is_none_or(|peer| peer.type_name == spec.type_name)
            });
        });
    }
    peers
}

fn opposite_endpoints(known: &Discovered, role: EndpointRole) -> &BTreeMap<Guid, RemoteEndpoint> {
    match role {
        EndpointRole::Writer => &known.readers,
        EndpointRole::Reader => &known.writers,
    }
}

fn is_discovered(core: &ParticipantCore, guid: &Guid) -> bool {
    let Some(dds) = &core.dds else { return false };
    dds.with_discovered(|known| {
        known.writers.contains_key(guid) || known.readers.contains_key(guid)
    })
}
