//! The layers of T5, and the residual block of Chronos-Bolt.
//!
//! Activations are `[features, tokens]`, series after series along the second axis. A layer is then `weight × x` with the
//! weight as the file has it, which the matrix kernel reads in order and does not repack.

use burn::tensor::activation::{relu, softmax};
use burn::tensor::{Device, Tensor, TensorData};

use super::checkpoint::Checkpoint;
use super::error::BoltError;

pub(super) fn matrix(values: Vec<f32>, shape: [usize; 2], device: &Device) -> Tensor<2> {
    Tensor::from_data(TensorData::new(values, shape), device)
}

pub(super) fn to_vec(tensor: Tensor<2>) -> Result<Vec<f32>, BoltError> {
    tensor.try_into_vec_as::<f32>().map_err(|error| BoltError::Tensor(error.to_string()))
}

fn weight(from: &Checkpoint, name: &str, shape: [usize; 2]) -> Result<Tensor<2>, BoltError> {
    Ok(matrix(from.values(&format!("{name}.weight"), &shape)?, shape, &Device::flex()))
}

/// RMS normalisation.
pub(super) struct Norm {
    gain: Tensor<2>,
    epsilon: f32,
}

impl Norm {
    pub fn load(from: &Checkpoint, name: &str) -> Result<Self, BoltError> {
        let width = from.config.d_model;
        let gain = from.values(&format!("{name}.weight"), &[width])?;
        let gain = matrix(gain, [width, 1], &Device::flex());
        Ok(Self { gain, epsilon: from.config.layer_norm_epsilon })
    }

    pub fn forward(&self, x: Tensor<2>) -> Tensor<2> {
        let factor = (x.clone().square().mean_dim(0) + self.epsilon).sqrt().recip();
        x * factor * self.gain.clone()
    }
}

pub(super) struct FeedForward {
    norm: Norm,
    inner: Tensor<2>,
    outer: Tensor<2>,
}

impl FeedForward {
    pub fn load(from: &Checkpoint, layer: &str) -> Result<Self, BoltError> {
        let (width, hidden) = (from.config.d_model, from.config.d_ff);
        Ok(Self {
            norm: Norm::load(from, &format!("{layer}.layer_norm"))?,
            inner: weight(from, &format!("{layer}.DenseReluDense.wi"), [hidden, width])?,
            outer: weight(from, &format!("{layer}.DenseReluDense.wo"), [width, hidden])?,
        })
    }

    pub fn forward(&self, x: Tensor<2>) -> Tensor<2> {
        let hidden = relu(self.inner.clone().matmul(self.norm.forward(x.clone())));
        self.outer.clone().matmul(hidden) + x
    }
}

/// Multi-head attention. T5 does not scale the scores.
pub(super) struct Attention {
    norm: Norm,
    query: Tensor<2>,
    key: Tensor<2>,
    value: Tensor<2>,
    output: Tensor<2>,
    heads: usize,
    head_width: usize,
}

impl Attention {
    pub fn load(from: &Checkpoint, layer: &str, kind: &str) -> Result<Self, BoltError> {
        let (width, heads, head_width) =
            (from.config.d_model, from.config.num_heads, from.config.d_kv);
        let inner = heads * head_width;
        let part = |part: &str, shape| weight(from, &format!("{layer}.{kind}.{part}"), shape);
        Ok(Self {
            norm: Norm::load(from, &format!("{layer}.layer_norm"))?,
            query: part("q", [inner, width])?,
            key: part("k", [inner, width])?,
            value: part("v", [inner, width])?,
            output: part("o", [width, inner])?,
            heads,
            head_width,
        })
    }

    /// Self-attention within each series. `bias` is `[heads, series, queries, keys]`.
    pub fn among(&self, x: Tensor<2>, bias: &Tensor<4>) -> Tensor<2> {
        let [heads, series, tokens, _] = bias.dims();
        let normed = self.norm.forward(x.clone());
        // To `[heads, series, head_width, tokens]`.
        let project = |weight: &Tensor<2>| {
            let all = weight.clone().matmul(normed.clone());
            all.reshape([heads, self.head_width, series, tokens]).swap_dims(1, 2)
        };
        let scores = project(&self.query).swap_dims(2, 3).matmul(project(&self.key));
        let shares = softmax(scores + bias.clone(), 3);
        let mixed = project(&self.value).matmul(shares.swap_dims(2, 3));
        let mixed = mixed.swap_dims(1, 2).reshape([heads * self.head_width, series * tokens]);
        self.output.clone().matmul(mixed) + x
    }

