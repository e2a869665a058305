//! Tells what a machine does as part of its work, such as nights off, from a fault that returns.
//!
//! The one rule for states, pauses and stuck values: what has come three times, and has taken a
//! fifth of all the time, is a *habit*, and is learned. Anything rarer stays a fault.

use serde::{Deserialize, Serialize};

const MIN_VISITS: u32 = 3;
const MIN_SHARE: f64 = 0.2;

/// The account of one kind of departure from the normal. Its times may be in any one unit.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Habit {
    age: f64,
    visits: u32,
    time_away: f64,
}

impl Habit {
    /// Counts time that has passed, during a visit or not.
    pub fn pass(&mut self, time: f64) {
        self.age += time;
    }

    /// Counts a visit that has ended, and returns whether that makes a habit. The account then
    /// starts over, so that a later fault does not profit from it.
    pub fn visit(&mut self, length: f64) -> bool {
        self.visit_with(length, MIN_VISITS)
    }

    /// Works like [`Self::visit`] for a change of the whole machine, which few faults are. Two such
    /// visits are enough.
    pub fn visit_as_a_whole(&mut self, length: f64) -> bool {
        self.visit_with(length, MIN_VISITS - 1)
    }

    fn visit_with(&mut self, length: f64, min_visits: u32) -> bool {
        self.visits = self.visits.saturating_add(1);
        self.time_away += length;
        let is_habit = self.visits >= min_visits && self.time_away >= MIN_SHARE * self.age;
        if is_habit {
            *self = Self::default();
        }
        is_habit
    }
}
