//! The fragmented samples of one remote writer, and their limit in bytes.
//!
//! A sample is *held* while it is incomplete or not yet taken, and *released* once all local
//! readers have taken it. When a new sample would exceed the limit, held ones that no RELIABLE
//! reader needs are *evicted*. If there are none, the new one is *refused*: RustDDS does not see
//! its fragments, and so requests them again.
//!
//! RustDDS gets only a *placeholder* for each sample, which carries its id. Timeouts are counted in
//! *ticks* of one second. *Progress* is a fragment of an incomplete sample, or a release.

use std::collections::BTreeMap;
use std::ops::Range;

use tidewire_qos::Durability;
use tidewire_transport::dds::RemoteEndpoint;

use super::datagram::Replacement;
use super::sample::HeldSample;
use super::wire::{EntityId, Fragment};
use super::{NO_SAMPLE, SampleId};
use crate::cache::{BURST_BYTES, SAMPLE_OVERHEAD_BYTES};

/// This many samples are held whatever their size: one being taken, and one arriving.
const MIN_SAMPLES: usize = 2;

/// After this many ticks with refusals and without progress, the held samples are dropped, so that
/// no writer stalls for good.
pub(super) const MAX_STALLED_TICKS: u32 = 15;

/// An obsolete sample that is complete may be evicted after this many ticks. By then readers have
/// taken it, if they ever will.
pub(super) const GRACE_TICKS: u32 = 2;

/// What discovery says of a writer.
pub(super) struct WriterAnnouncement {
    pub topic: String,
    pub is_reliable: bool,
    is_durable: bool,
    is_lost: bool,
}

impl WriterAnnouncement {
    pub fn of(writer: &RemoteEndpoint) -> Self {
        Self {
            topic: writer.topic.clone(),
            is_reliable: writer.qos.reliability.is_reliable(),
            is_durable: writer.qos.durability > Durability::Volatile,
            is_lost: false,
        }
    }
}

#[derive(Default)]
pub(super) struct RemoteWriter {
    /// This is `None` while the writer's fragments precede its discovery.
    pub announcement: Option<WriterAnnouncement>,
    /// The held samples by their sequence numbers.
    samples: BTreeMap<u64, HeldSample>,
    pub held_bytes: usize,
    /// The released sample with the highest sequence number.
    last_released: ReleasedSample,
    /// What RustDDS last got as a whole placeholder. Further fragments of it are dropped until the
    /// next tick.
    last_repetition: Option<Repetition>,
    /// Whether a sample was refused since the last tick.
    has_refused: bool,
    /// The ticks since the last progress.
    pub idle_ticks: u32,
    /// Those of the idle ticks in which a sample was refused.
    stalled_ticks: u32,
}

/// These are ordered by sequence number first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct ReleasedSample {
    sequence: u64,
    id: SampleId,
}

/// A complete sample that the writer sends again, and the reader that it addresses.
#[derive(PartialEq, Eq)]
struct Repetition {
    sequence: u64,
    reader: EntityId,
}

impl RemoteWriter {
    /// Whether this is the writer's topic, or its topic is not known yet.
    pub fn may_write(&self, topic: &str) -> bool {
        self.announcement.as_ref().is_none_or(|announcement| announcement.topic == topic)
    }

    pub fn may_be_durable(&self) -> bool {
        self.announcement.as_ref().is_none_or(|announcement| announcement.is_durable)
    }

    pub fn mark_lost(&mut self) {
        if let Some(announcement) = &mut self.announcement {
            announcement.is_lost = true;
        }
        self.restart_timeouts();
    }

    /// Whether the writer is lost or undiscovered, and readers have had time to take its samples.
    pub fn is_gone(&self) -> bool {
        self.idle_ticks >= GRACE_TICKS
            && self.announcement.as_ref().is_none_or(|announcement| announcement.is_lost)
    }

    /// The id for the placeholder of a released sample, if that need not be reassembled again.
    pub fn id_of_released(&self, sequence: u64) -> Option<SampleId> {
        if sequence == self.last_released.sequence {
            return Some(self.last_released.id);
        }
        // A durable writer repeats its history for each new reader, which does need those samples.
        let is_past = sequence < self.last_released.sequence && !self.may_be_durable();
        is_past.then_some(NO_SAMPLE)
    }

    pub fn id_of_held(&self, sequence: u64) -> Option<SampleId> {
        self.samples.get(&sequence).map(|sample| sample.id)
    }

    pub fn sample_mut(&mut self, sequence: u64) -> Option<&mut HeldSample> {
        self.samples.get_mut(&sequence)
    }

