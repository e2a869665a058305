//! The in-memory log of a local topic: the samples that other sites have yet to get.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tidewire_idl::Sample;

use crate::wire::{Header, Position, Request};

/// Bytes per topic that may wait for other sites, beside history. More than a site requests at a time.
const MAX_BACKLOG_BYTES: usize = 8 << 20;

/// How long a disconnected site's backlog is kept.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// What a sample takes beside its payload, here and on the link.
const OVERHEAD_BYTES: usize = 400;

/// What a sample of `payload` bytes counts against the limits.
pub fn weight(payload: usize) -> usize {
    payload + OVERHEAD_BYTES
}

/// What all samples of a topic have in common.
pub struct Kind {
    pub type_name: String,
    pub keyed: bool,
    pub reliable: bool,
    /// Samples per instance that late sites get.
    pub late: u32,
}

/// The history of all topics together.
pub struct Budget {
    pub limit: usize,
    pub used: AtomicUsize,
}

/// One topic. Each sample has a position, and each subscribed site advances at its own pace.
///
/// A sample stays as long as it is among the last of its instance, if late sites get those, and until each subscribed site has
/// written it.
pub struct Log {
    kind: Kind,
    entries: BTreeMap<u64, Entry>,
    /// The last position assigned.
    head: u64,
    /// Positions of samples that are not history: they stay only for subscribed sites.
    passing: BTreeSet<u64>,
    passing_bytes: usize,
    /// Positions of the last samples of each instance.
    history: HashMap<[u8; 16], VecDeque<u64>>,
    budget: Arc<Budget>,
    /// By site.
    subscribers: HashMap<String, Subscriber>,
    outrun: u64,
}

struct Entry {
    sample: Sample,
    is_history: bool,
}

struct Subscriber {
    run: String,
    /// It has written everything up to here.
    done: u64,
    /// The last position sent.
    sent: u64,
    /// It is still receiving history, in which newer samples replace older ones: nothing else is kept for it.
    catches_up: bool,
    /// Nothing up to here waits for it.
    since: u64,
    /// Since when it is disconnected, or has not sent its first request.
    gone_since: Option<Instant>,
    /// Whether it has ever sent a request: its patterns may exclude the topic.
    has_requested: bool,
    /// Samples that were dropped while it was disconnected.
    dropped: usize,
}

impl Subscriber {
    fn new(run: &str, from: u64, catches_up: bool) -> Self {
        Self {
            run: run.to_owned(),
            done: from,
            sent: from,
            catches_up,
            since: from,
            gone_since: None,
            has_requested: true,
            dropped: 0,
        }
    }

    /// Samples after this position are kept for it.
    fn settled(&self) -> u64 {
        if self.catches_up { u64::MAX } else { self.done.max(self.since) }
    }

    fn waits_for(&self, at: u64) -> bool {
        self.has_requested && self.settled() < at
    }
}

/// A sample on its way to a site.
pub struct Outgoing {
    pub position: Position,
    pub header: Header,
    pub payload: Bytes,
}

/// Samples that a site will not get.
#[derive(Debug, PartialEq, Eq)]
pub struct Loss {
    pub site: String,
    pub samples: usize,
}

