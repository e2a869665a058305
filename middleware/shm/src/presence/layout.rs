//! The layout of a presence file.

use std::sync::atomic::{AtomicU32, AtomicU64, Ordering, fence};

use tidewire_idl::Guid;

use super::annex::{Annex, Names};
use super::channel::EndpointKind;
use super::endpoint_qos::{EndpointQos, EndpointQosWords};
use crate::liveliness;
use crate::map::Shared;
use crate::wake::WakeWords;

pub(crate) const MAGIC: u64 = u64::from_le_bytes(*b"tidewire");
/// Raised with every change of the structures below or of what is sent.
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
    /// ns since the Unix epoch.
    pub(crate) started: i64,
    pub(crate) prefix: [u8; 12],
    pub(crate) name_len: u32,
    pub(crate) name: [u8; NAME_MAX],
    pub(crate) wake: WakeWords,
    /// All used slots are below this index.
    pub(crate) slots_used: AtomicU32,
    pub(crate) assertions: Assertions,
    pub(crate) slots: [Slot; SLOTS],
    /// The annex of each slot, by index.
    pub(crate) annexes: [Annex; SLOTS],
}

/// The last liveliness assertions (DDS 1.4, 2.2.3.11) that all endpoints of a participant share, on
/// the clock of [`monotonic_ns`](crate::monotonic_ns).
#[repr(C)]
#[derive(Debug, Default)]
pub(crate) struct Assertions {
    /// The participant's threads run: AUTOMATIC.
    pub(crate) automatic: AtomicU64,
    /// The application has asserted some endpoint: MANUAL_BY_PARTICIPANT.
    pub(crate) manual: AtomicU64,
}

// SAFETY: repr(C), integers and atomics only, so any bits are valid; after publication only the
// atomics change.
unsafe impl Shared for PresenceFile {}

/// The half of `Slot::kind` that holds the endpoint kind.
const KIND_MASK: u32 = 0xffff;

/// One endpoint of the participant; a cache line each, since a reader writes `drained` often.
#[repr(C, align(64))]
pub(crate) struct Slot {
    /// Lower half: the endpoint kind, or 0 if free. Upper half: how often the slot was claimed.
    /// Written last on claiming, and first on freeing.
    kind: AtomicU32,
    /// The participant's epoch up to which this reader has taken everything.
    drained: AtomicU32,
    topic: [AtomicU64; 2],
    /// Publishers made up to this generation of the domain are mapped by this reader.
    attached: AtomicU64,
    /// Samples that fit into this reader's queue, per writer.
    buffer: AtomicU32,
    endpoint_qos: EndpointQosWords,
    /// When this writer was created or last asserted: MANUAL_BY_TOPIC.
    asserted: AtomicU64,
}

#[derive(Clone, Debug)]
pub(crate) struct Entry {
    pub(crate) kind: EndpointKind,
    pub(crate) topic: u128,
    pub(crate) attached: u64,
    pub(crate) buffer: u32,
    pub(crate) names: Names,
    pub(crate) endpoint_qos: EndpointQos,
}

impl Slot {
    /// The endpoint's kind and topic hash; `None` if the slot is free.
    pub(crate) fn read(&self) -> Option<(EndpointKind, u128)> {
        self.consistent(|kind| {
            let [low, high] = &self.topic;
            let topic = u128::from(high.load(Ordering::Relaxed)) << 64
                | u128::from(low.load(Ordering::Relaxed));
            (kind, topic)
        })
    }

    /// Distinguishes successive owners of this slot.
    pub(crate) fn taken(&self) -> u16 {
        (self.kind.load(Ordering::Acquire) >> 16) as u16
    }

    /// Runs `read` as under a seqlock: `None` if the slot is free or was freed meanwhile, which
    /// could mix two endpoints.
    fn consistent<R>(&self, read: impl FnOnce(EndpointKind) -> R) -> Option<R> {
        let before = self.kind.load(Ordering::Acquire);
        let found = read(EndpointKind::decode(before & KIND_MASK)?);
        fence(Ordering::Acquire);
        (self.kind.load(Ordering::Relaxed) == before).then_some(found)
    }

    /// The endpoint's policies without the annex, if it is a `kind` on `topic`.
    pub(crate) fn brief(&self, kind: EndpointKind, topic: u128) -> Option<EndpointQos> {
        let endpoint_qos = self.consistent(|_| self.endpoint_qos.load().0)?;
        (self.read() == Some((kind, topic))).then_some(endpoint_qos)
    }

    /// The same, including the annex.
    pub(super) fn endpoint_qos(
        &self,
        annex: &Annex,
        kind: EndpointKind,
        topic: u128,
    ) -> Option<EndpointQos> {
        let endpoint_qos = self.consistent(|_| {
            let (mut endpoint_qos, annexed) = self.endpoint_qos.load();
            if annexed {
                annex.load().read(&mut endpoint_qos.qos);
            }
            endpoint_qos
        })?;
        (self.read() == Some((kind, topic))).then_some(endpoint_qos)
    }

