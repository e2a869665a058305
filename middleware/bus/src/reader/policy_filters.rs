//! The policies that filter samples at the reader. They use source time, so all readers pass the
//! same samples.

use std::collections::HashMap;

use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_qos::policy::{DestinationOrder, Ownership};
use tidewire_qos::{Duration, Qos};
use tidewire_transport::SampleMeta;
use tidewire_transport::dds::DdsSample;

use super::ended::{Ended, RETENTION_NS};
use super::queued::QueuedSample;
use super::time_filter::TimeFilter;

/// The fields of a sample that the policies examine.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Change {
    pub state: InstanceState,
    pub key: KeyHash,
    pub writer: Guid,
    pub source_time: i64,
    /// The expiry time; 0 for never.
    pub expires: i64,
}

impl Change {
    #[inline]
    pub fn of(meta: &SampleMeta) -> Self {
        let SampleMeta { state, key, writer, source_time, expires, .. } = *meta;
        Self { state, key, writer, source_time, expires }
    }

    pub fn of_sample(sample: &DdsSample, expires: i64) -> Self {
        let DdsSample { state, key, writer, source_time, .. } = *sample;
        Self { state, key, writer, source_time, expires }
    }
}

/// Looks up writer policies that samples do not carry.
pub(crate) trait Writers {
    /// OWNERSHIP_STRENGTH of a writer; `None` if it is gone.
    fn strength(&self, writer: Guid) -> Option<i32>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FilterVerdict {
    Passes,
    Filtered,
    /// It is filtered out but [held](PolicyFilters::hold), because it may turn out to be the last.
    TooSoon,
}

/// OWNERSHIP, DESTINATION_ORDER and TIME_BASED_FILTER. Most readers have none of them.
pub(crate) struct PolicyFilters {
    owners: Option<Owners>,
    order: Option<SourceOrder>,
    separation: Option<TimeFilter>,
    ended: Ended,
}

impl PolicyFilters {
    /// `knows_instances` is whether every sample's instance is known.
    pub fn new(qos: &Qos, knows_instances: bool) -> Self {
        let ordered = qos.destination_order == DestinationOrder::BySourceTimestamp;
        let exclusive = qos.ownership == Ownership::Exclusive;
        Self {
            owners: exclusive.then(|| Owners::new(qos.deadline)),
            order: ordered.then(SourceOrder::default),
            separation: TimeFilter::new(qos, knows_instances),
            ended: Ended::default(),
        }
    }

    /// Whether every unexpired sample passes.
    pub fn are_open(&self) -> bool {
        self.owners.is_none() && self.order.is_none() && self.separation.is_none()
    }

    pub fn fresh_copy(&self) -> Self {
        Self {
            owners: self.owners.as_ref().map(|owners| Owners::within(owners.deadline)),
            order: self.order.as_ref().map(|_| SourceOrder::default()),
            separation: self.separation.as_ref().map(TimeFilter::fresh_copy),
            ended: Ended::default(),
        }
    }

    /// Merges the state of `past`, which has seen earlier samples.
    pub fn merge_history(&mut self, past: Self) {
        if let (Some(owners), Some(past)) = (&mut self.owners, past.owners) {
            past.owners.into_iter().for_each(|(key, owner)| {
                owners.owners.entry(key).or_insert(owner);
            });
        }
        if let (Some(order), Some(past)) = (&mut self.order, past.order) {
            for (key, time) in past.0 {
                let last = order.0.entry(key).or_insert(time);
                *last = time.max(*last);
            }
        }
        if let (Some(filter), Some(past)) = (&mut self.separation, past.separation) {
            filter.merge_history(past);
        }
        self.ended.merge_history(past.ended);
    }

    /// Whether the sample is delivered at `now`. An expired sample (LIFESPAN, DDS 1.4, 2.2.3.16)
    /// does not affect later ones.
    #[inline]
    pub fn pass(&mut self, change: &Change, now: i64, writers: &dyn Writers) -> FilterVerdict {
        let fits = !tidewire_transport::is_over(change.expires, now)
            && self.owners.as_mut().is_none_or(|owners| owners.pass(change, now, writers))
            && self.order.as_mut().is_none_or(|order| order.pass(change));
        if !fits {
            return FilterVerdict::Filtered;
        }
        if let Some(filter) = &mut self.separation
            && !filter.pass(change)
        {
            return if filter.holds() { FilterVerdict::TooSoon } else { FilterVerdict::Filtered };
        }
        if !self.are_open() {
            self.note(change, now, writers);
        }
        FilterVerdict::Passes
    }

    pub fn holds(&self) -> bool {
        self.separation.as_ref().is_some_and(TimeFilter::holds)
    }

    /// Holds a sample that arrived too soon until it is [due](Self::due), a newer one passes, or
    /// its instance ends.
    pub fn hold(&mut self, arrived: QueuedSample, now: i64) {
        if let Some(filter) = &mut self.separation {
            filter.hold(arrived, now);
        }
    }

