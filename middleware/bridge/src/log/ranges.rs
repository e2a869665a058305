//! Sets of numbers that mostly follow each other.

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
        let from = self.0.partition_point(|own| own.end < new.start);
        let until = self.0.partition_point(|own| own.start <= new.end);
        let join =
            |all: Range<u64>, own: &Range<u64>| all.start.min(own.start)..all.end.max(own.end);
        let joined = self.0[from..until].iter().fold(new, join);
        self.0.splice(from..until, [joined]);
    }

    pub fn has(&self, number: u64) -> bool {
        let at = self.0.partition_point(|own| own.end <= number);
        self.0.get(at).is_some_and(|own| own.start <= number)
    }

    /// What is missing of a range.
    pub fn gaps(&self, within: Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let starts = std::iter::once(0).chain(self.0.iter().map(|own| own.end));
        let ends = self.0.iter().map(|own| own.start).chain([u64::MAX]);
        let gaps = starts.zip(ends);
        gaps.map(move |(start, end)| start.max(within.start)..end.min(within.end))
            .filter(|gap| !gap.is_empty())
    }

    /// How many of a range are missing.
    pub fn lacks(&self, within: Range<u64>) -> u64 {
        self.gaps(within).map(|gap| gap.end - gap.start).sum()
    }

    pub fn remove(&mut self, numbers: impl Iterator<Item = u64>) {
        let mut missing = Self(self.gaps(0..u64::MAX).collect());
        numbers.for_each(|number| missing.add(number..number.saturating_add(1)));
        self.0 = missing.gaps(0..u64::MAX).collect();
    }

    /// Removes all numbers from `end` on.
    pub fn cut(&mut self, end: u64) {
        self.0.retain_mut(|own| {
            own.end = own.end.min(end);
            !own.is_empty()
        });
    }
}

impl From<Vec<(u64, u64)>> for Ranges {
    fn from(pairs: Vec<(u64, u64)>) -> Self {
        let mut all = Self::default();
        pairs.into_iter().for_each(|(start, end)| all.add(start..end));
        all
    }
}

impl From<Ranges> for Vec<(u64, u64)> {
    fn from(ranges: Ranges) -> Self {
        ranges.0.into_iter().map(|own| (own.start, own.end)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn they_have_what_was_added_in_any_order() {
        let (mut ranges, mut plain) = (Ranges::default(), [false; 100]);
        for turn in 0..40_u64 {
            let new = turn * 37 % 93..turn * 37 % 93 + turn % 4;
            plain[new.start as usize..new.end as usize].fill(true);
            ranges.add(new);
            assert!((0..100).all(|number| ranges.has(number) == plain[number as usize]));
            let missing: Vec<u64> = (10..90).filter(|number| !plain[*number as usize]).collect();
            assert_eq!(ranges.gaps(10..90).flatten().collect::<Vec<_>>(), missing);
            assert!(ranges.0.windows(2).all(|pair| pair[0].end < pair[1].start), "{ranges:?}");
        }
        ranges.add(0..100);
        ranges.cut(60);
        assert_eq!((ranges.0.len(), ranges.lacks(0..100)), (1, 40));
        ranges.remove([0, 7, 8, 80].into_iter());
        assert_eq!(ranges.0, [1..7, 9..60]);
    }
}
