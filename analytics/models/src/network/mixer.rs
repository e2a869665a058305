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

use super::adam::{Adam, cosine_decay};
use super::tensors::{take_gradient, to_vec};
use crate::{Kind, ModelError, Progress};

/// The network gets one input (lag) for this many values of the longest series, up to a maximum.
/// With fewer inputs than the minimum, it is not trained.
const VALUES_PER_INPUT: usize = 10;
const MIN_INPUTS: usize = 8;
const MAX_INPUTS: usize = 168;
const HIDDEN_UNITS: usize = 48;

const TRAINING_ROUNDS: usize = 600;
/// Each round learns this many random windows.
const BATCH_WINDOWS: usize = 128;
/// The rate of the first round. It decays to a twentieth.
const LEARNING_RATE: f64 = 1e-3;

/// The L2 penalty of the initial regression.
const PENALTY: f64 = 0.03;

/// A trained network. Clones share the weights.
#[derive(Clone, Debug)]
pub struct Mixer(Arc<MixerWeights>);

#[derive(Debug)]
struct MixerWeights {
    shape: MixerShape,
    /// All parameters, in the order of [`MixerShape::dims`].
    flat: Vec<f32>,
}

/// The network reads `inputs` values, and predicts the next `steps`.
#[derive(Clone, Copy, Debug)]
struct MixerShape {
    inputs: usize,
    steps: usize,
}

impl MixerShape {
    /// The rows and columns of each parameter: the hidden layer's weights and biases, the output's
    /// weights and biases, and the weights of the skip connection.
    fn dims(self) -> [[usize; 2]; 5] {
        let Self { inputs, steps } = self;
        [
            [HIDDEN_UNITS, inputs],
            [1, HIDDEN_UNITS],
            [steps, HIDDEN_UNITS],
            [1, steps],
            [steps, inputs],
        ]
    }

    fn split(self, flat: &[f32]) -> [&[f32]; 5] {
        let mut rest = flat;
        self.dims().map(|[rows, columns]| {
            let (parameter, later) = rest.split_at(rows * columns);
            rest = later;
            parameter
        })
    }
}

/// The network, applied to a series with its own scale.
#[derive(Debug)]
struct ScaledMixer {
    mixer: Mixer,
    scale: f64,
}

impl Mixer {
    /// Learns from series, each with the same weight whatever its size. `None` if there is too
    /// little to learn from.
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
        let inputs = MAX_INPUTS.min(longest / VALUES_PER_INPUT);
        if inputs < MIN_INPUTS {
            return Ok(None);
        }

        let scaled: Vec<Vec<f64>> = series
            .iter()
            .filter(|values| values.len() > 2 * (inputs + steps))
            .filter_map(|values| at_unit_scale(values))
            .collect();
        let scaled: Vec<&[f64]> = scaled.iter().map(Vec::as_slice).collect();
        let Some(ridge) = Ridge::learn_all(&scaled, inputs, steps, PENALTY) else {
            return Ok(None);
        };

        let shape = MixerShape { inputs, steps };
        let mut rng = StdRng::seed_from_u64(seed);
        let mut weights = MixerWeights::initial(shape, &ridge, &mut rng);
        let mut adam = Adam::new(weights.flat.len());
        let mut batch = WindowBatch::default();
        for round in 0..TRAINING_ROUNDS {
            batch.draw(&scaled, shape, &mut rng);
            let (loss, gradient) = weights.gradient(&batch)?;
            if !loss.is_finite() {
                return Err(ModelError::Diverged { kind: "network", loss });
            }

            let rate = LEARNING_RATE * (0.05 + 0.95 * cosine_decay(round, TRAINING_ROUNDS));
            adam.step(&mut weights.flat, &gradient, rate as f32);
            // `Kind` has no variant for this network.
            progress(Progress {
                kind: Kind::Autoencoder,
                epoch: round + 1,
                epochs: TRAINING_ROUNDS,
                loss,
            });
        }
        Ok(Some(Self(Arc::new(weights))))
    }

    /// The network as a predictor for a series. `None` if the series is constant.
    pub fn of(&self, values: &[f64]) -> Option<Arc<dyn Predictor>> {
        let scale = scale(values)?;
        Some(Arc::new(ScaledMixer { mixer: self.clone(), scale }))
    }
}

/// The standard deviation of the values that are not missing, if it is positive and finite.
fn scale(values: &[f64]) -> Option<f64> {
    let known = values.iter().filter(|value| value.is_finite());
    let count = known.clone().count() as f64;
    let mean = known.clone().sum::<f64>() / count;
    let variance = known.map(|value| (value - mean).powi(2)).sum::<f64>() / count;
    let deviation = variance.sqrt();
    (deviation.is_finite() && deviation > 0.0).then_some(deviation)
}

