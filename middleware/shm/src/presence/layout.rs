//! The layout of a presence file, in which a participant describes itself to the others on its
//! host.
//!
//! After a header, the file has a [`EndpointSlot`] for each reader or writer, and an [`Annex`] with the
//! variable-length data of each slot. Only the owner writes them. Peers read them without a lock,
//! and check afterwards that the slot was not reused meanwhile.
//!
//! Readers also report their progress in their slots, by two counters. The participant's *epoch*
//! rises whenever it is woken for a sample. The domain's *generation* rises with each new
//! publisher, among other changes.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering, fence};

use tidewire_idl::Guid;

use super::annex::{Annex, TopicNames};
use super::channel::EndpointKind;
use super::endpoint_qos::{EndpointQos, EndpointQosWords};
use crate::liveliness;
use crate::map::SharedLayout;
use crate::wake::WakeWords;

pub(crate) const MAGIC: u64 = u64::from_le_bytes(*b"tidewire");
/// Participants of different versions ignore each other. Raise it with every incompatible change of
/// the structures below or of what is sent.
pub(crate) const VERSION: u32 = 5;
/// Longest participant name in bytes.
pub(crate) const NAME_MAX: usize = 256;
/// Readers and writers one participant can have.
pub(crate) const SLOTS: usize = 2048;

/// A presence file: written once before it appears under its name, except for the atomics.
#[repr(C)]
pub(crate) struct PresenceFile {
    pub(crate) magic: u64,
    pub(crate) version: u32,
    pub(crate) pid: u32,
    /// When the participant joined, in ns since the Unix epoch.
    pub(crate) started: i64,
    pub(crate) prefix: [u8; 12],
    pub(crate) name_len: u32,
    pub(crate) name: [u8; NAME_MAX],
    pub(crate) wake: WakeWords,
    /// All used slots are below this index.
    pub(crate) slots_used: AtomicU32,
    pub(crate) assertions: LivelinessAssertions,
    pub(crate) slots: [EndpointSlot; SLOTS],
    /// The annex of each slot, by index.
    pub(crate) annexes: [Annex; SLOTS],
}

/// The last liveliness assertions (DDS 1.4, 2.2.3.11) that all endpoints of a participant share, on
/// the clock of [`monotonic_ns`](crate::monotonic_ns).
#[repr(C)]
#[derive(Debug, Default)]
pub(crate) struct LivelinessAssertions {
    /// When the participant last showed that its threads run, for AUTOMATIC writers.
    pub(crate) automatic: AtomicU64,
    /// When the application last asserted any endpoint, for MANUAL_BY_PARTICIPANT writers.
    pub(crate) manual: AtomicU64,
}

// SAFETY: repr(C), integers and atomics only, so any bits are valid; after publication only the
// atomics change.
unsafe impl SharedLayout for PresenceFile {}

/// The lower half of `EndpointSlot::state` holds the endpoint kind.
const KIND_BITS: u32 = 16;
const KIND_MASK: u32 = (1 << KIND_BITS) - 1;
/// Adding this to `EndpointSlot::state` counts one claim.
const ONE_CLAIM: u32 = 1 << KIND_BITS;

/// One endpoint of the participant. Slots share no cache line, since a reader writes
/// `drained_epoch` often.
#[repr(C, align(64))]
pub(crate) struct EndpointSlot {
    /// Lower half: the endpoint kind, or 0 if free. Upper half: how often the slot was claimed.
    /// Written last on claiming, and first on freeing.
    state: AtomicU32,
    /// The participant's epoch up to which this reader has taken everything.
    drained_epoch: AtomicU32,
    /// The low and the high half of the hash that identifies the topic.
    topic_hash: [AtomicU64; 2],
    /// This reader has mapped the publishers that were created up to this generation.
    mapped_generation: AtomicU64,
    /// Samples that fit into this reader's queue, per writer.
    queue_len: AtomicU32,
    endpoint_qos: EndpointQosWords,
    /// When this writer was created or last asserted: MANUAL_BY_TOPIC.
    last_asserted: AtomicU64,
}

/// What a new endpoint writes into its slot and annex.
#[derive(Clone, Debug)]
pub(crate) struct SlotEntry {
    pub(crate) kind: EndpointKind,
    pub(crate) topic_hash: u128,
    /// The generation up to which a reader has mapped the publishers. It is 0 for a writer.
    pub(crate) mapped_generation: u64,
    /// The length of a reader's queue. It is 0 for a writer.
    pub(crate) queue_len: u32,
    pub(crate) names: TopicNames,
    pub(crate) endpoint_qos: EndpointQos,
}

