//! The detector for one series: scores its rows, and turns the scores into findings.
//!
//! Each field has a [`Channel`], which looks for unusual values (*events*), stuck values and new
//! *tones* in its spectrum. [`Joint`] looks at all fields together for an unknown *state*, and
//! [`Silence`] at the pauses between rows. A trained model may add scores of its own. All scores
//! have the threshold 1, and a [`FindingTracker`] joins the rows above it into a finding.

use serde::{Deserialize, Serialize};

use crate::DEFAULT_SENSITIVITY;
use crate::channel::{Channel, ScoredValue};
use crate::experience::Tolerance;
use crate::field::FieldOptions;
use crate::finding::{Finding, FindingTracker, JUST_BELOW_THRESHOLD, Kind, Observation, compress};
use crate::joint::Joint;
use crate::silence::Silence;
use crate::spectrum::{KnownBands, Tone};

/// Many fields share a history of this many values, which bounds the cost per row.
const SHARED_MEMORY: usize = 200_000;
/// However many fields there are, each may keep this many values.
const MIN_FIELD_MEMORY: usize = 2000;

/// How a threshold grows as fewer false alarms are allowed.
struct StrictnessCurve {
    /// The exponent on the ratio of the default false alarms to the allowed ones.
    exponent: f64,
    min_factor: f64,
}

impl StrictnessCurve {
    const DISTANCES: Self = Self { exponent: 0.1, min_factor: 0.7 };
    /// Durations have a longer tail than distances.
    const DURATIONS: Self = Self { exponent: 0.3, min_factor: 0.3 };

    fn factor(&self, per_day: f64) -> f64 {
        (DEFAULT_SENSITIVITY / per_day.max(1e-9)).powf(self.exponent).max(self.min_factor)
    }
}

/// The joint views average many rows, so they stay in alarm for up to so many after a fault has
/// ended.
const JOINT_LAG_ROWS: u32 = 40;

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
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Watch {
    channels: Vec<Channel>,
    joint: Joint,
    silence: Silence,
    /// Scales the time after which a value is stuck or a series silent.
    patience: f64,
    /// Scales the thresholds of distances.
    strictness: f64,
    /// A factor on the threshold of events, for a machine whose healthy rows reach it.
    event_tolerance: f64,
    /// What a field that is added later begins with.
    options: FieldOptions,
    per_day: Option<f64>,
    /// The open findings: for each field an event and a stuck value, and one state.
    events: Vec<FindingTracker>,
    stuck: Vec<FindingTracker>,
    state: FindingTracker,
    /// The state that new tones and a trained model show. Unlike the others, these can say what is
    /// wrong.
    explained: FindingTracker,
    /// The rows since the last one in which a trained model was in alarm, if there was one.
    rows_since_model_alarm: Option<u32>,
    /// The score and the tone of each field at the last row.
    scores: Vec<f64>,
    tones: Vec<Option<Tone>>,
}

impl Watch {
    /// Creates detectors for rows of this many fields.
    pub fn new(fields: usize, options: FieldOptions) -> Self {
        let share = (SHARED_MEMORY / fields.max(1)).max(MIN_FIELD_MEMORY);
        let options = FieldOptions { memory: options.memory.min(share), ..options };
        Self {
            channels: vec![Channel::new(options); fields],
            joint: Joint::new(fields),
            silence: Silence::default(),
            patience: 1.0,
            strictness: 1.0,
            event_tolerance: 1.0,
            options,
            per_day: None,
            events: vec![FindingTracker::default(); fields],
            stuck: vec![FindingTracker::default(); fields],
            state: FindingTracker::default(),
            explained: FindingTracker::default(),
            rows_since_model_alarm: None,
            scores: vec![0.0; fields],
            tones: vec![None; fields],
        }
    }

