//! Results are equal, whether blocks are read as columns or sample by sample.
//!
//! A leaf is a primitive member of a type, which a block can store as a column. The usual engine
//! reads these columns, and one made with `by_samples` decodes each sample. Both query a recording
//! with mixed encodings, late and malformed samples and a changing type, and again after its files
//! are damaged.

use std::path::Path;

use serde_json::{Value as Json, json};
use tidewire_idl::cdr::KeyReader;
use tidewire_idl::{Encoding, InstanceState, TypeHandle, TypeRegistry, Value, encode};
use tidewire_query::{Engine, QueryError, Table};
use tidewire_store::{Store, TopicId, TopicMeta};

use crate::common::{MS, NOON, open_store, sample};

const IDL: &str = r#"
    enum Mode { STOP, GO };
    @final struct Axis { float x; int8 bend; };
    @final struct Plain {
        @key string<63> point; float x; double load; int8 small; octet raw; short lane; long count;
        unsigned long long total; boolean on; Axis axis; float pair[2]; Mode mode;
        sequence<long, 4> codes; string<20> note; uint16 last;
    };
    @final struct Keyed {
        @key string<63> point; @key string<15> symbol; @key int8 side; double bid; float size;
        @key boolean open;
    };
    @final struct Symbol { @key string<63> point; @key string symbol; double bid; octet tail; };
"#;

fn parse_types(idl: &str) -> TypeRegistry {
    let mut types = TypeRegistry::new();
    types.add_str("leaves.idl", idl).unwrap();
    types
}

fn register(store: &Store, name: &str, ty: &TypeHandle) -> TopicId {
    let descriptor = Some((**ty).clone());
    let meta = TopicMeta { keyed: true, descriptor, ..TopicMeta::raw(name, &ty.name) };
    store.register_topic(&meta).unwrap()
}

/// Appends samples in changing encodings. Every seventh has no key hash.
struct TopicWriter<'s> {
    store: &'s Store,
    topic: TopicId,
    ty: TypeHandle,
    sent: usize,
}

impl<'s> TopicWriter<'s> {
    fn new(store: &'s Store, name: &str, ty: TypeHandle) -> Self {
        Self { store, topic: register(store, name, &ty), ty, sent: 0 }
    }

    fn payload(&mut self, value: &Json) -> Vec<u8> {
        let encodings = [Encoding::XCDR1, Encoding::XCDR2, Encoding::XCDR1.big_endian()];
        // Blocks with one encoding alone, and others with all of them.
        let encoding = encodings[if self.sent % 300 < 200 { 0 } else { self.sent % 3 }];
        self.sent += 1;
        encode(&self.ty, &Value::from_json(&self.ty, value).unwrap(), encoding).unwrap()
    }

    fn append(&mut self, point: &str, time: i64, value: &Json) {
        let payload = self.payload(value);
        self.append_payload(point, time, payload, InstanceState::Alive);
    }

    fn append_payload(&mut self, point: &str, time: i64, payload: Vec<u8>, state: InstanceState) {
        let mut sample = sample(point, time, payload);
        sample.info.state = state;
        if let Ok(key) = KeyReader::new(&self.ty).unwrap().key_hash(&sample.payload)
            && !self.sent.is_multiple_of(7)
        {
            sample.info.key = key;
        }
        self.store.append(self.topic, &sample).unwrap();
    }
}

fn plain_values(point: &str, i: i64) -> Json {
    let x = (i as f32 * 0.37).sin() * 9.81;
    json!({
        "point": point,
        "x": x,
        "load": 1.0 / (i + 1) as f64,
        "small": i % 256 - 128,
        "raw": i % 256,
        "lane": -i,
        "count": i * 100_000,
        "total": u64::MAX - i as u64,
        "on": i % 3 == 0,
        "axis": { "x": -x, "bend": -(i % 100) },
        "pair": [i, 0.1],
        "mode": i % 2,
        "codes": [i],
        "note": format!("no. {}", i % 40),
        "last": i % 7,
    })
}

