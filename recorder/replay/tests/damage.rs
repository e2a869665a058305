//! Tests that timelines and replays skip and report damaged data, and deliver the rest.
//!
//! The fixture is a sealed recording with one file of rows and one of samples. A test flips one
//! bit.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::common::{MS, SHM, START, participant, play, sample};
use tidewire_bus::testing;
use tidewire_replay::{Damage, ReplayOptions, Selection, Source, Summary, Timeline};
use tidewire_store::{Kind, Store, StoreReader, TableName, TopicMeta, Value};
use tidewire_types::line::RowRef;

const ROWS_PER_HOST: i64 = 10_000;
const TICKS: u64 = 400;

const ROWS_EXTENSION: &str = "twp";
const SAMPLES_EXTENSION: &str = "tws";

/// Numbers that do not compress.
fn noise(i: i64) -> f64 {
    let mixed = (i as u64 + 1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    ((mixed ^ (mixed >> 31)).wrapping_mul(0xbf58_476d_1ce4_e5b9) >> 11) as f64 / 1e9
}

/// Records hosts `a` and `b` of the table `cpu` and two points of the topic `ticks`, a block each.
fn record_table_and_topic(dir: &Path) {
    let store = Store::open(dir, Default::default()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("ticks", "Number")).unwrap();

    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("cpu"));
    let load = rows.column("load", Kind::Float);
    let n = rows.column("n", Kind::Integer);
    for (host, first) in [("a", 0), ("b", ROWS_PER_HOST)] {
        let series = rows.series([("host", host)]);
        for i in 0..ROWS_PER_HOST {
            rows.set(load, Value::Float(noise(first + i)));
            rows.set(n, Value::Integer(i));
            rows.end(series, START + i * MS);
        }
    }
    store.write(batch).unwrap();

    for i in 0..TICKS as i64 {
        let point = ["p", "q"][i as usize % 2];
        let payload: Vec<u8> = [0, 1, 0, 0].into_iter().chain(noise(i).to_le_bytes()).collect();
        store.append(topic, &sample(point, i as u64, START + i * MS, payload)).unwrap();
    }
    store.seal().unwrap();
    store.close().unwrap();
}

/// The noise fills most of a file of two blocks, so this offset is in the noise of the first.
fn in_first_block(file_len: usize) -> usize {
    file_len / 4
}

/// The times of the first block follow the file's header.
fn in_first_times(_file_len: usize) -> usize {
    18
}

/// The directory of the blocks is at the end of the file.
fn in_directory(file_len: usize) -> usize {
    file_len - 30
}

/// Flips a bit in the only file with this extension, and returns the file's path.
fn flip_bit(dir: &Path, extension: &str, offset_for_len: impl Fn(usize) -> usize) -> PathBuf {
    let files = std::fs::read_dir(dir.join("parts")).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<PathBuf> =
        files.filter(|path| path.extension().is_some_and(|found| found == extension)).collect();
    assert_eq!(files.len(), 1, "{files:?}");

    let mut bytes = std::fs::read(&files[0]).unwrap();
    let offset = offset_for_len(bytes.len());
    bytes[offset] ^= 0x10;
    std::fs::write(&files[0], bytes).unwrap();
    files.remove(0)
}

/// Numbers of rows, by their tags and the names of the fields that they have.
type RowCounts = BTreeMap<(String, String), usize>;

fn shape(tags: &str, fields: &str) -> (String, String) {
    (tags.to_owned(), fields.to_owned())
}

