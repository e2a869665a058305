//! Deduplicates the samples of plain zenoh programs.
//!
//! Bridges number their samples for this purpose, but a program gives only its writer and that
//! writer's sequence number, which is 0 if there is none. Memory is bounded by keeping the writers
//! in two *generations*: when the recent one is full, it replaces the older one.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use tidewire_idl::InstanceState;

use crate::wire::Header;

/// How many gaps in a writer's sequence numbers are remembered, and how many of its unnumbered
/// disposals.
const MAX_GAPS: usize = 16 * 1024;

/// A writer is forgotten after this many others, so at most 65,536 are remembered: more than joined
/// sites have at a time, and 20 MB without gaps. Forgetting one too early only writes its history
/// twice.
const WRITERS_PER_GENERATION: usize = 32 * 1024;

/// Ensures that a sample which arrives both live and as history is written once, in either order.
#[derive(Default)]
pub struct Deduplicator {
    /// The writers of the current generation.
    recent: HashMap<[u8; 16], SequenceWindow>,
    /// The writers of the previous generation that have been silent since.
    older: HashMap<[u8; 16], SequenceWindow>,
}

impl Deduplicator {
    /// Remembers a sample, and returns whether it is new.
    pub fn is_new(&mut self, header: &Header) -> bool {
        let window = self.window(header.writer);
        match (header.sequence, header.state()) {
            // Nothing tells an unnumbered value from its repeat.
            (0, InstanceState::Alive) => true,
            (0, _) => window.insert_end(header),
            (number, _) => window.insert_number(number),
        }
    }

    /// What was seen of a writer, which moves into the recent generation.
    fn window(&mut self, writer: [u8; 16]) -> &mut SequenceWindow {
        if !self.recent.contains_key(&writer) {
            let known = self.older.remove(&writer).unwrap_or_default();
            if self.recent.len() >= WRITERS_PER_GENERATION {
                self.older = std::mem::take(&mut self.recent);
            }
            self.recent.insert(writer, known);
        }
        self.recent.entry(writer).or_default()
    }
}

/// One writer's seen sequence numbers. Without gaps they need only `floor`, or one run if the first
/// were missed.
#[derive(Default)]
struct SequenceWindow {
    /// Everything up to here counts as seen.
    floor: u64,
    /// Numbers above it that were seen: the first and the last of each run without gaps.
    runs: BTreeMap<u64, u64>,
    /// The disposals and unregisters without a sequence number, such as those of
    /// `dds_writedispose`. Written twice, one would also dispose what was written to its instance
    /// since.
    ends: BTreeSet<InstanceEnd>,
}

/// What identifies an unnumbered disposal or unregister. The oldest sorts first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct InstanceEnd {
    source_time: i64,
    key: [u8; 16],
    state: u8,
}

impl SequenceWindow {
    /// Remembers a sequence number, and returns whether it is new.
    fn insert_number(&mut self, number: u64) -> bool {
        if number <= self.floor {
            return false;
        }

        // The number joins the run that ends right before it, and the one that begins right after
        // it.
        let before = self.runs.range(..=number).next_back().map(|(&first, &last)| (first, last));
        let first = match before {
            Some((_, last)) if number <= last => return false,
            Some((first, last)) if last + 1 == number => first,
            _ => number,
        };
        let last = match number.checked_add(1) {
            Some(next) => self.runs.remove(&next).unwrap_or(number),
            None => number,
        };

        if first == self.floor + 1 {
            self.floor = last;
            return true;
        }
        self.runs.insert(first, last);

        // Beyond the limit, the oldest gap counts as seen.
        if self.runs.len() > MAX_GAPS
            && let Some((_, last)) = self.runs.pop_first()
        {
            self.floor = last;
        }
        true
    }

