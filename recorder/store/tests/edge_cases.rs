//! Tests rare situations: writes during a deletion, copies made at the wrong moment, and lost or
//! unreadable files. Most tests write single rows to a table with one series and one field.
//!
//! With the `lazy` options, data leaves the journal for a file only at a `seal` or a `close`.

use std::fs;
use std::ops::ControlFlow;
use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_store::tables::{Retention, Rule, Tables};
use tidewire_store::{Kind, Store, StoreOptions, StoreReader, TableName, TopicMeta, Value, Want};

use crate::common::folder::{copy, parts};
use crate::common::{ALL, HOUR, fast, lazy, read_all, sample, vibration, vibration_payload};

const DAY: i64 = 24 * HOUR;

/// Writes one row and waits until it is durable.
fn write_row(store: &Store, table: &str, time: i64, value: Value<'_>) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new(table));
    let series = rows.series([("host", "a")]);
    let column = rows.column("v", value.kind());
    rows.set(column, value);
    rows.end(series, time);
    let seq = store.write(batch).unwrap();
    store.wait(seq).unwrap();
}

/// Returns the time and the value of each row. A table that does not exist has none.
fn read_rows(tables: &Tables, table: &str) -> Vec<(i64, f64)> {
    let mut found = Vec::new();
    let Some(view) = tables.view(&TableName::new(table), &ALL).unwrap() else { return found };
    view.read(&Want::new(&view.series_in(&ALL), &[0]), &mut |_, piece| {
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let value = match piece.cells[0].and_then(|cells| cells.get(row)) {
                Some(Value::Float(value)) => value,
                Some(Value::Integer(value)) => value as f64,
                other => panic!("{other:?}"),
            };
            found.push((*time, value));
        }
        ControlFlow::Continue(())
    })
    .unwrap();
    found
}

/// Waits until the background compaction has left at most `max_files` data files.
fn await_compaction(dir: &Path, max_files: usize) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while parts(dir).len() > max_files {
        assert!(Instant::now() < deadline, "{:?}", parts(dir));
        std::thread::sleep(Duration::from_millis(20));
    }
}

fn copy_all_but_the_index(from: &Path, to: &Path) {
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        let target = to.join(entry.file_name());
        if !entry.file_type().unwrap().is_dir() {
            fs::copy(entry.path(), target).unwrap();
        } else if entry.file_name() != "index" {
            copy(&entry.path(), &target);
        }
    }
}

/// Appends one sample of a known type to the topic `name`.
fn record_sample(store: &Store, name: &str, sequence: u64) {
    let meta =
        TopicMeta { descriptor: Some(vibration()), ..TopicMeta::raw(name, "test::Vibration") };
    let topic = store.register_topic(&meta).unwrap();
    let payload = vibration_payload("p", sequence);
    store.append(topic, &sample("p", sequence as i64, sequence, &payload)).unwrap();
}

#[test]
fn a_row_that_comes_while_the_last_one_is_deleted_stays() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), fast()).unwrap();
    for round in 0..60 {
        let table = format!("t{round}");
        write_row(&store, &table, 5, Value::Float(1.0));

        // Two deletions race with a write, which comes a little later in each round.
        std::thread::scope(|scope| {
            let writer = scope.spawn(|| {
                std::thread::sleep(Duration::from_micros(round * 150));
                write_row(&store, &table, 100, Value::Float(2.0));
            });
            let delete = || store.delete(&TableName::new(&table), &[0], &(0..=10)).unwrap();
            let other = scope.spawn(delete);
            delete();
            other.join().unwrap();
            writer.join().unwrap();
        });

        assert_eq!(read_rows(&store.tables(), &table), [(100, 2.0)], "{table}");
    }
}

