//! Recordings that move what is old and bring it back, beside maps that cannot be wrong.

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

/// Samples by topic, point, time and number.
type Samples = BTreeMap<(String, String, i64, u64), Sample>;

fn read_samples(reader: &StoreReader) -> Samples {
    let mut all = Samples::new();
    for topic in reader.topics() {
        let samples = scan_all(reader, &topic.meta.name);
        assert_eq!(topic.samples, samples.len() as u64, "the reported count matches the samples");
        for sample in samples {
            let info = &sample.info;
            let key =
                (topic.meta.name.clone(), info.point.to_string(), info.source_time, info.sequence);
            assert_eq!(all.insert(key, sample), None, "a sample comes once");
        }
    }
    all
}

fn check(store: &Store, rows: &Model, samples: &Samples, what: &str) {
    assert!(read(&store.tables()) == *rows, "rows of the writer, {what}");
    store.sync().unwrap();
    let reader = StoreReader::open_tiered(store.dir(), TIERS).unwrap();
    assert_eq!(reader.problems(), [], "{what}");
    assert!(read(&reader.tables()) == *rows, "rows, {what}");
    assert!(read_samples(&reader) == *samples, "samples, {what}");
}

fn append_samples(
    store: &Store,
    known: &mut Samples,
    rng: &mut StdRng,
    hours: std::ops::RangeInclusive<i64>,
) {
    let topics = [vibration_topic(), TopicMeta::raw("plant/raw", "test::Raw")];
    for meta in topics {
        let topic = store.register_topic(&meta).unwrap();
        for _ in 0..rng.random_range(1..40) {
            let (point, number) =
                (format!("pump{}", rng.random_range(0..3)), known.len() as u64 + 1);
            let time = rng.random_range(hours.clone()) * HOUR + 7;
            let mut sample = sample(&point, time, number, &vibration_payload(&point, number));
            if number % 17 == 0 {
                sample.info.state = InstanceState::Disposed;
                sample.payload = b"\x00\x01\x00\x00key".as_slice().into();
            }
            if number % 11 == 0 {
                // Nothing that decodes.
                sample.payload = b"\x00\x01\x00\x00?".as_slice().into();
            }
            store.append(topic, &sample).unwrap();
            known.insert((meta.name.clone(), point, time, number), sample);
        }
    }
}

/// Files below a folder.
fn files(dir: &Path) -> usize {
    let Ok(all) = std::fs::read_dir(dir) else { return 0 };
    let paths = all.map(|file| file.unwrap().path());
    paths.map(|path| if path.is_dir() { files(&path) } else { 1 }).sum()
}

/// Its object has no dictionaries, and is read in several batches.
#[test]
fn a_table_of_thousands_of_sparse_fields_comes_back_whole() {
    const FIELD_COUNT: i64 = 2500;
    let dir = tempfile::tempdir().unwrap();
    let place = ObjectStorage::open(dir.path().join("archive").to_str().unwrap()).unwrap();
    let store = Store::open_tiered(dir.path().join("run"), fast(), TIERS).unwrap();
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

    let moved = offload(&store, &place, 48 * HOUR, &|| false, &mut |_| {}).unwrap();
    assert_eq!(moved.objects, 1);
    assert!(read(&store.tables()) == written, "rows in the tier");
    recall(&store, &mut |_| {}).unwrap();
    assert!(read(&store.tables()) == written, "rows that came back");
}

