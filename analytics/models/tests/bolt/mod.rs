//! Tests of the pretrained forecaster Chronos-Bolt, with the weights of `chronos-bolt-tiny`.

mod files;
mod fine_tune;
mod forecasts;
mod pull;

use std::path::PathBuf;

/// The folder of the published checkpoint.
fn tiny_dir() -> PathBuf {
    let dir = tidewire_skip::venv().join("models/chronos-bolt-tiny");
    assert!(dir.is_dir(), "{} is missing: run make setup-test", dir.display());
    dir
}

/// Reads a file of the published checkpoint.
fn tiny_file(name: &str) -> Vec<u8> {
    std::fs::read(tiny_dir().join(name)).unwrap()
}

#[track_caller]
fn assert_says(error: impl ToString, expected: &str) {
    let error = error.to_string();
    assert!(error.contains(expected), "no `{expected}` in: {error}");
}
