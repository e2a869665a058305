//! Runs all detectors on the fields of a table, and turns their scores into findings.

use std::collections::VecDeque;

use crate::field::{Field, FieldOptions};
use crate::quota::Quota;
use crate::silence::Silence;
use crate::state::{self, State};
use crate::stuck::Stuck;

/// The number of fields from which their joint state is scored.
const MIN_STATE_FIELDS: usize = 3;

/// Normal rows that close a finding.
const CLOSE_AFTER_ROWS: u32 = 10;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Values of a field that are unlike all before them.
    Event,
    /// All fields together have shifted from their baseline.
    State,
    /// A value that no longer moves.
    Stuck,
    /// No row for much longer than ever.
    Silent,
}

/// An anomaly, from its first row to its last.
#[derive(Clone, Debug, PartialEq)]
pub struct Finding {
    pub kind: Kind,
    /// Time of the first row, as it was given.
    pub start: i64,
    /// Time of the last one.
    pub end: i64,
    /// Time of the highest score.
    pub peak: i64,
    /// The highest score; the threshold is 1.
    pub score: f64,
    /// Indices of the contributing fields, the highest score first.
    pub fields: Vec<usize>,
    /// For an event: its nearest earlier neighbour.
    pub like: Option<Likeness>,
}

/// The last 24 values of a field, and their nearest earlier neighbour.
#[derive(Clone, Debug, PartialEq)]
pub struct Likeness {
    /// Time of the neighbour's last value, as it was given.
    pub time: i64,
    /// The neighbour's values, oldest first.
    pub then: Vec<f64>,
    /// The last values, oldest first.
    pub now: Vec<f64>,
}

/// A finding that is still open.
#[derive(Clone, Debug)]
struct OpenFinding {
    finding: Finding,
    calm: u32,
    /// It has begun with the last row.
    is_new: bool,
}

/// Watches several fields that come in rows.
///
/// ```
/// use tidewire_novelty::{FieldOptions, Kind, Watch};
///
/// let mut watch = Watch::new(2, FieldOptions::default());
/// let mut found = Vec::new();
/// for at in 0..2000 {
///     let broken = if (900..910).contains(&at) { 50.0 } else { 0.0 };
///     found.extend(watch.push(at, &[f64::from(at as i32 % 24), f64::from(at as i32 % 10) + broken]));
/// }
/// found.extend(watch.end());
/// assert_eq!((found.len(), found[0].kind, found[0].start), (1, Kind::Event, 900));
/// assert_eq!(found[0].fields, [1]);
/// ```
#[derive(Clone, Debug)]
pub struct Watch {
    fields: Vec<FieldDetectors>,
    state: Option<State>,
    away: Option<OpenFinding>,
    /// The adaptive threshold of the joint state.
    quota: Option<Quota>,
    /// The threshold of the joint state. An open finding keeps the one that it began with.
    limit: f64,
    silence: Silence,
    memory: usize,
    /// Scratch space for the scores of a batch, by field.
    field_scores: Vec<FieldScore>,
}

#[derive(Clone, Debug)]
struct FieldDetectors {
    field: Field,
    quota: Option<Quota>,
    /// Times of the values in the history, newest first.
    times: VecDeque<i64>,
    event: Option<OpenFinding>,
    stuck: Stuck,
    /// When the value last changed.
    since: i64,
    still: Option<OpenFinding>,
}

#[derive(Clone, Debug)]
struct FieldScore {
    score: f64,
    is_event: bool,
    like: Option<Likeness>,
    /// The score of [`Stuck`].
    stuck: f64,
    since: i64,
}