/// When sample `i` was taken: now and then late, and sometimes at the instant of another one.
fn irregular_time(i: i64) -> i64 {
    let late = if i % 97 == 0 { 40 } else { 0 };
    NOON + (i - late - i64::from(i % 11 == 0)) * MS
}

/// Records the topic `regular`, and the topic `odd` with late and malformed samples.
fn record_machines(store: &Store) {
    let types = parse_types(IDL);
    let ty = |name: &str| types.get(name).unwrap();

    for (name, is_odd) in [("regular", false), ("odd", true)] {
        let mut writer = TopicWriter::new(store, name, ty("Plain"));
        for i in 0..700 {
            for point in ["east", "west"] {
                let time = if is_odd { irregular_time(i) } else { NOON + i * MS };
                writer.append(point, time, &plain_values(point, i));
                // This also advances the writer's encodings, for both topics alike.
                let payload = writer.payload(&plain_values(point, i));
                if is_odd {
                    append_oddity(&mut writer, i, point, time, payload);
                }
            }
            if i % 300 == 250 {
                store.seal().unwrap();
            }
        }
    }
}

/// Follows a few of the samples with a dispose, or with a malformed copy of their payload.
fn append_oddity(
    writer: &mut TopicWriter<'_>,
    i: i64,
    point: &str,
    time: i64,
    mut payload: Vec<u8>,
) {
    match i {
        200 | 450 => {
            payload.truncate(25);
            writer.append_payload(point, time, payload, InstanceState::Disposed);
            return;
        }
        // This is no sample of the type.
        300 => payload = vec![0, 1, 0, 0, 9],
        // The header claims padding that is not there.
        350 => payload[3] = 3,
        // `on` is neither false nor true.
        400 => spoil_pair(&mut payload, [1, 0], 60),
        // The text is not terminated.
        500 => spoil_pair(&mut payload, [b't', 0], 12),
        _ => return,
    }

    writer.append_payload(point, time + 1, payload, InstanceState::Alive);
}

/// Overwrites `pair` within the last `tail_len` bytes, or two other bytes if it is not there.
fn spoil_pair(payload: &mut [u8], pair: [u8; 2], tail_len: usize) {
    let tail = payload.len().saturating_sub(tail_len);
    let offset = payload[tail..].windows(2).position(|bytes| bytes == pair).unwrap_or(1);
    payload[tail + offset..][..2].fill(7);
}

/// Records the topics `keyed` and `quotes`, which have several instances at each point.
fn record_quotes(store: &Store) {
    let types = parse_types(IDL);
    let mut keyed = TopicWriter::new(store, "keyed", types.get("Keyed").unwrap());
    let mut symbols = TopicWriter::new(store, "quotes", types.get("Symbol").unwrap());

    for i in 0..1500i64 {
        let symbol = ["AAPL", "MSFT", "ÄÖ", "", "N,V=D A"][(i * i % 5) as usize];
        let point = if i % 4 == 0 { "paris" } else { "london" };
        // All symbols at one instant, as a feed has them.
        let time = if i > 1000 { irregular_time(i) } else { NOON + i / 5 * MS };
        let bid = 100.0 + (i as f64 * 0.1).cos();
        let side = i % 3 - 1;
        let open = i % 2 == 0;
        let value = json!({ "point": point, "symbol": symbol, "side": side, "bid": bid,
                            "size": 0.1, "open": open });
        keyed.append(point, time, &value);
        let value = json!({ "point": point, "symbol": symbol, "bid": bid, "tail": i % 256 });
        symbols.append(point, time, &value);
        if i == 617 {
            let payload = symbols.payload(&value);
            symbols.append_payload(point, time, payload, InstanceState::Unregistered);
        }
        if i == 1250 {
            store.seal().unwrap();
        }
    }
}

