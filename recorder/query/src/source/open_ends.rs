//! The readings of counters and linear values that have no successor yet.
//!
//! What happened since such a reading is known only once the next one arrives. A continuous query must then go back to it.

use std::collections::BTreeMap;

/// The open ends that one evaluation of a continuous query has seen.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct OpenEnds {
    /// How many there are at each time.
    counts: BTreeMap<i64, usize>,
    reach: Option<i64>,
}

impl OpenEnds {
    pub(crate) fn add(&mut self, time: i64) {
        *self.counts.entry(time).or_default() += 1;
    }

    pub(crate) fn reach_back_to(&mut self, time: i64) {
        self.reach = Some(self.reach.map_or(time, |reach| reach.min(time)));
    }

    /// The time of the earliest reading that has a successor in the evaluated range or after it.
    pub fn reach(&self) -> Option<i64> {
        self.reach
    }

    pub fn earliest(&self) -> Option<i64> {
        self.counts.keys().next().copied()
    }

    /// The earliest end that was open before and has a successor now. One that has merely expired is out of reach.
    pub fn earliest_closed_since(&self, earlier: &Self) -> Option<i64> {
        let mut within_reach = earlier.counts.range(self.reach?..);
        let closed = within_reach.find(|(time, count)| self.counts.get(time) < Some(count));
        closed.map(|(time, _)| *time)
    }
}
