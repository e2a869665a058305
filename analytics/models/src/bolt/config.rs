//! `config.json`: the sizes of a model.

use serde::Deserialize;
use serde_json::Value;

const ARCHITECTURE: &str = "ChronosBoltModelForForecasting";

/// Far above those of any published model, so that no product of sizes overflows.
const MAX_SIZE: usize = 1 << 14;

/// Attention takes memory by the square of this.
const MAX_PATCHES: usize = 1024;

/// The fields have the names of the file's keys.
#[derive(Clone, Debug, Deserialize)]
pub(super) struct Config {
    pub d_model: usize,
    pub d_ff: usize,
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

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Chronos {
    pub context_length: usize,
    pub prediction_length: usize,
    pub input_patch_size: usize,
    input_patch_stride: usize,
    pub quantiles: Vec<f64>,
    #[serde(default)]
    use_reg_token: bool,
}

impl Config {
    pub fn parse(bytes: &[u8]) -> Result<Self, String> {
        let json: Value =
            serde_json::from_slice(bytes).map_err(|e| format!("invalid JSON: {e}"))?;
        match json["architectures"][0].as_str() {
            Some(ARCHITECTURE) => {}
            Some(other) => return Err(format!("the architecture is {other}")),
            None => return Err("it names no architecture".into()),
        }
        let config = Self::deserialize(json).map_err(|e| e.to_string())?;
        config.check()?;
        Ok(config)
    }

    fn check(&self) -> Result<(), String> {
        let chronos = &self.chronos;
        let buckets = self.relative_attention_num_buckets;
        let within = |key: &str, size: usize, min: usize, max: usize| match size {
            _ if (min..=max).contains(&size) => Ok(()),
            _ => Err(format!("{key} is {size}, not between {min} and {max}")),
        };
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
            within(key, size, 1, MAX_SIZE)?;
        }
        let patch = chronos.input_patch_size;
        within("context_length", chronos.context_length, patch, patch * MAX_PATCHES)?;
        within("decoder_start_token_id", self.decoder_start_token_id, 0, 1)?;
        within("relative_attention_num_buckets", buckets, 4, MAX_SIZE)?;
        let distance = self.relative_attention_max_distance;
        within("relative_attention_max_distance", distance, buckets / 4 + 1, MAX_SIZE)?;
        let levels = &chronos.quantiles;
        let are_levels = levels.is_sorted() && levels.iter().all(|it| (0.0..1.0).contains(it));
        let has_interval = [0.1, 0.5, 0.9].iter().all(|level| levels.contains(level));
        let rules = [
            (self.feed_forward_proj == "relu", "feed_forward_proj is not relu"),
            (
                self.layer_norm_epsilon.is_normal() && self.layer_norm_epsilon > 0.0,
                "layer_norm_epsilon is not positive",
            ),
            (chronos.input_patch_stride == patch, "input_patch_stride is not input_patch_size"),
            (chronos.use_reg_token, "use_reg_token is not true"),
            (
                are_levels && has_interval,
                "quantiles must ascend from 0 to 1, and include 0.1, 0.5 and 0.9",
            ),
        ];
        rules.iter().find(|(holds, _)| !holds).map_or(Ok(()), |(_, what)| Err((*what).into()))
    }

    /// Values of one forward pass for one series: all steps of the first quantile, then of the next.
    pub fn outputs(&self) -> usize {
        self.chronos.quantiles.len() * self.chronos.prediction_length
    }

    /// T5's bucket for a key that lies `offset` tokens after its query: one for each near offset, logarithmic beyond.
    pub fn bucket(&self, offset: isize) -> usize {
        let side = self.relative_attention_num_buckets / 2;
        let (exact, distance) = (side / 2, offset.unsigned_abs());
        let bucket = if distance < exact {
            distance
        } else {
            let log = |distance: usize| (distance as f64 / exact as f64).log2();
            let share = log(distance) / log(self.relative_attention_max_distance);
            (exact + (share * (side - exact) as f64) as usize).min(side - 1)
        };
        bucket + if offset > 0 { side } else { 0 }
    }
}