fn at_unit_scale(values: &[f64]) -> Option<Vec<f64>> {
    let scale = scale(values)?;
    Some(values.iter().map(|value| value / scale).collect())
}

/// The windows of one round, one after another, as differences from each one's last input.
#[derive(Default)]
struct WindowBatch {
    inputs: Vec<f32>,
    targets: Vec<f32>,
}

impl WindowBatch {
    /// Replaces the windows with random ones.
    fn draw(&mut self, series: &[&[f64]], shape: MixerShape, rng: &mut StdRng) {
        let MixerShape { inputs, steps } = shape;
        self.inputs.clear();
        self.targets.clear();
        for _ in 0..BATCH_WINDOWS {
            let values = series[rng.random_range(0..series.len())];
            let start = rng.random_range(0..=values.len() - inputs - steps);
            let (past, future) = values[start..start + inputs + steps].split_at(inputs);

            let last = past[inputs - 1];
            self.inputs.extend(past.iter().map(|value| (value - last) as f32));
            self.targets.extend(future.iter().map(|value| (value - last) as f32));
        }
    }
}

impl MixerWeights {
    /// A network that predicts just what `ridge` does, because its output layer is zero.
    fn initial(shape: MixerShape, ridge: &Ridge, rng: &mut StdRng) -> Self {
        let hidden_layer_size = HIDDEN_UNITS * (shape.inputs + 1);
        let output_layer_size = shape.steps * (HIDDEN_UNITS + 1);
        let bound = 1.0 / (shape.inputs as f32).sqrt();

        let mut flat: Vec<f32> =
            (0..hidden_layer_size).map(|_| rng.random_range(-bound..bound)).collect();
        flat.resize(hidden_layer_size + output_layer_size, 0.0);
        flat.extend(ridge.weights().iter().map(|weight| *weight as f32));
        Self { shape, flat }
    }

    /// The mean squared error of a batch, and its gradient by every weight.
    fn gradient(&self, batch: &WindowBatch) -> Result<(f64, Vec<f32>), ModelError> {
        let device = Device::flex().autodiff();
        let values = self.shape.split(&self.flat);
        let dims = self.shape.dims();
        let parameters: [Tensor<2>; 5] =
            std::array::from_fn(|index| matrix(values[index], dims[index], &device).require_grad());
        let inputs = matrix(&batch.inputs, [BATCH_WINDOWS, self.shape.inputs], &device);
        let targets = matrix(&batch.targets, [BATCH_WINDOWS, self.shape.steps], &device);

        let [hidden_weights, hidden_biases, output_weights, output_biases, skip_weights] =
            parameters.clone();
        let hidden = relu(inputs.clone().matmul(hidden_weights.transpose()) + hidden_biases);
        let predicted = hidden.matmul(output_weights.transpose())
            + output_biases
            + inputs.matmul(skip_weights.transpose());
        let loss = (predicted - targets).square().mean();

        let mut gradients = loss.backward();
        let loss = to_vec(loss)?[0];
        let mut flat = Vec::with_capacity(self.flat.len());
        for parameter in &parameters {
            flat.extend(take_gradient(parameter, &mut gradients)?);
        }
        Ok((f64::from(loss), flat))
    }
}

fn matrix(values: &[f32], dims: [usize; 2], device: &Device) -> Tensor<2> {
    Tensor::from_data(TensorData::new(values.to_vec(), dims), device)
}

impl Predictor for ScaledMixer {
    /// This is the forward pass of [`MixerWeights::gradient`] for one window, without tensors.
    fn next(&self, values: &[f64]) -> Option<Vec<f64>> {
        let MixerWeights { shape, flat } = &*self.mixer.0;
        let values = &values[values.len().checked_sub(shape.inputs)?..];
        let last = *values.last()?;
        let inputs: Vec<f32> =
            values.iter().map(|value| ((value - last) / self.scale) as f32).collect();

        let [hidden_weights, hidden_biases, output_weights, output_biases, skip_weights] =
            shape.split(flat);
        let hidden: Vec<f32> = (0..HIDDEN_UNITS)
            .map(|unit| (dot_row(hidden_weights, unit, &inputs) + hidden_biases[unit]).max(0.0))
            .collect();
        let forecast = (0..shape.steps).map(|step| {
            let change = dot_row(output_weights, step, &hidden)
                + output_biases[step]
                + dot_row(skip_weights, step, &inputs);
            last + f64::from(change) * self.scale
        });
        Some(forecast.collect())
    }
}

/// The dot product of a vector with one row of a matrix that is as wide.
fn dot_row(matrix: &[f32], row: usize, vector: &[f32]) -> f32 {
    let weights = &matrix[row * vector.len()..][..vector.len()];
    weights.iter().zip(vector).map(|(weight, value)| weight * value).sum()
}
