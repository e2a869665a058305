//! Tests that a recording reads the same after `offload` has moved its old data to a tier, and
//! after `recall` has brought it back. The tier is a local folder, `archive`, beside the recording,
//! `run`.
//!
//! The store's test helpers provide `fill`, which writes random rows to the tables `t0`, `t1`, …
//! and to a `Model` map, and `read`, which reads all tables into such a map.

#[path = "../../store/tests/common/mod.rs"]
mod common;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;

use common::{
    ALL, HOUR, Model, fast, fill, read, sample, scan_all, vibration_payload, vibration_topic,
};
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use tidewire_idl::{InstanceState, Sample};
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::{Kind, Store, StoreReader, TableName, TopicMeta, Value, Want};
use tidewire_tiers::{Manifest, ObjectStorage, TIERS, expire, offload, recall};

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SampleKey {
    topic: String,
    point: String,
    time: i64,
    sequence: u64,
}

impl SampleKey {
    fn of(topic: &str, Sample { info, .. }: &Sample) -> Self {
        Self {
            topic: topic.to_owned(),
            point: info.point.to_string(),
            time: info.source_time,
            sequence: info.sequence,
        }
    }
}

type Samples = BTreeMap<SampleKey, Sample>;

fn open_store(dir: &Path) -> Store {
    Store::open_tiered(dir.join("run"), fast(), TIERS).unwrap()
}

fn open_tier(dir: &Path) -> ObjectStorage {
    ObjectStorage::open(dir.join("archive").to_str().unwrap()).unwrap()
}

fn open_reader(store: &Store) -> StoreReader {
    StoreReader::open_tiered(store.dir(), TIERS).unwrap()
}

/// Moves what is older than `time` to the tier, without cancellation or progress reports.
fn offload_before(store: &Store, tier: &ObjectStorage, time: i64) -> tidewire_tiers::Moved {
    offload(store, tier, time, &|| false, &mut |_| {}).unwrap()
}

fn retain_for_seconds(store: &Store, seconds: u64) {
    let rule = Rule { tables: "*".into(), age: std::time::Duration::from_secs(seconds) };
    store.set_retention(Retention { rules: vec![rule], ..Retention::default() });
}

fn read_samples(reader: &StoreReader) -> Samples {
    let mut found = Samples::new();
    for topic in reader.topics() {
        let samples = scan_all(reader, &topic.meta.name);
        assert_eq!(topic.samples, samples.len() as u64, "the reported count matches the samples");
        for sample in samples {
            let key = SampleKey::of(&topic.meta.name, &sample);
            assert_eq!(found.insert(key, sample), None, "a sample comes once");
        }
    }
    found
}

/// Compares the models with what the store itself and a new reader see.
fn assert_matches_models(store: &Store, rows: &Model, samples: &Samples, step: &str) {
    assert!(read(&store.tables()) == *rows, "rows of the writer, {step}");
    store.sync().unwrap();
    let reader = open_reader(store);
    assert_eq!(reader.problems(), [], "{step}");
    assert!(read(&reader.tables()) == *rows, "rows, {step}");
    assert!(read_samples(&reader) == *samples, "samples, {step}");
}

/// Appends random samples of a known and an unknown type to the store and to the model.
/// A few are disposes, and a few do not decode.
fn append_samples(
    store: &Store,
    model: &mut Samples,
    rng: &mut StdRng,
    hours: std::ops::RangeInclusive<i64>,
) {
    let topics = [vibration_topic(), TopicMeta::raw("plant/raw", "test::Raw")];
    for meta in topics {
        let topic = store.register_topic(&meta).unwrap();
        for _ in 0..rng.random_range(1..40) {
            let point = format!("pump{}", rng.random_range(0..3));
            let number = model.len() as u64 + 1;
            let time = rng.random_range(hours.clone()) * HOUR + 7;
            let mut sample = sample(&point, time, number, &vibration_payload(&point, number));
            if number.is_multiple_of(17) {
                sample.info.state = InstanceState::Disposed;
                sample.payload = b"\x00\x01\x00\x00key".as_slice().into();
            }
            if number.is_multiple_of(11) {
                sample.payload = b"\x00\x01\x00\x00?".as_slice().into();
            }
            store.append(topic, &sample).unwrap();
            model.insert(SampleKey::of(&meta.name, &sample), sample);
        }
    }
}

