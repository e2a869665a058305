//! Detects a series that has stopped.

use serde::{Deserialize, Serialize};

/// Rows needed to know the usual interval.
const MIN_ROWS: u32 = 30;

/// Intervals that the mean averages over.
const MEMORY: u32 = 1000;

/// A pause is a silence if it exceeds the mean and the longest earlier interval by these factors.
const MEAN_FACTOR: f64 = 30.0;
const MAX_GAP_FACTOR: f64 = 5.0;

/// Detects a pause between rows that is much longer than any before.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Silence {
    /// The time of the last row, or `None` if no next row is expected.
    last: Option<i64>,
    /// The number of intervals so far, and their mean and maximum in ns.
    count: u32,
    mean: f64,
    longest: f64,
}

impl Silence {
    /// Scores a pause in ns: 1 or more is a silence.
    pub fn score(&self, pause: i64) -> f64 {
        let limit = (MEAN_FACTOR * self.mean).max(MAX_GAP_FACTOR * self.longest);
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

        // A silence is learned too, so a second one of the same length is not reported.
        self.count = self.count.saturating_add(1);
        self.mean += (pause as f64 - self.mean) / f64::from(self.count.min(MEMORY));
        self.longest = self.longest.max(pause as f64);
        (score >= 1.0).then_some((last, score))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_is_a_silence_once_it_is_longer_than_any() {
        let mut silence = Silence::default();
        let found: Vec<i64> = (0..500)
            .map(|at| at * 10 + if at > 300 { 700 } else { 0 } + if at > 400 { 700 } else { 0 })
            .filter_map(|time| silence.push(time).map(|(last, _)| last))
            .collect();
        // The second one is like the first.
        assert_eq!(found, [3000]);
        assert!(silence.score(710) < 1.0 && silence.score(10_000) > 1.0);
    }
}
