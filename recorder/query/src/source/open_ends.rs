//! Tracks *open ends*: the readings of counters and linear values that have no successor yet.
//!
//! What happened since such a reading is known only once the next one arrives. A continuous query
//! must then go back and compute that time again. It finds out by comparing the [`OpenEnds`] of two
//! evaluations.

use std::collections::BTreeMap;

/// The open ends that one evaluation of a continuous query has seen.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct OpenEnds {
    /// The number of open ends at each time.
    counts: BTreeMap<i64, usize>,
    reach: Option<i64>,
}

impl OpenEnds {
    pub(crate) fn add(&mut self, time: i64) {
        *self.counts.entry(time).or_default() += 1;
    }

    /// Records a reading that has a successor in the evaluated range or after it.
    pub(crate) fn reach_back_to(&mut self, time: i64) {
        self.reach = Some(self.reach.map_or(time, |reach| reach.min(time)));
    }

    /// The time of the earliest reading that has a successor in the evaluated range or after it.
    pub fn reach(&self) -> Option<i64> {
        self.reach
    }

    /// The time of the earliest open end.
    pub fn earliest(&self) -> Option<i64> {
        self.counts.keys().next().copied()
    }

    /// The time of the earliest end that was open in `earlier` and has a successor now.
    pub fn earliest_closed_since(&self, earlier: &Self) -> Option<i64> {
        // An end that has vanished before the reach has merely expired.
        for (time, open_before) in earlier.counts.range(self.reach?..) {
            if self.counts.get(time).is_none_or(|open_now| open_now < open_before) {
                return Some(*time);
            }
        }
        None
    }
}
