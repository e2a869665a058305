//! Fixtures that the tests of the bus share: participants on a domain of their own, topics and QoS.
//!
//! Raw samples in these tests are lists of `u32` "words" behind an XCDR1 header.

pub mod writing;

use std::time::Duration;

use tidewire_bus::{
    Event, Guid, Participant, RawReader, RawTopic, RawWriter, Reader, Sample, StatusMask,
    Transports, testing,
};
use tidewire_qos::Qos;
pub use tidewire_skip::{ChildProgram, KillOnDrop, until};
use tidewire_types::sensor::Temperature;

/// Long enough for a loaded machine; nothing waits it out unless it fails.
pub const TIMEOUT: Duration = Duration::from_secs(30);

pub const HOUR_NS: i64 = 3_600_000_000_000;

pub const DDS: Transports = Transports { dds: true, shm: false };
pub const SHM: Transports = Transports { dds: false, shm: true };
pub const BOTH: Transports = Transports { dds: true, shm: true };

/// Two participants of one domain, `plant/a` and `plant/b`.
pub fn participant_pair(transports: Transports) -> (Participant, Participant) {
    let domain = testing::free_domain();
    (join(domain, "plant/a", transports), join(domain, "plant/b", transports))
}

/// Two participants of one domain that talk over Cyclone DDS alone.
#[cfg(feature = "cyclone")]
pub fn cyclone_pair() -> (Participant, Participant) {
    use tidewire_bus::Backend;

    let domain = testing::free_domain();
    let builder = || Participant::builder().domain(domain).transports(DDS).dds(Backend::Cyclone);
    (builder().build().unwrap(), builder().build().unwrap())
}

pub fn join(domain: u16, name: &str, transports: Transports) -> Participant {
    Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
}

/// Asserts that `reader` has taken all that `writer` has sent: a sample written now is its next
/// one.
#[track_caller]
pub fn assert_nothing_more(reader: &RawReader, writer: &RawWriter) {
    let marker = payload(&[u32::MAX, u32::MAX]);
    writer.write(&marker, tidewire_bus::now_ns(), None).unwrap();
    let next = reader.recv_timeout(TIMEOUT).unwrap().expect("the marker");
    assert_eq!(next.payload, marker, "a sample too many on {}", reader.topic());
}

/// Waits until a sample has reached `reader`, without taking it.
#[track_caller]
pub fn wait_for_data(reader: &Reader<Temperature>) {
    until("a sample", || reader.status_changes().contains(StatusMask::DATA_AVAILABLE));
}

/// What DDS discovery reports to a participant, which is often later than shared memory does.
/// Statuses and listings are up to date when an event is reported.
pub struct DdsEvents(Option<crossbeam_channel::Receiver<Event>>);

impl DdsEvents {
    /// Collects the events from now on.
    pub fn of(participant: &Participant, transports: Transports) -> Self {
        Self(transports.dds.then(|| participant.events()))
    }

    /// Skips events up to the wanted one. Without DDS it returns at once.
    #[track_caller]
    pub fn wait_for(&self, what: &str, is_wanted: impl Fn(Event) -> bool) {
        if let Some(events) = &self.0 {
            until(what, || events.try_iter().any(&is_wanted));
        }
    }

    #[track_caller]
    pub fn wait_for_match(&self, peer: Guid) {
        self.wait_for(
            "the match over DDS",
            |event| matches!(event, Event::Matched { remote, .. } if remote == peer),
        );
    }

    #[track_caller]
    pub fn wait_for_end(&self, peer: Guid) {
        self.wait_for(
            "the end over DDS",
            |event| matches!(event, Event::EndpointLost(guid) if guid == peer),
        );
    }
}

/// Gives an unwanted sample or match time to show, before a test asserts that there is none. A slow
/// machine can then hide a defect, but not fail the test. Nothing that must happen may rely on it.
///
/// Prefer a later sample, as in [`assert_nothing_more`]. Each caller says why that proves nothing.
pub fn settle() {
    std::thread::sleep(Duration::from_millis(300));
}

pub fn raw_topic(name: &str, keyed: bool) -> RawTopic {
    RawTopic::new(name, "test::Raw", keyed)
}

pub fn keyed_topic(name: &str) -> RawTopic {
    raw_topic(name, true)
}

pub fn unkeyed_topic(name: &str) -> RawTopic {
    raw_topic(name, false)
}

/// A reader of `to`, and a writer of `from` that has matched it, both with the QoS of
/// [`lossless_qos`].
pub fn connect(from: &Participant, to: &Participant, topic: &RawTopic) -> (RawReader, RawWriter) {
    let reader = to.raw_reader(topic, &lossless_qos()).unwrap();
    let writer = from.raw_writer(topic, &lossless_qos()).unwrap();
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

/// Reads a word of a sample that was made by [`payload`].
pub fn word_at(sample: &Sample, index: usize) -> u32 {
    let offset = 4 + 4 * index;
    u32::from_le_bytes(sample.payload[offset..offset + 4].try_into().unwrap())
}

pub fn first_word(sample: &Sample) -> u32 {
    word_at(sample, 0)
}

/// Waits for the next sample and returns its first word.
#[track_caller]
pub fn recv_first_word(reader: &RawReader) -> u32 {
    first_word(&reader.recv_timeout(TIMEOUT).unwrap().expect("a sample"))
}

/// Writes a [`payload`] without a key hash, and panics if that fails.
pub trait WriteWords {
    fn write_words_at(&self, words: &[u32], source_time: i64);

    /// Writes with a source time of zero.
    #[track_caller]
    fn write_words(&self, words: &[u32]) {
        self.write_words_at(words, 0);
    }
}

impl WriteWords for RawWriter {
    #[track_caller]
    fn write_words_at(&self, words: &[u32], source_time: i64) {
        let bytes = payload(words);
        self.write(&bytes, source_time, None).unwrap();
    }
}

/// Takes the samples that have arrived so far and returns their values.
pub fn drain_celsius(reader: &Reader<Temperature>) -> Vec<f64> {
    std::iter::from_fn(|| reader.take().unwrap()).map(|sample| sample.data.celsius).collect()
}

/// Takes values until the newest one is `last`.
#[track_caller]
pub fn take_celsius_up_to(reader: &Reader<Temperature>, last: f64) -> Vec<f64> {
    let mut received = Vec::new();
    until("the last sample", || {
        received.extend(drain_celsius(reader));
        received.last() == Some(&last)
    });
    received
}

/// RELIABLE, KEEP_ALL, without a limit that a slow test could run into.
pub fn lossless_qos() -> Qos {
    let mut qos = Qos::reliable();
    qos.reliability = tidewire_qos::policy::Reliability::Reliable {
        max_blocking_time: tidewire_qos::Duration::from_secs(10),
    };
    qos.resource_limits.max_samples = None;
    qos
}
