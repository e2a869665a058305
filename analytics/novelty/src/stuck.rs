//! Detects a sensor that is stuck: its value no longer changes, or no longer comes.
//!
//! A *run* is a stretch of equal values, and is compared with the longest normal one. The value of
//! that longest run is the *rest* value, such as 0 while a machine is off. If the field rests there
//! habitually, runs of other values are compared only with each other. Nights at 0 then do not hide
//! a sensor that is stuck at 70. A run that was stuck is not learned, unless it is a [`Habit`].

use serde::{Deserialize, Serialize};

use crate::finding::JUST_BELOW_THRESHOLD;
use crate::habit::Habit;

/// Shorter runs of equal values are ignored.
const MIN_RUN: u64 = 30;

/// A run is stuck if it exceeds the longest earlier one by this factor.
const RUN_FACTOR: u64 = 5;

/// A field that has changed less often is a switch or a constant, which may rest as long as it
/// likes.
const MIN_CHANGES: u64 = 30;

/// A machine may park after a second run of this length at a rest value.
const MIN_HALT: u64 = 10;

/// Fields that stop within so many values of each other stop for one reason.
const STOP_TOGETHER: u64 = 10;

fn score_run(run: u64, longest_earlier: u64) -> f64 {
    run as f64 / MIN_RUN.max(RUN_FACTOR * longest_earlier) as f64
}

/// What is known of the current run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
enum RunVerdict {
    #[default]
    Normal,
    Stuck,
    /// The machine is parked, so the length of the run says nothing of the sensor.
    Parked,
    /// It is known to be healthy, however long it gets.
    Accepted,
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
    /// The second longest run of the rest value, if it is of a similar length.
    second_rest_run: u64,
    /// The longest run of any other value.
    longest_other: u64,
    /// The current run of missing values, and the longest earlier one.
    missing: u64,
    longest_missing: u64,
    /// How often the value has changed.
    changes: u64,
    verdict: RunVerdict,
    habit: Habit,
}

impl Stuck {
    /// Scores how long the value has been constant or missing: 1 or more is stuck.
    pub fn push(&mut self, value: f64) -> f64 {
        self.count(value);
        self.judge(1.0, None)
    }

    /// Takes a value without judging it.
    pub(crate) fn count(&mut self, value: f64) {
        self.habit.pass(1.0);
        if !value.is_finite() {
            self.missing += 1;
            return;
        }
        self.end_missing_run();
        if self.value == Some(value) {
            self.run += 1;
        } else {
            self.end_run();
            self.value = Some(value);
            self.run = 1;
        }
    }

    /// Scores the run that was last counted. It may take `patience` times as long, and any time if
    /// it began when the machine parked, `parked` values ago.
    pub(crate) fn judge(&mut self, patience: f64, parked: Option<u64>) -> f64 {
        let score = self.score() / patience;
        if score < 1.0 || self.verdict == RunVerdict::Accepted {
            return score.min(JUST_BELOW_THRESHOLD);
        }
        let has_parked = parked.is_some_and(|parked| parked.abs_diff(self.run) <= STOP_TOGETHER);
        if has_parked && self.missing == 0 {
            self.verdict = RunVerdict::Parked;
            return 0.0;
        }
        self.verdict = RunVerdict::Stuck;
        score
    }

    /// Takes the current run for healthy.
    pub(crate) fn accept(&mut self) {
        self.verdict = RunVerdict::Accepted;
    }

    /// The length of the current run, if the field is where it always rests.
    pub(crate) fn resting_run(&self) -> Option<u64> {
        let is_resting = self.second_rest_run >= MIN_HALT && self.value == Some(self.rest_value);
        (is_resting && self.missing == 0).then_some(self.run)
    }

    /// Whether the last value began a new run, of equal or of missing values.
    pub fn is_new(&self) -> bool {
        (self.run == 1 && self.missing == 0) || self.missing == 1
    }

    /// Ends the current run, since the next value comes much later.
    pub fn interrupt(&mut self) {
        self.end_missing_run();
        self.end_run();
        self.value = None;
    }

    /// Closes the verdict on a run of this length, and returns whether the run is learned.
    fn is_normal(&mut self, length: u64) -> bool {
        match std::mem::take(&mut self.verdict) {
            RunVerdict::Normal | RunVerdict::Accepted => true,
            RunVerdict::Stuck => self.habit.visit(length as f64),
            RunVerdict::Parked => false,
        }
    }

    fn end_missing_run(&mut self) {
        let missing = std::mem::take(&mut self.missing);
        // One lost value does not end the verdict on a run of equal ones.
        if missing > self.longest_missing && missing >= self.run && self.is_normal(missing) {
            self.longest_missing = missing;
        }
    }

    fn end_run(&mut self) {
        let Some(value) = self.value else { return };
        self.changes += 1;
        let was_stuck = self.verdict == RunVerdict::Stuck;
        if !self.is_normal(self.run) {
            return;
        }

        let is_record = self.run > self.rest_run;
        let shorter = self.run.min(self.rest_run);
        if value == self.rest_value {
            if RUN_FACTOR * shorter >= self.rest_run {
                self.second_rest_run = self.second_rest_run.max(shorter);
            }
        } else {
            // The longer of the two runs gives the rest value, so the shorter is that of another
            // value.
            self.longest_other = self.longest_other.max(shorter);
            if is_record {
                self.second_rest_run = 0;
            }
        }

        if is_record {
            self.rest_value = value;
            self.rest_run = self.run;
            // A run that was stuck is learned only as a habit, so there have been more.
            if was_stuck {
                self.second_rest_run = self.run;
            }
        }
    }

    fn score(&self) -> f64 {
        if self.changes < MIN_CHANGES {
            0.0
        } else if self.missing > 0 {
            score_run(self.missing, self.longest_missing)
        } else if self.second_rest_run >= MIN_RUN && self.value != Some(self.rest_value) {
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
