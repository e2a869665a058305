//! Detects a sensor that is stuck: its value no longer changes, or no longer comes.
//!
//! A *run* is a stretch of equal values, and is compared with the longest earlier one. The value of
//! that longest run is the *rest* value, such as 0 while a machine is off. If the field rests there
//! habitually, runs of other values are compared only with each other. Nights at 0 then do not hide
//! a sensor that is stuck at 70.

use serde::{Deserialize, Serialize};

/// Shorter runs of equal values are ignored.
const MIN_RUN: u64 = 30;

/// A run is stuck if it exceeds the longest earlier one by this factor.
const RUN_FACTOR: u64 = 5;

/// A field that has changed less often is a switch or a constant, which may rest as long as it
/// likes.
const MIN_CHANGES: u64 = 30;

fn score_run(run: u64, longest_earlier: u64) -> f64 {
    run as f64 / MIN_RUN.max(RUN_FACTOR * longest_earlier) as f64
}

/// Detects a value that stays the same for much longer than ever before.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Stuck {
    value: Option<f64>,
    /// The current run of equal values.
    run: u64,
    /// The value with the longest run, and the length of that run.
    rest_value: f64,
    rest_run: u64,
    /// The rest value has had a second run of a similar length.
    rests_habitually: bool,
    /// The longest run of any other value.
    longest_other: u64,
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
        self.end_missing_run();
        if self.value == Some(value) {
            self.run += 1;
        } else {
            self.end_run();
            self.value = Some(value);
            self.run = 1;
        }
        self.score()
    }

    /// Whether the last value began a new run, of equal or of missing values.
    pub fn is_new(&self) -> bool {
        (self.run == 1 && self.missing == 0) || self.missing == 1
    }

    /// Ends the current run, since the next value comes much later.
    pub fn interrupt(&mut self) {
        self.end_run();
        self.value = None;
        self.end_missing_run();
    }

    fn end_missing_run(&mut self) {
        self.longest_missing = self.longest_missing.max(self.missing);
        self.missing = 0;
    }

    fn end_run(&mut self) {
        let Some(value) = self.value else { return };
        self.changes += 1;

        let is_record = self.run > self.rest_run;
        let shorter = self.run.min(self.rest_run);
        if value == self.rest_value {
            self.rests_habitually |= shorter >= MIN_RUN && RUN_FACTOR * shorter >= self.rest_run;
        } else {
            // The longer of the two runs gives the rest value, so the shorter is that of another
            // value.
            self.longest_other = self.longest_other.max(shorter);
            if is_record {
                self.rests_habitually = false;
            }
        }

        if is_record {
            self.rest_value = value;
            self.rest_run = self.run;
        }
    }

    fn score(&self) -> f64 {
        if self.changes < MIN_CHANGES {
            0.0
        } else if self.missing > 0 {
            score_run(self.missing, self.longest_missing)
        } else if self.rests_habitually && self.value != Some(self.rest_value) {
            score_run(self.run, self.longest_other)
        } else {
            score_run(self.run, self.rest_run)
        }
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
