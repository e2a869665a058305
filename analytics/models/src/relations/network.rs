//! The Burn network that learns the curved part of the relations, such as a turbine's power curve.
//!
//! An *example* has the standardised fields of a row, then those of the row before it, and a 1.
//!
//! One network serves all fields. It must not see what it predicts, so the fields are divided into
//! *groups*, and an example passes the network once for each. In that pass the group's fields are
//! *hidden* (set to zero), an extra input names the group, and only the group's outputs count.

use burn::tensor::activation::relu;
use burn::tensor::{Device, Tensor};
use rand::Rng;
use rand::rngs::StdRng;
use serde::{Deserialize, Serialize};

use super::matrix::Matrix;
use super::reader::example_width;
use super::ridge::OwnPast;
use crate::ModelError;
use crate::network::adam::Adam;
use crate::network::tensors::take_gradient;

const HIDDEN_UNITS: usize = 64;
/// A row passes the network once for each group.
pub const MAX_GROUPS: usize = 8;
const BATCH_EXAMPLES: usize = 128;
/// Inputs are clipped to this, since the network knows nothing of values far from those of
/// training.
const MAX_INPUT: f32 = 6.0;
/// An error counts at most this much in a gradient, as in Huber's loss, so that a fault among the
/// examples bends no curve.
const MAX_ERROR: f32 = 1.0;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MaskedNetwork {
    /// The group of each field.
    groups: Vec<usize>,
    /// Whether the previous values of the hidden fields stay visible.
    sees_own_past: bool,
    /// The weights of the first layer, the weights and biases of the second, and those of the
    /// output. The inputs that name the group are the first layer's biases.
    parameters: [Matrix; 5],
}

/// One pass through the network: an example in which a group is hidden.
#[derive(Clone, Copy)]
struct MaskedPass {
    example: usize,
    group: usize,
}

/// The height and width of each of the parameters.
fn parameter_sizes(fields: usize) -> [(usize, usize); 5] {
    let inputs = example_width(fields) + MAX_GROUPS;
    [
        (inputs, HIDDEN_UNITS),
        (HIDDEN_UNITS, HIDDEN_UNITS),
        (1, HIDDEN_UNITS),
        (HIDDEN_UNITS, fields),
        (1, fields),
    ]
}

fn forward(parameters: [Tensor<2>; 5], inputs: Tensor<2>) -> Tensor<2> {
    let [first, second, second_biases, output, output_biases] = parameters;
    let hidden = relu(inputs.matmul(first));
    let hidden = relu(hidden.matmul(second) + second_biases);
    hidden.matmul(output) + output_biases
}

impl MaskedNetwork {
    /// A network whose output is 0 at first.
    pub fn new(groups: Vec<usize>, own_past: OwnPast, random: &mut impl Rng) -> Self {
        let mut parameters =
            parameter_sizes(groups.len()).map(|(height, width)| Matrix::zeros(height, width));
        // Only the weights of the two hidden layers start at random.
        for layer in &mut parameters[..2] {
            let bound = (3.0 / layer.height() as f32).sqrt();
            layer.values.fill_with(|| random.random_range(-bound..bound));
        }
        Self { groups, sees_own_past: own_past == OwnPast::Seen, parameters }
    }

    /// Whether all parts are for this many fields. Those of a damaged file may not be.
    pub fn is_valid_for(&self, fields: usize) -> bool {
        let mut layers = self.parameters.iter().zip(parameter_sizes(fields));
        self.groups.len() == fields
            && self.groups.iter().all(|group| *group < self.group_count())
            && layers.all(|(layer, (height, width))| layer.has_size(height, width))
    }

    fn group_count(&self) -> usize {
        self.groups.len().min(MAX_GROUPS)
    }

