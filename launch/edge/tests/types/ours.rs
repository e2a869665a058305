//! A type that Tidewire announces is read by a peer that does not know it, or has the same type.
//!
//! The peer is `tests/interop/peer.py`, on Cyclone DDS. The types are those of `machine.idl` beside
//! it.

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Backend, Participant, RawTopic, RawWriter, Transports};
use tidewire_idl::xtypes::{Relation, TypeObjects};
use tidewire_idl::{Encoding, Representation, TypeHandle};
use tidewire_qos::{DataRepresentation, Qos};
use tidewire_tests::interop::discovered::{COUNT, peer_type};
use tidewire_tests::{Child, Peer, TIMEOUT};

/// A writer of ours that announces its type, and the values peers would write.
struct AnnouncingWriter {
    _bus: Participant,
    writer: RawWriter,
    ty: TypeHandle,
    values: Vec<Value>,
    /// Whether the type is announced, under the hashes that the peers have for it.
    has_same_hashes: bool,
}

impl AnnouncingWriter {
    fn new(domain: u16, topic: &str, type_name: &str) -> Self {
        // A peer prints the hashes of the type, and then the values that it would publish.
        let count = COUNT.to_string();
        let peer =
            Child::spawn(Peer::python("peer.py").args(["values", "-", "-", type_name, &count]));
        let ty = peer_type(type_name);
        let objects = TypeObjects::of(&ty).ok();
        let theirs = peer.event("type", TIMEOUT);
        let has_same_hashes = objects.is_some_and(|objects| {
            let hash = |relation| objects.hash(relation).to_string();
            theirs["minimal"] == hash(Relation::Minimal)
                && theirs["complete"] == hash(Relation::Complete)
        });
        let values = (0..COUNT).map(|_| peer.event("value", TIMEOUT)["value"].take()).collect();

        let builder = Participant::builder().domain(domain).name("types").dds(Backend::Cyclone);
        let builder = builder.transports(Transports { dds: true, shm: false });
        let bus = builder.build().expect("the domain is joined");
        let topic = RawTopic::new(topic, &ty.name, true);
        let xcdr2 = vec![DataRepresentation::Xcdr2];
        let qos = Qos { data_representation: xcdr2, ..Qos::reliable() };
        let writer = bus.raw_writer_of(&topic, &ty, &qos).expect("a writer");
        Self { _bus: bus, writer, ty, values, has_same_hashes }
    }

    /// Writes all values, and asserts that `reader` gets them.
    fn assert_reaches(&self, reader: &Child) {
        self.writer.wait_for_readers(1, TIMEOUT).expect("the peer's reader is found");
        let encoding = Encoding { representation: Representation::Xcdr2, ..Encoding::default() };
        for (i, value) in self.values.iter().enumerate() {
            let value = tidewire_idl::Value::from_json(&self.ty, value).expect("it fits the type");
            let payload = tidewire_idl::encode(&self.ty, &value, encoding).expect("as above");
            self.writer.write(&payload, i as i64 + 1, None).expect("the write does not time out");
        }

        // Only the order within an instance is kept, so the samples are sorted by their source
        // times.
        let mut events: Vec<Value> =
            (0..COUNT).map(|_| reader.event("received", TIMEOUT)).collect();
        events.sort_by_key(|event| event["source"].as_i64());
        let received: Vec<Value> = events.iter_mut().map(|event| event["value"].take()).collect();
        assert_eq!(received, self.values);
    }
}

/// Asserts that a peer that knows nothing but the topic's name reads our type and its values.
fn check_read_without_idl(type_name: &str) {
    let domain = free_domain();
    let topic = "works/ours";
    let ours = AnnouncingWriter::new(domain, topic, type_name);
    assert!(ours.has_same_hashes, "its hashes differ");

    let reader = Peer::cyclone("read", domain, topic, "-", COUNT);
    assert_eq!(reader.event("type", TIMEOUT)["name"], format!("works::{type_name}"));
    ours.assert_reaches(&reader);
}

#[test]
fn a_peer_reads_our_appendable_type_without_its_idl() {
    check_read_without_idl("Machine");
}

#[test]
fn a_peer_reads_our_mutable_type_without_its_idl() {
    check_read_without_idl("Batch");
}

#[test]
fn a_peer_reads_our_final_type_without_its_idl() {
    check_read_without_idl("Drive");
}

#[test]
fn a_peer_with_the_same_type_is_matched_by_it() {
    let domain = free_domain();
    let topic = "works/ours";
    let ours = AnnouncingWriter::new(domain, topic, "Machine");

    assert!(ours.has_same_hashes, "its hashes differ");
    ours.assert_reaches(&Peer::cyclone("sub", domain, topic, "Machine", COUNT));
}

#[test]
fn a_peer_whose_hash_of_a_part_would_differ_is_matched_by_name() {
    let domain = free_domain();
    let topic = "works/ours";
    let ours = AnnouncingWriter::new(domain, topic, "Gauge");

    assert!(!ours.has_same_hashes, "a part of it has typedefs and @nested, which are not kept");
    ours.assert_reaches(&Peer::cyclone("sub", domain, topic, "Gauge", COUNT));
}
