//! The layers of T5, and the residual block of Chronos-Bolt.
//!
//! Activations are `[features, tokens]`, series after series along the second axis. A layer is then
//! `weight × x` with the weight as the file has it, which the matrix kernel reads in order and does
//! not repack.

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

fn weight(checkpoint: &Checkpoint, name: &str, shape: [usize; 2]) -> Result<Tensor<2>, BoltError> {
    Ok(matrix(checkpoint.values(&format!("{name}.weight"), &shape)?, shape, &Device::flex()))
}

/// RMS normalisation.
pub(super) struct RmsNorm {
    gain: Tensor<2>,
    epsilon: f32,
}

impl RmsNorm {
    pub fn load(checkpoint: &Checkpoint, name: &str) -> Result<Self, BoltError> {
        let width = checkpoint.config.d_model;
        let gain = checkpoint.values(&format!("{name}.weight"), &[width])?;
        let gain = matrix(gain, [width, 1], &Device::flex());
        Ok(Self { gain, epsilon: checkpoint.config.layer_norm_epsilon })
    }

    pub fn forward(&self, x: Tensor<2>) -> Tensor<2> {
        let factor = (x.clone().square().mean_dim(0) + self.epsilon).sqrt().recip();
        x * factor * self.gain.clone()
    }
}

/// T5's feed-forward block: normalisation, one hidden layer, and a skip connection around both.
pub(super) struct FeedForward {
    norm: RmsNorm,
    inner: Tensor<2>,
    outer: Tensor<2>,
}

impl FeedForward {
    pub fn load(checkpoint: &Checkpoint, layer: &str) -> Result<Self, BoltError> {
        let width = checkpoint.config.d_model;
        let hidden = checkpoint.config.d_ff;
        Ok(Self {
            norm: RmsNorm::load(checkpoint, &format!("{layer}.layer_norm"))?,
            inner: weight(checkpoint, &format!("{layer}.DenseReluDense.wi"), [hidden, width])?,
            outer: weight(checkpoint, &format!("{layer}.DenseReluDense.wo"), [width, hidden])?,
        })
    }

    pub fn forward(&self, x: Tensor<2>) -> Tensor<2> {
        let hidden = relu(self.inner.clone().matmul(self.norm.forward(x.clone())));
        self.outer.clone().matmul(hidden) + x
    }
}

/// Multi-head attention. T5 does not scale the scores.
pub(super) struct Attention {
    norm: RmsNorm,
    query: Tensor<2>,
    key: Tensor<2>,
    value: Tensor<2>,
    output: Tensor<2>,
    heads: usize,
    head_width: usize,
}

impl Attention {
    pub fn load(checkpoint: &Checkpoint, layer: &str, kind: &str) -> Result<Self, BoltError> {
        let width = checkpoint.config.d_model;
        let heads = checkpoint.config.num_heads;
        let head_width = checkpoint.config.d_kv;
        let inner = heads * head_width;
        let part = |part: &str, shape| weight(checkpoint, &format!("{layer}.{kind}.{part}"), shape);
        Ok(Self {
            norm: RmsNorm::load(checkpoint, &format!("{layer}.layer_norm"))?,
            query: part("q", [inner, width])?,
            key: part("k", [inner, width])?,
            value: part("v", [inner, width])?,
            output: part("o", [width, inner])?,
            heads,
            head_width,
        })
    }

    /// Self-attention within each series. `bias` is `[heads, series, queries, keys]`.
    pub fn attend_within_series(&self, x: Tensor<2>, bias: &Tensor<4>) -> Tensor<2> {
        let [heads, series, tokens, _] = bias.dims();
        let normed = self.norm.forward(x.clone());
        // A projection has the shape `[heads, series, head_width, tokens]`.
        let project = |weight: &Tensor<2>| {
            let projected = weight.clone().matmul(normed.clone());
            projected.reshape([heads, self.head_width, series, tokens]).swap_dims(1, 2)
        };

        let scores = project(&self.query).swap_dims(2, 3).matmul(project(&self.key));
        let shares = softmax(scores + bias.clone(), 3);

        let mixed = project(&self.value).matmul(shares.swap_dims(2, 3));
        let mixed = mixed.swap_dims(1, 2).reshape([heads * self.head_width, series * tokens]);
        self.output.clone().matmul(mixed) + x
    }

