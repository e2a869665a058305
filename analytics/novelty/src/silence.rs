//! Detects a series that has stopped.

use serde::{Deserialize, Serialize};

use crate::habit::Habit;
use crate::tick::{MAX_ROW_NUMBER_STEP, TICK_NS};

/// Rows needed to know the usual interval.
const MIN_ROWS: u32 = 30;

/// Intervals that the mean averages over.
const MEMORY: u32 = 1000;

/// A pause is a silence if it exceeds the mean and the longest earlier interval by these factors.
const MEAN_FACTOR: f64 = 30.0;
const MAX_GAP_FACTOR: f64 = 5.0;

/// Detects a pause between rows that is much longer than any normal one before.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Silence {
    /// The time of the last row, or `None` if no next row is expected.
    last: Option<i64>,
    /// The number of intervals so far, and their mean and maximum in ns.
    count: u32,
    mean: f64,
    longest: f64,
    habit: Habit,
}

impl Silence {
    /// Scores a pause in ns: 1 or more is a silence.
    pub fn score(&self, pause: i64) -> f64 {
        // A fast series may pause for as long as its ticks may.
        let is_fast = self.mean > MAX_ROW_NUMBER_STEP as f64 && self.mean < TICK_NS as f64;
        let usual = if is_fast { TICK_NS as f64 } else { self.mean };
        let limit = (MEAN_FACTOR * usual).max(MAX_GAP_FACTOR * self.longest);
        if self.count < MIN_ROWS || limit <= 0.0 { 0.0 } else { pause as f64 / limit }
    }

    /// Records that the source has left cleanly: the following pause is not a silence.
    pub fn leave(&mut self) {
        self.last = None;
    }

    /// Takes the time of a row. If it ends a silence, returns that one's start and score.
    pub fn push(&mut self, time: i64) -> Option<(i64, f64)> {
        self.push_with(time, 1.0)
    }

    /// Works like [`Self::push`], but a silence takes `patience` times as long.
    pub(crate) fn push_with(&mut self, time: i64, patience: f64) -> Option<(i64, f64)> {
        let last = self.last.replace(time)?;
        let pause = time.saturating_sub(last).max(0);
        let score = self.score(pause) / patience;

        self.habit.pass(pause as f64);
        if score < 1.0 || self.habit.visit(pause as f64) {
            self.learn(pause);
        }
        (score >= 1.0).then_some((last, score))
    }

    /// Takes the time of a row that is known to be healthy, however long the pause before it was.
    pub(crate) fn teach(&mut self, time: i64) {
        if let Some(last) = self.last.replace(time) {
            self.learn(time.saturating_sub(last).max(0));
        }
    }

    fn learn(&mut self, pause: i64) {
        self.count = self.count.saturating_add(1);
        self.mean += (pause as f64 - self.mean) / f64::from(self.count.min(MEMORY));
        self.longest = self.longest.max(pause as f64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_silence_does_not_hide_the_next() {
        let mut silence = Silence::default();
        let found: Vec<i64> = (0..500)
            .map(|at| at * 10 + if at > 300 { 700 } else { 0 } + if at > 400 { 700 } else { 0 })
            .filter_map(|time| silence.push(time).map(|(last, _)| last))
            .collect();
        assert_eq!(found, [3000, 4700]);
        assert!(silence.score(100) < 1.0 && silence.score(710) > 1.0);
    }

    #[test]
    fn nights_off_are_a_habit_from_the_fourth_on() {
        let mut silence = Silence::default();
        let working_minutes = (0..10 * 1440).filter(|minute| minute % 1440 < 540);
        let found = working_minutes.filter_map(|minute| silence.push(minute * 60_000_000_000));
        assert_eq!(found.count(), 3);
    }
}
