//! TIME_BASED_FILTER (DDS 1.4, 2.2.3.12): at most one sample per instance and minimum *separation*.
//!
//! A RELIABLE reader must also get the last value of an instance. So the newest sample that came
//! too soon is *held*. It is dropped if a newer one passes. Otherwise it is delivered when it
//! becomes *due*, one separation later, or is released just before its instance ends.
//!
//! The separation is measured in source time, and due times on this host's clock, all in
//! nanoseconds.

use std::collections::{HashMap, VecDeque};

use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_qos::{Duration, Qos};
use tidewire_transport::dds::DdsSample;

use super::change::ChangeHeader;
use super::queued::{FilterState, QueuedSample};

/// Up to this many stale entries in `schedule` are not worth a cleanup.
const MAX_STALE_ENTRIES: usize = 64;

/// What the separation applies to: an instance, or a writer if instances are unknown.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct FilterKey {
    instance: KeyHash,
    /// This is zero if the instance is known.
    writer: Guid,
}

/// An entry of the schedule. It stays there when its sample is dropped or released, and is then
/// stale.
struct DueTime {
    due: i64,
    key: FilterKey,
}

impl DueTime {
    fn is_current(&self, held: &HashMap<FilterKey, HeldSample>) -> bool {
        held.get(&self.key).is_some_and(|sample| sample.due == self.due)
    }
}

pub(super) struct TimeFilter {
    pub separation: i64,
    knows_instances: bool,
    /// What was delivered last.
    last: HashMap<FilterKey, LastDelivered>,
    /// Whether the last sample is delivered even if it came too soon, as RELIABLE requires.
    holds_last: bool,
    held: HashMap<FilterKey, HeldSample>,
    /// Due times, soonest first. Some entries are stale.
    schedule: VecDeque<DueTime>,
    /// For how many entries at the front of `schedule` waiting threads have been woken.
    notified: usize,
    /// Whether a due sample was popped, as into the cache, before waiters were woken for it.
    has_unnotified: bool,
}

#[derive(Clone, Copy)]
struct LastDelivered {
    /// The source time from which the minimum separation counts.
    separation_start: i64,
    source_time: i64,
    writer: Guid,
}

impl LastDelivered {
    fn of(queued: &QueuedSample) -> Self {
        let DdsSample { source_time, writer, .. } = queued.sample;
        Self { separation_start: source_time, source_time, writer }
    }
}

/// A sample that came too soon, the newest of its instance.
struct HeldSample {
    queued: QueuedSample,
    /// The end of the separation that began with the first held sample.
    due: i64,
    /// Whether it was queued before it was filtered, so that everything still queued is newer.
    has_waited: bool,
}

impl HeldSample {
    /// Whether this sample came before `end`, a dispose or unregister that is being taken.
    fn precedes(&self, end: &QueuedSample) -> bool {
        // A pending end is filtered only now, and so after this sample.
        if end.filter_state == FilterState::Pending || self.has_waited {
            return true;
        }
        // Reception times are not enough, because history arrives after the live samples that
        // follow it. An end that the reader made up has this host's time, not the writer's.
        let is_written_earlier = end.filter_state == FilterState::Synthetic
            || self.queued.sample.source_time <= end.sample.source_time;
        is_written_earlier && self.queued.reception_time <= end.reception_time
    }
}

impl TimeFilter {
    /// `None` if nothing is to be filtered.
    pub fn new(qos: &Qos, knows_instances: bool) -> Option<Self> {
        let separation = to_nanos(qos.time_based_filter);
        if separation == 0 {
            return None;
        }
        Some(Self::with_separation(separation, knows_instances, qos.reliability.is_reliable()))
    }

    fn with_separation(separation: i64, knows_instances: bool, holds_last: bool) -> Self {
        Self {
            separation,
            knows_instances,
            last: HashMap::new(),
            holds_last,
            held: HashMap::new(),
            schedule: VecDeque::new(),
            notified: 0,
            has_unnotified: false,
        }
    }

