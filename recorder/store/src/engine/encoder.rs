//! The encoder threads, one for each core. They encode and compress full blocks of samples.
//!
//! An encoder takes blocks from the queue in the sample buffers, works on them without a lock, and
//! puts the results back for the seal thread, which writes them to files.

use std::sync::Arc;
use std::time::Instant;

use super::shared::Shared;
use super::state::EngineState;
use crate::samples::block::by_instance::encode_by_instance;
use crate::samples::block::encode::{encode, encode_or_defer};
use crate::samples::{OpenBlock, Plan, Sealed};

/// With more threads, the disk or the source of the samples is the bottleneck.
const MAX_ENCODERS: usize = 8;

/// An encoder takes blocks of this size together, and an append wakes one for no less. The seal
/// thread wakes them for the rest.
pub const ENCODER_BATCH_BYTES: usize = 512 << 10;

/// The encoders are behind once this fraction of the sample buffers waits for them.
const LAG_FRACTION: usize = 8;

/// How many threads to encode with.
pub fn encoder_count() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().min(MAX_ENCODERS))
}

struct EncoderBatch {
    /// Each block comes with the column plan of its topic, if that has one.
    blocks: Vec<(OpenBlock, Option<Arc<Plan>>)>,
    /// Whether to leave slow compression to the maintenance thread.
    may_defer: bool,
}

/// The body of an encoder thread. It ends after the seal thread.
pub fn run_encoder(shared: &Shared) {
    while let Some(EncoderBatch { blocks, may_defer }) = next_batch(shared) {
        let mut encoded = Vec::with_capacity(blocks.len());
        for (block, plan) in blocks {
            let sealed =
                encode_block(&block, plan.as_deref(), shared.options.block_bytes, may_defer);
            encoded.push((block, sealed));
        }
        hand_over(shared, encoded);
    }
}

fn encode_block(
    block: &OpenBlock,
    plan: Option<&Plan>,
    block_bytes: usize,
    may_defer: bool,
) -> Sealed {
    // Only a block that was grown for the purpose is ordered by instance (by the samples' keys). A
    // burst has large blocks too, but no time to order them.
    if block.grown_limit.is_some()
        && let Some(sealed) = encode_by_instance(block, plan, block_bytes)
    {
        return sealed;
    }
    if may_defer { encode_or_defer(block, plan) } else { encode(block, plan) }
}

/// Sleeps until there are full blocks. Returns `None` once the seal thread has exited.
fn next_batch(shared: &Shared) -> Option<EncoderBatch> {
    let mut state = shared.state.lock();
    while state.samples.queued_bytes() == 0 && !state.samples.worker.has_exited() {
        shared.wake_encoders.wait(&mut state);
    }
    if state.samples.worker.has_exited() {
        return None;
    }

    let taken = state.samples.take_full(ENCODER_BATCH_BYTES);
    let mut blocks = Vec::with_capacity(taken.len());
    for block in taken {
        let plan = state.topics.of_series(block.series).and_then(|topic| topic.plan.clone());
        blocks.push((block, plan));
    }
    Some(EncoderBatch { blocks, may_defer: is_behind(shared, &state) })
}

/// Whether speed matters more than size now. A source such as a camera does not wait, so its frames
/// would be lost if the store fell further behind.
fn is_behind(shared: &Shared, state: &EngineState) -> bool {
    let lags = state.samples.queued_bytes() > shared.max_sample_bytes() / LAG_FRACTION;
    lags || state.journal.is_bypassed()
}

/// Returns encoded blocks to the sample buffers, and wakes the seal thread if it has all that it
/// waits for.
fn hand_over(shared: &Shared, encoded: Vec<(OpenBlock, Sealed)>) {
    let mut state = shared.state.lock();
    for (block, sealed) in encoded {
        if sealed.is_deferred {
            state.deferred.last_deferral = Some(Instant::now());
        }
        state.samples.encoded(block, sealed);
    }
    state.update_charge();
    let wakes_seal = state.samples.has_encoded_cut();
    drop(state);

    if wakes_seal {
        shared.wake_seal.notify_one();
    }
    shared.progress.notify_all();
}
