//! A *ring*: a recorder that writes all topics all the time, within a size and a daily budget.
//!
//! Its snapshots are ranges of time, so a trigger may name seconds that are long past. The samples
//! that the budget has *left out* stay in memory for a while, and a snapshot that comes in time
//! writes them after all. The last sample of a latched writer is its state for good, so that is only
//! *owed*: it is written when the budget allows.
//!
//! Topics are identified by their index in the recorder's list.

use std::collections::{HashMap, HashSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_bus::{Guid, InstanceState, Sample, now_ns};
use tidewire_store::TopicId;
use tidewire_text::duration::saturating_nanos;

use super::buffer::BufferedSample;
use super::entry::{Snapshot, SnapshotState};
use super::listed::ListedSnapshot;
use super::trigger::{Firing, TriggerWatch};
use super::write_budget::WriteBudget;
use crate::options::SnapshotOptions;
use crate::stats::SnapshotStats;

/// How far a snapshot reaches back if the options give no duration.
const DEFAULT_LEAD: Duration = Duration::from_secs(30);

/// A trigger that keeps firing extends its snapshot by at most this, so that the snapshot ends.
const MAX_EXTENSION_NS: i64 = 60_000_000_000;

/// Beyond this many open snapshots, a trigger gets none of its own.
const MAX_OPEN: usize = 32;

struct OpenSnapshot {
    entry: ListedSnapshot,
    /// When its end has passed, whatever happens to the wall clock meanwhile.
    closes: Instant,
}

pub(crate) struct Ring {
    pub triggers: TriggerWatch,
    lead_ns: i64,
    tail_ns: i64,
    budget: WriteBudget,
    /// The latest samples that were left out, in the order of their arrival.
    left_out: VecDeque<BufferedSample>,
    /// Those of them that snapshots need.
    unwritten: VecDeque<BufferedSample>,
    /// The sequence number of each latched writer's last sample, while that is in `left_out`.
    left_out_states: HashMap<Guid, u64>,
    /// Such samples after they have left it.
    owed_states: HashMap<Guid, BufferedSample>,
    /// The memory of `left_out` and `unwritten`.
    held_bytes: usize,
    max_held_bytes: usize,
    thinned_topics: HashSet<usize>,
    open: Vec<OpenSnapshot>,
    /// Snapshots that have begun or ended, and that the list lacks.
    unlisted: Vec<ListedSnapshot>,
    stats: SnapshotStats,
}

impl Ring {
    /// `tail` is how long a snapshot goes on after its trigger.
    pub fn new(options: SnapshotOptions, tail: Duration, bytes_per_day: u64) -> Self {
        Self {
            lead_ns: saturating_nanos(options.duration.unwrap_or(DEFAULT_LEAD)),
            tail_ns: saturating_nanos(tail),
            max_held_bytes: usize::try_from(options.max_bytes).unwrap_or(usize::MAX),
            triggers: TriggerWatch::new(options),
            budget: WriteBudget::new(bytes_per_day, Instant::now()),
            left_out: VecDeque::new(),
            unwritten: VecDeque::new(),
            left_out_states: HashMap::new(),
            owed_states: HashMap::new(),
            held_bytes: 0,
            thinned_topics: HashSet::new(),
            open: Vec::new(),
            unlisted: Vec::new(),
            stats: SnapshotStats::default(),
        }
    }

    /// Returns whether the caller writes a sample now. Otherwise the ring holds it for a while.
    pub fn admits(
        &mut self,
        topic: usize,
        store_id: Option<TopicId>,
        sample: &Sample,
        is_durable: bool,
    ) -> bool {
        let firings = self.triggers.check(topic, sample, is_durable);
        // The end of an instance is never repeated, and a trigger explains its snapshot.
        let must = sample.info.state != InstanceState::Alive || !firings.is_empty();
        firings.into_iter().for_each(|firing| self.fire(firing));

        if is_durable {
            self.left_out_states.remove(&sample.info.writer);
            self.owed_states.remove(&sample.info.writer);
        }
        let bytes = sample.payload.len();
        if self.budget.admits(topic, bytes, must, Instant::now())
            || (!self.open.is_empty() && self.budget.take_from_reserve(bytes))
        {
            return true;
        }

        if self.thinned_topics.insert(topic) {
            tracing::warn!(
                "topic \"{}\" is recorded at a lower rate, to stay within the bytes of a day; snapshots get its other samples while their quarter of those lasts",
                self.triggers.topic_name(topic).unwrap_or_default()
            );
        }
        // The payload may be in shared memory that its writer needs back.
        let sample =
            Sample { info: sample.info.clone(), payload: Bytes::copy_from_slice(&sample.payload) };
        if is_durable {
            self.left_out_states.insert(sample.info.writer, sample.info.sequence);
        }
        let held = BufferedSample { topic, store_id, sample, is_durable };
        self.held_bytes += held.memory();
        self.left_out.push_back(held);
        self.evict(now_ns());
        false
    }

    /// Triggers a snapshot without a sample.
    pub fn request(&mut self) {
        self.fire(Firing::requested());
    }

    fn fire(&mut self, Firing { trigger, cause }: Firing) {
        let start_ns = trigger.time_ns.saturating_sub(self.lead_ns);
        let end_ns = trigger.time_ns.saturating_add(self.tail_ns);
        let remaining_ns = end_ns.saturating_sub(now_ns()).clamp(0, self.tail_ns);
        let closes = Instant::now() + Duration::from_nanos(remaining_ns.unsigned_abs());

        let is_crowded = self.open.len() >= MAX_OPEN;
        let continued = self.open.iter_mut().rfind(|OpenSnapshot { entry, .. }| {
            (entry.cause == cause || is_crowded)
                && (entry.trigger.time_ns..=entry.end_ns).contains(&trigger.time_ns)
                && trigger.time_ns - entry.trigger.time_ns <= MAX_EXTENSION_NS
        });
        if let Some(continued) = continued {
            continued.entry.end_ns = continued.entry.end_ns.max(end_ns);
            continued.closes = continued.closes.max(closes);
            return;
        }

        let snapshot = Snapshot { end_ns, ..Snapshot::new(start_ns, trigger) };
        let entry = ListedSnapshot { cause, is_range: true, ..snapshot.into() };
        self.rescue(start_ns, end_ns);
        self.unlisted.push(entry.clone());
        self.open.push(OpenSnapshot { entry, closes });
    }

    /// Queues the samples of a range that were left out, as far as the reserve pays for them. The
    /// latched states go first, and then the samples nearest to the trigger, which are the newest.
    fn rescue(&mut self, start_ns: i64, end_ns: i64) {
        self.pay_states(|budget, state| budget.take_from_reserve(state.sample.payload.len()));

        let mut rescued = Vec::new();
        for held in std::mem::take(&mut self.left_out).into_iter().rev() {
            let is_needed = (start_ns..=end_ns).contains(&held.reception_time())
                || (self.is_state(&held) && held.reception_time() < start_ns);
            if is_needed && self.budget.take_from_reserve(held.sample.payload.len()) {
                rescued.push(held);
            } else {
                self.left_out.push_front(held);
            }
        }
        self.unwritten.extend(rescued.into_iter().rev());
    }

    fn is_state(&self, BufferedSample { sample, .. }: &BufferedSample) -> bool {
        self.left_out_states.get(&sample.info.writer) == Some(&sample.info.sequence)
    }

    /// Queues the owed states for which `pay` finds the bytes.
    fn pay_states(&mut self, pay: impl Fn(&mut WriteBudget, &BufferedSample) -> bool) {
        for (_, state) in self.owed_states.extract_if(|_, state| pay(&mut self.budget, state)) {
            self.held_bytes += state.memory();
            self.unwritten.push_back(state);
        }
    }

    /// Call it regularly, also while no samples arrive.
    pub fn trim(&mut self, now: i64) {
        self.evict(now);
        self.pay_states(|budget, state| {
            budget.admits(state.topic, state.sample.payload.len(), false, Instant::now())
        });
    }

    /// Forgets the samples that no snapshot will get. A trigger takes some time to be noticed, so
    /// they stay a little longer than a snapshot reaches back.
    fn evict(&mut self, now: i64) {
        let max_age_ns = self.lead_ns.saturating_add(self.tail_ns);
        while let Some(evicted) = self.left_out.pop_front_if(|oldest| {
            self.held_bytes > self.max_held_bytes
                || now.saturating_sub(oldest.reception_time()) > max_age_ns
        }) {
            self.held_bytes -= evicted.memory();
            if self.is_state(&evicted) {
                self.left_out_states.remove(&evicted.sample.info.writer);
                self.owed_states.insert(evicted.sample.info.writer, evicted);
            }
        }
    }

    pub fn pop_unwritten(&mut self) -> Option<BufferedSample> {
        let held = self.unwritten.pop_front()?;
        self.held_bytes -= held.memory();
        Some(held)
    }

    pub fn is_busy(&self) -> bool {
        !self.open.is_empty() || !self.unwritten.is_empty()
    }

    /// The snapshots that have begun or ended since the last call. With `is_ending`, all end.
    pub fn take_changed(&mut self, is_ending: bool) -> Vec<ListedSnapshot> {
        let now = Instant::now();
        let is_written = self.unwritten.is_empty();
        let ended =
            self.open.extract_if(.., |open| is_written && (is_ending || open.closes <= now));
        for OpenSnapshot { mut entry, closes } in ended {
            entry.state =
                if closes <= now { SnapshotState::Finished } else { SnapshotState::Interrupted };
            entry.other_sites = self.triggers.other_sites();
            self.unlisted.push(entry);
        }
        std::mem::take(&mut self.unlisted)
    }

    /// Counts a snapshot whose samples the list has.
    pub fn note_listed(&mut self, snapshot: &Snapshot) {
        self.stats.snapshots += 1;
        self.stats.samples = snapshot.samples();
        self.stats.seconds = snapshot.end_ns.saturating_sub(snapshot.start_ns) as f64 / 1e9;
    }

    pub fn stats(&self) -> SnapshotStats {
        SnapshotStats {
            held: self.left_out.len() as u64,
            bytes: self.held_bytes as u64,
            writing: self.unwritten.len() as u64,
            ..self.stats
        }
    }
}

#[cfg(test)]
mod tests {
    use tidewire_bus::SampleInfo;

    use super::*;

    fn map(sequence: u64) -> Sample {
        let info = SampleInfo {
            source_time: 0,
            reception_time: 0,
            writer: Guid([1; 16]),
            sequence,
            key: Default::default(),
            state: InstanceState::Alive,
            point: "slam".into(),
        };
        Sample { info, payload: vec![0; 100_000].into() }
    }

    #[test]
    fn the_last_state_of_a_latched_writer_is_kept_however_old_it_is() {
        let mut ring = Ring::new(SnapshotOptions::default(), Duration::ZERO, 100_000_000);
        let admitted = [1, 2, 3].map(|sequence| ring.admits(0, None, &map(sequence), true));
        assert_eq!(admitted, [true, false, false]);
        ring.trim(now_ns());
        assert!(ring.left_out.is_empty() && !ring.is_busy());

        ring.request();
        assert_eq!(ring.pop_unwritten().map(|state| state.sample.info.sequence), Some(3));
        assert!(ring.pop_unwritten().is_none());
    }
}
