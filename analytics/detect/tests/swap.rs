//! Models are reloaded while a detector runs.

use std::sync::Arc;

use crate::common::*;
use tidewire_detect::{DetectStats, Detection, Engine, TrainOptions, learn, train};
use tidewire_models::{Kind, Model};
use tidewire_types::sensor::Vibration;

#[test]
fn a_new_model_is_loaded_between_two_samples_and_an_invalid_one_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let file = trained(dir.path(), Kind::Pca);
    let (types, stats) = (tidewire_types::registry(), Arc::new(DetectStats::default()));
    let find = |_: &str, name: &str| types.get(name);
    let options = options(file.clone());
    let mut engine = Engine::new(&options, &find, stats.clone()).unwrap();
    let mut out: Vec<Detection> = Vec::new();
    engine.refresh();
    assert_eq!(stats.snapshot().swapped, 0);

    // Not a model, and one of other fields.
    std::fs::write(&file, b"no model").unwrap();
    engine.refresh();
    let recording = dir.path().join("normal");
    let other = TrainOptions { fields: vec!["x".into()], ..train_options(Kind::Pca) };
    train(&recording, &types, &other, &mut |_| {}).unwrap().save(&file).unwrap();
    engine.refresh();
    assert_eq!(stats.snapshot().swapped, 0);
    assert_eq!(engine.lanes()[0].model().header().fields.len(), 3);

    let new = TrainOptions { id: "better".into(), ..train_options(Kind::Pca) };
    train(&recording, &types, &new, &mut |_| {}).unwrap().save(&file).unwrap();
    engine.refresh();
    assert_eq!(engine.lanes()[0].model().header().id, "better");
    assert_eq!(stats.snapshot().swapped, 1);
    // It works at once.
    for (at, value) in vibration("pump1", 12, 3, |at| at > 6000).iter().enumerate() {
        let time = START + at as i64 * MS;
        engine.push(0, &sample(value, "pump1", time, at as u64 + 1), time, &mut out);
        engine.score(&|| time, &mut out).unwrap();
    }
    assert!(out.iter().any(|found| found.anomaly.model.starts_with("better")), "{out:?}");
    assert!(engine.lanes()[0].ty().name == <Vibration as tidewire_idl::TypeSupport>::TYPE_NAME);
}

#[test]
fn training_starts_from_the_model_of_a_similar_pump() {
    let dir = tempfile::tempdir().unwrap();
    let file = trained(dir.path(), Kind::Autoencoder);
    let few = dir.path().join("few");
    record(&few, 3, 40, &[]);
    let types = tidewire_types::registry();
    let options = TrainOptions { from: Some(file.clone()), ..train_options(Kind::Autoencoder) };
    let model: Model = learn(&few, &types, &options, &mut |_| {}).unwrap().model;
    let start = model.start().unwrap();
    assert!(start.from_other && start.error < start.own_error, "{start:?}");
    let one = TrainOptions { fields: vec!["x".into()], ..options };
    let error = learn(&few, &types, &one, &mut |_| {}).unwrap_err().to_string();
    assert!(error.contains("of 3 fields"), "{error}");
}

#[test]
fn a_model_of_windows_and_one_of_relations_replace_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let file = trained(dir.path(), Kind::Pca);
    let of_windows = Model::load(&file).unwrap();
    let types = tidewire_types::registry();
    let short = TrainOptions { end: Some(START + 450 * MS), ..train_options(Kind::Pca) };
    let learned =
        tidewire_detect::learn_relations(&dir.path().join("normal"), &types, &short, &mut |_| {});
    let of_relations = learned.unwrap().trained.model;

    let mut engine =
        Engine::new(&options(file.clone()), &|_, name| types.get(name), Arc::default()).unwrap();
    let mut out: Vec<Detection> = Vec::new();
    for (at, value) in vibration("pump1", 6, 3, |at| at > 1000).iter().enumerate() {
        let time = START + (60_000 + at as i64) * MS;
        match at {
            2000 => of_relations.save(&file).unwrap(),
            4000 => of_windows.save(&file).unwrap(),
            _ => {}
        }
        engine.refresh();
        engine.tick(time, &|_| true, &mut out).unwrap();
        engine.push(0, &sample(value, "pump1", time, at as u64 + 1), time, &mut out);
    }
    // Each closes its anomaly when the next takes over.
    let models = out.iter().map(|found| found.anomaly.model.split(['-', '/']).nth(1).unwrap());
    assert_eq!(Vec::from_iter(models), ["pca", "pca", "relations", "relations", "pca"]);
}

#[test]
fn a_new_model_starts_without_drifted_series() {
    const HOUR: i64 = 3_600_000 * MS;
    let dir = tempfile::tempdir().unwrap();
    let file = trained(dir.path(), Kind::Pca);
    let types = tidewire_types::registry();
    let stats = Arc::new(DetectStats::default());
    let mut engine =
        Engine::new(&options(file.clone()), &|_, name| types.get(name), stats.clone()).unwrap();

    // Drift takes an hour, most of which may be a pause.
    let mut out: Vec<Detection> = Vec::new();
    for (row, value) in vibration("pump1", 30, 3, |row| row > 6000).iter().enumerate() {
        let pause = if row > 8000 { HOUR } else { 0 };
        let time = START + row as i64 * MS + pause;
        engine.push(0, &sample(value, "pump1", time, row as u64 + 1), time, &mut out);
        engine.score(&|| time, &mut out).unwrap();
    }
    assert_eq!(stats.snapshot().unfit, 1);

    let new = TrainOptions { id: "better".into(), ..train_options(Kind::Pca) };
    train(&dir.path().join("normal"), &types, &new, &mut |_| {}).unwrap().save(&file).unwrap();
    engine.refresh();
    assert_eq!(stats.snapshot().unfit, 0);
}