    /// Adapts the thresholds of all kinds to about `per_day` false alarms a day, over all fields
    /// together.
    #[must_use]
    pub fn with_alarms(mut self, per_day: f64) -> Self {
        self.per_day = Some(per_day);
        self.strictness = StrictnessCurve::DISTANCES.factor(per_day);
        self.patience = StrictnessCurve::DURATIONS.factor(per_day);

        // Each field gets an equal share. With several fields, the joint views count as one more.
        let fields = self.channels.len();
        let shares = if fields > 1 { fields + 1 } else { 1 };
        let share_per_day = per_day / shares as f64;
        for channel in &mut self.channels {
            channel.set_alarms(share_per_day);
        }
        self.joint.set_alarms(share_per_day, self.strictness);
        self
    }

    /// The factor on the thresholds of distances that the allowed false alarms give.
    pub fn strictness(&self) -> f64 {
        self.strictness
    }

    /// Adds fields at the end, until there are so many.
    pub fn widen(&mut self, fields: usize) {
        for _ in self.channels.len()..fields {
            let mut channel = Channel::new(self.options);
            if let Some(per_day) = self.per_day {
                channel.set_alarms(per_day / (fields + 1) as f64);
            }
            self.channels.push(channel);
            self.joint.add_field();
            self.events.push(FindingTracker::default());
            self.stuck.push(FindingTracker::default());
            self.scores.push(0.0);
            self.tones.push(None);
        }
    }

    /// Learns rows that are known to be healthy, and reports nothing of them.
    pub fn teach<Row: AsRef<[f64]>>(&mut self, rows: &[(i64, Row)]) {
        self.joint.begin_lesson();
        self.push_all(rows, |_, _, _| {});
        self.joint.end_lesson();
        self.end();
    }

    /// Learns only how long values rest and rows pause, from healthy rows whose levels may be
    /// outdated.
    pub fn teach_pauses<Row: AsRef<[f64]>>(&mut self, rows: &[(i64, Row)]) {
        for (time, _) in rows {
            self.silence.push_with(*time, self.patience);
        }
        for (field, channel) in self.channels.iter_mut().enumerate() {
            channel
                .teach_rests(rows.iter().filter_map(|(_, row)| row.as_ref().get(field).copied()));
        }
    }

    /// Raises the thresholds by the factors that training has found. It never lowers them.
    pub fn tolerate(&mut self, tolerance: Tolerance) {
        self.event_tolerance = tolerance.events.max(1.0);
        self.joint.tolerate(tolerance.states.max(1.0));
    }

    /// Sets whether a trained model knows relations that are not linear. Slightly broken relations
    /// are then left to that model.
    #[doc(hidden)]
    pub fn expect_curves(&mut self, expects_curves: bool) {
        self.joint.expect_curves(expects_curves);
    }

    /// Takes the full circle of each field that is a direction. The steps of those are watched in
    /// place of their values.
    #[doc(hidden)]
    pub fn expect_directions(&mut self, turns: &[Option<f64>]) {
        for (field, (channel, turn)) in self.channels.iter_mut().zip(turns).enumerate() {
            if channel.set_turn(*turn) {
                self.joint.forget(field);
            }
        }
    }

    /// Sets for each field whether a trained model predicts it from the others.
    #[doc(hidden)]
    pub fn expect_predictions(&mut self, is_predicted: &[bool]) {
        for (channel, is_predicted) in self.channels.iter_mut().zip(is_predicted) {
            channel.set_predicted(*is_predicted);
        }
    }

    /// Compares the spectrum of a field with these bands from now on.
    pub fn set_bands(&mut self, field: usize, known: KnownBands) {
        if let Some(channel) = self.channels.get_mut(field) {
            channel.set_bands(known);
        }
    }

    /// Scores the next row, and returns the findings that ended before it. Missing values are NaN.
    pub fn push(&mut self, time: i64, row: &[f64]) -> Vec<Finding> {
        let mut findings = Vec::new();
        self.push_all(&[(time, row)], |_, ended, _| findings = ended);
        findings
    }

