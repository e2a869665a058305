//! `tidewire model`, and training that starts from the model of a similar machine.
//!
//! The fixture is two recordings of an oven, of which one runs five degrees warmer.

use std::path::Path;

use serde_json::Value;
use tidewire_tests::{Recording, cli, root, text};
use tidewire_types::sensor::Temperature;

const SAMPLE_COUNT: u64 = 4000;
const SAMPLE_PERIOD_NS: i64 = 100_000_000;

/// Records a temperature that oscillates slightly around 60 °C plus `offset`.
fn record_oven(dir: &Path, offset: f64) {
    let store = Recording::open(dir);
    let sample = |index: u64| Temperature {
        point: "oven".into(),
        celsius: 60.0 + offset + (index as f64 / 5.0).sin() + (index % 7) as f64 / 10.0,
    };
    Recording::append(&store, "temperature", SAMPLE_COUNT, SAMPLE_PERIOD_NS, sample);
    store.close().unwrap();
}

/// Trains the model `id` on a recording, saves it as `model`, and returns what the command printed.
fn train(recording: &Path, id: &str, model: &Path, options: &[&str]) -> String {
    let args = ["train", "-d", text(recording), "--topic", "temperature", "--id", id];
    cli(&[&args[..], &["--epochs", "2", "-o", text(model)], options].concat()).succeeds().out
}

fn model_id(model: &Path) -> Value {
    cli(&["model", "show", text(model), "--json"]).succeeds().json()[0]["model"]["id"].clone()
}

#[test]
fn a_model_is_swapped_and_rolled_back() {
    let dir = tempfile::tempdir().unwrap();
    let oven = dir.path().join("one");
    let warmer_oven = dir.path().join("other");
    let deployed = dir.path().join("old.twm");
    let candidate = dir.path().join("new.twm");
    record_oven(&oven, 0.0);
    record_oven(&warmer_oven, 5.0);

    train(&oven, "first", &deployed, &[]);
    let output = train(&warmer_oven, "second", &candidate, &["--from", text(&deployed)]);
    assert!(output.contains("on held-out rows"), "{output}");

    let shown =
        cli(&["model", "show", text(&deployed), text(&candidate), "--json"]).succeeds().json();
    assert_eq!(shown[0]["model"]["id"], "first");
    assert_eq!(shown[1]["model"]["id"], "second");
    assert!(cli(&["model", "show", text(&deployed)]).succeeds().out.contains("celsius"));

    cli(&["model", "back", text(&deployed)]).fails_with(1, &["has no previous model"]);
    cli(&["model", "swap", text(&deployed), text(&candidate)]).succeeds();
    assert_eq!(model_id(&deployed), "second");

    // A second rollback undoes the first one.
    cli(&["model", "back", text(&deployed)]).succeeds();
    assert_eq!(model_id(&deployed), "first");
    cli(&["model", "back", text(&deployed)]).succeeds();
    assert_eq!(model_id(&deployed), "second");

    // A model of other data is refused, and changes nothing.
    let quotes = root().join("launch/models/quotes.twm");
    cli(&["model", "swap", text(&deployed), text(&quotes)]).fails_with(1, &["cannot replace"]);
    assert_eq!(model_id(&deployed), "second");
}
