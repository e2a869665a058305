//! The encoder threads: they encode and compress full blocks of samples, one thread for each core.

use std::sync::Arc;
use std::time::Instant;

use super::shared::Shared;
use super::state::EngineState;
use crate::samples::block::by_instance::encode_by_instance;
use crate::samples::block::encode::{encode, encode_or_defer};
use crate::samples::{OpenBlock, Plan, Sealed};

/// With more threads, the disk or the source of the samples is the bottleneck.
const MAX_ENCODERS: usize = 8;

/// An encoder takes blocks of this size together, and an append wakes one for no less. The seal thread wakes them for the rest.
pub const ENCODER_BATCH_BYTES: usize = 512 << 10;

/// The encoders are behind once this fraction of the sample buffers waits for them.
const LAG_FRACTION: usize = 8;

/// How many threads to encode with.
pub fn encoder_count() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().min(MAX_ENCODERS))
}

struct Work {
    blocks: Vec<(OpenBlock, Option<Arc<Plan>>)>,
    /// Whether to leave slow compression to the maintenance thread.
    may_defer: bool,
}

/// The body of an encoder thread. It ends after the seal thread.
pub fn run_encoder(shared: &Shared) {
    while let Some(Work { blocks, may_defer }) = next_work(shared) {
        let mut encoded = Vec::with_capacity(blocks.len());
        for (rows, plan) in blocks {
            let plan = plan.as_deref();
            let block_bytes = shared.options.block_bytes;
            // A burst has large blocks too, but no time to order them.
            let by_instance =
                rows.grown_limit.and_then(|_| encode_by_instance(&rows, plan, block_bytes));
            let sealed = match by_instance {
                Some(sealed) => sealed,
                None if may_defer => encode_or_defer(&rows, plan),
                None => encode(&rows, plan),
            };
            encoded.push((rows, sealed));
        }
        hand_over(shared, encoded);
    }
}

fn next_work(shared: &Shared) -> Option<Work> {
    let mut state = shared.state.lock();
    while state.samples.queued_bytes() == 0 && !state.samples.worker.has_exited() {
        shared.wake_encoders.wait(&mut state);
    }
    if state.samples.worker.has_exited() {
        return None;
    }
    let taken = state.samples.take_full(ENCODER_BATCH_BYTES);
    let mut blocks = Vec::with_capacity(taken.len());
    for rows in taken {
        let plan = state.topics.of_series(rows.series).and_then(|topic| topic.plan.clone());
        blocks.push((rows, plan));
    }
    Some(Work { blocks, may_defer: is_behind(shared, &state) })
}

/// A camera does not wait, so its frames would be lost if the store fell further behind.
fn is_behind(shared: &Shared, state: &EngineState) -> bool {
    let lags = state.samples.queued_bytes() > shared.max_sample_bytes() / LAG_FRACTION;
    lags || state.journal.is_bypassed()
}

fn hand_over(shared: &Shared, encoded: Vec<(OpenBlock, Sealed)>) {
    let mut state = shared.state.lock();
    for (rows, sealed) in encoded {
        if sealed.is_deferred {
            state.deferred.last_deferral = Some(Instant::now());
        }
        state.samples.encoded(rows, sealed);
    }
    state.update_charge();
    let wakes_seal = state.samples.has_encoded_cut();
    drop(state);
    if wakes_seal {
        shared.wake_seal.notify_one();
    }
    shared.progress.notify_all();
}
