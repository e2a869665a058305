//! Commits that bypass the journal.
//!
//! A sample is normally written twice: to the journal, and later to a sample file. If the journal
//! falls behind, or under a flood of long samples, the commit thread has its batch flushed instead,
//! and acknowledges it once the file is listed. That halves the disk's work or better, when it
//! matters. Nothing else is journalled meanwhile, so a crash still loses only the newest samples.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::shared::Shared;
use super::state::EngineState;
use crate::base::StoreOptions;
use crate::journal::queue::CommitQueue;

/// The journal is behind if one batch has this fraction of the largest backlog.
const BEHIND_FRACTION: usize = 4;

/// A file costs several syncs. So after a bypass, the next batch may collect for this long, unless
/// a thread waits for it.
const BYPASS_INTERVAL: Duration = Duration::from_millis(50);

/// A flood brings this many bytes per second, for at least this time. A single large sample is
/// none.
const FLOOD_BYTES_PER_S: f64 = 100e6;
const FLOOD_WINDOW: Duration = Duration::from_millis(250);

/// With shorter records, the journal is a small part of the work.
const FLOOD_RECORD_BYTES: u64 = 512;

/// Notices a flood of long samples. Journalling it would take a good part of the disk and of a
/// core, even where both keep up.
#[derive(Debug)]
pub struct FloodWatch {
    window_start: Instant,
    /// The journal's totals at `window_start`.
    bytes_before: u64,
    seq_before: u64,
    /// Whether the last complete window was a flood.
    is_flooded: bool,
}

impl FloodWatch {
    pub fn new(journal: &CommitQueue, now: Instant) -> Self {
        Self {
            window_start: now,
            bytes_before: journal.total_bytes(),
            seq_before: journal.last_seq(),
            is_flooded: false,
        }
    }

    /// Judges the current window if it is over, and returns the latest verdict.
    fn is_flooded(&mut self, journal: &CommitQueue, now: Instant) -> bool {
        let elapsed = now - self.window_start;
        if elapsed >= FLOOD_WINDOW {
            let bytes = journal.total_bytes() - self.bytes_before;
            let records = journal.last_seq().saturating_sub(self.seq_before);
            let is_fast = bytes as f64 >= FLOOD_BYTES_PER_S * elapsed.as_secs_f64();
            let are_long = bytes / FLOOD_RECORD_BYTES >= records;
            *self = Self { is_flooded: is_fast && are_long, ..Self::new(journal, now) };
        }
        self.is_flooded
    }
}

/// How long the first record of a batch waits for others.
pub fn batch_interval(shared: &Shared, state: &EngineState) -> Duration {
    let interval = *shared.commit_interval.lock();
    if state.journal.is_bypassed() { interval.max(BYPASS_INTERVAL) } else { interval }
}

/// The size at which a batch is committed early. During a bypass, two batches share the backlog:
/// one is flushed, and one fills.
pub fn full_batch_bytes(options: &StoreOptions, state: &EngineState) -> usize {
    if state.journal.is_bypassed() { options.max_backlog_bytes / 2 } else { options.commit_bytes }
}

/// Decides whether the batch that is about to be taken bypasses the journal. If so, it has the seal
/// thread write all buffered samples, which include that batch.
pub fn begin(shared: &Shared, state: &mut EngineState, flood: &mut FloodWatch) -> bool {
    let is_flooded = flood.is_flooded(&state.journal, Instant::now());
    // For a client that waits, the journal is the quicker way as long as it keeps up.
    let saves_work = is_flooded && !state.journal.is_empty() && !state.journal.is_urgent();
    let bypasses = (saves_work || is_journal_behind(shared, state)) && may_bypass(shared, state);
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
        shared.wake_encoders.notify_all();
        shared.wake_seal.notify_one();
    }
    bypasses
}

fn is_journal_behind(shared: &Shared, state: &EngineState) -> bool {
    state.journal.batch().size() > shared.options.max_backlog_bytes / BEHIND_FRACTION
}

fn may_bypass(shared: &Shared, state: &EngineState) -> bool {
    // Rows need the journal until their own flush.
    let has_only_samples = state.tables.first_unsealed().is_none();
    // In a cluster the replicated log sets the pace, not the journal.
    let is_replica = shared.is_replica.load(Ordering::Acquire);
    // The acknowledgment would have to wait for a long queue.
    let encoders_lag = state.samples.queued_bytes() > shared.options.max_backlog_bytes;
    has_only_samples && !is_replica && !encoders_lag && can_flush(state)
}

fn can_flush(state: &EngineState) -> bool {
    state.samples.worker.refusal().is_none() && !state.samples.worker.has_exited()
}

/// Lets the seal thread list the samples up to `seq` although no journal has them, and waits until
/// it has. Returns `false` if it cannot write. The catalog on disk must cover the samples.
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

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether 40 MB in records of this size are a flood if they take this long.
    fn is_flood(record_bytes: usize, millis: u64) -> bool {
        let mut journal = CommitQueue::default();
        let start = Instant::now();
        let mut watch = FloodWatch::new(&journal, start);
        for _ in 0..40_000_000 / record_bytes {
            let seq = journal.assign_seqs(1);
            journal.push(seq, usize::MAX, |batch| batch.resize(batch.len() + record_bytes, 0));
        }
        watch.is_flooded(&journal, start + Duration::from_millis(millis))
    }

    #[test]
    fn a_flood_is_fast_and_lasting_and_has_long_records() {
        assert!(is_flood(1000, 300));
        assert!(!is_flood(1000, 500), "too slow");
        assert!(!is_flood(1000, 10), "a burst");
        assert!(!is_flood(200, 300), "short records");
    }
}