#[test]
fn a_reader_keeps_a_new_table_while_the_index_speaks_of_others() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    write_row(&store, "new", 1, Value::Float(1.0));
    let mut reader = StoreReader::open(dir.path()).unwrap();
    assert_eq!(read_rows(&reader.tables(), "new"), [(1, 1.0)]);

    // This changes the index, while the row is still only in the journal.
    store.create_database("plant").unwrap();
    reader.refresh().unwrap();
    assert_eq!(read_rows(&reader.tables(), "new"), [(1, 1.0)]);

    store.seal().unwrap();
    reader.refresh().unwrap();
    assert_eq!(read_rows(&reader.tables(), "new"), [(1, 1.0)]);

    store.drop_table(&TableName::new("new")).unwrap();
    reader.refresh().unwrap();
    assert_eq!(read_rows(&reader.tables(), "new"), []);
}

#[test]
fn the_latest_value_counts_though_its_type_changed_twice() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    write_row(&store, "t", 0, Value::Float(1.0));
    write_row(&store, "t", 1, Value::Integer(5));
    write_row(&store, "t", 1, Value::Float(7.0));
    let expected = [(0, 1.0), (1, 7.0)];
    assert_eq!(read_rows(&store.tables(), "t"), expected);

    (2..9).for_each(|time| write_row(&store, "t", time, Value::Float(0.0)));
    assert_eq!(read_rows(&store.tables(), "t")[..2], expected, "in few runs");

    store.seal().unwrap();
    assert_eq!(read_rows(&store.tables(), "t")[..2], expected, "in a file");

    write_row(&store, "t", 1, Value::Integer(9));
    store.seal().unwrap();
    write_row(&store, "t", 1, Value::Float(8.5));
    store.seal().unwrap();
    assert_eq!(read_rows(&store.tables(), "t")[1], (1, 8.5), "in several files");
}

#[test]
fn a_copy_that_has_a_compacted_file_and_the_index_of_before_is_whole() {
    let dir = tempfile::tempdir().unwrap();
    let copied = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("pump", "Pump")).unwrap();
    for time in 0..3 {
        write_row(&store, "t", time, Value::Float(time as f64));
        store.append(topic, &sample("p", time, time as u64 + 1, b"x")).unwrap();
        store.seal().unwrap();
    }

    // A `cp -r` takes the index first. Before it gets to the rest, the fourth file of each kind
    // triggers a compaction.
    copy(&dir.path().join("index"), &copied.path().join("index"));
    write_row(&store, "t", 3, Value::Float(3.0));
    store.append(topic, &sample("p", 3, 4, b"x")).unwrap();
    store.seal().unwrap();
    await_compaction(dir.path(), 2);
    // Its journal has the data of the compacted files.
    store.abandon();
    copy_all_but_the_index(dir.path(), copied.path());

    let store = Store::open(copied.path(), lazy()).unwrap();
    assert_eq!(read_rows(&store.tables(), "t").len(), 4);
    assert_eq!(read_all(copied.path(), "pump").len(), 4);
}

#[test]
fn a_file_that_cannot_be_read_is_kept_when_the_index_is_rebuilt() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    write_row(&store, "t", 1, Value::Float(1.0));
    store.close().unwrap();

    let file = parts(dir.path()).remove(0);
    let intact = fs::read(&file).unwrap();
    fs::write(&file, &intact[..intact.len() / 2]).unwrap();
    fs::remove_dir_all(dir.path().join("index")).unwrap();

    let store = Store::open(dir.path(), lazy()).unwrap();
    assert_eq!(store.recovery().problems.len(), 2, "{:?}", store.recovery().problems);
    store.close().unwrap();
    Store::open(dir.path(), lazy()).unwrap().close().unwrap();
    let kept = parts(dir.path());
    assert_eq!(kept, [file.with_extension("damaged")]);

    // The remedy that the problem names works: restore the file and remove the index.
    fs::write(&file, intact).unwrap();
    fs::remove_dir_all(dir.path().join("index")).unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    assert_eq!(read_rows(&store.tables(), "t"), [(1, 1.0)]);
}

