//! Which blocks are ordered by instance, and how large they grow for it.
//!
//! An *instance* is the samples of a topic with one key. A block of the *ordinary* size has too few
//! samples of each to be worth ordering, so a block that mixes many instances *grows* first. It is
//! then stored in *pages* by key, which a query can skip.

use tidewire_idl::KeyHash;

use crate::samples::block::layout::ALIVE;
use crate::samples::block::plan::Plan;
use crate::samples::block::rows::{MAX_BLOCK_SAMPLES, OpenBlock};

/// With fewer instances, reading all of them costs too little to pay for the order.
const MIN_INSTANCES: usize = 8;

/// Grown blocks do not fit into the CPU cache, so ordering them costs throughput from this rate on.
const FAST_BYTES_PER_SECOND: u128 = 8_000_000;
const NS_PER_SECOND: u128 = 1_000_000_000;

/// A fast series is ordered as it is recorded only if a block of the ordinary size has this many
/// instances. Such a block has few samples of each, which makes it slow to query. A block of the
/// longest samples has 128.
const MIN_INSTANCES_IF_FAST: usize = 120;

/// Longer samples are bound by the speed of memory when they are recorded, and ordering would copy
/// them once more.
const MAX_MEAN_PAYLOAD_BYTES: usize = 512;

/// A writer and a replay hold one block of each series, so all series share this number of samples.
const MAX_GROWN_SAMPLES: usize = 1 << 20;

/// A decoded sample of a grown block takes up to a quarter of this, so the blocks take up to a
/// quarter of the memory budget.
const BUDGET_BYTES_PER_SAMPLE: usize = 1024;

/// A grown block may have this many payload bytes for each sample of its limit. With longer samples
/// it is full earlier.
const PAYLOAD_BYTES_PER_SAMPLE: usize = 128;

/// The factors by which a block grows beyond the store's `block_bytes`. A smaller block would have
/// too few pages to skip any.
const MIN_GROWTH: usize = 8;
const MAX_GROWTH: usize = 128;

/// The size at which a block is full.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BlockLimit {
    pub samples: usize,
    pub payload_bytes: usize,
}

impl BlockLimit {
    /// The limit of a block that has not grown.
    pub fn ordinary(block_bytes: usize) -> Self {
        Self { samples: MAX_BLOCK_SAMPLES, payload_bytes: block_bytes }
    }

    /// The limit of a block by instance, if the store has this many series with key members. `None`
    /// if they are too many.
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
    let Some(first_data) = rows.state.iter().position(|state| *state == ALIVE) else {
        return false;
    };
    let mean_bytes = rows.payloads().len() / rows.len();
    mixes_instances(plan, rows.key.iter(), rows.payload(first_data), mean_bytes)
}

/// Whether samples that are arriving now are worth ordering by instance. Unlike
/// [`suits_instances`], it weighs the cost to the throughput of recording.
pub fn is_worth_recording_by_instance(rows: &OpenBlock, plan: &Plan) -> bool {
    if plan.keys().is_empty() || rows.payloads().len() > MAX_MEAN_PAYLOAD_BYTES * rows.len() {
        return false;
    }
    let is_affordable = !arrived_fast(rows) || has_many_instances(&rows.key);
    is_affordable && suits_instances(rows, plan)
}

/// Whether so many payload bytes between two times are a rate at which throughput matters more than
/// order.
pub fn is_fast(payload_bytes: u64, first: i64, last: i64) -> bool {
    u128::from(payload_bytes) * NS_PER_SECOND
        > FAST_BYTES_PER_SECOND * u128::from(last.abs_diff(first))
}

/// Judges a block by its fastest quarter, since a busy recorder receives with pauses.
fn arrived_fast(rows: &OpenBlock) -> bool {
    let quarter_rows = (rows.len() / 4).max(2);
    let quarter_bytes = (rows.payloads().len() / 4) as u64;
    let mut quarters = rows.reception.chunks_exact(quarter_rows);
    quarters.any(|times| is_fast(quarter_bytes, times[0], times[quarter_rows - 1]))
}

/// Estimates whether there are [`MIN_INSTANCES_IF_FAST`] instances. It runs under the store's lock,
/// so it only counts the bits that the hashes set in a small table.
fn has_many_instances(hashes: &[KeyHash]) -> bool {
    const TABLE_BITS: u32 = 12;
    /// The odd number next to 2^64 divided by the golden ratio, which spreads similar keys over the
    /// high bits.
    const SPREAD: u64 = 0x9e37_79b9_7f4a_7c15;

    let mut table = [false; 1 << TABLE_BITS];
    for hash in hashes {
        let bits = u128::from_be_bytes(hash.0);
        let folded = ((bits >> 64) as u64).rotate_left(32) ^ (bits as u64).wrapping_mul(SPREAD);
        let slot = folded.wrapping_mul(SPREAD) >> (u64::BITS - TABLE_BITS);
        table[slot as usize] = true;
    }
    table.iter().filter(|is_set| **is_set).count() >= MIN_INSTANCES_IF_FAST
}

/// Decides as [`suits_instances`] does, from the samples' key hashes, one payload and their mean
/// size. The hashes are only a hint: the order itself follows the key members in the payloads.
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

/// Whether there are at least [`MIN_INSTANCES`] different hashes.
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
