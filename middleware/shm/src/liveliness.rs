//! Liveliness on one host (DDS 1.4, 2.2.3.11): writers store timestamps in their presence file, and
//! readers compare them with the offered lease.
//!
//! A presence file describes one participant, with a slot for each endpoint. The lock on that file
//! detects killed participants, and liveliness detects those that are stopped or hang.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use rustix::time::{ClockId, clock_gettime};
use tidewire_idl::Guid;
use tidewire_qos::Qos;
use tidewire_qos::policy::{Liveliness, LivelinessKind};

use crate::control::{Control, NO_GENERATION};
use crate::domain::DomainContext;
use crate::matching::{find_writer, matching_writers};
use crate::presence::{EndpointKind, Peer, Peers};

/// The monotonic clock in ns, which is the same in all processes of this host.
pub fn now() -> u64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

/// Whether the writer in slot `slot_index` was asserted within its lease.
pub(crate) fn is_alive(peer: &Peer, slot_index: usize, liveliness: Liveliness, now: u64) -> bool {
    let Some(lease) = liveliness.lease.nanos() else { return true };
    let Some(slot) = peer.slots().get(slot_index) else { return false };
    let participant_asserted = match liveliness.kind {
        LivelinessKind::Automatic => peer.assertions().automatic.load(Ordering::Relaxed),
        LivelinessKind::ManualByParticipant => peer.assertions().manual.load(Ordering::Relaxed),
        LivelinessKind::ManualByTopic => 0,
    };
    let last_asserted = participant_asserted.max(slot.last_asserted());
    now.saturating_sub(last_asserted) <= lease
}

/// Tracks the liveliness of the local writers that match a reader. A check costs a few loads per
/// writer, unless endpoints have changed.
pub struct WriterWatch {
    peers: Arc<Peers>,
    control: Arc<Control>,
    topic_hash: u128,
    requested: Qos,
    /// The value of the domain's change counter at which `writers` was listed.
    generation: u64,
    writers: Vec<WatchedWriter>,
}

struct WatchedWriter {
    peer: Arc<Peer>,
    slot_index: usize,
    guid: Guid,
    liveliness: Liveliness,
}

impl WriterWatch {
    pub(crate) fn new(context: &DomainContext, topic_hash: u128, requested: Qos) -> Self {
        Self {
            peers: context.peers.clone(),
            control: context.control.clone(),
            topic_hash,
            requested,
            generation: NO_GENERATION,
            writers: Vec::new(),
        }
    }

    /// Each writer, and whether it is alive at `now`.
    pub fn look(&mut self, now: u64) -> impl Iterator<Item = (Guid, bool)> {
        let generation = self.control.generation();
        if generation != self.generation {
            self.generation = generation;
            self.writers = matching_writers(&self.peers, self.topic_hash, &self.requested)
                .map(|writer| WatchedWriter {
                    guid: writer.guid(),
                    liveliness: writer.qos().liveliness,
                    slot_index: writer.slot_index,
                    peer: writer.peer,
                })
                .collect();
        }
        self.writers.iter().map(move |writer| {
            (writer.guid, is_alive(&writer.peer, writer.slot_index, writer.liveliness, now))
        })
    }
}

/// The ownership strengths of a topic's local writers. Only a writer that is alive has one.
pub struct WriterStrengths {
    peers: Arc<Peers>,
    topic_hash: u128,
}

impl WriterStrengths {
    pub(crate) fn new(peers: Arc<Peers>, topic_hash: u128) -> Self {
        Self { peers, topic_hash }
    }

    /// The OWNERSHIP_STRENGTH of a writer; `None` if it is unknown, gone or not alive.
    pub fn of(&self, writer: Guid) -> Option<i32> {
        let (peer, slot_index) = find_writer(&self.peers, self.topic_hash, writer)?;
        let slot = peer.slots().get(slot_index)?;
        let offered = slot.qos_without_annex(EndpointKind::Writer, self.topic_hash)?.qos;
        let alive = offered.liveliness.lease.is_infinite()
            || is_alive(&peer, slot_index, offered.liveliness, now());
        alive.then_some(offered.ownership_strength)
    }
}