    fn insert_end(&mut self, header: &Header) -> bool {
        let end =
            InstanceEnd { source_time: header.source_time, key: header.key, state: header.state };
        let is_new = self.ends.insert(end);
        if self.ends.len() > MAX_GAPS {
            self.ends.pop_first();
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::header;

    fn sample(sequence: u64) -> Header {
        Header { sequence, source_time: sequence as i64, ..header() }
    }

    fn of_writer(writer: u32) -> Header {
        let mut guid = [0; 16];
        guid[..4].copy_from_slice(&writer.to_be_bytes());
        Header { writer: guid, ..sample(1) }
    }

    #[test]
    fn a_sample_is_new_once() {
        let mut seen = Deduplicator::default();
        assert!(seen.is_new(&sample(1)));
        assert!(seen.is_new(&sample(2)));
        assert!(!seen.is_new(&sample(2)));
        assert!(seen.is_new(&sample(9)), "live");
        assert!(seen.is_new(&sample(5)), "history that arrives after it");
        assert!(!seen.is_new(&sample(5)));
        assert!(seen.is_new(&sample(u64::MAX)), "the last number there is");
        assert!(!seen.is_new(&sample(u64::MAX)));
    }

    #[test]
    fn numbers_in_any_order_are_deduplicated() {
        let mut seen = Deduplicator::default();
        // 7 has no divisor in common with 1,000: every number comes once.
        let numbers = || (0..1000).map(|i| i * 7 % 1000 + 1);
        assert!(numbers().all(|number| seen.is_new(&sample(number))));
        assert!(!numbers().any(|number| seen.is_new(&sample(number))));
        let window = &seen.recent[&header().writer];
        assert_eq!((window.floor, window.runs.len()), (1000, 0));
    }

    #[test]
    fn a_count_without_gaps_costs_nothing() {
        for first in [1, 500] {
            let mut seen = Deduplicator::default();
            assert!((first..100_000).all(|number| seen.is_new(&sample(number))));
            let runs = &seen.recent[&header().writer].runs;
            assert!(runs.len() <= 1, "{} runs after {first}..", runs.len());
        }
    }

    #[test]
    fn gaps_are_remembered_as_far_as_the_window() {
        let mut seen = Deduplicator::default();
        for number in 1..=2 * MAX_GAPS as u64 {
            assert!(seen.is_new(&sample(2 * number)));
        }
        let window = &seen.recent[&header().writer];
        assert_eq!(window.runs.len(), MAX_GAPS);
        let floor = window.floor;
        assert!(!seen.is_new(&sample(floor - 1)), "too old to tell");
        assert!(seen.is_new(&sample(floor + 1)), "a gap");
    }

    #[test]
    fn writers_least_recently_heard_are_forgotten() {
        let mut seen = Deduplicator::default();
        let constant = of_writer(u32::MAX);
        assert!(seen.is_new(&constant));
        for writer in 0..5 * WRITERS_PER_GENERATION as u32 {
            assert!(seen.is_new(&of_writer(writer)));
            assert!(!seen.is_new(&constant), "heard all the time");
        }
        assert!(seen.recent.len() + seen.older.len() <= 2 * WRITERS_PER_GENERATION);
        assert!(!seen.is_new(&of_writer(4 * WRITERS_PER_GENERATION as u32 + 1)), "one of the last");
    }

    #[test]
    fn what_has_no_number_is_new_but_an_end_that_comes_again() {
        let mut seen = Deduplicator::default();
        let value = Header { source_time: 7, ..sample(1) };
        let end = Header { sequence: 0, state: 1, ..value.clone() };
        assert!(seen.is_new(&value));
        assert!(seen.is_new(&end), "`dds_writedispose`: the end of the instance just written");
        assert!(!seen.is_new(&end), "as history");
        assert!(seen.is_new(&Header { source_time: 8, ..end.clone() }), "another end");
        assert!(seen.is_new(&Header { key: [9; 16], ..end }), "of another instance");
        let unnumbered = sample(0);
        assert!(seen.is_new(&unnumbered) && seen.is_new(&unnumbered));
    }
}
