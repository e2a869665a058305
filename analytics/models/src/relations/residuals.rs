//! Scores the rows of one series by a model.

use serde::{Deserialize, Serialize};

use super::experience::Experience;
use super::limits::{Excess, Limits, MIN_DEVIATIONS, RecentResiduals};
use super::matrix::Matrix;
use super::noise::NoiseProfile;
use super::rare_loads::UsualLoad;
use super::reader::{Example, ExampleReader, example_width};
use super::signals::Signal;
use super::sizes::Calibration;
use super::{Relations, TimedRow};
use crate::ModelError;

/// The threshold is at least this multiple of the limits.
const MIN_THRESHOLD: f64 = 1.25;
/// The share of the threshold below which an alarm ends.
const DEADBAND: f64 = 0.7;
/// A machine settles after a strong fault. Meanwhile the threshold is this share of the fault's strength, and falls by
/// this factor with each row.
const RECOVERY_SHARE: f64 = 0.55;
const RECOVERY_DECAY: f64 = 0.998;
/// The machine has settled once all its fields have been calm for so many rows.
const SETTLED_ROWS: u32 = 30;
/// A fault that showed in the last few residuals is over when their score is below this.
const STRONG_FAULT_END: f32 = 0.65;
/// The strength of a fault is its mean score over about so many rows, up to a limit.
const STRENGTH_ROWS: f64 = 100.0;
const MAX_STRENGTH: f64 = 6.0;
/// The detector without training is the better judge of a field that follows no other. The model reports only a deviation that is
/// this many times as large, and has lasted for so many rows.
const LONE_THRESHOLD: f64 = 1.5;
const LONE_ROWS: u64 = 24;
/// Calm rows that end an alarm.
const CALM_ROWS: u32 = 10;
/// A series that training has not seen is taken to be healthy for so many rows.
const CALIBRATION_ROWS: u32 = 64;
/// A deviation that lasts for so many rows and for an hour is accepted, so that it does not hide all later ones.
const MAX_ALARM_ROWS: u64 = 2000;
const MAX_ALARM_NS: i64 = 3_600_000_000_000;

/// How a field differs from its prediction in one row. All values are in the field's unit.
#[derive(Clone, Copy, Debug)]
pub struct Deviation {
    /// The threshold is 1.
    pub score: f64,
    /// Both are NaN if the field was not predicted in this row.
    pub actual: f64,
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
    /// Its score is owed to the rows before it.
    is_fading: bool,
}

/// The residuals of one field by one predictor.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct Track {
    /// Their mean in the training rows of this series.
    offset: f32,
    calibration: Calibration,
    recent: RecentResiduals,
    /// A second kind of residuals that is normal for this series.
    accepted: Option<Accepted>,
    /// The last few residuals have exceeded their limits, and are not back to normal yet.
    #[serde(default)]
    has_strong_fault: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Accepted {
    offset: f32,
    /// A factor on the limits.
    stretch: f32,
}

impl Track {
    /// Returns the excess, and the offset of the residuals that it refers to.
    fn push(
        &mut self,
        load: UsualLoad,
        signal: f32,
        residual: f32,
        limits: &Limits,
        noise: Option<&NoiseProfile>,
    ) -> (Excess, f32) {
        let centred = residual - self.offset;
        let bias = self.calibration.bias_at(signal - centred);
        let error = centred - bias;
        let stretch =
            self.calibration.stretch * noise.map_or(1.0, |it| it.stretch_at(signal - error));
        let scaled = load.scale(signal, error, limits.unit(), stretch);
        self.recent.push(self.offset + scaled);
        let mut statistics = self.recent.statistics(self.offset);
        let recent_score = limits.score_of_last_few(&statistics);
        if recent_score >= 1.0 {
            self.has_strong_fault = true;
        } else if self.has_strong_fault && recent_score < STRONG_FAULT_END {
            // The long statistics would report the fault for as many rows as they hold.
            self.has_strong_fault = false;
            self.recent.keep_last_few();
            statistics = self.recent.statistics(self.offset);
        }
        let excess = limits.excess(&statistics);
        if excess.score >= 1.0 {
            self.recent.forget_fault(&statistics);
        }
        if let Some(Accepted { offset, stretch }) = self.accepted {
            let mut other = limits.excess(&self.recent.statistics(offset));
            other.score /= stretch;
            if other.score < excess.score {
                return (other, offset + bias);
            }
        }
        (excess, self.offset + bias)
    }

