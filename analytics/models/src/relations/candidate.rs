//! One attempt at a model of relations: two predictors, and the alarm limits that they need.
//!
//! Training builds several candidates, from scratch or from a base model, and keeps the best.
//!
//! A *fleet* has one series of rows for each machine. A *signal* is a standardised field, and a
//! *residual* is a signal minus its prediction. The *lasting* predictor does not see a field's own
//! past, and the *sudden* one does. A *track* is the residuals of one field by one predictor.

use super::calibration::{Calibration, stretches};
use super::examples::{Examples, MIN_ROWS};
use super::limits::{HEALTHY_SHARE, Limits, statistics_of, unit_of};
use super::matrix::Matrix;
use super::noise::NoiseProfile;
use super::outages::HealthyExamples;
use super::predictor::Predictor;
use super::rare_loads::{KnownLoads, UsualLoad};
use super::ridge::OwnPast;
use super::signals::FleetSignals;
use super::{Fleet, Relations, SUDDEN, track_index};
use crate::numeric::quantile;
use crate::{FitOptions, ModelError};

/// There are two predictors, and the first is fitted again if the history has outages.
const MAX_FITS: f64 = 3.0;
/// A machine is like those of a base model if its errors are at most this many times theirs.
const MAX_ALIKE_ERROR: f32 = 2.0;

pub struct Candidate {
    pub signals: FleetSignals,
    /// The deviation of each signal within a series.
    pub spreads: Vec<f32>,
    /// The lasting predictor, and the sudden one.
    pub predictors: [Predictor; 2],
    /// The limits of each track.
    pub limits: Vec<Limits>,
    /// The noise profile of each track.
    pub noise: Vec<NoiseProfile>,
    /// The known loads of each track.
    pub loads: Vec<KnownLoads>,
    /// There is one for each series.
    pub machines: Vec<MachineFit>,
    pub history: HealthyExamples,
}

/// What sets the residuals of one machine apart from those of its fleet.
#[derive(Default)]
pub struct MachineFit {
    /// Whether the machine has had enough examples for the other members to mean anything.
    pub is_known: bool,
    /// The mean of each standardised signal.
    pub means: Vec<f32>,
    /// The mean residual of each track.
    pub offsets: Vec<f32>,
    /// The slope and the size of the residuals of each track.
    pub calibrations: Vec<Calibration>,
}

/// Whose rows the predictors were fitted to. If other machines had a part, a machine's residuals
/// may have a slope of their own.
#[derive(Clone, Copy, PartialEq, Eq)]
enum LearnedFrom {
    SameMachine,
    OtherMachines,
}

