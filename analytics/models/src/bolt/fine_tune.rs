//! Fine-tunes the output block of Chronos-Bolt, its *head*, on a machine's history.
//!
//! A *window* is a history and the values that followed it. The transformer stays frozen, so it
//! runs only once for each window, and the head is then trained on its states by the quantile loss.
//!
//! Each series is split in time: the first 70 % train, the next 15 % choose the epoch, and the last
//! 15 % only decide whether the result is kept.

use burn::tensor::activation::relu;
use burn::tensor::{Device, Tensor};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use serde::Serialize;

use super::checkpoint::{Checkpoint, REPORT_KEY};
use super::config::BoltConfig;
use super::context::SeriesContext;
use super::error::BoltError;
use super::layers::{ResidualBlock, matrix, to_vec};
use super::network::{BoltNetwork, head_layout};
use super::sampling::{SeriesPart, TuningWindow, sample_windows, varying_series};
use crate::network::adam::Adam;

/// The shortest series that is used. Its held-back part then covers a whole forecast.
pub const MIN_STEPS: usize = 512;

/// The share by which the held-back loss must fall.
const MIN_GAIN: f64 = 0.01;

/// Targets are clipped to this many deviations, so that a step after a nearly flat history does not
/// dominate the loss.
const MAX_TARGET: f32 = 10.0;

const BATCH_WINDOWS: usize = 64;
/// The rate of the first epoch. It falls evenly from there.
const LEARNING_RATE: f32 = 1e-3;

/// Hyperparameters of [`fine_tune`].
#[derive(Clone, Copy, Debug)]
pub struct TuneOptions {
    /// Passes over the training windows.
    pub epochs: usize,
    /// Training windows at most. Validation and the decision each take an eighth of that. It bounds
    /// the time.
    pub windows: usize,
    /// Seed of sampling and shuffling.
    pub seed: u64,
}

impl Default for TuneOptions {
    fn default() -> Self {
        Self { epochs: 12, windows: 3072, seed: 1 }
    }
}

/// How far [`fine_tune`] is.
#[derive(Clone, Copy, Debug)]
pub enum Stage {
    /// The frozen layers have encoded `done` of all windows.
    Encoding { done: usize, windows: usize },
    /// An epoch has ended with this validation loss.
    Training { epoch: usize, epochs: usize, loss: f64 },
}

/// What fine-tuning has used and achieved. The fields' names are keys of the JSON output.
#[derive(Clone, Debug, Serialize)]
pub struct TuneReport {
    /// The name of the model that it started from.
    pub from: String,
    /// Series that were used.
    pub series: usize,
    /// Series that were too short, or constant.
    pub skipped_series: usize,
    /// Training windows.
    pub windows: usize,
    /// The epoch with the lowest validation loss; 0 if none beat the start.
    pub epoch: usize,
    /// The mean quantile loss on the held-back rows before fine-tuning, in deviations of each
    /// window's history.
    pub loss_before: f64,
    /// The same loss after fine-tuning.
    pub loss: f64,
}

/// The result of [`fine_tune`].
#[derive(Debug)]
pub struct FineTuned {
    /// `None` unless it is better on the held-back rows.
    pub checkpoint: Option<Checkpoint>,
    pub report: TuneReport,
}

/// A window as the output block sees it. Missing targets are NaN.
struct EncodedWindow {
    state: Vec<f32>,
    targets: Vec<f32>,
}

/// Fine-tunes a model on equally spaced series, in which NaN is a missing value.
///
/// # Errors
/// The model is damaged, or no series has [`MIN_STEPS`] steps with varying values.
pub fn fine_tune(
    start: &Checkpoint,
    series: &[&[f64]],
    options: TuneOptions,
    progress: &mut dyn FnMut(Stage),
) -> Result<FineTuned, BoltError> {
    let network = BoltNetwork::load(start)?;
    let config = &start.config;

    let varying = varying_series(series);
    let usable: Vec<&[f64]> =
        varying.iter().copied().filter(|values| values.len() >= MIN_STEPS).collect();
    let mut rng = StdRng::seed_from_u64(options.seed);
    let parts = [SeriesPart::Training, SeriesPart::Validation, SeriesPart::HeldBack]
        .map(|part| sample_windows(&usable, part, options.windows, config, &mut rng));
    if parts.iter().any(Vec::is_empty) {
        let longest = varying.iter().map(|values| values.len()).max().unwrap_or(0);
        return Err(BoltError::TooLittleData { longest, needed: MIN_STEPS });
    }
    let [mut training, validation, held_back] = encode_parts(&network, parts, progress)?;

    let initial = head_layout(config).read(start)?;
    let best = train_head(
        config,
        &initial,
        &mut training,
        &validation,
        options.epochs,
        &mut rng,
        progress,
    )?;

    let report = TuneReport {
        from: start.name.clone(),
        series: usable.len(),
        skipped_series: series.len() - usable.len(),
        windows: training.len(),
        epoch: best.epoch,
        loss_before: evaluate(config, &initial, &held_back)?,
        loss: evaluate(config, &best.weights, &held_back)?,
    };
    let is_better = report.loss < report.loss_before * (1.0 - MIN_GAIN);
    let checkpoint = if is_better { Some(with_head(start, &best.weights, &report)?) } else { None };
    Ok(FineTuned { checkpoint, report })
}

/// The head after one epoch. Epoch 0 is the head before training.
struct HeadSnapshot {
    weights: Vec<f32>,
    epoch: usize,
    validation_loss: f64,
}

