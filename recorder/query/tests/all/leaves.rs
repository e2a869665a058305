//! Results are equal, whether blocks are read as columns or sample by sample.

use std::path::Path;

use crate::common::{MS, NOON, open, sample};
use serde_json::{Value as Json, json};
use tidewire_idl::cdr::KeyReader;
use tidewire_idl::{Encoding, InstanceState, TypeHandle, TypeRegistry, Value, encode};
use tidewire_query::{Engine, QueryError, Table};
use tidewire_store::{Store, TopicId, TopicMeta};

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

fn types(idl: &str) -> TypeRegistry {
    let mut types = TypeRegistry::new();
    types.add_str("leaves.idl", idl).unwrap();
    types
}

fn register(store: &Store, name: &str, ty: &TypeHandle) -> TopicId {
    let descriptor = Some((**ty).clone());
    let meta = TopicMeta { keyed: true, descriptor, ..TopicMeta::raw(name, &ty.name) };
    store.register_topic(&meta).unwrap()
}

/// Puts samples in, each in another encoding than the one before.
struct Writer<'s> {
    store: &'s Store,
    topic: TopicId,
    ty: TypeHandle,
    sent: usize,
}

impl<'s> Writer<'s> {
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

    fn put(&mut self, point: &str, time: i64, value: &Json) {
        let payload = self.payload(value);
        self.put_bytes(point, time, payload, InstanceState::Alive);
    }

