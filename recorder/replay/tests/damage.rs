//! Damaged parts are skipped and reported; the rest is played.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicBool;

use crate::common::sample;
use tidewire_bus::{Participant, Transports, testing};
use tidewire_replay::{Damage, ReplayOptions, Selection, Source, Summary, Timeline};
use tidewire_store::{Store, StoreReader, TableName, TopicMeta, Value};
use tidewire_types::line::RowRef;

const START: i64 = 1_700_000_000_000_000_000;
const MS: i64 = 1_000_000;
const ROWS: i64 = 10_000;

/// Numbers that do not compress.
fn noise(i: i64) -> f64 {
    let mixed = (i as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed ^ (mixed >> 31)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 11) as f64 / 1e9
}

/// Two series of a table and two of a topic, a block each.
fn recording(dir: &Path) {
    let store = Store::open(dir, Default::default()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("ticks", "Number")).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("cpu"));
    let (load, n) =
        (rows.column("load", Value::Float(0.0).kind()), rows.column("n", Value::Integer(0).kind()));
    for (host, first) in [("a", 0), ("b", ROWS)] {
        let series = rows.series([("host", host)]);
        for i in 0..ROWS {
            rows.set(load, Value::Float(noise(first + i)));
            rows.set(n, Value::Integer(i));
            rows.end(series, START + i * MS);
        }
    }
    store.write(batch).unwrap();
    for i in 0..400_i64 {
        let point = ["p", "q"][i as usize % 2];
        let payload: Vec<u8> = [0, 1, 0, 0].into_iter().chain(noise(i).to_le_bytes()).collect();
        store.append(topic, &sample(point, i as u64, START + i * MS, payload)).unwrap();
    }
    store.seal().unwrap();
    store.close().unwrap();
}

/// Flips a byte of the only file of a kind, at an offset computed from its length.
fn flip(dir: &Path, kind: &str, place: impl Fn(usize) -> usize) -> PathBuf {
    let files = std::fs::read_dir(dir.join("parts")).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|of| of == kind)).collect();
    assert_eq!(files.len(), 1, "{files:?}");
    let mut bytes = std::fs::read(&files[0]).unwrap();
    let at = place(bytes.len());
    bytes[at] ^= 0x10;
    std::fs::write(&files[0], bytes).unwrap();
    files.remove(0)
}

/// Rows by their series and fields, and what was damaged.
fn read(dir: &Path) -> (BTreeMap<(String, String), usize>, Vec<String>) {
    let reader = StoreReader::open(dir).unwrap();
    let sources = vec![Source::Table(TableName::new("cpu"))];
    let (mut found, mut errors) = (BTreeMap::new(), Vec::new());
    for item in Timeline::new(&reader, &Selection { sources, ..Selection::default() }).unwrap() {
        match item {
            Ok((_, sample)) => {
                let row = RowRef::decode(&sample.payload).unwrap();
                let fields: Vec<&str> = row.fields.iter().map(|(name, _)| &**name).collect();
                *found.entry((row.tags.to_string(), fields.join(" "))).or_insert(0) += 1;
            }
            Err(error) => errors.push(error.to_string()),
        }
    }
    errors.dedup();
    (found, errors)
}

fn play(dir: &Path) -> Summary {
    let transports = Transports { dds: false, shm: true };
    let bus = Participant::builder().domain(testing::free_domain()).name("player");
    let bus = bus.transports(transports).build().unwrap();
    let options = ReplayOptions { rate: f64::INFINITY, wait: 0.0, ..ReplayOptions::new(dir) };
    tidewire_replay::run(&bus, &options, &AtomicBool::new(false), &mut |_| ()).unwrap()
}

fn rows(of: &[(&str, &str, usize)]) -> BTreeMap<(String, String), usize> {
    of.iter().map(|(tags, fields, n)| ((tags.to_string(), fields.to_string()), *n)).collect()
}

