//! Fine-tunes the output block on a machine's history, by the quantile loss.
//!
//! The transformer stays frozen, so it runs once for each window. Each series is split in time: the first 70 % train, the next
//! 15 % choose the epoch, and the last 15 % only decide whether the result is kept.

use std::ops::Range;

use burn::tensor::activation::relu;
use burn::tensor::{Device, Tensor};
use rand::rngs::StdRng;
use rand::seq::SliceRandom;
use rand::{Rng, SeedableRng};
use serde::Serialize;

use super::checkpoint::{Checkpoint, REPORT_KEY};
use super::config::Config;
use super::context::Context;
use super::error::BoltError;
use super::layers::{Residual, matrix, to_vec};
use super::network::{Network, head_layout};
use crate::network::adam::Adam;

/// The shortest series: its held-back part then covers a whole forecast.
pub const MIN_STEPS: usize = 512;

/// Where training, validation and held-back rows begin and end, in per cent of a series.
const SPLIT: [usize; 4] = [5, 70, 85, 100];

/// The share by which the held-back loss must fall.
const MIN_GAIN: f64 = 0.01;

/// Targets are clipped to this many deviations, so that a step after a nearly flat history does not dominate the loss.
const MAX_TARGET: f32 = 10.0;

const BATCH: usize = 64;
const LEARNING_RATE: f32 = 1e-3;

/// Hyperparameters of [`fine_tune`].
#[derive(Clone, Copy, Debug)]
pub struct TuneOptions {
    /// Passes over the training windows.
    pub epochs: usize,
    /// Training windows at most. Validation and the decision each take an eighth of that. It bounds the time.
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

/// The fields' names are keys of the JSON output.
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
    /// The mean quantile loss on the held-back rows before fine-tuning, in deviations of each window's history.
    pub loss_before: f64,
    /// The same after it.
    pub loss: f64,
}

/// The result of [`fine_tune`].
#[derive(Debug)]
pub struct FineTuned {
    /// `None` unless it is better on the held-back rows.
    pub checkpoint: Option<Checkpoint>,
    pub report: TuneReport,
}

/// A history and the values after it.
struct Window<'a> {
    context: Context<'a>,
    future: &'a [f64],
}

/// A window as the output block sees it. Missing targets are NaN.
struct Example {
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
    let (network, config) = (Network::load(start)?, &start.config);
    let varies = |it: &&[f64]| Context::of(it, it.len()).is_some_and(|it| !it.scale.is_constant());
    let varying: Vec<&[f64]> = series.iter().map(|it| trim(it)).filter(varies).collect();
    let usable: Vec<&[f64]> = varying.iter().copied().filter(|it| it.len() >= MIN_STEPS).collect();
    let mut rng = StdRng::seed_from_u64(options.seed);
    let parts = [0, 1, 2].map(|part| sample(&usable, part, options.windows, config, &mut rng));
    if parts.iter().any(Vec::is_empty) {
        let longest = varying.iter().map(|it| it.len()).max().unwrap_or(0);
        return Err(BoltError::TooLittleData { longest, needed: MIN_STEPS });
    }

    let (mut done, windows) = (0, parts.iter().map(Vec::len).sum());
    let [training, validation, held_back] = parts.map(|part| {
        encode(&network, &part, &mut |count| {
            done += count;
            progress(Stage::Encoding { done, windows });
        })
    });
    let (mut training, validation, held_back) = (training?, validation?, held_back?);

    let first = head_layout(config).read(start)?;
    let (mut weights, mut adam) = (first.clone(), Adam::new(first.len()));
    let (mut best, mut best_epoch) = (first.clone(), 0);
    let mut best_loss = evaluate(config, &first, &validation)?;
    for epoch in 1..=options.epochs {
        training.shuffle(&mut rng);
        let rate = LEARNING_RATE * (1.0 - (epoch - 1) as f32 / options.epochs as f32);
        for batch in training.chunks(BATCH) {
            let gradient = gradient(config, &weights, batch)?;
            adam.step(&mut weights, &gradient, rate);
        }
        let loss = evaluate(config, &weights, &validation)?;
        if loss < best_loss {
            (best, best_epoch, best_loss) = (weights.clone(), epoch, loss);
        }
        progress(Stage::Training { epoch, epochs: options.epochs, loss });
    }

    let report = TuneReport {
        from: start.name.clone(),
        series: usable.len(),
        skipped_series: series.len() - usable.len(),
        windows: training.len(),
        epoch: best_epoch,
        loss_before: evaluate(config, &first, &held_back)?,
        loss: evaluate(config, &best, &held_back)?,
    };
    let is_better = report.loss < report.loss_before * (1.0 - MIN_GAIN);
    let checkpoint = is_better.then(|| with_head(start, &best, &report)).transpose()?;
    Ok(FineTuned { checkpoint, report })
}

/// A series from its first to its last finite value.
fn trim(series: &[f64]) -> &[f64] {
    let start = series.iter().position(|it| it.is_finite()).unwrap_or(0);
    &series[start..series.iter().rposition(|it| it.is_finite()).map_or(0, |last| last + 1)]
}

