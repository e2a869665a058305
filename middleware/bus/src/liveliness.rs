//! LIVELINESS (DDS 1.4, 2.2.3.11): tracks which writers assert themselves within their lease.
//!
//! A reader applies the lease that the writer offers, which is at most the requested one. For local
//! writers it compares timestamps in shared memory. For remote writers, Cyclone DDS reports changes.

use std::collections::{BTreeMap, HashSet};

use parking_lot::Mutex;
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_qos::policy::{Liveliness, LivelinessKind};
use tidewire_shm::{WriterWatch, monotonic_ns};

/// How long a remote writer whose samples arrive may go without a match from discovery.
const MATCH_TIMEOUT_NS: u64 = 2_000_000_000;

/// How many of a reader's writers are alive and not alive (LIVELINESS_CHANGED, DDS 1.4, 2.2.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LivelinessChanged {
    /// Matched writers that are alive.
    pub alive_count: u32,
    /// The change in that count since the status was last read.
    pub alive_count_change: i32,
    /// Matched writers that have not asserted their liveliness within their lease.
    pub not_alive_count: u32,
    /// The change in that count since the status was last read.
    pub not_alive_count_change: i32,
    /// How often a writer was matched, lost its liveliness, regained it, or was unmatched.
    pub changes: u64,
    /// The writer that caused the last change.
    pub last: Option<Guid>,
}

/// How often a writer was not asserted within its lease (LIVELINESS_LOST, DDS 1.4, 2.2.4.1).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LivelinessLost {
    /// Cumulative count. Each lapse counts once, however long it lasts.
    pub total: u64,
    /// The change in `total` since the status was last read.
    pub total_change: u64,
}

/// The finite lease of a local writer.
pub(crate) struct Lease {
    pub kind: LivelinessKind,
    pub nanos: u64,
    state: Mutex<LeaseState>,
}

struct LeaseState {
    asserted: u64,
    alive: bool,
    lost: LivelinessLost,
}

impl Lease {
    /// Starts the lease now. `None` if it is infinite.
    pub fn new(liveliness: Liveliness) -> Option<Self> {
        let nanos = liveliness.lease.nanos()?;
        let state =
            LeaseState { asserted: monotonic_ns(), alive: true, lost: LivelinessLost::default() };
        Some(Self { kind: liveliness.kind, nanos, state: Mutex::new(state) })
    }

    /// Renews the lease: the writer or its participant was asserted at `now`.
    pub fn assert(&self, now: u64) {
        let mut held = self.state.lock();
        held.check(self.nanos, now);
        held.asserted = held.asserted.max(now);
        held.alive = true;
    }

    /// Whether liveliness was lost since the last check. `shared` is the last participant-wide
    /// assertion for this kind.
    pub fn check(&self, shared: u64, now: u64) -> bool {
        let mut held = self.state.lock();
        if self.kind != LivelinessKind::ManualByTopic && shared > held.asserted {
            held.asserted = shared;
        }
        held.check(self.nanos, now)
    }

    pub fn lost(&self) -> LivelinessLost {
        self.state.lock().lost
    }
}

impl LeaseState {
    fn check(&mut self, lease: u64, now: u64) -> bool {
        let in_time = now.saturating_sub(self.asserted) <= lease;
        let lost = self.alive && !in_time;
        self.alive = in_time;
        self.lost.total += u64::from(lost);
        lost
    }
}

#[derive(Default)]
pub(crate) struct LivelinessTracker {
    /// Watches the writers on this host.
    local: Option<WriterWatch>,
    writers: BTreeMap<Guid, WriterLiveliness>,
    changes: u64,
    last: Option<Guid>,
    /// Whether instances end with their last live writer.
    registers: bool,
    /// If so: writers that lost their liveliness or left, with the instances of those that left.
    gone: Vec<(Guid, HashSet<KeyHash>)>,
}

struct WriterLiveliness {
    alive: bool,
    local: bool,
    /// When the first sample of a remote writer arrived, until discovery reports the match.
    unmatched_since: Option<u64>,
    /// Instances it has written.
    keys: HashSet<KeyHash>,
}

impl LivelinessTracker {
    pub fn new(registers: bool) -> Self {
        Self { registers, ..Self::default() }
    }

    pub fn watch_local_writers(&mut self, local: WriterWatch) {
        self.local = Some(local);
    }

