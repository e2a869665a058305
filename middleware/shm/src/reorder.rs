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

use crate::sample::DetachedSample;
use crate::service::{MAX_PUBLISHERS, MAX_QUEUE_LEN};

/// How many samples may overtake those that wait here. It exceeds what all publishers can hold, so
/// beyond it the missing samples will never come.
const MAX_OVERTAKES: usize = MAX_QUEUE_LEN * MAX_PUBLISHERS;

/// The early samples of one reader. Tests use it with another sample type.
pub(crate) struct ReorderBuffer<S = DetachedSample> {
    /// The samples that still wait for earlier ones.
    deferred: Vec<S>,
    /// The samples whose turn has come, in the order of delivery.
    ready: VecDeque<S>,
    /// How many samples were delivered since the first of `deferred` came.
    overtakes: usize,
}

// The derive would require `S: Default`.
impl<S> Default for ReorderBuffer<S> {
    fn default() -> Self {
        Self { deferred: Vec::new(), ready: VecDeque::new(), overtakes: 0 }
    }
}

/// A sample's place in the order of its writer.
pub(crate) trait SequencedSample {
    fn writer(&self) -> Guid;
    fn sequence(&self) -> u64;
    /// The first sequence number of the sample's publisher, if that has replaced another whose
    /// samples may still be queued.
    fn publisher_start(&self) -> Option<u64>;
}

impl SequencedSample for DetachedSample {
    fn writer(&self) -> Guid {
        Guid(self.meta().writer)
    }

    fn sequence(&self) -> u64 {
        self.meta().sequence
    }

    fn publisher_start(&self) -> Option<u64> {
        self.meta().publisher_start()
    }
}

/// Whether samples are missing between the writer's last delivered one and the start of a sample's
/// publisher. They may still be queued in another publisher.
#[inline]
pub(crate) fn is_early(publisher_start: Option<u64>, last_sequence: u64) -> bool {
    publisher_start.is_some_and(|first| first > last_sequence + 1)
}

impl<S: SequencedSample> ReorderBuffer<S> {
    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.deferred.is_empty() && self.ready.is_empty()
    }

    /// Takes the next sample whose turn has come.
    pub(crate) fn pop(&mut self) -> Option<S> {
        self.ready.pop_front()
    }

    pub(crate) fn defer(&mut self, sample: S) {
        self.deferred.push(sample);
    }

    /// Releases the samples that waited only for the one of `writer` that was just taken.
    pub(crate) fn release_following(&mut self, writer: Guid, gaps: &SequenceGaps) {
        self.overtakes += 1;
        if self.overtakes > MAX_OVERTAKES {
            self.release_all();
            return;
        }

        // The samples are visited in order, so each one that is released can release the next.
        self.sort();
        let mut last_sequence = gaps.last(writer);
        let released = self.deferred.extract_if(.., |sample| {
            if sample.writer() != writer || is_early(sample.publisher_start(), last_sequence) {
                return false;
            }
            last_sequence = sample.sequence();
            true
        });
        self.ready.extend(released);

        if self.deferred.is_empty() {
            self.overtakes = 0;
        }
    }

    /// Releases everything: the queue is empty, so no earlier sample will come.
    pub(crate) fn release_all(&mut self) {
        self.sort();
        self.ready.extend(self.deferred.drain(..));
        self.overtakes = 0;
    }

    /// Drains all samples, for a reader that is dropped.
    pub(crate) fn drain(&mut self) -> impl Iterator<Item = S> + '_ {
        self.ready.drain(..).chain(self.deferred.drain(..))
    }

    /// Sorts by sequence number within each writer. The order between writers does not matter.
    fn sort(&mut self) {
        self.deferred.sort_by_key(|sample| (sample.writer().0, sample.sequence()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: Guid = Guid([1; 16]);
    const B: Guid = Guid([2; 16]);

    /// Writer, number, and the first number of its publisher.
    type Sample = (Guid, u64, Option<u64>);

    impl SequencedSample for Sample {
        fn writer(&self) -> Guid {
            self.0
        }

        fn sequence(&self) -> u64 {
            self.1
        }

        fn publisher_start(&self) -> Option<u64> {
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
                    order.release_all();
                    continue;
                }
            };
            if next.is_none() && is_early(sample.publisher_start(), gaps.last(sample.writer())) {
                order.defer(sample);
                continue;
            }
            gaps.observe(sample.writer(), sample.sequence());
            if !order.is_empty() {
                order.release_following(sample.writer(), &gaps);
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
