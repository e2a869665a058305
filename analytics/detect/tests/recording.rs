//! A model trained from a recording finds what was injected into another one, and nothing else.
//!
//! The recordings hold two simulated pumps with a row each millisecond. Only `pump1` has faults.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::common::*;
use tidewire_detect::score::{Seen, Tolerance, match_events};
use tidewire_detect::{
    DetectError, DetectStats, Detection, Phase, TrainOptions, scan, scan_explained, train,
};
use tidewire_models::{Kind, ModelError};
use tidewire_store::{Store, StoreOptions};
use tidewire_types::event::FaultTruth;
use tidewire_types::sensor::{Current, Temperature, Vibration};

/// The rows in which `pump1` is worn.
const FAULTS: [Range<usize>; 2] = [6_000..9_000, 18_000..20_000];

/// Training leaves out a fault and the two seconds after it, both ends included.
fn rows_excluded_for(fault: &Range<usize>) -> u64 {
    fault.len() as u64 + 2_000 + 1
}

/// Scans a recording with the model in `file`, and checks that each anomaly is explained.
fn detections(dir: &Path, file: PathBuf) -> (Vec<Detection>, Arc<DetectStats>) {
    let stats = Arc::new(DetectStats::default());
    let mut found = Vec::new();
    let types = tidewire_types::registry();
    scan_explained(
        dir,
        &types,
        &detect_options(file),
        ALL_TIME,
        &stats,
        |detection, comparison| {
            let anomaly = &detection.anomaly;
            // A silent series has no values to compare.
            let shown =
                comparison.is_some_and(|comparison| anomaly.fields.contains(&comparison.field));
            assert!(
                shown || anomaly.model.ends_with("/stale"),
                "nothing to compare with: {anomaly:?}"
            );
            found.push(detection);
        },
    )
    .unwrap();
    (found, stats)
}

#[test]
fn injected_faults_are_found_and_the_healthy_pump_is_left_alone() {
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("run");
    record(&recording, TwoPumps { seconds: 25, seed: 40, faults: &FAULTS });

    for kind in [Kind::Autoencoder, Kind::Pca] {
        let file = train_and_save(&dir.path().join(kind.name()), kind);
        let (found, stats) = detections(&recording, file);

        let seen: Vec<Seen> = found
            .iter()
            .map(|detection| Seen {
                anomaly: detection.anomaly.clone(),
                noticed: detection.noticed,
            })
            .collect();
        let scorecard = match_events(&truths(&FAULTS), &seen, Tolerance::default());
        assert_eq!(
            (scorecard.injected, scorecard.found, scorecard.missed),
            (2, 2, 0),
            "{kind}: {scorecard:?}"
        );
        assert_eq!(scorecard.false_alarms, 0, "{kind}: {scorecard:?}");
        assert!(scorecard.delay_ms_p50.unwrap() < 300.0, "{kind}: {scorecard:?}");

        let first = &found[0].anomaly;
        assert_eq!((first.point.as_str(), first.topic.as_str()), ("pump1", "vibration"));
        assert_eq!(first.model, format!("vibration-{kind}/{kind}"));
        assert!(first.score > first.threshold && !first.fields.is_empty(), "{first:?}");

        let closed: Vec<_> =
            found.iter().filter(|detection| detection.phase == Phase::Closed).collect();
        assert_eq!(closed.len(), 2, "every event is closed");
        let end = (closed[0].anomaly.end_ns - START) / MS;
        assert!((8_800..9_600).contains(&end), "{kind}: the first fault ends at 9 s, not {end} ms");

        let counts = stats.snapshot();
        assert_eq!((counts.samples, counts.opened, counts.closed), (50_000, 2, 2));
        assert_eq!((counts.undecodable, counts.invalid, counts.late), (0, 0, 0));
    }
}

#[test]
fn the_same_recording_gives_the_same_detections_twice() {
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("run");
    record(&recording, TwoPumps { seconds: 12, seed: 40, faults: &FAULTS[..1] });
    let file = train_and_save(dir.path(), Kind::Pca);

    let (first, _) = detections(&recording, file.clone());
    let (second, _) = detections(&recording, file);

    assert_eq!(first, second);
}

#[test]
fn a_silent_feed_is_reported_until_it_resumes() {
    let dir = tempfile::tempdir().unwrap();
    let file = train_and_save(dir.path(), Kind::Pca);
    let recording = dir.path().join("run");
    let store = Store::open(&recording, StoreOptions::default()).unwrap();
    let id = register_topic::<Vibration>(&store, "vibration");
    for point in ["pump1", "pump2"] {
        for (row, value) in vibration(point, 12, 7, |_| false).iter().enumerate() {
            if point == "pump1" && (5_000..8_000).contains(&row) {
                continue;
            }
            store.append(id, &sample_of_row(value, point, row)).unwrap();
        }
    }
    store.close().unwrap();

    let (found, _) = detections(&recording, file);

    // One detection opens the anomaly, and one closes it.
    let stale: Vec<_> =
        found.iter().filter(|detection| detection.anomaly.model.ends_with("/stale")).collect();
    assert_eq!(stale.len(), 2, "{found:?}");
    let noticed = (stale[0].noticed - START) / MS;
    assert!((6_900..7_400).contains(&noticed), "noticed at {noticed} ms");
    let last = &stale[1].anomaly;
    assert_eq!(last.point, "pump1");
    assert_eq!((last.start_ns - START) / MS, 4_999);
    assert!((7_800..8_100).contains(&((last.end_ns - START) / MS)), "{last:?}");
}