    /// Returns a filter with the same settings that has seen no sample.
    pub fn fresh_copy(&self) -> Self {
        Self::with_separation(self.separation, self.knows_instances, self.holds_last)
    }

    pub fn holds_last(&self) -> bool {
        self.holds_last
    }

    fn key_of(&self, change: &ChangeHeader) -> FilterKey {
        let known = self.knows_instances || change.key != KeyHash::default();
        let writer = if known { Guid::default() } else { change.writer };
        FilterKey { instance: change.key, writer }
    }

    /// Passes a sample if its instance was quiet for the minimum separation. Disposes and
    /// unregisters always pass.
    pub fn pass(&mut self, change: &ChangeHeader) -> bool {
        if change.state != InstanceState::Alive {
            return true;
        }
        let key = self.key_of(change);
        let ChangeHeader { source_time, writer, .. } = *change;
        let is_too_soon = |last: &LastDelivered| {
            source_time.saturating_sub(last.separation_start) < self.separation
        };
        if self.last.get(&key).is_some_and(is_too_soon) {
            return false;
        }
        self.last.insert(key, LastDelivered { separation_start: source_time, source_time, writer });
        // This sample supersedes the held one.
        self.held.remove(&key);
        true
    }

    /// Holds a sample that came too soon, replacing an older one.
    pub fn hold(&mut self, queued: QueuedSample, now: i64) {
        let has_waited = queued.filter_state == FilterState::Pending;
        let key = self.key_of(&queued.change());

        // The sample cannot be the last if a newer one of its writer has been delivered.
        let DdsSample { writer, source_time, .. } = queued.sample;
        let is_late =
            |last: &LastDelivered| last.writer == writer && source_time < last.source_time;
        if self.last.get(&key).is_some_and(is_late) {
            return;
        }

        // A replacement inherits the due time, and so needs no new entry in the schedule.
        if let Some(held) = self.held.get_mut(&key) {
            if source_time >= held.queued.sample.source_time {
                *held = HeldSample { queued, has_waited, due: held.due };
            }
            return;
        }
        let due = now.saturating_add(self.separation);
        self.held.insert(key, HeldSample { queued, due, has_waited });
        self.schedule.push_back(DueTime { due, key });
        if self.schedule.len() > 2 * self.held.len() + MAX_STALE_ENTRIES {
            self.drop_stale_entries();
        }
    }

    fn drop_stale_entries(&mut self) {
        let notified = self.schedule.iter().take(self.notified);
        self.notified = notified.filter(|entry| entry.is_current(&self.held)).count();
        self.schedule.retain(|entry| entry.is_current(&self.held));
    }

    /// Releases the instance's held sample, if it precedes `end`.
    pub fn release(&mut self, end: &QueuedSample) -> Option<QueuedSample> {
        let key = self.key_of(&end.change());
        if !self.held.get(&key)?.precedes(end) {
            return None;
        }
        let HeldSample { queued, .. } = self.held.remove(&key)?;
        self.record_delivery(key, LastDelivered::of(&queued));
        Some(queued)
    }

    /// Makes the held samples of a departed writer due now. Returns true if there are any.
    pub fn expedite(&mut self, writer: &Guid) -> bool {
        let mut any = false;
        for (key, held) in &mut self.held {
            if held.queued.sample.writer == *writer {
                held.due = i64::MIN;
                self.schedule.push_front(DueTime { due: held.due, key: *key });
                // The caller notifies the waiters.
                self.notified += 1;
                any = true;
            }
        }
        any
    }

    /// Records a delivered sample, unless a later one is recorded.
    fn record_delivery(&mut self, key: FilterKey, delivered: LastDelivered) {
        let last = self.last.entry(key).or_insert(delivered);
        if delivered.separation_start >= last.separation_start {
            *last = delivered;
        }
    }