#[test]
fn a_damaged_column_costs_its_values_of_one_block() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    let all = ROWS as usize;
    let file = flip(dir.path(), "twp", |len| len / 4);
    let (found, errors) = read(dir.path());
    assert_eq!(found, rows(&[("host=a", "n", all), ("host=b", "load n", all)]));
    assert_eq!(errors.len(), 1, "{errors:?}");
    let place = "table cpu, column load, from 2023-11-14T22:13:20Z to 2023-11-14T22:13:29.999Z";
    assert!(errors[0].contains(place) && errors[0].contains(file.to_str().unwrap()), "{errors:?}");
    let summary = play(dir.path());
    assert_eq!((summary.samples, summary.damaged), (2 * ROWS as u64 + 400, 1));
}

#[test]
fn a_block_without_its_times_is_left_out() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    flip(dir.path(), "twp", |_| 18);
    let (found, errors) = read(dir.path());
    assert_eq!(found, rows(&[("host=b", "load n", ROWS as usize)]));
    assert!(errors[0].contains("table cpu, from 2023"), "{errors:?}");
}

#[test]
fn a_file_that_cannot_be_opened_does_not_block_the_others() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    // In its directory.
    flip(dir.path(), "twp", |len| len - 30);
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let mut batch = store.batch();
    let late = batch.rows(&TableName::new("cpu"));
    let (series, n) = (late.series([("host", "c")]), late.column("n", Value::Integer(0).kind()));
    late.set(n, Value::Integer(7));
    late.end(series, START + MS);
    let seq = store.write(batch).unwrap();
    store.wait(seq).unwrap();
    let (found, errors) = read(dir.path());
    assert_eq!(found, rows(&[("host=c", "n", 1)]));
    assert_eq!(errors.len(), 1, "{errors:?}");
    let summary = play(dir.path());
    assert_eq!((summary.samples, summary.damaged), (401, 1));
}

#[test]
fn a_topic_continues_after_a_damaged_block() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    flip(dir.path(), "tws", |len| len / 4);
    let summary = play(dir.path());
    let ticks = summary.topics.iter().find(|topic| topic.topic == "ticks").unwrap();
    assert_eq!((ticks.samples, summary.damaged), (200, 1), "{summary:?}");
}

#[test]
fn the_same_damage_counts_once() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    flip(dir.path(), "twp", |len| len / 4);
    let reader = StoreReader::open(dir.path()).unwrap();
    let selection = Selection { sources: Source::all(&reader), ..Selection::default() };
    let mut damage = Damage::default();
    for _ in 0..2 {
        let timeline = Timeline::new(&reader, &selection).unwrap();
        timeline.filter_map(Result::err).for_each(|error| damage.report(&error));
    }
    assert_eq!(damage.count(), 1);
}

#[test]
fn a_timeline_has_the_points_and_times_that_are_chosen() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::of("plant", "autogen", "cpu"));
    let n = rows.column("n", Value::Integer(0).kind());
    for i in 0..10 {
        let series = rows.series([("point", ["p", "q"][i as usize % 2])]);
        rows.set(n, Value::Integer(i));
        rows.end(series, i);
    }
    store.write(batch).unwrap();
    store.close().unwrap();
    let reader = StoreReader::open(dir.path()).unwrap();
    let sources = Source::all(&reader);
    assert_eq!(sources[0].name(), "plant.cpu");
    let times = |points: Option<&str>, start, end| -> Vec<i64> {
        let points = points.map(|point| vec![point.to_owned()]);
        let selection = Selection { sources: sources.clone(), points, start, end };
        let timeline = Timeline::new(&reader, &selection).unwrap();
        timeline.map(|item| item.unwrap().1.info.source_time).collect()
    };
    assert_eq!(times(Some("q"), None, None), [1, 3, 5, 7, 9]);
    assert_eq!(times(None, Some(2), Some(5)), [2, 3, 4]);
    assert_eq!(times(None, None, Some(i64::MIN)), [0; 0]);
}
