//! Blocks by instance give the results of ordinary blocks, and spare reading the other instances.
//!
//! An instance is one value of a topic's key. A block by instance sorts its samples into pages by
//! their key, while an ordinary block keeps their order. The tests record the same samples with
//! small and with large blocks to get both layouts.

use std::path::Path;

use serde_json::json;
use tidewire_idl::cdr::KeyReader;
use tidewire_idl::{Encoding, InstanceState, Sample, TypeRegistry, Value, encode};
use tidewire_query::Engine;
use tidewire_store::{Chunk, Scan, Store, StoreOptions, StoreReader, TopicId, TopicMeta};

use crate::common::{MS, NOON, error_message, rows, sample};

const IDL: &str = r#"
    enum Mode { STOP, GO };
    @final struct Fleet { @key long id; long x; Mode mode; sequence<long> codes; string note; };
    @final struct Quotes { @key string symbol; @key int8 side; long x; @key boolean open; };
    @final struct Modes { @key Mode mode; @key uint64 id; long x; };
"#;
const TOPICS: [&str; 3] = ["Fleet", "Quotes", "Modes"];
const SAMPLES: i64 = 3_000;

/// Blocks of this size grow until they are flushed, and have pages of about 30 samples.
const SMALL_BLOCKS: usize = 512;
const LARGE_BLOCKS: usize = 1 << 20;

/// The first block of a file starts behind its header.
const FILE_HEADER_BYTES: usize = 16;

/// Instance 40 ends early, 41 starts late and 42 has one sample. The others take irregular turns.
fn instance_of(number: i64) -> i64 {
    match number {
        1_500 => 42,
        ..400 if number % 50 == 0 => 40,
        2_700.. if number % 50 == 0 => 41,
        _ => (number * number / 7 + number) % 40,
    }
}

fn is_dispose(number: i64) -> bool {
    number % 1_400 == 1_399
}

fn sample_values(topic: &str, number: i64) -> serde_json::Value {
    let id = instance_of(number);

    // The values are scattered up to 1,000, with a single outlier.
    let x = if number == 777 { 100_000 } else { number * 37 % 1_001 };
    match topic {
        "Fleet" => json!({
            "id": id - 5,
            "x": x,
            "mode": number % 2,
            "note": format!("n{}", x % 9),
            "codes": vec![number; number as usize % 3],
        }),
        "Quotes" => json!({
            "symbol": format!("s{}", id / 4),
            "side": id % 2 - 1,
            "x": x,
            "open": id % 4 < 2,
        }),
        _ => json!({ "mode": id % 2, "id": id / 2, "x": x }),
    }
}

fn samples(types: &TypeRegistry, topic: &str) -> Vec<Sample> {
    let ty = types.get(topic).unwrap();
    let keys = KeyReader::new(&ty).unwrap();
    let mut samples = Vec::new();

    for number in 0..SAMPLES {
        let id = instance_of(number);
        let json = sample_values(topic, number);
        let payload = encode(&ty, &Value::from_json(&ty, &json).unwrap(), Encoding::XCDR1).unwrap();
        // The clock of one instance is behind, so that blocks overlap. No two times are equal.
        let lag = if id == 7 { 900 * MS + 1 } else { 0 };
        let point = if number % 5 == 4 { "west" } else { "east" };
        let mut sample = sample(point, NOON + number * MS - lag, payload);
        sample.info.sequence = number as u64;
        sample.info.key = keys.key_hash(&sample.payload).unwrap();
        if is_dispose(number) {
            sample.info.state = InstanceState::Disposed;
        }
        samples.push(sample);
    }

    samples
}

fn open_with_block_size(dir: &Path, block_bytes: usize) -> Store {
    Store::open(dir, StoreOptions { block_bytes, ..Default::default() }).unwrap()
}

fn register(store: &Store, types: &TypeRegistry, name: &str) -> TopicId {
    let descriptor = Some((*types.get(name).unwrap()).clone());
    let meta = TopicMeta { keyed: true, descriptor, ..TopicMeta::raw(name.to_lowercase(), name) };
    store.register_topic(&meta).unwrap()
}

fn record(topics: &[&str], block_bytes: usize) -> tempfile::TempDir {
    let mut types = TypeRegistry::new();
    types.add_str("instances.idl", IDL).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let store = open_with_block_size(dir.path(), block_bytes);
    let recorded: Vec<_> =
        topics.iter().map(|name| (register(&store, &types, name), samples(&types, name))).collect();

    // Three files are too few to be compacted.
    for third in 0..3 {
        for (topic, samples) in &recorded {
            for sample in samples.chunks(samples.len() / 3).nth(third).unwrap() {
                store.append(*topic, sample).unwrap();
            }
        }
        store.seal().unwrap();
    }
    store.close().unwrap();
    dir
}

