//! Fine-tuning is kept where later rows confirm it.

use tidewire_forecast::Pretrained;
use tidewire_models::bolt::{Bolt, BoltError, Checkpoint, FineTuned, TuneOptions, fine_tune};

use super::{assert_says, tiny};

/// The load of a machine with a programme of seven phases.
fn programme(at: usize) -> f64 {
    [0.0, 5.0, 2.0, 9.0, 9.0, 1.0, 4.0][at % 45 * 7 / 45] + (at * at % 17) as f64 / 50.0
}

fn tune(series: &[&[f64]]) -> Result<FineTuned, BoltError> {
    let options = TuneOptions { epochs: 6, windows: 96, seed: 1 };
    fine_tune(&Checkpoint::open(tiny()).unwrap(), series, options, &mut |_| {})
}

#[test]
fn a_better_model_is_kept_and_forecasts_better_after_loading() {
    let mut load: Vec<f64> = (0..800).map(programme).collect();
    load[200..230].fill(f64::NAN);
    let FineTuned { checkpoint, report } =
        tune(&[&load[..600], &[1.0; 600], &load[..100]]).unwrap();
    assert_eq!((report.series, report.skipped_series), (1, 2));
    let (parent, checkpoint) = (tempfile::tempdir().unwrap(), checkpoint.expect("it is better"));
    let dir = parent.path().join("models/press");
    assert!(!Checkpoint::is_in(&dir).unwrap());
    checkpoint.save(&dir).unwrap();
    assert!(Checkpoint::is_in(&dir).unwrap());
    let about = Checkpoint::open(&dir).unwrap().describe();
    assert_eq!(
        (&*about.id, &about.fine_tuned.unwrap()["from"]),
        ("press", &"chronos-bolt-tiny".into())
    );

    let [tuned, original] = [dir.clone(), tiny()].map(|dir| {
        let made = Bolt::open(dir).unwrap().predict(&[&load[..700]], 64).unwrap().remove(0);
        made.values.iter().zip(&load[700..]).map(|(made, truth)| (made - truth).abs()).sum::<f64>()
    });
    assert!(tuned < 0.9 * original, "{tuned} and {original}");

    let weights = dir.join("model.safetensors");
    let mut bytes = std::fs::read(&weights).unwrap();
    bytes[1_000_000] ^= 1;
    std::fs::write(weights, bytes).unwrap();
    assert_says(Bolt::open(&dir).unwrap_err(), "checksum");
}

#[test]
fn a_model_that_the_held_back_rows_contradict_is_not_kept() {
    // The last 15 % follow another course.
    let load = |at| if at < 510 { programme(at) } else { 4.0 };
    let FineTuned { checkpoint, report } =
        tune(&[&(0..600).map(load).collect::<Vec<_>>()]).unwrap();
    assert!(report.epoch > 0, "the earlier rows favour it: {report:?}");
    assert!(checkpoint.is_none(), "{report:?}");
}

#[test]
fn too_little_history_is_an_error() {
    let short: Vec<f64> = (0..300).map(programme).collect();
    assert_says(
        tune(&[&short, &[2.0; 900], &[f64::NAN; 900], &[]]).unwrap_err(),
        "longest has 300",
    );
    assert_says(tune(&[]).unwrap_err(), "512 steps");
}
