//! Collects the samples of line protocol from all topics, so that the recorder writes their rows in
//! batches instead of one by one.

use std::time::{Duration, Instant};

use tidewire_idl::Sample;

use super::RowSample;

/// The longest time that a sample waits for others to join its batch.
const MAX_BATCH_DELAY: Duration = Duration::from_millis(50);

/// A batch is due at once when it reaches either size.
const MAX_BATCH_SAMPLES: usize = 8192;
const MAX_BATCH_BYTES: usize = 4 << 20;

#[derive(Default)]
pub(crate) struct RowBuffer {
    samples: Vec<RowSample>,
    payload_bytes: usize,
    first_added_at: Option<Instant>,
}

impl RowBuffer {
    /// Adds a sample. `topic` is the index of its topic in the recorder's list.
    pub fn add(&mut self, topic: usize, sample: &Sample) {
        self.first_added_at.get_or_insert_with(Instant::now);
        self.payload_bytes += sample.payload.len();
        self.samples.push((topic, sample.clone()));
    }

    /// The time until the batch is due, or `None` if it is empty.
    pub fn time_left(&self) -> Option<Duration> {
        let first_added_at = self.first_added_at?;
        if self.samples.len() >= MAX_BATCH_SAMPLES || self.payload_bytes >= MAX_BATCH_BYTES {
            return Some(Duration::ZERO);
        }
        Some(MAX_BATCH_DELAY.saturating_sub(first_added_at.elapsed()))
    }

    pub fn is_due(&self) -> bool {
        self.time_left() == Some(Duration::ZERO)
    }

    /// Empties the buffer, and returns its samples in the order in which they were added.
    pub fn take(&mut self) -> Vec<RowSample> {
        std::mem::take(self).samples
    }
}
