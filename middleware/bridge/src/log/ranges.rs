//! A set of integers that mostly follow each other, such as the indexes that a site has
//! acknowledged.

use std::ops::Range;

use serde::{Deserialize, Serialize};

/// Ranges that ascend, and neither touch nor overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<(u64, u64)>", into = "Vec<(u64, u64)>")]
pub struct Ranges(Vec<Range<u64>>);

impl Ranges {
    pub fn add(&mut self, new: Range<u64>) {
        if new.is_empty() {
            return;
        }

        // All ranges that touch or overlap the new one merge with it.
        let from = self.0.partition_point(|range| range.end < new.start);
        let until = self.0.partition_point(|range| range.start <= new.end);
        let mut joined = new;
        for range in &self.0[from..until] {
            joined.start = joined.start.min(range.start);
            joined.end = joined.end.max(range.end);
        }
        self.0.splice(from..until, [joined]);
    }

    pub fn contains(&self, number: u64) -> bool {
        let candidate = self.0.partition_point(|range| range.end <= number);
        self.0.get(candidate).is_some_and(|range| range.start <= number)
    }

    /// The parts of `within` that are not in the set, in ascending order.
    pub fn gaps(&self, within: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        // A gap reaches from the end of one range to the start of the next.
        let starts = std::iter::once(0).chain(self.0.iter().map(|range| range.end));
        let ends = self.0.iter().map(|range| range.start).chain([u64::MAX]);
        let gaps = starts.zip(ends);
        gaps.map(move |(start, end)| start.max(within.start)..end.min(within.end))
            .filter(|gap| !gap.is_empty())
    }

    /// How many numbers of `within` are not in the set.
    pub fn count_missing(&self, within: Range<u64>) -> u64 {
        self.gaps(within).map(|gap| gap.end - gap.start).sum()
    }

    pub fn remove(&mut self, numbers: impl Iterator<Item = u64>) {
        // To remove from a set is to add to its complement.
        let mut missing = Self(self.gaps(0..u64::MAX).collect());
        for number in numbers {
            missing.add(number..number.saturating_add(1));
        }
        self.0 = missing.gaps(0..u64::MAX).collect();
    }

    /// Removes all numbers from `end` on.
    pub fn truncate(&mut self, end: u64) {
        self.0.retain_mut(|range| {
            range.end = range.end.min(end);
            !range.is_empty()
        });
    }
}

impl From<Vec<(u64, u64)>> for Ranges {
    fn from(pairs: Vec<(u64, u64)>) -> Self {
        let mut ranges = Self::default();
        for (start, end) in pairs {
            ranges.add(start..end);
        }
        ranges
    }
}

impl From<Ranges> for Vec<(u64, u64)> {
    fn from(ranges: Ranges) -> Self {
        ranges.0.into_iter().map(|range| (range.start, range.end)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn they_have_what_was_added_in_any_order() {
        let mut ranges = Ranges::default();
        let mut plain = [false; 100];
        for turn in 0..40_u64 {
            let new = turn * 37 % 93..turn * 37 % 93 + turn % 4;
            plain[new.start as usize..new.end as usize].fill(true);
            ranges.add(new);
            assert!((0..100).all(|number| ranges.contains(number) == plain[number as usize]));
            let missing: Vec<u64> = (10..90).filter(|number| !plain[*number as usize]).collect();
            assert_eq!(ranges.gaps(10..90).flatten().collect::<Vec<_>>(), missing);
            assert!(ranges.0.windows(2).all(|pair| pair[0].end < pair[1].start), "{ranges:?}");
        }
        ranges.add(0..100);
        ranges.truncate(60);
        assert_eq!((ranges.0.len(), ranges.count_missing(0..100)), (1, 40));
        ranges.remove([0, 7, 8, 80].into_iter());
        assert_eq!(ranges.0, [1..7, 9..60]);
    }
}