    /// Begins to hold the sample of `fragment`, or returns false if it is refused. `is_reliable`
    /// says whether the writer and one of its local readers are RELIABLE.
    pub fn admit(&mut self, id: SampleId, fragment: &Fragment<'_>, is_reliable: bool) -> bool {
        let bytes = fragment.sample_size + SAMPLE_OVERHEAD_BYTES;
        if !self.make_room(bytes, is_reliable) {
            // Samples are delivered in order, so the held ones all wait for one that precedes them.
            // That one is admitted beyond the limit.
            let precedes_all_held = self.samples.range(..fragment.sequence).next().is_none();
            if !precedes_all_held {
                self.has_refused = true;
                return false;
            }
        }

        let mut sample = HeldSample::new(id, fragment);
        // An old sample may never be taken: RustDDS does not deliver a repetition of what its cache
        // still has.
        sample.is_evictable = fragment.sequence <= self.last_released.sequence;
        self.held_bytes += bytes;
        self.samples.insert(fragment.sequence, sample);
        true
    }

    /// Evicts samples, oldest first, until `bytes` more fit. Returns whether they do.
    fn make_room(&mut self, bytes: usize, is_reliable: bool) -> bool {
        while self.samples.len() >= MIN_SAMPLES && self.held_bytes + bytes > BURST_BYTES {
            let victim =
                self.samples.iter().find(|(_, sample)| !is_reliable || sample.is_evictable);
            let Some((&sequence, _)) = victim else { return false };
            self.remove(sequence);
        }
        true
    }

    /// Adds a fragment to its admitted sample.
    pub fn insert(&mut self, fragment: &Fragment<'_>) -> Option<Replacement> {
        let sample = self.samples.get_mut(&fragment.sequence)?;
        let was_complete = sample.is_complete();
        let id = sample.insert(fragment)?;
        if was_complete {
            return self.replace_repeated(id, fragment);
        }
        self.restart_timeouts();
        Some(Replacement::Part(id))
    }

    /// Handles a fragment of a sample that is or was complete. A local reader may still have to
    /// acknowledge it.
    pub fn replace_repeated(
        &mut self,
        id: SampleId,
        fragment: &Fragment<'_>,
    ) -> Option<Replacement> {
        let repetition = Some(Repetition { sequence: fragment.sequence, reader: fragment.reader });
        if self.last_repetition == repetition {
            return None;
        }
        if !fragment.can_carry_whole() {
            return Some(Replacement::Part(id));
        }
        self.last_repetition = repetition;
        Some(Replacement::Whole(id))
    }

    /// Frees the samples up to `sequence`, which all readers have taken.
    pub fn release(&mut self, sequence: u64, id: SampleId) {
        self.last_released = self.last_released.max(ReleasedSample { sequence, id });
        while let Some((&oldest, _)) = self.samples.range(..=sequence).next() {
            self.remove(oldest);
        }
        self.restart_timeouts();
    }

    /// Notes that the writer will not send these samples again. They stay until their room is
    /// needed, since the writer may have said that to other readers only.
    pub fn mark_obsolete(&mut self, sequences: Range<u64>) {
        // The range comes from the network, and `range_mut` panics on a reversed one.
        if sequences.is_empty() {
            return;
        }
        for (_, sample) in self.samples.range_mut(sequences) {
            // An incomplete sample is of no use any more. A complete one gets `GRACE_TICKS`.
            sample.is_evictable |= !sample.is_complete();
            sample.obsolete_ticks.get_or_insert(0);
        }
    }

    pub fn tick(&mut self) {
        self.last_repetition = None;
        for sample in self.samples.values_mut() {
            if let Some(ticks) = &mut sample.obsolete_ticks {
                *ticks = ticks.saturating_add(1);
                sample.is_evictable |= *ticks >= GRACE_TICKS;
            }
        }

        self.idle_ticks = self.idle_ticks.saturating_add(1);
        if self.has_refused {
            self.has_refused = false;
            self.stalled_ticks += 1;
        }
        if self.stalled_ticks >= MAX_STALLED_TICKS {
            self.samples.clear();
            self.held_bytes = 0;
            self.restart_timeouts();
        }
    }

    fn restart_timeouts(&mut self) {
        self.idle_ticks = 0;
        self.stalled_ticks = 0;
    }

    fn remove(&mut self, sequence: u64) {
        if let Some(sample) = self.samples.remove(&sequence) {
            self.held_bytes -= sample.size + SAMPLE_OVERHEAD_BYTES;
        }
    }
}
