//! The forward pass of Chronos-Bolt: from standardised histories to standardised quantiles.
//!
//! A *context*, the history of one series, is cut into *patches* of consecutive values. Each patch
//! is embedded as a token, and an end token follows. The T5 encoder reads these, the decoder
//! attends to them with a single token, and the output block, the *head*, turns its state into
//! quantiles. Activations have the shape `[width, tokens]`, series after series along the second
//! axis.

use burn::tensor::{Device, Tensor};

use super::checkpoint::Checkpoint;
use super::config::BoltConfig;
use super::context::SeriesContext;
use super::error::BoltError;
use super::layers::{Attention, BlockLayout, FeedForward, ResidualBlock, RmsNorm, matrix, to_vec};

/// Tokens of one forward pass, padding included. More would not fit into the CPU's cache.
const BATCH_TOKENS: usize = 512;

/// This is added to the attention score of a patch without values.
const MASKED: f32 = -1e9;

const POSITION_BIAS: &str = "encoder.block.0.layer.0.SelfAttention.relative_attention_bias.weight";

/// The vocabulary has two tokens. This one ends the encoder's input.
const END_TOKEN_ID: usize = 1;

struct EncoderBlock {
    attention: Attention,
    feed_forward: FeedForward,
}

impl EncoderBlock {
    fn load(checkpoint: &Checkpoint, block: usize) -> Result<Self, BoltError> {
        let layer = |index: usize| format!("encoder.block.{block}.layer.{index}");
        Ok(Self {
            attention: Attention::load(checkpoint, &layer(0), "SelfAttention")?,
            feed_forward: FeedForward::load(checkpoint, &layer(1))?,
        })
    }
}

struct DecoderBlock {
    self_attention: Attention,
    cross_attention: Attention,
    feed_forward: FeedForward,
}

impl DecoderBlock {
    fn load(checkpoint: &Checkpoint, block: usize) -> Result<Self, BoltError> {
        let layer = |index: usize| format!("decoder.block.{block}.layer.{index}");
        Ok(Self {
            self_attention: Attention::load(checkpoint, &layer(0), "SelfAttention")?,
            cross_attention: Attention::load(checkpoint, &layer(1), "EncDecAttention")?,
            feed_forward: FeedForward::load(checkpoint, &layer(2))?,
        })
    }
}

pub(super) struct BoltNetwork {
    pub config: BoltConfig,
    embedding: ResidualBlock,
    /// The embeddings of the token that ends the encoder's input, and of the decoder's only one.
    end_token: Tensor<2>,
    start_token: Tensor<2>,
    /// The attention bias for each bucket of distances between tokens, as `[buckets, heads]`.
    position_bias: Vec<f32>,
    encoder: Vec<EncoderBlock>,
    encoder_norm: RmsNorm,
    decoder: Vec<DecoderBlock>,
    decoder_norm: RmsNorm,
    head: ResidualBlock,
}

pub(super) fn head_layout(config: &BoltConfig) -> BlockLayout {
    BlockLayout {
        name: "output_patch_embedding",
        inputs: config.d_model,
        hidden: config.d_ff,
        outputs: config.outputs(),
    }
}

fn embedding_layout(config: &BoltConfig) -> BlockLayout {
    BlockLayout {
        name: "input_patch_embedding",
        inputs: 2 * config.chronos.input_patch_size,
        hidden: config.d_ff,
        outputs: config.d_model,
    }
}

fn load_block(checkpoint: &Checkpoint, layout: BlockLayout) -> Result<ResidualBlock, BoltError> {
    Ok(layout.build(&layout.read(checkpoint)?, &Device::flex()))
}

impl BoltNetwork {
    pub fn load(checkpoint: &Checkpoint) -> Result<Self, BoltError> {
        let config = &checkpoint.config;
        let width = config.d_model;
        let buckets = config.relative_attention_num_buckets;

        let tokens = checkpoint.values("shared.weight", &[2, width])?;
        let token =
            |id: usize| matrix(tokens[id * width..][..width].to_vec(), [width, 1], &Device::flex());

        let encoder = (0..config.num_layers).map(|block| EncoderBlock::load(checkpoint, block));
        let decoder =
            (0..config.num_decoder_layers).map(|block| DecoderBlock::load(checkpoint, block));
        Ok(Self {
            config: config.clone(),
            embedding: load_block(checkpoint, embedding_layout(config))?,
            end_token: token(END_TOKEN_ID),
            start_token: token(config.decoder_start_token_id),
            position_bias: checkpoint.values(POSITION_BIAS, &[buckets, config.num_heads])?,
            encoder: encoder.collect::<Result<_, BoltError>>()?,
            encoder_norm: RmsNorm::load(checkpoint, "encoder.final_layer_norm")?,
            decoder: decoder.collect::<Result<_, BoltError>>()?,
            decoder_norm: RmsNorm::load(checkpoint, "decoder.final_layer_norm")?,
            head: load_block(checkpoint, head_layout(config))?,
        })
    }

    /// For each context, [`BoltConfig::outputs`] standardised values.
    pub fn quantiles(&self, contexts: &[SeriesContext]) -> Result<Vec<Vec<f32>>, BoltError> {
        self.in_batches(contexts, &mut |batch| self.head.forward(self.forward(batch)))
    }

