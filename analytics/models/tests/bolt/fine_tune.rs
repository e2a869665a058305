//! Tests of fine-tuning `chronos-bolt-tiny` on a simulated machine. The last rows of a series are
//! held back, and the tuned model is kept only if it forecasts them better.

use std::path::Path;

use tidewire_forecast::Pretrained;
use tidewire_models::bolt::{Bolt, BoltError, Checkpoint, FineTuned, TuneOptions, fine_tune};

use super::{assert_says, tiny_dir};

/// The load of a machine with a programme of seven phases.
fn programme(row: usize) -> f64 {
    const PHASE_LOADS: [f64; 7] = [0.0, 5.0, 2.0, 9.0, 9.0, 1.0, 4.0];
    const CYCLE_ROWS: usize = 45;

    let phase = row % CYCLE_ROWS * PHASE_LOADS.len() / CYCLE_ROWS;
    let noise = (row * row % 17) as f64 / 50.0;
    PHASE_LOADS[phase] + noise
}

fn tune(series: &[&[f64]]) -> Result<FineTuned, BoltError> {
    let options = TuneOptions { epochs: 6, windows: 96, seed: 1 };
    fine_tune(&Checkpoint::open(tiny_dir()).unwrap(), series, options, &mut |_| {})
}

/// Sums the absolute errors of the model in `dir` over the first 64 values of `future`.
fn forecast_error(dir: &Path, history: &[f64], future: &[f64]) -> f64 {
    let forecast = Bolt::open(dir).unwrap().predict(&[history], 64).unwrap().remove(0);
    forecast.values.iter().zip(future).map(|(value, actual)| (value - actual).abs()).sum()
}

#[test]
fn a_better_model_is_kept_and_forecasts_better_after_loading() {
    let mut load: Vec<f64> = (0..800).map(programme).collect();
    load[200..230].fill(f64::NAN);

    // The constant series and the short one are skipped.
    let FineTuned { checkpoint, report } =
        tune(&[&load[..600], &[1.0; 600], &load[..100]]).unwrap();
    assert_eq!((report.series, report.skipped_series), (1, 2));
    let checkpoint = checkpoint.expect("it is better");

    // The saved model is named after its folder, and records its origin.
    let parent = tempfile::tempdir().unwrap();
    let dir = parent.path().join("models/press");
    assert!(!Checkpoint::is_in(&dir).unwrap());
    checkpoint.save(&dir).unwrap();
    assert!(Checkpoint::is_in(&dir).unwrap());
    let description = Checkpoint::open(&dir).unwrap().describe();
    assert_eq!(description.id, "press");
    assert_eq!(description.fine_tuned.unwrap()["from"], "chronos-bolt-tiny");

    let (history, future) = load.split_at(700);
    let tuned = forecast_error(&dir, history, future);
    let original = forecast_error(&tiny_dir(), history, future);
    assert!(tuned < 0.9 * original, "{tuned} and {original}");

    // A checksum protects the saved weights.
    let weights = dir.join("model.safetensors");
    let mut bytes = std::fs::read(&weights).unwrap();
    bytes[1_000_000] ^= 1;
    std::fs::write(weights, bytes).unwrap();
    assert_says(Bolt::open(&dir).unwrap_err(), "checksum");
}

#[test]
fn a_model_that_the_held_back_rows_contradict_is_not_kept() {
    // The last 15 % follow another course.
    let load = |row| if row < 510 { programme(row) } else { 4.0 };

    let FineTuned { checkpoint, report } =
        tune(&[&(0..600).map(load).collect::<Vec<_>>()]).unwrap();

    assert!(report.epoch > 0, "the earlier rows favour it: {report:?}");
    assert!(checkpoint.is_none(), "{report:?}");
}

#[test]
fn too_little_history_is_an_error() {
    let short: Vec<f64> = (0..300).map(programme).collect();

    // The longer series do not count, since they are constant or have no values.
    assert_says(
        tune(&[&short, &[2.0; 900], &[f64::NAN; 900], &[]]).unwrap_err(),
        "longest has 300",
    );
    assert_says(tune(&[]).unwrap_err(), "512 steps");
}