impl FieldDetectors {
    fn score_value(&mut self, time: i64, value: f64, memory: usize) -> FieldScore {
        let scored = self.field.push(value);
        let score = scored.score / self.field.threshold();
        if value.is_finite() {
            self.times.truncate(memory);
            self.times.push_front(time);
            if let Some(quota) = &mut self.quota {
                quota.push(time, scored.score);
                self.field.set_threshold(quota.limit());
            }
        }
        let stands_out = scored.is_event || score >= 1.0;
        let like = scored.like.filter(|_| stands_out).and_then(|ago| {
            let (then, now) = (self.field.stretch(ago), self.field.stretch(0));
            Some(Likeness { time: *self.times.get(ago)?, then, now })
        });
        let stuck = self.stuck.push(value);
        if self.stuck.is_new() {
            self.since = time;
        }
        FieldScore { score, is_event: scored.is_event, like, stuck, since: self.since }
    }
}

impl Watch {
    /// Creates detectors for rows of this many fields.
    pub fn new(fields: usize, options: FieldOptions) -> Self {
        let (field, stuck) = (Field::new(options), Stuck::default());
        let (quota, times) = (None, VecDeque::new());
        let one = FieldDetectors { field, quota, times, event: None, stuck, since: 0, still: None };
        Self {
            fields: vec![one; fields],
            state: (fields >= MIN_STATE_FIELDS).then(State::default),
            away: None,
            quota: None,
            limit: 1.0,
            silence: Silence::default(),
            memory: options.memory + 24,
            field_scores: Vec::new(),
        }
    }

    /// Adapts the thresholds to about `per_day` false alarms a day, over all fields together.
    #[must_use]
    pub fn with_alarms(mut self, per_day: f64) -> Self {
        let kinds = self.fields.len() + usize::from(self.state.is_some());
        let own = per_day / kinds.max(1) as f64;
        self.quota = self.state.is_some().then(|| Quota::of_what_lasts(own, 1.0));
        for one in &mut self.fields {
            one.quota = Some(Quota::new(own, one.field.threshold()));
        }
        self
    }

    /// Scores the next row, and returns the findings that ended before it. Missing values are NaN.
    pub fn push(&mut self, time: i64, row: &[f64]) -> Vec<Finding> {
        let mut all = Vec::new();
        self.push_all(&[(time, row)], |_, ended, _| all = ended);
        all
    }

    /// Scores several rows, with the same result as [`push`](Self::push) on each. With many fields
    /// this is faster, since a field's history stays in the cache for all rows.
    ///
    /// Calls `each` after each row with its index, the findings that ended before it, and this
    /// watch, to read those that have [begun](Self::begun).
    pub fn push_all<Row: AsRef<[f64]>>(
        &mut self,
        rows: &[(i64, Row)],
        mut each: impl FnMut(usize, Vec<Finding>, &Self),
    ) {
        let mut field_scores = std::mem::take(&mut self.field_scores);
        field_scores.clear();
        for (at, one) in self.fields.iter_mut().enumerate() {
            let values = rows.iter().map(|(time, row)| (*time, row.as_ref().get(at).copied()));
            field_scores.extend(values.map(|(time, value)| {
                one.score_value(time, value.unwrap_or(f64::NAN), self.memory)
            }));
        }
        for (at, (time, row)) in rows.iter().enumerate() {
            let own = field_scores.iter_mut().skip(at).step_by(rows.len());
            let ended = self.take(*time, row.as_ref(), own);
            each(at, ended, self);
        }
        self.field_scores = field_scores;
    }

