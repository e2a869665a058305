//! The forward pass: from standardised histories to standardised quantiles.

use burn::tensor::{Device, Tensor};

use super::checkpoint::Checkpoint;
use super::config::Config;
use super::context::Context;
use super::error::BoltError;
use super::layers::{Attention, FeedForward, Layout, Norm, Residual, matrix, to_vec};

/// Tokens of one forward pass, padding included. More would not fit into the CPU's cache.
const BATCH_TOKENS: usize = 512;

/// Added to the attention score of a patch without values.
const MASKED: f32 = -1e9;

const POSITION_BIAS: &str = "encoder.block.0.layer.0.SelfAttention.relative_attention_bias.weight";

pub(super) struct Network {
    pub config: Config,
    embedding: Residual,
    /// The embeddings of the token that ends the encoder's input, and of the decoder's only one.
    end_token: Tensor<2>,
    start_token: Tensor<2>,
    /// `[buckets, heads]`.
    position_bias: Vec<f32>,
    encoder: Vec<(Attention, FeedForward)>,
    encoder_norm: Norm,
    decoder: Vec<(Attention, Attention, FeedForward)>,
    decoder_norm: Norm,
    head: Residual,
}

/// The output block.
pub(super) fn head_layout(config: &Config) -> Layout {
    let (inputs, hidden, outputs) = (config.d_model, config.d_ff, config.outputs());
    Layout { name: "output_patch_embedding", inputs, hidden, outputs }
}

impl Network {
    pub fn load(from: &Checkpoint) -> Result<Self, BoltError> {
        let (config, device) = (&from.config, Device::flex());
        let width = config.d_model;
        let residual = |layout: Layout| layout.read(from).map(|flat| layout.build(&flat, &device));
        let tokens = from.values("shared.weight", &[2, width])?;
        let token = |id: usize| matrix(tokens[id * width..][..width].to_vec(), [width, 1], &device);
        let encoder = (0..config.num_layers).map(|block| {
            let layer = |at: usize| format!("encoder.block.{block}.layer.{at}");
            Ok((
                Attention::load(from, &layer(0), "SelfAttention")?,
                FeedForward::load(from, &layer(1))?,
            ))
        });
        let decoder = (0..config.num_decoder_layers).map(|block| {
            let layer = |at: usize| format!("decoder.block.{block}.layer.{at}");
            Ok((
                Attention::load(from, &layer(0), "SelfAttention")?,
                Attention::load(from, &layer(1), "EncDecAttention")?,
                FeedForward::load(from, &layer(2))?,
            ))
        });
        let (inputs, buckets) =
            (2 * config.chronos.input_patch_size, config.relative_attention_num_buckets);
        let embedding =
            Layout { name: "input_patch_embedding", inputs, hidden: config.d_ff, outputs: width };
        Ok(Self {
            config: config.clone(),
            embedding: residual(embedding)?,
            end_token: token(1),
            start_token: token(config.decoder_start_token_id),
            position_bias: from.values(POSITION_BIAS, &[buckets, config.num_heads])?,
            encoder: encoder.collect::<Result<_, BoltError>>()?,
            encoder_norm: Norm::load(from, "encoder.final_layer_norm")?,
            decoder: decoder.collect::<Result<_, BoltError>>()?,
            decoder_norm: Norm::load(from, "decoder.final_layer_norm")?,
            head: residual(head_layout(config))?,
        })
    }

    /// For each context, [`Config::outputs`] standardised values.
    pub fn quantiles(&self, contexts: &[Context]) -> Result<Vec<Vec<f32>>, BoltError> {
        self.in_batches(contexts, &mut |batch| self.head.forward(self.forward(batch)))
    }

    /// For each context, the input of the output block. `progress` gets the number of contexts in each finished batch.
    pub fn states(
        &self,
        contexts: &[Context],
        progress: &mut dyn FnMut(usize),
    ) -> Result<Vec<Vec<f32>>, BoltError> {
        self.in_batches(contexts, &mut |batch| {
            let states = self.forward(batch);
            progress(batch.len());
            states
        })
    }

