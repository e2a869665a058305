//! Scores the rows of one series by a model of relations.
//!
//! Each row becomes an *example* of standardised values, its *signals*. Two predictors each leave a
//! *residual* (a prediction error) for every field: the *lasting* one does not see the field's own
//! past, and the *sudden* one does. A [`Track`] compares the residuals of one field and predictor
//! with the model's limits. This file joins the two tracks of a field into a *score*, whose
//! threshold is 1, and decides when the field's *alarm* begins and ends. A field is *calm* while
//! its score is below [`DEADBAND`].

use serde::{Deserialize, Serialize};

use super::calibration::Calibration;
use super::experience::Experience;
use super::limits::MIN_DEVIATIONS;
use super::matrix::Matrix;
use super::rare_loads::UsualLoad;
use super::rate::Thinner;
use super::reader::{Example, ExampleReader, example_width};
use super::signals::Signal;
use super::track::Track;
use super::{LASTING, Relations, SUDDEN, TimedRow, track_index};
use crate::ModelError;

/// The threshold is at least this multiple of the limits.
const MIN_THRESHOLD: f64 = 1.25;
/// The share of the threshold below which an alarm ends.
const DEADBAND: f64 = 0.7;
/// A machine settles after a strong fault. Meanwhile the threshold is this share of the fault's
/// strength, and falls by this factor with each row.
const RECOVERY_SHARE: f64 = 0.55;
const RECOVERY_DECAY: f64 = 0.998;
/// The machine has settled once all its fields have been calm for so many rows.
const SETTLED_ROWS: u32 = 30;
/// The strength of a fault is its mean score over about so many rows, up to a limit.
const STRENGTH_ROWS: f64 = 100.0;
const MAX_STRENGTH: f64 = 6.0;
/// The detector without training is the better judge of a field that follows no other. The model
/// reports only a deviation that is this many times as large, and has lasted for so many rows.
const LONE_THRESHOLD: f64 = 1.5;
const LONE_ROWS: u64 = 24;
/// This many calm rows in succession end an alarm.
const CALM_ROWS: u32 = 10;
/// A series that training has not seen is taken to be healthy for so many rows.
const CALIBRATION_ROWS: u32 = 64;
/// A deviation that a person accepts is learned once it has so many rows to learn from.
const ACCEPTED_ROWS: u64 = 48;

/// How a field differs from its prediction in one row. All values are in the field's unit.
#[derive(Clone, Copy, Debug)]
pub struct Deviation {
    /// The strength of the deviation. The threshold is 1.
    pub score: f64,
    /// The value, or a counter's rate. NaN if the field was not predicted in this row.
    pub actual: f64,
    /// The prediction, or NaN if there is none.
    pub expected: f64,
    /// The size of the recent differences, if they lie on both sides of the prediction.
    pub scatter: Option<f64>,
    /// Only the prediction that knows the field's previous value shows the deviation.
    pub is_sudden: bool,
}

impl Deviation {
    const NONE: Self =
        Self { score: 0.0, actual: f64::NAN, expected: f64::NAN, scatter: None, is_sudden: false };
}

/// What the predictors say of one value.
#[derive(Clone, Copy)]
struct Judgement {
    deviation: Deviation,
    /// The score is owed to earlier rows, and the value itself is normal.
    is_fading: bool,
}

/// An example that waits for the predictors, which take a whole batch at once.
struct PendingExample {
    /// The index of its row in the batch.
    row: usize,
    example: Example,
    /// The threshold depends on the rate of rows, so it is noted when the row is read.
    threshold: f64,
}

/// A deviation of one field that has reached the threshold, and has not ended yet.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
struct Alarm {
    /// The number of rows that were not calm.
    rows: u64,
    /// The number of calm rows since the last of those.
    calm_rows: u32,
    /// The mean score, as if the alarm had begun with calm rows. A spike at its onset adds little
    /// to it.
    strength: f64,
}

