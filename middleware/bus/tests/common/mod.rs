//! What the tests of the bus share.

pub mod writing;

use std::time::Duration;

use tidewire_bus::{Participant, RawReader, RawTopic, RawWriter, Sample, Transports, testing};
use tidewire_qos::Qos;
pub use tidewire_skip::{ChildProgram, KillOnDrop, until};

/// Long enough for a loaded machine; nothing waits it out unless it fails.
pub const TIMEOUT: Duration = Duration::from_secs(30);

pub const DDS: Transports = Transports { dds: true, shm: false };
pub const SHM: Transports = Transports { dds: false, shm: true };
pub const BOTH: Transports = Transports { dds: true, shm: true };

/// Two participants of one domain, `plant/a` and `plant/b`.
pub fn pair(transports: Transports) -> (Participant, Participant) {
    pair_of(transports, transports)
}

pub fn pair_of(a: Transports, b: Transports) -> (Participant, Participant) {
    let domain = testing::free_domain();
    (join(domain, "plant/a", a), join(domain, "plant/b", b))
}

pub fn join(domain: u16, name: &str, transports: Transports) -> Participant {
    Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
}

/// Asserts that `reader` has taken all that `writer` has sent: a sample written now is its next one.
#[track_caller]
pub fn assert_nothing_more(reader: &RawReader, writer: &RawWriter) {
    let marker = payload(&[u32::MAX, u32::MAX]);
    writer.write(&marker, tidewire_bus::now_ns(), None).unwrap();
    let next = reader.recv_timeout(TIMEOUT).unwrap().expect("the marker");
    assert_eq!(next.payload, marker, "a sample too many on {}", reader.topic());
}

/// Gives samples and discovery data in flight time to arrive.
///
/// Prefer a later sample, as in [`assert_nothing_more`]. This is for cases in which that proves
/// nothing: the unwanted sample would come by another route, the reader matches no writer, or it
/// must not take meanwhile.
pub fn settle() {
    std::thread::sleep(Duration::from_millis(300));
}

pub fn raw(name: &str, keyed: bool) -> RawTopic {
    RawTopic::new(name, "test::Raw", keyed)
}

/// A reader of `to`, and a writer of `from` that has matched it, both with the QoS of [`everything`].
pub fn connect(from: &Participant, to: &Participant, topic: &RawTopic) -> (RawReader, RawWriter) {
    let reader = to.raw_reader(topic, &everything()).unwrap();
    let writer = from.raw_writer(topic, &everything()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    (reader, writer)
}

/// An XCDR1 little-endian payload of four-byte words.
pub fn payload(words: &[u32]) -> Vec<u8> {
    let mut bytes = vec![0, 1, 0, 0];
    for word in words {
        bytes.extend_from_slice(&word.to_le_bytes());
    }
    bytes
}

pub fn word(sample: &Sample, index: usize) -> u32 {
    let at = 4 + 4 * index;
    u32::from_le_bytes(sample.payload[at..at + 4].try_into().unwrap())
}

/// RELIABLE, KEEP_ALL, without a limit that a slow test could run into.
pub fn everything() -> Qos {
    let mut qos = Qos::reliable();
    qos.reliability = tidewire_qos::policy::Reliability::Reliable {
        max_blocking_time: tidewire_qos::Duration::from_secs(10),
    };
    qos.resource_limits.max_samples = None;
    qos
}