/// Windows whose futures lie within one part of [`SPLIT`], spread evenly over all series.
fn sample<'a>(
    series: &[&'a [f64]],
    part: usize,
    windows: usize,
    config: &Config,
    rng: &mut StdRng,
) -> Vec<Window<'a>> {
    let (chronos, is_training) = (&config.chronos, part == 0);
    let range = |it: &[f64]| -> Range<usize> {
        it.len() * SPLIT[part] / 100..it.len() * SPLIT[part + 1] / 100
    };
    // A forecast begins after a value, and not within a gap.
    let origins = || {
        series
            .iter()
            .flat_map(|it| range(it).filter(|at| it[at - 1].is_finite()).map(move |at| (*it, at)))
    };
    let total = origins().count();
    let count = total.min(if is_training { windows } else { windows / 8 });
    // One origin at random from each of `count` equal shares: a fixed stride could be a multiple of the season.
    let share = |at: usize| at * total / count;
    let picks: Vec<usize> =
        (0..count).map(|at| rng.random_range(share(at)..share(at + 1))).collect();
    let picked = origins().enumerate().filter(|(at, _)| picks.binary_search(at).is_ok());
    let windows = picked.filter_map(|(_, (series, at))| {
        // Shorter histories cost less, and keep the model good at them.
        let length = chronos.context_length >> if is_training { rng.random_range(0..4) } else { 0 };
        let context = Context::of(&series[..at], length).filter(|it| !it.scale.is_constant())?;
        let future = &series[at..range(series).end.min(at + chronos.prediction_length)];
        future.iter().any(|it| it.is_finite()).then_some(Window { context, future })
    });
    windows.collect()
}

fn encode(
    network: &Network,
    windows: &[Window],
    progress: &mut dyn FnMut(usize),
) -> Result<Vec<Example>, BoltError> {
    let contexts: Vec<Context> = windows.iter().map(|it| it.context).collect();
    let example = |(window, state): (&Window, Vec<f32>)| {
        let target = |it: &f64| window.context.scale.apply(*it).clamp(-MAX_TARGET, MAX_TARGET);
        let mut targets: Vec<f32> = window.future.iter().map(target).collect();
        targets.resize(network.config.chronos.prediction_length, f32::NAN);
        Example { state, targets }
    };
    Ok(windows.iter().zip(network.states(&contexts, progress)?).map(example).collect())
}

/// The quantile loss, averaged over levels and the targets that are present. `[1, 1]`.
fn loss(config: &Config, head: &Residual, examples: &[Example], device: &Device) -> Tensor<2> {
    let (levels, steps) = (&config.chronos.quantiles, config.chronos.prediction_length);
    let count = examples.len();
    let states = examples.iter().flat_map(|it| &it.state).copied().collect();
    let states = matrix(states, [count, config.d_model], device).transpose();
    let predicted = head.forward(states).reshape([levels.len(), steps * count]);
    let targets = || (0..steps).flat_map(|step| examples.iter().map(move |it| it.targets[step]));
    let share = 2.0 / (levels.len() * targets().filter(|it| !it.is_nan()).count()) as f32;
    let (values, shares) =
        targets().map(|it| if it.is_nan() { (0.0, 0.0) } else { (it, share) }).unzip();
    let row = |values| matrix(values, [1, steps * count], device);
    let levels = matrix(levels.iter().map(|it| *it as f32).collect(), [levels.len(), 1], device);
    let excess = predicted - row(values);
    ((relu(excess.clone()) - excess * levels) * row(shares)).sum_dim(1).sum_dim(0)
}

fn evaluate(config: &Config, weights: &[f32], examples: &[Example]) -> Result<f64, BoltError> {
    let device = Device::flex();
    let head = head_layout(config).build(weights, &device);
    Ok(to_vec(loss(config, &head, examples, &device))?[0].into())
}

fn gradient(config: &Config, weights: &[f32], batch: &[Example]) -> Result<Vec<f32>, BoltError> {
    let device = Device::flex().autodiff();
    let head = head_layout(config).build(weights, &device);
    let mut gradients = loss(config, &head, batch, &device).backward();
    let mut flat = Vec::with_capacity(weights.len());
    for tensor in &head.tensors {
        let missing = || BoltError::Tensor("a layer has no gradient".into());
        flat.extend(to_vec(tensor.grad_remove(&mut gradients).ok_or_else(missing)?)?);
    }
    Ok(flat)
}

fn with_head(
    start: &Checkpoint,
    weights: &[f32],
    report: &TuneReport,
) -> Result<Checkpoint, BoltError> {
    let changed = head_layout(&start.config).split(weights);
    let report = serde_json::json!(report).to_string();
    let tensors = start.tensors.with(&changed, REPORT_KEY, report).map_err(BoltError::Tensor)?;
    Ok(Checkpoint { tensors, ..start.clone() })
}