    /// Scores several rows, with the same result as [`push`](Self::push) on each. With many fields
    /// this is faster, since a field's history stays in the cache for all rows.
    ///
    /// Calls `each` after each row with its index, the findings that ended before it, and this
    /// watch, to read those that have [begun](Self::begun).
    pub fn push_all<Row: AsRef<[f64]>>(
        &mut self,
        rows: &[(i64, Row)],
        each: impl FnMut(usize, Vec<Finding>, &Self),
    ) {
        self.push_all_beside(rows, &|_, _| 0.0, each);
    }

    /// Works like [`Self::push_all`] beside a trained model. `model` gives its score for the
    /// indexes of a row and a field.
    pub fn push_all_beside<Row: AsRef<[f64]>>(
        &mut self,
        rows: &[(i64, Row)],
        model: &dyn Fn(usize, usize) -> f64,
        mut each: impl FnMut(usize, Vec<Finding>, &Self),
    ) {
        // The results are stored field by field, so those of one row are `rows.len()` apart.
        let mut scored = Vec::with_capacity(self.channels.len() * rows.len());
        for (field, channel) in self.channels.iter_mut().enumerate() {
            scored.extend(rows.iter().map(|(time, row)| {
                let value = row.as_ref().get(field).copied().unwrap_or(f64::NAN);
                channel.push(*time, value, self.patience, self.strictness)
            }));
        }

        for (row, (time, _)) in rows.iter().enumerate() {
            let is_model_in_alarm = (0..self.scores.len()).any(|field| model(row, field) >= 1.0);
            self.rows_since_model_alarm = if is_model_in_alarm {
                Some(0)
            } else {
                self.rows_since_model_alarm.map(|rows| rows.saturating_add(1))
            };

            let mut ended = self.follow_row(*time, scored.iter_mut().skip(row).step_by(rows.len()));
            ended.extend(self.follow_explained(*time, &|field| model(row, field)));
            each(row, ended, self);
        }
    }