    fn put_bytes(&mut self, point: &str, time: i64, payload: Vec<u8>, state: InstanceState) {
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

fn plain(point: &str, i: i64) -> Json {
    let x = (i as f32 * 0.37).sin() * 9.81;
    json!({
        "point": point, "x": x, "load": 1.0 / (i + 1) as f64, "small": i % 256 - 128, "raw": i % 256,
        "lane": -i, "count": i * 100_000, "total": u64::MAX - i as u64, "on": i % 3 == 0,
        "axis": { "x": -x, "bend": -(i % 100) }, "pair": [i, 0.1], "mode": i % 2,
        "codes": [i], "note": format!("no. {}", i % 40), "last": i % 7,
    })
}

/// When sample `i` was taken: now and then late, and sometimes at the instant of another one.
fn time(i: i64) -> i64 {
    let late = if i % 97 == 0 { 40 } else { 0 };
    NOON + (i - late - i64::from(i % 11 == 0)) * MS
}

fn machines(store: &Store) {
    let types = types(IDL);
    let ty = |name: &str| types.get(name).unwrap();
    for (name, odd) in [("regular", false), ("odd", true)] {
        let mut writer = Writer::new(store, name, ty("Plain"));
        for i in 0..700 {
            for point in ["east", "west"] {
                let at = if odd { time(i) } else { NOON + i * MS };
                writer.put(point, at, &plain(point, i));
                let mut payload = writer.payload(&plain(point, i));
                match i {
                    _ if !odd => continue,
                    200 | 450 => {
                        payload.truncate(25);
                        writer.put_bytes(point, at, payload, InstanceState::Disposed);
                    }
                    // No sample of this type.
                    300 => {
                        writer.put_bytes(point, at + 1, vec![0, 1, 0, 0, 9], InstanceState::Alive)
                    }
                    // Claims padding that is not there.
                    350 => {
                        payload[3] = 3;
                        writer.put_bytes(point, at + 1, payload, InstanceState::Alive);
                    }
                    // `on` is neither false nor true; the text is not terminated.
                    400 | 500 => {
                        let wanted = if i == 400 { [1, 0] } else { [b't', 0] };
                        let from = payload.len().saturating_sub(if i == 400 { 60 } else { 12 });
                        let at_byte = payload[from..].windows(2).position(|pair| pair == wanted);
                        let at_byte = from + at_byte.unwrap_or(1);
                        payload[at_byte] = 7;
                        payload[at_byte + 1] = 7;
                        writer.put_bytes(point, at + 1, payload, InstanceState::Alive);
                    }
                    _ => {}
                }
            }
            if i % 300 == 250 {
                store.seal().unwrap();
            }
        }
    }
}

fn quotes(store: &Store) {
    let types = types(IDL);
    let mut keyed = Writer::new(store, "keyed", types.get("Keyed").unwrap());
    let mut symbols = Writer::new(store, "quotes", types.get("Symbol").unwrap());
    for i in 0..1500i64 {
        let symbol = ["AAPL", "MSFT", "ÄÖ", "", "N,V=D A"][(i * i % 5) as usize];
        let point = if i % 4 == 0 { "paris" } else { "london" };
        // All symbols at one instant, as a feed has them.
        let at = if i > 1000 { time(i) } else { NOON + i / 5 * MS };
        let bid = 100.0 + (i as f64 * 0.1).cos();
        let (side, open) = (i % 3 - 1, i % 2 == 0);
        let value = json!({ "point": point, "symbol": symbol, "side": side, "bid": bid,
                            "size": 0.1, "open": open });
        keyed.put(point, at, &value);
        let value = json!({ "point": point, "symbol": symbol, "bid": bid, "tail": i % 256 });
        symbols.put(point, at, &value);
        if i == 617 {
            let payload = symbols.payload(&value);
            symbols.put_bytes(point, at, payload, InstanceState::Unregistered);
        }
        if i == 1250 {
            store.seal().unwrap();
        }
    }
}

/// A type whose members change their types, one after the other.
fn flow(store: &Store) {
    let all = [
        "long long x; float load; boolean on; double gone; unsigned long long total; string note",
        "double x; float load; long on; unsigned long long total; string note",
        "float x; double load; long on; long long total; long note",
        "unsigned long long x; double load; boolean on; long total; string note",
    ];
    for (members, at) in all.iter().zip(0..) {
        let idl = format!("@final struct Flow {{ @key string<63> point; {members}; }};");
        let mut writer = Writer::new(store, "flow", types(&idl).get("Flow").unwrap());
        for i in 0..150 {
            let on = if at % 3 == 0 { json!(i % 2 == 0) } else { json!(i) };
            let note = if at == 2 { json!(i) } else { json!("open") };
            let mut value = json!({ "point": "east", "x": i, "load": 0.25, "on": on, "total": i, "note": note });
            if at == 0 {
                value["gone"] = json!(1.5);
            }
            writer.put("east", NOON + (at * 125 + i) * MS, &value);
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

fn compare(dir: &Path) {
    let by_leaves = Engine::open(dir).unwrap();
    let by_samples = Engine::open(dir).unwrap().by_samples();
    let mut succeeded = 0;
    let mut same = |language: &str, text: &str| {
        let query = |engine: &Engine| match language {
            // Whether damage behind the limit was met before the result was complete is left to chance.
            "sql" if text.contains(" LIMIT ") => {
                let result = engine.sql_past_damage(text);
                result.map_or_else(|error| error.to_string(), |table| table.to_csv())
            }
            "sql" => outcome(engine.sql_past_damage(text)),
            _ => outcome(engine.influxql_past_damage(text)),
        };
        let (found, wanted) = (query(&by_leaves), query(&by_samples));
        assert!(found == wanted, "{text}\n{}", first_difference(&found, &wanted));
        succeeded += usize::from(wanted.lines().count() > 4);
    };
    let ranges = [
        "",
        "WHERE time >= '2026-01-31T12:00:00.123Z' AND time < '2026-01-31T12:00:00.517Z'",
        "WHERE time > '2026-01-31T12:00:00.25Z' AND point = 'east'",
    ];
    let keyed = [
        "",
        "WHERE symbol = 'MSFT'",
        "WHERE point = 'london' AND time < '2026-01-31T12:00:00.15Z'",
        "WHERE symbol != 'MSFT' AND time > '2026-01-31T12:00:00.055Z'",
    ];
    let plain = "x,load,small,raw,lane,count,total,\"axis.x\",\"axis.bend\",\"pair[1]\",last";
    let topics = [
        ("regular", plain, "\"on\", mode, codes, note", &ranges[..]),
        ("odd", plain, "note, codes, mode, \"on\"", &ranges),
        ("flow", "x,load,\"on\",total,note,gone", "on_boolean, note_string", &ranges),
        ("quotes", "bid,tail", "bid", &keyed),
        ("keyed", "bid,size", "size", &keyed),
    ];
    for (topic, numbers, others, conditions) in topics {
        let every = |functions: &[&str]| {
            let calls = numbers.split(',').flat_map(|field| {
                functions.iter().map(move |function| format!("{function}({field})"))
            });
            calls.collect::<Vec<_>>().join(", ")
        };
        for condition in conditions {
            let from = format!("FROM {topic} {condition}");
            same("influxql", &format!("SELECT {numbers}, {others} {from}"));
            same("influxql", &format!("SELECT {others} {from} ORDER BY time DESC LIMIT 9"));
            same("influxql", &format!("SELECT {numbers} {from} GROUP BY * LIMIT 3"));
            same("influxql", &format!("SHOW SERIES {from}"));
            for functions in [&["min", "max", "count"][..], &["sum", "mean", "stddev"]] {
                for group in ["", "GROUP BY *", "GROUP BY time(54ms), * fill(none)"] {
                    same("influxql", &format!("SELECT {} {from} {group}", every(functions)));
                }
            }
            for (function, field) in ["first", "last", "max"].iter().zip(numbers.split(',').cycle())
            {
                same("influxql", &format!("SELECT {function}({field}) {from} GROUP BY *"));
            }
            same(
                "sql",
                &format!("SELECT time, point, {numbers} {from} ORDER BY time, point, {numbers}"),
            );
            same("sql", &format!("SELECT time, {others} {from} ORDER BY time, {others}"));
            let windows = "date_bin(interval '54 milliseconds', time)";
            let least = every(&["min", "max", "count"]);
            same(
                "sql",
                &format!("SELECT point, {windows}, {least} {from} GROUP BY 1, 2 ORDER BY 1, 2"),
            );
            same("sql", &format!("SELECT count(*), min(time), max(time) {from}"));
        }
        // One point is read in order, so that even sums of floating point numbers are the same.
        for point in ["east", "london"] {
            let from = format!("FROM {topic} WHERE point = '{point}'");
            same("sql", &format!("SELECT {} {from}", every(&["sum", "avg"])));
            same("sql", &format!("SELECT time, {numbers} {from} LIMIT 333"));
        }
    }
    assert!(succeeded > 150, "only {succeeded} queries succeeded");
}

fn first_difference(found: &str, wanted: &str) -> String {
    let mut lines = found.lines().zip(wanted.lines()).filter(|(a, b)| a != b);
    lines.next().map_or("one is longer".into(), |(a, b)| format!("{a:.300}\nfor\n{b:.300}"))
}

#[test]
fn leaves_and_samples_give_the_same_results() {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    machines(&store);
    quotes(&store);
    flow(&store);
    store.sync().unwrap();
    store.abandon();
    compare(dir.path());
    damage(dir.path());
    compare(dir.path());
}
