//! Predictors for a history, and the limits that their residuals in it give.

use super::examples::{Examples, MIN_ROWS};
use super::limits::{HEALTHY_SHARE, Limits, statistics_of, unit_of};
use super::matrix::Matrix;
use super::noise::NoiseProfile;
use super::outages::HealthyExamples;
use super::predictor::Predictor;
use super::rare_loads::UsualLoad;
use super::ridge::OwnPast;
use super::signals::FleetSignals;
use super::sizes::{Calibration, stretches};
use super::{Fleet, Relations};
use crate::numeric::quantile;
use crate::{FitOptions, ModelError};

/// There are two predictors, and the first is fitted again if the history has outages.
const MAX_FITS: f64 = 3.0;
/// A machine is like those of a base model if its errors are at most this many times theirs.
const MAX_ALIKE_ERROR: f32 = 2.0;

pub struct Candidate {
    pub signals: FleetSignals,
    pub spreads: Vec<f32>,
    pub predictors: [Predictor; 2],
    pub limits: Vec<Limits>,
    pub noise: Vec<NoiseProfile>,
    /// There is one for each series.
    pub machines: Vec<MachineFit>,
    pub history: HealthyExamples,
}

/// What sets the residuals of one series apart. All but `means` are in the order of the limits.
#[derive(Default)]
pub struct MachineFit {
    /// Whether it has had enough examples to tell.
    pub is_known: bool,
    /// The mean of each standardised signal.
    pub means: Vec<f32>,
    pub offsets: Vec<f32>,
    pub calibrations: Vec<Calibration>,
}

/// Whom the predictors have learned from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Teacher {
    SameMachine,
    OtherMachines,
}

