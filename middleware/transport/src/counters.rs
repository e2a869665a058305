//! The statistics of a transport: [`Counter`] counts events, and [`SequenceGaps`] finds the samples
//! that a reader has lost or received twice.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};

use tidewire_idl::Guid;

/// A relaxed event counter that any thread may read.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Counts `n` more.
    #[inline]
    pub fn add(&self, n: u64) {
        self.0.fetch_add(n, Ordering::Relaxed);
    }

    /// Counts one more, where only one thread at a time counts: cheaper than [`add`](Self::add).
    #[inline]
    pub fn step(&self) {
        self.0.store(self.0.load(Ordering::Relaxed) + 1, Ordering::Relaxed);
    }

    /// The count so far.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

/// Detects lost and duplicate samples from each writer's sequence numbers.
///
/// ```
/// use tidewire_transport::{Arrival, SequenceGaps};
/// use tidewire_idl::Guid;
///
/// let mut gaps = SequenceGaps::default();
/// assert_eq!(gaps.observe(Guid::default(), 7), Arrival::New { missed: 0 });
/// assert_eq!(gaps.observe(Guid::default(), 9), Arrival::New { missed: 1 });
/// assert_eq!(gaps.observe(Guid::default(), 9), Arrival::Seen);
/// ```
#[derive(Debug, Default)]
pub struct SequenceGaps {
    /// The writer that was seen last, and its highest number. Samples come in runs from one writer,
    /// so this saves most look-ups. It overrides that writer's entry in `others`.
    current: Option<(Guid, u64)>,
    /// The highest number of each writer, as of the end of its last run.
    others: HashMap<Guid, u64>,
    firsts: HashMap<Guid, u64>,
}

/// What [`SequenceGaps::observe`] makes of one sequence number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arrival {
    /// The sample is newer than everything seen from this writer. `missed` numbers were skipped.
    New {
        /// How many sequence numbers lie between this one and the last.
        missed: u64,
    },
    /// The sample is not newer than the last one: a duplicate, or history.
    Seen,
}

impl SequenceGaps {
    /// Records `sequence` of `writer`. A writer's first number is never a gap, because earlier
    /// samples preceded the match.
    #[inline]
    pub fn observe(&mut self, writer: Guid, sequence: u64) -> Arrival {
        let last = match &mut self.current {
            Some((current, last)) if *current == writer => last,
            _ => {
                // Another writer's run begins.
                if let Some((previous_writer, previous_last)) = self.current.take() {
                    self.others.insert(previous_writer, previous_last);
                }
                let Some(last) = self.others.get(&writer) else {
                    self.current = Some((writer, sequence));
                    self.firsts.insert(writer, sequence);
                    return Arrival::New { missed: 0 };
                };
                let (_, last) = self.current.insert((writer, *last));
                last
            }
        };

        if sequence <= *last {
            return Arrival::Seen;
        }
        let missed = sequence - *last - 1;
        *last = sequence;
        Arrival::New { missed }
    }

    /// The fast path: records `sequence` if it directly follows the previous sample, from the same
    /// writer. Returns whether it did.
    #[inline]
    pub fn follows(&mut self, writer: Guid, sequence: u64) -> bool {
        match &mut self.current {
            Some((current, last)) if last.wrapping_add(1) == sequence && *current == writer => {
                *last = sequence;
                true
            }
            _ => false,
        }
    }

    /// The first number seen of `writer`.
    #[doc(hidden)]
    pub fn first(&self, writer: Guid) -> Option<u64> {
        self.firsts.get(&writer).copied()
    }

    /// The last number seen of `writer`; 0 if there is none.
    pub fn last(&self, writer: Guid) -> u64 {
        match self.current {
            Some((current, last)) if current == writer => last,
            _ => self.others.get(&writer).copied().unwrap_or_default(),
        }
    }

    /// How many writers are remembered. The one that was seen last may be counted twice.
    pub fn writers(&self) -> usize {
        self.others.len() + usize::from(self.current.is_some())
    }

    /// Forgets the writers for which `keep` returns false.
    pub fn retain(&mut self, mut keep: impl FnMut(&Guid) -> bool) {
        self.others.retain(|writer, _| keep(writer));
        self.current = self.current.filter(|(writer, _)| keep(writer));
        let current = self.current.map(|(writer, _)| writer);
        self.firsts
            .retain(|writer, _| current == Some(*writer) || self.others.contains_key(writer));
    }

    /// Forgets a writer that is gone.
    pub fn forget(&mut self, writer: &Guid) {
        self.others.remove(writer);
        self.firsts.remove(writer);
        if self.current.is_some_and(|(current, _)| current == *writer) {
            self.current = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writers_that_take_turns_are_counted_apart() {
        let (a, b) = (Guid([1; 16]), Guid([2; 16]));
        let mut gaps = SequenceGaps::default();
        let mut see = |writer, sequence| gaps.observe(writer, sequence);
        assert_eq!(see(a, 5), Arrival::New { missed: 0 });
        assert_eq!(see(b, 1), Arrival::New { missed: 0 });
        assert_eq!(see(a, 8), Arrival::New { missed: 2 });
        assert_eq!(see(b, 1), Arrival::Seen);
        let follows =
            [(a, 9), (b, 3), (b, 1), (b, 2), (b, 2), (b, 3)].map(|(w, n)| gaps.follows(w, n));
        assert_eq!(follows, [false, false, false, true, false, true], "only b's next");
        let mut see = |writer, sequence| gaps.observe(writer, sequence);
        assert_eq!(see(a, 8), Arrival::Seen);
        assert_eq!(see(b, 4), Arrival::New { missed: 0 });
        assert_eq!((gaps.last(a), gaps.last(b), gaps.last(Guid([3; 16]))), (8, 4, 0));
        gaps.forget(&b);
        assert_eq!(gaps.observe(b, 2), Arrival::New { missed: 0 });
        gaps.forget(&a);
        assert_eq!(gaps.observe(a, 1), Arrival::New { missed: 0 });
        gaps.retain(|writer| *writer == b);
        assert_eq!((gaps.last(a), gaps.last(b), gaps.writers()), (0, 2, 1));
        gaps.retain(|_| false);
        assert_eq!(gaps.last(b), 0);
    }
}