impl Alarm {
    fn push(&mut self, score: f64) {
        self.strength += (score.min(MAX_STRENGTH) - self.strength) / STRENGTH_ROWS;
        self.rows += u64::from(score >= DEADBAND);
        self.calm_rows = if score < DEADBAND { self.calm_rows + 1 } else { 0 };
    }
}

/// What a model remembers of one series. It can be saved.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Residuals {
    thinner: Thinner,
    /// The score of each field, which holds in the rows that are thinned out.
    scores: Vec<f64>,
    /// The last row that was not thinned out has been judged.
    is_judging: bool,
    reader: ExampleReader,
    /// The model's signals, or this machine's own if it has another size.
    signals: Vec<Signal>,
    /// One track for each predictor and field, in the order of the model's limits.
    tracks: Vec<Track>,
    /// The mean of each standardised signal in training. It is empty for a series that is new to
    /// the model.
    #[serde(default)]
    means: Vec<f32>,
    /// The alarm of each field.
    alarms: Vec<Option<Alarm>>,
    /// The false alarms that are allowed in a day.
    per_day: f64,
    /// The factor that the detector without training has on its thresholds. It applies here too.
    strictness: f64,
    /// The least score that counts while the machine settles.
    recovery: f64,
    /// The rows since any field was near its threshold.
    #[serde(default)]
    calm_rows: u32,
    /// How many more rows of a new series are taken for healthy.
    rows_to_calibrate: u32,
}

impl Residuals {
    /// A series without `experience` is new to the model.
    pub(super) fn new(
        model: &Relations,
        experience: Option<&Experience>,
        per_day: f64,
        strictness: f64,
    ) -> Self {
        let resized = experience.and_then(|experience| experience.signals.as_ref());
        Self {
            thinner: Thinner::default(),
            scores: vec![0.0; model.signals.len()],
            is_judging: false,
            reader: ExampleReader::new(model.signals.len()),
            signals: resized.unwrap_or(&model.signals).clone(),
            tracks: initial_tracks(model, experience),
            means: experience.map(|experience| experience.means.clone()).unwrap_or_default(),
            alarms: vec![None; model.signals.len()],
            per_day,
            strictness,
            rows_to_calibrate: if experience.is_some() { 0 } else { CALIBRATION_ROWS },
            recovery: 0.0,
            calm_rows: 0,
        }
    }

    /// Records that the next row does not follow the last one.
    pub fn splice(&mut self) {
        self.reader.splice();
    }

    /// Whether the model has judged the last row. It cannot while a field has never had a value.
    pub fn is_judging(&self) -> bool {
        self.is_judging
    }

    /// Lets the lags follow healthy rows from just before the first one, so that they need not
    /// settle.
    pub(super) fn prepare_lags(&mut self, rows: &[TimedRow]) {
        if self.signals.iter().any(|signal| signal.lag.is_some()) {
            for row in rows {
                self.reader.read(&self.signals, row);
            }
            self.reader.splice();
        }
    }

    /// Whether the rows are too slow for the model, which then judges none.
    pub fn is_too_slow(&self, model: &Relations) -> bool {
        let is_too_slow = model.intervals.is_some_and(|trained| self.thinner.is_too_slow(trained));
        // The relations of an arm alone judge no field.
        let is_needed = model.subject.has_other_fields(self.signals.len());
        is_too_slow && is_needed && self.thinner.knows_rate()
    }

    /// Takes the deviations that last for normal, since a person has said so.
    pub fn accept(&mut self, model: &Relations) {
        for field in 0..self.alarms.len() {
            if self.alarms[field].take_if(|alarm| alarm.rows >= ACCEPTED_ROWS).is_some() {
                self.accept_recent(model, field);
            }
        }
    }