    /// Pops a held sample that is due.
    pub fn pop_due(&mut self, now: i64) -> Option<QueuedSample> {
        while self.schedule.front().is_some_and(|entry| entry.due <= now) {
            let entry = self.schedule.pop_front()?;
            let was_notified = self.notified > 0;
            self.notified = self.notified.saturating_sub(1);
            if !entry.is_current(&self.held) {
                continue;
            }

            let key = entry.key;
            let HeldSample { queued, .. } = self.held.remove(&key)?;
            self.has_unnotified |= !was_notified;
            // Treat it as written now, so that the next sample keeps the separation.
            let waited = now.saturating_sub(queued.reception_time).max(0);
            let last = LastDelivered::of(&queued);
            let separation_start = last.separation_start.saturating_add(waited);
            self.record_delivery(key, LastDelivered { separation_start, ..last });
            return Some(queued);
        }
        None
    }

    pub fn is_due(&self, now: i64) -> bool {
        let mut due_entries = self.schedule.iter().take_while(|entry| entry.due <= now);
        due_entries.any(|entry| entry.is_current(&self.held))
    }

    /// Like [`is_due`](Self::is_due), but true only once per sample.
    pub fn is_newly_due(&mut self, now: i64) -> bool {
        let mut is_new = std::mem::take(&mut self.has_unnotified);
        while self.schedule.get(self.notified).is_some_and(|entry| entry.due <= now) {
            is_new |= self.schedule[self.notified].is_current(&self.held);
            self.notified += 1;
        }
        is_new
    }

    /// Merges the state of `past`, which has seen earlier samples.
    pub fn merge_history(&mut self, past: Self) {
        for (key, last) in past.last {
            self.record_delivery(key, last);
        }
        // A sample stays held unless a newer one has been delivered since.
        for (key, HeldSample { queued, due, .. }) in past.held {
            let time = queued.sample.source_time;
            if self.last.get(&key).is_none_or(|last| last.source_time <= time) {
                let held_since = due.saturating_sub(self.separation);
                self.hold(queued, held_since);
            }
        }
    }

    pub fn forget(&mut self, instance: &KeyHash) {
        let key = FilterKey { instance: *instance, writer: Guid::default() };
        self.last.remove(&key);
        self.held.remove(&key);
    }

    #[cfg(test)]
    pub fn known(&self) -> usize {
        self.last.len()
    }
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
    fn queued(ms: i64, key: u8, writer: u8) -> QueuedSample {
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

    fn change(ms: i64, key: u8, writer: u8) -> ChangeHeader {
        queued(ms, key, writer).change()
    }

    fn end(ms: i64, key: u8) -> QueuedSample {
        let mut end = queued(ms, key, 1);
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
            filter.hold(queued(ms, key, 1), ms * MS);
        }
        passes
    }

    fn pop_due(filter: &mut TimeFilter, ms: i64) -> Option<i64> {
        let due = filter.is_due(ms * MS);
        let queued = filter.pop_due(ms * MS);
        assert_eq!(queued.is_some(), due);
        queued.map(|queued| queued.sample.source_time / MS)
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
        // A topic without a key, or the instance whose key is zero; and a reader that does not know
        // keys.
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
        assert_eq!(pop_due(&mut filter, 12), None);
        assert_eq!(
            (pop_due(&mut filter, 13), pop_due(&mut filter, 13)),
            (Some(7), None),
            "the newest"
        );
        assert_eq!((pop_due(&mut filter, 15), pop_due(&mut filter, 99)), (Some(5), None));
        // The next sample keeps the separation from that one too.
        assert!(!come(&mut filter, 18, 1) && come(&mut filter, 23, 1));
        assert_eq!(pop_due(&mut filter, 99), None, "a newer one has passed");
    }

