//! `model` and `train` with a pretrained forecaster.

use std::path::Path;
use std::process::Output;

use serde_json::Value;

use crate::common::{command, exits_with};

/// Runs in `dir`, which is also the user's cache.
fn run(dir: &Path, line: &str) -> Output {
    let mut command = command(&line.split(' ').collect::<Vec<_>>());
    command.current_dir(dir).env("XDG_CACHE_HOME", dir).env("HF_HUB_CACHE", dir);
    command.output().unwrap()
}

fn json(dir: &Path, line: &str) -> Value {
    let output = run(dir, &format!("{line} --json"));
    exits_with(0, &output);
    serde_json::from_slice(&output.stdout).unwrap()
}

/// A folder with the pulled model, and 600 minutes of a press: `load` repeats a programme, `idle` leaves it near the end.
fn plant() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let models = dir.path().join("tidewire/models");
    std::fs::create_dir_all(&models).unwrap();
    std::os::unix::fs::symlink(tidewire_skip::venv().join("models"), models.join("amazon"))
        .unwrap();
    let rows = (0..600).map(|at| {
        let load = [0, 5, 2, 9, 9, 1, 4][at % 45 * 7 / 45];
        let idle = if at < 510 { load } else { 4 };
        format!("2026-03-01T{:02}:{:02}:00Z,{load}.{},{idle}.0\n", at / 60, at % 60, at * at % 7)
    });
    let text = format!("time,load,idle\n{}", rows.collect::<String>());
    std::fs::write(dir.path().join("press.csv"), text).unwrap();
    dir
}

const TRAIN: &str = "train -d press.csv --topic press --from chronos-bolt-tiny --epochs 2";

#[test]
fn a_fine_tuned_model_is_written_only_if_it_is_better() {
    let plant = plant();
    let dir = plant.path();
    let better = json(dir, &format!("{TRAIN} --field load -o tuned"));
    assert_eq!(better["kept"], true, "{better}");
    let worse = json(dir, &format!("{TRAIN} --field idle -o tuned"));
    assert_eq!((&worse["kept"], &worse["bytes"]), (&false.into(), &0.into()), "{worse}");
    let shown = json(dir, "model show tuned chronos-bolt-tiny");
    assert_eq!(shown[0]["model"]["fine_tuned"], better["fine_tuning"]);
    assert_eq!(shown[1]["model"]["fine_tuned"], Value::Null);
}

#[test]
fn wrong_arguments_are_named_with_their_remedy() {
    let plant = plant();
    for (line, code, words) in [
        ("model show chronos-bolt-mini".into(), 1, "tidewire model pull chronos-bolt-mini"),
        ("model pull ../x".into(), 2, "chronos-bolt-tiny"),
        (format!("{TRAIN} -o x --window 32"), 2, "--window is for anomaly models"),
        (format!("{TRAIN} -o press.csv"), 1, "give -o a new folder"),
        (format!("{TRAIN} -o x --end 2026-03-01T05:00:00Z"), 1, "the longest has "),
        (format!("{TRAIN} -o x --every 2m"), 1, "choose a shorter step"),
        (format!("{TRAIN} -o x --point nowhere"), 1, "--point"),
        ("train -d press.csv --topic press -o x.twm --every 1m".to_owned(), 2, "--decimate"),
    ] {
        let error = exits_with(code, &run(plant.path(), &line));
        assert!(error.contains(words), "{line}: {error}");
    }
    assert!(!plant.path().join("x").exists());
}
