//! Chains the policies that filter samples at the reader: LIFESPAN, OWNERSHIP, DESTINATION_ORDER
//! and TIME_BASED_FILTER, in that order. They use source time, so all readers pass the same
//! samples.
//!
//! The last three keep state for each instance. That is dropped some time after the instance has
//! *ended*, by a dispose or an unregister.

use tidewire_idl::{Guid, InstanceState};
use tidewire_qos::Qos;
use tidewire_qos::policy::{DestinationOrder, Ownership};

use super::change::ChangeHeader;
use super::ended::{EndedInstances, RETENTION_NS};
use super::ownership::{OwnershipFilter, StrengthLookup};
use super::queued::QueuedSample;
use super::source_order::SourceOrderFilter;
use super::time_filter::TimeFilter;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FilterVerdict {
    Passes,
    Filtered,
    /// It is filtered out but [held](PolicyFilters::hold), because it may turn out to be the last.
    TooSoon,
}

/// OWNERSHIP, DESTINATION_ORDER and TIME_BASED_FILTER. Most readers have none of them.
pub(crate) struct PolicyFilters {
    ownership: Option<OwnershipFilter>,
    order: Option<SourceOrderFilter>,
    time_filter: Option<TimeFilter>,
    ended: EndedInstances,
}

impl PolicyFilters {
    /// `knows_instances` is whether every sample's instance is known.
    pub fn new(qos: &Qos, knows_instances: bool) -> Self {
        let ordered = qos.destination_order == DestinationOrder::BySourceTimestamp;
        let exclusive = qos.ownership == Ownership::Exclusive;
        Self {
            ownership: exclusive.then(|| OwnershipFilter::new(qos.deadline)),
            order: ordered.then(SourceOrderFilter::default),
            time_filter: TimeFilter::new(qos, knows_instances),
            ended: EndedInstances::default(),
        }
    }

    /// Whether every unexpired sample passes.
    pub fn passes_all(&self) -> bool {
        self.ownership.is_none() && self.order.is_none() && self.time_filter.is_none()
    }

    /// Returns filters with the same policies that have seen no sample.
    pub fn fresh_copy(&self) -> Self {
        Self {
            ownership: self.ownership.as_ref().map(OwnershipFilter::fresh_copy),
            order: self.order.as_ref().map(|_| SourceOrderFilter::default()),
            time_filter: self.time_filter.as_ref().map(TimeFilter::fresh_copy),
            ended: EndedInstances::default(),
        }
    }

    /// Merges the state of `past`, which has seen earlier samples.
    pub fn merge_history(&mut self, past: Self) {
        if let (Some(ownership), Some(past)) = (&mut self.ownership, past.ownership) {
            ownership.merge_history(past);
        }
        if let (Some(order), Some(past)) = (&mut self.order, past.order) {
            order.merge_history(past);
        }
        if let (Some(filter), Some(past)) = (&mut self.time_filter, past.time_filter) {
            filter.merge_history(past);
        }
        self.ended.merge_history(past.ended);
    }

    /// Whether the sample is delivered at `now`. An expired sample (LIFESPAN, DDS 1.4, 2.2.3.16)
    /// does not affect later ones.
    #[inline]
    pub fn pass(
        &mut self,
        change: &ChangeHeader,
        now: i64,
        writers: &dyn StrengthLookup,
    ) -> FilterVerdict {
        if tidewire_transport::is_over(change.expires, now) {
            return FilterVerdict::Filtered;
        }
        if let Some(ownership) = &mut self.ownership
            && !ownership.pass(change, now, writers)
        {
            return FilterVerdict::Filtered;
        }
        if let Some(order) = &mut self.order
            && !order.pass(change)
        {
            return FilterVerdict::Filtered;
        }
        if let Some(filter) = &mut self.time_filter
            && !filter.pass(change)
        {
            return if filter.holds_last() {
                FilterVerdict::TooSoon
            } else {
                FilterVerdict::Filtered
            };
        }
        if !self.passes_all() {
            self.track_ends(change, now, writers);
        }
        FilterVerdict::Passes
    }

    /// Whether samples that come too soon are held back instead of dropped.
    pub fn holds_last(&self) -> bool {
        self.time_filter.as_ref().is_some_and(TimeFilter::holds_last)
    }