    #[test]
    fn the_last_sample_comes_before_the_end_of_its_instance() {
        let time =
            |queued: Option<QueuedSample>| queued.map(|queued| queued.sample.source_time / MS);
        let mut filter = filter(true);
        assert!(come(&mut filter, 0, 1) && !come(&mut filter, 3, 1));
        assert_eq!(time(filter.release(&end(4, 2))), None, "another instance");
        assert_eq!(time(filter.release(&end(4, 1))), Some(3));
        assert!(filter.release(&end(4, 1)).is_none() && filter.pop_due(99 * MS).is_none());
        assert!(!come(&mut filter, 12, 1) && come(&mut filter, 13, 1));
        // A queued end, while a later and an earlier sample are filtered.
        assert!(!come(&mut filter, 18, 1));
        assert_eq!(time(filter.release(&end(16, 1))), None);
        filter
            .hold(QueuedSample { filter_state: FilterState::Pending, ..queued(19, 1, 1) }, 19 * MS);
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
        filter.hold(queued(4, 2, 9), 4 * MS);
        assert!(filter.expedite(&Guid([1; 16])) && !filter.expedite(&Guid([7; 16])));
        assert_eq!((pop_due(&mut filter, 5), pop_due(&mut filter, 5)), (Some(3), None));
        assert_eq!((pop_due(&mut filter, 13), pop_due(&mut filter, 13)), (Some(4), None));
        assert!(filter.is_newly_due(13 * MS), "of the other writer's");
        assert!(!come(&mut filter, 6, 1) && !filter.is_newly_due(15 * MS));
        assert!(filter.is_newly_due(16 * MS));
    }

    #[test]
    fn what_comes_late_is_not_the_last() {
        let mut filter = filter(true);
        assert!(come(&mut filter, 20, 1) && !come(&mut filter, 15, 1));
        assert_eq!(pop_due(&mut filter, 99), None, "its writer wrote another after it");
        filter.hold(queued(15, 1, 2), 21 * MS);
        assert_eq!(pop_due(&mut filter, 99), Some(15), "another's clock may be slow");
    }

    #[test]
    fn an_instance_ends_after_what_its_writer_wrote_whatever_its_clock_says() {
        let mut filter = filter(true);
        let of_the_future = |ms| QueuedSample { reception_time: 0, ..queued(ms, 1, 1) };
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
        assert_eq!((pop_due(&mut filter, 12), pop_due(&mut filter, 12)), (Some(1), Some(2)));
        assert!(!come(&mut filter, 13, 1) && !come(&mut filter, 13, 2));
        assert!(!filter.is_newly_due(22 * MS) && filter.is_newly_due(23 * MS));
        assert!(!filter.is_newly_due(23 * MS));
        assert!(pop_due(&mut filter, 23).is_some() && pop_due(&mut filter, 23).is_some());
        // Moved into a cache, for example, before any waiter was notified.
        assert!(!come(&mut filter, 26, 1) && pop_due(&mut filter, 36) == Some(26));
        assert!(filter.is_newly_due(36 * MS) && !filter.is_newly_due(37 * MS));
    }

    #[test]
    fn nothing_is_left_of_what_newer_samples_have_replaced() {
        let mut filter = filter(true);
        for ms in 0..100_000 {
            // Times of a replay: a new period with every other sample, all received at once.
            if !filter.pass(&change(6 * ms, (ms % 3) as u8, 1)) {
                filter.hold(queued(6 * ms, (ms % 3) as u8, 1), 0);
            }
        }
        for key in 0..3 {
            assert!(filter.pass(&change(1_000_000, key, 1)));
        }
        assert!(
            filter.held.is_empty() && filter.schedule.len() <= MAX_STALE_ENTRIES + 6,
            "{}",
            filter.schedule.len()
        );
        assert!(filter.pop_due(i64::MAX).is_none());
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
        assert_eq!(pop_due(&mut live, 99), Some(22), "of two, the newer");
        assert_eq!(pop_due(&mut live, 99), Some(5), "of an instance that was not written since");
        assert_eq!(pop_due(&mut live, 99), None);
    }
}
