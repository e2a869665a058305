//! Runs the convolutional autoencoder: its forward pass, reconstruction errors and gradients.
//!
//! Two strided convolutions compress a window to a *code* of an eighth of its length. Two more
//! rebuild it: each computes several channels for one, which are then interleaved in time. A
//! *channel* of the input is one field.

use burn::tensor::activation::relu;
use burn::tensor::module::conv1d;
use burn::tensor::ops::ConvOptions;
use burn::tensor::{Device, Tensor, TensorData};

use super::shape::{Conv, Shape};
use super::tensors::{take_gradient, to_vec};
use crate::ModelError;

/// An autoencoder with its weights; cheap to share between threads.
#[derive(Clone, Debug)]
pub struct Network {
    shape: Shape,
    weights: Vec<f32>,
    layers: Vec<ConvLayer>,
    device: Device,
}

#[derive(Clone, Debug)]
struct ConvLayer {
    conv: Conv,
    weight: Tensor<3>,
    bias: Tensor<1>,
}

/// Windows that go through the network at a time.
const BATCH_WINDOWS: usize = 256;

impl Network {
    /// A network for inference.
    ///
    /// # Errors
    /// When the number of weights is not [`Shape::size`].
    pub fn from_weights(shape: Shape, weights: Vec<f32>) -> Result<Self, ModelError> {
        Self::on_device(shape, weights, Device::flex())
    }

    /// A network whose next forward pass can be differentiated.
    pub(super) fn trainable(shape: Shape, weights: Vec<f32>) -> Result<Self, ModelError> {
        Self::on_device(shape, weights, Device::flex().autodiff())
    }

    fn on_device(shape: Shape, weights: Vec<f32>, device: Device) -> Result<Self, ModelError> {
        if weights.len() != shape.size() {
            return Err(ModelError::Corrupt {
                place: "autoencoder".into(),
                what: format!("found {} weights, expected {}", weights.len(), shape.size()),
            });
        }

        let mut layers = Vec::new();
        let mut rest = weights.as_slice();
        for conv in shape.layers() {
            let (parameters, later) = rest.split_at(conv.size());
            layers.push(ConvLayer::new(conv, parameters, &device));
            rest = later;
        }
        Ok(Self { shape, layers, weights, device })
    }

    /// Sizes of the layers.
    pub fn shape(&self) -> Shape {
        self.shape
    }

    /// All weights, layer by layer: `[out, in, kernel]` then biases.
    pub fn weights(&self) -> &[f32] {
        &self.weights
    }

    /// Mean squared reconstruction error of each window and channel.
    ///
    /// `windows` holds normalised values, channel after channel within a window
    /// (`[windows, channels, length]`); the result is `[windows, channels]`.
    ///
    /// # Errors
    /// When the tensor library fails.
    pub fn errors(&self, windows: &[f32]) -> Result<Vec<f32>, ModelError> {
        let size = self.shape.channels * self.shape.length;
        let mut errors = Vec::with_capacity(windows.len() / self.shape.length);
        for batch in windows.chunks(size * BATCH_WINDOWS) {
            let input = self.tensor(batch);
            let difference = self.forward(input.clone()) - input;
            let means = difference.square().mean_dim(2);
            errors.extend(to_vec(means)?);
        }
        Ok(errors)
    }

    /// Loss of a batch and its gradient by every weight, in the order of
    /// [`weights`](Self::weights).
    pub(super) fn gradient(&self, batch: &[f32]) -> Result<(f64, Vec<f32>), ModelError> {
        let input = self.tensor(batch);
        let loss = (self.forward(input.clone()) - input).square().mean();
        let mut gradients = loss.backward();
        let value = to_vec(loss)?[0];

        let mut flat = Vec::with_capacity(self.weights.len());
        for layer in &self.layers {
            flat.extend(take_gradient(&layer.weight, &mut gradients)?);
            flat.extend(take_gradient(&layer.bias, &mut gradients)?);
        }
        Ok((f64::from(value), flat))
    }

    fn tensor(&self, windows: &[f32]) -> Tensor<3> {
        let Shape { length, channels, .. } = self.shape;
        let count = windows.len() / (length * channels);
        let data = TensorData::new(windows.to_vec(), [count, channels, length]);
        Tensor::from_data(data, &self.device)
    }

    fn forward(&self, input: Tensor<3>) -> Tensor<3> {
        let x = relu(self.layers[0].forward(input));
        let code = self.layers[1].forward(x);
        let x = relu(interleave(self.layers[2].forward(code), 2));
        interleave(self.layers[3].forward(x), 4)
    }
}

impl ConvLayer {
    /// `parameters` has the layer's weights, and then its biases.
    fn new(conv: Conv, parameters: &[f32], device: &Device) -> Self {
        let (weights, biases) = parameters.split_at(conv.weights());
        let dims = [conv.outputs, conv.inputs, conv.kernel];
        let weight = Tensor::<3>::from_data(TensorData::new(weights.to_vec(), dims), device);
        let bias = Tensor::<1>::from_data(TensorData::new(biases.to_vec(), [conv.outputs]), device);
        if device.is_autodiff() {
            Self { conv, weight: weight.require_grad(), bias: bias.require_grad() }
        } else {
            Self { conv, weight, bias }
        }
    }

    fn forward(&self, input: Tensor<3>) -> Tensor<3> {
        let Conv { stride, padding, .. } = self.conv;
        let options = ConvOptions::new([stride], [padding], [1], 1);
        conv1d(input, self.weight.clone(), Some(self.bias.clone()), options)
    }
}

/// Turns `[batch, channels * factor, length]` to `[batch, channels, length * factor]`.
fn interleave(x: Tensor<3>, factor: usize) -> Tensor<3> {
    let [batch, channels, length] = x.dims();
    let channels = channels / factor;
    let by_time = x.reshape([batch, channels, factor, length]).swap_dims(2, 3);
    by_time.reshape([batch, channels, length * factor])
}
