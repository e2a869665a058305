//! Lines of line protocol are learned from and searched as rows of tables, and live as samples.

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

/// Adds pump 1 with two bearings to the table `shake`: the outer one is worn where `faulty` says so.
/// `z` comes in a line of its own, which has the same time.
fn add_rows(dir: &Path, seconds: usize, seed: u64, faulty: impl Fn(usize) -> bool) {
    let store = Store::open(dir, StoreOptions::default()).unwrap();
    for (n, bearing) in ["inner", "outer"].into_iter().enumerate() {
        let worn = |i: usize| n == 1 && faulty(i);
        let samples = vibration("pump1", seconds, seed + n as u64, worn);
        for some in [&["x", "y"][..], &["z"], &["note"]] {
            let mut batch = store.batch();
            let rows = batch.rows(&TableName::new("shake"));
            let series = rows.series([("bearing", bearing), ("point", "pump1")]);
            for (i, v) in samples.iter().enumerate() {
                for name in some {
                    let value = match *name {
                        "x" => Value::Float(v.x.into()),
                        "y" => Value::Float(v.y.into()),
                        "z" => Value::Float(v.z.into()),
                        _ => Value::Text("fine"),
                    };
                    let column = rows.column(name, value.kind());
                    rows.set(column, value);
                }
                rows.end(series, START + i as i64 * MS);
            }
            store.write(batch).unwrap();
        }
    }
    store.seal().unwrap();
    store.close().unwrap();
}

fn of_table(kind: Kind) -> TrainOptions {
    TrainOptions { topic: "shake".into(), ..train_options(kind) }
}

fn learn(dir: &Path, options: &TrainOptions) -> Result<Model, DetectError> {
    train(dir, &tidewire_types::registry(), options, &mut |_| {})
}

fn search(dir: &Path, options: &DetectOptions) -> (Vec<Detection>, Arc<DetectStats>) {
    let stats = Arc::new(DetectStats::default());
    let mut found = Vec::new();
    let types = tidewire_types::registry();
    scan(dir, &types, options, (None, None), &stats, |d| found.push(d)).unwrap();
    (found, stats)
}

#[test]
fn a_table_is_learned_and_searched_in_one_run_with_a_topic() {
    let dir = tempfile::tempdir().unwrap();
    let normal = dir.path().join("normal");
    add_rows(&normal, 20, 1, |_| false);
    let model = learn(&normal, &of_table(Kind::Pca)).unwrap();
    let header = model.header();
    assert_eq!((&*header.topic, &*header.type_name), ("shake", "tidewire::line::Row"));
    assert_eq!(header.fields, ["x", "y", "z"]);
    assert_eq!(header.training.series, ["pump1/bearing=inner", "pump1/bearing=outer"]);
    assert_eq!(header.training.rows, 40_000);
    let file = dir.path().join("shake.twm");
    model.save(&file).unwrap();

    let run = dir.path().join("run");
    record(&run, 12, 40, &[(2_000, 4_000)]);
    add_rows(&run, 12, 50, |i| (6_000..9_000).contains(&i));
    let models = vec![file.into(), trained(&dir.path().join("topic"), Kind::Pca).into()];
    let (found, stats) = search(&run, &DetectOptions { models, ..DetectOptions::default() });
    let closed = found.iter().filter(|d| d.phase == Phase::Closed).map(|d| &d.anomaly);
    let seen: Vec<_> = closed.map(|a| (&*a.topic, &*a.point, (a.start_ns - START) / MS)).collect();
    assert_eq!(seen.len(), 2, "{found:?}");
    assert!(matches!(seen[0], ("vibration", "pump1", 1_900..2_300)), "{seen:?}");
    assert!(matches!(seen[1], ("shake", "pump1", 5_900..6_300)), "{seen:?}");
    let counts = stats.snapshot();
    assert_eq!((counts.samples, counts.invalid, counts.damaged), (48_000, 0, 0));
}

