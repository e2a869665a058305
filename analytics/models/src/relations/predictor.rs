//! Predicts each field by a ridge regression, and corrects that by a network where this is better on held-back examples.

use rand::SeedableRng;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};

use super::examples::Examples;
use super::matrix::Matrix;
use super::network::{Learner, MAX_GROUPS, MaskedNetwork};
use super::reader::example_width;
use super::ridge::{self, OwnPast};
use super::twins::Twins;
use crate::{FitOptions, ModelError};

/// With fewer examples a network learns only their noise.
const MIN_NETWORK_EXAMPLES: usize = 1000;
/// One in five of so many consecutive parts is held back from the network. Single rows would be too like their neighbours.
const PARTS: usize = 25;
const HELD_BACK_EVERY: usize = 5;
/// The network is judged on at most so many examples.
const MAX_JUDGED_EXAMPLES: usize = 3000;
/// Many fields take more passes to learn, which a long history allows without overfitting.
const MIN_PASSES: usize = 12;
const MAX_PASSES: usize = 80;
const PASSES_PER_FIELD: usize = 2;
const EXAMPLES_PER_PASS: usize = 120;
const STEPS_PER_PASS: usize = 100;
/// A network that has improved no field after so many passes is given up.
const TRIAL_PASSES: usize = 3;
/// The network corrects a field if it leaves at most this share of the regression's error.
const MAX_ERROR_SHARE: f32 = 0.9;
/// Errors below this share of a field's deviation are not worth learning.
const MIN_UNIT: f32 = 0.01;
/// An explanation names at most so many fields, if all others have less than this share of the largest weight.
const MAX_LEADERS: usize = 3;
const LEADER_SHARE: f32 = 0.4;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Predictor {
    /// They turn an example into the residuals of the regression.
    weights: Matrix,
    correction: Option<Correction>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Correction {
    network: MaskedNetwork,
    /// The factor on its output for each field. It is 0 where the network does not help.
    gains: Vec<f32>,
}

impl Predictor {
    /// Also returns the residuals of the examples, as large as those of unseen ones. `progress` gets the share that is done.
    pub fn fit(
        all: &Examples,
        own_past: OwnPast,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<(Self, Matrix), ModelError> {
        let Examples { inputs: examples, ranges: series, .. } = all;
        let twins = match own_past {
            OwnPast::Hidden => Twins::find(all)?,
            OwnPast::Seen => Twins::default(),
        };
        let within_series = all.within_series();
        let mut predictor =
            Self { weights: ridge::fit(&within_series, own_past, &twins)?, correction: None };
        let mut unseen = ridge::cross_validate(&within_series, own_past, &twins)?;
        let has_inputs = predictor.weights.width > 1 || own_past == OwnPast::Seen;
        if examples.height() < MIN_NETWORK_EXAMPLES || !has_inputs {
            return Ok((predictor, unseen));
        }

        let split = Split::of(examples.height());
        predictor.correction =
            predictor.learn_correction(all, &split, own_past, &twins, options, progress)?;
        if let Some(correction) = &predictor.correction {
            let corrected = predictor.residuals(examples)?.centred(series, unseen.width);
            let held_back = corrected.select(split.held_back.iter().copied());
            for field in (0..corrected.width).filter(|field| correction.gains[*field] > 0.0) {
                let overfit = (held_back.rms(field) / corrected.rms(field)).max(1.0);
                for (row, residual) in corrected.column(field).enumerate() {
                    unseen.row_mut(row)[field] = overfit * residual;
                }
            }
        }
        Ok((predictor, unseen))
    }

    /// For each example and field, the standardised signal less its prediction.
    pub fn residuals(&self, examples: &Matrix) -> Result<Matrix, ModelError> {
        let mut residuals = ridge::residuals(&self.weights, examples)?;
        if let Some(Correction { network, gains }) = &self.correction {
            let outputs = network.predict(examples)?.values;
            for ((residual, output), gain) in
                residuals.values.iter_mut().zip(outputs).zip(gains.iter().cycle())
            {
                *residual -= gain * output;
            }
        }
        Ok(residuals)
    }

    /// Whether the network has found relations that are not linear.
    pub fn has_curves(&self) -> bool {
        self.correction.is_some()
    }

    pub fn fits(&self, fields: usize) -> bool {
        self.weights.has_size(example_width(fields), fields)
            && self.correction.iter().all(|it| it.gains.len() == fields && it.network.fits(fields))
    }

    /// See [`super::Relations::leaders`].
    pub fn leaders(&self, field: usize) -> Vec<usize> {
        let mut others: Vec<usize> =
            (0..self.weights.width).filter(|other| *other != field).collect();
        others.sort_by(|one, other| {
            self.influence(*other, field).total_cmp(&self.influence(*one, field))
        });
        // A small largest weight means that the relation is the network's.
        let largest =
            others.first().map_or(0.0, |first| self.influence(*first, field)).max(LEADER_SHARE);
        others.retain(|other| self.influence(*other, field) >= LEADER_SHARE * largest);
        if others.len() > MAX_LEADERS { Vec::new() } else { others }
    }

    /// The weight of one field's last two values in the regression of another.
    fn influence(&self, of: usize, on: usize) -> f32 {
        (self.weights.row(of)[on] + self.weights.row(self.weights.width + of)[on]).abs()
    }

    /// Puts fields that depend on each other into different groups, so that one is seen while the other is hidden. Twins are hidden
    /// together.
    fn groups(&self, twins: &Twins) -> Vec<usize> {
        let mut groups: Vec<usize> = Vec::new();
        for field in 0..self.weights.width {
            if let Some(first) = twins.first_of(field) {
                groups.push(groups[first]);
                continue;
            }
            let mut conflicts = [0.0f32; MAX_GROUPS];
            for (other, group) in groups.iter().enumerate() {
                conflicts[*group] +=
                    MIN_UNIT + self.influence(other, field) + self.influence(field, other);
            }
            let least =
                (0..MAX_GROUPS).min_by(|one, other| conflicts[*one].total_cmp(&conflicts[*other]));
            groups.push(least.unwrap_or(0));
        }
        groups
    }

    fn learn_correction(
        &self,
        all: &Examples,
        split: &Split,
        own_past: OwnPast,
        twins: &Twins,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Option<Correction>, ModelError> {
        let Examples { inputs: examples, ranges: series, .. } = all;
        let mut targets = self.residuals(examples)?.centred(series, self.weights.width);
        let units: Vec<f32> =
            (0..targets.width).map(|field| targets.rms(field) + MIN_UNIT).collect();
        targets
            .values
            .iter_mut()
            .zip(units.iter().cycle())
            .for_each(|(target, unit)| *target /= unit);
        let learned = Lesson::of(examples, &targets, &split.learned);
        let held_back = Lesson::of(examples, &targets, &split.held_back);

        let mut random = StdRng::seed_from_u64(options.seed);
        let mut learner =
            Learner::new(MaskedNetwork::new(self.groups(twins), own_past, &mut random), random);
        let passes = if options.epochs == 0 { default_passes(&targets) } else { options.epochs };
        let mut best = None;
        let mut best_gain = 0.0;
        for pass in 0..passes {
            if pass == TRIAL_PASSES && best.is_none() {
                break;
            }
            let done = pass as f64 / passes as f64;
            progress(done);
            // The rate falls evenly, and is that of the options on average.
            let rate = 2.0 * options.rate * (1.0 - done);
            for _ in 0..STEPS_PER_PASS {
                learner.step(&learned.examples, &learned.targets, rate as f32)?;
            }
            let shares = held_back.error_shares(&learner.network)?;
            let gain: f32 = shares.iter().map(|share| (MAX_ERROR_SHARE - share).max(0.0)).sum();
            if gain > best_gain {
                best_gain = gain;
                let gains = shares
                    .iter()
                    .zip(&units)
                    .map(|(share, unit)| if *share < MAX_ERROR_SHARE { *unit } else { 0.0 });
                best =
                    Some(Correction { network: learner.network.clone(), gains: gains.collect() });
            }
        }
        Ok(best)
    }
}

fn default_passes(targets: &Matrix) -> usize {
    let needed = PASSES_PER_FIELD * targets.width;
    needed.min(targets.height() / EXAMPLES_PER_PASS).clamp(MIN_PASSES, MAX_PASSES)
}

/// The examples that the network learns, and those that it is judged on.
struct Split {
    learned: Vec<usize>,
    held_back: Vec<usize>,
}

impl Split {
    fn of(count: usize) -> Self {
        let is_held_back =
            |row: &usize| row * PARTS / count % HELD_BACK_EVERY == HELD_BACK_EVERY / 2;
        let (held_back, learned): (Vec<usize>, _) = (0..count).partition(is_held_back);
        let stride = held_back.len().div_ceil(MAX_JUDGED_EXAMPLES);
        Self { learned, held_back: held_back.into_iter().step_by(stride).collect() }
    }
}

/// Examples with the outputs that the network should have.
struct Lesson {
    examples: Matrix,
    targets: Matrix,
}

impl Lesson {
    fn of(examples: &Matrix, targets: &Matrix, rows: &[usize]) -> Self {
        Self {
            examples: examples.select(rows.iter().copied()),
            targets: targets.select(rows.iter().copied()),
        }
    }

    /// For each field, the mean error with the network over that without it.
    fn error_shares(&self, network: &MaskedNetwork) -> Result<Vec<f32>, ModelError> {
        let outputs = network.predict(&self.examples)?;
        let shares = (0..outputs.width).map(|field| {
            let pairs = self.targets.column(field).zip(outputs.column(field));
            let left: f32 = pairs.map(|(target, output)| (target - output).abs()).sum();
            left / self.targets.column(field).map(f32::abs).sum::<f32>()
        });
        Ok(shares.collect())
    }
}
