//! Tests rules for topics, which can pass, flag, drop or quarantine a sample, but never change it.

use std::sync::Arc;

use crate::support::{engine, values};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tidewire_idl::{Codec, Encoding, KeyHash, Sample, SampleInfo, TypeHandle, TypeRegistry};
use tidewire_rules::{QUARANTINE, RuleEngine};
use tidewire_store::{Store, StoreReader, TopicMeta};

const TYPE: &str = "
struct Point { double x; double y; };
struct Pump { @key string name; double level; Point accel; sequence<long> codes; };
";

/// A store with rules, which takes samples of the type `Pump` as JSON.
struct Site {
    dir: tempfile::TempDir,
    store: Store,
    engine: Arc<RuleEngine>,
    ty: TypeHandle,
    codec: Codec,
    /// The time of the last sample.
    time: i64,
}

impl Site {
    fn new(rules: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let engine = engine(rules, ".".as_ref());
        let store = Store::open(dir.path(), Default::default()).unwrap();
        store.set_write_hook(engine.clone());

        let mut types = TypeRegistry::new();
        types.add_str("pump.idl", TYPE).unwrap();
        let ty = types.get("Pump").unwrap();
        let codec = Codec::new(&ty).unwrap();
        Self { dir, store, engine, ty, codec, time: 0 }
    }

    /// Sends a sample a second after the last one, and returns its payload.
    fn send(&mut self, topic: &str, json: &str) -> Vec<u8> {
        let descriptor = Some((*self.ty).clone());
        let meta = TopicMeta { keyed: true, descriptor, ..TopicMeta::raw(topic, "Pump") };
        let id = self.store.register_topic(&meta).unwrap();
        let value = self.codec.value_from_json(&serde_json::from_str(json).unwrap()).unwrap();
        let payload = self.codec.encode(&value, Encoding::default()).unwrap();

        self.time += 1_000_000_000;
        let name = value.get("name").and_then(|name| name.as_str()).unwrap_or_default();
        let info = SampleInfo {
            source_time: self.time,
            reception_time: self.time,
            writer: Default::default(),
            sequence: self.time as u64,
            // The names of the pumps differ in length, which is enough for a key.
            key: KeyHash([name.len() as u8; 16]),
            state: Default::default(),
            point: "site".into(),
        };
        self.store.append(id, &Sample { info, payload: payload.clone().into() }).unwrap();
        payload
    }

    /// The levels that were recorded of a topic.
    fn levels(&self, topic: &str) -> Vec<f64> {
        self.store.sync().unwrap();
        let reader = StoreReader::open(self.dir.path()).unwrap();
        let level = |sample: Result<(usize, Sample), _>| {
            let value = self.codec.decode(&sample.unwrap().1.payload).unwrap();
            value.get("level").and_then(|level| level.as_f64()).unwrap()
        };
        reader.merged(&[topic], None, None).unwrap().map(level).collect()
    }

    /// The sorted values of one field of the quarantine table.
    fn quarantined(&self, field: &str) -> Vec<String> {
        let mut values = values(&self.store, QUARANTINE, field);
        values.sort();
        values
    }
}

#[derive(Clone, Copy)]
struct Pump {
    name: &'static str,
    level: f64,
    accel_x: f64,
    codes: [i32; 2],
}

impl Pump {
    fn json(self) -> String {
        let Self { name, level, accel_x: x, codes } = self;
        format!(
            r#"{{"name": "{name}", "level": {level}, "accel": {{"x": {x}}}, "codes": {codes:?}}}"#
        )
    }
}

const RULES: &str = "
rules:
- {topic: pump, field: 'accel.*', range: {max: 5}}
- {topic: pump, field: level, rate: {max: 10, per: 1s}, else: flag}
- topic: pump
  script: |
    let before = memo.level;
    memo.level = level;
    if level == before { drop(); }
    if codes[1] != 2 || accel.y > 0 || point != \"site\" { fail(`${name} of ${table}`); }
";

#[test]
fn a_sample_is_recorded_unchanged_or_quarantined() {
    let mut site = Site::new(RULES);
    let normal = Pump { name: "a", level: 1.0, accel_x: 1.0, codes: [1, 2] };

    // Each instance has its own rate, so both of these pass.
    site.send("pump", &normal.json());
    site.send("pump", &Pump { name: "bb", level: 90.0, ..normal }.json());
    // The script drops an unchanged level.
    site.send("pump", &normal.json());
    // A jump is flagged, but recorded.
    site.send("pump", &Pump { level: 50.0, ..normal }.json());
    // The range and the script each quarantine a sample.
    let out_of_range = site.send("pump", &Pump { level: 52.0, accel_x: 9.0, ..normal }.json());
    site.send("pump", &Pump { level: 53.0, accel_x: 0.0, codes: [1, 3], ..normal }.json());
    // No rule applies to another topic.
    site.send("other", &Pump { level: 7.0, accel_x: 99.0, ..normal }.json());

    assert_eq!(site.levels("pump"), [1.0, 90.0, 50.0]);
    assert_eq!(site.levels("other"), [7.0]);
    let reasons =
        ["a of pump", "accel.x is 9, above 5", "level went from 1 to 50 in 3s, more than 10 in 1s"];
    assert_eq!(site.quarantined("reason"), reasons);
    let row = r#"{"name":"a","level":52.0,"accel":{"x":9.0,"y":0.0},"codes":[1,2]}"#;
    assert!(site.quarantined("row").contains(&row.to_owned()), "{:?}", site.quarantined("row"));

    // Quarantine has the whole payloads of the two samples that failed and were not recorded.
    let payloads = site.quarantined("payload");
    assert!(
        payloads.len() == 2 && payloads.contains(&STANDARD.encode(&out_of_range)),
        "{payloads:?}"
    );

    // The counters are those of the three rules and of the implicit check of types.
    let counts: Vec<_> =
        site.engine.counts().iter().map(|count| (count.changed, count.failed)).collect();
    assert_eq!(counts, [(0, 1), (0, 1), (1, 1), (0, 0)]);
}