    fn accept_recent(&mut self, limits: &Limits) {
        let (offset, deviation) = self.recent.moments();
        // The offset is known from few rows, and its error adds to that of the statistics.
        let stretch = std::f32::consts::SQRT_2 * (deviation / limits.unit()).max(1.0);
        self.accepted = Some(Accepted { offset, stretch });
    }
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Alarm {
    since: i64,
    rows: u64,
    calm_rows: u32,
    /// The mean score, as if the alarm had begun with calm rows. A spike at its onset adds little to it.
    strength: f64,
}

/// What a model remembers of one series. It can be saved.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Residuals {
    reader: ExampleReader,
    /// Those of the model, or of a machine of this size.
    signals: Vec<Signal>,
    /// In the order of the model's limits.
    tracks: Vec<Track>,
    /// The mean of each standardised signal in training. It is empty for a series that is new to the model.
    #[serde(default)]
    means: Vec<f32>,
    /// The alarm of each field.
    alarms: Vec<Option<Alarm>>,
    per_day: f64,
    strictness: f64,
    /// The least score that counts while the machine settles.
    recovery: f64,
    /// The rows since any field was near its threshold.
    #[serde(default)]
    calm_rows: u32,
    rows_to_calibrate: u32,
    is_unfit: bool,
}

impl Residuals {
    /// A series without `experience` is new to the model.
    pub(super) fn new(
        model: &Relations,
        experience: Option<&Experience>,
        per_day: f64,
        strictness: f64,
    ) -> Self {
        let mut tracks = vec![Track::default(); model.limits.len()];
        let offsets = experience.iter().flat_map(|it| &it.offsets);
        for (track, offset) in tracks.iter_mut().zip(offsets) {
            track.offset = *offset;
        }
        let calibrations = experience.iter().flat_map(|it| &it.calibrations);
        for (track, calibration) in tracks.iter_mut().zip(calibrations) {
            track.calibration = *calibration;
        }
        if experience.is_none() {
            let spreads = model.spreads.iter().cycle();
            for ((track, limits), spread) in tracks.iter_mut().zip(&model.limits).zip(spreads) {
                track.calibration = Calibration::of_unknown_machine(limits.unit(), *spread);
            }
        }
        let resized = experience.and_then(|it| it.signals.as_ref());
        Self {
            reader: ExampleReader::new(model.signals.len()),
            signals: resized.unwrap_or(&model.signals).clone(),
            tracks,
            means: experience.map(|it| it.means.clone()).unwrap_or_default(),
            alarms: vec![None; model.signals.len()],
            per_day,
            strictness,
            rows_to_calibrate: if experience.is_some() { 0 } else { CALIBRATION_ROWS },
            recovery: 0.0,
            calm_rows: 0,
            is_unfit: false,
        }
    }

    /// Records that the next row does not follow the last one.
    pub fn splice(&mut self) {
        self.reader.splice();
    }

    /// Whether it has accepted a lasting deviation: the machine is faulty, or the model is outdated.
    pub fn is_unfit(&self) -> bool {
        self.is_unfit
    }

    /// The deviation of each row and field. The model has to be the one that it was made by.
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
        for (at, row) in rows.iter().enumerate() {
            if let Some(example) = self.reader.read(&self.signals, row) {
                inputs.values.extend_from_slice(&example.inputs);
                examples.push((at, example, self.threshold()));
            }
        }
        if examples.is_empty() {
            return Ok(deviations);
        }

