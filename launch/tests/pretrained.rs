//! `tidewire model` and `tidewire train` with a pretrained forecaster.
//!
//! Nothing is downloaded: a temporary cache links to the models of the test environment.

use std::path::Path;
use std::process::Output;

use serde_json::Value;
use tidewire_tests::process::{command_from_line, exits_with, json_of, write_file};

/// Runs in `dir`, which is also the user's cache.
fn run(dir: &Path, line: &str) -> Output {
    let mut command = command_from_line(line);
    command.current_dir(dir).env("XDG_CACHE_HOME", dir).env("HF_HUB_CACHE", dir);
    command.output().unwrap()
}

fn run_json(dir: &Path, line: &str) -> Value {
    json_of(&run(dir, &format!("{line} --json")))
}

/// A folder with the pulled model and `press.csv`.
fn plant_folder() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let models = dir.path().join("tidewire/models");
    std::fs::create_dir_all(&models).unwrap();
    std::os::unix::fs::symlink(tidewire_skip::venv().join("models"), models.join("amazon"))
        .unwrap();
    write_file(&dir, "press.csv", &press_csv());
    dir
}

/// 600 minutes of a press. `load` repeats a programme of 45 minutes, so that fine-tuning helps.
/// `idle` leaves the programme near the end, so that it does not.
fn press_csv() -> String {
    const PROGRAMME: [u32; 7] = [0, 5, 2, 9, 9, 1, 4];

    let mut csv = String::from("time,load,idle\n");
    for minute in 0..600 {
        let time = format!("2026-03-01T{:02}:{:02}:00Z", minute / 60, minute % 60);
        let load = PROGRAMME[minute % 45 * PROGRAMME.len() / 45];
        let noise = minute * minute % 7;
        let idle = if minute < 510 { load } else { 4 };
        csv += &format!("{time},{load}.{noise},{idle}.0\n");
    }
    csv
}

const TRAIN: &str = "train -d press.csv --topic press --from chronos-bolt-tiny --epochs 2";

#[test]
fn a_fine_tuned_model_is_written_only_if_it_is_better() {
    let plant = plant_folder();
    let dir = plant.path();
    let better = run_json(dir, &format!("{TRAIN} --field load -o tuned"));
    assert_eq!(better["kept"], true, "{better}");

    let worse = run_json(dir, &format!("{TRAIN} --field idle -o tuned"));
    assert_eq!(worse["kept"], false, "{worse}");
    assert_eq!(worse["bytes"], 0, "{worse}");

    // The folder still holds the better model, and the original is unchanged.
    let shown = run_json(dir, "model show tuned chronos-bolt-tiny");
    assert_eq!(shown[0]["model"]["fine_tuned"], better["fine_tuning"]);
    assert_eq!(shown[1]["model"]["fine_tuned"], Value::Null);
}

#[test]
fn wrong_arguments_are_named_with_their_remedy() {
    let plant = plant_folder();
    for (line, code, expected) in [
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
        assert!(error.contains(expected), "{line}: {error}");
    }

    assert!(!plant.path().join("x").exists());
}