/// Counts the files in a folder and its subfolders.
fn file_count(dir: &Path) -> usize {
    let Ok(found) = std::fs::read_dir(dir) else { return 0 };
    let paths = found.map(|file| file.unwrap().path());
    paths.map(|path| if path.is_dir() { file_count(&path) } else { 1 }).sum()
}

/// The object of such a table has no dictionaries, and is read in several batches.
#[test]
fn a_table_of_thousands_of_sparse_fields_comes_back_whole() {
    const FIELD_COUNT: i64 = 2500;
    let dir = tempfile::tempdir().unwrap();
    let tier = open_tier(dir.path());
    let store = open_store(dir.path());
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("signals"));
    for number in 0..2 * FIELD_COUNT {
        let column = rows.column(&format!("s{}", number * 7 % FIELD_COUNT), Kind::Integer);
        rows.set(column, Value::Integer(number));
        let series = rows.series([("host", ["east", "west"][number as usize % 2])]);
        rows.end(series, number);
    }
    store.write(batch).unwrap();
    store.seal().unwrap();
    store.flush().unwrap();
    let written = read(&store.tables());
    assert_eq!(written.len() as i64, 2 * FIELD_COUNT);

    let moved = offload_before(&store, &tier, 48 * HOUR);
    assert_eq!(moved.objects, 1);
    assert!(read(&store.tables()) == written, "rows in the tier");

    recall(&store, &mut |_| {}).unwrap();
    assert!(read(&store.tables()) == written, "rows that came back");
}

/// Deletes some hours of two hosts from one table, in the store and in the model.
fn delete_some_rows(store: &Store, rows: &mut Model) {
    let table = TableName::new("t1");
    let hosts = ["h1", "h5"];
    let times = 20 * HOUR..=90 * HOUR;

    let tables = store.tables();
    if let Some(view) = tables.view(&table, &ALL).unwrap() {
        let host = view.all_series().tag("host").unwrap();
        let series: Vec<u32> =
            hosts.iter().flat_map(|name| view.all_series().with(host, name)).collect();
        store.delete(&table, &series, &times).unwrap();
    }
    rows.retain(|(table, host, time, _), _| {
        let is_deleted = table == "t1" && hosts.contains(&host.as_str()) && times.contains(time);
        !is_deleted
    });
}

/// Deletes some hours of one topic, in the store and in the model.
fn delete_some_samples(store: &Store, samples: &mut Samples) {
    let times = 10 * HOUR..=40 * HOUR;
    let is_deleted = |key: &SampleKey| key.topic == "vibration" && times.contains(&key.time);
    let expected = samples.keys().filter(|key| is_deleted(key)).count();

    assert_eq!(store.delete_samples("vibration", &times).unwrap(), expected as u64);
    samples.retain(|key, _| !is_deleted(key));
}

fn crash_or_close(store: Store, rng: &mut StdRng) {
    if rng.random() {
        store.sync().unwrap();
        store.abandon();
    } else {
        store.close().unwrap();
    }
}

/// Runs random operations, and compares the recording with the models after each.
#[test]
fn tiered_data_is_read_as_before() {
    let mut rng = StdRng::seed_from_u64(5);
    let dir = tempfile::tempdir().unwrap();
    let archive = dir.path().join("archive");
    let tier = open_tier(dir.path());
    let mut store = open_store(dir.path());
    let mut rows = Model::new();
    let mut samples = Samples::new();
    let mut last_hour = 0;
    let mut moved = 0;

    for round in 0..40 {
        let step = match rng.random_range(0..10) {
            0..=2 => {
                store.seal().unwrap();
                store.flush().unwrap();
                let until = rng.random_range(0..=last_hour + 1) * HOUR;
                moved += offload_before(&store, &tier, until).objects;
                "a move"
            }
            3 if round % 3 == 0 => {
                recall(&store, &mut |_| {}).unwrap();
                assert_eq!(file_count(&archive), 0, "nothing is left behind");
                "a way back"
            }
            4 => {
                delete_some_rows(&store, &mut rows);
                "rows are deleted"
            }
            5 => {
                delete_some_samples(&store, &mut samples);
                "samples are deleted"
            }
            6 if round % 2 == 0 => {
                store.drop_table(&TableName::new("t2")).unwrap();
                rows.retain(|(table, ..), _| table != "t2");
                "a table is dropped"
            }
            7 => {
                crash_or_close(store, &mut rng);
                store = open_store(dir.path());
                "a restart"
            }
            _ => {
                let is_late = rng.random_range(0..4) == 0;
                let hours = if is_late { 0..=last_hour } else { last_hour..=last_hour + 30 };
                last_hour = *hours.end();
                let mut batch = store.batch();
                let count = rng.random_range(1..80);
                fill(&mut batch, &mut rows, &mut rng, count, hours.clone());
                store.write(batch).unwrap();
                append_samples(&store, &mut samples, &mut rng, hours);
                "rows and samples come"
            }
        };
        assert_matches_models(&store, &rows, &samples, &format!("round {round}: {step}"));
    }
    assert!(moved > 30, "too little happened: {moved}");

    recall(&store, &mut |_| {}).unwrap();
    assert_matches_models(&store, &rows, &samples, "at the end");
    assert_eq!(file_count(&archive), 0);
    assert_eq!(Manifest::all(&dir.path().join("run")).unwrap().len(), 0);
}

