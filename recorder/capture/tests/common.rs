//! Participants, recorders and waits that the tests of recorders share.

use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, Transports};
use tidewire_capture::{CaptureOptions, CaptureStats, Recorder};
use tidewire_qos::{Qos, Reliability};
use tidewire_store::Store;

pub const TIMEOUT: Duration = Duration::from_secs(30);
pub const DDS_AND_SHM: Transports = Transports { dds: true, shm: true };
pub const DDS: Transports = Transports { dds: true, shm: false };
pub const SHM: Transports = Transports { dds: false, shm: true };

pub fn participant(domain: u16, name: &str, transports: Transports) -> Participant {
    Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
}

/// Starts a recorder that knows the built-in types.
pub fn start_recorder(bus: &Participant, dir: &Path, options: CaptureOptions) -> Recorder {
    let store = Store::open(dir, Default::default()).unwrap();
    Recorder::start(bus, store, options, tidewire_types::registry()).unwrap()
}

/// Waits until the recorder's counters satisfy a condition; fails the test if they never do.
pub fn until_stats(recorder: &Recorder, what: &str, done: impl Fn(&CaptureStats) -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !done(&recorder.stats()) {
        assert!(Instant::now() < deadline, "{what}: {:#?}", recorder.stats());
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// The samples that the recorder has received on all topics, whether or not it has stored them.
pub fn total_received(stats: &CaptureStats) -> u64 {
    stats.topics.iter().map(|topic| topic.received).sum()
}

/// A reliable QoS whose writers wait long enough for a recorder on a slow machine.
pub fn blocking_qos() -> Qos {
    let max_blocking_time = tidewire_qos::Duration::from_secs(20);
    Qos { reliability: Reliability::Reliable { max_blocking_time }, ..Qos::reliable() }
}
