//! The last fragmented samples of a topic's durable writers, for local readers that join later.
//!
//! Of a fragmented sample, RustDDS's cache has only a *placeholder* with the sample's id. A later
//! reader gets that old placeholder, since the cache ignores the writer's retransmission. So the
//! real payload must still be found by its id after all earlier readers have taken it.

use std::collections::VecDeque;

use bytes::Bytes;

use super::SampleId;
use crate::cache::{BURST_BYTES, MAX_SAMPLES};

#[derive(Default)]
pub(super) struct DurableHistory {
    /// The payloads with their ids, oldest first.
    samples: VecDeque<(SampleId, Bytes)>,
    bytes: usize,
}

impl DurableHistory {
    /// Adds a sample, and evicts older ones beyond the limits.
    pub fn push(&mut self, id: SampleId, payload: Bytes) {
        self.bytes += payload.len();
        self.samples.push_back((id, payload));
        while self.is_over_limit()
            && let Some((_, oldest)) = self.samples.pop_front()
        {
            self.bytes -= oldest.len();
        }
    }

    pub fn get(&self, id: SampleId) -> Option<Bytes> {
        self.samples.iter().find(|(kept_id, _)| *kept_id == id).map(|(_, payload)| payload.clone())
    }

    /// The limits are those of RustDDS's cache. The newest sample stays, whatever its size.
    fn is_over_limit(&self) -> bool {
        self.samples.len() > MAX_SAMPLES || (self.samples.len() > 1 && self.bytes > BURST_BYTES)
    }
}
