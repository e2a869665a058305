//! Commits that bypass the journal.
//!
//! A sample is normally written twice: to the journal, and later to a sample file. If the journal falls behind, the commit thread has
//! its batch flushed instead, and acknowledges it once the file is listed. That halves the disk's work or better, when it matters.
//! Nothing else is journalled meanwhile, so a crash still loses only the newest samples.

use std::sync::atomic::Ordering;
use std::time::Duration;

use super::shared::Shared;
use super::state::State;
use crate::base::StoreOptions;

/// The journal is behind if one batch has this fraction of the largest backlog.
const BEHIND_FRACTION: usize = 4;

/// A file costs several syncs. So after a bypass, the next batch may collect for this long, unless a thread waits for it.
const BYPASS_INTERVAL: Duration = Duration::from_millis(50);

/// How long the first record of a batch waits for others.
pub fn batch_interval(shared: &Shared, state: &State) -> Duration {
    let interval = *shared.commit_interval.lock();
    if state.journal.is_bypassed() { interval.max(BYPASS_INTERVAL) } else { interval }
}

/// The size at which a batch is committed early. During a bypass, two batches share the backlog: one is flushed, and one fills.
pub fn full_batch_bytes(options: &StoreOptions, state: &State) -> usize {
    if state.journal.is_bypassed() { options.max_backlog_bytes / 2 } else { options.commit_bytes }
}

/// Decides whether the batch that is about to be taken bypasses the journal. If so, it ends the current flush with that batch.
pub fn begin(shared: &Shared, state: &mut State) -> bool {
    let bypasses = is_journal_behind(shared, state) && may_bypass(shared, state);
    if bypasses != state.journal.is_bypassed() {
        tracing::debug!(
            bypasses,
            batch_bytes = state.journal.batch().size(),
            "bypass of the journal"
        );
    }
    state.journal.set_bypassed(bypasses);
    if bypasses {
        state.cut_samples();
        shared.encode.notify_all();
        shared.seal.notify_one();
    }
    bypasses
}

fn is_journal_behind(shared: &Shared, state: &State) -> bool {
    state.journal.batch().size() > shared.options.max_backlog_bytes / BEHIND_FRACTION
}

fn may_bypass(shared: &Shared, state: &State) -> bool {
    // Rows need the journal until their own flush.
    let has_only_samples = state.tables.first_unsealed().is_none();
    // In a cluster the replicated log sets the pace, not the journal.
    let is_replica = shared.is_replica.load(Ordering::Acquire);
    // The acknowledgment would have to wait for a long queue.
    let encoders_lag = state.samples.queued_bytes() > shared.options.max_backlog_bytes;
    has_only_samples && !is_replica && !encoders_lag && can_flush(state)
}

fn can_flush(state: &State) -> bool {
    state.samples.worker.refusal().is_none() && !state.samples.worker.has_exited()
}

/// Returns whether all samples up to `seq` have reached files. The catalog on disk must cover them.
pub fn await_flush(shared: &Shared, seq: u64) -> bool {
    let mut state = shared.state.lock();
    state.journal.leave_to_files(seq);
    shared.progress.notify_all();
    while state.samples.first_seq().is_some_and(|first| first <= seq) {
        if !can_flush(&state) {
            state.journal.set_bypassed(false);
            return false;
        }
        shared.progress.wait(&mut state);
    }
    true
}