    /// Checks local writers, and remote ones that are not matched yet. Returns true if anything
    /// changed.
    pub fn check(&mut self, now: u64) -> bool {
        let before = self.changes;
        let is_overdue = |since: u64| now.saturating_sub(since) > MATCH_TIMEOUT_NS;
        self.retain(|_, vital| !vital.unmatched_since.is_some_and(is_overdue));
        let Some(mut watch) = self.local.take() else { return self.changes > before };
        let mut there = HashSet::new();
        for (writer, alive) in watch.look(now) {
            there.insert(writer);
            self.set_alive(writer, alive, true);
        }
        self.retain(|writer, vital| !vital.local || there.contains(writer));
        self.local = Some(watch);
        self.changes > before
    }

    /// Discovery reports these remote writers as matched. A writer whose samples came first is kept.
    pub fn set_remote_matches(&mut self, matched: &[Guid]) {
        for writer in matched {
            if !self.writers.contains_key(writer) {
                self.set_alive(*writer, true, false);
            }
            self.writers.entry(*writer).and_modify(|vital| vital.unmatched_since = None);
        }
        self.retain(|writer, vital| {
            vital.local || vital.unmatched_since.is_some() || matched.contains(writer)
        });
    }

    /// DDS reports the liveliness of a remote writer. A new one counts as alive from its match, so that
    /// LIVELINESS_CHANGED does not precede SUBSCRIPTION_MATCHED.
    pub fn on_dds_report(&mut self, writer: Guid, alive: bool) {
        if !alive || self.writers.contains_key(&writer) {
            self.set_alive(writer, alive, false);
        }
    }

    fn set_alive(&mut self, writer: Guid, alive: bool, local: bool) {
        let known = self.writers.get_mut(&writer);
        if known.as_ref().is_some_and(|vital| vital.alive == alive) {
            return;
        }
        self.changes += 1;
        self.last = Some(writer);
        if !alive && self.registers {
            self.gone.push((writer, HashSet::new()));
        }
        match known {
            Some(vital) => vital.alive = alive,
            None => {
                let unmatched_since = (!local).then(monotonic_ns);
                let vital =
                    WriterLiveliness { alive, local, unmatched_since, keys: HashSet::new() };
                self.writers.insert(writer, vital);
            }
        }
    }

    fn retain(&mut self, keep: impl Fn(&Guid, &WriterLiveliness) -> bool) {
        let Self { writers, changes, last, registers, gone, .. } = self;
        writers.retain(|writer, vital| {
            let keeps = keep(writer, vital);
            if !keeps {
                *changes += 1;
                *last = Some(*writer);
                if *registers {
                    gone.push((*writer, std::mem::take(&mut vital.keys)));
                }
            }
            keeps
        });
    }

    pub fn is_not_alive(&self, writer: &Guid) -> bool {
        self.writers.get(writer).is_some_and(|vital| !vital.alive)
    }

    /// Records a sample of `writer`, from shared memory if `local`. It may precede the writer's discovery.
    pub fn on_sample(&mut self, writer: Guid, local: bool) {
        // Local writers are checked by timestamp, because their sample may have been queued for long.
        if !local || !self.writers.contains_key(&writer) {
            self.set_alive(writer, true, local);
        }
    }

    /// Records that `writer` changed an instance.
    pub fn register(&mut self, writer: Guid, key: KeyHash, state: InstanceState) {
        let Some(vital) = self.writers.get_mut(&writer).filter(|_| self.registers) else { return };
        match state {
            InstanceState::Alive => vital.keys.insert(key),
            _ => vital.keys.remove(&key),
        };
    }

    pub fn has_ends(&self) -> bool {
        !self.gone.is_empty()
    }

    /// The instances that have no live writer left, each with its last writer (NOT_ALIVE_NO_WRITERS,
    /// DDS 1.4, 2.2.2.5.1.3). A writer that has regained its liveliness meanwhile ends no instance.
    pub fn take_ends(&mut self) -> Vec<(Guid, KeyHash)> {
        let mut ends = Vec::new();
        for (writer, mut keys) in std::mem::take(&mut self.gone) {
            match self.writers.get_mut(&writer) {
                Some(vital) if vital.alive => continue,
                Some(vital) => keys.extend(vital.keys.drain()),
                None => {}
            }
            let lives =
                |key: &KeyHash| self.writers.values().any(|v| v.alive && v.keys.contains(key));
            ends.extend(keys.into_iter().filter(|key| !lives(key)).map(|key| (writer, key)));
        }
        ends
    }