    /// Self-attention of one token for each series: it has all the weight, whatever its query and key.
    pub fn alone(&self, x: Tensor<2>) -> Tensor<2> {
        let value = self.value.clone().matmul(self.norm.forward(x.clone()));
        self.output.clone().matmul(value) + x
    }

    /// Cross-attention of one token for each series. `encoded` is `[series, width, tokens]`, `mask` is `[series, 1, tokens]`.
    ///
    /// Keys and values are never computed: their weights are applied to the one query and to the one weighted sum instead.
    pub fn over(&self, x: Tensor<2>, encoded: &Tensor<3>, mask: &Tensor<3>) -> Tensor<2> {
        let [series, width, _] = encoded.dims();
        let by_head =
            |weight: &Tensor<2>| weight.clone().reshape([self.heads, self.head_width, width]);
        let query = self.query.clone().matmul(self.norm.forward(x.clone()));
        let query = query.reshape([self.heads, self.head_width, series]).swap_dims(1, 2);
        // `[series, heads, width]`, as is `sum`.
        let query = query.matmul(by_head(&self.key)).swap_dims(0, 1);
        let shares = softmax(query.matmul(encoded.clone()) + mask.clone(), 2);
        let sum = shares.matmul(encoded.clone().swap_dims(1, 2));
        let mixed = by_head(&self.value).matmul(sum.permute([1, 2, 0]));
        self.output.clone().matmul(mixed.reshape([self.heads * self.head_width, series])) + x
    }
}

/// A perceptron with one hidden layer, beside a linear one. It embeds the patches, and it turns the decoder's state into quantiles.
pub(super) struct Residual {
    /// In the order of [`Layout::tensors`].
    pub tensors: Vec<Tensor<2>>,
}

/// The name and sizes of a [`Residual`]. Its weights are kept in one flat vector while it is trained.
#[derive(Clone, Copy)]
pub(super) struct Layout {
    pub name: &'static str,
    pub inputs: usize,
    pub hidden: usize,
    pub outputs: usize,
}

impl Layout {
    /// The name and shape of each weight and bias.
    fn tensors(self) -> impl Iterator<Item = (String, Vec<usize>)> {
        let Self { name, inputs, hidden, outputs } = self;
        let layers = [
            ("hidden", hidden, inputs),
            ("output", outputs, hidden),
            ("residual", outputs, inputs),
        ];
        layers.into_iter().flat_map(move |(layer, outputs, inputs)| {
            let name = |part| format!("{name}.{layer}_layer.{part}");
            [(name("weight"), vec![outputs, inputs]), (name("bias"), vec![outputs])]
        })
    }

    pub fn read(self, from: &Checkpoint) -> Result<Vec<f32>, BoltError> {
        let all = self.tensors().map(|(name, shape)| from.values(&name, &shape));
        Ok(all.collect::<Result<Vec<_>, _>>()?.concat())
    }

    /// The name and values of each tensor.
    pub fn split(self, mut flat: &[f32]) -> Vec<(String, &[f32])> {
        let take = |(name, shape): (String, Vec<usize>)| {
            let own;
            (own, flat) = flat.split_at(shape.iter().product());
            (name, own)
        };
        self.tensors().map(take).collect()
    }

    pub fn build(self, flat: &[f32], device: &Device) -> Residual {
        let tensors = self.tensors().zip(self.split(flat)).map(|((_, shape), (_, values))| {
            let tensor = matrix(values.to_vec(), [shape[0], values.len() / shape[0]], device);
            if device.is_autodiff() { tensor.require_grad() } else { tensor }
        });
        Residual { tensors: tensors.collect() }
    }
}

impl Residual {
    pub fn forward(&self, x: Tensor<2>) -> Tensor<2> {
        let linear = |layer: usize, x| {
            self.tensors[2 * layer].clone().matmul(x) + self.tensors[2 * layer + 1].clone()
        };
        linear(1, relu(linear(0, x.clone()))) + linear(2, x)
    }
}
