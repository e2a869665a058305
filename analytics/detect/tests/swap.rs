//! Tests of replacing a model: while a detector runs, and by training a new one from it.
//!
//! The tests drive an `Engine` by hand with a simulated pump, a row each millisecond. They
//! overwrite the model's file, and `refresh` reloads it. `train_and_save` leaves its recording of
//! healthy pumps in the folder `normal`, from which they train the replacements.

use std::sync::Arc;

use crate::common::*;
use tidewire_detect::{DetectStats, Detection, Engine, TrainOptions, learn, train};
use tidewire_models::{Kind, Model};
use tidewire_types::sensor::Vibration;

/// An engine has a lane for each model, and these engines have one model.
const LANE: usize = 0;

#[test]
fn a_new_model_is_loaded_between_two_samples_and_an_invalid_one_is_not() {
    let dir = tempfile::tempdir().unwrap();
    let file = train_and_save(dir.path(), Kind::Pca);
    let types = tidewire_types::registry();
    let stats = Arc::new(DetectStats::default());
    let find_type = |_: &str, name: &str| types.get(name);
    let options = detect_options(file.clone());
    let mut engine = Engine::new(&options, &find_type, stats.clone()).unwrap();
    engine.refresh();
    assert_eq!(stats.snapshot().swapped, 0);

    // A file that holds no model is ignored, and so is a model of other fields.
    std::fs::write(&file, b"no model").unwrap();
    engine.refresh();
    let recording = dir.path().join("normal");
    let one_field = TrainOptions { fields: vec!["x".into()], ..train_options(Kind::Pca) };
    train(&recording, &types, &one_field, &mut |_| {}).unwrap().save(&file).unwrap();
    engine.refresh();
    assert_eq!(stats.snapshot().swapped, 0);
    assert_eq!(engine.lanes()[LANE].model().header().fields.len(), 3);

    // A model of the same fields is loaded.
    let new = TrainOptions { id: "better".into(), ..train_options(Kind::Pca) };
    train(&recording, &types, &new, &mut |_| {}).unwrap().save(&file).unwrap();
    engine.refresh();
    assert_eq!(engine.lanes()[LANE].model().header().id, "better");
    assert_eq!(stats.snapshot().swapped, 1);

    // The new model scores the samples that follow.
    let mut detections: Vec<Detection> = Vec::new();
    for (row, value) in vibration("pump1", 12, 3, |row| row > 6000).iter().enumerate() {
        let time = time_of_row(row);
        engine.push(LANE, &sample(value, "pump1", time, row as u64 + 1), time, &mut detections);
        engine.score(&|| time, &mut detections).unwrap();
    }
    assert!(
        detections.iter().any(|found| found.anomaly.model.starts_with("better")),
        "{detections:?}"
    );
    assert!(engine.lanes()[LANE].ty().name == <Vibration as tidewire_idl::TypeSupport>::TYPE_NAME);
}

#[test]
fn training_starts_from_the_model_of_a_similar_pump() {
    let dir = tempfile::tempdir().unwrap();
    let file = train_and_save(dir.path(), Kind::Autoencoder);
    let short_recording = dir.path().join("few");
    record(&short_recording, TwoPumps { seconds: 3, seed: 40, faults: &[] });
    let types = tidewire_types::registry();
    let options = TrainOptions { from: Some(file.clone()), ..train_options(Kind::Autoencoder) };

    let model: Model = learn(&short_recording, &types, &options, &mut |_| {}).unwrap().model;

    let start = model.start().unwrap();
    assert!(start.from_other && start.error < start.own_error, "{start:?}");

    // The new model must have as many fields as the one that it starts from.
    let one_field = TrainOptions { fields: vec!["x".into()], ..options };
    let error = learn(&short_recording, &types, &one_field, &mut |_| {}).unwrap_err().to_string();
    assert!(error.contains("of 3 fields"), "{error}");
}

#[test]
fn a_model_of_windows_and_one_of_relations_replace_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let file = train_and_save(dir.path(), Kind::Pca);
    let window_model = Model::load(&file).unwrap();
    let types = tidewire_types::registry();
    let short = TrainOptions { end: Some(START + 450 * MS), ..train_options(Kind::Pca) };
    let learned =
        tidewire_detect::learn_relations(&dir.path().join("normal"), &types, &short, &mut |_| {});
    let relations_model = learned.unwrap().trained.model;

    let mut engine =
        Engine::new(&detect_options(file.clone()), &|_, name| types.get(name), Arc::default())
            .unwrap();
    let mut detections: Vec<Detection> = Vec::new();
    for (row, value) in vibration("pump1", 6, 3, |row| row > 1000).iter().enumerate() {
        let time = START + (60_000 + row as i64) * MS;
        match row {
            2000 => relations_model.save(&file).unwrap(),
            4000 => window_model.save(&file).unwrap(),
            _ => {}
        }
        engine.refresh();
        engine.tick(time, &|_| true, &mut detections).unwrap();
        engine.push(LANE, &sample(value, "pump1", time, row as u64 + 1), time, &mut detections);
    }

    // Each model opens an anomaly, and closes it when the next takes over.
    // A model's name has the form `vibration-KIND/…`.
    let kinds =
        detections.iter().map(|found| found.anomaly.model.split(['-', '/']).nth(1).unwrap());
    assert_eq!(Vec::from_iter(kinds), ["pca", "pca", "relations", "relations", "pca"]);
}

#[test]
fn a_new_model_starts_without_drifted_series() {
    const HOUR: i64 = 3_600_000 * MS;
    let dir = tempfile::tempdir().unwrap();
    let file = train_and_save(dir.path(), Kind::Pca);
    let types = tidewire_types::registry();
    let stats = Arc::new(DetectStats::default());
    let mut engine =
        Engine::new(&detect_options(file.clone()), &|_, name| types.get(name), stats.clone())
            .unwrap();

    // A series counts as drifted (`unfit`) after an hour, most of which may be a pause.
    let mut detections: Vec<Detection> = Vec::new();
    for (row, value) in vibration("pump1", 30, 3, |row| row > 6000).iter().enumerate() {
        let pause = if row > 8000 { HOUR } else { 0 };
        let time = time_of_row(row) + pause;
        engine.push(LANE, &sample(value, "pump1", time, row as u64 + 1), time, &mut detections);
        engine.score(&|| time, &mut detections).unwrap();
    }
    assert_eq!(stats.snapshot().unfit, 1);

    let new = TrainOptions { id: "better".into(), ..train_options(Kind::Pca) };
    train(&dir.path().join("normal"), &types, &new, &mut |_| {}).unwrap().save(&file).unwrap();
    engine.refresh();
    assert_eq!(stats.snapshot().unfit, 0);
}
