//! The folders and the recording that targets work on.

use std::ops::RangeInclusive;
use std::sync::Arc;

use tempfile::TempDir;
use tidewire_idl::{Encoding, Sample, SampleInfo, TypeSupport};
use tidewire_points::{Format, Heads, Reader, Target};
use tidewire_query::Engine;
use tidewire_store::{Batch, Store, StoreOptions, TopicMeta};
use tidewire_types::sensor::Temperature;

/// The topic `plant/temperature` has a sample at each whole second of this range of ns.
pub const SAMPLE_TIMES: RangeInclusive<i64> = 1_000_000_000..=5_000_000_000;

/// These rows have every type of field, missing values, and extreme ones.
const ROWS: &str = "\
pump,site=oslo flow=1.5,turns=3i,total=7u,running=t,note=\"21.5\" 1000000000
pump,site=oslo flow=1e308,turns=-9223372036854775807i,note=\"\" 2000000000
pump,site=rome flow=-4,total=18446744073709551615u,running=f 2000000000
tank,site=oslo level=2.5 1500000000
";

/// A recording with the tables `pump` and `tank`, and one topic. No target changes it.
pub struct Recording {
    // These two are leaked, because the destructor of a thread-local is no place to end threads.
    pub store: &'static Arc<Store>,
    pub engine: &'static Engine,
    _folder: TempDir,
}

thread_local! {
    /// Unlike a static, this is dropped in the end, which removes the folder.
    pub static RECORDING: Recording = Recording::create();
}

impl Recording {
    fn create() -> Self {
        let folder = temporary_folder();
        let store = Store::open(folder.path(), StoreOptions::default()).expect("it is new");
        store.write(with_rows(store.batch())).expect("the rows are valid");

        let topic = store.register_topic(&topic()).expect("the topic is new");
        for time in SAMPLE_TIMES.step_by(1_000_000_000) {
            store.append(topic, &sample_at(time)).expect("the folder can be written");
        }
        store.sync().expect("the folder can be written");

        let engine = Engine::open(folder.path()).expect("it was just written");
        Self {
            store: Box::leak(Box::new(Arc::new(store))),
            engine: Box::leak(Box::new(engine)),
            _folder: folder,
        }
    }
}

/// Creates a folder, if possible in memory, where a sync costs nothing.
pub fn temporary_folder() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).expect("a folder")
}

/// Adds the rows of the recording to a batch.
pub fn with_rows(batch: Batch) -> Batch {
    let heads = Heads::default();
    let mut reader = Reader::new(&Format::Lines, &heads, batch, Target::default());
    reader.read(ROWS.as_bytes(), true);
    let (batch, report) = reader.end();
    assert_eq!(report.refused, 0, "{report}");
    batch
}

pub fn topic() -> TopicMeta {
    TopicMeta {
        name: "plant/temperature".into(),
        type_name: Temperature::TYPE_NAME.into(),
        keyed: Temperature::KEYED,
        descriptor: Some((*Temperature::descriptor()).clone()),
        qos: serde_json::Value::Null,
    }
}

/// Returns the topic's sample for a time. Each second has another value.
pub fn sample_at(time: i64) -> Sample {
    let second = time / 1_000_000_000;
    let data = Temperature { point: "oven".into(), celsius: 20.0 * second as f64 };
    let mut payload = Vec::new();
    data.encode(Encoding::default(), &mut payload);

    let info = SampleInfo {
        source_time: time,
        reception_time: time,
        writer: Default::default(),
        sequence: second as u64,
        key: data.key_hash(),
        state: Default::default(),
        point: "oven".into(),
    };
    Sample { info, payload: payload.into() }
}
