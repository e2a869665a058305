//! Restores a writer's order when its samples arrive through several publishers.
//!
//! A writer that needs larger or more chunks switches to a new publisher, and iceoryx2 takes from
//! publishers in no particular order. The writer waits briefly for the old one to drain, but a
//! stalled reader finds samples in both. So each sample carries its publisher's first sequence
//! number, and waits here while earlier samples may be in another publisher. History is not
//! reordered: a late joiner that stalls while samples of several sizes are resent may miss some.

use std::collections::VecDeque;

use tidewire_idl::Guid;
use tidewire_transport::SequenceGaps;

use crate::sample::Taken;
use crate::service::{MAX_BUFFER, MAX_PUBLISHERS};

/// How many samples may overtake those that wait here. It exceeds what all publishers can hold, so
/// beyond it the missing samples will never come.
const MAX_OVERTAKES: usize = MAX_BUFFER * MAX_PUBLISHERS;

pub(crate) struct ReorderBuffer<S = Taken> {
    deferred: Vec<S>,
    ready: VecDeque<S>,
    /// Samples taken since the first of `deferred` came.
    passed: usize,
}

// The derive would require `S: Default`.
impl<S> Default for ReorderBuffer<S> {
    fn default() -> Self {
        Self { deferred: Vec::new(), ready: VecDeque::new(), passed: 0 }
    }
}

pub(crate) trait Numbered {
    fn writer(&self) -> Guid;
    fn sequence(&self) -> u64;
    /// As [`WireMeta::since`](crate::wire::WireMeta::since).
    fn since(&self) -> Option<u64>;
}

impl Numbered for Taken {
    fn writer(&self) -> Guid {
        Guid(self.meta().writer)
    }

    fn sequence(&self) -> u64 {
        self.meta().sequence
    }

    fn since(&self) -> Option<u64> {
        self.meta().since()
    }
}

/// Whether earlier samples may still be in another publisher. This sample's publisher started at `since`.
#[inline]
pub(crate) fn is_early(since: Option<u64>, last: u64) -> bool {
    since.is_some_and(|first| first > last + 1)
}

impl<S: Numbered> ReorderBuffer<S> {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.deferred.is_empty() && self.ready.is_empty()
    }

    pub(crate) fn pop(&mut self) -> Option<S> {
        self.ready.pop_front()
    }

    pub(crate) fn defer(&mut self, sample: S) {
        self.deferred.push(sample);
    }

    /// Releases the samples that waited only for the one of `writer` that was just taken.
    pub(crate) fn follow(&mut self, writer: Guid, gaps: &SequenceGaps) {
        self.passed += 1;
        if self.passed > MAX_OVERTAKES {
            self.release();
            return;
        }
        self.sort();
        let mut last = gaps.last(writer);
        let due = |sample: &mut S| {
            let due = sample.writer() == writer && !is_early(sample.since(), last);
            if due {
                last = sample.sequence();
            }
            due
        };
        self.ready.extend(self.deferred.extract_if(.., due));
        self.rest();
    }

    /// Releases everything: the queue is empty, so no earlier sample will come.
    pub(crate) fn release(&mut self) {
        self.sort();
        self.ready.extend(self.deferred.drain(..));
        self.rest();
    }

    /// Drains all samples, for a reader that is dropped.
    pub(crate) fn clear(&mut self) -> impl Iterator<Item = S> + '_ {
        self.ready.drain(..).chain(self.deferred.drain(..))
    }

    /// Sorts by sequence number within each writer. The order between writers does not matter.
    fn sort(&mut self) {
        self.deferred.sort_by_key(|sample| (sample.writer().0, sample.sequence()));
    }

    fn rest(&mut self) {
        if self.deferred.is_empty() {
            self.passed = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Guid = Guid([1; 16]);
    const B: Guid = Guid([2; 16]);

    /// Writer, number, and the first number of its publisher.
    type Sample = (Guid, u64, Option<u64>);

    impl Numbered for Sample {
        fn writer(&self) -> Guid {
            self.0
        }

        fn sequence(&self) -> u64 {
            self.1
        }

        fn since(&self) -> Option<u64> {
            self.2
        }
    }

    /// What a reader gets when iceoryx2 gives `samples`.
    fn taken(samples: &[Sample]) -> Vec<(Guid, u64)> {
        let (mut order, mut gaps, mut seen) =
            (ReorderBuffer::default(), SequenceGaps::default(), vec![]);
        let mut samples = samples.iter().copied();
        loop {
            let next = order.pop();
            let sample = match next.or_else(|| samples.next()) {
                Some(sample) => sample,
                None if order.is_empty() => return seen,
                None => {
                    order.release();
                    continue;
                }
            };
            if next.is_none() && is_early(sample.since(), gaps.last(sample.writer())) {
                order.defer(sample);
                continue;
            }
            gaps.observe(sample.writer(), sample.sequence());
            if !order.is_empty() {
                order.follow(sample.writer(), &gaps);
            }
            seen.push((sample.writer(), sample.sequence()));
        }
    }

    #[test]
    fn later_publishers_wait_for_earlier_ones() {
        let given = [
            (A, 1, None),
            (A, 9, Some(9)),
            (B, 5, None),
            (A, 10, Some(9)),
            (A, 4, Some(4)),
            (A, 2, None),
            (A, 3, None),
            (A, 6, Some(4)),
            (A, 8, Some(4)),
        ];
        let expected = [(A, 1), (B, 5), (A, 2), (A, 3), (A, 4), (A, 6), (A, 8), (A, 9), (A, 10)];
        assert_eq!(taken(&given), expected);
    }

    #[test]
    fn what_never_came_is_waited_for_until_there_is_nothing_else() {
        let given =
            [(A, 1, None), (A, 9, Some(9)), (B, 7, Some(7)), (B, 2, None), (A, 11, Some(9))];
        assert_eq!(taken(&given), [(A, 1), (B, 2), (A, 9), (A, 11), (B, 7)]);
    }

    #[test]
    fn a_busy_writer_does_not_defer_samples_for_ever() {
        let mut given = vec![(A, 1, None), (A, 9, Some(9))];
        given.extend((1..=MAX_OVERTAKES as u64 + 2).map(|n| (B, n, None)));
        let seen = taken(&given);
        let place = seen.iter().position(|sample| *sample == (A, 9)).unwrap();
        assert_eq!(place, MAX_OVERTAKES + 2);
    }
}