fn float_bits(value: Value<'_>) -> u64 {
    if let Value::Float(value) = value { value.to_bits() } else { 0 }
}

/// Writes every row of a table as text, with the bits of its floats, so that NaNs can be compared.
fn describe_rows(reader: &StoreReader, table: &TableName) -> Vec<String> {
    let view = reader.tables().view(table, &ALL).unwrap().unwrap();
    let series = view.series_in(&ALL);
    let mut found = Vec::new();
    let fields: Vec<usize> = (0..view.fields().len()).collect();
    view.read(&Want::new(&series, &fields), &mut |series, piece| {
        let tags = view.all_series().tags().enumerate();
        let tags: BTreeMap<_, _> = tags
            .map(|(index, tag)| (tag.clone(), view.all_series().value(series, index)))
            .collect();
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let values = view.fields().iter().zip(piece.cells);
            let values = values.map(|(field, cells)| {
                let value = cells.and_then(|cells| cells.get(row));
                format!("{}={value:?}/{:?}", field.name, value.map(float_bits))
            });
            found.push(format!("{tags:?} {time} {}", values.collect::<Vec<_>>().join(" ")));
        }
        ControlFlow::Continue(())
    })
    .unwrap();
    found.sort();
    found
}

/// Writes seven rows with extreme times and values.
fn write_extreme_rows(store: &Store, table: &TableName) {
    let signalling_nan = f64::from_bits(0x7ff0_0000_0000_0001);
    let values_by_time = [
        (i64::MIN, Value::Float(signalling_nan)),
        (-1, Value::Float(-0.0)),
        (0, Value::Integer(i64::MIN)),
        (1, Value::Unsigned(u64::MAX)),
        (HOUR, Value::Boolean(true)),
        (i64::MAX - 1, Value::Text("ü\n\0")),
        (i64::MAX, Value::Text("")),
    ];
    for (index, (time, value)) in values_by_time.iter().enumerate() {
        let mut batch = store.batch();
        let rows = batch.rows(table);
        // `v` changes its kind, `site` is also a tag, and objects use `date` and `table`
        // themselves.
        for (name, value) in
            [("v", *value), ("date", Value::Integer(index as i64)), ("site", *value)]
        {
            let column = rows.column(name, value.kind());
            rows.set(column, value);
        }
        let series =
            rows.series([("site", "oslo"), ("table", if index % 2 == 0 { "" } else { "b=c/d" })]);
        rows.end(series, *time);
        store.write(batch).unwrap();
    }
}

