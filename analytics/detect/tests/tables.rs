//! Tests of training and detection on line protocol, which is stored in tables and travels on the
//! bus as `Row` samples.
//!
//! The fixture is the table `shake`, with a row each millisecond for both bearings of a pump.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use crate::common::*;
use tidewire_bus::Transports;
use tidewire_detect::{
    DetectError, DetectOptions, DetectStats, Detection, Phase, TrainOptions, scan, train,
};
use tidewire_models::{Kind, Model, ModelError};
use tidewire_store::{Store, StoreOptions, TableName, Value};
use tidewire_types::line::{Cell, Row, Scalar};
use tidewire_types::sensor::Vibration;

/// The simulated inner and outer bearing of `pump1`.
struct Bearings {
    seconds: usize,
    seed: u64,
    /// The rows in which the outer bearing is worn.
    worn_rows: Range<usize>,
}

const HEALTHY: Bearings = Bearings { seconds: 20, seed: 1, worn_rows: 0..0 };

/// Writes the table `shake`. The fields of a row arrive in three lines with the same time.
fn add_rows(dir: &Path, bearings: &Bearings) {
    let store = Store::open(dir, StoreOptions::default()).unwrap();
    for (index, bearing) in ["inner", "outer"].into_iter().enumerate() {
        let worn = |row: usize| bearing == "outer" && bearings.worn_rows.contains(&row);
        let samples = vibration("pump1", bearings.seconds, bearings.seed + index as u64, worn);
        for line_fields in [&["x", "y"][..], &["z"], &["note"]] {
            let mut batch = store.batch();
            let rows = batch.rows(&TableName::new("shake"));
            let series = rows.series([("bearing", bearing), ("point", "pump1")]);
            for (row, axes) in samples.iter().enumerate() {
                for name in line_fields {
                    let value = match *name {
                        "x" => Value::Float(axes.x.into()),
                        "y" => Value::Float(axes.y.into()),
                        "z" => Value::Float(axes.z.into()),
                        _ => Value::Text("fine"),
                    };
                    let column = rows.column(name, value.kind());
                    rows.set(column, value);
                }
                rows.end(series, time_of_row(row));
            }
            store.write(batch).unwrap();
        }
    }
    store.seal().unwrap();
    store.close().unwrap();
}

fn table_training(kind: Kind) -> TrainOptions {
    TrainOptions { topic: "shake".into(), ..train_options(kind) }
}

fn learn(dir: &Path, options: &TrainOptions) -> Result<Model, DetectError> {
    train(dir, &tidewire_types::registry(), options, &mut |_| {})
}

fn search(dir: &Path, options: &DetectOptions) -> (Vec<Detection>, Arc<DetectStats>) {
    let stats = Arc::new(DetectStats::default());
    let mut found = Vec::new();
    let types = tidewire_types::registry();
    scan(dir, &types, options, ALL_TIME, &stats, |detection| found.push(detection)).unwrap();
    (found, stats)
}

#[test]
fn a_table_is_learned_and_searched_in_one_run_with_a_topic() {
    let dir = tempfile::tempdir().unwrap();
    let normal = dir.path().join("normal");
    add_rows(&normal, &HEALTHY);

    let model = learn(&normal, &table_training(Kind::Pca)).unwrap();
    let header = model.header();
    assert_eq!((&*header.topic, &*header.type_name), ("shake", "tidewire::line::Row"));
    assert_eq!(header.fields, ["x", "y", "z"]);
    assert_eq!(header.training.series, ["pump1/bearing=inner", "pump1/bearing=outer"]);
    assert_eq!(header.training.rows, 40_000);
    let file = dir.path().join("shake.twm");
    model.save(&file).unwrap();

    // The recording to search has a fault in the topic, and a later one in the table.
    let run = dir.path().join("run");
    let topic_fault = 2_000..4_000;
    record(&run, TwoPumps { seconds: 12, seed: 40, faults: &[topic_fault] });
    add_rows(&run, &Bearings { seconds: 12, seed: 50, worn_rows: 6_000..9_000 });
    let models = vec![file.into(), train_and_save(&dir.path().join("topic"), Kind::Pca).into()];

    let (found, stats) = search(&run, &DetectOptions { models, ..DetectOptions::default() });

    let closed = found
        .iter()
        .filter(|detection| detection.phase == Phase::Closed)
        .map(|detection| &detection.anomaly);
    let seen: Vec<_> = closed
        .map(|anomaly| (&*anomaly.topic, &*anomaly.point, (anomaly.start_ns - START) / MS))
        .collect();
    assert_eq!(seen.len(), 2, "{found:?}");
    assert!(matches!(seen[0], ("vibration", "pump1", 1_900..2_300)), "{seen:?}");
    assert!(matches!(seen[1], ("shake", "pump1", 5_900..6_300)), "{seen:?}");
    let counts = stats.snapshot();
    assert_eq!((counts.samples, counts.invalid, counts.damaged), (48_000, 0, 0));
}

