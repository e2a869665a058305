//! A reader's side of LIVELINESS: which of its writers are alive, and which instances end with one.
//!
//! A reader applies the lease that the writer offers, which is at most the requested one. For local
//! writers it compares timestamps in shared memory. For remote writers, Cyclone DDS reports
//! changes. Samples, reports and the match of a writer may arrive in any order. All times are from
//! [`monotonic_ns`].

use std::collections::{BTreeMap, HashSet};

use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_shm::{WriterWatch, monotonic_ns};

use super::LivelinessChanged;

/// How long a remote writer whose samples arrive may go without a match from discovery.
const MATCH_TIMEOUT_NS: u64 = 2_000_000_000;

#[derive(Default)]
pub(crate) struct LivelinessTracker {
    /// Watches the writers on this host.
    local_watch: Option<WriterWatch>,
    writers: BTreeMap<Guid, WriterLiveliness>,
    /// How often a writer was added or removed, or its liveliness changed.
    changes: u64,
    last_changed: Option<Guid>,
    /// Whether instances end with their last live writer. Only then are departures recorded.
    ends_instances: bool,
    departures: Vec<Departure>,
}

/// A writer that has lost its liveliness or left, and whose instances have not been ended yet.
struct Departure {
    writer: Guid,
    /// The instances of a writer that has left. One that is still tracked keeps them itself.
    keys: HashSet<KeyHash>,
}

struct WriterLiveliness {
    alive: bool,
    local: bool,
    /// When the first sample of a remote writer arrived, until discovery reports the match.
    unmatched_since: Option<u64>,
    /// The instances that the writer has written and not ended.
    keys: HashSet<KeyHash>,
}

impl LivelinessTracker {
    pub fn new(ends_instances: bool) -> Self {
        Self { ends_instances, ..Self::default() }
    }

    pub fn watch_local_writers(&mut self, local: WriterWatch) {
        self.local_watch = Some(local);
    }

    /// Checks local writers, and remote ones that are not matched yet. Returns true if anything
    /// changed.
    pub fn check(&mut self, now: u64) -> bool {
        let changes_before = self.changes;

        let is_overdue = |since: u64| now.saturating_sub(since) > MATCH_TIMEOUT_NS;
        self.retain(|_, tracked| !tracked.unmatched_since.is_some_and(is_overdue));
        self.check_local_writers(now);

        self.changes > changes_before
    }

    fn check_local_writers(&mut self, now: u64) {
        // The watch is moved out for a moment, because the loop changes `self`.
        let Some(mut watch) = self.local_watch.take() else { return };
        let mut present = HashSet::new();
        for (writer, alive) in watch.look(now) {
            present.insert(writer);
            self.set_alive(writer, alive, true);
        }
        self.retain(|writer, tracked| !tracked.local || present.contains(writer));
        self.local_watch = Some(watch);
    }

    /// Replaces the remote writers with those that discovery has matched. A writer whose samples
    /// came before its match is kept.
    pub fn set_remote_matches(&mut self, matched: &[Guid]) {
        for writer in matched {
            if !self.writers.contains_key(writer) {
                self.set_alive(*writer, true, false);
            }
            self.writers.entry(*writer).and_modify(|tracked| tracked.unmatched_since = None);
        }
        self.retain(|writer, tracked| {
            tracked.local || tracked.unmatched_since.is_some() || matched.contains(writer)
        });
    }

    /// DDS reports the liveliness of a remote writer. A new one counts as alive from its match, so
    /// that LIVELINESS_CHANGED does not precede SUBSCRIPTION_MATCHED.
    pub fn on_dds_report(&mut self, writer: Guid, alive: bool) {
        if !alive || self.writers.contains_key(&writer) {
            self.set_alive(writer, alive, false);
        }
    }

    /// Records the liveliness of a writer, and starts to track it if it is new.
    fn set_alive(&mut self, writer: Guid, alive: bool, local: bool) {
        let known = self.writers.get_mut(&writer);
        if known.as_ref().is_some_and(|tracked| tracked.alive == alive) {
            return;
        }
        self.changes += 1;
        self.last_changed = Some(writer);
        if !alive && self.ends_instances {
            self.departures.push(Departure { writer, keys: HashSet::new() });
        }
        match known {
            Some(tracked) => tracked.alive = alive,
            None => {
                let unmatched_since = (!local).then(monotonic_ns);
                let tracked =
                    WriterLiveliness { alive, local, unmatched_since, keys: HashSet::new() };
                self.writers.insert(writer, tracked);
            }
        }
    }

    /// Removes the writers that `keep` rejects. Each counts as a change.
    fn retain(&mut self, keep: impl Fn(&Guid, &WriterLiveliness) -> bool) {
        self.writers.retain(|writer, tracked| {
            if keep(writer, tracked) {
                return true;
            }
            self.changes += 1;
            self.last_changed = Some(*writer);
            if self.ends_instances {
                let keys = std::mem::take(&mut tracked.keys);
                self.departures.push(Departure { writer: *writer, keys });
            }
            false
        });
    }

    /// Whether `writer` is known to have lost its liveliness. It is false for an unknown one.
    pub fn is_not_alive(&self, writer: &Guid) -> bool {
        self.writers.get(writer).is_some_and(|tracked| !tracked.alive)
    }

    /// Records a sample of `writer`, from shared memory if `local`. It may precede the writer's
    /// discovery.
    pub fn on_sample(&mut self, writer: Guid, local: bool) {
        // Local writers are checked by timestamp, because their sample may have been queued for
        // long.
        if !local || !self.writers.contains_key(&writer) {
            self.set_alive(writer, true, local);
        }
    }

    /// Records that `writer` changed an instance.
    pub fn register(&mut self, writer: Guid, key: KeyHash, state: InstanceState) {
        if !self.ends_instances {
            return;
        }
        let Some(tracked) = self.writers.get_mut(&writer) else { return };
        if state == InstanceState::Alive {
            tracked.keys.insert(key);
        } else {
            tracked.keys.remove(&key);
        }
    }

    /// Whether [`take_ends`](Self::take_ends) has departures to examine.
    pub fn has_ends(&self) -> bool {
        !self.departures.is_empty()
    }

    /// The instances that have no live writer left, each with its last writer
    /// (NOT_ALIVE_NO_WRITERS, DDS 1.4, 2.2.2.5.1.3). A writer that has regained its liveliness
    /// meanwhile ends no instance.
    pub fn take_ends(&mut self) -> Vec<(Guid, KeyHash)> {
        let mut ends = Vec::new();
        for Departure { writer, mut keys } in std::mem::take(&mut self.departures) {
            match self.writers.get_mut(&writer) {
                Some(tracked) if tracked.alive => continue,
                Some(tracked) => keys.extend(tracked.keys.drain()),
                None => {}
            }
            let orphans = keys.into_iter().filter(|key| !self.has_live_writer(key));
            ends.extend(orphans.map(|key| (writer, key)));
        }
        ends
    }

    fn has_live_writer(&self, key: &KeyHash) -> bool {
        self.writers.values().any(|tracked| tracked.alive && tracked.keys.contains(key))
    }

    /// The current counts. The `*_change` fields are left at zero.
    pub fn status(&self) -> LivelinessChanged {
        let alive = self.writers.values().filter(|tracked| tracked.alive).count();
        LivelinessChanged {
            alive_count: alive as u32,
            not_alive_count: (self.writers.len() - alive) as u32,
            changes: self.changes,
            last: self.last_changed,
            ..LivelinessChanged::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
