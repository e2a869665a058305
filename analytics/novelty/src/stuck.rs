//! Detects stuck values.

use serde::{Deserialize, Serialize};

/// Shorter runs of equal values are ignored.
const MIN_RUN: u64 = 30;

/// A run is stuck if it exceeds the longest earlier one by this factor.
const RUN_FACTOR: u64 = 5;

/// Detects a value that stays the same for much longer than ever before.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Stuck {
    value: Option<f64>,
    /// The current run of equal values.
    run: u64,
    /// The value with the longest run, such as 0 while a machine is off, and that run.
    rest: (f64, u64),
    /// Whether it has had a second run of that order.
    is_habit: bool,
    /// The longest run of any other value.
    longest: u64,
    /// The current run of missing values, and the longest earlier one.
    missing: u64,
    longest_missing: u64,
    /// How often the value has changed.
    changes: u64,
}

impl Stuck {
    /// Scores how long the value has been constant or missing: 1 or more is stuck.
    pub fn push(&mut self, value: f64) -> f64 {
        if !value.is_finite() {
            self.missing += 1;
            return self.score();
        }
        self.longest_missing = self.longest_missing.max(std::mem::take(&mut self.missing));
        if self.value == Some(value) {
            self.run += 1;
        } else {
            self.end_run();
            (self.value, self.run) = (Some(value), 1);
        }
        self.score()
    }

    /// Whether the last value began a new run, of equal or of missing values.
    pub fn is_new(&self) -> bool {
        self.run == 1 && self.missing == 0 || self.missing == 1
    }

    /// Ends the current run, since the next value comes much later.
    pub fn interrupt(&mut self) {
        self.end_run();
        self.value = None;
        self.longest_missing = self.longest_missing.max(std::mem::take(&mut self.missing));
    }

    fn end_run(&mut self) {
        let Some(value) = self.value else { return };
        self.changes += 1;
        let shorter = self.run.min(self.rest.1);
        if value == self.rest.0 {
            self.is_habit |= shorter >= MIN_RUN && RUN_FACTOR * shorter >= self.rest.1;
        } else {
            self.longest = self.longest.max(shorter);
            self.is_habit &= self.run <= self.rest.1;
        }
        if self.run > self.rest.1 {
            self.rest = (value, self.run);
        }
    }

    fn score(&self) -> f64 {
        // A switch may rest as long as it likes.
        let moves = self.changes >= MIN_RUN;
        let (run, longest) = match self.missing {
            0 if self.is_habit && self.value != Some(self.rest.0) => (self.run, self.longest),
            0 => (self.run, self.rest.1),
            missing => (missing, self.longest_missing),
        };
        if moves { run as f64 / MIN_RUN.max(RUN_FACTOR * longest) as f64 } else { 0.0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_moves_and_then_rests_is_stuck() {
        let first = |value: &dyn Fn(u64) -> f64| {
            let mut stuck = Stuck::default();
            (0..500).find(|at| stuck.push(value(*at)) >= 1.0)
        };
        let moves = |at: u64| ((at * 7919) % 1009) as f64;
        assert_eq!(first(&moves), None);
        assert_eq!(first(&|at| moves(at.min(200))), Some(229));
        assert_eq!(first(&|at| if at == 300 { f64::NAN } else { moves(at.min(290)) }), Some(320));
        // One that no longer comes, and one that comes now and then.
        assert_eq!(first(&|at| if at >= 300 { f64::NAN } else { moves(at) }), Some(329));
        assert_eq!(first(&|at| if at % 8 > 0 { f64::NAN } else { moves(at) }), None);
        // One that often rests, and one that never moved.
        assert_eq!(first(&|at| moves((at / 40).min(9))), None);
        assert_eq!(first(&|_| 3.0), None);
    }
}