/// What a peer reads from a slot and its annex.
pub(crate) struct EndpointDescription {
    pub(crate) kind: EndpointKind,
    pub(crate) names: TopicNames,
    pub(crate) endpoint_qos: EndpointQos,
}

impl EndpointSlot {
    /// The endpoint's kind and topic hash; `None` if the slot is free.
    pub(crate) fn kind_and_topic(&self) -> Option<(EndpointKind, u128)> {
        self.read_consistently(|kind| {
            let [low, high] = &self.topic_hash;
            let topic_hash = u128::from(high.load(Ordering::Relaxed)) << 64
                | u128::from(low.load(Ordering::Relaxed));
            (kind, topic_hash)
        })
    }

    /// Whether the slot holds a `kind` on `topic_hash`.
    pub(crate) fn holds(&self, kind: EndpointKind, topic_hash: u128) -> bool {
        self.kind_and_topic() == Some((kind, topic_hash))
    }

    /// How often the slot was claimed, which distinguishes its successive owners.
    pub(crate) fn claim_count(&self) -> u16 {
        (self.state.load(Ordering::Acquire) >> KIND_BITS) as u16
    }

    /// Runs `read` as under a seqlock: `None` if the slot is free or was freed meanwhile, which
    /// could mix two endpoints.
    fn read_consistently<R>(&self, read: impl FnOnce(EndpointKind) -> R) -> Option<R> {
        let before = self.state.load(Ordering::Acquire);
        let kind = EndpointKind::decode(before & KIND_MASK)?;
        let found = read(kind);
        // The fence keeps the loads of `read` before the second look at the state.
        fence(Ordering::Acquire);
        (self.state.load(Ordering::Relaxed) == before).then_some(found)
    }

    /// The endpoint's policies without the annex, if it is a `kind` on `topic_hash`.
    pub(crate) fn qos_without_annex(
        &self,
        kind: EndpointKind,
        topic_hash: u128,
    ) -> Option<EndpointQos> {
        let (endpoint_qos, _) = self.read_consistently(|_| self.endpoint_qos.load())?;
        self.holds(kind, topic_hash).then_some(endpoint_qos)
    }

    /// The endpoint's policies including the annex, if it is a `kind` on `topic_hash`.
    pub(super) fn endpoint_qos(
        &self,
        annex: &Annex,
        kind: EndpointKind,
        topic_hash: u128,
    ) -> Option<EndpointQos> {
        let endpoint_qos = self.read_consistently(|_| {
            let (mut endpoint_qos, needs_annex) = self.endpoint_qos.load();
            if needs_annex {
                annex.load().decode_into(&mut endpoint_qos.qos);
            }
            endpoint_qos
        })?;
        self.holds(kind, topic_hash).then_some(endpoint_qos)
    }

    /// All that the endpoint has announced, or `None` if the slot is free.
    pub(super) fn describe(&self, annex: &Annex) -> Option<EndpointDescription> {
        self.read_consistently(|kind| {
            let (mut endpoint_qos, _) = self.endpoint_qos.load();
            let names = annex.load().decode_into(&mut endpoint_qos.qos);
            EndpointDescription { kind, names, endpoint_qos }
        })
    }

    /// Fills a free slot; only the owner calls it, under its own lock, once the annex is written.
    pub(super) fn claim(&self, entry: &SlotEntry, epoch: u32) {
        self.topic_hash[0].store(entry.topic_hash as u64, Ordering::Relaxed);
        self.topic_hash[1].store((entry.topic_hash >> 64) as u64, Ordering::Relaxed);
        self.drained_epoch.store(epoch, Ordering::Relaxed);
        self.mapped_generation.store(entry.mapped_generation, Ordering::Relaxed);
        self.queue_len.store(entry.queue_len, Ordering::Relaxed);
        self.endpoint_qos.store(&entry.endpoint_qos);
        self.last_asserted.store(liveliness::now(), Ordering::Relaxed);

        // This store publishes all of the above.
        let claims = (self.state.load(Ordering::Relaxed) & !KIND_MASK).wrapping_add(ONE_CLAIM);
        self.state.store(claims | entry.kind.encode(), Ordering::Release);
    }