fn flip_a_bit_in_a_part(recording: &Path) {
    let files = std::fs::read_dir(recording.join("parts")).unwrap();
    let mut paths = files.map(|file| file.unwrap().path());
    let path = paths.find(|path| path.extension().unwrap() == "twp").unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    let offset = bytes.len() / 4;
    bytes[offset] ^= 1;
    std::fs::write(&path, bytes).unwrap();
}

#[test]
fn damaged_data_is_skipped_and_counted() {
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("run");
    add_rows(&recording, &HEALTHY);
    flip_a_bit_in_a_part(&recording);

    let types = tidewire_types::registry();
    let trained =
        tidewire_detect::learn(&recording, &types, &table_training(Kind::Pca), &mut |_| {})
            .unwrap();
    assert_eq!(trained.damaged, 1);
    let rows = trained.model.header().training.rows;
    assert!((20_000..=40_000).contains(&rows), "{rows}");

    let file = dir.path().join("shake.twm");
    trained.model.save(&file).unwrap();
    let (_, stats) = search(&recording, &detect_options(file));
    let counts = stats.snapshot();
    assert_eq!(counts.damaged, 1);
    assert!(counts.windows > 500, "{counts:?}");
}

#[test]
fn missing_fields_of_a_table_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), TwoPumps { seconds: 2, seed: 3, faults: &[] });
    add_rows(dir.path(), &Bearings { seconds: 2, seed: 3, ..HEALTHY });
    let training_error = |options| learn(dir.path(), &options).unwrap_err().to_string();

    let unknown =
        training_error(TrainOptions { topic: "shakes".into(), ..table_training(Kind::Pca) });
    assert!(unknown.contains("no topic or table shakes"), "{unknown}");
    assert!(unknown.contains("it has: vibration, truth, shake"), "{unknown}");

    let text =
        training_error(TrainOptions { fields: vec!["note".into()], ..table_training(Kind::Pca) });
    assert!(text.contains("no numeric field `note`; choose from: x, y, z"), "{text}");

    let chosen = TrainOptions { fields: vec!["z".into()], ..table_training(Kind::Pca) };
    assert_eq!(learn(dir.path(), &chosen).unwrap().header().fields, ["z"]);

    // A model that was trained on a topic cannot be used for a table.
    let model = train_and_save(&dir.path().join("topic"), Kind::Pca);
    let models = vec![tidewire_detect::ModelRef { file: model, topic: Some("shake".into()) }];
    let options = DetectOptions { models, ..DetectOptions::default() };
    let types = tidewire_types::registry();
    let stats = Arc::new(DetectStats::default());
    let error = scan(dir.path(), &types, &options, ALL_TIME, &stats, |_| {}).unwrap_err();
    assert!(matches!(error, DetectError::Model(ModelError::WrongType { .. })), "{error}");
}

#[test]
fn series_that_never_have_all_fields_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("mixed"));
    for (host, field) in [("a", "load"), ("b", "heat")] {
        let series = rows.series([("host", host)]);
        let column = rows.column(field, Value::Float(0.0).kind());
        for row in 0..1_000_i64 {
            rows.set(column, Value::Float((row as f64 * 0.3).sin()));
            rows.end(series, START + row * MS);
        }
    }
    store.write(batch).unwrap();
    store.close().unwrap();

    let options = TrainOptions { topic: "mixed".into(), ..train_options(Kind::Pca) };
    let error = learn(dir.path(), &options).unwrap_err().to_string();
    assert!(error.contains("all of the fields heat, load; choose fewer with --field"), "{error}");

    let one_field = TrainOptions { fields: vec!["heat".into()], ..options };
    assert_eq!(learn(dir.path(), &one_field).unwrap().header().training.series, ["/host=b"]);
}

/// The two lines of a sample, as an ingress writes them.
fn as_lines(axes: &Vibration) -> [Row; 2] {
    let cell =
        |name: &str, value: f32| Cell { name: name.into(), value: Scalar::Number(value.into()) };
    [vec![cell("y", axes.y), cell("x", axes.x)], vec![cell("z", axes.z)]].map(|fields| Row {
        point: "pump1".into(),
        tags: "bearing=outer".into(),
        fields,
    })
}

#[test]
fn the_same_model_finds_it_live() {
    let dir = tempfile::tempdir().unwrap();
    add_rows(dir.path(), &HEALTHY);
    let file = dir.path().join("shake.twm");
    learn(dir.path(), &table_training(Kind::Pca)).unwrap().save(&file).unwrap();
    let transports = Transports { dds: false, shm: true };

    // This publishes a worn pump, and asserts that its anomaly is reported.
    crate::live::detect_live(file, transports, "shake", |axes| as_lines(axes).into());
}
