//! Tests that the rows of a table are replayed as samples of the type `Row`.
//! Most tests use a recording with the table `plant/cpu` and the topic `ticks`.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::common::{
    MS, SHM, START, TIMEOUT, keep_all, number_payload, participant, play, sample,
    stop_after_recording,
};
use tidewire_bus::{Participant, TypedSample, testing};
use tidewire_capture::{CaptureOptions, Recorder};
use tidewire_replay::ReplayOptions;
use tidewire_store::{Kind, Store, StoreReader, TableName, TopicMeta, Value, Want};
use tidewire_types::line::{Cell, Row, Scalar};

/// Records 90 rows, a millisecond apart, and 90 ticks half-way between them.
/// The rows cycle through three hosts, and through one to five fields.
fn record_table_and_topic(dir: &Path) {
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
        store.append(topic, &sample("p", i as u64, time, number_payload(i as u8))).unwrap();
    }
    store.write(batch).unwrap();
    store.close().unwrap();
}

fn full_speed(dir: &Path) -> ReplayOptions {
    ReplayOptions {
        rate: f64::INFINITY,
        keep_timestamps: true,
        wait: 10.0,
        ..ReplayOptions::new(dir)
    }
}

/// What the summary of a replay says of one topic.
#[derive(Debug, PartialEq)]
struct Played {
    topic: String,
    samples: u64,
    skipped: u64,
}

fn play_and_count(bus: &Participant, options: &ReplayOptions) -> Vec<Played> {
    let topics = play(bus, options).unwrap().topics.into_iter();
    topics
        .map(|entry| Played { topic: entry.topic, samples: entry.samples, skipped: entry.skipped })
        .collect()
}

/// Returns the next `count` rows, or fewer after the timeout.
fn receive(reader: &tidewire_bus::Reader<Row>, count: usize) -> Vec<TypedSample<Row>> {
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
    record_table_and_topic(dir.path());
    let bus = participant(testing::free_domain(), "player", SHM);
    let reader = bus.reader::<Row>("plant/cpu", &keep_all()).unwrap();

    let played = play_and_count(
        &bus,
        &ReplayOptions { exclude: vec!["ticks".into()], ..full_speed(dir.path()) },
    );

    assert_eq!(played, [Played { topic: "plant/cpu".into(), samples: 90, skipped: 0 }]);
    let rows = receive(&reader, 90);
    assert_eq!(rows.len(), 90);
    for (i, row) in (0..).zip(&rows) {
        assert_eq!(row.info.source_time, START + i * MS);
        let host = [r"host=a", r"host=b\ c", r"host=d"][i as usize % 3];
        assert_eq!((&*row.data.point, &*row.data.tags), ("gw", host));
        assert_eq!(row.data.fields.len(), 1 + i as usize % 5);
    }

    // The fifth row is the first with a field of each kind.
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
    record_table_and_topic(dir.path());
    let bus = participant(testing::free_domain(), "player", SHM);
    let reader = bus.reader::<Row>("test/cpu", &keep_all()).unwrap();
    let options = ReplayOptions {
        topics: vec!["plant/*".into()],
        remap: vec!["plant/cpu:=test/cpu".parse().unwrap()],
        start_offset: 0.020,
        end_offset: Some(0.029),
        ..full_speed(dir.path())
    };

    let played = play_and_count(&bus, &options);

    assert_eq!(played, [Played { topic: "test/cpu".into(), samples: 10, skipped: 0 }]);
    let times: Vec<i64> = receive(&reader, 10).iter().map(|row| row.info.source_time).collect();
    assert_eq!(times, (20..30).map(|i| START + i * MS).collect::<Vec<_>>());

    assert_table_loops_in_step_with_topic(&bus, dir.path());
}