/// Records the topic `flow`, whose members change their types from one version to the next.
fn record_flow(store: &Store) {
    let versions = [
        "long long x; float load; boolean on; double gone; unsigned long long total; string note",
        "double x; float load; long on; unsigned long long total; string note",
        "float x; double load; long on; long long total; long note",
        "unsigned long long x; double load; boolean on; long total; string note",
    ];

    for (members, version) in versions.iter().zip(0..) {
        let idl = format!("@final struct Flow {{ @key string<63> point; {members}; }};");
        let mut writer = TopicWriter::new(store, "flow", parse_types(&idl).get("Flow").unwrap());
        for i in 0..150 {
            let on = if version % 3 == 0 { json!(i % 2 == 0) } else { json!(i) };
            let note = if version == 2 { json!(i) } else { json!("open") };
            let mut value = json!({
                "point": "east", "x": i, "load": 0.25, "on": on, "total": i, "note": note,
            });
            if version == 0 {
                value["gone"] = json!(1.5);
            }
            writer.append("east", NOON + (version * 125 + i) * MS, &value);
        }
        store.seal().unwrap();
    }
}

/// Flips a bit in some blocks of each file.
fn damage(dir: &Path) {
    for file in std::fs::read_dir(dir.join("parts")).unwrap() {
        let file = file.unwrap().path();
        let mut bytes = std::fs::read(&file).unwrap();
        let end = bytes.len();
        for part in 1..5 {
            bytes[end / 7 * part] ^= 1;
        }
        std::fs::write(&file, bytes).unwrap();
    }
}

/// All that a client gets.
fn outcome(result: Result<Table, QueryError>) -> String {
    match result {
        Ok(table) => {
            let csv = table.to_csv();
            format!("{csv}{:?}\n{:?}\n{:?}", table.to_json(), table.notes(), table.damaged())
        }
        Err(error) => error.to_string(),
    }
}

/// A topic, and what the statements ask of it.
struct QueriedTopic {
    name: &'static str,
    /// The columns that can be aggregated, with commas between them.
    numbers: &'static str,
    others: &'static str,
    conditions: &'static [&'static str],
}

impl QueriedTopic {
    /// Calls each function on each numeric column.
    fn calls(&self, functions: &[&str]) -> String {
        let calls = self
            .numbers
            .split(',')
            .flat_map(|field| functions.iter().map(move |function| format!("{function}({field})")));
        calls.collect::<Vec<_>>().join(", ")
    }
}

const TIME_CONDITIONS: &[&str] = &[
    "",
    "WHERE time >= '2026-01-31T12:00:00.123Z' AND time < '2026-01-31T12:00:00.517Z'",
    "WHERE time > '2026-01-31T12:00:00.25Z' AND point = 'east'",
];
const KEY_CONDITIONS: &[&str] = &[
    "",
    "WHERE symbol = 'MSFT'",
    "WHERE point = 'london' AND time < '2026-01-31T12:00:00.15Z'",
    "WHERE symbol != 'MSFT' AND time > '2026-01-31T12:00:00.055Z'",
];
const PLAIN_NUMBERS: &str =
    "x,load,small,raw,lane,count,total,\"axis.x\",\"axis.bend\",\"pair[1]\",last";

const TOPICS: [QueriedTopic; 5] = [
    QueriedTopic {
        name: "regular",
        numbers: PLAIN_NUMBERS,
        others: "\"on\", mode, codes, note",
        conditions: TIME_CONDITIONS,
    },
    QueriedTopic {
        name: "odd",
        numbers: PLAIN_NUMBERS,
        others: "note, codes, mode, \"on\"",
        conditions: TIME_CONDITIONS,
    },
    QueriedTopic {
        name: "flow",
        numbers: "x,load,\"on\",total,note,gone",
        others: "on_boolean, note_string",
        conditions: TIME_CONDITIONS,
    },
    QueriedTopic { name: "quotes", numbers: "bid,tail", others: "bid", conditions: KEY_CONDITIONS },
    QueriedTopic { name: "keyed", numbers: "bid,size", others: "size", conditions: KEY_CONDITIONS },
];

/// Runs each statement on both engines, and asserts that the outcomes are equal.
struct Comparison {
    by_leaves: Engine,
    by_samples: Engine,
    /// Counts the outcomes with rows, since equal errors alone would prove little.
    succeeded: usize,
}

