//! TIME_BASED_FILTER (DDS 1.4, 2.2.3.12): at most one sample per instance and period, plus the last one.

use std::collections::{HashMap, VecDeque};

use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_qos::{Duration, Qos};
use tidewire_transport::dds::DdsSample;

use super::policy_filters::Change;
use super::queued::{FilterState, QueuedSample};

/// Up to this many stale entries in `order` are not worth a cleanup.
const MAX_STALE_ENTRIES: usize = 64;

/// The instance, plus the writer if instances are unknown.
type FilterKey = (KeyHash, Guid);

pub(super) struct TimeFilter {
    pub separation: i64,
    knows_instances: bool,
    /// What was delivered last.
    last: HashMap<FilterKey, Last>,
    /// Whether the last sample is delivered even if it came too soon, as RELIABLE requires.
    holds: bool,
    held: HashMap<FilterKey, Held>,
    /// Due times, soonest first. Some entries are stale.
    order: VecDeque<(i64, FilterKey)>,
    /// How many of these entries waiters were notified of.
    notified: usize,
    /// A sample moved into the cache before waiters were notified of it.
    has_unnotified: bool,
}

#[derive(Clone, Copy)]
struct Last {
    /// The source time from which the minimum separation counts.
    separation_start: i64,
    source_time: i64,
    writer: Guid,
}

impl Last {
    fn of(arrived: &QueuedSample) -> Self {
        let DdsSample { source_time, writer, .. } = arrived.sample;
        Self { separation_start: source_time, source_time, writer }
    }
}

/// A sample that came too soon, the newest of its instance.
struct Held {
    arrived: QueuedSample,
    /// The end of the separation that began with the first held sample.
    due: i64,
    /// Whether it was queued before it was filtered, so that everything still queued is newer.
    has_waited: bool,
}

impl TimeFilter {
    /// `None` if nothing is to be filtered.
    pub fn new(qos: &Qos, knows_instances: bool) -> Option<Self> {
        let separation = to_nanos(qos.time_based_filter);
        (separation > 0)
            .then(|| Self::every(separation, knows_instances, qos.reliability.is_reliable()))
    }

    fn every(separation: i64, knows_instances: bool, holds: bool) -> Self {
        Self {
            separation,
            knows_instances,
            last: HashMap::new(),
            holds,
            held: HashMap::new(),
            order: VecDeque::new(),
            notified: 0,
            has_unnotified: false,
        }
    }

    pub fn fresh_copy(&self) -> Self {
        Self::every(self.separation, self.knows_instances, self.holds)
    }

    pub fn holds(&self) -> bool {
        self.holds
    }

    fn name(&self, change: &Change) -> FilterKey {
        let known = self.knows_instances || change.key != KeyHash::default();
        (change.key, if known { Guid::default() } else { change.writer })
    }

    /// Passes a sample if its instance was quiet for the minimum separation. Disposes and
    /// unregisters always pass.
    pub fn pass(&mut self, change: &Change) -> bool {
        if change.state != InstanceState::Alive {
            return true;
        }
        let name = self.name(change);
        let Change { source_time, writer, .. } = *change;
        let is_too_soon =
            |last: &Last| source_time.saturating_sub(last.separation_start) < self.separation;
        if self.last.get(&name).is_some_and(is_too_soon) {
            return false;
        }
        self.last.insert(name, Last { separation_start: source_time, source_time, writer });
        // This sample supersedes the held one.
        self.held.remove(&name);
        true
    }

    /// Holds a sample that came too soon, replacing an older one.
    pub fn hold(&mut self, arrived: QueuedSample, now: i64) {
        let has_waited = arrived.filter_state == FilterState::Pending;
        let name = self.name(&arrived.change());
        // Late: its writer has already delivered a newer sample.
        let DdsSample { writer, source_time, .. } = arrived.sample;
        let is_late = |last: &Last| last.writer == writer && source_time < last.source_time;
        if self.last.get(&name).is_some_and(is_late) {
            return;
        }
        if let Some(held) = self.held.get_mut(&name) {
            if source_time >= held.arrived.sample.source_time {
                *held = Held { arrived, has_waited, due: held.due };
            }
            return;
        }
        let due = now.saturating_add(self.separation);
        self.held.insert(name, Held { arrived, due, has_waited });
        self.order.push_back((due, name));
        if self.order.len() > 2 * self.held.len() + MAX_STALE_ENTRIES {
            let held = &self.held;
            let notified = self.order.iter().take(self.notified);
            self.notified = notified.filter(|entry| is_held(held, entry)).count();
            self.order.retain(|entry| is_held(held, entry));
        }
    }

