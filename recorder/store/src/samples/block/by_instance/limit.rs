//! Which blocks are ordered by instance, and how large they grow for it.

use tidewire_idl::KeyHash;

use crate::samples::block::plan::Plan;
use crate::samples::block::rows::{MAX_BLOCK_SAMPLES, OpenBlock};

/// With fewer instances, reading all of them costs too little to pay for the order.
const MIN_INSTANCES: usize = 8;

/// Longer samples are bound by the speed of memory when they are recorded, and ordering would copy them once more.
const MAX_MEAN_PAYLOAD_BYTES: usize = 512;

/// A writer and a replay hold one block of each series, so all series share this number of samples.
const MAX_GROWN_SAMPLES: usize = 1 << 20;

/// A decoded sample of a grown block takes up to a quarter of this, so the blocks take up to a quarter of the memory budget.
const BUDGET_BYTES_PER_SAMPLE: usize = 1024;

/// A block of longer samples than this has fewer.
const PAYLOAD_BYTES_PER_SAMPLE: usize = 128;

/// The factors by which a block grows beyond the store's `block_bytes`. A smaller block would have too few pages to skip any.
const MIN_GROWTH: usize = 8;
const MAX_GROWTH: usize = 128;

/// The size at which a block is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockLimit {
    pub samples: usize,
    pub payload_bytes: usize,
}

impl BlockLimit {
    pub fn ordinary(block_bytes: usize) -> Self {
        Self { samples: MAX_BLOCK_SAMPLES, payload_bytes: block_bytes }
    }

    /// The limit of a block by instance, if the store has this many series with key members. `None` if they are too many.
    pub fn grown(block_bytes: usize, keyed_series: usize) -> Option<Self> {
        let shared = MAX_GROWN_SAMPLES.min(tidewire_memory::budget() / BUDGET_BYTES_PER_SAMPLE);
        let samples = MAX_BLOCK_SAMPLES.min(shared / keyed_series.max(1));
        let payload_bytes =
            block_bytes.saturating_mul(MAX_GROWTH).min(samples * PAYLOAD_BYTES_PER_SAMPLE);
        (payload_bytes / MIN_GROWTH >= block_bytes).then_some(Self { samples, payload_bytes })
    }

    pub fn is_reached(self, rows: &OpenBlock) -> bool {
        rows.len() >= self.samples || rows.payload.len() >= self.payload_bytes
    }
}

/// Whether samples like these are worth ordering by instance.
pub fn suits_instances(rows: &OpenBlock, plan: &Plan) -> bool {
    let Some(first_data) = rows.state.iter().position(|state| *state == 0) else { return false };
    let mean_bytes = rows.payloads().len() / rows.len();
    mixes_instances(plan, rows.key.iter(), rows.payload(first_data), mean_bytes)
}

/// As [`suits_instances`], from the samples' key hashes, one payload and their mean size. The hashes are only a hint: the order
/// itself follows the key members in the payloads.
pub fn mixes_instances<'k>(
    plan: &Plan,
    hashes: impl Iterator<Item = &'k KeyHash>,
    payload: &[u8],
    mean_bytes: usize,
) -> bool {
    !plan.keys().is_empty()
        && mean_bytes <= MAX_MEAN_PAYLOAD_BYTES
        && has_enough_instances(hashes)
        && plan.split(payload, &mut plan.columns())
}

fn has_enough_instances<'k>(hashes: impl Iterator<Item = &'k KeyHash>) -> bool {
    let mut seen = Vec::with_capacity(MIN_INSTANCES);
    for hash in hashes {
        if !seen.contains(&hash) {
            seen.push(hash);
        }
        if seen.len() == MIN_INSTANCES {
            return true;
        }
    }
    false
}
