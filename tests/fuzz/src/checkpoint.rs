//! Fuzzes the *checkpoint* of a pretrained Chronos-Bolt model: a folder with `config.json` and
//! `model.safetensors`.
//!
//! An input is a line with the configuration, a line with the header of the tensors, and their
//! data.

use std::fs;

use serde_json::json;
use tidewire_models::bolt::{Bolt, BoltError, Checkpoint};

use crate::fixtures::temporary_folder;
use crate::input::split_first_line;
use crate::memory::bounded;

/// A checkpoint gives a forecast for each series, or an error with a message.
pub fn run(data: &[u8]) {
    if let Err(error) = bounded(data.len(), || forecast(data)) {
        assert!(!error.to_string().is_empty());
    }
}

fn forecast(data: &[u8]) -> Result<(), BoltError> {
    let (config, rest) = split_first_line(data);
    let (header, weights) = split_first_line(rest);
    let tensors = [&(header.len() as u64).to_le_bytes(), header, weights].concat();

    let folder = temporary_folder();
    fs::write(folder.path().join("config.json"), config).expect("the folder is writable");
    fs::write(folder.path().join("model.safetensors"), tensors).expect("the folder is writable");

    let checkpoint = Checkpoint::open(folder.path())?;
    let _ = checkpoint.describe();
    let forecasts = Bolt::new(&checkpoint)?.quantiles(&[&[1.0, 3.0, 2.0, 4.0, 3.0]], 2)?;
    assert_eq!(forecasts.len(), 1);
    Ok(())
}

pub const WORDS: &[&str] =
    &["\"F16\"", "\"BF16\"", "\"__metadata__\":{},", "0", "[]", "18446744073709551615"];

/// The sizes in the seed are chosen so that nearly every dimension of a tensor is this one.
const WIDTH: usize = 4;

/// The seed has the architecture of the published models, in a few kilobytes.
pub fn seeds() -> Vec<Vec<u8>> {
    let config = json!({
        "architectures": ["ChronosBoltModelForForecasting"],
        "d_model": WIDTH, "d_ff": WIDTH, "d_kv": 1, "num_heads": WIDTH,
        "num_layers": 1, "num_decoder_layers": 1, "layer_norm_epsilon": 1e-6,
        "relative_attention_num_buckets": WIDTH, "relative_attention_max_distance": 8,
        "decoder_start_token_id": 0, "feed_forward_proj": "relu",
        "chronos_config": {
            "context_length": 8, "prediction_length": 1, "quantiles": [0.1, 0.3, 0.5, 0.9],
            "input_patch_size": 2, "input_patch_stride": 2, "use_reg_token": true,
        },
    });

    let mut header = json!({});
    let mut weights = Vec::new();
    for (name, shape) in tensor_shapes() {
        let start = weights.len();
        for index in 0..shape.iter().product::<usize>() {
            weights.extend((index as f32).cos().to_le_bytes());
        }
        header[name] =
            json!({"dtype": "F32", "shape": shape, "data_offsets": [start, weights.len()]});
    }

    let seed = [format!("{config}\n{header}\n").into_bytes(), weights].concat();
    forecast(&seed).expect("the seed is valid");
    vec![seed]
}

fn tensor_shapes() -> Vec<(String, &'static [usize])> {
    const VECTOR: &[usize] = &[WIDTH];
    const MATRIX: &[usize] = &[WIDTH, WIDTH];

    let mut shapes: Vec<(String, &[usize])> = vec![("shared.weight".into(), &[2, WIDTH])];
    for block in ["input_patch_embedding", "output_patch_embedding"] {
        for layer in ["hidden_layer", "output_layer", "residual_layer"] {
            shapes.push((format!("{block}.{layer}.weight"), MATRIX));
            shapes.push((format!("{block}.{layer}.bias"), VECTOR));
        }
    }

    let encoder: &[&str] = &["SelfAttention", "DenseReluDense"];
    let decoder: &[&str] = &["SelfAttention", "EncDecAttention", "DenseReluDense"];
    for (stack, layers) in [("encoder", encoder), ("decoder", decoder)] {
        shapes.push((format!("{stack}.final_layer_norm.weight"), VECTOR));
        for (index, layer) in layers.iter().enumerate() {
            let prefix = format!("{stack}.block.0.layer.{index}");
            shapes.push((format!("{prefix}.layer_norm.weight"), VECTOR));
            let matrices: &[&str] = match *layer {
                "SelfAttention" => &["q", "k", "v", "o", "relative_attention_bias"],
                "EncDecAttention" => &["q", "k", "v", "o"],
                _ => &["wi", "wo"],
            };
            for matrix in matrices {
                shapes.push((format!("{prefix}.{layer}.{matrix}.weight"), MATRIX));
            }
        }
    }
    shapes
}
