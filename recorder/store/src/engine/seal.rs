//! The seal thread: encodes full blocks of samples, and flushes them to a file once there are enough.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use super::shared::Shared;
use super::state::State;
use crate::base::{Refusal, StoreError};
use crate::samples::block::encode::encode;
use crate::samples::{OpenBlock, Plan, Sealed, encode_uncompressed};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// Samples are flushed after this many times `block_age`.
const MAX_AGE_FACTOR: u32 = 3;

/// Larger samples are not compressed while compression falls behind: a camera does not wait, so its frames would be lost.
const LARGE_SAMPLE_BYTES: usize = 1 << 20;

pub struct Sealer {
    shared: Arc<Shared>,
    /// Encoded blocks for the next file.
    pending: Vec<(u32, Sealed)>,
    /// Every sample up to this seq is in `pending` or in a file.
    through: u64,
    retry_at: Option<Instant>,
}

struct Round {
    rows: Vec<(OpenBlock, Option<Arc<Plan>>)>,
    /// Set if the round has every sample up to this seq, so that the file is to be written.
    through: Option<u64>,
    /// The last request that this round completes.
    wanted: u64,
    closing: bool,
}

impl Sealer {
    pub fn new(shared: Arc<Shared>) -> Self {
        Self { shared, pending: Vec::new(), through: 0, retry_at: None }
    }

    pub fn run(mut self) {
        loop {
            let round = self.next_round();
            if self.shared.is_abandoned() {
                break;
            }
            for (rows, plan) in round.rows {
                self.encode(rows, plan.as_deref());
            }
            if let Some(through) = round.through {
                self.through = through;
                self.retry_at = None;
            }
            let due =
                round.through.is_some() || self.retry_at.is_some_and(|at| at <= Instant::now());
            let done = due && self.commit();
            self.report(round.through.filter(|_| done).map(|_| round.wanted));
            if round.closing && (done || self.stuck()) {
                break;
            }
        }
        self.shared.state.lock().samples.worker.exit();
        self.shared.progress.notify_all();
        self.shared.commit.notify_one();
    }

    /// While closing: whether retrying is useless. The journal keeps what is left.
    fn stuck(&self) -> bool {
        let state = self.shared.state.lock();
        state.samples.worker.refusal().is_some() || state.journal.worker.has_exited()
    }

    /// Sleeps until there is a full block, or a flush is due or requested.
    fn next_round(&mut self) -> Round {
        let shared = self.shared.clone();
        let options = &shared.options;
        let tick =
            (options.block_age / 4).clamp(Duration::from_millis(5), Duration::from_millis(250));
        let mut state = shared.state.lock();
        let requested = |state: &State| state.closing || state.samples.worker.has_requests();
        if !state.samples.has_full_blocks() && !requested(&state) {
            shared.seal.wait_for(&mut state, tick);
        } else if self.retry_at.is_some() {
            shared.seal.wait_for(&mut state, RETRY_INTERVAL.min(tick));
        }
        let old = state.samples.is_older_than(options.block_age * MAX_AGE_FACTOR);
        // A file that could not be written is retried unchanged.
        let due = state.samples.bytes() >= options.max_unsealed_bytes / 4 || old;
        let all = requested(&state) || (due && self.retry_at.is_none());
        // Add no blocks to a retry without advancing `through`: the index records up to which seq files are complete.
        let rows = match all || self.retry_at.is_none() {
            true => state.samples.take(all),
            false => Vec::new(),
        };
        let plan = |rows: OpenBlock| {
            let topic = state.topics.of_series(rows.series);
            (rows, topic.and_then(|topic| topic.plan.clone()))
        };
        Round {
            rows: rows.into_iter().map(plan).collect(),
            through: all.then_some(state.journal.last_seq()),
            wanted: state.samples.worker.requested(),
            closing: state.closing,
        }
    }