    /// The deviation of each row and field. `model` must be the one that created `self`.
    ///
    /// # Errors
    /// The tensor library fails.
    pub fn push_all(
        &mut self,
        model: &Relations,
        rows: &[TimedRow],
    ) -> Result<Vec<Vec<Deviation>>, ModelError> {
        let fields = model.signals.len();
        let mut deviations = vec![vec![Deviation::NONE; fields]; rows.len()];
        let mut inputs = Matrix::zeros(0, example_width(fields));
        let mut examples = Vec::with_capacity(rows.len());
        let mut is_skipped = vec![false; rows.len()];
        for (row, timed) in rows.iter().enumerate() {
            let Some(mut timed) = self.thinner.push_for(timed, model.intervals) else {
                is_skipped[row] = true;
                continue;
            };
            model.subject.hide(&mut timed);
            let example = self.reader.read(&self.signals, &timed);
            let is_too_slow =
                model.intervals.is_some_and(|trained| self.thinner.is_too_slow(trained));
            let example = example.filter(|_| !is_too_slow);
            self.is_judging = example.is_some();
            if let Some(example) = example {
                inputs.values.extend_from_slice(&example.inputs);
                examples.push(PendingExample { row, example, threshold: self.threshold() });
            }
        }
        if !examples.is_empty() {
            self.judge_all(model, &inputs, examples, &mut deviations)?;
        }

        for (row, is_skipped) in deviations.iter_mut().zip(is_skipped) {
            for (deviation, held) in row.iter_mut().zip(&mut self.scores) {
                if is_skipped {
                    deviation.score = *held;
                }
                *held = deviation.score;
            }
        }
        Ok(deviations)
    }

    /// Fills in the deviations of the rows that have an example. `inputs` are those of the examples.
    fn judge_all(
        &mut self,
        model: &Relations,
        inputs: &Matrix,
        examples: Vec<PendingExample>,
        deviations: &mut [Vec<Deviation>],
    ) -> Result<(), ModelError> {
        let fields = model.signals.len();
        let lasting = model.predictors[LASTING].residuals(inputs)?;
        let sudden = model.predictors[SUDDEN].residuals(inputs)?;
        for (index, PendingExample { row, example, threshold }) in examples.into_iter().enumerate()
        {
            let judged = (0..fields).filter(|field| model.subject.judges(*field, fields));
            for field in judged.filter(|field| !example.actual[*field].is_nan()) {
                let residuals = [lasting.row(index)[field], sudden.row(index)[field]];
                let Judgement { deviation, is_fading } =
                    self.judge(model, &example, field, residuals, threshold);
                if self.rows_to_calibrate == 0 {
                    let score = self.follow_alarm(model, field, deviation.score);
                    // An alarm ends with the last row that is wrong itself.
                    let score = if is_fading { 0.0 } else { score };
                    deviations[row][field] = Deviation { score, ..deviation };
                }
            }
            self.follow_recovery();
            self.follow_calibration(model);
        }
        Ok(())
    }

    /// Counts down the first rows of a new series, and accepts their residuals after the last.
    fn follow_calibration(&mut self, model: &Relations) {
        if self.rows_to_calibrate == 1 {
            for field in 0..model.signals.len() {
                self.accept_recent(model, field);
            }
        }
        self.rows_to_calibrate = self.rows_to_calibrate.saturating_sub(1);
    }

    /// Lowers the threshold of a machine that settles, after each row.
    fn follow_recovery(&mut self) {
        self.calm_rows = self.calm_rows.saturating_add(1);
        self.recovery *= if self.calm_rows > SETTLED_ROWS { 0.0 } else { RECOVERY_DECAY };
    }

    /// The multiple of the limits that normal noise exceeds no more often than false alarms are
    /// allowed.
    fn threshold(&self) -> f64 {
        let chances = self.reader.rows_per_day() * self.tracks.len() as f64 / self.per_day;
        // The largest of n values of normal noise is about sqrt(2 ln n) standard deviations.
        let deviations = (2.0 * chances.max(1.0).ln()).sqrt();
        self.strictness * MIN_THRESHOLD.max(deviations / MIN_DEVIATIONS)
    }