#[test]
fn rows_of_any_time_are_learned_from_and_scored() -> Result<(), Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let recording = dir.path().join("run");
    let store = Store::open(&recording, StoreOptions::default())?;
    let id = register_topic::<Vibration>(&store, "vibration");
    // The clock begins at the earliest possible time, and is set after 90 rows.
    for (row, value) in vibration("pump1", 4, 7, |_| false).iter().enumerate() {
        let time = if row < 90 { i64::MIN } else { START } + row as i64 * MS;
        store.append(id, &sample(value, "pump1", time, row as u64 + 1))?;
    }
    store.close()?;

    let types = tidewire_types::registry();
    let model = train(&recording, &types, &train_options(Kind::Pca), &mut |_| {})?;
    assert_eq!(model.header().training.rows, 4_000);

    let file = dir.path().join("vibration.twm");
    model.save(&file)?;
    let (_, stats) = detections(&recording, file);
    let counts = stats.snapshot();
    assert_eq!((counts.samples, counts.late), (4_000, 0));
    Ok(())
}

#[test]
fn faults_can_be_left_out_of_the_training() {
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("mixed");
    record(&recording, TwoPumps { seconds: 24, seed: 3, faults: &FAULTS });
    let types = tidewire_types::registry();
    let all = train_options(Kind::Pca);
    let clean = TrainOptions { exclude_faults: Some("truth".into()), ..all.clone() };
    let rows_learned = |options: &TrainOptions| {
        train(&recording, &types, options, &mut |_| {}).unwrap().header().training.rows
    };

    assert_eq!(rows_learned(&all), 48_000);
    let excluded = rows_excluded_for(&FAULTS[0]) + rows_excluded_for(&FAULTS[1]);
    assert_eq!(rows_learned(&clean), 48_000 - excluded);
}

#[test]
fn training_can_be_narrowed_to_fields_points_and_a_range() {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), TwoPumps { seconds: 12, seed: 3, faults: &[] });
    let types = tidewire_types::registry();
    let options = TrainOptions {
        fields: vec!["z".into(), "x".into()],
        points: vec!["pump2".into()],
        start: Some(START + 2_000 * MS),
        end: Some(START + 10_000 * MS),
        ..train_options(Kind::Pca)
    };

    let model = train(dir.path(), &types, &options, &mut |_| {}).unwrap();

    let header = model.header();
    assert_eq!(header.fields, ["z", "x"]);
    assert_eq!(header.training.series, ["pump2"]);
    assert_eq!((header.training.rows, header.training.start), (8_000, START + 2_000 * MS));
    assert_eq!((header.window.length, header.window.hop), (64, 16));
}

#[test]
fn training_errors_name_the_remedy() {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), TwoPumps { seconds: 2, seed: 3, faults: &[] });
    let types = tidewire_types::registry();
    let training_error =
        |options: TrainOptions| train(dir.path(), &types, &options, &mut |_| {}).unwrap_err();

    let error =
        training_error(TrainOptions { topic: "vibrations".into(), ..train_options(Kind::Pca) });
    assert!(error.to_string().contains("it has: vibration, truth"), "{error}");

    let error =
        training_error(TrainOptions { fields: vec!["w".into()], ..train_options(Kind::Pca) });
    assert!(error.to_string().contains("choose from: x, y, z"), "{error}");

    let error = training_error(TrainOptions { end: Some(START), ..train_options(Kind::Pca) });
    assert!(matches!(error, DetectError::NothingToLearn { .. }), "{error}");
}

#[test]
fn a_model_of_another_type_is_refused_before_anything_runs() {
    let dir = tempfile::tempdir().unwrap();
    let file = train_and_save(dir.path(), Kind::Pca);
    let recording = dir.path().join("other");
    let store = Store::open(&recording, StoreOptions::default()).unwrap();
    register_topic::<Temperature>(&store, "vibration");
    register_topic::<Current>(&store, "current");
    store.close().unwrap();
    let types = tidewire_types::registry();
    let stats = Arc::new(DetectStats::default());

    let error =
        scan(&recording, &types, &detect_options(file), ALL_TIME, &stats, |_| {}).unwrap_err();

    assert!(matches!(error, DetectError::Model(ModelError::WrongType { .. })), "{error}");
    assert!(error.to_string().contains("tidewire::sensor::Temperature"), "{error}");
}

#[test]
fn a_fault_without_an_end_is_left_out_to_the_end_of_the_recording() {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), TwoPumps { seconds: 24, seed: 3, faults: &FAULTS[..1] });
    // Both starts are announced, and only the first fault has ended.
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let id = register_topic::<FaultTruth>(&store, "truth");
    for (sequence, fault) in (2..).zip(truths(&FAULTS)) {
        let start = FaultTruth { end_ns: 0, ..fault };
        store.append(id, &sample(&start, "pump1", start.start_ns, sequence)).unwrap();
    }
    store.close().unwrap();

    let options = TrainOptions { exclude_faults: Some("truth".into()), ..train_options(Kind::Pca) };
    let model = train(dir.path(), &tidewire_types::registry(), &options, &mut |_| {}).unwrap();

    // The second fault begins 6 s before the recording ends.
    assert_eq!(model.header().training.rows, 48_000 - rows_excluded_for(&FAULTS[0]) - 6_000);
}
