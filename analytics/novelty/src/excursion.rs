//! A stay of a series outside its known states, and whether it looks like a fault.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

/// An excursion whose mean score is below this is doubtful.
pub const PLAIN_SCORE: f64 = 2.0;

/// A state is only drift if its mean score is below this, and it has never jumped.
const MAX_DRIFT_SCORE: f64 = 4.0;
/// A score has jumped if it is at least this, and the second number times any of some rows ago.
const JUMP_SCORE: f64 = 1.5;
const JUMP_FACTOR: f64 = 2.0;
pub const BEFORE_JUMP_ROWS: std::ops::Range<usize> = 30..60;

/// A stay outside the known states, or several at the same place.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Excursion {
    /// The fields' means over its rows in alarm. Those at the highest score will not do: the
    /// covariance view may peak when the fields are back.
    pub means: Vec<f64>,
    /// The means a little before it began.
    pub before: Vec<f64>,
    alarm_rows: u32,
    pub rows: u32,
    pub visits: u32,
    /// Over the rows in alarm, the sum of their scores, and that of their fields that had moved.
    score_sum: f64,
    moved_sum: f64,
    /// A trained model has been calm all the time.
    pub is_vouched_for: bool,
    pub is_accepted: bool,
    pub has_jumped: bool,
}

impl Excursion {
    pub fn new(before: Vec<f64>) -> Self {
        Self {
            before,
            means: Vec::new(),
            alarm_rows: 0,
            rows: 0,
            visits: 1,
            score_sum: 0.0,
            moved_sum: 0.0,
            is_vouched_for: true,
            is_accepted: false,
            has_jumped: false,
        }
    }

    /// Whether the fields have only drifted, as those of any machine do, or a model vouches for them.
    pub fn is_harmless(&self) -> bool {
        let is_low = self.score_sum < MAX_DRIFT_SCORE * f64::from(self.alarm_rows);
        self.is_vouched_for || (is_low && !self.has_jumped)
    }

    pub fn is_doubtful(&self) -> bool {
        self.is_harmless() || self.score_sum < PLAIN_SCORE * f64::from(self.alarm_rows)
    }

    /// How many fields had moved, on average over the rows in alarm.
    pub fn moved_fields(&self) -> f64 {
        self.moved_sum / f64::from(self.alarm_rows)
    }

    /// Takes a row in alarm: its score, the fields' means, and how many of those have moved.
    pub fn add_alarm(&mut self, score: f64, means: Vec<f64>, moved_fields: usize) {
        self.score_sum += score;
        self.moved_sum += moved_fields as f64;
        self.means.resize(means.len(), f64::NAN);
        self.alarm_rows = self.alarm_rows.saturating_add(1);
        let share = f64::from(self.alarm_rows).recip();
        for (mean, new) in self.means.iter_mut().zip(means) {
            *mean = if mean.is_finite() { *mean + share * (new - *mean) } else { new };
        }
    }
}

/// Whether the first of these scores is far above those some rows before it.
pub fn has_jumped(recent_scores: &VecDeque<f64>) -> bool {
    let before = recent_scores.iter().skip(BEFORE_JUMP_ROWS.start).copied().fold(0.0, f64::max);
    recent_scores.front().is_some_and(|score| *score >= JUMP_SCORE.max(JUMP_FACTOR * before))
}
