//! What the tests of replays share.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawReader, RawTopic, Transports, testing};
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_qos::{History, Qos};
use tidewire_store::{Store, TopicMeta};

pub const TIMEOUT: Duration = Duration::from_secs(20);

/// The time of all recordings' beginning.
pub const START: i64 = 1_700_000_000_000_000_000;
pub const MS: i64 = 1_000_000;

/// Ends a replay when it is dropped: also when a test fails.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Two programs on one host, in a domain of their own.
pub fn pair() -> (Participant, Participant) {
    let domain = testing::free_domain();
    let make = |name: &str| {
        let transports = Transports { dds: false, shm: true };
        Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
    };
    (make("player"), make("listener"))
}

pub fn listen(bus: &Participant, topic: &str) -> RawReader {
    let qos = Qos { history: History::KeepAll, ..Qos::reliable() };
    bus.raw_reader(&RawTopic::new(topic, "Number", false), &qos).unwrap()
}

/// Sample `i` of a topic without a key, counted from 0.
pub fn sample(point: &str, i: u64, source_time: i64, payload: Vec<u8>) -> Sample {
    let info = SampleInfo {
        source_time,
        reception_time: 0,
        writer: Guid::default(),
        sequence: i + 1,
        key: KeyHash::default(),
        state: InstanceState::Alive,
        point: point.into(),
    };
    Sample { info, payload: payload.into() }
}

/// A topic with its samples: ms from the beginning, writer, number.
pub fn record(dir: &Path, topic: &str, qos: &Qos, samples: impl Iterator<Item = (i64, u8, u8)>) {
    let store = Store::open(dir, Default::default()).unwrap();
    let qos = serde_json::to_value(qos).unwrap();
    let meta = TopicMeta { qos, ..TopicMeta::raw(topic, "Number") };
    let id = store.register_topic(&meta).unwrap();
    for (ms, writer, number) in samples {
        let mut sample = sample("test", number.into(), START + ms * MS, vec![0, 1, 0, 0, number]);
        sample.info.writer = Guid([writer; 16]);
        store.append(id, &sample).unwrap();
    }
    store.close().unwrap();
}

/// The numbers of the next samples.
pub fn numbers(reader: &RawReader, count: usize) -> Vec<u8> {
    let deadline = Instant::now() + TIMEOUT;
    let mut numbers = Vec::new();
    while numbers.len() < count && Instant::now() < deadline {
        let sample = reader.recv_timeout(Duration::from_millis(100)).unwrap();
        numbers.extend(sample.map(|sample| sample.payload[4]));
    }
    numbers
}
