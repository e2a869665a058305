//! The samples that wait in a reader's own memory, and the pressure that they put on its writers.
//!
//! Each entry has a *position*, which counts up from the queue's creation. Under KEEP_LAST an index
//! has the positions of each instance's samples. A sample that a newer one replaces leaves a
//! *hole*, so that the other positions stay valid.
//!
//! The queue is charged to the process's memory budget. As it grows, a RELIABLE reader with
//! KEEP_ALL first withholds acknowledgments, and then refuses samples: see [`Pressure`].

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use tidewire_idl::KeyHash;
use tidewire_memory::Charge;
use tidewire_transport::dds::{Pressure, PressureGauge};

use super::queued::QueuedSample;

/// Beyond this queue length, filtered-out changes are not recorded. A reader whose cache stays full
/// may then report no writers for an instance that a weaker writer still writes.
const MAX_FILTERED_ENTRIES: usize = 65_536;

/// A queue with no more holes than this is never compacted.
const MIN_HOLES_TO_COMPACT: usize = 64;

/// Beyond this backlog acknowledgments are withheld, until half of it is taken. It rides out a
/// hiccup of the reader, and is small enough for samples to be taken while they are still in the
/// CPU's cache.
const WITHHOLDING_BYTES: usize = 16 << 20;

/// A queue that a backlog has grown beyond this many entries is freed once it is empty.
const MAX_IDLE_CAPACITY: usize = 16_384;

#[derive(Default)]
pub(super) struct SampleQueue {
    /// The entries, oldest first. `None` is a hole.
    pub(super) samples: VecDeque<Option<QueuedSample>>,
    /// Position of the first entry of `samples`.
    first_position: u64,
    /// Positions by instance, under KEEP_LAST.
    pub(super) instances: HashMap<HistoryKey, VecDeque<u64>>,
    pub(super) bytes: usize,
    /// The number of `None` entries in `samples`.
    pub(super) holes: usize,
    /// This queue's share of the memory budget.
    charge: Charge,
    /// This is set while the reader slows down its remote writers instead of losing their samples.
    pub(super) gauge: Option<Arc<PressureGauge>>,
    /// Whether it has ever refused samples.
    pub(super) has_refused: bool,
}

/// Samples with the same history key replace each other. An instance's data and its ends have
/// different keys, so that the last value stays.
#[derive(PartialEq, Eq, Hash)]
pub(super) struct HistoryKey {
    instance: KeyHash,
    /// Whether the change is a dispose or an unregister.
    is_end: bool,
}

fn history_key(queued: &QueuedSample) -> HistoryKey {
    HistoryKey { instance: queued.sample.key, is_end: queued.is_end() }
}

/// The memory that an entry with this payload is charged for.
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
            self.first_position += 1;
            match entry {
                Some(queued) => {
                    self.unindex(&queued);
                    self.update_pressure();
                    return Some(queued);
                }
                None => self.holes -= 1,
            }
        }
        None
    }

    /// Brings the memory budget and the pressure up to date, and frees a large empty queue.
    fn update_pressure(&mut self) {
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

    /// The pressure for the current backlog. Each level ends well below where it begins, since each
    /// change costs a round trip to the writer: refusing when the backlog could grow by a quarter,
    /// and withholding at half its limit.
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

    /// Appends a filtered-out change without its payload, so that a cache learns of its writer.
    /// Returns whether it did: the first of a run of equal changes is enough.
    pub(super) fn push_filtered(&mut self, mut change: QueuedSample) -> bool {
        let last = self.samples.back().and_then(Option::as_ref);
        let repeats_last = last.is_some_and(|last| {
            last.filter_state == change.filter_state
                && last.sample.writer == change.sample.writer
                && last.sample.key == change.sample.key
                && last.sample.state == change.sample.state
        });
        if repeats_last || self.samples.len() >= MAX_FILTERED_ENTRIES {
            return false;
        }
        change.sample.payload = Bytes::new();
        self.push(change, None)
    }

    pub(super) fn clear(&mut self) {
        self.samples.clear();
        self.instances.clear();
        self.bytes = 0;
        self.holes = 0;
        self.update_pressure();
    }

    /// Updates the index after the first entry was taken.
    fn unindex(&mut self, taken: &QueuedSample) {
        self.bytes -= queued_bytes(&taken.sample.payload);
        if self.instances.is_empty() {
            return;
        }
        let key = history_key(taken);
        let Some(positions) = self.instances.get_mut(&key) else { return };
        // Not every entry of an instance is in the index.
        if positions.front() == Some(&(self.first_position - 1)) {
            positions.pop_front();
        }
        if positions.is_empty() {
            self.instances.remove(&key);
        }
    }

    /// Reinserts the first entry, which can no longer be replaced.
    pub(super) fn put_back(&mut self, queued: QueuedSample) {
        self.first_position -= 1;
        self.bytes += queued_bytes(&queued.sample.payload);
        self.samples.push_front(Some(queued));
        self.update_pressure();
    }

    /// Appends a sample. It replaces the oldest of its instance if that would exceed `depth`.
    /// Returns whether the number of samples has grown.
    pub(super) fn push(&mut self, queued: QueuedSample, depth: Option<usize>) -> bool {
        let has_replaced = match depth {
            Some(depth) if queued.counts_in_depth() => self.index_next(history_key(&queued), depth),
            _ => false,
        };
        self.bytes += queued_bytes(&queued.sample.payload);
        self.samples.push_back(Some(queued));

        // Drop leading holes at once, so that the queue stays short even if the application never
        // takes.
        while matches!(self.samples.front(), Some(None)) {
            self.samples.pop_front();
            self.first_position += 1;
            self.holes -= 1;
        }
        // Holes can pile up without bound behind a sample that stays.
        if self.holes > MIN_HOLES_TO_COMPACT && 2 * self.holes > self.samples.len() {
            self.compact();
        }

        self.update_pressure();
        !has_replaced
    }

    /// Adds the next position to the index. Returns whether that turned an older sample into a
    /// hole.
    #[inline]
    fn index_next(&mut self, key: HistoryKey, depth: usize) -> bool {
        let positions = self.instances.entry(key).or_default();
        positions.push_back(self.first_position + self.samples.len() as u64);
        if positions.len() <= depth {
            return false;
        }

        let Some(oldest) = positions.pop_front() else { return false };
        let entry = &mut self.samples[(oldest - self.first_position) as usize];
        let Some(replaced) = entry.take() else { return false };
        self.bytes -= queued_bytes(&replaced.sample.payload);
        self.holes += 1;
        true
    }

    /// Removes all holes, and renumbers the positions in the index.
    #[cold]
    fn compact(&mut self) {
        let mut new_positions = Vec::with_capacity(self.samples.len());
        let mut next_position = self.first_position;
        for entry in &self.samples {
            new_positions.push(next_position);
            if entry.is_some() {
                next_position += 1;
            }
        }
        for position in self.instances.values_mut().flatten() {
            *position = new_positions[(*position - self.first_position) as usize];
        }
        self.samples.retain(Option::is_some);
        self.holes = 0;
    }
}