/// Loops the whole recording at four times its speed, until the third round.
fn assert_table_loops_in_step_with_topic(bus: &Participant, dir: &Path) {
    let stop = AtomicBool::new(false);
    let options = ReplayOptions { loop_: true, rate: 4.0, wait: 0.0, ..ReplayOptions::new(dir) };

    let summary = tidewire_replay::run(bus, &options, &stop, &mut |progress| {
        stop.store(progress.round >= 3, Ordering::Relaxed);
    });
    let summary = summary.unwrap();

    // At least two rounds are complete, each with 180 samples over 89 recorded milliseconds.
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
    let column = rows.column("v", Kind::Integer);
    // The tags of a `Row` can hold neither a trailing backslash nor so long a value.
    let hosts = ["a".to_owned(), r"ends with \".to_owned(), "x".repeat(1100)];
    for (index, host) in hosts.iter().enumerate() {
        let series = rows.series([("host", host.as_str())]);
        rows.set(column, Value::Integer(1));
        rows.end(series, START + index as i64);
    }
    store.write(batch).unwrap();
    store.close().unwrap();
    let bus = participant(testing::free_domain(), "player", SHM);

    let played = play_and_count(&bus, &ReplayOptions { wait: 0.0, ..full_speed(dir.path()) });

    assert_eq!(played, [Played { topic: "t".into(), samples: 1, skipped: 2 }]);
}

/// A row in a form that can be compared between recordings.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct StoredRow {
    tags: BTreeMap<String, String>,
    time: i64,
    /// The kind and value of each field. They are text because a `Value` borrows from its reader.
    cells: Vec<String>,
}

const ALL_TIMES: std::ops::RangeInclusive<i64> = i64::MIN..=i64::MAX;

fn sorted_rows(view: &tidewire_store::TableView) -> Vec<StoredRow> {
    let series = view.series_in(&ALL_TIMES);
    let fields: Vec<usize> = (0..view.fields().len()).collect();

    let mut rows = Vec::new();
    let mut collect = |series: u32, piece: &tidewire_store::Piece<'_>| {
        let mut tags = BTreeMap::new();
        for (index, tag) in view.all_series().tags().enumerate() {
            tags.insert(tag.to_string(), view.all_series().value(series, index).to_owned());
        }
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let values = piece.cells.iter().map(|cells| cells.and_then(|cells| cells.get(row)));
            let cells = values.map(|value| format!("{value:?}")).collect();
            rows.push(StoredRow { tags: tags.clone(), time: *time, cells });
        }
        ControlFlow::Continue(())
    };
    view.read(&Want::new(&series, &fields), &mut collect).unwrap();
    rows.sort();
    rows
}

fn rows_by_table(dir: &Path) -> BTreeMap<String, Vec<StoredRow>> {
    let tables = StoreReader::open(dir).unwrap().tables();
    let mut found = BTreeMap::new();
    for name in &tables.catalog().tables {
        let view = tables.view(name, &ALL_TIMES).unwrap().unwrap();
        found.insert(name.to_string(), sorted_rows(&view));
    }
    found
}

#[test]
fn a_replay_that_is_recorded_is_the_same_table() {
    let dir = tempfile::tempdir().unwrap();
    let copy = tempfile::tempdir().unwrap();
    record_table_and_topic(dir.path());
    let domain = testing::free_domain();
    let player = participant(domain, "player", SHM);
    let desk = participant(domain, "desk", SHM);
    let store = Store::open(copy.path(), Default::default()).unwrap();
    let types = tidewire_types::registry();
    let recorder = Recorder::start(&desk, store, CaptureOptions::default(), types).unwrap();

    play_and_count(&player, &full_speed(dir.path()));
    let rows_and_ticks = 180;
    stop_after_recording(recorder, rows_and_ticks);

    let copied = rows_by_table(copy.path());
    let original = rows_by_table(dir.path());
    assert_eq!(original["plant/cpu"].len(), 90);
    assert_eq!(copied, original);
}

#[test]
fn a_table_that_is_called_as_a_topic_is_played_beside_it() {
    let dir = tempfile::tempdir().unwrap();
    record_table_and_topic(dir.path());
    // The names clash if a measurement was first recorded as `Field` samples, and later as rows.
    let store = Store::open(dir.path(), Default::default()).unwrap();
    store.register_topic(&TopicMeta::raw("plant/cpu", "tidewire::line::Field")).unwrap();
    store.close().unwrap();
    let bus = participant(testing::free_domain(), "replay", SHM);
    let options = ReplayOptions { wait: 0.0, ..full_speed(dir.path()) };

    let played =
        play_and_count(&bus, &options).into_iter().map(|played| (played.topic, played.samples));
    let played: BTreeMap<String, u64> = played.collect();

    // The table is played with the name of its database in front.
    assert_eq!(played["tidewire.plant/cpu"], 90);
    assert_eq!(played["ticks"], 90);
}