    pub(super) fn describe(&self, annex: &Annex) -> Option<(EndpointKind, Names, EndpointQos)> {
        self.consistent(|kind| {
            let mut endpoint_qos = self.endpoint_qos.load().0;
            let names = annex.load().read(&mut endpoint_qos.qos);
            (kind, names, endpoint_qos)
        })
    }

    /// Fills a free slot; only the owner calls it, under its own lock, once the annex is written.
    pub(super) fn take(&self, entry: &Entry, epoch: u32) {
        self.topic[0].store(entry.topic as u64, Ordering::Relaxed);
        self.topic[1].store((entry.topic >> 64) as u64, Ordering::Relaxed);
        self.drained.store(epoch, Ordering::Relaxed);
        self.attached.store(entry.attached, Ordering::Relaxed);
        self.buffer.store(entry.buffer, Ordering::Relaxed);
        self.endpoint_qos.store(&entry.endpoint_qos);
        self.asserted.store(liveliness::now(), Ordering::Relaxed);
        let taken = (self.kind.load(Ordering::Relaxed) & !KIND_MASK).wrapping_add(KIND_MASK + 1);
        self.kind.store(taken | entry.kind.encode(), Ordering::Release);
    }

    /// Sets the GUID of an endpoint that was created without one.
    pub(crate) fn identify(&self, guid: Guid) {
        self.endpoint_qos.identify(guid);
    }

    pub(super) fn free(&self) {
        self.kind.fetch_and(!KIND_MASK, Ordering::Release);
        // Writes for the next endpoint must not become visible before this.
        fence(Ordering::Release);
    }

    pub(super) fn is_free(&self) -> bool {
        self.kind.load(Ordering::Relaxed) & KIND_MASK == 0
    }

    pub(crate) fn assert(&self, now: u64) {
        self.asserted.store(now, Ordering::Relaxed);
    }

    pub(crate) fn asserted(&self) -> u64 {
        self.asserted.load(Ordering::Relaxed)
    }

    /// Publishes that everything sent before the participant's epoch became `epoch` was taken.
    pub(crate) fn set_drained(&self, epoch: u32) {
        self.drained.store(epoch, Ordering::Release);
    }

    /// Publishes that the publishers up to `generation` are mapped.
    pub(crate) fn set_attached(&self, generation: u64) {
        self.attached.store(generation, Ordering::Release);
    }

    /// The newest generation of publishers the reader has mapped.
    pub(crate) fn attached(&self) -> u64 {
        self.attached.load(Ordering::Acquire)
    }

    /// Samples of one writer that fit into the reader's queue.
    pub(crate) fn buffer(&self) -> u64 {
        u64::from(self.buffer.load(Ordering::Relaxed))
    }

    /// Whether the reader has taken everything up to `epoch` (which wraps).
    pub(crate) fn has_drained(&self, epoch: u32) -> bool {
        self.drained.load(Ordering::Acquire).wrapping_sub(epoch) as i32 >= 0
    }
}

#[cfg(test)]
mod tests {
    use super::super::channel::Channel;
    use super::*;

    fn slot() -> Slot {
        Slot {
            kind: 0.into(),
            drained: 0.into(),
            topic: [0.into(), 0.into()],
            attached: 0.into(),
            buffer: 0.into(),
            endpoint_qos: EndpointQosWords::default(),
            asserted: 0.into(),
        }
    }

    #[test]
    fn a_slot_round_trips() {
        let slot = slot();
        assert!(slot.read().is_none() && slot.is_free());
        let (kind, topic) = (EndpointKind::Reader(Channel::of(false)), u128::MAX - 5);
        let endpoint_qos = EndpointQos::new(Guid([9; 16]), &tidewire_qos::Qos::event());
        let names = Names::default();
        let entry = Entry {
            kind,
            topic,
            attached: 7,
            buffer: 64,
            names,
            endpoint_qos: endpoint_qos.clone(),
        };
        slot.take(&entry, 9);
        let found = slot.brief(kind, topic).unwrap();
        assert_eq!(
            (found.entity, found.qos.durability),
            (endpoint_qos.entity, endpoint_qos.qos.durability)
        );
        assert!(slot.brief(kind, topic + 1).is_none());
        assert_eq!(slot.read(), Some((kind, topic)));
        assert_eq!((slot.attached(), slot.buffer()), (7, 64));
        assert!(slot.has_drained(9) && !slot.has_drained(10));
        let freed_while_looking = slot.consistent(|_| slot.free());
        assert!(freed_while_looking.is_none() && slot.read().is_none() && slot.is_free());
        slot.take(&entry, 9);
        let replaced_while_looking = slot.consistent(|_| {
            slot.free();
            slot.take(&entry, 9);
        });
        assert!(replaced_while_looking.is_none());
        assert_eq!(slot.read(), Some((kind, topic)));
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