impl Candidate {
    /// Trains both predictors. `progress` gets the share that is done.
    pub fn from_scratch(
        fleet: &Fleet,
        signals: FleetSignals,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Self, ModelError> {
        let mut history =
            HealthyExamples::without_stops(Examples::read(fleet, &signals)?, &signals);
        let mut finished_fits = 0.0;
        let mut fit = |examples: &Examples, own_past| {
            let mut report = |done| progress((finished_fits + done) / MAX_FITS);
            let fitted = Predictor::fit(examples, own_past, options, &mut report);
            finished_fits += 1.0;
            fitted
        };

        let (mut lasting, mut lasting_residuals) = fit(&history.examples, OwnPast::Hidden)?;
        if history.leave_out_faults(&lasting_residuals) {
            (lasting, lasting_residuals) = fit(&history.examples, OwnPast::Hidden)?;
        }
        let (sudden, sudden_residuals) = fit(&history.examples, OwnPast::Seen)?;

        let spreads = history.examples.spreads();
        let mut candidate = Self::new(signals, spreads, [lasting, sudden], history);
        let learned_from =
            if fleet.len() > 1 { LearnedFrom::OtherMachines } else { LearnedFrom::SameMachine };
        candidate.calibrate(&[lasting_residuals, sudden_residuals], learned_from)?;
        Ok(candidate)
    }

    /// Keeps the predictors of `base`, and fits only the limits and what sets each machine apart.
    pub fn from_base(
        fleet: &Fleet,
        signals: FleetSignals,
        base: &Relations,
    ) -> Result<Self, ModelError> {
        let mut history =
            HealthyExamples::without_stops(Examples::read(fleet, &signals)?, &signals);
        let [lasting, sudden] = &base.predictors;
        let Examples { inputs, ranges, .. } = &history.examples;
        let centred = lasting.residuals(inputs)?.centred(ranges, base.signals.len());
        history.leave_out_faults(&centred);

        let inputs = &history.examples.inputs;
        let residuals = [lasting.residuals(inputs)?, sudden.residuals(inputs)?];
        let mut candidate =
            Self::new(signals, base.spreads.clone(), base.predictors.clone(), history);
        candidate.calibrate(&residuals, LearnedFrom::OtherMachines)?;

        candidate.noise.clone_from(&base.noise);
        for (limits, base_limits) in candidate.limits.iter_mut().zip(&base.limits) {
            limits.adapt_to(*base_limits);
        }
        Ok(candidate)
    }

    /// A candidate without limits. [`Self::calibrate`] must follow.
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
            loads: Vec::new(),
            machines,
            history,
        }
    }

    /// Sets the limits. `unseen` has each predictor's residuals as they are on examples that it was
    /// not fitted to.
    fn calibrate(
        &mut self,
        unseen: &[Matrix; 2],
        learned_from: LearnedFrom,
    ) -> Result<(), ModelError> {
        let fields = self.spreads.len();
        let mut highest_scores = vec![0.0f64; self.history.examples.inputs.height()];
        for (predictor, unseen) in unseen.iter().enumerate() {
            let fitted = self.predictors[predictor].residuals(&self.history.examples.inputs)?;
            for field in 0..fields {
                let residuals = self.calibrate_machines(field, &fitted, unseen, learned_from);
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

        // Each of many fields exceeds its limits now and then, but a healthy row should exceed
        // none.
        let factor = quantile(&highest_scores, HEALTHY_SHARE).max(1.0);
        for (track, limits) in self.limits.iter_mut().enumerate() {
            limits.widen(factor as f32);
            if let Some(step) = self.history.examples.flag_step(track % fields) {
                limits.allow_for_flag(step);
            }
        }
        Ok(())
    }

    /// Appends the next track's noise profile, and its offset and calibration for each machine.
    /// Returns the residuals of all machines, as a usual machine at a usual load would have them.
    fn calibrate_machines(
        &mut self,
        field: usize,
        fitted: &Matrix,
        unseen: &Matrix,
        learned_from: LearnedFrom,
    ) -> Vec<f32> {
        let examples = &self.history.examples;
        let spread = self.spreads[field];
        let mut by_machine = Vec::new();
        for (machine, range) in self.machines.iter_mut().zip(&examples.ranges) {
            let rows = examples.with_value(field, range.clone());
            let mean = unseen.mean_of(field, rows.clone());
            let mut residuals = MachineResiduals {
                signals: rows.clone().map(|row| examples.inputs.row(row)[field]).collect(),
                residuals: rows.clone().map(|row| unseen.row(row)[field] - mean).collect(),
                load: UsualLoad::new(machine.means[field], spread),
                calibration: Calibration::default(),
            };
            if learned_from == LearnedFrom::OtherMachines {
                residuals.remove_slope(spread);
            }
            // The offset comes from the fitted predictor, because that is the one that detection
            // uses.
            machine.offsets.push(fitted.mean_of(field, rows));
            by_machine.push(residuals);
        }

        let pooled = pool_at_usual_size(&mut by_machine);
        for (machine, residuals) in self.machines.iter_mut().zip(&by_machine) {
            machine.calibrations.push(residuals.calibration);
        }

        let predictions: Vec<f32> =
            by_machine.iter().flat_map(MachineResiduals::predictions).collect();
        self.noise.push(NoiseProfile::fit(&predictions, &pooled));

        let known = KnownLoads::of(&predictions);
        self.loads.push(known);
        for residuals in &mut by_machine {
            residuals.load.known = Some(known);
        }

        let unit = unit_of(&pooled);
        by_machine.iter().flat_map(|residuals| residuals.at_usual_load(unit)).collect()
    }

    /// Whether each field that follows others in a base model does so about as closely here. The
    /// candidate must have the base's signals.
    pub fn is_as_exact_as(&self, base: &Relations) -> bool {
        let mut followers =
            (0..self.spreads.len()).filter(|field| base.explained(*field).is_some());
        followers
            .all(|field| self.limits[field].unit() <= MAX_ALIKE_ERROR * base.limits[field].unit())
    }

    /// The geometric mean of the errors of the more exact predictor, each in the unit of its field.
    pub fn error(&self) -> f64 {
        self.error_of(SUDDEN, &Vec::from_iter(0..self.spreads.len()))
    }

    /// The same for one predictor and some fields.
    pub fn error_of(&self, predictor: usize, fields: &[usize]) -> f64 {
        let mut sum = 0.0;
        for (series, machine) in self.machines.iter().enumerate() {
            for field in fields {
                let track = track_index(predictor, *field, self.spreads.len());
                let unit = self.limits[track].unit() * machine.calibrations[track].stretch;
                sum += (f64::from(unit) * self.signals.of_series(series)[*field].scale).ln();
            }
        }
        (sum / (fields.len() * self.machines.len()) as f64).exp()
    }
}

/// Sets each machine's stretch, the factor by which its residuals exceed a usual machine's, and
/// returns all residuals divided by it. One noisy machine thus does not widen its fleet's limits.
fn pool_at_usual_size(machines: &mut [MachineResiduals]) -> Vec<f32> {
    let residuals: Vec<&[f32]> = machines.iter().map(|machine| &machine.residuals[..]).collect();
    let stretches = stretches(&residuals);

    let mut pooled = Vec::new();
    for (machine, stretch) in machines.iter_mut().zip(stretches) {
        machine.calibration.stretch = stretch;
        pooled.extend(machine.residuals.iter().map(|residual| residual / stretch));
    }
    pooled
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

    /// Takes out the part of the residuals that grows with the prediction.
    fn remove_slope(&mut self, spread: f32) {
        let predictions: Vec<f32> = self.predictions().collect();
        self.calibration = Calibration::fit(&predictions, &self.residuals, spread);
        for (residual, prediction) in self.residuals.iter_mut().zip(predictions) {
            *residual -= self.calibration.bias_at(prediction);
        }
    }

    /// Scales down the residuals at rare loads. `unit` is the usual size of the fleet's residuals.
    fn at_usual_load(&self, unit: f32) -> impl Iterator<Item = f32> {
        self.signals.iter().zip(&self.residuals).map(move |(signal, residual)| {
            let stretch = self.calibration.stretch;
            self.load.scale(*signal, *residual, unit, stretch)
        })
    }
}
