//! Runs all views on the fields of a table, and turns their scores into findings.

use serde::{Deserialize, Serialize};

use crate::DEFAULT_SENSITIVITY;
use crate::channel::{Channel, Scored};
use crate::experience::Tolerance;
use crate::field::FieldOptions;
use crate::finding::{Finding, Kind, Observation, Tracker, compress};
use crate::joint::Joint;
use crate::silence::Silence;
use crate::spectrum::{KnownBands, Tone};

/// Many fields share a history of this many values, which bounds the cost per row. Each may keep
/// at least the second number.
const SHARED_MEMORY: (usize, usize) = (200_000, 2000);

/// How a threshold grows as fewer false alarms are allowed: an exponent on their ratio to the
/// default, and the least factor. Durations have a longer tail than distances.
const DISTANCE_STRICTNESS: (f64, f64) = (0.1, 0.7);
const DURATION_STRICTNESS: (f64, f64) = (0.3, 0.3);

/// The joint views average many rows, so they stay in alarm for up to so many after a fault has ended.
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
    event_tolerance: f64,
    /// What a field that is added later begins with.
    options: FieldOptions,
    per_day: Option<f64>,
    /// The open findings: for each field an event and a stuck value, and one state.
    events: Vec<Tracker>,
    stuck: Vec<Tracker>,
    state: Tracker,
    /// The state that new tones and a trained model show.
    explained: Tracker,
    /// The rows since the last one in which a trained model was in alarm, if there was one.
    rows_since_model_alarm: Option<u32>,
    scores: Vec<f64>,
    tones: Vec<Option<Tone>>,
}

