//! The detector for one series: scores its rows, and turns the scores into findings.
//!
//! Each [`WatchedField`] looks for unusual values (*events*), shifts, stuck values and new *tones*
//! in its spectrum. [`Joint`] looks at all fields together for an unknown *state*, [`ArmView`] at
//! the joints of a robot, and [`Silence`] at the pauses between rows. A trained model may add scores
//! of its own. All scores have the threshold 1, and a [`FindingTracker`] joins the rows above it
//! into a finding.

mod knowledge;

use serde::{Deserialize, Serialize};

use crate::DEFAULT_SENSITIVITY;
use crate::arm::{ArmView, EffortReading};
use crate::channel::Channel;
use crate::field::FieldOptions;
use crate::finding::{Finding, FindingTracker, Kind, Observation, compress};
use crate::joint::{Joint, MIN_LEVEL_FIELDS, RowContext};
use crate::shift::Reported;
use crate::silence::Silence;
use crate::spectrum::Tone;
use crate::tick::{Beat, Pace, TICK_NS};
use crate::watched_field::{FieldScores, Role, SeriesState, WatchedField};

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

/// The joint views average many ticks, so they stay in alarm for up to so many after a fault has
/// ended.
const JOINT_LAG_TICKS: u32 = 40;

/// A broken relation hides at some loads, as a slipping wheel does while its robot stands. So a model's
/// finding of at least the first length stays open for the second one.
const LASTING_FAULT_NS: i64 = 5 * TICK_NS;
const HIDING_TICKS: u32 = 100;