#[test]
fn damaged_data_is_skipped_and_counted() {
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("run");
    add_rows(&recording, 20, 1, |_| false);
    let files = std::fs::read_dir(recording.join("parts")).unwrap().map(|file| file.unwrap());
    let path = files.map(|file| file.path()).find(|path| path.extension().unwrap() == "twp");
    let path = path.unwrap();
    let mut bytes = std::fs::read(&path).unwrap();
    let at = bytes.len() / 4;
    bytes[at] ^= 1;
    std::fs::write(&path, bytes).unwrap();

    let types = tidewire_types::registry();
    let trained =
        tidewire_detect::learn(&recording, &types, &of_table(Kind::Pca), &mut |_| {}).unwrap();
    assert_eq!(trained.damaged, 1);
    let rows = trained.model.header().training.rows;
    assert!((20_000..=40_000).contains(&rows), "{rows}");
    let file = dir.path().join("shake.twm");
    trained.model.save(&file).unwrap();
    let (_, stats) = search(&recording, &options(file));
    let counts = stats.snapshot();
    assert_eq!(counts.damaged, 1);
    assert!(counts.windows > 500, "{counts:?}");
}

#[test]
fn missing_fields_of_a_table_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), 2, 3, &[]);
    add_rows(dir.path(), 2, 3, |_| false);
    let fail = |options| learn(dir.path(), &options).unwrap_err().to_string();
    let unknown = fail(TrainOptions { topic: "shakes".into(), ..of_table(Kind::Pca) });
    assert!(unknown.contains("no topic or table shakes"), "{unknown}");
    assert!(unknown.contains("it has: vibration, truth, shake"), "{unknown}");
    let text = fail(TrainOptions { fields: vec!["note".into()], ..of_table(Kind::Pca) });
    assert!(text.contains("no numeric field `note`; choose from: x, y, z"), "{text}");
    let chosen = TrainOptions { fields: vec!["z".into()], ..of_table(Kind::Pca) };
    assert_eq!(learn(dir.path(), &chosen).unwrap().header().fields, ["z"]);

    // A model of a topic is none for a table.
    let model = trained(&dir.path().join("topic"), Kind::Pca);
    let models = vec![tidewire_detect::ModelRef { file: model, topic: Some("shake".into()) }];
    let options = DetectOptions { models, ..DetectOptions::default() };
    let types = tidewire_types::registry();
    let stats = Arc::new(DetectStats::default());
    let error = scan(dir.path(), &types, &options, (None, None), &stats, |_| {}).unwrap_err();
    assert!(matches!(error, DetectError::Model(ModelError::WrongType { .. })), "{error}");
}

#[test]
fn series_that_never_have_all_fields_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("mixed"));
    for (host, field) in [("a", "load"), ("b", "heat")] {
        let (series, column) =
            (rows.series([("host", host)]), rows.column(field, Value::Float(0.0).kind()));
        for i in 0..1_000_i64 {
            rows.set(column, Value::Float((i as f64 * 0.3).sin()));
            rows.end(series, START + i * MS);
        }
    }
    store.write(batch).unwrap();
    store.close().unwrap();
    let options = TrainOptions { topic: "mixed".into(), ..train_options(Kind::Pca) };
    let error = learn(dir.path(), &options).unwrap_err().to_string();
    assert!(error.contains("all of the fields heat, load; choose fewer with --field"), "{error}");
    let one = TrainOptions { fields: vec!["heat".into()], ..options };
    assert_eq!(learn(dir.path(), &one).unwrap().header().training.series, ["/host=b"]);
}

/// The two lines of a sample, as an ingress writes them.
fn lines(v: &Vibration) -> [Row; 2] {
    let cell =
        |name: &str, value: f32| Cell { name: name.into(), value: Scalar::Number(value.into()) };
    [vec![cell("y", v.y), cell("x", v.x)], vec![cell("z", v.z)]].map(|fields| Row {
        point: "pump1".into(),
        tags: "bearing=outer".into(),
        fields,
    })
}

#[test]
fn the_same_model_finds_it_live() {
    let dir = tempfile::tempdir().unwrap();
    add_rows(dir.path(), 20, 1, |_| false);
    let file = dir.path().join("shake.twm");
    learn(dir.path(), &of_table(Kind::Pca)).unwrap().save(&file).unwrap();
    let transports = Transports { dds: false, shm: true };
    crate::live::detect_live(file, transports, "shake", |v| lines(v).into());
}
