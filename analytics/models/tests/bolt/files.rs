//! Tests of opening a Chronos-Bolt checkpoint whose files are missing, damaged or foreign.
//!
//! The tests alter copies of the two files of `chronos-bolt-tiny`. `model.safetensors` holds the
//! length of its header in 8 bytes, the header as JSON, and then the tensors' values.

use std::fs;

use tidewire_forecast::Pretrained;
use tidewire_models::bolt::{Bolt, Checkpoint, Name};

use super::{assert_says, tiny_dir, tiny_file};

/// Replaces the first occurrence.
fn replaced(bytes: &[u8], old: &str, new: &str) -> Vec<u8> {
    let start = bytes.windows(old.len()).position(|window| window == old.as_bytes()).unwrap();
    [&bytes[..start], new.as_bytes(), &bytes[start + old.len()..]].concat()
}

#[test]
fn a_model_that_is_not_there_is_not_downloaded() {
    assert_says(Bolt::open("nobody/none").unwrap_err(), "tidewire model pull nobody/none");
    assert_says(Bolt::open("chronos-bolt-tny").unwrap_err(), "chronos-bolt-tiny");
    assert_says(Bolt::open(tiny_dir().join("config.json")).unwrap_err(), "neither a folder");

    let dir = tempfile::tempdir().unwrap();
    assert_says(Bolt::open(dir.path()).unwrap_err(), "has no config.json");

    fs::write(dir.path().join("config.json"), tiny_file("config.json")).unwrap();
    assert_says(Bolt::open(dir.path()).unwrap_err(), "has no model.safetensors");
}

#[test]
fn names_and_folders_are_told_from_twm_files() {
    for pretrained in ["chronos-bolt-tiny", "chronos-bolt-tny", "owner/name", "."] {
        assert!(Checkpoint::is_meant_by(pretrained.as_ref()), "{pretrained}");
    }
    for detector in ["pump", "models/pump.twm", "chronos.twm", "tests/main.rs"] {
        assert!(!Checkpoint::is_meant_by(detector.as_ref()), "{detector}");
    }
}

#[test]
fn a_name_cannot_leave_the_cache() {
    for bad in ["", "/", "../x", "a/..", "a/b/c", "/etc/x", "a/b?c", "a/", "tiny"] {
        assert!(Name::parse(bad).is_err(), "{bad}");
    }
    assert_eq!(Name::parse("chronos-bolt-mini").unwrap().to_string(), "amazon/chronos-bolt-mini");
}

#[test]
fn a_wrong_configuration_is_named() {
    let dir = tempfile::tempdir().unwrap();
    Checkpoint::open(tiny_dir()).unwrap().save(dir.path()).unwrap();

    for (old, new, expected) in [
        // The file is no configuration of Chronos-Bolt.
        ("{", "", "invalid JSON"),
        ("ChronosBoltModelForForecasting", "T5Model", "the architecture is T5Model"),
        ("\"d_kv\"", "\"other\"", "missing field `d_kv`"),
        // A size is impossible.
        ("\"num_heads\": 4", "\"num_heads\": 0", "num_heads is 0"),
        ("\"d_ff\": 1024", "\"d_ff\": 18446744073709551615", "d_ff is"),
        // A size does not match the weights.
        ("\"d_ff\": 1024", "\"d_ff\": 512", "config.json implies [512, 32]"),
        ("\"num_layers\": 4", "\"num_layers\": 5", "no tensor encoder.block.4"),
        // A setting is not supported.
        ("\"input_patch_stride\": 16", "\"input_patch_stride\": 8", "input_patch_stride"),
        ("0.5,", "0.55,", "quantiles"),
    ] {
        fs::write(dir.path().join("config.json"), replaced(&tiny_file("config.json"), old, new))
            .unwrap();
        assert_says(Bolt::open(dir.path()).unwrap_err(), expected);
    }
}

#[test]
fn damaged_weights_are_an_error() {
    let dir = tempfile::tempdir().unwrap();
    let weights = tiny_file("model.safetensors");
    fs::write(dir.path().join("config.json"), tiny_file("config.json")).unwrap();
    let open = |bytes: &[u8]| {
        fs::write(dir.path().join("model.safetensors"), bytes).unwrap();
        Bolt::open(dir.path())
    };
    let ending_with = |value: f32| [&weights[..weights.len() - 4], &value.to_le_bytes()].concat();

    for (bytes, expected) in [
        // Other kinds of file.
        (Vec::new(), "not a safetensors file"),
        (b"<html>Not found</html>".to_vec(), "not a safetensors file"),
        (b"version https://git-lfs.github.com/spec/v1\n".to_vec(), "Git LFS pointer"),
        // Truncated files.
        ([&[0xff; 8][..], b"{}"].concat(), "truncated in its header"),
        (weights[..100_000].to_vec(), "truncated: "),
        // A damaged header. `[0,262144]` is the byte range of the first tensor.
        (replaced(&weights, "\"shape\"", "\"shapE\""), "invalid header"),
        (replaced(&weights, "[0,262144]", "[262144,0]"), "offsets"),
        (replaced(&weights, "[0,262144]", "[4,262144]"), "65535 values"),
        (replaced(&weights, "F32", "I32"), "the type I32"),
        // A damaged value.
        (ending_with(f32::NAN), "shared.weight has values that are not finite"),
    ] {
        assert_says(open(&bytes).unwrap_err(), expected);
    }

    // Huge weights pass when the file is opened, and overflow in the forecast. These are the last
    // weights of the output block, before the two embeddings that end the file.
    let huge_vector = f32::MAX.to_le_bytes().repeat(256);
    let mut huge = weights.clone();
    let end = huge.len() - 2 * huge_vector.len();
    huge[end - huge_vector.len()..end].copy_from_slice(&huge_vector);
    assert_says(open(&huge).unwrap().predict(&[&[1.0, 2.0]], 64).unwrap_err(), "not finite");
}

/// Converts a safetensors file from F32 to BF16, which is the upper half of each value.
fn to_half_precision(weights: &[u8]) -> Vec<u8> {
    let length = u64::from_le_bytes(weights[..8].try_into().unwrap()) as usize;
    let mut header: serde_json::Value = serde_json::from_slice(&weights[8..8 + length]).unwrap();
    let entries = header.as_object_mut().unwrap();
    for (_, entry) in entries.iter_mut().filter(|(name, _)| *name != "__metadata__") {
        entry["dtype"] = "BF16".into();
        for offset in entry["data_offsets"].as_array_mut().unwrap() {
            *offset = (offset.as_u64().unwrap() / 2).into();
        }
    }

    let header = header.to_string();
    let mut bytes = [&(header.len() as u64).to_le_bytes(), header.as_bytes()].concat();
    for value in weights[8 + length..].chunks(4) {
        bytes.extend_from_slice(&value[2..]);
    }
    bytes
}

#[test]
fn half_precision_gives_nearly_the_same_forecast() {
    let bytes = to_half_precision(&tiny_file("model.safetensors"));
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("config.json"), tiny_file("config.json")).unwrap();
    fs::write(dir.path().join("model.safetensors"), bytes).unwrap();
    let history: Vec<f64> = (0..200).map(|row| (f64::from(row) / 4.0).sin()).collect();

    let [half, full] = [dir.path(), &tiny_dir()]
        .map(|dir| Bolt::open(dir).unwrap().predict(&[&history], 24).unwrap().remove(0).values);

    assert!(half.iter().zip(&full).all(|(half, full)| (half - full).abs() < 0.1), "{half:?}");
}