        let lasting = model.predictors[0].residuals(&inputs)?;
        let sudden = model.predictors[1].residuals(&inputs)?;
        for (number, (at, example, threshold)) in examples.into_iter().enumerate() {
            for field in (0..fields).filter(|field| !example.actual[*field].is_nan()) {
                let residuals = [lasting.row(number)[field], sudden.row(number)[field]];
                let Judgement { deviation, is_fading } =
                    self.judge(model, &example, field, residuals, threshold);
                if self.rows_to_calibrate == 0 {
                    let score = self.follow_alarm(model, field, rows[at].0, deviation.score);
                    // An alarm ends with the last row that is wrong itself.
                    let score = if is_fading { 0.0 } else { score };
                    deviations[at][field] = Deviation { score, ..deviation };
                }
            }
            self.follow_recovery();
            if self.rows_to_calibrate == 1 {
                (0..fields).for_each(|field| self.accept_recent(model, field));
            }
            self.rows_to_calibrate = self.rows_to_calibrate.saturating_sub(1);
        }
        Ok(deviations)
    }

    /// Lowers the threshold of a machine that settles, after each row.
    fn follow_recovery(&mut self) {
        self.calm_rows = self.calm_rows.saturating_add(1);
        self.recovery *= if self.calm_rows > SETTLED_ROWS { 0.0 } else { RECOVERY_DECAY };
    }

    /// The multiple of the limits that normal noise exceeds no more often than false alarms are allowed.
    fn threshold(&self) -> f64 {
        let chances = self.reader.rows_per_day() * self.tracks.len() as f64 / self.per_day;
        let deviations = (2.0 * chances.max(1.0).ln()).sqrt();
        self.strictness * MIN_THRESHOLD.max(deviations / MIN_DEVIATIONS)
    }

    fn judge(
        &mut self,
        model: &Relations,
        example: &Example,
        field: usize,
        residuals: [f32; 2],
        threshold: f64,
    ) -> Judgement {
        let scale = self.signals[field].scale;
        let mean = self.means.get(field).copied().unwrap_or_default();
        let load = UsualLoad::of(mean, model.spreads[field]);
        let judgements = [0, 1].map(|predictor| {
            let track = predictor * model.signals.len() + field;
            let signal = example.inputs[field];
            let (excess, offset) = self.tracks[track].push(
                load,
                signal,
                residuals[predictor],
                &model.limits[track],
                model.noise.get(track),
            );
            let predicted = signal - residuals[predictor] + offset;
            let stretch = self.tracks[track].calibration.stretch;
            let deviation = Deviation {
                score: f64::from(excess.score) / threshold,
                actual: example.actual[field],
                expected: example.origins[field] + scale * f64::from(predicted),
                scatter: excess.scatter.map(|size| scale * f64::from(stretch * size)),
                is_sudden: predictor == 1,
            };
            Judgement { deviation, is_fading: excess.is_fading }
        });
        let is_fading = judgements.iter().all(|it| it.is_fading || it.deviation.score < DEADBAND);
        let [lasting, sudden] = judgements.map(|it| it.deviation);
        // A prediction that the fault cannot lead astray explains it better.
        let shown = if lasting.score < DEADBAND && sudden.score >= 1.0 { sudden } else { lasting };
        let deviation = Deviation { score: lasting.score.max(sudden.score), ..shown };
        Judgement { deviation, is_fading }
    }

    /// Returns the score, which stays at the threshold while an alarm is within its deadband.
    fn follow_alarm(&mut self, model: &Relations, field: usize, time: i64, score: f64) -> f64 {
        let is_lone = model.explained(field).is_none();
        let score = if is_lone { score / LONE_THRESHOLD } else { score };
        if score >= DEADBAND {
            self.calm_rows = 0;
        }
        let score = if score < self.recovery { 0.0 } else { score };
        if self.alarms[field].is_none() && score < 1.0 {
            return score;
        }
        let alarm = self.alarms[field].get_or_insert(Alarm {
            since: time,
            rows: 0,
            calm_rows: 0,
            strength: 0.0,
        });
        alarm.strength += (score.min(MAX_STRENGTH) - alarm.strength) / STRENGTH_ROWS;
        self.recovery = self.recovery.max(RECOVERY_SHARE * alarm.strength);
        alarm.rows += u64::from(score >= DEADBAND);
        let is_reported = score >= DEADBAND && (!is_lone || alarm.rows >= LONE_ROWS);
        alarm.calm_rows = if score < DEADBAND { alarm.calm_rows + 1 } else { 0 };
        if alarm.calm_rows == CALM_ROWS {
            self.alarms[field] = None;
        } else if alarm.rows >= MAX_ALARM_ROWS && time.saturating_sub(alarm.since) >= MAX_ALARM_NS {
            self.alarms[field] = None;
            self.is_unfit = true;
            self.accept_recent(model, field);
        }
        if is_reported { score.max(1.0) } else { 0.0 }
    }

    fn accept_recent(&mut self, model: &Relations, field: usize) {
        let tracks = self.tracks.iter_mut().zip(&model.limits);
        for (track, limits) in tracks.skip(field).step_by(model.signals.len()) {
            track.accept_recent(limits);
        }
    }
}