    fn members(&self, group: usize) -> impl Iterator<Item = usize> + '_ {
        (0..self.groups.len()).filter(move |field| self.groups[*field] == group)
    }

    /// The inputs for some examples, each with a group hidden.
    fn masked(&self, examples: &Matrix, passes: &[MaskedPass]) -> Matrix {
        let mut masked = Matrix::zeros(passes.len(), examples.width + MAX_GROUPS);
        for (row, &MaskedPass { example, group }) in passes.iter().enumerate() {
            let inputs = masked.row_mut(row);
            for (input, value) in inputs.iter_mut().zip(examples.row(example)) {
                *input = value.clamp(-MAX_INPUT, MAX_INPUT);
            }
            inputs[examples.width + group] = 1.0;
            for field in self.members(group) {
                inputs[field] = 0.0;
                if !self.sees_own_past {
                    inputs[self.groups.len() + field] = 0.0;
                }
            }
        }
        masked
    }

    /// The network's output for each example and field.
    pub fn predict(&self, examples: &Matrix) -> Result<Matrix, ModelError> {
        let device = Device::flex();
        let parameters = self.parameters.each_ref().map(|layer| layer.tensor(&device));
        let groups = self.group_count();
        let passes: Vec<_> = (0..examples.height() * groups)
            .map(|index| MaskedPass { example: index / groups, group: index % groups })
            .collect();

        let mut predictions = Matrix::zeros(0, self.groups.len());
        for batch in passes.chunks(BATCH_EXAMPLES * groups) {
            let inputs = self.masked(examples, batch).tensor(&device);
            let outputs = Matrix::from_tensor(forward(parameters.clone(), inputs))?;

            // An example's passes are adjacent. Each field is read from the one that hid it.
            for first_pass in (0..batch.len()).step_by(groups) {
                for (field, group) in self.groups.iter().enumerate() {
                    predictions.values.push(outputs.row(first_pass + group)[field]);
                }
            }
        }
        Ok(predictions)
    }
}

/// A network in training.
pub struct NetworkTrainer {
    pub network: MaskedNetwork,
    optimisers: [Adam; 5],
    random: StdRng,
}

impl NetworkTrainer {
    pub fn new(network: MaskedNetwork, random: StdRng) -> Self {
        let optimisers = network.parameters.each_ref().map(|layer| Adam::new(layer.values.len()));
        Self { network, optimisers, random }
    }

    /// Moves the outputs for a random batch of the examples towards their targets.
    pub fn step(
        &mut self,
        examples: &Matrix,
        targets: &Matrix,
        rate: f32,
    ) -> Result<(), ModelError> {
        let groups = self.network.group_count();
        let batch: Vec<_> = (0..BATCH_EXAMPLES)
            .map(|row| MaskedPass {
                example: self.random.random_range(0..examples.height()),
                group: row % groups,
            })
            .collect();

        let device = Device::flex().autodiff();
        let parameters =
            self.network.parameters.each_ref().map(|layer| layer.tensor(&device).require_grad());
        let outputs =
            forward(parameters.clone(), self.network.masked(examples, &batch).tensor(&device));

        // Only the hidden fields count: the others could be copied from the inputs.
        let predicted = Matrix::from_tensor(outputs.clone())?;
        let mut loss_slopes = Matrix::zeros(batch.len(), targets.width);
        for (row, &MaskedPass { example, group }) in batch.iter().enumerate() {
            for field in self.network.members(group) {
                let error = predicted.row(row)[field] - targets.row(example)[field];
                loss_slopes.row_mut(row)[field] = error.clamp(-MAX_ERROR, MAX_ERROR);
            }
        }
        // The slopes are constants in this sum, so by the chain rule it has the loss's gradient.
        let mut gradients = (outputs * loss_slopes.tensor(&device)).sum().backward();

        let layers = self.network.parameters.iter_mut().zip(&mut self.optimisers);
        for ((layer, optimiser), tensor) in layers.zip(parameters) {
            let gradient = take_gradient(&tensor, &mut gradients)?;
            optimiser.step(&mut layer.values, &gradient, rate);
        }
        Ok(())
    }
}