    /// Sets the GUID of an endpoint that was created without one.
    pub(crate) fn identify(&self, guid: Guid) {
        self.endpoint_qos.identify(guid);
    }

    pub(super) fn free(&self) {
        self.state.fetch_and(!KIND_MASK, Ordering::Release);
        // Writes for the next endpoint must not become visible before this.
        fence(Ordering::Release);
    }

    pub(super) fn is_free(&self) -> bool {
        self.state.load(Ordering::Relaxed) & KIND_MASK == 0
    }

    /// Asserts the liveliness of this writer alone.
    pub(crate) fn assert_alive(&self, now: u64) {
        self.last_asserted.store(now, Ordering::Relaxed);
    }

    pub(crate) fn last_asserted(&self) -> u64 {
        self.last_asserted.load(Ordering::Relaxed)
    }

    /// Publishes that everything sent before the participant's epoch became `epoch` was taken.
    pub(crate) fn set_drained(&self, epoch: u32) {
        self.drained_epoch.store(epoch, Ordering::Release);
    }

    /// Publishes that the publishers up to `generation` are mapped.
    pub(crate) fn set_mapped_generation(&self, generation: u64) {
        self.mapped_generation.store(generation, Ordering::Release);
    }

    /// The newest generation of publishers the reader has mapped.
    pub(crate) fn mapped_generation(&self) -> u64 {
        self.mapped_generation.load(Ordering::Acquire)
    }

    /// Samples of one writer that fit into the reader's queue.
    pub(crate) fn queue_len(&self) -> u64 {
        u64::from(self.queue_len.load(Ordering::Relaxed))
    }

    /// Whether the reader has taken everything up to `epoch` (which wraps).
    pub(crate) fn has_drained(&self, epoch: u32) -> bool {
        let epochs_ahead = self.drained_epoch.load(Ordering::Acquire).wrapping_sub(epoch) as i32;
        epochs_ahead >= 0
    }
}

#[cfg(test)]
mod tests {
    use super::super::channel::Channel;
    use super::*;

    fn slot() -> EndpointSlot {
        EndpointSlot {
            state: 0.into(),
            drained_epoch: 0.into(),
            topic_hash: [0.into(), 0.into()],
            mapped_generation: 0.into(),
            queue_len: 0.into(),
            endpoint_qos: EndpointQosWords::default(),
            last_asserted: 0.into(),
        }
    }

    #[test]
    fn a_slot_round_trips() {
        let slot = slot();
        assert!(slot.kind_and_topic().is_none() && slot.is_free());
        let (kind, topic_hash) = (EndpointKind::Reader(Channel::narrowest(false)), u128::MAX - 5);
        let endpoint_qos = EndpointQos::new(Guid([9; 16]), &tidewire_qos::Qos::event());
        let names = TopicNames::default();
        let entry = SlotEntry {
            kind,
            topic_hash,
            mapped_generation: 7,
            queue_len: 64,
            names,
            endpoint_qos: endpoint_qos.clone(),
        };
        slot.claim(&entry, 9);
        let found = slot.qos_without_annex(kind, topic_hash).unwrap();
        assert_eq!(
            (found.entity, found.qos.durability),
            (endpoint_qos.entity, endpoint_qos.qos.durability)
        );
        assert!(slot.qos_without_annex(kind, topic_hash + 1).is_none());
        assert_eq!(slot.kind_and_topic(), Some((kind, topic_hash)));
        assert_eq!((slot.mapped_generation(), slot.queue_len()), (7, 64));
        assert!(slot.has_drained(9) && !slot.has_drained(10));
        let freed_while_looking = slot.read_consistently(|_| slot.free());
        assert!(freed_while_looking.is_none() && slot.kind_and_topic().is_none() && slot.is_free());
        slot.claim(&entry, 9);
        let replaced_while_looking = slot.read_consistently(|_| {
            slot.free();
            slot.claim(&entry, 9);
        });
        assert!(replaced_while_looking.is_none());
        assert_eq!(slot.kind_and_topic(), Some((kind, topic_hash)));
    }

    #[test]
    fn drained_compares_across_the_wrap() {
        let slot = slot();
        slot.set_drained(2);
        assert!(slot.has_drained(u32::MAX));
        assert!(slot.has_drained(2));
        assert!(!slot.has_drained(3));
    }
}