    /// Releases the instance's held sample, if it precedes `end`.
    pub fn release(&mut self, end: &QueuedSample) -> Option<QueuedSample> {
        self.separation.as_mut()?.release(end)
    }

    /// Makes the held samples of a departed writer due now. Returns true if there are any.
    pub fn expedite(&mut self, writer: &Guid) -> bool {
        self.separation.as_mut().is_some_and(|filter| filter.expedite(writer))
    }

    /// Pops a held sample that is due.
    pub fn due(&mut self, now: i64) -> Option<QueuedSample> {
        self.separation.as_mut()?.due(now)
    }

    pub fn is_due(&self, now: i64) -> bool {
        self.separation.as_ref().is_some_and(|filter| filter.is_due(now))
    }

    /// Like [`is_due`](Self::is_due), but true only once per sample.
    pub fn is_newly_due(&mut self, now: i64) -> bool {
        self.separation.as_mut().is_some_and(|filter| filter.is_newly_due(now))
    }

    /// Tracks ended instances, so that state is kept indefinitely only for live ones.
    fn note(&mut self, change: &Change, now: i64, writers: &dyn Writers) {
        match change.state {
            InstanceState::Alive => self.ended.revive(&change.key),
            InstanceState::Disposed | InstanceState::Unregistered => {
                self.ended.end(change.key, now);
            }
        }
        let kept = self
            .separation
            .as_ref()
            .map_or(RETENTION_NS, |filter| filter.separation.max(RETENTION_NS));
        while let Some(key) = self.ended.pop_expired(now, kept) {
            let owner = self.owners.as_ref().and_then(|owners| owners.owners.get(&key));
            if owner.is_some_and(|owner| writers.strength(owner.writer).is_some()) {
                // The owner may write the instance again, and still excludes weaker writers.
                self.ended.end(key, now);
                continue;
            }
            self.owners.as_mut().map(|owners| owners.owners.remove(&key));
            self.order.as_mut().map(|order| order.0.remove(&key));
            if let Some(filter) = &mut self.separation {
                filter.forget(&key);
            }
        }
    }
}

/// OWNERSHIP EXCLUSIVE (DDS 1.4, 2.2.3.9): only the strongest live writer of each instance is
/// delivered. An owner that misses the reader's deadline loses ownership.
struct Owners {
    deadline: i64,
    owners: HashMap<KeyHash, Owner>,
}

struct Owner {
    writer: Guid,
    strength: i32,
    /// When ownership lapses without a write.
    until: i64,
}

impl Owners {
    fn new(deadline: Duration) -> Self {
        let deadline = deadline.nanos().and_then(|nanos| i64::try_from(nanos).ok());
        Self::within(deadline.unwrap_or(i64::MAX))
    }

    fn within(deadline: i64) -> Self {
        Self { deadline, owners: HashMap::new() }
    }

