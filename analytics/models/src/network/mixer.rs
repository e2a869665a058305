//! A small forecasting network, trained on several related series.
//!
//! The last values, less the newest one, pass through a hidden layer and, beside it, a linear skip
//! connection. The skip connection is initialised by ridge regression, so that the hidden layer
//! only has to learn the residual.

use std::sync::Arc;

use burn::tensor::activation::relu;
use burn::tensor::{Device, Tensor, TensorData};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_forecast::{Predictor, Ridge};

use super::adam::Adam;
use crate::{Kind, ModelError, Progress};

/// The maximum number of inputs (lags), and the number of hidden units.
const MAX_INPUTS: usize = 168;
const HIDDEN: usize = 48;

/// Training steps, windows per batch, and the initial learning rate.
const TRAINING_STEPS: usize = 600;
const BATCH: usize = 128;
const LEARNING_RATE: f64 = 1e-3;

/// The L2 penalty of the initial regression.
const PENALTY: f64 = 0.03;

/// A trained network. Clones share the weights.
#[derive(Clone, Debug)]
pub struct Mixer(Arc<Weights>);

#[derive(Debug)]
struct Weights {
    inputs: usize,
    steps: usize,
    /// Hidden x inputs, hidden; steps x hidden, steps; steps x inputs.
    parts: [Vec<f32>; 5],
}

/// The network, applied to a series with its own scale.
#[derive(Debug)]
struct Scaled {
    mixer: Mixer,
    scale: f64,
}

impl Mixer {
    /// Learns from series, each with the same weight whatever its size. `None` if there is too little to learn from.
    ///
    /// # Errors
    /// When the loss is not finite or the tensor library fails.
    pub fn train(
        series: &[Vec<f64>],
        steps: usize,
        seed: u64,
        progress: &mut dyn FnMut(Progress),
    ) -> Result<Option<Self>, ModelError> {
        let longest = series.iter().map(Vec::len).max().unwrap_or_default();
        let inputs = MAX_INPUTS.min(longest / 10);
        let even: Vec<Vec<f64>> = series
            .iter()
            .filter(|values| values.len() > 2 * (inputs + steps))
            .filter_map(|values| {
                let scale = scale(values).filter(|scale| *scale > 0.0)?;
                Some(values.iter().map(|value| value / scale).collect())
            })
            .collect();
        let parts: Vec<&[f64]> = even.iter().map(Vec::as_slice).collect();
        let first =
            if inputs < 8 { None } else { Ridge::learn_all(&parts, inputs, steps, PENALTY) };
        let Some(first) = first else { return Ok(None) };
        let mut rng = StdRng::seed_from_u64(seed);
        let bound = 1.0 / (inputs as f32).sqrt();
        let mut weights: Vec<f32> =
            (0..HIDDEN * (inputs + 1)).map(|_| rng.random_range(-bound..bound)).collect();
        // The hidden layer's output weights start at zero.
        weights.resize(weights.len() + steps * (HIDDEN + 1), 0.0);
        weights.extend(first.weights().iter().map(|weight| *weight as f32));
        let mut adam = Adam::new(weights.len());
        let (mut input, mut truth) = (Vec::new(), Vec::new());
        for round in 0..TRAINING_STEPS {
            input.clear();
            truth.clear();
            for _ in 0..BATCH {
                let own = &even[rng.random_range(0..even.len())];
                let start = rng.random_range(0..=own.len() - inputs - steps);
                let (known, next) = own[start..start + inputs + steps].split_at(inputs);
                let last = known[inputs - 1];
                input.extend(known.iter().map(|value| (value - last) as f32));
                truth.extend(next.iter().map(|value| (value - last) as f32));
            }
            let (loss, gradient) = gradient(&weights, &input, &truth, (inputs, steps))?;
            if !loss.is_finite() {
                return Err(ModelError::Diverged { kind: "network", loss });
            }
            let left =
                0.5 * (1.0 + (std::f64::consts::PI * round as f64 / TRAINING_STEPS as f64).cos());
            adam.step(&mut weights, &gradient, (LEARNING_RATE * (0.05 + 0.95 * left)) as f32);
            progress(Progress {
                kind: Kind::Autoencoder,
                epoch: round + 1,
                epochs: TRAINING_STEPS,
                loss,
            });
        }
        let parts = split(&weights, (inputs, steps)).map(<[f32]>::to_vec);
        Ok(Some(Self(Arc::new(Weights { inputs, steps, parts }))))
    }