#[test]
fn every_kind_of_value_comes_back_bit_for_bit() {
    let dir = tempfile::tempdir().unwrap();
    let run = dir.path().join("run");
    let archive = dir.path().join("archive");
    let table = TableName::of("plant", "a year", "pumps/north \"1\"");
    let store = open_store(dir.path());
    write_extreme_rows(&store, &table);
    store.flush().unwrap();
    let reader = || open_reader(&store);
    let before = describe_rows(&reader(), &table);
    let tier = open_tier(dir.path());

    let moved = offload_before(&store, &tier, i64::MAX);

    // The row at the very end of time stays, since no volume reaches that far.
    assert_eq!(moved.rows, 6);
    assert_eq!(describe_rows(&reader(), &table), before);

    // Without its objects the recording reports what is missing, and where that was.
    std::fs::rename(&archive, dir.path().join("elsewhere")).unwrap();
    std::fs::remove_dir_all(run.join("tiers/cache")).unwrap();
    let view = reader().tables().view(&table, &ALL).unwrap().unwrap();
    assert_eq!(view.count().unwrap(), 7, "that is known without them");
    let series = view.series_in(&ALL);
    let read = view.read(&Want::new(&series, &[0]), &mut |_, _| ControlFlow::Continue(()));
    let error = read.unwrap_err().to_string();
    assert!(error.contains(archive.to_str().unwrap()), "{error}");
}

#[test]
fn the_last_sample_of_a_latched_topic_outlives_its_retention() {
    let dir = tempfile::tempdir().unwrap();
    let tier = open_tier(dir.path());
    let store = open_store(dir.path());
    let qos = serde_json::json!({ "durability": "transient_local" });
    let latched = TopicMeta { qos, ..TopicMeta::raw("map", "T") };
    assert!(latched.is_latched());
    let topics = [latched, TopicMeta::raw("scan", "T")];
    let topics = topics.map(|meta| store.register_topic(&meta).unwrap());

    // The lidar's second sample replaces its first, and the arm has no other.
    for (point, hour) in [("arm", 1), ("lidar", 1_000), ("lidar", 2_000)] {
        for topic in topics {
            store.append(topic, &sample(point, hour * HOUR, hour as u64, b"data")).unwrap();
        }
        store.seal().unwrap();
        offload_before(&store, &tier, (hour + 500) * HOUR);
    }

    retain_for_seconds(&store, 60);
    expire(&store).unwrap();

    let left = read_samples(&open_reader(&store));
    let left: Vec<_> = left.keys().map(|key| (&*key.topic, &*key.point, key.sequence)).collect();
    assert_eq!(left, [("map", "arm", 1), ("map", "lidar", 2_000)]);
}

#[test]
fn samples_of_an_unset_clock_age_from_their_reception_in_a_tier_and_back_from_it() {
    let dir = tempfile::tempdir().unwrap();
    let tier = open_tier(dir.path());
    let store = open_store(dir.path());
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
    // Both samples claim to be from 1970, but one has only just been received.
    for (name, reception_time) in [("unset", now), ("imported", HOUR)] {
        let topic = store.register_topic(&TopicMeta::raw(name, "T")).unwrap();
        let mut sample = sample("board", HOUR, 1, b"data");
        sample.info.reception_time = reception_time;
        store.append(topic, &sample).unwrap();
    }
    store.seal().unwrap();
    offload_before(&store, &tier, 500 * HOUR);
    retain_for_seconds(&store, 86_400);
    let topics = || -> Vec<String> {
        read_samples(&open_reader(&store)).into_keys().map(|key| key.topic).collect()
    };

    expire(&store).unwrap();
    assert_eq!(topics(), ["unset"]);

    recall(&store, &mut |_| {}).unwrap();
    store.maintain().unwrap();
    assert_eq!(topics(), ["unset"]);
}

/// A recording keeps a *head* for each object, which describes the file that is rebuilt from it.
/// If they differed, the first query after an upgrade would fail, and all heads would be lost.
#[test]
fn late_samples_that_an_earlier_release_has_moved_rebuild_to_the_file_of_their_head() {
    // Version 0.2.0 made this object of three samples from 1970 that were received in 2023, and
    // noted these numbers.
    let bytes = include_bytes!("late-0.2.0.parquet");
    let seq = 16_777_219;
    let length = 307;
    let directory_crc = 2_066_139_684_u32;
    let object = serde_json::json!({
        "name": "late", "crc": 0, "head": { "length": length, "at": 0, "size": 151 },
        "number": 0, "samples": true, "first": 0, "last": 0, "rows": 3, "bytes": bytes.len(),
    });
    let object: tidewire_tiers::Object = serde_json::from_value(object).unwrap();

    let file = object.blocks(bytes.to_vec().into(), seq).unwrap();

    assert_eq!(file.len(), length);
    // The checksum of the directory stands in the file's footer.
    assert_eq!(file[length - 16..length - 12], directory_crc.to_le_bytes());
}