    /// Releases the instance's held sample, if it precedes `end`.
    pub fn release(&mut self, end: &QueuedSample) -> Option<QueuedSample> {
        let name = self.name(&end.change());
        let held = self.held.get(&name)?;
        // History arrives after the live samples that follow it. A synthetic end has this host's time.
        let (last, time) = (&held.arrived, end.sample.source_time);
        let is_in_order =
            end.filter_state == FilterState::Synthetic || last.sample.source_time <= time;
        let is_earlier =
            held.has_waited || (last.reception_time <= end.reception_time && is_in_order);
        if end.filter_state != FilterState::Pending && !is_earlier {
            return None;
        }
        let Held { arrived, .. } = self.held.remove(&name)?;
        self.deliver(name, Last::of(&arrived));
        Some(arrived)
    }

    /// Makes the held samples of a departed writer due now. Returns true if there are any.
    pub fn expedite(&mut self, writer: &Guid) -> bool {
        let mut any = false;
        for (name, held) in &mut self.held {
            if held.arrived.sample.writer == *writer {
                held.due = i64::MIN;
                self.order.push_front((held.due, *name));
                // The caller notifies the waiters.
                self.notified += 1;
                any = true;
            }
        }
        any
    }

    /// Records a delivered sample, unless a later one is recorded.
    fn deliver(&mut self, name: FilterKey, delivered: Last) {
        let last = self.last.entry(name).or_insert(delivered);
        if delivered.separation_start >= last.separation_start {
            *last = delivered;
        }
    }

    /// Pops a held sample that is due.
    pub fn due(&mut self, now: i64) -> Option<QueuedSample> {
        while self.order.front().is_some_and(|(due, _)| *due <= now) {
            let entry = self.order.pop_front()?;
            let was_told = self.notified > 0;
            self.notified = self.notified.saturating_sub(1);
            if !is_held(&self.held, &entry) {
                continue;
            }
            let (_, name) = entry;
            let Held { arrived, .. } = self.held.remove(&name)?;
            self.has_unnotified |= !was_told;
            // Treat it as written now, so that the next sample keeps the separation.
            let waited = now.saturating_sub(arrived.reception_time).max(0);
            let last = Last::of(&arrived);
            let separation_start = last.separation_start.saturating_add(waited);
            self.deliver(name, Last { separation_start, ..last });
            return Some(arrived);
        }
        None
    }

    pub fn is_due(&self, now: i64) -> bool {
        let mut come = self.order.iter().take_while(|(due, _)| *due <= now);
        come.any(|entry| is_held(&self.held, entry))
    }

    /// Like [`is_due`](Self::is_due), but true only once per sample.
    pub fn is_newly_due(&mut self, now: i64) -> bool {
        let mut is_new = std::mem::take(&mut self.has_unnotified);
        while self.order.get(self.notified).is_some_and(|(due, _)| *due <= now) {
            is_new |= is_held(&self.held, &self.order[self.notified]);
            self.notified += 1;
        }
        is_new
    }

    /// Merges the state of `past`, which has seen earlier samples.
    pub fn merge_history(&mut self, past: Self) {
        past.last.into_iter().for_each(|(name, last)| self.deliver(name, last));
        for (name, Held { arrived, due, .. }) in past.held {
            let time = arrived.sample.source_time;
            if self.last.get(&name).is_none_or(|last| last.source_time <= time) {
                self.hold(arrived, due.saturating_sub(self.separation));
            }
        }
    }

    pub fn forget(&mut self, key: &KeyHash) {
        let name = (*key, Guid::default());
        self.last.remove(&name);
        self.held.remove(&name);
    }

    #[cfg(test)]
    pub fn known(&self) -> usize {
        self.last.len()
    }
}

fn is_held(held: &HashMap<FilterKey, Held>, (due, name): &(i64, FilterKey)) -> bool {
    held.get(name).is_some_and(|held| held.due == *due)
}

