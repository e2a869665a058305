//! Rows of tables are played as the samples they came in.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::common::sample;
use tidewire_bus::{Participant, Transports, TypedSample, testing};
use tidewire_capture::{CaptureOptions, Recorder};
use tidewire_qos::{History, Qos};
use tidewire_replay::ReplayOptions;
use tidewire_store::{Store, StoreReader, TableName, TopicMeta, Value, Want};
use tidewire_types::line::{Cell, Row, Scalar};

const TIMEOUT: Duration = Duration::from_secs(20);
const START: i64 = 1_700_000_000_000_000_000;
const MS: i64 = 1_000_000;

fn participant(domain: u16, name: &str) -> Participant {
    let transports = Transports { dds: false, shm: true };
    Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
}

/// A row a millisecond, of three hosts in turn, and beside it a topic with samples half-way between.
fn recording(dir: &Path) {
    let store = Store::open(dir, Default::default()).unwrap();
    let topic = store.register_topic(&TopicMeta::raw("ticks", "Number")).unwrap();
    let mut batch = store.batch();
    for i in 0..90_i64 {
        let host = ["a", "b c", "d"][i as usize % 3];
        let rows = batch.rows(&TableName::new("plant/cpu"));
        let series = rows.series([("host", host), ("point", "gw")]);
        let values = [
            ("load", Value::Float(i as f64 / 4.0)),
            ("n", Value::Integer(-i)),
            ("big", Value::Unsigned(u64::MAX)),
            ("up", Value::Boolean(i % 2 == 0)),
            ("note", Value::Text("é")),
        ];
        for (name, value) in values.into_iter().take(1 + i as usize % 5) {
            let column = rows.column(name, value.kind());
            rows.set(column, value);
        }
        rows.end(series, START + i * MS);
        let time = START + i * MS + MS / 2;
        store.append(topic, &sample("p", i as u64, time, vec![0, 1, 0, 0, i as u8])).unwrap();
    }
    store.write(batch).unwrap();
    store.close().unwrap();
}

fn options(dir: &Path) -> ReplayOptions {
    ReplayOptions {
        rate: f64::INFINITY,
        keep_timestamps: true,
        wait: 10.0,
        ..ReplayOptions::new(dir)
    }
}

fn run(bus: &Participant, options: &ReplayOptions) -> Vec<(String, u64, u64)> {
    let summary = tidewire_replay::run(bus, options, &AtomicBool::new(false), &mut |_| ()).unwrap();
    summary.topics.into_iter().map(|t| (t.topic, t.samples, t.skipped)).collect()
}

fn all() -> Qos {
    Qos { history: History::KeepAll, ..Qos::reliable() }
}

fn take(reader: &tidewire_bus::Reader<Row>, count: usize) -> Vec<TypedSample<Row>> {
    let deadline = Instant::now() + TIMEOUT;
    let mut taken = Vec::new();
    while taken.len() < count && Instant::now() < deadline {
        taken.extend(reader.recv_timeout(Duration::from_millis(100)).unwrap());
    }
    taken
}

#[test]
fn rows_come_back_as_they_were_beside_topics() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    let bus = participant(testing::free_domain(), "player");
    let reader = bus.reader::<Row>("plant/cpu", &all()).unwrap();
    let played = run(&bus, &ReplayOptions { exclude: vec!["ticks".into()], ..options(dir.path()) });
    assert_eq!(played, [("plant/cpu".to_owned(), 90, 0)]);
    let rows = take(&reader, 90);
    assert_eq!(rows.len(), 90);
    for (i, row) in (0..).zip(&rows) {
        assert_eq!(row.info.source_time, START + i * MS);
        let host = [r"host=a", r"host=b\ c", r"host=d"][i as usize % 3];
        assert_eq!((&*row.data.point, &*row.data.tags), ("gw", host));
        assert_eq!(row.data.fields.len(), 1 + i as usize % 5);
    }
    let cell = |name: &str, value| Cell { name: name.into(), value };
    assert_eq!(
        rows[4].data.fields,
        [
            cell("big", Scalar::UnsignedInteger(u64::MAX)),
            cell("load", Scalar::Number(1.0)),
            cell("n", Scalar::Integer(-4)),
            cell("note", Scalar::Text("é".into())),
            cell("up", Scalar::Flag(true)),
        ]
    );
}

