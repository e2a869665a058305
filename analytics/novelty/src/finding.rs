//! Findings, and how the scores of rows open and close them.

use serde::{Deserialize, Serialize};

/// Normal rows that close a finding.
pub const CLOSE_AFTER_ROWS: u32 = 10;

/// Scores above the first value are compressed, and approach the second.
const SCORE_RANGE: (f64, f64) = (10.0, 100.0);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Kind {
    /// Values of a field that are unlike all before them.
    Event,
    /// The levels of the fields, or the relations between them, are those of no known mode.
    State,
    /// A value that no longer moves.
    Stuck,
    /// No row for much longer than ever.
    Silent,
}

impl Kind {
    /// The word for it in incidents and anomalies.
    pub fn name(self) -> &'static str {
        match self {
            Self::Event => "event",
            Self::State => "state",
            Self::Stuck => "stuck",
            Self::Silent => "silent",
        }
    }
}

/// An anomaly, from its first row to its last.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    pub kind: Kind,
    /// Time of the first row, as it was given.
    pub start: i64,
    /// Time of the last one.
    pub end: i64,
    /// Time of the highest score.
    pub peak: i64,
    /// The highest score, from 1 (the threshold) to 100.
    pub score: f64,
    /// Indices of the contributing fields, the highest score first.
    pub fields: Vec<usize>,
    /// For an event: its nearest earlier neighbour.
    pub like: Option<Likeness>,
}

/// The last 24 values of a field, and their nearest earlier neighbour.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Likeness {
    /// Time of the neighbour's last value, as it was given.
    pub time: i64,
    /// The neighbour's values, oldest first.
    pub then: Vec<f64>,
    /// The last values, oldest first.
    pub now: Vec<f64>,
}

/// Compresses a score into the range that findings report. The order of scores is kept.
pub fn compress(score: f64) -> f64 {
    let (knee, top) = SCORE_RANGE;
    if score <= knee {
        return score;
    }
    // The logarithm keeps scores apart that differ by orders of magnitude.
    top - (top - knee) / (1.0 + knee * (score / knee).ln() / (top - knee))
}

/// One view's result for a row.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Observation {
    /// The start of the finding, if one opens now.
    pub start: i64,
    pub score: f64,
    /// Whether it may open a finding. Any score from 1 on extends one.
    pub begins: bool,
    pub like: Option<Likeness>,
}

impl Observation {
    pub fn of(start: i64, score: f64) -> Self {
        Self { start, score: compress(score), begins: score >= 1.0, like: None }
    }
}

/// The open finding of one view, if there is one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Tracker {
    open: Option<Finding>,
    /// Its normal rows in a row.
    calm: u32,
    /// It has begun with the last row.
    is_new: bool,
}

impl Tracker {
    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    /// The finding that opened with the last row.
    pub fn begun(&self) -> Option<&Finding> {
        self.open.as_ref().filter(|_| self.is_new)
    }

    pub fn close(&mut self) -> Option<Finding> {
        self.open.take()
    }

    /// Takes a row that neither extends the open finding nor counts towards its close.
    pub fn keep_open(&mut self) {
        self.is_new = false;
        self.calm = 0;
    }

    /// Opens or extends a finding, or returns it after enough normal rows.
    pub fn follow(
        &mut self,
        kind: Kind,
        time: i64,
        now: &mut Observation,
        fields: impl FnOnce() -> Vec<usize>,
    ) -> Option<Finding> {
        let (start, score) = (now.start, now.score);
        self.is_new = self.open.is_none();
        let Some(open) = &mut self.open else {
            if now.begins {
                let (fields, like) = (fields(), now.like.take());
                self.open =
                    Some(Finding { kind, start, end: time, peak: time, score, fields, like });
                self.calm = 0;
            }
            return None;
        };
        if score < 1.0 {
            self.calm += 1;
            return if self.calm < CLOSE_AFTER_ROWS { None } else { self.close() };
        }
        (open.end, self.calm) = (time, 0);
        if score > open.score {
            (open.score, open.peak) = (score, time);
            (open.fields, open.like) = (fields(), now.like.take());
        }
        None
    }
}