    /// Self-attention of one token for each series: it has all the weight, whatever its query and
    /// key.
    pub fn attend_to_itself(&self, x: Tensor<2>) -> Tensor<2> {
        let value = self.value.clone().matmul(self.norm.forward(x.clone()));
        self.output.clone().matmul(value) + x
    }

    /// Cross-attention of one token for each series. `encoded` is `[series, width, tokens]`, `mask`
    /// is `[series, 1, tokens]`.
    ///
    /// Keys and values are never computed: their weights are applied to the one query and to the
    /// one weighted sum instead.
    pub fn attend_to_encoder(
        &self,
        x: Tensor<2>,
        encoded: &Tensor<3>,
        mask: &Tensor<3>,
    ) -> Tensor<2> {
        let [series, width, _] = encoded.dims();
        let by_head =
            |weight: &Tensor<2>| weight.clone().reshape([self.heads, self.head_width, width]);

        let query = self.query.clone().matmul(self.norm.forward(x.clone()));
        let query = query.reshape([self.heads, self.head_width, series]).swap_dims(1, 2);

        // From here on, `query` and `sum` have the shape `[series, heads, width]`.
        let query = query.matmul(by_head(&self.key)).swap_dims(0, 1);
        let shares = softmax(query.matmul(encoded.clone()) + mask.clone(), 2);
        let sum = shares.matmul(encoded.clone().swap_dims(1, 2));

        let mixed = by_head(&self.value).matmul(sum.permute([1, 2, 0]));
        self.output.clone().matmul(mixed.reshape([self.heads * self.head_width, series])) + x
    }
}

const HIDDEN_LAYER: usize = 0;
const OUTPUT_LAYER: usize = 1;
const SKIP_LAYER: usize = 2;

/// A perceptron with one hidden layer, beside a linear one. It embeds the patches, and it turns the
/// decoder's state into quantiles.
pub(super) struct ResidualBlock {
    /// The weight and then the bias of each layer: [`HIDDEN_LAYER`], [`OUTPUT_LAYER`],
    /// [`SKIP_LAYER`].
    pub tensors: Vec<Tensor<2>>,
}

/// The name and sizes of a [`ResidualBlock`]. Its weights are kept in one flat vector while it is
/// trained.
#[derive(Clone, Copy)]
pub(super) struct BlockLayout {
    pub name: &'static str,
    pub inputs: usize,
    pub hidden: usize,
    pub outputs: usize,
}

impl BlockLayout {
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

    /// Reads all tensors of the block into one flat vector.
    pub fn read(self, checkpoint: &Checkpoint) -> Result<Vec<f32>, BoltError> {
        let mut flat = Vec::new();
        for (name, shape) in self.tensors() {
            flat.extend(checkpoint.values(&name, &shape)?);
        }
        Ok(flat)
    }

    /// The name and values of each tensor.
    pub fn split(self, mut flat: &[f32]) -> Vec<(String, &[f32])> {
        let mut tensors = Vec::new();
        for (name, shape) in self.tensors() {
            let (values, rest) = flat.split_at(shape.iter().product());
            tensors.push((name, values));
            flat = rest;
        }
        tensors
    }

    /// Builds the block from a flat vector. A bias becomes a matrix with one column.
    pub fn build(self, flat: &[f32], device: &Device) -> ResidualBlock {
        let tensors = self.tensors().zip(self.split(flat)).map(|((_, shape), (_, values))| {
            let tensor = matrix(values.to_vec(), [shape[0], values.len() / shape[0]], device);
            if device.is_autodiff() { tensor.require_grad() } else { tensor }
        });
        ResidualBlock { tensors: tensors.collect() }
    }
}

impl ResidualBlock {
    pub fn forward(&self, x: Tensor<2>) -> Tensor<2> {
        let hidden = relu(self.linear(HIDDEN_LAYER, x.clone()));
        self.linear(OUTPUT_LAYER, hidden) + self.linear(SKIP_LAYER, x)
    }

    fn linear(&self, layer: usize, x: Tensor<2>) -> Tensor<2> {
        let weight = self.tensors[2 * layer].clone();
        let bias = self.tensors[2 * layer + 1].clone();
        weight.matmul(x) + bias
    }
}