/// Trains for all epochs, and returns the one with the lowest validation loss.
fn train_head(
    config: &BoltConfig,
    initial: &[f32],
    training: &mut [EncodedWindow],
    validation: &[EncodedWindow],
    epochs: usize,
    rng: &mut StdRng,
    progress: &mut dyn FnMut(Stage),
) -> Result<HeadSnapshot, BoltError> {
    let mut weights = initial.to_vec();
    let mut adam = Adam::new(weights.len());
    let mut best = HeadSnapshot {
        weights: initial.to_vec(),
        epoch: 0,
        validation_loss: evaluate(config, initial, validation)?,
    };

    for epoch in 1..=epochs {
        training.shuffle(rng);
        let rate = LEARNING_RATE * (1.0 - (epoch - 1) as f32 / epochs as f32);
        for batch in training.chunks(BATCH_WINDOWS) {
            let gradient = gradient(config, &weights, batch)?;
            adam.step(&mut weights, &gradient, rate);
        }

        let loss = evaluate(config, &weights, validation)?;
        if loss < best.validation_loss {
            best = HeadSnapshot { weights: weights.clone(), epoch, validation_loss: loss };
        }
        progress(Stage::Training { epoch, epochs, loss });
    }
    Ok(best)
}

/// Encodes the windows of the three parts, and reports the progress over all of them.
fn encode_parts(
    network: &BoltNetwork,
    parts: [Vec<TuningWindow>; 3],
    progress: &mut dyn FnMut(Stage),
) -> Result<[Vec<EncodedWindow>; 3], BoltError> {
    let windows = parts.iter().map(Vec::len).sum();
    let mut done = 0;
    let mut report = |count| {
        done += count;
        progress(Stage::Encoding { done, windows });
    };
    let [training, validation, held_back] = parts.map(|part| encode(network, &part, &mut report));
    Ok([training?, validation?, held_back?])
}

/// Runs the frozen layers on each window's history, and standardises its future as the targets.
fn encode(
    network: &BoltNetwork,
    windows: &[TuningWindow],
    progress: &mut dyn FnMut(usize),
) -> Result<Vec<EncodedWindow>, BoltError> {
    let contexts: Vec<SeriesContext> = windows.iter().map(|window| window.context).collect();
    let states = network.states(&contexts, progress)?;

    let mut encoded = Vec::with_capacity(windows.len());
    for (window, state) in windows.iter().zip(states) {
        let mut targets: Vec<f32> = window
            .future
            .iter()
            .map(|value| window.context.scale.apply(*value).clamp(-MAX_TARGET, MAX_TARGET))
            .collect();
        targets.resize(network.config.chronos.prediction_length, f32::NAN);
        encoded.push(EncodedWindow { state, targets });
    }
    Ok(encoded)
}

/// The quantile loss, averaged over levels and the targets that are present, in the shape `[1, 1]`.
fn loss(
    config: &BoltConfig,
    head: &ResidualBlock,
    windows: &[EncodedWindow],
    device: &Device,
) -> Tensor<2> {
    let levels = &config.chronos.quantiles;
    let steps = config.chronos.prediction_length;
    let columns = steps * windows.len();

    // There is a row for each level. The columns have the first step of all windows, then the next.
    let states = windows.iter().flat_map(|window| &window.state).copied().collect();
    let states = matrix(states, [windows.len(), config.d_model], device).transpose();
    let predicted = head.forward(states).reshape([levels.len(), columns]);

    // A missing target has no share in the mean. It becomes 0, because NaN times 0 is still NaN.
    let targets =
        (0..steps).flat_map(|step| windows.iter().map(move |window| window.targets[step]));
    let present = targets.clone().filter(|target| !target.is_nan()).count();
    let share = 2.0 / (levels.len() * present) as f32;
    let (targets, shares) =
        targets.map(|target| if target.is_nan() { (0.0, 0.0) } else { (target, share) }).unzip();

    // A prediction costs `1 - level` per unit that it is too high, and `level` per unit too low.
    let levels =
        matrix(levels.iter().map(|level| *level as f32).collect(), [levels.len(), 1], device);
    let excess = predicted - matrix(targets, [1, columns], device);
    let losses = relu(excess.clone()) - excess * levels;
    (losses * matrix(shares, [1, columns], device)).sum_dim(1).sum_dim(0)
}

/// The loss of a head with these weights.
fn evaluate(
    config: &BoltConfig,
    weights: &[f32],
    windows: &[EncodedWindow],
) -> Result<f64, BoltError> {
    let device = Device::flex();
    let head = head_layout(config).build(weights, &device);
    Ok(to_vec(loss(config, &head, windows, &device))?[0].into())
}

/// The gradient of the loss, in the order of `weights`.
fn gradient(
    config: &BoltConfig,
    weights: &[f32],
    batch: &[EncodedWindow],
) -> Result<Vec<f32>, BoltError> {
    let device = Device::flex().autodiff();
    let head = head_layout(config).build(weights, &device);
    let mut gradients = loss(config, &head, batch, &device).backward();

    let mut flat = Vec::with_capacity(weights.len());
    for tensor in &head.tensors {
        let gradient = tensor
            .grad_remove(&mut gradients)
            .ok_or_else(|| BoltError::Tensor("a layer has no gradient".into()))?;
        flat.extend(to_vec(gradient)?);
    }
    Ok(flat)
}

/// A copy of `start` with these weights in its head, and the report in its metadata.
fn with_head(
    start: &Checkpoint,
    weights: &[f32],
    report: &TuneReport,
) -> Result<Checkpoint, BoltError> {
    let changed = head_layout(&start.config).split(weights);
    let report = serde_json::json!(report).to_string();
    let tensors = start
        .tensors
        .with_changes(&changed, REPORT_KEY, report)
        .map_err(|error| BoltError::Tensor(error.to_string()))?;
    Ok(Checkpoint { tensors, ..start.clone() })
}
