//! Participants, recorders and waits that the tests share.

use std::path::Path;
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, Transports};
use tidewire_capture::{CaptureOptions, CaptureStats, Recorder};
use tidewire_qos::{Qos, Reliability};
use tidewire_store::Store;

pub const TIMEOUT: Duration = Duration::from_secs(30);
pub const BOTH: Transports = Transports { dds: true, shm: true };

pub fn participant(domain: u16, name: &str, transports: Transports) -> Participant {
    Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
}

/// A recorder that knows the shipped types.
pub fn recorder(bus: &Participant, dir: &Path, options: CaptureOptions) -> Recorder {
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

/// RELIABLE, on a machine that may be slow.
pub fn blocking_qos() -> Qos {
    let max_blocking_time = tidewire_qos::Duration::from_secs(20);
    Qos { reliability: Reliability::Reliable { max_blocking_time }, ..Qos::reliable() }
}
