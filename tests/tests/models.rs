//! `tidewire model`, and training that starts from the model of a similar machine.

use std::path::Path;

use tidewire_tests::{Recording, cli, root, text};
use tidewire_types::sensor::Temperature;

/// Records a slightly oscillating temperature with an offset of `plus`.
fn record(dir: &Path, plus: f64) {
    let store = Recording::open(dir);
    let value = |at: u64| Temperature {
        point: "oven".into(),
        celsius: 60.0 + plus + (at as f64 / 5.0).sin() + (at % 7) as f64 / 10.0,
    };
    Recording::append(&store, "temperature", 4000, 100_000_000, value);
    store.close().unwrap();
}

#[test]
fn a_model_is_swapped_and_rolled_back() {
    let dir = tempfile::tempdir().unwrap();
    let (one, other) = (dir.path().join("one"), dir.path().join("other"));
    record(&one, 0.0);
    record(&other, 5.0);
    let model = |name: &str| dir.path().join(name);
    let (old, new) = (model("old.twm"), model("new.twm"));
    let train = |run: &Path, id: &str, file: &Path, more: &[&str]| {
        let args = ["train", "-d", text(run), "--topic", "temperature", "--id", id];
        cli(&[&args[..], &["--epochs", "2", "-o", text(file)], more].concat()).succeeds().out
    };
    train(&one, "first", &old, &[]);
    let output = train(&other, "second", &new, &["--from", text(&old)]);
    assert!(output.contains("on held-out rows"), "{output}");

    let shown = cli(&["model", "show", text(&old), text(&new), "--json"]).succeeds().json();
    assert_eq!(
        (&shown[0]["model"]["id"], &shown[1]["model"]["id"]),
        (&"first".into(), &"second".into())
    );
    assert!(cli(&["model", "show", text(&old)]).succeeds().out.contains("celsius"));
    let id = || {
        cli(&["model", "show", text(&old), "--json"]).succeeds().json()[0]["model"]["id"].clone()
    };
    cli(&["model", "back", text(&old)]).fails_with(1, &["has no previous model"]);
    cli(&["model", "swap", text(&old), text(&new)]).succeeds();
    assert_eq!(id(), "second");
    cli(&["model", "back", text(&old)]).succeeds();
    assert_eq!(id(), "first");
    cli(&["model", "back", text(&old)]).succeeds();
    assert_eq!(id(), "second");
    let quotes = root().join("launch/models/quotes.twm");
    cli(&["model", "swap", text(&old), text(&quotes)]).fails_with(1, &["cannot replace"]);
    assert_eq!(id(), "second");
}
