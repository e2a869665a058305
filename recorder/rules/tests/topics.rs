//! Rules that look at samples of topics, in front of a store.

use crate::support;
use std::sync::Arc;

use crate::support::engine;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use tidewire_idl::{Codec, Encoding, KeyHash, Sample, SampleInfo, TypeHandle, TypeRegistry};
use tidewire_rules::{QUARANTINE, RuleEngine};
use tidewire_store::{Store, StoreReader, TopicMeta};

const TYPE: &str = "
struct Point { double x; double y; };
struct Pump { @key string name; double level; Point accel; sequence<long> codes; };
";

/// A store with a topic, and samples for it in JSON.
struct Site {
    dir: tempfile::TempDir,
    store: Store,
    engine: Arc<RuleEngine>,
    ty: TypeHandle,
    codec: Codec,
    time: i64,
}

impl Site {
    fn new(rules: &str) -> Self {
        let (dir, engine) = (tempfile::tempdir().unwrap(), engine(rules, ".".as_ref()));
        let store = Store::open(dir.path(), Default::default()).unwrap();
        store.set_write_hook(engine.clone());
        let mut types = TypeRegistry::new();
        types.add_str("pump.idl", TYPE).unwrap();
        let ty = types.get("Pump").unwrap();
        let codec = Codec::new(&ty).unwrap();
        Self { dir, store, engine, ty, codec, time: 0 }
    }

    /// Sends a sample, a second after the last one.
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
}

fn pump(name: &str, level: f64, x: f64) -> String {
    format!(r#"{{"name": "{name}", "level": {level}, "accel": {{"x": {x}}}, "codes": [1, 2]}}"#)
}

#[test]
fn a_sample_is_recorded_unchanged_or_quarantined() {
    let mut site = Site::new(
        "
rules:
- {topic: pump, field: 'accel.*', range: {max: 5}}
- {topic: pump, field: level, rate: {max: 10, per: 1s}, else: flag}
- topic: pump
  script: |
    let before = memo.level;
    memo.level = level;
    if level == before { drop(); }
    if codes[1] != 2 || accel.y > 0 || point != \"site\" { fail(`${name} of ${table}`); }
",
    );
    for (name, level, x) in [("a", 1.0, 1.0), ("bb", 90.0, 1.0), ("a", 1.0, 1.0), ("a", 50.0, 1.0)]
    {
        site.send("pump", &pump(name, level, x));
    }
    let bad = site.send("pump", &pump("a", 52.0, 9.0));
    site.send("pump", &pump("a", 53.0, 0.0).replace("[1, 2]", "[1, 3]"));
    site.send("other", &pump("a", 7.0, 99.0));
    assert_eq!(site.levels("pump"), [1.0, 90.0, 50.0]);
    assert_eq!(site.levels("other"), [7.0]);
    let quarantine = |field| {
        let mut all = support::values(&site.store, QUARANTINE, field);
        all.sort();
        all
    };
    let reasons =
        ["a of pump", "accel.x is 9, above 5", "level went from 1 to 50 in 3s, more than 10 in 1s"];
    assert_eq!(quarantine("reason"), reasons);
    let row = r#"{"name":"a","level":52.0,"accel":{"x":9.0,"y":0.0},"codes":[1,2]}"#;
    assert!(quarantine("row").contains(&row.to_owned()), "{:?}", quarantine("row"));
    // Nothing is lost of the two that are not recorded.
    let payloads = quarantine("payload");
    assert!(payloads.len() == 2 && payloads.contains(&STANDARD.encode(&bad)), "{payloads:?}");
    let counts: Vec<_> = site.engine.counts().iter().map(|it| (it.changed, it.failed)).collect();
    assert_eq!(counts, [(0, 1), (0, 1), (1, 1), (0, 0)]);
}
