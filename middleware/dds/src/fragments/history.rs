//! The last fragmented samples of a topic's durable writers, for local readers that join later.
//!
//! Such a reader takes their placeholders from RustDDS's cache, which ignores the writer's retransmission.

use std::collections::VecDeque;

use bytes::Bytes;

use super::SampleId;
use crate::cache::{BURST_BYTES, MAX_SAMPLES};

#[derive(Default)]
pub(super) struct History {
    samples: VecDeque<(SampleId, Bytes)>,
    bytes: usize,
}

impl History {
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
        self.samples.iter().find(|(held, _)| *held == id).map(|(_, payload)| payload.clone())
    }

    fn is_over_limit(&self) -> bool {
        self.samples.len() > MAX_SAMPLES || (self.samples.len() > 1 && self.bytes > BURST_BYTES)
    }
}