/// Watches several fields that come in rows.
///
/// Times are in ns. If they are at most 1,000 apart, they count as the numbers of the rows.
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
    fields: Vec<WatchedField>,
    pace: Pace,
    joint: Joint,
    arm: Option<ArmView>,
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
    /// The open finding of the joint views.
    state: FindingTracker,
    /// The state that new tones, an arm and a trained model show. Unlike the others, these can say
    /// what is wrong.
    explained: FindingTracker,
    is_model_judging: bool,
    /// The ticks since a trained model was last in alarm, if it ever was.
    ticks_since_model_alarm: Option<u32>,
    /// The rows are known to be healthy.
    is_taught: bool,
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
            fields: vec![WatchedField::new(Role::Measurement, options); fields],
            pace: Pace::default(),
            joint: Joint::new(fields),
            arm: None,
            silence: Silence::default(),
            patience: 1.0,
            strictness: 1.0,
            event_tolerance: 1.0,
            options,
            per_day: None,
            state: FindingTracker::default(),
            explained: FindingTracker::patient(),
            is_model_judging: false,
            ticks_since_model_alarm: None,
            is_taught: false,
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
        let fields = self.fields.len();
        let shares = if fields > 1 { fields + 1 } else { 1 };
        let share_per_day = per_day / shares as f64;
        for channel in self.channels() {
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
        for _ in self.fields.len()..fields {
            self.fields.push(self.new_field(Role::Measurement, fields));
            self.joint.add_field();
            self.scores.push(0.0);
            self.tones.push(None);
        }
    }

    /// Creates one of so many fields.
    fn new_field(&self, role: Role, fields: usize) -> WatchedField {
        let mut field = WatchedField::new(role, self.options);
        if let Some(per_day) = self.per_day {
            field.channels().for_each(|channel| channel.set_alarms(per_day / (fields + 1) as f64));
        }
        field
    }

    fn channels(&mut self) -> impl Iterator<Item = &mut Channel> {
        self.fields.iter_mut().flat_map(WatchedField::channels)
    }

    /// Takes whatever is wrong now for normal, since a person has said so.
    #[doc(hidden)]
    pub fn accept(&mut self) {
        self.fields.iter_mut().for_each(WatchedField::accept);
        self.joint.accept();
        if let Some(arm) = &mut self.arm {
            arm.accept();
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
        let beats: Vec<Beat> = rows.iter().map(|(time, _)| self.pace.push(*time)).collect();

        // The results are stored field by field, so those of one row are `rows.len()` apart.
        let mut scored = Vec::with_capacity(self.fields.len() * rows.len());
        for (field, watched) in self.fields.iter_mut().enumerate() {
            scored.extend(rows.iter().zip(&beats).map(|((_, row), beat)| {
                let value = row.as_ref().get(field).copied().unwrap_or(f64::NAN);
                watched.score(*beat, value, self.strictness)
            }));
        }

        for (row, beat) in beats.into_iter().enumerate() {
            let is_model_in_alarm = (0..self.scores.len()).any(|field| model(row, field) >= 1.0);
            self.ticks_since_model_alarm = if is_model_in_alarm {
                Some(0)
            } else {
                self.ticks_since_model_alarm.map(|ticks| ticks.saturating_add(beat.is_tick.into()))
            };
            if let Some(arm) = &mut self.arm {
                arm.push(beat, rows[row].1.as_ref(), self.strictness);
            }

            let mut ended = self.follow_row(beat, scored.iter_mut().skip(row).step_by(rows.len()));
            ended.extend(self.follow_explained(beat, &|field| model(row, field)));
            each(row, ended, self);
        }
        self.assign_joints();
    }

    /// Takes a row whose fields have been scored alone, and returns the findings that have ended.
    fn follow_row<'a>(
        &mut self,
        beat: Beat,
        row: impl Iterator<Item = &'a mut FieldScores>,
    ) -> Vec<Finding> {
        let silence = self.ended_silence(beat.time);
        let silence_score = silence.as_ref().map_or(0.0, |finding| finding.score);
        let mut ended = Vec::from_iter(silence);

        let measured = self.fields.iter().filter(|field| field.role() == Role::Measurement).count();
        let series = self.series_state(beat, measured);
        let mut signals = Vec::new();
        let mut has_modes = false;
        let mut switching = Vec::new();
        for (field, scored) in row.enumerate() {
            let should_change = self.should_change(field);
            let watched = &mut self.fields[field];
            let score = watched.follow(field, series, should_change, scored, &mut ended);
            let is_input = watched.role() == Role::Input;
            self.scores[field] = if is_input { 0.0 } else { score.max(silence_score) };
            self.tones[field] = scored.tone();

            let Some(tick) = scored.tick() else { continue };
            if tick.is_redefined {
                self.joint.forget(field);
            }
            let is_measured = watched.role() == Role::Measurement;
            signals.push(if is_measured { tick.signal } else { f64::NAN });
            has_modes |= is_measured && tick.has_modes;
            if is_measured && tick.is_switching {
                switching.push(field);
            }
        }

        let is_shifted = self.follow_shifts(measured);
        if self.is_taught {
            self.fields.iter_mut().for_each(WatchedField::accept);
        }
        let mut state = Observation::of(beat.time, 0.0);
        if beat.is_tick && measured > 0 {
            let is_vouched_for = self.is_model_judging && self.ticks_since_model_alarm != Some(0);
            let context = RowContext { measured, has_modes, is_shifted, is_vouched_for };
            self.joint.expect_lags(&switching);
            state = self.joint.push(beat.time, &signals, context);
        }
        ended.extend(self.follow_state(beat, state));
        ended
    }

    fn series_state(&self, beat: Beat, measured: usize) -> SeriesState {
        // Only other fields can show that a field at rest is no dead sensor.
        let resting = self.fields.iter().filter_map(WatchedField::resting_ticks);
        let shifts = if measured < MIN_LEVEL_FIELDS {
            Reported::All
        } else if self.joint.is_warming_up() {
            Reported::Jumps
        } else {
            Reported::None
        };
        SeriesState {
            beat,
            event_tolerance: self.event_tolerance,
            patience: self.patience,
            shifts,
            is_model_judging: self.is_model_judging,
            parked_ticks: resting.min().filter(|_| measured > 1),
        }
    }

    /// Whether a field would be stuck if it kept its value.
    fn should_change(&self, field: usize) -> bool {
        match self.fields[field].role() {
            Role::Measurement | Role::Lagging | Role::Pose => true,
            Role::Joint => self.arm.as_ref().is_some_and(|arm| arm.should_change(field)),
            Role::Input => false,
        }
    }

    /// Lets the joint views learn the shifts that are normal. Returns whether any other lasts.
    fn follow_shifts(&mut self, measured: usize) -> bool {
        let mut shifted = 0;
        for watched in &mut self.fields {
            shifted += usize::from(watched.shift().start().is_some());
            if watched.shift().has_new_habit() {
                self.joint.accept();
            }
        }

        // If most fields shift during the warm-up, the machine has only started its work.
        if shifted > 1 && 2 * shifted > measured && self.joint.is_warming_up() {
            self.fields.iter_mut().for_each(|watched| watched.shift().accept());
            self.joint.accept();
            return false;
        }
        shifted > 0
    }

    /// Takes the time of a row, and returns the silence that it ends.
    fn ended_silence(&mut self, time: i64) -> Option<Finding> {
        if self.is_taught {
            self.silence.teach(time);
            return None;
        }
        let (start, score) = self.silence.push_with(time, self.patience)?;
        Some(Finding {
            kind: Kind::Silent,
            start,
            end: time,
            peak: time,
            score: compress(score),
            fields: self.watched_fields(),
            like: None,
        })
    }

    /// All fields but the inputs of a model.
    #[doc(hidden)]
    pub fn watched_fields(&self) -> Vec<usize> {
        (0..self.fields.len()).filter(|field| self.fields[*field].role() != Role::Input).collect()
    }

    /// Adds the score of the joint views to the last row. Returns their finding if it has ended.
    fn follow_state(&mut self, beat: Beat, mut state: Observation) -> Option<Finding> {
        if state.score >= 1.0 && self.state.is_open() && self.has_model_just_calmed() {
            // The fault is over, unless the joint views still see it after their lag. The finding
            // then covers these rows too.
            self.state.keep_open();
            return None;
        }

        let shares = self.joint.scores();
        if beat.is_tick {
            for (score, share) in self.scores.iter_mut().zip(shares) {
                *score = score.max(compress(*share));
            }
        }
        self.state.follow(Kind::State, beat, &mut state, || contributing_fields(shares))
    }

    fn has_model_just_calmed(&self) -> bool {
        self.ticks_since_model_alarm.is_some_and(|ticks| (1..=JOINT_LAG_TICKS).contains(&ticks))
    }

    /// Adds the scores of the tones, the arm and a model to the last row. Returns their finding if
    /// it has ended.
    fn follow_explained(&mut self, beat: Beat, model: &dyn Fn(usize) -> f64) -> Option<Finding> {
        let explained_scores = self.tones.iter().enumerate().map(|(field, tone)| {
            let of_arm = self.arm.as_ref().map_or(0.0, |arm| arm.score(field));
            tone.map_or(0.0, |tone| tone.score).max(of_arm).max(model(field))
        });

        let mut highest = 0.0f64;
        for (score, explained) in self.scores.iter_mut().zip(explained_scores.clone()) {
            // Below the threshold the other views rank the rows better.
            if explained >= 1.0 {
                *score = score.max(compress(explained));
                highest = highest.max(explained);
            }
        }

        if highest < 1.0 && self.may_fault_be_hiding(beat.time) {
            self.explained.wait(beat);
            return None;
        }
        let fields = || contributing_fields(&Vec::from_iter(explained_scores));
        self.explained.follow(Kind::State, beat, &mut Observation::of(beat.time, highest), fields)
    }

    fn may_fault_be_hiding(&self, time: i64) -> bool {
        let is_of_model = self.ticks_since_model_alarm.is_some_and(|ticks| ticks < HIDING_TICKS);
        is_of_model
            && self.explained.open().is_some_and(|open| {
                open.end.saturating_sub(open.start) >= LASTING_FAULT_NS
                    && time.saturating_sub(open.end) < i64::from(HIDING_TICKS) * TICK_NS
            })
    }

    /// The new tone that each field has at the last row.
    pub fn tones(&self) -> &[Option<Tone>] {
        &self.tones
    }

    /// What the view of an arm says of its efforts, if the last row has completed a step.
    #[doc(hidden)]
    pub fn efforts(&self) -> &[EffortReading] {
        self.arm.as_ref().map_or(&[], ArmView::readings)
    }

    /// Whether the rows are too slow for the trained model of the arm, which is not used.
    #[doc(hidden)]
    pub fn is_too_slow_for_arm(&self) -> bool {
        self.arm.as_ref().is_some_and(ArmView::is_too_slow)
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
        self.channels().for_each(Channel::lost_rows);
        self.fields.iter_mut().for_each(|watched| watched.shift().splice());
        if let Some(arm) = &mut self.arm {
            arm.splice();
        }
        self.joint.lost_rows();
    }

    fn trackers(&self) -> impl Iterator<Item = &FindingTracker> {
        let fields = self.fields.iter().flat_map(WatchedField::trackers);
        fields.chain([&self.state, &self.explained])
    }

    /// The findings that opened with the last row.
    pub fn begun(&self) -> impl Iterator<Item = &Finding> {
        self.trackers().filter_map(FindingTracker::begun)
    }

    /// The findings that have not ended.
    #[doc(hidden)]
    pub fn open(&self) -> impl Iterator<Item = &Finding> {
        self.trackers().filter_map(FindingTracker::open)
    }

    /// Whether a finding is open.
    pub fn is_busy(&self) -> bool {
        self.trackers().any(FindingTracker::is_open)
    }

    /// Whether a field has just left its range, and it is too early to say whether that is a state.
    #[doc(hidden)]
    pub fn is_undecided(&self) -> bool {
        self.fields.iter().any(WatchedField::is_undecided)
    }

    /// Closes and returns the open findings.
    pub fn end(&mut self) -> Vec<Finding> {
        let fields = self.fields.iter_mut().flat_map(WatchedField::trackers_mut);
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