impl Watch {
    /// Creates detectors for rows of this many fields.
    pub fn new(fields: usize, options: FieldOptions) -> Self {
        let share = (SHARED_MEMORY.0 / fields.max(1)).max(SHARED_MEMORY.1);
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
            events: vec![Tracker::default(); fields],
            stuck: vec![Tracker::default(); fields],
            state: Tracker::default(),
            explained: Tracker::default(),
            rows_since_model_alarm: None,
            scores: vec![0.0; fields],
            tones: vec![None; fields],
        }
    }

    /// Adapts the thresholds of all kinds to about `per_day` false alarms a day, over all fields
    /// together.
    #[must_use]
    pub fn with_alarms(mut self, per_day: f64) -> Self {
        let strictness = |(exponent, least): (f64, f64)| {
            (DEFAULT_SENSITIVITY / per_day.max(1e-9)).powf(exponent).max(least)
        };
        let fields = self.channels.len();
        let own = per_day / (fields + usize::from(fields > 1)).max(1) as f64;
        self.channels.iter_mut().for_each(|channel| channel.set_alarms(own));
        self.per_day = Some(per_day);
        self.strictness = strictness(DISTANCE_STRICTNESS);
        self.joint.set_alarms(own, self.strictness);
        self.patience = strictness(DURATION_STRICTNESS);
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
            self.events.push(Tracker::default());
            self.stuck.push(Tracker::default());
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

    /// Learns only how long values rest and rows pause, from healthy rows whose levels may be outdated.
    pub fn teach_pauses<Row: AsRef<[f64]>>(&mut self, rows: &[(i64, Row)]) {
        for (time, _) in rows {
            self.silence.push_with(*time, self.patience);
        }
        for (at, channel) in self.channels.iter_mut().enumerate() {
            channel.teach_rests(rows.iter().filter_map(|(_, row)| row.as_ref().get(at).copied()));
        }
    }

    pub fn tolerate(&mut self, tolerance: Tolerance) {
        self.event_tolerance = tolerance.events.max(1.0);
        self.joint.tolerate(tolerance.states.max(1.0));
    }

    /// Tells whether a model beside it knows relations that are not linear. Slightly broken relations are then left to that model.
    #[doc(hidden)]
    pub fn expect_curves(&mut self, expects_curves: bool) {
        self.joint.expect_curves(expects_curves);
    }

    /// Takes the full circle of each field that is a direction. The steps of those are watched in place of their values.
    #[doc(hidden)]
    pub fn expect_directions(&mut self, turns: &[Option<f64>]) {
        for (field, (channel, turn)) in self.channels.iter_mut().zip(turns).enumerate() {
            if channel.set_turn(*turn) {
                self.joint.forget(field);
            }
        }
    }

    /// Tells for each field whether a model beside it predicts that from the others.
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
        each: impl FnMut(usize, Vec<Finding>, &Self),
    ) {
        self.push_all_beside(rows, &|_, _| 0.0, each);
    }

    /// The same beside a trained model, which gives a score for the indexes of a row and a field.
    pub fn push_all_beside<Row: AsRef<[f64]>>(
        &mut self,
        rows: &[(i64, Row)],
        model: &dyn Fn(usize, usize) -> f64,
        mut each: impl FnMut(usize, Vec<Finding>, &Self),
    ) {
        let mut scored = Vec::with_capacity(self.channels.len() * rows.len());
        for (at, channel) in self.channels.iter_mut().enumerate() {
            scored.extend(rows.iter().map(|(time, row)| {
                let value = row.as_ref().get(at).copied().unwrap_or(f64::NAN);
                channel.push(*time, value, self.patience, self.strictness)
            }));
        }
        for (at, (time, _)) in rows.iter().enumerate() {
            let is_model_in_alarm = (0..self.scores.len()).any(|field| model(at, field) >= 1.0);
            self.rows_since_model_alarm = if is_model_in_alarm {
                Some(0)
            } else {
                self.rows_since_model_alarm.map(|rows| rows.saturating_add(1))
            };
            let mut ended = self.take(*time, scored.iter_mut().skip(at).step_by(rows.len()));
            ended.extend(self.follow_explained(*time, &|field| model(at, field)));
            each(at, ended, self);
        }
    }

    /// Takes a row whose fields have been scored.
    fn take<'a>(&mut self, time: i64, row: impl Iterator<Item = &'a mut Scored>) -> Vec<Finding> {
        let mut ended = Vec::new();
        let mut silent = 0.0;
        if let Some((start, score)) = self.silence.push_with(time, self.patience) {
            silent = compress(score);
            let (kind, fields, score) = (Kind::Silent, (0..self.scores.len()).collect(), silent);
            ended.push(Finding { kind, start, end: time, peak: time, score, fields, like: None });
        }
        let (mut signals, mut has_modes) = (Vec::with_capacity(self.scores.len()), false);
        for (at, scored) in row.enumerate() {
            self.tones[at] = scored.tone;
            let Scored { event, stuck, .. } = scored;
            event.score /= self.event_tolerance;
            event.begins &= event.score >= 1.0;
            ended.extend(self.events[at].follow(Kind::Event, time, event, || vec![at]));
            ended.extend(self.stuck[at].follow(Kind::Stuck, time, stuck, || vec![at]));
            // What follows an event in its quiet time is not reported.
            let most = if self.events[at].is_open() { f64::MAX } else { 1.0f64.next_down() };
            let stuck = if stuck.begins { stuck.score } else { 0.0 };
            self.scores[at] = event.score.min(most).max(stuck).max(silent);
            if scored.is_redefined {
                self.joint.forget(at);
            }
            signals.push(scored.signal);
            has_modes |= scored.has_modes;
        }
        let mut state = self.joint.push(time, &signals, has_modes);
        if state.score >= 1.0 && self.state.is_open() && self.has_model_just_calmed() {
            // The fault is over, unless the joint views still see it after their lag. The finding then covers these rows too.
            self.state.keep_open();
            return ended;
        }
        let shares = self.joint.scores();
        ended.extend(
            self.state.follow(Kind::State, time, &mut state, || contributing_fields(shares)),
        );
        for (score, share) in self.scores.iter_mut().zip(shares) {
            *score = score.max(compress(*share));
        }
        ended
    }

    fn has_model_just_calmed(&self) -> bool {
        self.rows_since_model_alarm.is_some_and(|rows| (1..=JOINT_LAG_ROWS).contains(&rows))
    }

    /// Adds the tones and a model's scores to the last row. Returns their finding if it has ended.
    fn follow_explained(&mut self, time: i64, model: &dyn Fn(usize) -> f64) -> Option<Finding> {
        let tones = self.tones.iter().map(|tone| tone.map_or(0.0, |tone| tone.score));
        let own = tones.enumerate().map(|(field, tone)| tone.max(model(field)));
        let mut highest = 0.0f64;
        // Below the threshold the other views rank the rows better.
        for (score, own) in self.scores.iter_mut().zip(own.clone()).filter(|(_, own)| *own >= 1.0) {
            *score = score.max(compress(own));
            highest = highest.max(own);
        }
        let mut now = Observation::of(time, highest);
        self.explained
            .follow(Kind::State, time, &mut now, || contributing_fields(&Vec::from_iter(own)))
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

    fn trackers(&self) -> impl Iterator<Item = &Tracker> {
        let fields = self.events.iter().zip(&self.stuck).flat_map(<[_; 2]>::from);
        fields.chain([&self.state, &self.explained])
    }

    /// The findings that opened with the last row.
    pub fn begun(&self) -> impl Iterator<Item = &Finding> {
        self.trackers().filter_map(Tracker::begun)
    }

    /// Whether a finding is open.
    pub fn is_busy(&self) -> bool {
        self.trackers().any(Tracker::is_open)
    }

    /// Closes and returns the open findings.
    pub fn end(&mut self) -> Vec<Finding> {
        let fields = self.events.iter_mut().zip(&mut self.stuck).flat_map(<[_; 2]>::from);
        fields.chain([&mut self.state, &mut self.explained]).filter_map(Tracker::close).collect()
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