#[test]
fn a_table_is_chosen_renamed_and_cut_like_a_topic() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    let bus = participant(testing::free_domain(), "player");
    let reader = bus.reader::<Row>("test/cpu", &all()).unwrap();
    let played = run(
        &bus,
        &ReplayOptions {
            topics: vec!["plant/*".into()],
            remap: vec!["plant/cpu:=test/cpu".parse().unwrap()],
            start_offset: 0.020,
            end_offset: Some(0.029),
            ..options(dir.path())
        },
    );
    assert_eq!(played, [("test/cpu".to_owned(), 10, 0)]);
    let times: Vec<i64> = take(&reader, 10).iter().map(|row| row.info.source_time).collect();
    assert_eq!(times, (20..30).map(|i| START + i * MS).collect::<Vec<_>>());

    // In time with the topics, and again and again.
    let stop = AtomicBool::new(false);
    let options =
        ReplayOptions { loop_: true, rate: 4.0, wait: 0.0, ..ReplayOptions::new(dir.path()) };
    let summary = tidewire_replay::run(&bus, &options, &stop, &mut |now| {
        stop.store(now.round >= 3, Ordering::Relaxed);
    });
    let summary = summary.unwrap();
    assert!(summary.rounds >= 3 && summary.samples >= 360, "{summary:?}");
    assert!(summary.elapsed_ns >= 2 * 89_000_000 / 4, "{summary:?}");
    let counts: Vec<u64> = summary.topics.iter().map(|topic| topic.samples).collect();
    assert!(counts[0].abs_diff(counts[1]) <= 1, "{summary:?}");
}

#[test]
fn what_fits_no_sample_is_counted() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), Default::default()).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("t"));
    let column = rows.column("v", Value::Integer(0).kind());
    for (at, host) in
        ["a".to_owned(), r"ends with \".to_owned(), "x".repeat(1100)].iter().enumerate()
    {
        let series = rows.series([("host", host.as_str())]);
        rows.set(column, Value::Integer(1));
        rows.end(series, START + at as i64);
    }
    store.write(batch).unwrap();
    store.close().unwrap();
    let bus = participant(testing::free_domain(), "player");
    let played = run(&bus, &ReplayOptions { wait: 0.0, ..options(dir.path()) });
    assert_eq!(played, [("t".to_owned(), 1, 2)]);
}

/// Every row of a recording, in words.
fn rows(dir: &Path) -> BTreeMap<String, Vec<String>> {
    let tables = StoreReader::open(dir).unwrap().tables();
    let all = i64::MIN..=i64::MAX;
    let mut found = BTreeMap::new();
    for name in &tables.catalog().tables {
        let view = tables.view(name, &all).unwrap().unwrap();
        let (series, known) = (view.series_in(&all), view.all_series());
        let fields: Vec<usize> = (0..view.fields().len()).collect();
        let mut rows = Vec::new();
        let mut take = |series: u32, piece: &tidewire_store::Piece<'_>| {
            let tags = known.tags().enumerate();
            let mut tags: Vec<_> =
                tags.map(|(at, tag)| format!("{tag}={}", known.value(series, at))).collect();
            tags.sort();
            for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
                let cells: Vec<_> = piece
                    .cells
                    .iter()
                    .map(|cells| cells.and_then(|cells| cells.get(row)))
                    .collect();
                rows.push(format!("{tags:?} {time} {cells:?}"));
            }
            ControlFlow::Continue(())
        };
        view.read(&Want::new(&series, &fields), &mut take).unwrap();
        rows.sort();
        found.insert(name.to_string(), rows);
    }
    found
}

#[test]
fn a_replay_that_is_recorded_is_the_same_table() {
    let (dir, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    recording(dir.path());
    let domain = testing::free_domain();
    let (player, office) = (participant(domain, "player"), participant(domain, "desk"));
    let store = Store::open(copy.path(), Default::default()).unwrap();
    let types = tidewire_types::registry();
    let recorder = Recorder::start(&office, store, CaptureOptions::default(), types).unwrap();
    run(&player, &options(dir.path()));
    let deadline = Instant::now() + TIMEOUT;
    while recorder.stats().recorded() < 180 {
        assert!(Instant::now() < deadline, "{:#?}", recorder.stats());
        std::thread::sleep(Duration::from_millis(5));
    }
    recorder.stop(TIMEOUT).unwrap();
    let (ours, theirs) = (rows(copy.path()), rows(dir.path()));
    assert_eq!(theirs["plant/cpu"].len(), 90);
    assert_eq!(ours, theirs);
}

#[test]
fn a_table_that_is_called_as_a_topic_is_played_beside_it() {
    let dir = tempfile::tempdir().unwrap();
    recording(dir.path());
    // As in a recording of fields that was continued with lines.
    let store = Store::open(dir.path(), Default::default()).unwrap();
    store.register_topic(&TopicMeta::raw("plant/cpu", "tidewire::line::Field")).unwrap();
    store.close().unwrap();
    let bus = participant(testing::free_domain(), "replay");
    let options = ReplayOptions { wait: 0.0, ..options(dir.path()) };
    let played = run(&bus, &options).into_iter().map(|(topic, samples, _)| (topic, samples));
    let played: BTreeMap<String, u64> = played.collect();
    assert_eq!(played["tidewire.plant/cpu"], 90);
    assert_eq!(played["ticks"], 90);
}