impl Log {
    /// A new topic. Sites that are `present` get it from its first sample on if they request it soon.
    pub fn new<'a>(
        kind: Kind,
        budget: Arc<Budget>,
        present: impl Iterator<Item = (&'a str, &'a str)>,
    ) -> Self {
        let expected = |run| Subscriber {
            has_requested: false,
            gone_since: Some(Instant::now()),
            ..Subscriber::new(run, 0, false)
        };
        Self {
            kind,
            entries: BTreeMap::new(),
            head: 0,
            passing: BTreeSet::new(),
            passing_bytes: 0,
            history: HashMap::new(),
            budget,
            subscribers: present.map(|(site, run)| (site.to_owned(), expected(run))).collect(),
            outrun: 0,
        }
    }

    pub fn append(&mut self, sample: &Sample) {
        self.head += 1;
        let is_history = self.kind.late > 0;
        // A copy: the payload may lie in memory that its writer needs back.
        let payload = Bytes::copy_from_slice(&sample.payload);
        let (size, key) = (weight(payload.len()), sample.info.key.0);
        let sample = Sample { info: sample.info.clone(), payload };
        self.entries.insert(self.head, Entry { sample, is_history });
        if is_history {
            self.budget.used.fetch_add(size, Ordering::Relaxed);
            let instance = self.history.entry(key).or_default();
            instance.push_back(self.head);
            if instance.len() > self.kind.late as usize
                && let Some(oldest) = instance.pop_front()
            {
                self.pass(oldest);
            }
            while self.budget.used.load(Ordering::Relaxed) > self.budget.limit
                && self.forget_oldest()
            {}
        } else {
            self.passing.insert(self.head);
            self.passing_bytes += size;
        }
        self.trim();
    }

    /// Removes the sample at `at` from the history.
    fn pass(&mut self, at: u64) {
        let Some(entry) = self.entries.get_mut(&at) else { return };
        let size = weight(entry.sample.payload.len());
        entry.is_history = false;
        self.budget.used.fetch_sub(size, Ordering::Relaxed);
        self.passing.insert(at);
        self.passing_bytes += size;
    }

    /// The history budget is exceeded: evicts this topic's oldest sample, unless that is its last.
    fn forget_oldest(&mut self) -> bool {
        let mut history = self.entries.iter().filter(|(_, entry)| entry.is_history);
        let Some((at, key)) = history.next().map(|(&at, entry)| (at, entry.sample.info.key.0))
        else {
            return false;
        };
        if history.next().is_none() {
            return false;
        }
        if let Some(instance) = self.history.get_mut(&key) {
            instance.retain(|kept| *kept != at);
            if instance.is_empty() {
                self.history.remove(&key);
            }
        }
        self.pass(at);
        true
    }

    /// Drops what no site is waiting for.
    fn trim(&mut self) {
        let settled = self.subscribers.values().map(Subscriber::settled).min().unwrap_or(u64::MAX);
        while let Some(&first) = self.passing.first()
            && first <= settled
        {
            self.drop_passing(first);
        }
    }

    fn drop_passing(&mut self, at: u64) {
        self.passing.remove(&at);
        if let Some(entry) = self.entries.remove(&at) {
            self.passing_bytes -= weight(entry.sample.payload.len());
        }
    }

    /// Whether another sample may be appended. If a site is too slow, a RELIABLE topic has no space, which blocks its writers; a
    /// BEST_EFFORT one drops its oldest samples.
    pub fn has_space(&mut self) -> bool {
        while self.passing_bytes >= MAX_BACKLOG_BYTES {
            let Some(&first) = self.passing.first() else { break };
            if self.kind.reliable && self.slowest(first).is_some() {
                return false;
            }
            // However large it is, the last sample stays until another one comes.
            if first == self.head {
                break;
            }
            for subscriber in self.subscribers.values_mut().filter(|one| one.waits_for(first)) {
                match subscriber.gone_since {
                    Some(_) => subscriber.dropped += 1,
                    // A sample that was sent is not lost, even if it is not acknowledged yet.
                    None => self.outrun += u64::from(subscriber.sent < first),
                }
            }
            self.drop_passing(first);
        }
        true
    }

    /// A connected site that has not written the sample at `at` yet.
    fn slowest(&self, at: u64) -> Option<&str> {
        let waits =
            |subscriber: &Subscriber| subscriber.gone_since.is_none() && subscriber.waits_for(at);
        self.subscribers.iter().find(|(_, one)| waits(one)).map(|(site, _)| site.as_str())
    }

    /// The site for which the writers here have to wait.
    pub fn held_by(&self) -> Option<&str> {
        let is_full = self.kind.reliable && self.passing_bytes >= MAX_BACKLOG_BYTES;
        self.passing.first().filter(|_| is_full).and_then(|&first| self.slowest(first))
    }

    /// BEST_EFFORT samples that were dropped because a site is slower than their writers.
    pub fn outrun(&self) -> u64 {
        self.outrun
    }

    /// A site requests more and acknowledges what it has written. What its bridge's previous run had not written is lost.
    pub fn request(&mut self, request: &Request) -> Option<Loss> {
        let durable = self.kind.late > 0;
        // Any program on zenoh may send a request, so positions are clamped.
        let (after, done) =
            (request.after.map(|at| at.min(self.head)), request.done.min(self.head));
        let before = self.subscribers.remove(&request.site);
        let (same, other) = match before {
            Some(subscriber) if subscriber.run == request.run => (Some(subscriber), None),
            other => (None, other),
        };
        let subscriber = match (same, after) {
            (Some(mut subscriber), Some(after)) => {
                (subscriber.sent, subscriber.done) = (after, subscriber.done.max(done));
                subscriber
            }
            // The site has received nothing yet.
            (Some(mut subscriber), None) => {
                subscriber.sent = subscriber.done;
                subscriber
            }
            (None, Some(after)) => {
                Subscriber { done, ..Subscriber::new(&request.run, after, durable) }
            }
            // A new subscriber begins with the history if there is one, else with the next sample.
            (None, None) => {
                Subscriber::new(&request.run, if durable { 0 } else { self.head }, durable)
            }
        };
        let subscriber =
            Subscriber { gone_since: None, has_requested: true, dropped: 0, ..subscriber };
        self.subscribers.insert(request.site.clone(), subscriber);
        let loss = other.and_then(|other| self.loss(&request.site, &other));
        self.trim();
        loss
    }

    /// The backlog of a subscriber that will not return.
    fn loss(&self, site: &str, subscriber: &Subscriber) -> Option<Loss> {
        let left =
            self.passing.range(subscriber.done + 1..).filter(|&&at| subscriber.waits_for(at));
        let samples = left.count() + subscriber.dropped;
        (samples > 0).then(|| Loss { site: site.to_owned(), samples })
    }

    /// The next sample for a site that has sent a request.
    pub fn next(&mut self, site: &str) -> Option<Outgoing> {
        let subscriber = self.subscribers.get_mut(site)?;
        let mut rest = self.entries.range(subscriber.sent + 1..);
        let Some((&at, entry)) = rest.find(|(_, one)| one.is_history || !subscriber.catches_up)
        else {
            if subscriber.catches_up {
                (subscriber.catches_up, subscriber.since, subscriber.sent) =
                    (false, self.head, self.head);
            }
            return None;
        };
        let before = subscriber.sent.max(subscriber.since);
        let missed = if subscriber.catches_up { 0 } else { (at - 1).saturating_sub(before) };
        subscriber.sent = at;
        let (sample, kind) = (&entry.sample, &self.kind);
        Some(Outgoing {
            position: Position { at, missed },
            header: Header::of(sample, &kind.type_name, kind.keyed, kind.reliable, kind.late),
            payload: sample.payload.clone(),
        })
    }

    /// Whether all connected sites have written everything.
    pub fn is_done(&self) -> bool {
        let mut there =
            self.subscribers.values().filter(|subscriber| subscriber.gone_since.is_none());
        there.all(|subscriber| subscriber.done >= self.head)
    }

    /// A bridge is reachable again, or its request came before its liveliness token.
    pub fn come(&mut self, site: &str, run: &str) {
        let subscriber =
            self.subscribers.get_mut(site).filter(|one| one.run == run && one.has_requested);
        if let Some(subscriber) = subscriber {
            subscriber.gone_since = None;
        }
    }

    /// A bridge has gone, or its link has broken.
    pub fn leave(&mut self, site: &str, run: &str) {
        let subscriber = self.subscribers.get_mut(site).filter(|subscriber| subscriber.run == run);
        if let Some(subscriber) = subscriber {
            subscriber.gone_since.get_or_insert_with(Instant::now);
        }
    }

    /// The bridge ends: what sites are missing then they will not get.
    pub fn give_up(&mut self) -> Vec<Loss> {
        let subscribers = std::mem::take(&mut self.subscribers);
        subscribers.iter().filter_map(|(site, one)| self.loss(site, one)).collect()
    }

    /// Gives up sites that have not come back by `now`.
    pub fn review(&mut self, now: Instant) -> Vec<Loss> {
        let is_over = |subscriber: &Subscriber| {
            subscriber
                .gone_since
                .is_some_and(|since| now.saturating_duration_since(since) > RECONNECT_TIMEOUT)
        };
        let over = self.subscribers.extract_if(|_, subscriber| is_over(subscriber));
        let over: Vec<_> = over.collect();
        let losses = over.iter().filter_map(|(site, one)| self.loss(site, one)).collect();
        if !over.is_empty() {
            self.trim();
        }
        losses
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::sample;

    const BIG: usize = MAX_BACKLOG_BYTES / 4;

    fn log(reliable: bool, late: u32, present: &[(&str, &str)]) -> Log {
        let kind = Kind { type_name: "T".into(), keyed: true, reliable, late };
        let budget = Budget { limit: 4 * weight(BIG), used: AtomicUsize::new(0) };
        Log::new(kind, Arc::new(budget), present.iter().copied())
    }

    fn append(log: &mut Log, instances: &[u8]) {
        instances.iter().for_each(|&instance| log.append(&sample(instance, 4)));
    }

    fn request(log: &mut Log, run: &str, after: Option<u64>, done: u64) -> Option<Loss> {
        log.request(&Request { site: "there".into(), run: run.into(), after, done, room: 1 })
    }

    /// The positions that are sent, and how many were missed before each.
    fn sent(log: &mut Log) -> Vec<(u64, u64)> {
        let next = || log.next("there").map(|one| (one.position.at, one.position.missed));
        std::iter::from_fn(next).collect()
    }

    #[test]
    fn a_newcomer_gets_the_last_samples_of_each_instance_and_then_every_one() {
        let mut log = log(true, 1, &[]);
        append(&mut log, &[1, 2, 1, 3]);
        assert_eq!(log.entries.len(), 3, "no site needs the first");
        request(&mut log, "a", None, 0);
        assert_eq!(sent(&mut log), [(2, 0), (3, 0), (4, 0)]);
        append(&mut log, &[1, 1, 1]);
        assert_eq!(sent(&mut log), [(5, 0), (6, 0), (7, 0)]);
        request(&mut log, "a", Some(7), 7);
        assert_eq!(log.entries.len(), 3);
        assert!(log.is_done());
    }

    #[test]
    fn what_a_site_has_not_written_comes_again_after_the_link_broke() {
        let mut log = log(true, 0, &[]);
        append(&mut log, &[1]);
        request(&mut log, "a", None, 0);
        append(&mut log, &[1, 1, 1]);
        assert_eq!(sent(&mut log), [(2, 0), (3, 0), (4, 0)], "VOLATILE: not the past");
        log.leave("there", "a");
        append(&mut log, &[1]);
        assert_eq!(request(&mut log, "a", Some(2), 2), None);
        assert_eq!(sent(&mut log), [(3, 0), (4, 0), (5, 0)]);
    }

    #[test]
    fn a_site_that_was_there_before_the_topic_gets_its_first_sample() {
        let mut log = log(true, 0, &[("there", "a"), ("elsewhere", "b")]);
        append(&mut log, &[1, 1]);
        request(&mut log, "a", None, 0);
        assert_eq!(sent(&mut log), [(1, 0), (2, 0)]);
        // The other site never sent a request, so it has lost nothing.
        assert_eq!(log.review(Instant::now() + 2 * RECONNECT_TIMEOUT), []);
        request(&mut log, "a", Some(2), 2);
        assert!(log.entries.is_empty());
    }

    #[test]
    fn a_slow_site_holds_back_reliable_writers_alone() {
        for reliable in [true, false] {
            let mut log = log(reliable, 0, &[]);
            request(&mut log, "a", None, 0);
            let taken = (0..16)
                .take_while(|_| log.has_space().then(|| log.append(&sample(1, BIG))).is_some());
            let taken = taken.count();
            assert_eq!(log.held_by(), reliable.then_some("there"));
            assert!(log.passing_bytes < MAX_BACKLOG_BYTES + weight(BIG), "{}", log.passing_bytes);
            let first = log.next("there").unwrap().position;
            if reliable {
                assert_eq!((taken, first.at, first.missed), (4, 1, 0));
                // A disconnected site blocks no writer.
                log.leave("there", "a");
                assert!(log.has_space());
            } else {
                assert_eq!((taken, log.outrun()), (16, first.missed));
                assert_eq!(first.at, first.missed + 1);
            }
        }
    }

    #[test]
    fn a_best_effort_sample_larger_than_the_backlog_limit_crosses() {
        let mut log = log(false, 0, &[]);
        request(&mut log, "a", None, 0);
        for at in 1..=3 {
            log.append(&sample(1, 2 * MAX_BACKLOG_BYTES));
            assert!(log.has_space());
            assert_eq!(sent(&mut log), [(at, 0)]);
        }
        assert_eq!((log.entries.len(), log.outrun()), (1, 0));
    }

    #[test]
    fn a_site_that_asks_again_before_anything_came_gets_every_sample() {
        let mut log = log(true, 1, &[]);
        request(&mut log, "a", None, 0);
        assert!(sent(&mut log).is_empty());
        append(&mut log, &[1, 1, 1]);
        request(&mut log, "a", None, 0);
        assert_eq!(sent(&mut log), [(1, 0), (2, 0), (3, 0)]);
    }

    #[test]
    fn places_that_were_never_given_are_no_harm() {
        let mut log = log(true, 0, &[]);
        request(&mut log, "a", Some(u64::MAX), u64::MAX);
        append(&mut log, &[1]);
        assert_eq!(sent(&mut log), [(1, 0)]);
        assert!(!log.is_done());
    }

    #[test]
    fn samples_dropped_while_a_site_was_disconnected_are_reported() {
        let mut log = log(true, 0, &[]);
        request(&mut log, "a", None, 0);
        log.leave("there", "a");
        (0..8).for_each(|_| {
            assert!(log.has_space());
            log.append(&sample(1, BIG));
        });
        request(&mut log, "a", None, 0);
        let first = log.next("there").unwrap().position;
        assert!(first.missed > 0 && first.at == first.missed + 1, "{first:?}");
        // It does not come back: all eight are lost.
        log.leave("there", "a");
        let lost = |samples| vec![Loss { site: "there".into(), samples }];
        assert_eq!(log.review(Instant::now()), []);
        let left = 8 - first.missed as usize;
        assert_eq!(log.review(Instant::now() + 2 * RECONNECT_TIMEOUT), lost(left));
    }

    #[test]
    fn a_restarted_bridge_is_a_new_subscriber() {
        let mut log = log(true, 0, &[]);
        request(&mut log, "a", None, 0);
        append(&mut log, &[1, 1, 1]);
        sent(&mut log);
        let loss = request(&mut log, "b", None, 0);
        assert_eq!(loss, Some(Loss { site: "there".into(), samples: 3 }));
        append(&mut log, &[1]);
        assert_eq!(sent(&mut log), [(4, 0)]);
    }

    #[test]
    fn history_is_bounded_by_its_budget_but_for_the_last_sample() {
        let mut log = log(true, 1, &[]);
        (1..=9).for_each(|instance| log.append(&sample(instance, BIG)));
        assert_eq!(log.entries.keys().copied().collect::<Vec<_>>(), [6, 7, 8, 9]);
        log.append(&sample(10, 8 * BIG));
        assert_eq!(log.entries.len(), 1);
        assert_eq!(log.history.len(), 1);
    }
}
