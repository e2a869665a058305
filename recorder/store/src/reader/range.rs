//! The times that a read asks for, and those that some data has. All are ns since the Unix epoch.

use crate::v1::period_of;

/// The times that a read asks for. The bounds are inclusive, so that `i64::MAX` can be among them.
#[derive(Clone, Copy, Debug)]
pub struct TimeRange {
    pub low: i64,
    pub high: i64,
    is_empty: bool,
}

impl TimeRange {
    pub const ALL: Self = Self { low: i64::MIN, high: i64::MAX, is_empty: false };

    /// The times `start..end`, where `None` is no bound.
    pub fn new(start: Option<i64>, end: Option<i64>) -> Self {
        let low = start.unwrap_or(i64::MIN);
        match end {
            Some(i64::MIN) => Self { low, high: low, is_empty: true },
            Some(end) => Self { low, high: end - 1, is_empty: end <= low },
            None => Self { low, ..Self::ALL },
        }
    }

    /// Whether the range has some of the times `min..=max`.
    pub fn overlaps(&self, min: i64, max: i64) -> bool {
        !self.is_empty && min <= self.high && max >= self.low
    }

    /// Whether the range has all of the times `min..=max`.
    pub fn covers(&self, min: i64, max: i64) -> bool {
        !self.is_empty && self.low <= min && max <= self.high
    }

    pub fn contains(&self, time: i64) -> bool {
        self.covers(time, time)
    }

    /// Whether the range reaches into one of the periods of `period_ns`, which are numbered from
    /// the Unix epoch.
    pub fn overlaps_period(&self, period: i64, period_ns: i64) -> bool {
        !self.is_empty
            && period >= period_of(self.low, period_ns)
            && period <= period_of(self.high, period_ns)
    }
}

/// The first and the last time of some samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeSpan {
    pub first: i64,
    pub last: i64,
}

impl TimeSpan {
    pub const ALL: Self = Self { first: i64::MIN, last: i64::MAX };
    /// The span of no samples, which adds nothing to a hull.
    pub const EMPTY: Self = Self { first: i64::MAX, last: i64::MIN };

    pub fn at(time: i64) -> Self {
        Self { first: time, last: time }
    }

    /// The smallest span that covers both.
    pub fn hull(self, other: Self) -> Self {
        Self { first: self.first.min(other.first), last: self.last.max(other.last) }
    }
}