impl Candidate {
    pub fn from_scratch(
        fleet: &Fleet,
        signals: FleetSignals,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Self, ModelError> {
        let mut history = HealthyExamples::without_stops(Examples::of(fleet, &signals)?, &signals);
        let mut finished = 0.0;
        let mut fit = |examples: &Examples, own_past| {
            let mut report = |done| progress((finished + done) / MAX_FITS);
            let fitted = Predictor::fit(examples, own_past, options, &mut report);
            finished += 1.0;
            fitted
        };
        let (mut lasting, mut lasting_residuals) = fit(&history.examples, OwnPast::Hidden)?;
        if history.leave_out_faults(&lasting_residuals) {
            (lasting, lasting_residuals) = fit(&history.examples, OwnPast::Hidden)?;
        }
        let (sudden, sudden_residuals) = fit(&history.examples, OwnPast::Seen)?;
        let spreads = history.examples.spreads();
        let mut candidate = Self::new(signals, spreads, [lasting, sudden], history);
        let teacher = if fleet.len() > 1 { Teacher::OtherMachines } else { Teacher::SameMachine };
        candidate.calibrate(&[lasting_residuals, sudden_residuals], teacher)?;
        Ok(candidate)
    }

    pub fn from_base(
        fleet: &Fleet,
        signals: FleetSignals,
        base: &Relations,
    ) -> Result<Self, ModelError> {
        let mut history = HealthyExamples::without_stops(Examples::of(fleet, &signals)?, &signals);
        let [lasting, sudden] = &base.predictors;
        let Examples { inputs, ranges, .. } = &history.examples;
        let centred = lasting.residuals(inputs)?.centred(ranges, base.signals.len());
        history.leave_out_faults(&centred);
        let inputs = &history.examples.inputs;
        let residuals = [lasting.residuals(inputs)?, sudden.residuals(inputs)?];
        let mut candidate =
            Self::new(signals, base.spreads.clone(), base.predictors.clone(), history);
        candidate.calibrate(&residuals, Teacher::OtherMachines)?;
        candidate.noise.clone_from(&base.noise);
        for (own, of_base) in candidate.limits.iter_mut().zip(&base.limits) {
            own.adapt_to(*of_base);
        }
        Ok(candidate)
    }

    fn new(
        signals: FleetSignals,
        spreads: Vec<f32>,
        predictors: [Predictor; 2],
        history: HealthyExamples,
    ) -> Self {
        let series = history.examples.ranges.iter().zip(history.examples.means());
        let machines = series.map(|(examples, means)| MachineFit {
            is_known: examples.len() >= MIN_ROWS,
            means,
            ..MachineFit::default()
        });
        let machines = machines.collect();
        Self {
            signals,
            spreads,
            predictors,
            limits: Vec::new(),
            noise: Vec::new(),
            machines,
            history,
        }
    }

    /// Sets the limits from each predictor's residuals of unseen examples.
    fn calibrate(&mut self, unseen: &[Matrix; 2], teacher: Teacher) -> Result<(), ModelError> {
        let fields = self.spreads.len();
        let mut highest_scores = vec![0.0f64; self.history.examples.inputs.height()];
        for (predictor, unseen) in unseen.iter().enumerate() {
            let fitted = self.predictors[predictor].residuals(&self.history.examples.inputs)?;
            for field in 0..fields {
                let residuals = self.calibrate_machines(field, &fitted, unseen, teacher);
                let examples = &self.history.examples;
                let limits = Limits::fit(&residuals, examples.rows_per_day);
                let rows = examples.with_value(field, 0..unseen.height());
                for (row, statistics) in rows.zip(statistics_of(&residuals)) {
                    let score = limits.excess(&statistics).score;
                    highest_scores[row] = highest_scores[row].max(score.into());
                }
                self.limits.push(limits);
            }
        }
        // Each of many fields exceeds its limits now and then, but a healthy row should exceed none.
        let factor = quantile(&highest_scores, HEALTHY_SHARE).max(1.0);
        for (track, limits) in self.limits.iter_mut().enumerate() {
            limits.widen(factor as f32);
            if let Some(step) = self.history.examples.flag_step(track % fields) {
                limits.allow_for_flag(step);
            }
        }
        Ok(())
    }

    /// Notes what sets each machine apart in one field, and returns the residuals of all as a usual machine would have them.
    fn calibrate_machines(
        &mut self,
        field: usize,
        fitted: &Matrix,
        unseen: &Matrix,
        teacher: Teacher,
    ) -> Vec<f32> {
        let examples = &self.history.examples;
        let spread = self.spreads[field];
        let mut tracks = Vec::new();
        for (machine, range) in self.machines.iter_mut().zip(&examples.ranges) {
            let rows = || examples.with_value(field, range.clone());
            let mean = unseen.mean_of(field, rows());
            let mut track = MachineResiduals {
                signals: rows().map(|row| examples.inputs.row(row)[field]).collect(),
                residuals: rows().map(|row| unseen.row(row)[field] - mean).collect(),
                load: UsualLoad::of(machine.means[field], spread),
                calibration: Calibration::default(),
            };
            if teacher == Teacher::OtherMachines {
                track.remove_slope(spread);
            }
            machine.offsets.push(fitted.mean_of(field, rows()));
            tracks.push(track);
        }

        let stretches = stretches(&Vec::from_iter(tracks.iter().map(|it| &it.residuals[..])));
        let mut pooled = Vec::new();
        for (track, stretch) in tracks.iter_mut().zip(stretches) {
            track.calibration.stretch = stretch;
            pooled.extend(track.residuals.iter().map(|residual| residual / stretch));
        }
        for (machine, track) in self.machines.iter_mut().zip(&tracks) {
            machine.calibrations.push(track.calibration);
        }
        let predictions: Vec<f32> = tracks.iter().flat_map(MachineResiduals::predictions).collect();
        self.noise.push(NoiseProfile::fit(&predictions, &pooled));
        let unit = unit_of(&pooled);
        tracks.iter().flat_map(|track| track.at_usual_load(unit)).collect()
    }

    /// Whether each field that follows others in a base model does so about as closely here. It has to have the base's signals.
    pub fn is_as_exact_as(&self, base: &Relations) -> bool {
        let mut followers =
            (0..self.spreads.len()).filter(|field| base.explained(*field).is_some());
        followers
            .all(|field| self.limits[field].unit() <= MAX_ALIKE_ERROR * base.limits[field].unit())
    }

    /// The geometric mean of the errors of the more exact predictor, each in the unit of its field.
    pub fn error(&self) -> f64 {
        let fields = self.spreads.len();
        let mut sum = 0.0;
        for (series, machine) in self.machines.iter().enumerate() {
            for (field, signal) in self.signals.of_series(series).iter().enumerate() {
                let track = fields + field;
                let unit = self.limits[track].unit() * machine.calibrations[track].stretch;
                sum += (f64::from(unit) * signal.scale).ln();
            }
        }
        (sum / (fields * self.machines.len()) as f64).exp()
    }
}

/// The residuals of one machine and field, whose mean is 0.
struct MachineResiduals {
    signals: Vec<f32>,
    residuals: Vec<f32>,
    load: UsualLoad,
    calibration: Calibration,
}

impl MachineResiduals {
    fn predictions(&self) -> impl Iterator<Item = f32> {
        self.signals.iter().zip(&self.residuals).map(|(signal, residual)| signal - residual)
    }

    fn remove_slope(&mut self, spread: f32) {
        let predictions: Vec<f32> = self.predictions().collect();
        self.calibration = Calibration::fit(&predictions, &self.residuals, spread);
        for (residual, prediction) in self.residuals.iter_mut().zip(predictions) {
            *residual -= self.calibration.bias_at(prediction);
        }
    }

    fn at_usual_load(&self, unit: f32) -> impl Iterator<Item = f32> {
        self.signals.iter().zip(&self.residuals).map(move |(signal, residual)| {
            let stretch = self.calibration.stretch;
            self.load.scale(*signal, *residual, unit, stretch)
        })
    }
}