    /// Takes a row whose fields have been scored alone, and returns the findings that have ended.
    fn follow_row<'a>(
        &mut self,
        time: i64,
        row: impl Iterator<Item = &'a mut ScoredValue>,
    ) -> Vec<Finding> {
        let silence = self.ended_silence(time);
        let silence_score = silence.as_ref().map_or(0.0, |finding| finding.score);
        let mut ended = Vec::from_iter(silence);

        let mut signals = Vec::with_capacity(self.scores.len());
        let mut has_modes = false;
        for (field, scored) in row.enumerate() {
            self.scores[field] =
                self.follow_field(field, time, scored, &mut ended).max(silence_score);
            self.tones[field] = scored.tone;
            if scored.is_redefined {
                self.joint.forget(field);
            }
            signals.push(scored.signal);
            has_modes |= scored.has_modes;
        }

        let state = self.joint.push(time, &signals, has_modes);
        ended.extend(self.follow_state(time, state));
        ended
    }

    /// Takes the time of a row, and returns the silence that it ends.
    fn ended_silence(&mut self, time: i64) -> Option<Finding> {
        let (start, score) = self.silence.push_with(time, self.patience)?;
        Some(Finding {
            kind: Kind::Silent,
            start,
            end: time,
            peak: time,
            score: compress(score),
            fields: (0..self.scores.len()).collect(),
            like: None,
        })
    }

    /// Follows the event and the stuck value of one field, and returns the field's score.
    fn follow_field(
        &mut self,
        field: usize,
        time: i64,
        scored: &mut ScoredValue,
        ended: &mut Vec<Finding>,
    ) -> f64 {
        let ScoredValue { event, stuck, .. } = scored;
        event.score /= self.event_tolerance;
        event.begins &= event.score >= 1.0;
        ended.extend(self.events[field].follow(Kind::Event, time, event, || vec![field]));
        ended.extend(self.stuck[field].follow(Kind::Stuck, time, stuck, || vec![field]));

        // A high score in the quiet time after an event opens no finding, so it must stay below 1.
        let cap = if self.events[field].is_open() { f64::MAX } else { JUST_BELOW_THRESHOLD };
        let stuck_score = if stuck.begins { stuck.score } else { 0.0 };
        event.score.min(cap).max(stuck_score)
    }

    /// Adds the score of the joint views to the last row. Returns their finding if it has ended.
    fn follow_state(&mut self, time: i64, mut state: Observation) -> Option<Finding> {
        if state.score >= 1.0 && self.state.is_open() && self.has_model_just_calmed() {
            // The fault is over, unless the joint views still see it after their lag. The finding
            // then covers these rows too.
            self.state.keep_open();
            return None;
        }

        let shares = self.joint.scores();
        for (score, share) in self.scores.iter_mut().zip(shares) {
            *score = score.max(compress(*share));
        }
        self.state.follow(Kind::State, time, &mut state, || contributing_fields(shares))
    }

    fn has_model_just_calmed(&self) -> bool {
        self.rows_since_model_alarm.is_some_and(|rows| (1..=JOINT_LAG_ROWS).contains(&rows))
    }

    /// Adds the tones and a model's scores to the last row. Returns their finding if it has ended.
    fn follow_explained(&mut self, time: i64, model: &dyn Fn(usize) -> f64) -> Option<Finding> {
        let tone_scores = self.tones.iter().map(|tone| tone.map_or(0.0, |tone| tone.score));
        let explained_scores = tone_scores.enumerate().map(|(field, tone)| tone.max(model(field)));

        let mut highest = 0.0f64;
        for (score, explained) in self.scores.iter_mut().zip(explained_scores.clone()) {
            // Below the threshold the other views rank the rows better.
            if explained >= 1.0 {
                *score = score.max(compress(explained));
                highest = highest.max(explained);
            }
        }

        let fields = || contributing_fields(&Vec::from_iter(explained_scores));
        self.explained.follow(Kind::State, time, &mut Observation::of(time, highest), fields)
    }

    /// The new tone that each field has at the last row.
    pub fn tones(&self) -> &[Option<Tone>] {
        &self.tones
    }

    /// Each field's score at the last row, over all views. It is 1 or more only within a finding,
    /// and at least once in each.
    pub fn scores(&self) -> &[f64] {
        &self.scores
    }

    /// Scores a pause without rows, in ns: 1 or more is a silence.
    pub fn silence(&self, pause: i64) -> f64 {
        compress(self.silence.score(pause) / self.patience)
    }

    /// Records that the source has left cleanly: the following pause is not a silence.
    pub fn leave(&mut self) {
        self.silence.leave();
    }

    /// Records that rows before the next one were lost. The pause is not a silence, and nothing
    /// that spans it is an event.
    pub fn lost_rows(&mut self) {
        self.silence.leave();
        self.channels.iter_mut().for_each(Channel::lost_rows);
        self.joint.lost_rows();
    }

    fn trackers(&self) -> impl Iterator<Item = &FindingTracker> {
        let fields = self.events.iter().zip(&self.stuck).flat_map(|(event, stuck)| [event, stuck]);
        fields.chain([&self.state, &self.explained])
    }

    /// The findings that opened with the last row.
    pub fn begun(&self) -> impl Iterator<Item = &Finding> {
        self.trackers().filter_map(FindingTracker::begun)
    }

    /// Whether a finding is open.
    pub fn is_busy(&self) -> bool {
        self.trackers().any(FindingTracker::is_open)
    }

    /// Closes and returns the open findings.
    pub fn end(&mut self) -> Vec<Finding> {
        let fields =
            self.events.iter_mut().zip(&mut self.stuck).flat_map(|(event, stuck)| [event, stuck]);
        fields
            .chain([&mut self.state, &mut self.explained])
            .filter_map(FindingTracker::close)
            .collect()
    }
}

/// The fields with at least half of the largest deviation, the largest first.
fn contributing_fields(deviations: &[f64]) -> Vec<usize> {
    let mut fields: Vec<usize> = (0..deviations.len()).collect();
    fields.sort_by(|one, other| deviations[*other].total_cmp(&deviations[*one]));
    let least = fields.first().map_or(0.0, |first| deviations[*first] / 2.0);
    fields.retain(|field| deviations[*field] >= least);
    fields
}
