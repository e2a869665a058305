//! Findings, and how the scores of rows open and close them.
//!
//! Each part of the detector gives an [`Observation`] for every row, with a score whose threshold
//! is 1. A [`FindingTracker`] joins the rows above the threshold into one [`Finding`].

use serde::{Deserialize, Serialize};

use crate::tick::Beat;

/// Normal ticks that close a finding.
pub const CLOSE_AFTER_ROWS: u32 = 10;

/// A score below this is so weak that it may dip under the threshold while its fault goes on.
const WEAK_SCORE: f64 = 1.5;
/// A patient tracker waits for half as many normal ticks as its finding has had weak ones, up to
/// this many.
const MAX_CLOSE_AFTER_ROWS: u32 = 150;

/// The highest score that neither opens nor extends a finding.
pub const JUST_BELOW_THRESHOLD: f64 = 1.0f64.next_down();

/// Scores above the knee are compressed, and approach the maximum.
const SCORE_KNEE: f64 = 10.0;
const MAX_SCORE: f64 = 100.0;

/// What a finding is about.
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
    /// The nearest earlier neighbour, if this is an event.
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
    if score <= SCORE_KNEE {
        return score;
    }
    // The logarithm keeps scores apart that differ by orders of magnitude.
    let headroom = MAX_SCORE - SCORE_KNEE;
    MAX_SCORE - headroom / (1.0 + SCORE_KNEE * (score / SCORE_KNEE).ln() / headroom)
}

/// What one part of the detector says of one row.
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

/// The open finding of one part of the detector, if there is one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct FindingTracker {
    open: Option<Finding>,
    /// The normal ticks since the finding was last extended.
    calm_rows: u32,
    /// No finding was open before the last row.
    is_new: bool,
    /// The ticks with a weak score in the open finding. Only a patient tracker counts them.
    weak_ticks: Option<u32>,
}

impl FindingTracker {
    /// A tracker that keeps a weak fault in one piece.
    pub fn patient() -> Self {
        Self { weak_ticks: Some(0), ..Self::default() }
    }

    pub fn is_open(&self) -> bool {
        self.open.is_some()
    }

    pub fn open(&self) -> Option<&Finding> {
        self.open.as_ref()
    }

    /// The finding that opened with the last row.
    pub fn begun(&self) -> Option<&Finding> {
        if self.is_new { self.open.as_ref() } else { None }
    }

    pub fn close(&mut self) -> Option<Finding> {
        self.weak_ticks = self.weak_ticks.and(Some(0));
        self.open.take()
    }

    /// Takes a row that neither extends the open finding nor counts towards its close.
    pub fn keep_open(&mut self) {
        self.is_new = false;
        self.calm_rows = 0;
    }

    /// Takes a normal row that must not close the open finding yet.
    pub fn wait(&mut self, beat: Beat) {
        self.is_new = false;
        self.calm_rows += u32::from(beat.is_tick);
    }

    /// Opens or extends a finding, or returns it after enough normal ticks.
    ///
    /// A finding has the fields and the likeness of its highest score. Only at such a row is
    /// `fields` called, and the likeness taken out of the observation.
    pub fn follow(
        &mut self,
        kind: Kind,
        beat: Beat,
        observation: &mut Observation,
        fields: impl FnOnce() -> Vec<usize>,
    ) -> Option<Finding> {
        let time = beat.time;
        let score = observation.score;
        self.is_new = self.open.is_none();
        let Some(open) = &mut self.open else {
            if observation.begins {
                self.open = Some(Finding {
                    kind,
                    start: observation.start,
                    end: time,
                    peak: time,
                    score,
                    fields: fields(),
                    like: observation.like.take(),
                });
                self.calm_rows = 0;
            }
            return None;
        };

        if score < 1.0 {
            self.calm_rows += u32::from(beat.is_tick);
            let patience = self.weak_ticks.unwrap_or(0) / 2;
            let needed = patience.clamp(CLOSE_AFTER_ROWS, MAX_CLOSE_AFTER_ROWS);
            return if self.calm_rows < needed { None } else { self.close() };
        }

        self.calm_rows = 0;
        open.end = time;
        if let Some(weak_ticks) = &mut self.weak_ticks {
            *weak_ticks = weak_ticks.saturating_add(u32::from(beat.is_tick && score < WEAK_SCORE));
        }
        if score > open.score {
            open.score = score;
            open.peak = time;
            open.fields = fields();
            open.like = observation.like.take();
        }
        None
    }
}
