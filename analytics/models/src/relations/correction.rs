//! Trains the network that corrects a predictor's linear regression.
//!
//! The network's *targets* are the residuals (prediction errors) that the regression leaves. After
//! each *pass* of training it is judged on examples that were held back. The best state is kept,
//! and counts only for the fields that it clearly improves.

use rand::SeedableRng;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};

use super::matrix::Matrix;
use super::network::{MaskedNetwork, NetworkTrainer};
use super::ridge::OwnPast;
use crate::{FitOptions, ModelError};

/// The examples are cut into consecutive parts, and every fifth part is held back. Single rows
/// would be too like their neighbours.
const PARTS: usize = 25;
const HELD_BACK_EVERY: usize = 5;
/// The network is judged on at most so many examples.
const MAX_JUDGED_EXAMPLES: usize = 3000;

/// Many fields take more passes to learn, which a long history allows without overfitting.
const PASSES_PER_FIELD: usize = 2;
const EXAMPLES_PER_PASS: usize = 120;
const MIN_PASSES: usize = 12;
const MAX_PASSES: usize = 80;
/// A pass learns this many random batches, however long the history is.
const STEPS_PER_PASS: usize = 100;
/// A network that has improved no field after so many passes is given up.
const TRIAL_PASSES: usize = 3;

/// The network corrects a field if it leaves at most this share of the regression's error.
const MAX_ERROR_SHARE: f32 = 0.9;
/// Errors below this share of a field's deviation are not worth learning.
const MIN_UNIT: f32 = 0.01;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Correction {
    network: MaskedNetwork,
    /// The factor on the network's output for each field. It is 0 where the network does not help.
    gains: Vec<f32>,
}

impl Correction {
    /// Trains a network that hides the fields in these `groups`. `None` if it improves no field.
    /// `progress` gets the share that is done.
    pub fn learn(
        examples: &Matrix,
        mut targets: Matrix,
        split: &ExampleSplit,
        groups: Vec<usize>,
        own_past: OwnPast,
        options: &FitOptions,
        progress: &mut dyn FnMut(f64),
    ) -> Result<Option<Self>, ModelError> {
        let units = normalise_columns(&mut targets);
        let learned = LabelledExamples::select(examples, &targets, &split.learned);
        let held_back = LabelledExamples::select(examples, &targets, &split.held_back);

        let mut random = StdRng::seed_from_u64(options.seed);
        let network = MaskedNetwork::new(groups, own_past, &mut random);
        let mut trainer = NetworkTrainer::new(network, random);

        let passes = if options.epochs == 0 { default_passes(&targets) } else { options.epochs };
        let mut best = None;
        let mut best_improvement = 0.0;
        for pass in 0..passes {
            if pass == TRIAL_PASSES && best.is_none() {
                break;
            }
            let done = pass as f64 / passes as f64;
            progress(done);

            // The rate falls evenly, and is that of the options on average.
            let rate = 2.0 * options.rate * (1.0 - done);
            for _ in 0..STEPS_PER_PASS {
                trainer.step(&learned.examples, &learned.targets, rate as f32)?;
            }

            let shares = held_back.error_shares(&trainer.network)?;
            let improvement: f32 =
                shares.iter().map(|share| (MAX_ERROR_SHARE - share).max(0.0)).sum();
            if improvement > best_improvement {
                best_improvement = improvement;
                best = Some(Self::new(trainer.network.clone(), &shares, &units));
            }
        }
        Ok(best)
    }

    fn new(network: MaskedNetwork, error_shares: &[f32], units: &[f32]) -> Self {
        // The gain of an improved field undoes the normalisation of its targets.
        let gains = error_shares
            .iter()
            .zip(units)
            .map(|(share, unit)| if *share < MAX_ERROR_SHARE { *unit } else { 0.0 });
        Self { network, gains: gains.collect() }
    }

    pub fn corrects(&self, field: usize) -> bool {
        self.gains[field] > 0.0
    }

    /// Subtracts what the network predicts from the regression's `residuals` of these examples.
    pub fn apply(&self, examples: &Matrix, residuals: &mut Matrix) -> Result<(), ModelError> {
        let outputs = self.network.predict(examples)?.values;
        let gains = self.gains.iter().cycle();
        for ((residual, output), gain) in residuals.values.iter_mut().zip(outputs).zip(gains) {
            *residual -= gain * output;
        }
        Ok(())
    }

    /// Whether all parts are for this many fields. Those of a damaged file may not be.
    pub fn is_valid_for(&self, fields: usize) -> bool {
        self.gains.len() == fields && self.network.is_valid_for(fields)
    }
}

/// Divides each column by its usual size, its *unit*, and returns the units.
fn normalise_columns(targets: &mut Matrix) -> Vec<f32> {
    let units: Vec<f32> = (0..targets.width).map(|field| targets.rms(field) + MIN_UNIT).collect();
    for (target, unit) in targets.values.iter_mut().zip(units.iter().cycle()) {
        *target /= unit;
    }
    units
}

fn default_passes(targets: &Matrix) -> usize {
    let needed = PASSES_PER_FIELD * targets.width;
    needed.min(targets.height() / EXAMPLES_PER_PASS).clamp(MIN_PASSES, MAX_PASSES)
}

/// The indices of the examples that the network learns, and of those that it is judged on.
pub struct ExampleSplit {
    learned: Vec<usize>,
    pub held_back: Vec<usize>,
}

impl ExampleSplit {
    pub fn new(count: usize) -> Self {
        let (held_back, learned): (Vec<usize>, _) = (0..count).partition(|row| {
            let part = row * PARTS / count;
            part % HELD_BACK_EVERY == HELD_BACK_EVERY / 2
        });
        let stride = held_back.len().div_ceil(MAX_JUDGED_EXAMPLES);
        Self { learned, held_back: held_back.into_iter().step_by(stride).collect() }
    }
}

/// Examples with the outputs that the network should have.
struct LabelledExamples {
    examples: Matrix,
    targets: Matrix,
}

impl LabelledExamples {
    fn select(examples: &Matrix, targets: &Matrix, rows: &[usize]) -> Self {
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
            let with_network: f32 = pairs.map(|(target, output)| (target - output).abs()).sum();
            let without_network: f32 = self.targets.column(field).map(f32::abs).sum();
            with_network / without_network
        });
        Ok(shares.collect())
    }
}
