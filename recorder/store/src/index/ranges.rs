//! Sets of time ranges, in which the index records where a rollup is out of date or rows have
//! expired.
//!
//! A *window* is one of the intervals of `every` ns that follow each other from the Unix epoch on.

use std::ops::{Range, RangeInclusive};

use serde::{Deserialize, Serialize};
use tidewire_table::{Layer, TableView};

/// Half-open ranges of time in ns since the Unix epoch. They ascend, none is empty, and no two
/// touch. `i64::MIN` and `i64::MAX` stand for no bound.
///
/// ```
/// use tidewire_store::rollups::Ranges;
///
/// let ranges = Ranges::from(5..25).union(&(40..50).into()).minus(&(10..12).into());
/// assert_eq!(ranges.iter().collect::<Vec<_>>(), [5..10, 12..25, 40..50]);
/// assert_eq!(ranges.outward(10), Ranges::from_iter([0..30, 40..50]));
/// assert_eq!(ranges.inward(10), (40..50).into());
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ranges(Vec<(i64, i64)>);

/// Rounds a time down to the start of a window. An unbounded end stays unbounded.
pub(crate) fn floor(time: i64, every: i64) -> i64 {
    if time == i64::MAX { time } else { time.div_euclid(every).saturating_mul(every) }
}

/// Rounds a time up to the start of a window. An unbounded end stays unbounded.
pub(crate) fn ceil(time: i64, every: i64) -> i64 {
    let into_window = time.rem_euclid(every);
    if into_window == 0 || time == i64::MIN {
        time
    } else {
        time.saturating_add(every - into_window)
    }
}

impl Ranges {
    pub fn all() -> Self {
        (i64::MIN..i64::MAX).into()
    }

    /// The times at which a table may have rows: from the first row to the last one of each file
    /// and each run in memory.
    pub(crate) fn of(view: &TableView) -> Self {
        let times = view.layers().iter().filter_map(|layer| match layer {
            Layer::Run(run) => run.times(),
            Layer::Part(part) => part.times(),
        });
        times.map(|(first, last)| first..last.saturating_add(1)).collect()
    }

    pub fn iter(&self) -> impl DoubleEndedIterator<Item = Range<i64>> + '_ {
        self.0.iter().map(|(start, end)| *start..*end)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The smallest range that covers the set, unless that is empty.
    pub fn hull(&self) -> Option<Range<i64>> {
        let (start, _) = self.0.first()?;
        let (_, end) = self.0.last()?;
        Some(*start..*end)
    }

    pub fn overlaps(&self, range: &Range<i64>) -> bool {
        let ended_before = self.0.partition_point(|(_, end)| *end <= range.start);
        let next = self.0.get(ended_before);
        !range.is_empty() && next.is_some_and(|(start, _)| *start < range.end)
    }

    #[must_use]
    pub fn union(&self, other: &Self) -> Self {
        self.iter().chain(other.iter()).collect()
    }

    /// The intersection.
    #[must_use]
    pub fn within(&self, other: &Self) -> Self {
        self.complement().union(&other.complement()).complement()
    }

    /// The difference.
    #[must_use]
    pub fn minus(&self, other: &Self) -> Self {
        self.complement().union(other).complement()
    }

    /// The windows of this length that the set touches.
    #[must_use]
    pub fn outward(&self, every: i64) -> Self {
        self.iter().map(|range| floor(range.start, every)..ceil(range.end, every)).collect()
    }

    /// The windows of this length that the set covers completely.
    #[must_use]
    pub fn inward(&self, every: i64) -> Self {
        self.iter().map(|range| ceil(range.start, every)..floor(range.end, every)).collect()
    }

    /// A superset with at most `max` ranges: the shortest gaps are filled.
    #[must_use]
    pub(crate) fn coarsened(&self, max: usize) -> Self {
        let neighbours = self.iter().zip(self.iter().skip(1));
        let mut gaps: Vec<_> =
            neighbours.map(|(earlier, later)| earlier.end..later.start).collect();
        gaps.sort_by_key(|gap| gap.start.abs_diff(gap.end));
        gaps.truncate(self.0.len().saturating_sub(max));
        self.iter().chain(gaps).collect()
    }

    fn complement(&self) -> Self {
        let starts = [i64::MIN].into_iter().chain(self.0.iter().map(|(_, end)| *end));
        let ends = self.0.iter().map(|(start, _)| *start).chain([i64::MAX]);
        Self(starts.zip(ends).filter(|(start, end)| start < end).collect())
    }
}

impl FromIterator<Range<i64>> for Ranges {
    fn from_iter<I: IntoIterator<Item = Range<i64>>>(ranges: I) -> Self {
        let ranges = ranges.into_iter().filter(|range| !range.is_empty());
        let mut bounds: Vec<_> = ranges.map(|range| (range.start, range.end)).collect();
        bounds.sort_unstable();

        // Merge in place: a range that touches the one before extends it, and is removed.
        bounds.dedup_by(|(start, end), (_, previous_end)| {
            let touches = *start <= *previous_end;
            if touches {
                *previous_end = (*previous_end).max(*end);
            }
            touches
        });
        Self(bounds)
    }
}

impl From<Range<i64>> for Ranges {
    fn from(range: Range<i64>) -> Self {
        std::iter::once(range).collect()
    }
}

impl From<RangeInclusive<i64>> for Ranges {
    fn from(range: RangeInclusive<i64>) -> Self {
        (*range.start()..range.end().saturating_add(1)).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_agree_with_sets_of_bits() {
        let of = |bits: u8| -> Ranges {
            (0..6).filter(|at| bits >> at & 1 == 1).map(|at| at - 3..at - 2).collect()
        };
        for (a, b) in (0..64).flat_map(|a| (0..64).map(move |b| (a, b))) {
            assert_eq!(of(a).union(&of(b)), of(a | b));
            assert_eq!(of(a).within(&of(b)), of(a & b));
            assert_eq!(of(a).minus(&of(b)), of(a & !b));
            assert_eq!(of(b).iter().any(|range| of(a).overlaps(&range)), a & b != 0);
        }
        assert_eq!(of(0b101001).coarsened(2), of(0b111001));
    }

    #[test]
    fn open_ends_stay_open() {
        assert_eq!(Ranges::all().inward(7), Ranges::all());
        assert_eq!(Ranges::all().outward(7), Ranges::all());
        assert_eq!(Ranges::from(-8..=i64::MAX).outward(7), (-14..i64::MAX).into());
    }
}
