//! The samples of one remote writer that are incomplete or not yet taken, and their limit in bytes.

use std::collections::BTreeMap;
use std::ops::Range;

use tidewire_qos::Durability;
use tidewire_transport::dds::RemoteEndpoint;

use super::datagram::{Fragment, Replacement};
use super::sample::Sample;
use super::{RELEASED, SampleId};
use crate::cache::{BURST_BYTES, OVERHEAD};

/// This many samples are held whatever their size: one being taken, and one arriving.
const MIN_SAMPLES: usize = 2;

/// After this many ticks with refusals and without progress, the held samples are dropped, so that no writer stalls for good.
pub(super) const MAX_STALLED_TICKS: u32 = 15;

/// An obsolete sample that is complete may be evicted after this many ticks. By then readers have taken it, if they ever will.
pub(super) const GRACE_TICKS: u32 = 2;

/// What discovery says of a writer.
pub(super) struct Announcement {
    pub topic: String,
    pub reliable: bool,
    durable: bool,
    lost: bool,
}

impl Announcement {
    pub fn of(writer: &RemoteEndpoint) -> Self {
        Self {
            topic: writer.topic.clone(),
            reliable: writer.qos.reliability.is_reliable(),
            durable: writer.qos.durability > Durability::Volatile,
            lost: false,
        }
    }
}

#[derive(Default)]
pub(super) struct Writer {
    /// `None` while its fragments precede its discovery.
    pub announcement: Option<Announcement>,
    /// By sequence number.
    samples: BTreeMap<u64, Sample>,
    pub bytes: usize,
    /// The highest sequence number that all readers have taken, and that sample's id.
    released: u64,
    released_id: SampleId,
    /// The sample and reader that RustDDS last got whole. Further fragments of it are dropped, until the next tick.
    repeated: Option<(u64, [u8; 4])>,
    /// Whether a sample was refused since the last tick.
    refused: bool,
    /// The ticks since the last progress, and those of them with a refusal.
    pub idle_ticks: u32,
    stalled_ticks: u32,
}

impl Writer {
    pub fn may_write(&self, topic: &str) -> bool {
        self.announcement.as_ref().is_none_or(|announcement| announcement.topic == topic)
    }

    pub fn may_be_durable(&self) -> bool {
        self.announcement.as_ref().is_none_or(|announcement| announcement.durable)
    }

    pub fn lose(&mut self) {
        if let Some(announcement) = &mut self.announcement {
            announcement.lost = true;
        }
        self.progress();
    }

    /// Whether it is lost or undiscovered, and readers have had time to take its samples.
    pub fn is_gone(&self) -> bool {
        self.idle_ticks >= GRACE_TICKS && self.announcement.as_ref().is_none_or(|it| it.lost)
    }

    /// The id of a sample that need not be reassembled again. A durable writer repeats its history for each new reader.
    pub fn id_of_released(&self, sequence: u64) -> Option<SampleId> {
        if sequence == self.released {
            return Some(self.released_id);
        }
        (sequence < self.released && !self.may_be_durable()).then_some(RELEASED)
    }

    pub fn id_of(&self, sequence: u64) -> Option<SampleId> {
        self.samples.get(&sequence).map(|sample| sample.id)
    }

    pub fn sample(&mut self, sequence: u64) -> Option<&mut Sample> {
        self.samples.get_mut(&sequence)
    }

    /// Starts the sample of `fragment`, after evicting others at the limit. If they are `reliable` and still needed, it is
    /// refused instead and will be sent again, unless they all wait for it.
    pub fn admit(&mut self, id: SampleId, fragment: &Fragment<'_>, reliable: bool) -> Option<()> {
        let bytes = fragment.sample_size + OVERHEAD;
        while self.samples.len() >= MIN_SAMPLES && self.bytes + bytes > BURST_BYTES {
            let mut evictable = self.samples.iter().filter(|(_, it)| !reliable || it.evictable);
            if let Some((&sequence, _)) = evictable.next() {
                self.remove(sequence);
            } else if self.samples.range(..fragment.sequence).next().is_none() {
                break;
            } else {
                self.refused = true;
                return None;
            }
        }
        let mut sample = Sample::new(id, fragment);
        // RustDDS never delivers a repetition of what its cache still has.
        sample.evictable = fragment.sequence <= self.released;
        self.bytes += bytes;
        self.samples.insert(fragment.sequence, sample);
        Some(())
    }

    /// Adds a fragment to its admitted sample.
    pub fn insert(&mut self, fragment: &Fragment<'_>) -> Option<Replacement> {
        let sample = self.samples.get_mut(&fragment.sequence)?;
        let was_complete = sample.is_complete();
        let id = sample.insert(fragment)?;
        if was_complete {
            return self.repeat(id, fragment);
        }
        self.progress();
        Some(Replacement::Part(id))
    }

    /// Handles a fragment of a sample that is or was complete. A local reader may still have to acknowledge it.
    pub fn repeat(&mut self, id: SampleId, fragment: &Fragment<'_>) -> Option<Replacement> {
        let repeated = Some((fragment.sequence, fragment.reader));
        if self.repeated == repeated {
            return None;
        }
        if !fragment.can_carry_whole() {
            return Some(Replacement::Part(id));
        }
        self.repeated = repeated;
        Some(Replacement::Whole(id))
    }

    /// Frees the samples up to `sequence`, which all readers have taken.
    pub fn release(&mut self, sequence: u64, id: SampleId) {
        (self.released, self.released_id) = (self.released, self.released_id).max((sequence, id));
        while let Some((&oldest, _)) = self.samples.range(..=sequence).next() {
            self.remove(oldest);
        }
        self.progress();
    }

    /// Notes that the writer will not send these samples again. They stay until the limit, since that may concern other readers.
    pub fn mark_obsolete(&mut self, sequences: Range<u64>) {
        if sequences.is_empty() {
            return;
        }
        for (_, sample) in self.samples.range_mut(sequences) {
            sample.evictable |= !sample.is_complete();
            sample.obsolete_ticks.get_or_insert(0);
        }
    }

    pub fn tick(&mut self) {
        self.repeated = None;
        for sample in self.samples.values_mut() {
            if let Some(ticks) = &mut sample.obsolete_ticks {
                *ticks = ticks.saturating_add(1);
                sample.evictable |= *ticks >= GRACE_TICKS;
            }
        }
        self.idle_ticks = self.idle_ticks.saturating_add(1);
        self.stalled_ticks += u32::from(std::mem::take(&mut self.refused));
        if self.stalled_ticks >= MAX_STALLED_TICKS {
            (self.samples, self.bytes) = (BTreeMap::new(), 0);
            self.progress();
        }
    }

    fn progress(&mut self) {
        (self.idle_ticks, self.stalled_ticks) = (0, 0);
    }

    fn remove(&mut self, sequence: u64) {
        if let Some(sample) = self.samples.remove(&sequence) {
            self.bytes -= sample.size + OVERHEAD;
        }
    }
}