    /// Passes a field's residuals to its two tracks, and joins what they say.
    fn judge(
        &mut self,
        model: &Relations,
        example: &Example,
        field: usize,
        residuals: [f32; 2],
        threshold: f64,
    ) -> Judgement {
        let judgements = [LASTING, SUDDEN].map(|predictor| {
            self.judge_by(predictor, model, example, field, residuals[predictor], threshold)
        });
        let is_fading = judgements
            .iter()
            .all(|judgement| judgement.is_fading || judgement.deviation.score < DEADBAND);
        let [lasting, sudden] = judgements.map(|judgement| judgement.deviation);

        // The lasting predictor explains a fault better, because the fault cannot lead it astray.
        let shown = if lasting.score < DEADBAND && sudden.score >= 1.0 { sudden } else { lasting };
        let deviation = Deviation { score: lasting.score.max(sudden.score), ..shown };
        Judgement { deviation, is_fading }
    }

    /// Passes a residual to the track of one predictor, and converts the result to the field's
    /// unit.
    fn judge_by(
        &mut self,
        predictor: usize,
        model: &Relations,
        example: &Example,
        field: usize,
        residual: f32,
        threshold: f64,
    ) -> Judgement {
        let mean = self.means.get(field).copied().unwrap_or_default();
        let signal = example.inputs[field];

        let index = track_index(predictor, field, model.signals.len());
        let known = model.loads.get(index).copied();
        let load = UsualLoad { known, ..UsualLoad::new(mean, model.spreads[field]) };
        let track = &mut self.tracks[index];
        let (excess, normal_residual) =
            track.push(load, signal, residual, &model.limits[index], model.noise.get(index));

        let scale = self.signals[field].scale;
        let predicted = signal - residual + normal_residual;
        let deviation = Deviation {
            score: f64::from(excess.score) / threshold,
            actual: example.actual[field],
            expected: example.origins[field] + scale * f64::from(predicted),
            scatter: excess.scatter.map(|size| scale * f64::from(track.calibration.stretch * size)),
            is_sudden: predictor == SUDDEN,
        };
        Judgement { deviation, is_fading: excess.is_fading }
    }

    /// Begins, continues or ends a field's alarm. Returns the score to report, which stays at the
    /// threshold while an alarm is within its deadband.
    fn follow_alarm(&mut self, model: &Relations, field: usize, score: f64) -> f64 {
        let is_lone = model.explained(field).is_none();
        let score = if is_lone { score / LONE_THRESHOLD } else { score };
        if score >= DEADBAND {
            self.calm_rows = 0;
        }

        let score = if score < self.recovery { 0.0 } else { score };
        if self.alarms[field].is_none() && score < 1.0 {
            return score;
        }

        let alarm = self.alarms[field].get_or_insert_default();
        alarm.push(score);
        self.recovery = self.recovery.max(RECOVERY_SHARE * alarm.strength);
        let is_reported = score >= DEADBAND && (!is_lone || alarm.rows >= LONE_ROWS);

        if alarm.calm_rows == CALM_ROWS {
            self.alarms[field] = None;
        }
        if is_reported { score.max(1.0) } else { 0.0 }
    }

    /// Makes both tracks of a field take residuals like their recent ones for normal.
    fn accept_recent(&mut self, model: &Relations, field: usize) {
        let tracks = self.tracks.iter_mut().zip(&model.limits);
        for (track, limits) in tracks.skip(field).step_by(model.signals.len()) {
            track.accept_recent(limits);
        }
    }
}

/// Gives each track what training has found to set the machine apart, or a margin if it is new.
fn initial_tracks(model: &Relations, experience: Option<&Experience>) -> Vec<Track> {
    let mut tracks = vec![Track::default(); model.limits.len()];
    if let Some(experience) = experience {
        for (track, offset) in tracks.iter_mut().zip(&experience.offsets) {
            track.offset = *offset;
        }
        // Older model files have offsets, but no calibrations.
        for (track, calibration) in tracks.iter_mut().zip(&experience.calibrations) {
            track.calibration = *calibration;
        }
    } else {
        let spreads = model.spreads.iter().cycle();
        for ((track, limits), spread) in tracks.iter_mut().zip(&model.limits).zip(spreads) {
            track.calibration = Calibration::of_unknown_machine(limits.unit(), *spread);
        }
    }
    tracks
}
