//! The samples that wait in a reader's own memory, and the pressure that they put on its writers.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::KeyHash;
use tidewire_memory::Charge;
use tidewire_transport::dds::{DdsSample, Pressure, PressureGauge};

use super::queued::QueuedSample;

/// Beyond this queue length, filtered-out changes are not recorded. A reader whose cache stays full
/// may then report no writers for an instance that a weaker writer still writes.
const MAX_FILTERED_ENTRIES: usize = 65_536;

/// A queue with no more holes than this is never compacted.
const MIN_HOLES_TO_COMPACT: usize = 64;

/// Beyond this backlog acknowledgments are withheld, until half of it is taken. It rides out a hiccup of the reader, and is small
/// enough for samples to be taken while they are still in the CPU's cache.
const WITHHOLDING_BYTES: usize = 16 << 20;

/// A queue that a backlog has grown beyond this many entries is freed once it is empty.
const MAX_IDLE_CAPACITY: usize = 16_384;

#[derive(Default)]
pub(super) struct SampleQueue {
    /// Replaced samples leave a hole, so that positions stay.
    pub(super) samples: VecDeque<Option<QueuedSample>>,
    /// Position of the first entry of `samples`.
    first: u64,
    /// Positions by instance, under KEEP_LAST.
    pub(super) instances: HashMap<HistoryKey, VecDeque<u64>>,
    pub(super) bytes: usize,
    /// The number of `None` entries in `samples`.
    pub(super) holes: usize,
    charge: Charge,
    /// Present while the reader slows down its remote writers instead of losing their samples.
    pub(super) gauge: Option<Arc<PressureGauge>>,
    /// Whether it has ever refused samples.
    pub(super) has_refused: bool,
}

/// Samples with the same history key replace each other. An instance's data and its ends have
/// different keys, so that the last value stays.
pub(super) type HistoryKey = (KeyHash, bool);

fn history_key(arrived: &QueuedSample) -> HistoryKey {
    (arrived.sample.key, arrived.is_end())
}

pub(super) fn queued_bytes(payload: &Bytes) -> usize {
    payload.len() + size_of::<Option<QueuedSample>>()
}

impl SampleQueue {
    /// Whether the process's memory budget allows another sample.
    pub(super) fn has_room(&self) -> bool {
        self.charge.has_room()
    }

    /// The oldest sample.
    pub(super) fn pop(&mut self) -> Option<QueuedSample> {
        while let Some(entry) = self.samples.pop_front() {
            self.first += 1;
            match entry {
                Some(arrived) => {
                    self.unindex(&arrived);
                    self.account();
                    return Some(arrived);
                }
                None => self.holes -= 1,
            }
        }
        None
    }

    /// Brings the memory budget and the pressure up to date.
    fn account(&mut self) {
        self.charge.set(self.bytes);
        if self.samples.is_empty() && self.samples.capacity() > MAX_IDLE_CAPACITY {
            self.samples = VecDeque::new();
        }
        let Some(gauge) = &self.gauge else { return };
        let before = gauge.get();
        let pressure = self.pressure_after(before);
        if pressure != before {
            gauge.set(pressure);
            self.has_refused |= pressure == Pressure::Refusing;
        }
    }

    /// Each pressure ends well below where it begins, since each change costs a round trip to the writer.
    fn pressure_after(&self, before: Pressure) -> Pressure {
        let margin = if before == Pressure::Refusing { self.bytes / 4 } else { 0 };
        let limit =
            if before == Pressure::Relaxed { WITHHOLDING_BYTES } else { WITHHOLDING_BYTES / 2 };
        if !self.charge.has_room_after(margin) {
            Pressure::Refusing
        } else if self.bytes > limit {
            Pressure::Withholding
        } else {
            Pressure::Relaxed
        }
    }

    /// Appends a filtered-out change. Returns false if that is redundant: the first of a writer's
    /// run is enough.
    pub(super) fn push_filtered(&mut self, mut change: QueuedSample) -> bool {
        let name = |arrived: &QueuedSample| {
            let DdsSample { writer, key, state, .. } = arrived.sample;
            (arrived.filter_state, writer, key, state)
        };
        let repeats = self.samples.back().and_then(Option::as_ref).map(name) == Some(name(&change));
        let adds = !repeats && self.samples.len() < MAX_FILTERED_ENTRIES;
        if adds {
            change.sample.payload = Bytes::new();
            self.push(change, None);
        }
        adds
    }

    pub(super) fn clear(&mut self) {
        self.samples.clear();
        self.instances.clear();
        (self.bytes, self.holes) = (0, 0);
        self.account();
    }

    /// Updates the index after the first entry was taken.
    fn unindex(&mut self, taken: &QueuedSample) {
        self.bytes -= queued_bytes(&taken.sample.payload);
        if self.instances.is_empty() {
            return;
        }
        let place = history_key(taken);
        let Some(positions) = self.instances.get_mut(&place) else { return };
        // Not every entry of an instance is in the index.
        if positions.front() == Some(&(self.first - 1)) {
            positions.pop_front();
        }
        if positions.is_empty() {
            self.instances.remove(&place);
        }
    }

    /// Reinserts the first entry, which can no longer be replaced.
    pub(super) fn put_back(&mut self, arrived: QueuedSample) {
        self.first -= 1;
        self.bytes += queued_bytes(&arrived.sample.payload);
        self.samples.push_front(Some(arrived));
        self.account();
    }

    pub(super) fn push(&mut self, arrived: QueuedSample, depth: Option<usize>) -> usize {
        let position = self.first + self.samples.len() as u64;
        let mut replaced = 0;
        if let Some(depth) = depth.filter(|_| arrived.counts_in_depth()) {
            let positions = self.instances.entry(history_key(&arrived)).or_default();
            positions.push_back(position);
            if positions.len() > depth
                && let Some(oldest) = positions.pop_front()
                && let Some(old) = self.samples[(oldest - self.first) as usize].take()
            {
                self.bytes -= queued_bytes(&old.sample.payload);
                self.holes += 1;
                replaced = 1;
            }
        }
        self.bytes += queued_bytes(&arrived.sample.payload);
        self.samples.push_back(Some(arrived));
        // Drop leading holes at once, so that the queue stays short even if the application never takes.
        while matches!(self.samples.front(), Some(None)) {
            self.samples.pop_front();
            self.first += 1;
            self.holes -= 1;
        }
        // Holes can pile up without bound behind a sample that stays.
        if self.holes > MIN_HOLES_TO_COMPACT && 2 * self.holes > self.samples.len() {
            self.compact();
        }
        self.account();
        replaced
    }

    #[cold]
    fn compact(&mut self) {
        let mut filled = 0;
        let moved: Vec<u64> = self
            .samples
            .iter()
            .map(|entry| {
                let position = self.first + filled;
                filled += u64::from(entry.is_some());
                position
            })
            .collect();
        for position in self.instances.values_mut().flatten() {
            *position = moved[(*position - self.first) as usize];
        }
        self.samples.retain(Option::is_some);
        self.holes = 0;
    }
}
