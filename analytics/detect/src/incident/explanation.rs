//! What a field did in an incident, against what was expected of it.
//!
//! An explanation has one sentence for a person, and the values that a model expected, for a chart.
//! Many rows offer a sentence, and the most telling one is kept.

use serde::{Deserialize, Serialize};

/// More expected values than a chart can show are thinned out.
const MAX_POINTS: usize = 512;

/// What a sentence is about. A later variant tells a person more.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Insight {
    /// The value does not follow from the row before.
    #[default]
    Jump,
    /// The value does not fit the other fields.
    Relation,
    /// The signal has new power at some frequency.
    Tone,
}

/// How much a sentence tells. The insight decides, and then the score of its row.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd)]
struct SentenceRank {
    insight: Insight,
    score: f64,
}

/// The explanation of one field. Only its text is saved.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Explanation {
    /// The sentence is empty if there is nothing to say.
    pub text: String,
    #[serde(skip)]
    rank: SentenceRank,
    /// The expected values with their times, at one row in 2 to the power of `thinnings`.
    #[serde(skip)]
    pub expected: Vec<(i64, f64)>,
    #[serde(skip)]
    thinnings: u32,
    /// The number of expected values so far, whether they were kept or not.
    #[serde(skip)]
    rows: u64,
}

impl Explanation {
    pub fn is_empty(&self) -> bool {
        self.text.is_empty()
    }

    /// Takes a sentence if it says more than the present one, or is about a worse row.
    pub fn offer(&mut self, insight: Insight, score: f64, sentence: impl FnOnce() -> String) {
        let rank = SentenceRank { insight, score };
        if rank > self.rank {
            self.rank = rank;
            self.text = sentence();
        }
    }

    pub fn add_expected(&mut self, time: i64, value: f64) {
        if self.rows.is_multiple_of(1 << self.thinnings) {
            self.expected.push((time, value));
            self.thin_out();
        }
        self.rows += 1;
    }

    /// Adds a later anomaly of the same field, or a later state of the same anomaly.
    pub fn merge(&mut self, later: &Self) {
        self.offer(later.rank.insight, later.rank.score, || later.text.clone());
        if let Some((start, _)) = later.expected.first() {
            // A later state of the same anomaly repeats the values of the earlier one.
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