    /// Holds a sample that arrived too soon until it is [due](Self::pop_due), a newer one passes,
    /// or its instance ends.
    pub fn hold(&mut self, queued: QueuedSample, now: i64) {
        if let Some(filter) = &mut self.time_filter {
            filter.hold(queued, now);
        }
    }

    /// Releases the instance's held sample, if it precedes `end`.
    pub fn release(&mut self, end: &QueuedSample) -> Option<QueuedSample> {
        self.time_filter.as_mut()?.release(end)
    }

    /// Makes the held samples of a departed writer due now. Returns true if there are any.
    pub fn expedite(&mut self, writer: &Guid) -> bool {
        self.time_filter.as_mut().is_some_and(|filter| filter.expedite(writer))
    }

    /// Pops a held sample that is due.
    pub fn pop_due(&mut self, now: i64) -> Option<QueuedSample> {
        self.time_filter.as_mut()?.pop_due(now)
    }

    pub fn is_due(&self, now: i64) -> bool {
        self.time_filter.as_ref().is_some_and(|filter| filter.is_due(now))
    }

    /// Like [`is_due`](Self::is_due), but true only once per sample.
    pub fn is_newly_due(&mut self, now: i64) -> bool {
        self.time_filter.as_mut().is_some_and(|filter| filter.is_newly_due(now))
    }

    /// Tracks ended instances, so that state is kept indefinitely only for live ones.
    fn track_ends(&mut self, change: &ChangeHeader, now: i64, writers: &dyn StrengthLookup) {
        match change.state {
            InstanceState::Alive => self.ended.revive(&change.key),
            InstanceState::Disposed | InstanceState::Unregistered => {
                self.ended.end(change.key, now);
            }
        }

        // The time filter needs its state for a whole separation.
        let retention = match &self.time_filter {
            Some(filter) => filter.separation.max(RETENTION_NS),
            None => RETENTION_NS,
        };
        while let Some(key) = self.ended.pop_expired(now, retention) {
            if let Some(ownership) = &mut self.ownership {
                if ownership.has_live_owner(&key, writers) {
                    // The owner may write the instance again, and still excludes weaker writers.
                    self.ended.end(key, now);
                    continue;
                }
                ownership.forget(&key);
            }
            if let Some(order) = &mut self.order {
                order.forget(&key);
            }
            if let Some(filter) = &mut self.time_filter {
                filter.forget(&key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use tidewire_idl::KeyHash;
    use tidewire_qos::Duration;

    use super::*;

    fn change(ms: i64, key: u8, writer: u8) -> ChangeHeader {
        ChangeHeader {
            state: InstanceState::Alive,
            key: KeyHash([key; 16]),
            writer: Guid([writer; 16]),
            source_time: ms * 1_000_000,
            expires: 0,
        }
    }

    fn passes(
        filters: &mut PolicyFilters,
        change: &ChangeHeader,
        now: i64,
        writers: &Strengths,
    ) -> bool {
        filters.pass(change, now, writers) == FilterVerdict::Passes
    }

    struct Strengths(HashMap<Guid, i32>);

    impl StrengthLookup for Strengths {
        fn strength(&self, writer: Guid) -> Option<i32> {
            self.0.get(&writer).copied()
        }
    }

    #[test]
    fn the_strongest_live_writer_owns_each_instance() {
        let guid = |writer| Guid([writer; 16]);
        let mut writers = Strengths([(guid(1), 5), (guid(2), 9), (guid(3), 9)].into());
        let mut owners = OwnershipFilter::new(Duration::from_nanos(100));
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
        let end = ChangeHeader { state: InstanceState::Unregistered, ..change(0, 1, 3) };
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
            let owners = filters.ownership.as_ref().unwrap().known();
            let (order, filter) =
                (filters.order.as_ref().unwrap(), filters.time_filter.as_ref().unwrap());
            (owners, order.known(), filter.known(), filters.ended.len())
        };
        for key in 1..=100 {
            assert!(passes(&mut filters, &change(1000, key, 1), SECOND, &writers));
            let end = ChangeHeader { state: InstanceState::Disposed, ..change(1001, key, 1) };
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
        let mut order = SourceOrderFilter::default();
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