#[test]
fn files_that_lie_far_apart_are_compacted_once() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions { block_bytes: 1 << 20, ..lazy() }).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("pump", "Pump")).unwrap();
    let month = 33 * DAY;
    for part in 0..4i64 {
        // Blocks too large to be merged.
        let payload = vec![part as u8; 600 << 10];
        store.append(topic, &sample("p", part * month, part as u64 + 1, &payload)).unwrap();
        store.seal().unwrap();
    }

    await_compaction(dir.path(), 1);
}

#[test]
fn a_cut_catalog_gives_no_samples_to_other_topics() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    for (name, sequence) in [("a", 1), ("b", 2), ("c", 3)] {
        record_sample(&store, name, sequence);
    }
    store.close().unwrap();

    // The catalog has the names and types of the topics.
    fs::remove_file(dir.path().join("catalog.twl")).unwrap();
    let reader = StoreReader::open(dir.path()).unwrap();
    assert_eq!(reader.problems().len(), 1, "{:?}", reader.problems());
    assert_eq!(reader.topics().iter().map(|topic| topic.samples).collect::<Vec<_>>(), [1, 1, 1]);

    let store = Store::open(dir.path(), lazy()).unwrap();
    assert_eq!(store.recovery().problems.len(), 1, "{:?}", store.recovery().problems);
    // A new topic comes first, and then one that was there.
    record_sample(&store, "d", 4);
    record_sample(&store, "b", 5);
    store.close().unwrap();

    let found = |topic: &str| -> Vec<u64> {
        read_all(dir.path(), topic).iter().map(|sample| sample.info.sequence).collect()
    };
    assert_eq!((found("b"), found("d")), (vec![2, 5], vec![4]));
}

#[test]
fn each_table_and_topic_follows_its_own_retention_rule() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
    let mut batch = store.batch();
    for table in ["short", "long"] {
        let rows = batch.rows(&TableName::new(table));
        let series = rows.series([]);
        let column = rows.column("v", Kind::Float);
        for age in 0..30 {
            rows.set(column, Value::Float(1.0));
            rows.end(series, now - age * DAY);
        }
    }
    store.write(batch).unwrap();
    store.seal().unwrap();

    let age = Duration::from_secs(7 * 86_400);
    store.set_retention(Retention {
        rules: vec![Rule { tables: "short".into(), age }],
        ..Retention::default()
    });

    let deadline = Instant::now() + Duration::from_secs(60);
    while read_rows(&store.tables(), "short").len() != 7 {
        assert!(Instant::now() < deadline, "{}", read_rows(&store.tables(), "short").len());
        std::thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(read_rows(&store.tables(), "long").len(), 30);
}

#[test]
fn a_lost_file_costs_only_itself_also_after_it_was_written_again() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    for time in 0..2 {
        write_row(&store, "t", time, Value::Float(1.0));
        store.seal().unwrap();
    }
    store.close().unwrap();
    fs::remove_file(&parts(dir.path())[0]).unwrap();

    for round in 0..2 {
        let reader = StoreReader::open(dir.path()).unwrap();
        let mut damaged = Vec::new();
        let tables = reader.tables();
        let view = tables.view_past_damage(&TableName::new("t"), &ALL, &mut |error| {
            damaged.push(error.to_string());
        });
        assert_eq!(view.unwrap().unwrap().layers().len(), 1);
        assert!(damaged[0].contains("missing"), "{damaged:?}");
        assert!(tables.view(&TableName::new("t"), &ALL).is_err());

        let store = Store::open(dir.path(), lazy()).unwrap();
        assert_eq!(store.recovery().problems.len(), 1, "round {round}");
        store.close().unwrap();
    }
}

#[test]
fn a_batch_that_compresses_very_well_survives_a_crash() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("valve"));
    let series = rows.series([("site", "oslo")]);
    let columns: Vec<_> =
        (0..500).map(|index| rows.column(&format!("c{index}"), Kind::Integer)).collect();
    for row in 0..16_000 {
        columns.iter().for_each(|column| rows.set(*column, Value::Integer(7)));
        rows.end(series, row * 1_000_000_000);
    }

    store.wait(store.write(batch).unwrap()).unwrap();
    store.abandon();

    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    assert_eq!(store.stats().rows, 16_000);
}