    fn encode(&mut self, rows: OpenBlock, plan: Option<&Plan>) {
        let is_behind = || {
            self.shared.state.lock().samples.bytes() > self.shared.options.max_unsealed_bytes / 2
        };
        let sealed = match rows.payload.len() > LARGE_SAMPLE_BYTES * rows.len() && is_behind() {
            true => encode_uncompressed(&rows),
            false => encode(&rows, plan),
        };
        let bytes = sealed.data.len();
        self.pending.push((rows.series, sealed));
        self.shared.state.lock().samples.encoded(rows, bytes);
        self.shared.progress.notify_all();
    }

    /// Writes the pending blocks to files. Returns `false` if that has to be retried.
    fn commit(&mut self) -> bool {
        if self.pending.is_empty() {
            self.retry_at = None;
            return true;
        }
        match self.write() {
            Ok(true) => {
                self.retry_at = None;
                true
            }
            Ok(false) => {
                self.retry_at = Some(Instant::now());
                false
            }
            Err(error) => {
                self.retry_at = Some(Instant::now() + RETRY_INTERVAL);
                self.refuse(&error);
                false
            }
        }
    }

    fn write(&mut self) -> Result<bool, StoreError> {
        // IMPORTANT: the index must never be ahead of the journal. If a crash took back a seq that the index covers, the index
        // would hide the next record with that seq.
        if !self.await_journal(self.through) {
            return Ok(false);
        }
        let (through, volumes) = (self.through, self.shared.state.lock().tables.volumes.clone());
        // No file spans two volumes.
        let mut groups: BTreeMap<_, Vec<(u32, &Sealed)>> = BTreeMap::new();
        for (series, sealed) in &self.pending {
            let volume = volumes.of(sealed.header.last_seq, sealed.header.min_time);
            let seq = volume.map_or(through, |volume| volume.seq.min(through));
            groups.entry((volume.map(|it| it.id), seq)).or_default().push((*series, sealed));
        }
        let mut entries = Vec::new();
        for ((_, seq), blocks) in groups {
            let written = self.shared.write_samples(seq, &[], &blocks);
            entries.extend(written.inspect_err(|_| self.shared.discard(&entries))?);
        }
        self.shared.publish(
            |listing| {
                listing.parts.extend(entries);
                listing.sealed = listing.sealed.max(through);
            },
            |_| {},
        )?;
        let bytes: usize = self.pending.drain(..).map(|(_, sealed)| sealed.data.len()).sum();
        self.shared.state.lock().samples.written(bytes);
        self.shared.maintenance.notify_one();
        Ok(true)
    }

    /// Waits a little for the journal to be on disk up to `seq`.
    fn await_journal(&self, seq: u64) -> bool {
        let reached = || self.shared.acknowledged.load(Ordering::Acquire) >= seq;
        if reached() {
            return true;
        }
        let mut state = self.shared.state.lock();
        let until = Instant::now() + RETRY_INTERVAL;
        while !reached() {
            state.journal.hurry();
            self.shared.commit.notify_one();
            let timed_out = self.shared.progress.wait_until(&mut state, until).timed_out();
            if timed_out || state.journal.worker.has_exited() {
                return reached();
            }
        }
        true
    }

    fn refuse(&self, error: &StoreError) {
        let refusal = Refusal::of(&self.shared.options, &self.shared.dir, error);
        let mut state = self.shared.state.lock();
        if state.samples.worker.fail(refusal) {
            tracing::error!(%error, "samples cannot be written to a file; they stay in the journal");
        }
        drop(state);
        self.shared.progress.notify_all();
    }

    /// Publishes the progress to the other threads.
    fn report(&mut self, done: Option<u64>) {
        let mut state = self.shared.state.lock();
        let first = self.pending.iter().map(|(_, sealed)| sealed.header.first_seq).min();
        state.samples.set_sealing_from(first);
        let below = state.first_unsealed();
        if let Some(done) = done {
            state.samples.worker.complete(done);
        }
        drop(state);
        if self.shared.sealed_below.swap(below, Ordering::AcqRel) != below {
            self.shared.commit.notify_one();
        }
        self.shared.progress.notify_all();
    }
}
