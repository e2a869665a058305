//! Fixtures and helpers that the tests share. Most recordings hold samples of `plant::Pump`, whose
//! values follow from their number (see [`pump_values`]).

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::{Value as Json, json};
use tidewire_idl::{
    Encoding, InstanceState, Sample, SampleInfo, TypeHandle, TypeRegistry, Value, encode,
};
use tidewire_query::{Engine, Table};
use tidewire_store::{Store, StoreOptions, TopicId, TopicMeta};

/// 2026-01-31T12:00:00Z.
pub const NOON: i64 = 1_769_860_800_000_000_000;

/// A millisecond in nanoseconds, the unit of all timestamps.
pub const MS: i64 = 1_000_000;
pub const SECOND: i64 = 1_000_000_000;

const IDL: &str = r#"
module plant {
  enum State { IDLE, RUNNING };
  struct Axes { @unit("m/s^2") float x; float y; };
  struct Pump {
    @key string<63> point;
    State state;
    Axes accel;
    double position[3];
    long motorCurrent;
    unsigned long long total;
    boolean on;
    sequence<long> codes;
    string note;
  };
};
"#;

/// Parses `idl` and returns the type of that name.
pub fn parse_type(idl: &str, name: &str) -> TypeHandle {
    let mut types = TypeRegistry::new();
    types.add_str("test.idl", idl).unwrap();
    types.get(name).unwrap()
}

pub fn pump_type() -> TypeHandle {
    parse_type(IDL, "plant::Pump")
}

/// The values of sample `i` of `point`.
pub fn pump_values(point: &str, i: i64) -> Json {
    json!({
        "point": point,
        "state": if i % 3 == 0 { "IDLE" } else { "RUNNING" },
        "accel": { "x": i as f32 * 0.5, "y": -1.25 },
        "position": [i, i * 2, i * 3],
        "motorCurrent": i - 50,
        "total": u64::MAX - i as u64,
        "on": i % 2 == 0,
        "codes": [i, i + 1],
        "note": format!("no. {i}, \"quoted\""),
    })
}

pub fn pump_payload(values: &Json) -> Vec<u8> {
    let ty = pump_type();
    encode(&ty, &Value::from_json(&ty, values).unwrap(), Encoding::default()).unwrap()
}

/// A sample that is alive, has the sequence number 1 and arrives a microsecond after `time`.
pub fn sample(point: &str, time: i64, payload: Vec<u8>) -> Sample {
    Sample {
        info: SampleInfo {
            source_time: time,
            reception_time: time + 1_000,
            writer: Default::default(),
            sequence: 1,
            key: Default::default(),
            state: InstanceState::Alive,
            point: Arc::from(point),
        },
        payload: payload.into(),
    }
}

pub fn open_store(dir: &Path) -> Store {
    // Small blocks, so that even short recordings have several.
    Store::open(dir, StoreOptions { block_bytes: 2_000, ..StoreOptions::default() }).unwrap()
}

/// Registers a keyed topic of the type `plant::Pump`.
pub fn register_pumps(store: &Store, name: &str) -> TopicId {
    store
        .register_topic(&TopicMeta {
            name: name.into(),
            type_name: "plant::Pump".into(),
            keyed: true,
            descriptor: Some((*pump_type()).clone()),
            qos: Json::Null,
        })
        .unwrap()
}

/// Sample `i` of each point comes at noon plus `i` ms.
pub fn record_pumps(store: &Store, topic: TopicId, points: &[&str], range: std::ops::Range<i64>) {
    for i in range {
        for point in points {
            let sample = sample(point, NOON + i * MS, pump_payload(&pump_values(point, i)));
            store.append(topic, &sample).unwrap();
        }
    }
}

pub fn empty_recording() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    Store::open(dir.path(), StoreOptions::default()).unwrap().close().unwrap();
    dir
}

/// `plant/pumps` with 100 samples of pump1 and pump2: the first 80 sealed, the rest in the journal.
pub fn pumps() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = register_pumps(&store, "plant/pumps");
    record_pumps(&store, topic, &["pump1", "pump2"], 0..80);
    store.seal().unwrap();
    record_pumps(&store, topic, &["pump1", "pump2"], 80..100);
    store.sync().unwrap();
    store.abandon();
    dir
}