    pub fn status(&self) -> LivelinessChanged {
        let alive = self.writers.values().filter(|vital| vital.alive).count();
        LivelinessChanged {
            alive_count: alive as u32,
            not_alive_count: (self.writers.len() - alive) as u32,
            changes: self.changes,
            last: self.last,
            ..LivelinessChanged::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tidewire_qos::Duration;

    const MS: u64 = 1_000_000;

    fn lease(kind: LivelinessKind) -> (Lease, u64) {
        let lease = Lease::new(Liveliness { kind, lease: Duration::from_millis(100) }).unwrap();
        let start = lease.state.lock().asserted;
        (lease, start)
    }

    #[test]
    fn each_time_a_lease_runs_out_counts_once() {
        assert!(Lease::new(Liveliness::default()).is_none());
        let (lease, start) = lease(LivelinessKind::ManualByTopic);
        assert!(!lease.check(start + 90 * MS, start + 100 * MS));
        assert!(lease.check(start + 90 * MS, start + 101 * MS), "others' assertions do not count");
        assert!(!lease.check(0, start + 500 * MS), "it is lost still");
        lease.assert(start + 600 * MS);
        assert!(!lease.check(0, start + 700 * MS));
        // Asserted too late, with no check in between.
        lease.assert(start + 800 * MS);
        assert_eq!(lease.lost(), LivelinessLost { total: 2, total_change: 0 });
    }

    #[test]
    fn other_kinds_are_asserted_together() {
        for kind in [LivelinessKind::Automatic, LivelinessKind::ManualByParticipant] {
            let (lease, start) = lease(kind);
            assert!(!lease.check(start + 90 * MS, start + 150 * MS));
            assert!(lease.check(start + 90 * MS, start + 200 * MS));
            assert!(!lease.check(start + 190 * MS, start + 200 * MS));
            assert!(lease.check(start + 190 * MS, start + 300 * MS));
            assert_eq!(lease.lost().total, 2, "{kind}");
        }
    }

    #[test]
    fn samples_and_liveliness_may_arrive_before_the_match() {
        let (early, gone, key) = (Guid([1; 16]), Guid([2; 16]), KeyHash([1; 16]));
        let mut tracker = LivelinessTracker::new(true);
        tracker.on_dds_report(early, true);
        assert_eq!(tracker.status().changes, 0);
        tracker.on_sample(early, false);
        tracker.register(early, key, InstanceState::Alive);
        tracker.set_remote_matches(&[]);
        assert_eq!((tracker.status().alive_count, tracker.take_ends()), (1, vec![]));
        tracker.set_remote_matches(&[early]);

        // The last sample of a writer that is no longer matched.
        tracker.on_sample(gone, false);
        tracker.register(gone, KeyHash::default(), InstanceState::Alive);
        assert!(tracker.check(monotonic_ns() + 2 * MATCH_TIMEOUT_NS));
        assert_eq!(tracker.take_ends(), [(gone, KeyHash::default())]);
        tracker.on_dds_report(early, false);
        assert_eq!(tracker.take_ends(), [(early, key)]);
    }

    #[test]
    fn an_instance_ends_with_its_last_live_writer() {
        let (a, b) = (Guid([1; 16]), Guid([2; 16]));
        let (one, two) = (KeyHash([1; 16]), KeyHash([2; 16]));
        let mut tracker = LivelinessTracker::new(true);
        tracker.set_remote_matches(&[a, b]);
        assert_eq!((tracker.status().alive_count, tracker.status().changes), (2, 2));
        for (writer, key) in [(a, one), (b, one), (a, two), (b, KeyHash::default())] {
            tracker.register(writer, key, InstanceState::Alive);
        }
        tracker.set_alive(a, false, false);
        tracker.set_alive(a, false, false);
        assert!(tracker.is_not_alive(&a) && tracker.has_ends());
        assert_eq!(tracker.take_ends(), [(a, two)], "b still writes the other");
        let changed = tracker.status();
        assert_eq!((changed.alive_count, changed.not_alive_count, changed.changes), (1, 1, 3));
        assert_eq!(changed.last, Some(a));
        tracker.set_alive(b, false, false);
        tracker.on_sample(b, false);
        assert_eq!(tracker.take_ends(), [], "it was heard of again");
        tracker.set_remote_matches(&[a]);
        let ends = HashSet::from_iter(tracker.take_ends());
        // A key of zeros has a hash of zeros.
        assert_eq!(ends, HashSet::from([(b, one), (b, KeyHash::default())]), "it has left");
        tracker.register(a, two, InstanceState::Alive);
        tracker.register(a, two, InstanceState::Disposed);
        tracker.set_remote_matches(&[]);
        assert_eq!(tracker.take_ends(), [], "it has ended already");
        assert_eq!(
            tracker.status(),
            LivelinessChanged { changes: 7, last: Some(a), ..Default::default() }
        );
    }
}