fn chunks(dir: &Path, topic: &str) -> Vec<Chunk> {
    let reader = StoreReader::open(dir).unwrap();
    reader.scan(&Scan::topic(topic)).unwrap().map(Result::unwrap).collect()
}

/// Statements on a topic with these key columns, for each filter.
fn statements(topic: &str, keys: &str, filters: &[&str]) -> Vec<String> {
    let mut statements = Vec::new();
    for filter in filters {
        let from = format!("FROM {topic} WHERE {filter}");
        let by_key = format!("{from} GROUP BY {keys} ORDER BY {keys}");
        statements.extend([
            format!("SELECT time, point, {keys}, x {from} ORDER BY time"),
            format!("SELECT {keys}, last(x), first(x), last(time) {by_key}"),
            format!("SELECT {keys}, count(*), sum(x), min(time) {by_key}"),
        ]);
    }

    statements
}

/// Statements on each topic, with conditions on its keys, on values and on the time.
fn filtered_statements() -> Vec<String> {
    let window = "time > '2026-01-31T12:00:00.3Z' AND time < '2026-01-31T12:00:02.01Z'";
    let fleet_filters = [
        "true",
        "id = 2",
        "id IN (-5, 35, 36, 37, 99)",
        "id % 9 = 0 OR id IS NULL",
        "id > 3",
        "x > 5000",
        window,
        &format!("id = 35 AND point = 'east' AND {window}"),
    ];
    let quote_filters =
        ["true", "symbol = 's1'", "symbol LIKE 's1%' AND side = -1 AND open", "side < 0"];

    [
        statements("fleet", "id", &fleet_filters),
        statements("quotes", "symbol, side, open", &quote_filters),
        statements("quotes", "symbol", &["true"]),
        statements("modes", "mode, id", &["true", "id = 3"]),
    ]
    .concat()
}

const OTHER_STATEMENTS: &[&str] = &[
    // Hidden columns, lists and counts of single instances.
    "SELECT *, _sequence_number, _reception_time, _writer FROM fleet WHERE id = 1 ORDER BY time",
    "SELECT id, codes[1], note, _sequence_number FROM fleet WHERE id IN (1, 30) ORDER BY time",
    "SELECT id, count(*) FROM fleet GROUP BY id ORDER BY id",
    // The first or last rows of each instance.
    "SELECT id, point, last(mode), last(note) FROM fleet GROUP BY id, point ORDER BY id, point",
    "SELECT id, last(nullif(x % 2, 0) * x), last(x) FROM fleet GROUP BY id ORDER BY id",
    "SELECT id, arg_max(x, time), max(time) FROM fleet GROUP BY id ORDER BY id",
    "SELECT DISTINCT ON (id) id, x, note FROM fleet ORDER BY id, time DESC",
    "SELECT id, x FROM (SELECT *, row_number() OVER (PARTITION BY id ORDER BY time DESC) AS n \
     FROM fleet) WHERE n = 1 ORDER BY id",
    "SELECT id, date_bin(INTERVAL '1 second', time) AS t, last(x), sum(codes[1]) \
     FROM fleet GROUP BY id, t ORDER BY id, t",
    "SELECT id, x FROM (SELECT *, row_number() OVER (PARTITION BY id ORDER BY time) AS n \
     FROM fleet WHERE id > 30) WHERE n <= 9 ORDER BY id, n",
    "SELECT id, x FROM (SELECT *, row_number() OVER (PARTITION BY id ORDER BY time DESC) AS n \
     FROM fleet WHERE x < 50) WHERE n = 1 ORDER BY id",
    "SELECT id, last(x) FILTER (WHERE x < 50) FROM fleet GROUP BY id ORDER BY id",
    // Results that span instances.
    "SELECT DISTINCT symbol FROM quotes ORDER BY symbol",
    "SELECT last(x), first(x), count(DISTINCT id) FROM fleet",
    "SELECT point, last(x) FROM fleet WHERE id < 0 GROUP BY point ORDER BY point",
    "SELECT count(*) FROM quotes WHERE symbol = 's2'",
    "SELECT count(*), sum(x), min(side), max(side) FROM quotes",
    // The top rows by time, by value and by key.
    "SELECT time, x FROM fleet ORDER BY time DESC LIMIT 7",
    "SELECT time, x FROM fleet ORDER BY time LIMIT 7",
    "SELECT time, x, mode FROM fleet ORDER BY x DESC, time LIMIT 7",
    "SELECT time, id FROM fleet ORDER BY id, time LIMIT 90",
];