impl Comparison {
    fn assert_same(&mut self, text: &str, query: impl Fn(&Engine) -> String) {
        let found = query(&self.by_leaves);
        let expected = query(&self.by_samples);
        assert!(found == expected, "{text}\n{}", first_difference(&found, &expected));
        self.succeeded += usize::from(expected.lines().count() > 4);
    }

    fn influxql(&mut self, text: &str) {
        self.assert_same(text, |engine| outcome(engine.influxql_past_damage(text)));
    }

    fn sql(&mut self, text: &str) {
        self.assert_same(text, |engine| {
            let result = engine.sql_past_damage(text);
            if text.contains(" LIMIT ") {
                // It is left to chance whether damage behind the limit is met and reported.
                result.map_or_else(|error| error.to_string(), |table| table.to_csv())
            } else {
                outcome(result)
            }
        });
    }

    fn check_influxql(&mut self, topic: &QueriedTopic, from: &str) {
        let QueriedTopic { numbers, others, .. } = topic;
        self.influxql(&format!("SELECT {numbers}, {others} {from}"));
        self.influxql(&format!("SELECT {others} {from} ORDER BY time DESC LIMIT 9"));
        self.influxql(&format!("SELECT {numbers} {from} GROUP BY * LIMIT 3"));
        self.influxql(&format!("SHOW SERIES {from}"));

        for functions in [&["min", "max", "count"][..], &["sum", "mean", "stddev"]] {
            for group in ["", "GROUP BY *", "GROUP BY time(54ms), * fill(none)"] {
                self.influxql(&format!("SELECT {} {from} {group}", topic.calls(functions)));
            }
        }
        for (function, field) in ["first", "last", "max"].iter().zip(numbers.split(',').cycle()) {
            self.influxql(&format!("SELECT {function}({field}) {from} GROUP BY *"));
        }
    }

    fn check_sql(&mut self, topic: &QueriedTopic, from: &str) {
        let QueriedTopic { numbers, others, .. } = topic;
        self.sql(&format!("SELECT time, point, {numbers} {from} ORDER BY time, point, {numbers}"));
        self.sql(&format!("SELECT time, {others} {from} ORDER BY time, {others}"));

        let windows = "date_bin(interval '54 milliseconds', time)";
        let calls = topic.calls(&["min", "max", "count"]);
        self.sql(&format!("SELECT point, {windows}, {calls} {from} GROUP BY 1, 2 ORDER BY 1, 2"));
        self.sql(&format!("SELECT count(*), min(time), max(time) {from}"));
    }

    /// One point is read in order, so that even sums of floating point numbers are the same.
    fn check_single_points(&mut self, topic: &QueriedTopic) {
        let QueriedTopic { name, numbers, .. } = topic;
        for point in ["east", "london"] {
            let from = format!("FROM {name} WHERE point = '{point}'");
            self.sql(&format!("SELECT {} {from}", topic.calls(&["sum", "avg"])));
            self.sql(&format!("SELECT time, {numbers} {from} LIMIT 333"));
        }
    }
}

fn assert_engines_agree(dir: &Path) {
    let by_leaves = Engine::open(dir).unwrap();
    let by_samples = Engine::open(dir).unwrap().by_samples();
    let mut comparison = Comparison { by_leaves, by_samples, succeeded: 0 };

    for topic in &TOPICS {
        for condition in topic.conditions {
            let from = format!("FROM {} {condition}", topic.name);
            comparison.check_influxql(topic, &from);
            comparison.check_sql(topic, &from);
        }
        comparison.check_single_points(topic);
    }

    assert!(comparison.succeeded > 150, "only {} queries succeeded", comparison.succeeded);
}

fn first_difference(found: &str, expected: &str) -> String {
    let mut lines = found.lines().zip(expected.lines()).filter(|(a, b)| a != b);
    lines.next().map_or("one is longer".into(), |(a, b)| format!("{a:.300}\nfor\n{b:.300}"))
}

#[test]
fn leaves_and_samples_give_the_same_results() {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    record_machines(&store);
    record_quotes(&store);
    record_flow(&store);
    store.sync().unwrap();
    store.abandon();

    assert_engines_agree(dir.path());

    damage(dir.path());
    assert_engines_agree(dir.path());
}