    /// Batches contexts of similar length, so that there is little padding. `run` returns a column for each.
    fn in_batches(
        &self,
        contexts: &[Context],
        run: &mut dyn FnMut(&[Context]) -> Tensor<2>,
    ) -> Result<Vec<Vec<f32>>, BoltError> {
        let mut order: Vec<usize> = (0..contexts.len()).collect();
        order.sort_by_key(|at| std::cmp::Reverse(contexts[*at].values.len()));
        let mut results = vec![Vec::new(); contexts.len()];
        let mut rest = order.as_slice();
        while let Some(longest) = rest.first() {
            let tokens = self.patches(&contexts[*longest]) + 1;
            let is_similar = |at: &&usize| 2 * (self.patches(&contexts[**at]) + 1) > tokens;
            let count =
                rest.iter().take(BATCH_TOKENS.div_ceil(tokens)).take_while(is_similar).count();
            let chosen;
            (chosen, rest) = rest.split_at(count);
            let batch: Vec<Context> = chosen.iter().map(|at| contexts[*at]).collect();
            let columns = to_vec(run(&batch).transpose())?;
            for (at, column) in chosen.iter().zip(columns.chunks(columns.len() / count)) {
                results[*at] = column.to_vec();
            }
        }
        Ok(results)
    }

    fn patches(&self, context: &Context) -> usize {
        context.values.len().div_ceil(self.config.chronos.input_patch_size)
    }

    /// The decoder's final state, `[width, series]`.
    fn forward(&self, batch: &[Context]) -> Tensor<2> {
        let (series, width) = (batch.len(), self.config.d_model);
        let (mut x, mask) = self.embed(batch);
        let tokens = mask.dims()[2];
        let bias = self.position_bias(tokens) + mask.clone().reshape([1, series, 1, tokens]);
        for (attention, feed) in &self.encoder {
            x = feed.forward(attention.among(x, &bias));
        }
        let encoded = self.encoder_norm.forward(x).reshape([width, series, tokens]).swap_dims(0, 1);
        let mut x = self.start_token.clone().repeat_dim(1, series);
        for (own, cross, feed) in &self.decoder {
            x = feed.forward(cross.over(own.alone(x), &encoded, &mask));
        }
        self.decoder_norm.forward(x)
    }

    /// The encoder's input, and its attention mask `[series, 1, tokens]`. Shorter series are padded on the left.
    fn embed(&self, batch: &[Context]) -> (Tensor<2>, Tensor<3>) {
        let (series, width, size) =
            (batch.len(), self.config.d_model, self.config.chronos.input_patch_size);
        let patches = batch.iter().map(|context| self.patches(context)).max().unwrap_or(0);
        let (columns, tokens) = (series * patches, patches + 1);
        // A patch is its values, then a 1 for each that is present.
        let mut input = vec![0.0; 2 * size * columns];
        let mut mask = vec![MASKED; series * tokens];
        for (at, context) in batch.iter().enumerate() {
            let places = patches * size - context.values.len()..;
            for (place, value) in places.zip(context.values).filter(|(_, value)| value.is_finite())
            {
                let (row, patch) = (place % size, place / size);
                input[row * columns + at * patches + patch] = context.scale.apply(*value);
                input[(size + row) * columns + at * patches + patch] = 1.0;
                mask[at * tokens + patch] = 0.0;
            }
            mask[at * tokens + patches] = 0.0;
        }
        let device = Device::flex();
        let embedded = self.embedding.forward(matrix(input, [2 * size, columns], &device));
        let end = self.end_token.clone().repeat_dim(1, series).reshape([width, series, 1]);
        let x = Tensor::cat(vec![embedded.reshape([width, series, patches]), end], 2);
        let mask = matrix(mask, [series, tokens], &device).reshape([series, 1, tokens]);
        (x.reshape([width, series * tokens]), mask)
    }

    /// `[heads, 1, queries, keys]`.
    fn position_bias(&self, tokens: usize) -> Tensor<4> {
        let heads = self.config.num_heads;
        let offsets = 1 - tokens as isize..tokens as isize;
        let buckets: Vec<usize> = offsets.map(|offset| self.config.bucket(offset)).collect();
        let mut bias = Vec::with_capacity(heads * tokens * tokens);
        for head in 0..heads {
            let by_offset: Vec<f32> =
                buckets.iter().map(|it| self.position_bias[it * heads + head]).collect();
            by_offset.windows(tokens).rev().for_each(|keys| bias.extend_from_slice(keys));
        }
        matrix(bias, [heads, tokens * tokens], &Device::flex()).reshape([heads, 1, tokens, tokens])
    }
}
