//! Chronos-Bolt, with the published weights of `chronos-bolt-tiny`.

mod files;
mod fine_tune;
mod forecasts;
mod pull;

use std::path::PathBuf;

fn tiny() -> PathBuf {
    let dir = tidewire_skip::venv().join("models/chronos-bolt-tiny");
    assert!(dir.is_dir(), "{} is missing: run make setup-test", dir.display());
    dir
}

fn file(name: &str) -> Vec<u8> {
    std::fs::read(tiny().join(name)).unwrap()
}

#[track_caller]
fn assert_says(error: impl ToString, words: &str) {
    let error = error.to_string();
    assert!(error.contains(words), "no `{words}` in: {error}");
}