fn to_nanos(separation: Duration) -> i64 {
    i64::try_from(separation.nanos().unwrap_or(u64::MAX)).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    const MS: i64 = 1_000_000;

    /// Written and received at the same time.
    fn arrived(ms: i64, key: u8, writer: u8) -> QueuedSample {
        let sample = DdsSample {
            writer: Guid([writer; 16]),
            sequence: 1,
            source_time: ms * MS,
            key: KeyHash([key; 16]),
            state: InstanceState::Alive,
            payload: Bytes::new(),
        };
        let (reception_time, filter_state) = (ms * MS, FilterState::Passed);
        QueuedSample { sample, reception_time, expires: 0, filter_state, disposes: false }
    }

    fn change(ms: i64, key: u8, writer: u8) -> Change {
        arrived(ms, key, writer).change()
    }

    fn end(ms: i64, key: u8) -> QueuedSample {
        let mut end = arrived(ms, key, 1);
        end.sample.state = InstanceState::Disposed;
        end
    }

    fn filter(knows_instances: bool) -> TimeFilter {
        let time_based_filter = Duration::from_millis(10);
        TimeFilter::new(&Qos { time_based_filter, ..Qos::reliable() }, knows_instances).unwrap()
    }

    /// Filters an arriving sample as a reader does. Returns whether it passes.
    fn come(filter: &mut TimeFilter, ms: i64, key: u8) -> bool {
        let passes = filter.pass(&change(ms, key, 1));
        if !passes {
            filter.hold(arrived(ms, key, 1), ms * MS);
        }
        passes
    }

    fn due(filter: &mut TimeFilter, ms: i64) -> Option<i64> {
        let due = filter.is_due(ms * MS);
        let arrived = filter.due(ms * MS);
        assert_eq!(arrived.is_some(), due);
        arrived.map(|arrived| arrived.sample.source_time / MS)
    }

    #[test]
    fn one_sample_per_instance_and_period_passes() {
        let mut filter = filter(true);
        let passed: Vec<bool> = [(0, 1), (3, 1), (3, 2), (9, 1), (10, 1), (12, 2), (13, 2)]
            .map(|(ms, key)| filter.pass(&change(ms, key, 0)))
            .into();
        assert_eq!(passed, [true, false, true, false, true, false, true]);
        assert!(TimeFilter::new(&Qos::reliable(), true).is_none());
    }

    #[test]
    fn writers_share_an_instance_unless_instances_are_unknown() {
        // A topic without a key, or the instance whose key is zero; and a reader that does not know keys.
        for (knows_instances, second) in [(true, false), (false, true)] {
            let mut filter = filter(knows_instances);
            assert!(filter.pass(&change(0, 0, 1)));
            assert_eq!(filter.pass(&change(3, 0, 2)), second);
            assert!(!filter.pass(&change(4, 0, 1)));
        }
    }

    #[test]
    fn the_last_sample_comes_when_no_other_has_for_a_separation() {
        let mut filter = filter(true);
        assert!(come(&mut filter, 0, 1) && !come(&mut filter, 3, 1) && !come(&mut filter, 7, 1));
        assert!(come(&mut filter, 1, 2) && !come(&mut filter, 5, 2));
        assert_eq!(due(&mut filter, 12), None);
        assert_eq!((due(&mut filter, 13), due(&mut filter, 13)), (Some(7), None), "the newest");
        assert_eq!((due(&mut filter, 15), due(&mut filter, 99)), (Some(5), None));
        // The next sample keeps the separation from that one too.
        assert!(!come(&mut filter, 18, 1) && come(&mut filter, 23, 1));
        assert_eq!(due(&mut filter, 99), None, "a newer one has passed");
    }

    #[test]
    fn the_last_sample_comes_before_the_end_of_its_instance() {
        let time =
            |arrived: Option<QueuedSample>| arrived.map(|arrived| arrived.sample.source_time / MS);
        let mut filter = filter(true);
        assert!(come(&mut filter, 0, 1) && !come(&mut filter, 3, 1));
        assert_eq!(time(filter.release(&end(4, 2))), None, "another instance");
        assert_eq!(time(filter.release(&end(4, 1))), Some(3));
        assert!(filter.release(&end(4, 1)).is_none() && filter.due(99 * MS).is_none());
        assert!(!come(&mut filter, 12, 1) && come(&mut filter, 13, 1));
        // A queued end, while a later and an earlier sample are filtered.
        assert!(!come(&mut filter, 18, 1));
        assert_eq!(time(filter.release(&end(16, 1))), None);
        filter.hold(
            QueuedSample { filter_state: FilterState::Pending, ..arrived(19, 1, 1) },
            19 * MS,
        );
        assert_eq!(time(filter.release(&end(16, 1))), Some(19));
        // An end that is filtered on arrival.
        assert!(!come(&mut filter, 21, 1));
        let pending = QueuedSample { filter_state: FilterState::Pending, ..end(16, 1) };
        assert_eq!(time(filter.release(&pending)), Some(21));
    }

    #[test]
    fn what_a_writer_wrote_last_is_due_when_it_is_gone() {
        let mut filter = filter(true);
        for key in [1, 2] {
            assert!(come(&mut filter, 0, key) && !come(&mut filter, 3, key));
        }
        filter.hold(arrived(4, 2, 9), 4 * MS);
        assert!(filter.expedite(&Guid([1; 16])) && !filter.expedite(&Guid([7; 16])));
        assert_eq!((due(&mut filter, 5), due(&mut filter, 5)), (Some(3), None));
        assert_eq!((due(&mut filter, 13), due(&mut filter, 13)), (Some(4), None));
        assert!(filter.is_newly_due(13 * MS), "of the other writer's");
        assert!(!come(&mut filter, 6, 1) && !filter.is_newly_due(15 * MS));
        assert!(filter.is_newly_due(16 * MS));
    }

    #[test]
    fn what_comes_late_is_not_the_last() {
        let mut filter = filter(true);
        assert!(come(&mut filter, 20, 1) && !come(&mut filter, 15, 1));
        assert_eq!(due(&mut filter, 99), None, "its writer wrote another after it");
        filter.hold(arrived(15, 1, 2), 21 * MS);
        assert_eq!(due(&mut filter, 99), Some(15), "another's clock may be slow");
    }

    #[test]
    fn an_instance_ends_after_what_its_writer_wrote_whatever_its_clock_says() {
        let mut filter = filter(true);
        let of_the_future = |ms| QueuedSample { reception_time: 0, ..arrived(ms, 1, 1) };
        assert!(filter.pass(&of_the_future(1000).change()));
        filter.hold(of_the_future(1005), 0);
        assert!(filter.release(&end(5, 1)).is_none(), "history that came after it");
        let synthetic = QueuedSample { filter_state: FilterState::Synthetic, ..end(5, 1) };
        assert!(filter.release(&synthetic).is_some());
    }

    #[test]
    fn each_due_sample_is_notified_once() {
        let mut filter = filter(true);
        assert!(come(&mut filter, 0, 1) && come(&mut filter, 0, 2));
        assert!(!come(&mut filter, 1, 1) && !come(&mut filter, 2, 2));
        let mut notified = |ms: i64| filter.is_newly_due(ms * MS);
        assert_eq!([10, 11, 11, 12, 12].map(&mut notified), [false, true, false, true, false]);
        assert_eq!((due(&mut filter, 12), due(&mut filter, 12)), (Some(1), Some(2)));
        assert!(!come(&mut filter, 13, 1) && !come(&mut filter, 13, 2));
        assert!(!filter.is_newly_due(22 * MS) && filter.is_newly_due(23 * MS));
        assert!(!filter.is_newly_due(23 * MS));
        assert!(due(&mut filter, 23).is_some() && due(&mut filter, 23).is_some());
        // Moved into a cache, for example, before any waiter was notified.
        assert!(!come(&mut filter, 26, 1) && due(&mut filter, 36) == Some(26));
        assert!(filter.is_newly_due(36 * MS) && !filter.is_newly_due(37 * MS));
    }

    #[test]
    fn nothing_is_left_of_what_newer_samples_have_replaced() {
        let mut filter = filter(true);
        for ms in 0..100_000 {
            // Times of a replay: a new period with every other sample, all received at once.
            if !filter.pass(&change(6 * ms, (ms % 3) as u8, 1)) {
                filter.hold(arrived(6 * ms, (ms % 3) as u8, 1), 0);
            }
        }
        for key in 0..3 {
            assert!(filter.pass(&change(1_000_000, key, 1)));
        }
        assert!(
            filter.held.is_empty() && filter.order.len() <= MAX_STALE_ENTRIES + 6,
            "{}",
            filter.order.len()
        );
        assert!(filter.due(i64::MAX).is_none());
    }

    #[test]
    fn what_was_held_before_yields_to_what_came_since() {
        let mut live = filter(true);
        assert!(come(&mut live, 20, 1) && come(&mut live, 20, 2) && !come(&mut live, 22, 2));
        let mut past = live.fresh_copy();
        for key in [1, 2, 3] {
            assert!(come(&mut past, 0, key) && !come(&mut past, 5, key));
        }
        live.merge_history(past);
        assert_eq!(due(&mut live, 99), Some(22), "of two, the newer");
        assert_eq!(due(&mut live, 99), Some(5), "of an instance that was not written since");
        assert_eq!(due(&mut live, 99), None);
    }
}