#[test]
fn tiered_data_is_read_as_before() {
    let mut rng = StdRng::seed_from_u64(5);
    let dir = tempfile::tempdir().unwrap();
    let (run, archive) = (dir.path().join("run"), dir.path().join("archive"));
    let place = ObjectStorage::open(archive.to_str().unwrap()).unwrap();
    let open = || Store::open_tiered(&run, fast(), TIERS).unwrap();
    let (mut store, mut rows, mut samples) = (open(), Model::new(), Samples::new());
    let (mut now, mut moved) = (0, 0);
    for round in 0..40 {
        let what = match rng.random_range(0..10) {
            0..=2 => {
                store.seal().unwrap();
                store.flush().unwrap();
                let until = rng.random_range(0..=now + 1) * HOUR;
                moved += offload(&store, &place, until, &|| false, &mut |_| {}).unwrap().objects;
                "a move"
            }
            3 if round % 3 == 0 => {
                recall(&store, &mut |_| {}).unwrap();
                assert_eq!(files(&archive), 0, "nothing is left behind");
                "a way back"
            }
            4 => {
                let (table, first, last) = (TableName::new("t1"), 20 * HOUR, 90 * HOUR);
                let tables = store.tables();
                if let Some(view) = tables.view(&table, &ALL).unwrap() {
                    let host = view.all_series().tag("host").unwrap();
                    let series: Vec<u32> = ["h1", "h5"]
                        .iter()
                        .flat_map(|own| view.all_series().with(host, own))
                        .collect();
                    store.delete(&table, &series, &(first..=last)).unwrap();
                }
                rows.retain(|(table, host, time, _), _| {
                    table != "t1"
                        || !["h1", "h5"].contains(&&**host)
                        || !(first..=last).contains(time)
                });
                "rows are deleted"
            }
            5 => {
                let times = 10 * HOUR..=40 * HOUR;
                let is_gone =
                    |topic: &str, time: &i64| topic == "vibration" && times.contains(time);
                let gone =
                    samples.keys().filter(|(topic, _, time, _)| is_gone(topic, time)).count();
                assert_eq!(store.delete_samples("vibration", &times).unwrap(), gone as u64);
                samples.retain(|(topic, _, time, _), _| !is_gone(topic, time));
                "samples are deleted"
            }
            6 if round % 2 == 0 => {
                store.drop_table(&TableName::new("t2")).unwrap();
                rows.retain(|(table, ..), _| table != "t2");
                "a table is dropped"
            }
            7 => {
                if rng.random() {
                    store.sync().unwrap();
                    store.abandon();
                } else {
                    store.close().unwrap();
                }
                store = open();
                "a restart"
            }
            _ => {
                // Most is new, some is old.
                let hours = if rng.random_range(0..4) == 0 { 0..=now } else { now..=now + 30 };
                now = *hours.end();
                let mut batch = store.batch();
                let count = rng.random_range(1..80);
                fill(&mut batch, &mut rows, &mut rng, count, hours.clone());
                store.write(batch).unwrap();
                append_samples(&store, &mut samples, &mut rng, hours);
                "rows and samples come"
            }
        };
        check(&store, &rows, &samples, &format!("round {round}: {what}"));
    }
    assert!(moved > 30, "too little happened: {moved}");
    recall(&store, &mut |_| {}).unwrap();
    check(&store, &rows, &samples, "at the end");
    assert_eq!((files(&archive), Manifest::all(&run).unwrap().len()), (0, 0));
}

/// Every value of a table, as text: NaN is itself there.
fn summary(reader: &StoreReader, table: &TableName) -> Vec<String> {
    let view = reader.tables().view(table, &ALL).unwrap().unwrap();
    let (series, mut all) = (view.series_in(&ALL), Vec::new());
    let fields: Vec<usize> = (0..view.fields().len()).collect();
    view.read(&Want::new(&series, &fields), &mut |series, piece| {
        let tags = view.all_series().tags().enumerate();
        let tags: BTreeMap<_, _> =
            tags.map(|(at, tag)| (tag.clone(), view.all_series().value(series, at))).collect();
        for (time, row) in piece.times.iter().zip(piece.rows.clone()) {
            let values = view.fields().iter().zip(piece.cells);
            let values = values.map(|(field, cells)| {
                let bits =
                    |value| if let Value::Float(value) = value { value.to_bits() } else { 0 };
                let value = cells.and_then(|cells| cells.get(row));
                format!("{}={value:?}/{:?}", field.name, value.map(bits))
            });
            all.push(format!("{tags:?} {time} {}", values.collect::<Vec<_>>().join(" ")));
        }
        ControlFlow::Continue(())
    })
    .unwrap();
    all.sort();
    all
}