    /// Whether the change is from the instance's owner. The change may transfer ownership to its writer.
    fn pass(&mut self, change: &Change, now: i64, writers: &dyn Writers) -> bool {
        let (writer, until) = (change.writer, now.saturating_add(self.deadline));
        match self.owners.get_mut(&change.key) {
            Some(owner) if owner.writer == writer => owner.until = until,
            Some(owner) => {
                // The last samples of a departed writer have the lowest strength.
                let strength = writers.strength(writer).unwrap_or(i32::MIN);
                // The lower GUID wins a tie, so that all readers choose the same owner.
                let stronger = (strength, owner.writer) > (owner.strength, writer);
                let kept = owner.until >= now && writers.strength(owner.writer).is_some();
                if !stronger && kept {
                    return false;
                }
                *owner = Owner { writer, strength, until };
            }
            None => {
                let strength = writers.strength(writer).unwrap_or(i32::MIN);
                self.owners.insert(change.key, Owner { writer, strength, until });
            }
        }
        if change.state == InstanceState::Unregistered {
            self.owners.remove(&change.key);
        }
        true
    }
}

/// DESTINATION_ORDER BY_SOURCE_TIMESTAMP (DDS 1.4, 2.2.3.17): drops a sample that is older than the
/// last of its instance, so that all readers end with the same value.
#[derive(Default)]
struct SourceOrder(HashMap<KeyHash, (i64, Guid)>);

impl SourceOrder {
    /// The writer's GUID breaks ties between equal timestamps.
    fn pass(&mut self, change: &Change) -> bool {
        let now = (change.source_time, change.writer);
        let last = self.0.entry(change.key).or_insert(now);
        let passes = now >= *last;
        if passes {
            *last = now;
        }
        passes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(ms: i64, key: u8, writer: u8) -> Change {
        Change {
            state: InstanceState::Alive,
            key: KeyHash([key; 16]),
            writer: Guid([writer; 16]),
            source_time: ms * 1_000_000,
            expires: 0,
        }
    }

    fn passes(filters: &mut PolicyFilters, change: &Change, now: i64, writers: &Strengths) -> bool {
        filters.pass(change, now, writers) == FilterVerdict::Passes
    }

    struct Strengths(HashMap<Guid, i32>);

    impl Writers for Strengths {
        fn strength(&self, writer: Guid) -> Option<i32> {
            self.0.get(&writer).copied()
        }
    }

    #[test]
    fn the_strongest_live_writer_owns_each_instance() {
        let guid = |writer| Guid([writer; 16]);
        let mut writers = Strengths([(guid(1), 5), (guid(2), 9), (guid(3), 9)].into());
        let mut owners = Owners::new(Duration::from_nanos(100));
        let mut pass =
            |key, writer, writers: &Strengths| owners.pass(&change(0, key, writer), 0, writers);
        assert!(pass(1, 1, &writers), "the first");
        assert!(pass(1, 3, &writers), "a stronger one takes over");
        assert!(!pass(1, 1, &writers));
        assert!(pass(1, 2, &writers), "of equals the lower GUID");
        assert!(!pass(1, 3, &writers));
        assert!(pass(2, 1, &writers), "another instance has another owner");
        writers.0.remove(&guid(2));
        assert!(pass(1, 1, &writers), "the owner is gone");
        assert!(pass(1, 3, &writers));
        let end = Change { state: InstanceState::Unregistered, ..change(0, 1, 3) };
        assert!(owners.pass(&end, 0, &writers));
        assert!(owners.pass(&change(0, 1, 1), 0, &writers), "the owner has left the instance");
        assert!(owners.pass(&change(0, 1, 3), 50, &writers));
        assert!(!owners.pass(&change(0, 1, 1), 150, &writers));
        assert!(owners.pass(&change(0, 1, 1), 151, &writers), "the owner missed its deadline");
    }

    #[test]
    fn what_came_before_counts_beside_what_came_since() {
        let qos = Qos {
            ownership: Ownership::Exclusive,
            destination_order: DestinationOrder::BySourceTimestamp,
            ..Qos::reliable()
        };
        let writers = Strengths([(Guid([1; 16]), 5), (Guid([2; 16]), 1)].into());
        let mut filters = PolicyFilters::new(&qos, true);
        assert!(passes(&mut filters, &change(20, 1, 1), 0, &writers));
        let mut past = filters.fresh_copy();
        assert!(passes(&mut past, &change(10, 1, 1), 0, &writers), "as if nothing had come");
        assert!(passes(&mut past, &change(30, 2, 1), 0, &writers));
        filters.merge_history(past);
        assert!(!passes(&mut filters, &change(19, 1, 1), 0, &writers), "live");
        assert!(!passes(&mut filters, &change(29, 2, 1), 0, &writers), "history");
        assert!(!passes(&mut filters, &change(40, 2, 2), 0, &writers), "of a weaker one");
        assert!(passes(&mut filters, &change(31, 2, 1), 0, &writers));
    }

    #[test]
    fn instances_that_have_ended_are_forgotten_after_a_while() {
        const SECOND: i64 = 1_000_000_000;
        let mut filters = PolicyFilters::new(
            &Qos {
                ownership: Ownership::Exclusive,
                destination_order: DestinationOrder::BySourceTimestamp,
                time_based_filter: Duration::from_millis(1),
                ..Qos::reliable()
            },
            true,
        );
        let writers = Strengths([(Guid([1; 16]), 5)].into());
        let known = |filters: &PolicyFilters| {
            let owners = filters.owners.as_ref().unwrap().owners.len();
            let (order, filter) =
                (filters.order.as_ref().unwrap(), filters.separation.as_ref().unwrap());
            (owners, order.0.len(), filter.known(), filters.ended.len())
        };
        for key in 1..=100 {
            assert!(passes(&mut filters, &change(1000, key, 1), SECOND, &writers));
            let end = Change { state: InstanceState::Disposed, ..change(1001, key, 1) };
            assert!(passes(&mut filters, &end, SECOND, &writers));
        }
        assert_eq!(known(&filters), (100, 100, 100, 100));
        assert!(passes(&mut filters, &change(1010, 1, 1), 2 * SECOND, &writers), "it lives again");
        assert!(!passes(&mut filters, &change(900, 2, 1), 60 * SECOND, &writers), "too late still");
        assert!(passes(&mut filters, &change(70_000, 101, 1), 62 * SECOND, &writers));
        assert_eq!(known(&filters), (101, 101, 101, 99), "their owner is there");
        let no_writers = Strengths(HashMap::new());
        assert!(passes(&mut filters, &change(80_000, 101, 1), 123 * SECOND, &no_writers));
        assert_eq!(known(&filters), (2, 2, 2, 0));
    }

    #[test]
    fn what_was_written_before_the_last_of_its_instance_is_late() {
        let mut order = SourceOrder::default();
        let mut pass = |ms, key, writer| order.pass(&change(ms, key, writer));
        assert!(pass(5, 1, 1));
        assert!(!pass(4, 1, 2), "older, of another writer");
        assert!(pass(4, 2, 2), "another instance");
        assert!(pass(5, 1, 1), "the same writer twice in a nanosecond");
        assert!(pass(5, 1, 2), "the greater GUID wins");
        assert!(!pass(5, 1, 1));
        assert!(pass(6, 1, 1));
    }
}