    /// Takes a row whose fields have been scored.
    fn take<'a>(
        &mut self,
        time: i64,
        row: &[f64],
        field_scores: impl Iterator<Item = &'a mut FieldScore>,
    ) -> Vec<Finding> {
        let mut ended = Vec::new();
        if let Some((start, score)) = self.silence.push(time) {
            let (kind, fields) = (Kind::Silent, (0..self.fields.len()).collect());
            ended.push(Finding { kind, start, end: time, peak: time, score, fields, like: None });
        }
        for (at, (one, score_value)) in self.fields.iter_mut().zip(field_scores).enumerate() {
            let FieldScore { score, is_event, ref mut like, stuck, since } = *score_value;
            let now = Observation { start: time, time, score, begins: is_event, like: like.take() };
            ended.extend(now.follow(&mut one.event, Kind::Event, || vec![at]));
            let now =
                Observation { start: since, time, score: stuck, begins: stuck >= 1.0, like: None };
            ended.extend(now.follow(&mut one.still, Kind::Stuck, || vec![at]));
        }
        if let Some(state) = &mut self.state {
            let (score, is_away) = state.push(row);
            let mut score = score / state::THRESHOLD;
            if let Some(quota) = &mut self.quota {
                if self.away.is_none() {
                    // The adaptive threshold is never below the fixed one.
                    self.limit = quota.limit().max(1.0);
                }
                quota.push(time, score);
                score /= self.limit;
            }
            let is_away = is_away && score >= 1.0;
            let now = Observation { start: time, time, score, begins: is_away, like: None };
            ended.extend(
                now.follow(&mut self.away, Kind::State, || contributing_fields(state.deviations())),
            );
        }
        ended
    }

    /// Scores a pause without rows, in ns: 1 or more is a silence.
    pub fn silence(&self, pause: i64) -> f64 {
        self.silence.score(pause)
    }

    /// Records that the source has left cleanly: the following pause is not a silence.
    pub fn leave(&mut self) {
        self.silence.leave();
    }

    /// The findings that opened with the last row.
    pub fn begun(&self) -> impl Iterator<Item = &Finding> {
        let fields = self.fields.iter().flat_map(|one| [&one.event, &one.still]);
        let open = fields.chain([&self.away]).flatten();
        open.filter(|open| open.is_new).map(|open| &open.finding)
    }

    /// Whether a finding is open.
    pub fn is_busy(&self) -> bool {
        self.away.is_some()
            || self.fields.iter().any(|one| one.event.is_some() || one.still.is_some())
    }

    /// Closes and returns the open findings.
    pub fn end(&mut self) -> Vec<Finding> {
        let fields = self.fields.iter_mut().flat_map(|one| [&mut one.event, &mut one.still]);
        let open = fields.chain([&mut self.away]).filter_map(Option::take);
        open.map(|open| open.finding).collect()
    }
}

/// The fields that are at least half as far away as the first one.
fn contributing_fields(deviations: &[f64]) -> Vec<usize> {
    let mut fields: Vec<usize> = (0..deviations.len()).collect();
    fields.sort_by(|one, other| deviations[*other].total_cmp(&deviations[*one]));
    let least = fields.first().map_or(0.0, |first| deviations[*first] / 2.0);
    fields.retain(|at| deviations[*at] >= least);
    fields
}

/// One detector's result for a row.
struct Observation {
    /// The start of the finding, if one opens now.
    start: i64,
    time: i64,
    score: f64,
    begins: bool,
    like: Option<Likeness>,
}

impl Observation {
    /// Opens or extends a finding, or returns it after enough normal rows.
    fn follow(
        self,
        open: &mut Option<OpenFinding>,
        kind: Kind,
        fields: impl FnOnce() -> Vec<usize>,
    ) -> Option<Finding> {
        let Self { start, time, score, begins, like } = self;
        let Some(own) = open else {
            if begins {
                let fields = fields();
                let finding = Finding { kind, start, end: time, peak: time, score, fields, like };
                *open = Some(OpenFinding { finding, calm: 0, is_new: true });
            }
            return None;
        };
        own.is_new = false;
        if score < 1.0 {
            own.calm += 1;
            return if own.calm < CLOSE_AFTER_ROWS {
                None
            } else {
                open.take().map(|open| open.finding)
            };
        }
        (own.finding.end, own.calm) = (time, 0);
        if score > own.finding.score {
            (own.finding.score, own.finding.peak) = (score, time);
            (own.finding.fields, own.finding.like) = (fields(), like);
        }
        None
    }
}