#[test]
fn every_kind_of_value_comes_back_bit_for_bit() {
    let dir = tempfile::tempdir().unwrap();
    let (run, archive) = (dir.path().join("run"), dir.path().join("archive"));
    let table = TableName::of("plant", "a year", "pumps/north \"1\"");
    let store = Store::open_tiered(&run, fast(), TIERS).unwrap();
    let values = [
        Value::Float(f64::from_bits(0x7ff0_0000_0000_0001)),
        Value::Float(-0.0),
        Value::Integer(i64::MIN),
        Value::Unsigned(u64::MAX),
        Value::Boolean(true),
        Value::Text("ü\n\0"),
        Value::Text(""),
    ];
    for (at, value) in values.iter().enumerate() {
        let mut batch = store.batch();
        let rows = batch.rows(&table);
        // Names that the object has columns for itself, and a field that changes its kind.
        for (name, value) in [("v", *value), ("date", Value::Integer(at as i64)), ("site", *value)]
        {
            let column = rows.column(name, value.kind());
            rows.set(column, value);
        }
        let series =
            rows.series([("site", "oslo"), ("table", if at % 2 == 0 { "" } else { "b=c/d" })]);
        rows.end(series, [i64::MIN, -1, 0, 1, HOUR, i64::MAX - 1, i64::MAX][at]);
        store.write(batch).unwrap();
    }
    store.flush().unwrap();
    let reader = || StoreReader::open_tiered(&run, TIERS).unwrap();
    let before = summary(&reader(), &table);
    let place = ObjectStorage::open(archive.to_str().unwrap()).unwrap();
    let moved = offload(&store, &place, i64::MAX, &|| false, &mut |_| {}).unwrap();
    // No volume goes to the end of time.
    assert_eq!(moved.rows, 6);
    assert_eq!(summary(&reader(), &table), before);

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
    let place = ObjectStorage::open(dir.path().join("archive").to_str().unwrap()).unwrap();
    let store = Store::open_tiered(dir.path().join("run"), fast(), TIERS).unwrap();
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
        offload(&store, &place, (hour + 500) * HOUR, &|| false, &mut |_| {}).unwrap();
    }
    let rule = Rule { tables: "*".into(), age: std::time::Duration::from_secs(60) };
    store.set_retention(Retention { rules: vec![rule], ..Retention::default() });
    expire(&store).unwrap();
    let left = read_samples(&StoreReader::open_tiered(store.dir(), TIERS).unwrap());
    let left: Vec<_> = left.keys().map(|it| (&*it.0, &*it.1, it.3)).collect();
    assert_eq!(left, [("map", "arm", 1), ("map", "lidar", 2_000)]);
}

#[test]
fn samples_of_an_unset_clock_age_from_their_reception_in_a_tier_and_back_from_it() {
    let dir = tempfile::tempdir().unwrap();
    let place = ObjectStorage::open(dir.path().join("archive").to_str().unwrap()).unwrap();
    let store = Store::open_tiered(dir.path().join("run"), fast(), TIERS).unwrap();
    let now = std::time::UNIX_EPOCH.elapsed().unwrap().as_nanos() as i64;
    for (name, reception_time) in [("unset", now), ("imported", HOUR)] {
        let topic = store.register_topic(&TopicMeta::raw(name, "T")).unwrap();
        let mut sample = sample("board", HOUR, 1, b"data");
        sample.info.reception_time = reception_time;
        store.append(topic, &sample).unwrap();
    }
    store.seal().unwrap();
    offload(&store, &place, 500 * HOUR, &|| false, &mut |_| {}).unwrap();
    let rule = Rule { tables: "*".into(), age: std::time::Duration::from_secs(86_400) };
    store.set_retention(Retention { rules: vec![rule], ..Retention::default() });
    let topics = || -> Vec<String> {
        read_samples(&StoreReader::open_tiered(store.dir(), TIERS).unwrap())
            .into_keys()
            .map(|it| it.0)
            .collect()
    };
    expire(&store).unwrap();
    assert_eq!(topics(), ["unset"]);
    recall(&store, &mut |_| {}).unwrap();
    store.maintain().unwrap();
    assert_eq!(topics(), ["unset"]);
}

/// Otherwise the first query after an upgrade would fail, and the recording would lose all its heads.
#[test]
fn late_samples_that_an_earlier_release_has_moved_rebuild_to_the_file_of_their_head() {
    // Version 0.2.0 has made the object, of three samples from 1970 that were received in 2023, and has noted these numbers.
    let bytes = include_bytes!("late-0.2.0.parquet");
    let (seq, length, directory_crc) = (16_777_219, 307, 2_066_139_684_u32);
    let object = serde_json::json!({
        "name": "late", "crc": 0, "head": { "length": length, "at": 0, "size": 151 },
        "number": 0, "samples": true, "first": 0, "last": 0, "rows": 3, "bytes": bytes.len(),
    });
    let object: tidewire_tiers::Object = serde_json::from_value(object).unwrap();
    let file = object.blocks(bytes.to_vec().into(), seq).unwrap();
    assert_eq!(file.len(), length);
    assert_eq!(file[length - 16..length - 12], directory_crc.to_le_bytes());
}
