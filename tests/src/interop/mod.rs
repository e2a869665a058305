//! Interoperability scenarios between Tidewire and other vendors' DDS programs in C and C++, the
//! same for each [`Vendor`].
//!
//! The programs are in `tests/interop/native` and are built with the system compiler on first use.
//! A scenario is skipped if the system does not package the vendor's DDS.
//!
//! The running program is the *peer*, which takes commands as [`NativePeer`] describes. Both sides
//! compute sample number `i` of a type in the same way ([`Model`]), so each knows what to expect.

pub mod discovered;
mod evolve;
mod exchange;
mod late;
mod model;
mod peer;
mod ros;
pub mod tools;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawReader, RawTopic, RawWriter, Sample, Transports};
use tidewire_idl::{Encoding, Representation};
use tidewire_qos::{DataRepresentation, Qos};

pub use evolve::{they_read_another_version, we_read_another_version};
pub use exchange::{Load, both_ways, both_ways_with, check, check_incoming, check_outgoing, write};
pub use late::{
    disposes_go_both_ways, disposes_of_the_last_instance_go_both_ways, late_joiners_get_history,
};
pub use model::{Model, octets, pattern};
pub use peer::{NativePeer, Vendor, compile_c};
pub use ros::{a_ros_listener_receives_our_samples, a_ros_talker_is_understood};
pub use tools::{the_tools_list_and_echo_their_topics, unknown_types_are_recorded_and_replayed};

use crate::TIMEOUT;

/// Defines the tests that are the same for every vendor. `interop` and `Load` must be in scope.
#[macro_export]
macro_rules! common_interop_tests {
    ($vendor:expr) => {
        #[test]
        fn samples_around_the_size_of_a_datagram_go_both_ways() {
            interop::both_ways($vendor, "View", Load::large(20, 65_000));
        }

        #[test]
        fn late_joiners_get_history_of_a_topic_without_key() {
            interop::late_joiners_get_history($vendor, "Tick");
        }

        #[test]
        fn late_joiners_get_history_of_each_instance() {
            interop::late_joiners_get_history($vendor, "Valve");
        }

        #[test]
        fn unknown_types_are_recorded_and_replayed() {
            interop::unknown_types_are_recorded_and_replayed($vendor, "Valve");
            interop::unknown_types_are_recorded_and_replayed($vendor, "Tick");
        }

        #[test]
        fn a_ros_talker_is_understood() {
            interop::a_ros_talker_is_understood($vendor);
        }

        #[test]
        fn a_ros_listener_receives_our_samples() {
            interop::a_ros_listener_receives_our_samples($vendor);
        }
    };
}

/// A Tidewire participant and a vendor's program in a private domain.
pub struct Session {
    /// The domain.
    pub domain: u16,
    /// The Tidewire participant, on DDS alone.
    pub bus: Participant,
    /// The vendor's program.
    pub peer: NativePeer,
}

impl Session {
    /// `None` where the vendor's packages do not exist.
    pub fn with(vendor: Vendor) -> Option<Self> {
        let domain = free_domain();
        let peer = vendor.start(domain)?;
        Some(Self { domain, bus: participant(domain), peer })
    }

    /// Our reader of a type.
    ///
    /// # Panics
    /// The bus refuses.
    pub fn reader(&self, model: &Model, topic: &str, qos: &Qos) -> RawReader {
        reader(&self.bus, model, topic, qos)
    }

    /// Our writer of a type.
    ///
    /// # Panics
    /// The bus refuses.
    pub fn writer(&self, model: &Model, topic: &str, qos: &Qos) -> RawWriter {
        writer(&self.bus, model, topic, qos)
    }
}

/// A participant that speaks DDS alone.
///
/// # Panics
/// The domain cannot be joined.
pub fn participant(domain: u16) -> Participant {
    let builder = Participant::builder().domain(domain).name("interop");
    builder.transports(Transports { dds: true, shm: false }).build().expect("the domain is joined")
}

/// The same on Cyclone, finding the participants of both [hosts](crate::TwoHosts) without
/// multicast.
///
/// # Panics
/// The bus does not start.
pub fn participant_with_peers(domain: u16) -> Participant {
    let builder = Participant::builder().domain(domain).name("interop");
    let builder = builder.dds(tidewire_bus::Backend::Cyclone).peers(crate::HOSTS);
    builder.transports(Transports { dds: true, shm: false }).build().expect("the domain is joined")
}

/// A reader of `bus`.
///
/// # Panics
/// The bus refuses.
pub fn reader(bus: &Participant, model: &Model, topic: &str, qos: &Qos) -> RawReader {
    let topic = RawTopic::new(topic, &model.type_name, model.keyed);
    bus.raw_reader_of(&topic, &model.ty, qos).expect("a reader")
}

/// A writer of `bus`.
///
/// # Panics
/// The bus refuses.
pub fn writer(bus: &Participant, model: &Model, topic: &str, qos: &Qos) -> RawWriter {
    let topic = RawTopic::new(topic, &model.type_name, model.keyed);
    bus.raw_writer(&topic, qos).expect("a writer")
}

/// The next `count` samples.
///
/// # Panics
/// Fewer arrive.
pub fn take(reader: &RawReader, count: usize) -> Vec<Sample> {
    let mut samples = Vec::new();
    let mut last_arrival = Instant::now();
    while samples.len() < count {
        let sample = reader.recv_timeout(Duration::from_millis(100)).expect("samples are readable");
        if let Some(sample) = sample {
            samples.push(sample);
            last_arrival = Instant::now();
        }
        let received = samples.len();
        let lost = reader.lost();
        assert!(
            last_arrival.elapsed() < TIMEOUT,
            "only {received} of {count} samples came, {lost} lost"
        );
    }
    samples
}

/// Samples of each instance in their order, which is what DDS promises of order.
pub fn by_instance(
    model: &Model,
    samples: impl IntoIterator<Item = Value>,
) -> BTreeMap<String, Vec<Value>> {
    let mut instances = BTreeMap::<String, Vec<Value>>::new();
    for sample in samples {
        instances.entry(model.key(&sample)).or_default().push(sample);
    }
    instances
}

/// The peers' option for an encoding.
fn encoding_option(encoding: Encoding) -> &'static str {
    match encoding.representation {
        Representation::Xcdr1 => "xcdr1",
        Representation::Xcdr2 => "xcdr2",
    }
}

/// Sets the data representation in a QoS.
fn in_encoding(qos: Qos, encoding: Encoding) -> Qos {
    let representation = match encoding.representation {
        Representation::Xcdr1 => DataRepresentation::Xcdr1,
        Representation::Xcdr2 => DataRepresentation::Xcdr2,
    };
    Qos { data_representation: vec![representation], ..qos }
}

/// Asserts that both hold the same samples, and reports the first difference.
fn assert_same(got: &BTreeMap<String, Vec<Value>>, expected: &BTreeMap<String, Vec<Value>>) {
    let instances = |map: &BTreeMap<String, Vec<Value>>| map.keys().cloned().collect::<Vec<_>>();
    assert_eq!(instances(got), instances(expected), "instances differ");
    for (key, expected) in expected {
        let got = &got[key];
        let differs = got.iter().zip(expected).position(|(got, expected)| got != expected);
        if let Some(n) = differs {
            panic!("sample {n} of `{key}` is {} and not {}", got[n], expected[n]);
        }
        assert_eq!(got.len(), expected.len(), "samples of `{key}`");
    }
}
