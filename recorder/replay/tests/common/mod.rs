//! Participants, recordings and readers for the tests of replays.
//!
//! Most topics have the made-up type `Number`: a CDR header and one byte that identifies the
//! sample.

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawReader, RawTopic, Transports, testing};
use tidewire_capture::Recorder;
use tidewire_idl::{Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_qos::{History, Qos};
use tidewire_replay::{ReplayError, ReplayOptions, Summary};
use tidewire_store::{Store, TopicMeta};

pub const TIMEOUT: Duration = Duration::from_secs(20);

/// Recordings begin at 2023-11-14T22:13:20Z.
pub const START: i64 = 1_700_000_000_000_000_000;
pub const MS: i64 = 1_000_000;

pub const SHM: Transports = Transports { dds: false, shm: true };

/// Ends a replay when it is dropped: also when a test fails.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

pub fn participant(domain: u16, name: &str, transports: Transports) -> Participant {
    Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
}

/// Two programs on one host, in a domain of their own.
pub fn player_and_listener() -> (Participant, Participant) {
    let domain = testing::free_domain();
    (participant(domain, "player", SHM), participant(domain, "listener", SHM))
}

/// The QoS of a reader that loses no sample.
pub fn keep_all() -> Qos {
    Qos { history: History::KeepAll, ..Qos::reliable() }
}

/// Creates a lossless reader for a `Number` topic without a key.
pub fn listen(bus: &Participant, topic: &str) -> RawReader {
    bus.raw_reader(&RawTopic::new(topic, "Number", false), &keep_all()).unwrap()
}

/// Runs a replay to its end, ignoring its progress reports.
pub fn play(bus: &Participant, options: &ReplayOptions) -> Result<Summary, ReplayError> {
    tidewire_replay::run(bus, options, &AtomicBool::new(false), &mut |_| ())
}

/// Waits until the recorder has `count` samples, and stops it.
pub fn stop_after_recording(recorder: Recorder, count: u64) {
    let deadline = Instant::now() + TIMEOUT;
    while recorder.stats().recorded() < count {
        assert!(Instant::now() < deadline, "{:#?}", recorder.stats());
        std::thread::sleep(Duration::from_millis(5));
    }
    recorder.stop(TIMEOUT).unwrap();
}

pub fn number_payload(number: u8) -> Vec<u8> {
    vec![0, 1, 0, 0, number]
}

/// Reads the byte after the CDR header.
pub fn number_in(payload: &[u8]) -> u8 {
    payload[4]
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

/// A sample for [`record`].
#[derive(Clone, Copy)]
pub struct Numbered {
    /// The source time, in milliseconds after [`START`].
    pub ms: i64,
    /// The byte that fills the writer's GUID.
    pub writer: u8,
    pub number: u8,
}

/// Adds a topic with its samples to the recording in `dir`.
pub fn record(dir: &Path, topic: &str, qos: &Qos, samples: impl IntoIterator<Item = Numbered>) {
    let store = Store::open(dir, Default::default()).unwrap();
    let qos = serde_json::to_value(qos).unwrap();
    let meta = TopicMeta { qos, ..TopicMeta::raw(topic, "Number") };
    let id = store.register_topic(&meta).unwrap();

    for Numbered { ms, writer, number } in samples {
        let mut sample = sample("test", number.into(), START + ms * MS, number_payload(number));
        sample.info.writer = Guid([writer; 16]);
        store.append(id, &sample).unwrap();
    }
    store.close().unwrap();
}

/// Returns the numbers of the next `count` samples, or fewer after the timeout.
pub fn receive_numbers(reader: &RawReader, count: usize) -> Vec<u8> {
    let deadline = Instant::now() + TIMEOUT;
    let mut numbers = Vec::new();
    while numbers.len() < count && Instant::now() < deadline {
        let sample = reader.recv_timeout(Duration::from_millis(100)).unwrap();
        numbers.extend(sample.map(|sample| number_in(&sample.payload)));
    }
    numbers
}
