//! What a field did in an incident, against what was expected of it.

use serde::{Deserialize, Serialize};

/// More expected values than a chart can show are thinned out.
const MAX_POINTS: usize = 512;

/// What a sentence is about. A later one tells a person more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Insight {
    #[default]
    Jump,
    Relation,
    Tone,
}

/// Only its text is saved.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Explanation {
    /// It is empty if there is nothing to say.
    pub text: String,
    /// The kind and the score of the row that the text is about.
    #[serde(skip)]
    rank: (Insight, f64),
    /// The expected values with their times, at one row in 2 to the power of `thinnings`.
    #[serde(skip)]
    pub expected: Vec<(i64, f64)>,
    #[serde(skip)]
    thinnings: u32,
    #[serde(skip)]
    rows: u64,
}

impl Explanation {
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Takes a sentence if it says more than the present one, or is about a worse row.
    pub fn offer(&mut self, insight: Insight, score: f64, sentence: impl FnOnce() -> String) {
        if (insight, score) > self.rank {
            self.rank = (insight, score);
            self.text = sentence();
        }
    }

    pub fn expect(&mut self, time: i64, value: f64) {
        if self.rows.is_multiple_of(1 << self.thinnings) {
            self.expected.push((time, value));
            self.thin_out();
        }
        self.rows += 1;
    }

    /// Adds a later anomaly of the same field, or a later state of the same anomaly.
    pub fn merge(&mut self, later: &Self) {
        self.offer(later.rank.0, later.rank.1, || later.text.clone());
        if let Some((start, _)) = later.expected.first() {
            self.expected.retain(|(time, _)| time < start);
            self.thin_out();
            self.expected.extend(&later.expected);
        }
    }

    /// Frees all but what is saved.
    pub fn keep_text(&mut self) {
        *self = Self { text: std::mem::take(&mut self.text), ..Self::default() };
    }

    fn thin_out(&mut self) {
        if self.expected.len() > MAX_POINTS {
            self.expected = self.expected.iter().copied().step_by(2).collect();
            self.thinnings += 1;
        }
    }
}
