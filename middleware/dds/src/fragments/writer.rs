//! The samples of one remote writer that are incomplete or not yet taken, and their limit in bytes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use tidewire_qos::Durability;
use tidewire_transport::dds::RemoteEndpoint;

use super::SampleId;
use super::datagram::Fragment;
use super::sample::Sample;
use crate::cache::{BURST_BYTES, OVERHEAD};

/// This many samples are held whatever their size: one being taken, and one arriving.
const MIN_SAMPLES: usize = 2;

/// Samples are freed when their writer is gone or refused for this long without progress. It exceeds the 12 s after which
/// RustDDS forgets the fragments of an incomplete sample, so that it requests all of them again.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_secs(15);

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
    bytes: usize,
    /// All readers are past this sequence number.
    released: u64,
    /// Whether a sample was refused since the last progress.
    refused: bool,
    /// When [`prune`](Self::prune) first ran after the last progress.
    idle_since: Option<Instant>,
}

impl Writer {
    pub fn may_write(&self, topic: &str) -> bool {
        self.announcement.as_ref().is_none_or(|announcement| announcement.topic == topic)
    }

    pub fn may_be_durable(&self) -> bool {
        self.announcement.as_ref().is_none_or(|announcement| announcement.durable)
    }

    /// Its complete samples stay for a while, since readers may not have taken them yet.
    pub fn lose(&mut self) {
        if let Some(announcement) = &mut self.announcement {
            announcement.lost = true;
        }
        self.progress();
    }

    pub fn is_released(&self, sequence: u64) -> bool {
        sequence <= self.released
    }

    pub fn id_of(&self, sequence: u64) -> Option<SampleId> {
        self.samples.get(&sequence).map(|sample| sample.id)
    }

    pub fn sample(&mut self, sequence: u64) -> Option<&mut Sample> {
        self.samples.get_mut(&sequence)
    }

    /// Starts the sample of `fragment`. At the limit, a `reliable` sample is refused and will be sent again, unless the held
    /// samples wait for it. Otherwise the oldest are evicted.
    pub fn admit(&mut self, id: SampleId, fragment: &Fragment<'_>, reliable: bool) -> Option<()> {
        let bytes = fragment.sample_size + OVERHEAD;
        while self.samples.len() >= MIN_SAMPLES
            && self.bytes + bytes > BURST_BYTES
            && let Some((&oldest, sample)) = self.samples.first_key_value()
        {
            if !reliable || sample.is_taken() {
                self.remove(oldest);
            } else if fragment.sequence < oldest {
                break;
            } else {
                self.refused = true;
                return None;
            }
        }
        self.bytes += bytes;
        self.samples.insert(fragment.sequence, Sample::new(id, fragment));
        Some(())
    }

    /// Adds a fragment to its admitted sample.
    pub fn insert(&mut self, fragment: &Fragment<'_>) -> Option<SampleId> {
        let sample = self.samples.get_mut(&fragment.sequence)?;
        let (id, complete) = (sample.insert(fragment), sample.is_complete());
        if !complete {
            self.progress();
        }
        id
    }

    /// Frees the samples up to `sequence`, which all readers have taken.
    pub fn release(&mut self, sequence: u64) {
        self.released = self.released.max(sequence);
        while let Some((&oldest, _)) = self.samples.range(..=sequence).next() {
            self.remove(oldest);
        }
        self.progress();
    }

    /// Frees the samples that the writer can no longer complete.
    pub fn drop_incomplete_before(&mut self, first: u64) {
        let incomplete = self.samples.extract_if(..first, |_, sample| !sample.is_complete());
        self.bytes -= incomplete.map(|(_, sample)| sample.size + OVERHEAD).sum::<usize>();
    }

    /// Frees the samples if they block newer ones and no reader takes them. Returns whether the writer is still of interest.
    pub fn prune(&mut self, now: Instant) -> bool {
        let idle = now.saturating_duration_since(*self.idle_since.get_or_insert(now));
        if idle < STALL_TIMEOUT {
            return true;
        }
        if self.refused {
            (self.samples, self.bytes) = (BTreeMap::new(), 0);
            self.progress();
        }
        self.announcement.as_ref().is_some_and(|announcement| !announcement.lost)
    }

    fn progress(&mut self) {
        (self.refused, self.idle_since) = (false, None);
    }

    fn remove(&mut self, sequence: u64) {
        if let Some(sample) = self.samples.remove(&sequence) {
            self.bytes -= sample.size + OVERHEAD;
        }
    }
}
