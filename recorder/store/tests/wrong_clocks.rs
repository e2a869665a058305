//! Tests that retention goes by the time of reception if a source's clock is wrong.
//!
//! Each point or table is named after its case. An unset clock gives times near 1970, and so does a
//! simulated one.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use tidewire_store::checkpoint::Checkpoint;
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::{Store, TableName, TopicMeta, Value};

use crate::common::folder::parts;
use crate::common::{ALL, HOUR, lazy, read_all, sample};

const DAY: i64 = 24 * HOUR;
const MONTH: Duration = Duration::from_secs(30 * 86_400);

fn days_ago(days: i64) -> i64 {
    UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64 - days * DAY
}

#[derive(Clone, Copy)]
struct Arrival {
    point: &'static str,
    source_time: i64,
    reception_time: i64,
}

/// Appends one sample of the topic `t`, which its point identifies.
fn receive(store: &Store, Arrival { point, source_time, reception_time }: Arrival) {
    let topic = store.register_topic(&TopicMeta::raw("t", "T")).unwrap();
    let mut sample = sample(point, source_time, 1, b"data");
    sample.info.reception_time = reception_time;
    store.append(topic, &sample).unwrap();
}

fn points(store: &Store) -> Vec<String> {
    read_all(store.dir(), "t").iter().map(|sample| sample.info.point.to_string()).collect()
}

fn keep_a_month(store: &Store) {
    let rules = vec![Rule { tables: "*".into(), age: MONTH }];
    store.set_retention(Retention { rules, ..Retention::default() });
    store.maintain().unwrap();
}

fn write_row(store: &Store, table: &TableName, time: i64) {
    let mut batch = store.batch();
    let rows = batch.rows(table);
    let series = rows.series([]);
    let column = rows.column("v", Value::Float(0.0).kind());
    rows.set(column, Value::Float(1.0));
    rows.end(series, time);
    store.write(batch).unwrap();
    store.flush().unwrap();
}

fn count_rows(store: &Store, table: &TableName) -> u64 {
    store.tables().view(table, &ALL).unwrap().map_or(0, |view| view.count().unwrap())
}

#[test]
fn samples_age_from_their_reception_also_after_a_compaction() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let samples = [
        Arrival { point: "imported", source_time: 1, reception_time: 1 },
        Arrival { point: "unset long ago", source_time: 2, reception_time: days_ago(40) },
        Arrival { point: "unset", source_time: 3, reception_time: days_ago(29) },
        Arrival { point: "unset", source_time: 4, reception_time: days_ago(0) },
        Arrival { point: "simulated", source_time: days_ago(0), reception_time: 5 },
    ];
    for arrival in samples {
        receive(&store, arrival);
        store.seal().unwrap();
    }
    store.close().unwrap();

    assert_eq!(tidewire_store::tables::compact(dir.path(), |_| {}).unwrap().files_after, 2);
    let store = Store::open(dir.path(), lazy()).unwrap();
    keep_a_month(&store);

    assert_eq!(points(&store), ["unset", "unset", "simulated"]);
}

#[test]
fn a_size_limit_removes_what_came_first() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let samples = [
        Arrival { point: "ahead", source_time: days_ago(-9000), reception_time: days_ago(9) },
        Arrival { point: "old", source_time: days_ago(8), reception_time: days_ago(8) },
        Arrival { point: "unset", source_time: 1, reception_time: days_ago(1) },
        Arrival { point: "new", source_time: days_ago(0), reception_time: days_ago(0) },
    ];
    for arrival in samples {
        receive(&store, arrival);
        store.seal().unwrap();
    }

    // Each limit is one byte too low, so one file has to go.
    for left in [&["unset", "old", "new"][..], &["unset", "new"]] {
        let bytes: u64 = parts(dir.path()).iter().map(|file| file.metadata().unwrap().len()).sum();
        store.set_retention(Retention { max_bytes: Some(bytes - 1), ..Retention::default() });
        store.maintain().unwrap();
        assert_eq!(points(&store), left);
    }
}

#[test]
fn samples_from_the_future_age_from_when_they_were_written() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    // The reception time is that of a simulation.
    receive(&store, Arrival { point: "ahead", source_time: days_ago(-9000), reception_time: 5 });
    store.seal().unwrap();

    keep_a_month(&store);
    assert_eq!(points(&store), ["ahead"]);

    let file = std::fs::File::open(&parts(dir.path())[0]).unwrap();
    file.set_modified(SystemTime::now() - 2 * MONTH).unwrap();
    store.maintain().unwrap();
    assert!(points(&store).is_empty());
}

#[test]
fn late_rows_age_from_their_reception_also_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    let tables = ["unset", "unset long ago", "imported"].map(TableName::new);
    store.note_late_rows(&tables[0], &[0], days_ago(0));
    store.note_late_rows(&tables[1], &[100 * DAY], days_ago(40));
    for (table, time) in tables.iter().zip([0, 100 * DAY, 1000 * DAY]) {
        write_row(&store, table, time);
    }

    store.close().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    keep_a_month(&store);
    assert_eq!(tables.each_ref().map(|table| count_rows(&store, table)), [1, 0, 0]);

    // A backup includes the times of reception.
    let scratch = tempfile::tempdir().unwrap();
    let backup = Checkpoint::take(dir.path(), scratch.path(), &|_| false).unwrap();
    assert!(backup.files.iter().any(|file| file.name == "late-rows.json"));
}

#[test]
fn samples_of_a_site_without_a_clock_age_from_their_arrival() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), lazy()).unwrap();
    // That site has shown the same times long ago.
    receive(&store, Arrival { point: "earlier boot", source_time: 1, reception_time: 1 });
    store.seal().unwrap();

    let mut bridged = sample("this boot", 1, 1, b"data");
    bridged.info.reception_time = 1;
    store.note_arrival("t", &[bridged]);
    receive(&store, Arrival { point: "this boot", source_time: 1, reception_time: 1 });
    store.close().unwrap();

    let store = Store::open(dir.path(), lazy()).unwrap();
    keep_a_month(&store);
    assert_eq!(points(&store), ["this boot"]);
}