    /// For each context, the input of the output block. `progress` gets the number of contexts in
    /// each finished batch.
    pub fn states(
        &self,
        contexts: &[SeriesContext],
        progress: &mut dyn FnMut(usize),
    ) -> Result<Vec<Vec<f32>>, BoltError> {
        self.in_batches(contexts, &mut |batch| {
            let states = self.forward(batch);
            progress(batch.len());
            states
        })
    }

    /// Batches contexts of similar length, so that there is little padding. `run` returns a column
    /// for each.
    fn in_batches(
        &self,
        contexts: &[SeriesContext],
        run: &mut dyn FnMut(&[SeriesContext]) -> Tensor<2>,
    ) -> Result<Vec<Vec<f32>>, BoltError> {
        let mut order: Vec<usize> = (0..contexts.len()).collect();
        order.sort_by_key(|index| std::cmp::Reverse(contexts[*index].values.len()));

        let mut results = vec![Vec::new(); contexts.len()];
        let mut rest = order.as_slice();
        while let Some(longest) = rest.first() {
            // A batch takes only contexts that have more than half the tokens of its longest.
            let tokens = self.tokens(&contexts[*longest]);
            let count = rest
                .iter()
                .take(BATCH_TOKENS.div_ceil(tokens))
                .take_while(|index| 2 * self.tokens(&contexts[**index]) > tokens)
                .count();
            let (chosen, later) = rest.split_at(count);
            rest = later;

            let batch: Vec<SeriesContext> = chosen.iter().map(|index| contexts[*index]).collect();
            let columns = to_vec(run(&batch).transpose())?;
            for (index, column) in chosen.iter().zip(columns.chunks(columns.len() / count)) {
                results[*index] = column.to_vec();
            }
        }
        Ok(results)
    }

    fn patches(&self, context: &SeriesContext) -> usize {
        context.values.len().div_ceil(self.config.chronos.input_patch_size)
    }

    /// The patches, and the end token.
    fn tokens(&self, context: &SeriesContext) -> usize {
        self.patches(context) + 1
    }

    /// The decoder's final state, `[width, series]`.
    fn forward(&self, batch: &[SeriesContext]) -> Tensor<2> {
        let series = batch.len();
        let width = self.config.d_model;

        let (mut x, mask) = self.embed(batch);
        let tokens = mask.dims()[2];
        let bias = self.position_bias(tokens) + mask.clone().reshape([1, series, 1, tokens]);
        for block in &self.encoder {
            x = block.attention.attend_within_series(x, &bias);
            x = block.feed_forward.forward(x);
        }
        let encoded = self.encoder_norm.forward(x).reshape([width, series, tokens]).swap_dims(0, 1);

        let mut x = self.start_token.clone().repeat_dim(1, series);
        for block in &self.decoder {
            x = block.self_attention.attend_to_itself(x);
            x = block.cross_attention.attend_to_encoder(x, &encoded, &mask);
            x = block.feed_forward.forward(x);
        }
        self.decoder_norm.forward(x)
    }

    /// The encoder's input, and its attention mask `[series, 1, tokens]`. Shorter series are padded
    /// on the left.
    fn embed(&self, batch: &[SeriesContext]) -> (Tensor<2>, Tensor<3>) {
        let series = batch.len();
        let width = self.config.d_model;
        let patch_size = self.config.chronos.input_patch_size;
        let patches = batch.iter().map(|context| self.patches(context)).max().unwrap_or(0);
        let columns = series * patches;
        let tokens = patches + 1;

        // Each patch is one column: its values, then a 1 for each that is present.
        let mut input = vec![0.0; 2 * patch_size * columns];
        let mut mask = vec![MASKED; series * tokens];
        for (index, context) in batch.iter().enumerate() {
            let padding = patches * patch_size - context.values.len();
            for (place, value) in (padding..).zip(context.values) {
                if !value.is_finite() {
                    continue;
                }
                let patch = place / patch_size;
                let row = place % patch_size;
                let column = index * patches + patch;
                input[row * columns + column] = context.scale.apply(*value);
                input[(patch_size + row) * columns + column] = 1.0;
                mask[index * tokens + patch] = 0.0;
            }
            // The end token is never masked.
            mask[index * tokens + patches] = 0.0;
        }

        let device = Device::flex();
        let embedded = self.embedding.forward(matrix(input, [2 * patch_size, columns], &device));
        let end = self.end_token.clone().repeat_dim(1, series).reshape([width, series, 1]);
        let x = Tensor::cat(vec![embedded.reshape([width, series, patches]), end], 2);
        let mask = matrix(mask, [series, tokens], &device).reshape([series, 1, tokens]);
        (x.reshape([width, series * tokens]), mask)
    }

    /// The attention bias of each pair of tokens, as `[heads, 1, queries, keys]`.
    fn position_bias(&self, tokens: usize) -> Tensor<4> {
        let heads = self.config.num_heads;
        let offsets = 1 - tokens as isize..tokens as isize;
        let buckets: Vec<usize> = offsets.map(|offset| self.config.bucket(offset)).collect();

        let mut bias = Vec::with_capacity(heads * tokens * tokens);
        for head in 0..heads {
            let by_offset: Vec<f32> =
                buckets.iter().map(|bucket| self.position_bias[bucket * heads + head]).collect();
            // The keys of query 0 have the offsets from 0 on, which is the last window. Each later
            // query begins one offset lower.
            for keys in by_offset.windows(tokens).rev() {
                bias.extend_from_slice(keys);
            }
        }
        matrix(bias, [heads, tokens * tokens], &Device::flex()).reshape([heads, 1, tokens, tokens])
    }
}