#[test]
fn results_are_those_of_ordinary_blocks() {
    let by_instance = record(&TOPICS, SMALL_BLOCKS);
    let ordinary = record(&TOPICS, LARGE_BLOCKS);

    for topic in TOPICS.map(str::to_lowercase) {
        let chunks_by_instance =
            chunks(by_instance.path(), &topic).into_iter().filter(Chunk::is_by_instance);
        // Each of the three files has one for each of the two points.
        assert_eq!(chunks_by_instance.count(), 6, "{topic}");
        assert!(!chunks(ordinary.path(), &topic).iter().any(Chunk::is_by_instance));
    }

    let tested = Engine::open(by_instance.path()).unwrap();
    let reference = Engine::open(ordinary.path()).unwrap().by_samples();

    let filtered = filtered_statements();
    for sql in filtered.iter().map(String::as_str).chain(OTHER_STATEMENTS.iter().copied()) {
        let expected = rows(&reference, sql);
        assert_ne!(expected, json!([]), "{sql}");
        assert_eq!(rows(&tested, sql), expected, "{sql}");
    }

    let influxql = "SELECT last(x), count(x) FROM quotes GROUP BY *";
    let csv = |engine: &Engine| engine.influxql_past_damage(influxql).unwrap().to_csv();
    assert_eq!(csv(&tested), csv(&reference));
}

/// Flips a bit at the end of the first block of `fleet`, in the page of its highest key, 35.
fn damage_page_of_highest_key(dir: &Path) {
    let first_block = chunks(dir, "fleet").remove(0);
    assert_eq!(first_block.header().alive, first_block.header().count);

    let files = std::fs::read_dir(dir.join("parts")).unwrap();
    let file = files.map(|file| file.unwrap().path()).min().unwrap();
    let mut bytes = std::fs::read(&file).unwrap();
    bytes[FILE_HEADER_BYTES + first_block.header().data_len as usize - 1] ^= 1;
    std::fs::write(&file, bytes).unwrap();
}

#[test]
fn the_pages_of_other_instances_are_not_read() {
    let dir = record(&["Fleet"], SMALL_BLOCKS);
    let statements = [
        "SELECT count(*), sum(x) FROM fleet WHERE id = -5",
        "SELECT id, last(x) FROM fleet WHERE id < 35 GROUP BY id ORDER BY id",
        "SELECT id, count(*) FROM fleet GROUP BY id ORDER BY id",
        "SELECT id, arg_max(x, time), max(time) FROM fleet WHERE id < 35 GROUP BY id ORDER BY id",
        "SELECT DISTINCT ON (id) id, x FROM fleet WHERE id < 35 ORDER BY id, time DESC",
        "SELECT id, x FROM (SELECT *, row_number() OVER (PARTITION BY id \
         ORDER BY time DESC) AS n FROM fleet WHERE id < 35) WHERE n = 1 ORDER BY id",
    ];
    let intact = statements.map(|sql| rows(&Engine::open(dir.path()).unwrap(), sql));

    damage_page_of_highest_key(dir.path());

    let engine = Engine::open(dir.path()).unwrap();

    assert_eq!(statements.map(|sql| rows(&engine, sql)), intact);

    for sql in
        ["SELECT sum(x) FROM fleet WHERE id = 35", "SELECT id, sum(x) FROM fleet GROUP BY id"]
    {
        let error = error_message(&engine, sql);
        assert!(error.contains("checksum"), "{sql}: {error}");
    }
}

#[test]
fn statistics_do_not_hide_a_negative_int8() {
    let dir = record(&["Quotes"], LARGE_BLOCKS);
    let engine = Engine::open(dir.path()).unwrap();

    let is_row = |number: &i64| !is_dispose(*number);
    let negative =
        (0..SAMPLES).filter(is_row).filter(|number| instance_of(*number) % 2 == 0).count() as i64;
    assert_eq!(rows(&engine, "SELECT count(*) FROM quotes WHERE side < 0"), json!([[negative]]));

    let totals = rows(&engine, "SELECT min(side), max(side), sum(side) FROM quotes");
    assert_eq!(totals, json!([[-1, 0, -negative]]));
}

#[test]
fn rows_of_equal_time_are_all_at_the_end_of_their_instance() {
    let mut types = TypeRegistry::new();
    types.add_str("instances.idl", IDL).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let store = open_with_block_size(dir.path(), SMALL_BLOCKS);
    let topic = register(&store, &types, "Fleet");

    // Runs of 700 samples share a time, and the files end within such runs.
    for (number, mut sample) in (0..).zip(samples(&types, "Fleet")) {
        sample.info.source_time = NOON + number / 700 * MS;
        store.append(topic, &sample).unwrap();
        if number % 1_450 == 1_449 {
            store.seal().unwrap();
        }
    }
    store.close().unwrap();
    assert!(chunks(dir.path(), "fleet").iter().any(Chunk::is_by_instance));

    let tested = Engine::open(dir.path()).unwrap();
    let reference = Engine::open(dir.path()).unwrap().by_samples();
    for order in ["time", "time DESC"] {
        let sql = format!(
            "SELECT id, x FROM (SELECT *, rank() OVER (PARTITION BY id ORDER BY {order}) AS n \
             FROM fleet) WHERE n = 1 ORDER BY id, x"
        );
        assert_eq!(rows(&tested, &sql), rows(&reference, &sql), "{sql}");
    }
}