/// `pumps` with 50 samples of `east` and `west` at noon and as many an hour later; the file with
/// the later ones is cut in half.
pub fn truncated_pumps() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = register_pumps(&store, "pumps");
    record_pumps(&store, topic, &["east", "west"], 0..50);
    store.seal().unwrap();
    record_pumps(&store, topic, &["east", "west"], 3_600_000..3_600_050);
    store.close().unwrap();

    let files = std::fs::read_dir(dir.path().join("parts")).unwrap();
    let last = files.map(|file| file.unwrap().path()).max().unwrap();
    cut_in_half(&last);
    dir
}

pub fn cut_in_half(file: &Path) {
    let whole = std::fs::read(file).unwrap();
    std::fs::write(file, &whole[..whole.len() / 2]).unwrap();
}

/// What one query has found of the samples of `pump1`.
pub struct SeenSamples {
    pub count: u64,
    pub last_position: u64,
}

/// Repeats `query` while 2,000 samples are written to `pumps` at each of two points. Sample `i` has
/// the position `i`, so the count and the last position show whether a query has missed one.
pub fn query_while_writing(query: impl Fn(&Engine) -> SeenSamples) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    let topic = register_pumps(&store, "pumps");
    record_pumps(&store, topic, &["pump1", "pump2"], 0..1);
    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();

    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| {
            for i in 1..2_000 {
                record_pumps(&store, topic, &["pump1", "pump2"], i..i + 1);
                if i % 400 == 0 {
                    store.seal().unwrap();
                }
            }
            store.sync().unwrap();
            done.store(true, Ordering::Release);
        });

        let mut previous_count = 0;
        loop {
            // The flag is read first, so that the last query starts after the last write.
            let finished = done.load(Ordering::Acquire);
            let SeenSamples { count, last_position } = query(&engine);
            assert_eq!(last_position + 1, count, "one is missing");
            assert!(count >= previous_count);
            previous_count = count;
            if finished {
                assert_eq!(count, 2_000);
                return;
            }
        }
    });
}

/// Records samples of a type on a topic, each at its time.
pub fn publish(
    store: &Store,
    topic: &str,
    ty: &TypeHandle,
    samples: impl IntoIterator<Item = (i64, Json)>,
) {
    publish_from(store, "robot", topic, ty, samples);
}

/// Works like [`publish`], for a writer with this collection point.
pub fn publish_from(
    store: &Store,
    point: &str,
    topic: &str,
    ty: &TypeHandle,
    samples: impl IntoIterator<Item = (i64, Json)>,
) {
    let meta = TopicMeta { descriptor: Some((**ty).clone()), ..TopicMeta::raw(topic, &ty.name) };
    let topic = store.register_topic(&meta).unwrap();

    for (time, json) in samples {
        let payload = encode(ty, &Value::from_json(ty, &json).unwrap(), Encoding::XCDR1).unwrap();
        store.append(topic, &sample(point, time, payload)).unwrap();
    }
}

/// Runs a statement that must succeed.
pub fn run_sql(engine: &Engine, sql: &str) -> Table {
    engine.sql_blocking(sql).unwrap_or_else(|error| panic!("{sql}\n{error}"))
}

/// Runs a statement that must fail, and returns the message.
#[track_caller]
pub fn error_message(engine: &Engine, sql: &str) -> String {
    match engine.sql_blocking(sql) {
        Ok(table) => panic!("{sql} gave\n{table}"),
        Err(error) => error.to_string(),
    }
}

/// Runs a statement, and returns its rows as a JSON array of arrays.
pub fn rows(engine: &Engine, sql: &str) -> Json {
    run_sql(engine, sql).rows().collect()
}

/// A reproducible generator (SplitMix64). The field starts as the seed.
pub struct Random(pub u64);

impl Random {
    pub fn from_env() -> Self {
        Self(std::env::var("TIDEWIRE_SQL_SEED").map_or(1, |seed| seed.parse().unwrap()))
    }

    pub fn below(&mut self, end: i64) -> i64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ self.0 >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed ^ mixed >> 31) % end as u64) as i64
    }

    /// Both bounds are included.
    pub fn between(&mut self, low: i64, high: i64) -> i64 {
        low + self.below(high - low + 1)
    }

    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as i64) as usize]
    }
}