    /// The network as a predictor for a series. `None` if the series is constant.
    pub fn of(&self, values: &[f64]) -> Option<Arc<dyn Predictor>> {
        let scale = scale(values).filter(|scale| *scale > 0.0)?;
        Some(Arc::new(Scaled { mixer: self.clone(), scale }))
    }
}

/// The spread of values around their mean.
fn scale(values: &[f64]) -> Option<f64> {
    let known = || values.iter().filter(|value| value.is_finite());
    let count = known().count() as f64;
    let mean = known().sum::<f64>() / count;
    let variance = known().map(|value| (value - mean).powi(2)).sum::<f64>() / count;
    Some(variance.sqrt()).filter(|scale| scale.is_finite())
}

fn sizes((inputs, steps): (usize, usize)) -> [usize; 5] {
    [HIDDEN * inputs, HIDDEN, steps * HIDDEN, steps, steps * inputs]
}

fn split(weights: &[f32], size: (usize, usize)) -> [&[f32]; 5] {
    let mut rest = weights;
    sizes(size).map(|size| {
        let (own, others) = rest.split_at(size);
        rest = others;
        own
    })
}

/// The mean squared error of a batch, and its gradient by every weight.
fn gradient(
    weights: &[f32],
    input: &[f32],
    truth: &[f32],
    (inputs, steps): (usize, usize),
) -> Result<(f64, Vec<f32>), ModelError> {
    let device = Device::flex().autodiff();
    let dims = [[HIDDEN, inputs], [1, HIDDEN], [steps, HIDDEN], [1, steps], [steps, inputs]];
    let mut at = 0;
    let own = split(weights, (inputs, steps)).map(|part| {
        let data = TensorData::new(part.to_vec(), dims[at]);
        at += 1;
        Tensor::<2>::from_data(data, &device).require_grad()
    });
    let rows = input.len() / inputs;
    let x = Tensor::<2>::from_data(TensorData::new(input.to_vec(), [rows, inputs]), &device);
    let y = Tensor::<2>::from_data(TensorData::new(truth.to_vec(), [rows, steps]), &device);
    let hidden = relu(x.clone().matmul(own[0].clone().transpose()) + own[1].clone());
    let next = hidden.matmul(own[2].clone().transpose())
        + own[3].clone()
        + x.matmul(own[4].clone().transpose());
    let loss = (next - y).square().mean();
    let mut gradients = loss.backward();
    let failed = |error: burn::tensor::TensorReadError| ModelError::Tensor(error.to_string());
    let value = loss.try_into_vec_as::<f32>().map_err(failed)?[0];
    let mut flat = Vec::with_capacity(weights.len());
    for part in &own {
        let part = part.grad_remove(&mut gradients);
        let part = part.ok_or_else(|| ModelError::Tensor("a layer has no gradient".into()))?;
        flat.extend(part.try_into_vec_as::<f32>().map_err(failed)?);
    }
    Ok((f64::from(value), flat))
}

impl Predictor for Scaled {
    fn next(&self, values: &[f64]) -> Option<Vec<f64>> {
        let Weights { inputs, steps, parts } = &*self.mixer.0;
        let values = &values[values.len().checked_sub(*inputs)?..];
        let last = *values.last()?;
        let known: Vec<f32> =
            values.iter().map(|value| ((value - last) / self.scale) as f32).collect();
        let product =
            |one: &[f32], other: &[f32]| one.iter().zip(other).map(|(a, b)| a * b).sum::<f32>();
        let [to_hidden, bias, from_hidden, end, straight] = parts;
        let hidden: Vec<f32> = to_hidden
            .chunks(*inputs)
            .zip(bias)
            .map(|(weights, bias)| (product(weights, &known) + bias).max(0.0))
            .collect();
        let next = (0..*steps).map(|step| {
            let own = product(&from_hidden[step * HIDDEN..(step + 1) * HIDDEN], &hidden);
            let sum =
                own + end[step] + product(&straight[step * inputs..(step + 1) * inputs], &known);
            last + f64::from(sum) * self.scale
        });
        Some(next.collect())
    }
}