/// Reads the table through a timeline. Returns its rows and the distinct errors.
fn read_table(dir: &Path) -> (RowCounts, Vec<String>) {
    let reader = StoreReader::open(dir).unwrap();
    let sources = vec![Source::Table(TableName::new("cpu"))];
    let mut found = RowCounts::new();
    let mut errors = Vec::new();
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

fn play_everything(dir: &Path) -> Summary {
    let bus = participant(testing::free_domain(), "player", SHM);
    let options = ReplayOptions { rate: f64::INFINITY, wait: 0.0, ..ReplayOptions::new(dir) };
    play(&bus, &options).unwrap()
}

#[test]
fn a_damaged_column_costs_its_values_of_one_block() {
    let dir = tempfile::tempdir().unwrap();
    record_table_and_topic(dir.path());
    let file = flip_bit(dir.path(), ROWS_EXTENSION, in_first_block);

    let (found, errors) = read_table(dir.path());
    let expected = [
        (shape("host=a", "n"), ROWS_PER_HOST as usize),
        (shape("host=b", "load n"), ROWS_PER_HOST as usize),
    ];
    assert_eq!(found, RowCounts::from(expected));
    assert_eq!(errors.len(), 1, "{errors:?}");
    let place = "table cpu, column load, from 2023-11-14T22:13:20Z to 2023-11-14T22:13:29.999Z";
    assert!(errors[0].contains(place) && errors[0].contains(file.to_str().unwrap()), "{errors:?}");

    let summary = play_everything(dir.path());
    assert_eq!((summary.samples, summary.damaged), (2 * ROWS_PER_HOST as u64 + TICKS, 1));
}

#[test]
fn a_block_without_its_times_is_left_out() {
    let dir = tempfile::tempdir().unwrap();
    record_table_and_topic(dir.path());
    flip_bit(dir.path(), ROWS_EXTENSION, in_first_times);

    let (found, errors) = read_table(dir.path());

    assert_eq!(found, RowCounts::from([(shape("host=b", "load n"), ROWS_PER_HOST as usize)]));
    assert!(errors[0].contains("table cpu, from 2023"), "{errors:?}");
}

#[test]
fn a_file_that_cannot_be_opened_does_not_block_the_others() {
    let dir = tempfile::tempdir().unwrap();
    record_table_and_topic(dir.path());
    flip_bit(dir.path(), ROWS_EXTENSION, in_directory);

    // One later row lies outside the damaged file.
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let mut batch = store.batch();
    let late = batch.rows(&TableName::new("cpu"));
    let series = late.series([("host", "c")]);
    let n = late.column("n", Kind::Integer);
    late.set(n, Value::Integer(7));
    late.end(series, START + MS);
    let seq = store.write(batch).unwrap();
    store.wait(seq).unwrap();

    let (found, errors) = read_table(dir.path());
    assert_eq!(found, RowCounts::from([(shape("host=c", "n"), 1)]));
    assert_eq!(errors.len(), 1, "{errors:?}");

    let summary = play_everything(dir.path());
    assert_eq!((summary.samples, summary.damaged), (TICKS + 1, 1));
}

#[test]
fn a_topic_continues_after_a_damaged_block() {
    let dir = tempfile::tempdir().unwrap();
    record_table_and_topic(dir.path());
    flip_bit(dir.path(), SAMPLES_EXTENSION, in_first_block);

    let summary = play_everything(dir.path());

    let ticks = summary.topics.iter().find(|topic| topic.topic == "ticks").unwrap();
    assert_eq!((ticks.samples, summary.damaged), (TICKS / 2, 1), "{summary:?}");
}

#[test]
fn the_same_damage_counts_once() {
    let dir = tempfile::tempdir().unwrap();
    record_table_and_topic(dir.path());
    flip_bit(dir.path(), ROWS_EXTENSION, in_first_block);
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
    let n = rows.column("n", Kind::Integer);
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

    let everything =
        || Selection { sources: sources.clone(), points: None, start: None, end: None };
    let times = |selection: Selection| -> Vec<i64> {
        let timeline = Timeline::new(&reader, &selection).unwrap();
        timeline.map(|item| item.unwrap().1.info.source_time).collect()
    };
    assert_eq!(
        times(Selection { points: Some(vec!["q".to_owned()]), ..everything() }),
        [1, 3, 5, 7, 9]
    );
    assert_eq!(times(Selection { start: Some(2), end: Some(5), ..everything() }), [2, 3, 4]);
    assert_eq!(times(Selection { end: Some(i64::MIN), ..everything() }), [0; 0]);
}
