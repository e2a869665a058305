//! Parses and checks `config.json`, which has the sizes of a Chronos-Bolt model.
//!
//! The model is a T5 transformer whose tokens are *patches* of consecutive values. The file may
//! come from anywhere, so each size is checked here before the network computes with it.

use serde::Deserialize;
use serde_json::Value;
use thiserror::Error;

const ARCHITECTURE: &str = "ChronosBoltModelForForecasting";

/// This is far above the sizes of any published model, and so low that no product of sizes
/// overflows.
const MAX_SIZE: usize = 1 << 14;

/// Attention takes memory by the square of this.
const MAX_PATCHES: usize = 1024;

#[derive(Debug, Error)]
pub(super) enum ConfigError {
    #[error("invalid JSON: {0}")]
    InvalidJson(serde_json::Error),
    #[error("the architecture is {0}")]
    OtherArchitecture(String),
    #[error("it names no architecture")]
    NoArchitecture,
    #[error(transparent)]
    InvalidKey(serde_json::Error),
    #[error("{key} is {size}, not between {min} and {max}")]
    OutOfRange { key: &'static str, size: usize, min: usize, max: usize },
    #[error("feed_forward_proj is not relu")]
    OtherActivation,
    #[error("layer_norm_epsilon is not positive")]
    InvalidEpsilon,
    #[error("input_patch_stride is not input_patch_size")]
    OtherPatchStride,
    #[error("use_reg_token is not true")]
    NoRegToken,
    #[error("quantiles must ascend from 0 to 1, and include 0.1, 0.5 and 0.9")]
    InvalidQuantiles,
}

/// The fields have the names of the file's keys.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct BoltConfig {
    /// The width of a token.
    pub d_model: usize,
    /// The width of the hidden layer in a feed-forward block.
    pub d_ff: usize,
    /// The width of one attention head.
    pub d_kv: usize,
    pub num_heads: usize,
    pub num_layers: usize,
    pub num_decoder_layers: usize,
    pub layer_norm_epsilon: f32,
    pub relative_attention_num_buckets: usize,
    pub relative_attention_max_distance: usize,
    pub decoder_start_token_id: usize,
    feed_forward_proj: String,
    #[serde(rename = "chronos_config")]
    pub chronos: Chronos,
}

/// The keys that Chronos-Bolt adds to those of T5.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Chronos {
    /// The most values of history that the model reads.
    pub context_length: usize,
    /// The steps of one forward pass.
    pub prediction_length: usize,
    pub input_patch_size: usize,
    input_patch_stride: usize,
    pub quantiles: Vec<f64>,
    /// Whether a special token ends the encoder's input.
    #[serde(default)]
    use_reg_token: bool,
}

impl BoltConfig {
    pub fn parse(bytes: &[u8]) -> Result<Self, ConfigError> {
        // The architecture is checked first: another model would only be reported as lacking keys.
        let json: Value = serde_json::from_slice(bytes).map_err(ConfigError::InvalidJson)?;
        match json["architectures"][0].as_str() {
            Some(ARCHITECTURE) => {}
            Some(other) => return Err(ConfigError::OtherArchitecture(other.into())),
            None => return Err(ConfigError::NoArchitecture),
        }

        let config = Self::deserialize(json).map_err(ConfigError::InvalidKey)?;
        config.check_sizes()?;
        config.check_variant()?;
        Ok(config)
    }

    fn check_sizes(&self) -> Result<(), ConfigError> {
        let chronos = &self.chronos;
        for (key, size) in [
            ("d_model", self.d_model),
            ("d_ff", self.d_ff),
            ("d_kv", self.d_kv),
            ("num_heads", self.num_heads),
            ("num_layers", self.num_layers),
            ("num_decoder_layers", self.num_decoder_layers),
            ("prediction_length", chronos.prediction_length),
            ("input_patch_size", chronos.input_patch_size),
        ] {
            check_range(key, size, 1, MAX_SIZE)?;
        }

        let patch = chronos.input_patch_size;
        check_range("context_length", chronos.context_length, patch, patch * MAX_PATCHES)?;
        check_range("decoder_start_token_id", self.decoder_start_token_id, 0, 1)?;

        // Below these two minimums, `bucket` would divide by zero.
        let buckets = self.relative_attention_num_buckets;
        check_range("relative_attention_num_buckets", buckets, 4, MAX_SIZE)?;
        let distance = self.relative_attention_max_distance;
        check_range("relative_attention_max_distance", distance, buckets / 4 + 1, MAX_SIZE)
    }

    /// Refuses the variants of the architecture that the network does not implement.
    fn check_variant(&self) -> Result<(), ConfigError> {
        let chronos = &self.chronos;
        if self.feed_forward_proj != "relu" {
            return Err(ConfigError::OtherActivation);
        }
        if !self.layer_norm_epsilon.is_normal() || self.layer_norm_epsilon <= 0.0 {
            return Err(ConfigError::InvalidEpsilon);
        }
        if chronos.input_patch_stride != chronos.input_patch_size {
            return Err(ConfigError::OtherPatchStride);
        }
        if !chronos.use_reg_token {
            return Err(ConfigError::NoRegToken);
        }

        let levels = &chronos.quantiles;
        let are_levels =
            levels.is_sorted() && levels.iter().all(|level| (0.0..1.0).contains(level));
        let has_interval = [0.1, 0.5, 0.9].iter().all(|level| levels.contains(level));
        if !are_levels || !has_interval {
            return Err(ConfigError::InvalidQuantiles);
        }
        Ok(())
    }

    /// Values of one forward pass for one series: all steps of the first quantile, then of the
    /// next.
    pub fn outputs(&self) -> usize {
        self.chronos.quantiles.len() * self.chronos.prediction_length
    }

    /// T5's bucket for a key that lies `offset` tokens after its query: one for each near offset,
    /// logarithmic beyond.
    pub fn bucket(&self, offset: isize) -> usize {
        let buckets_per_side = self.relative_attention_num_buckets / 2;
        let exact_buckets = buckets_per_side / 2;
        let distance = offset.unsigned_abs();

        let bucket = if distance < exact_buckets {
            distance
        } else {
            let log = |distance: usize| (distance as f64 / exact_buckets as f64).log2();
            let share = log(distance) / log(self.relative_attention_max_distance);
            let logarithmic = (share * (buckets_per_side - exact_buckets) as f64) as usize;
            (exact_buckets + logarithmic).min(buckets_per_side - 1)
        };
        bucket + if offset > 0 { buckets_per_side } else { 0 }
    }
}

fn check_range(key: &'static str, size: usize, min: usize, max: usize) -> Result<(), ConfigError> {
    if !(min..=max).contains(&size) {
        return Err(ConfigError::OutOfRange { key, size, min, max });
    }
    Ok(())
}
