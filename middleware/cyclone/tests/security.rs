//! DDS Security: participants with a certificate exchange samples, others are kept out, and the
//! wire reveals nothing.
//!
//! [`Keys`] makes the credentials. [`LocalPeer`] is a participant of this process, and
//! [`ChildPeer`] one in a child process. Each test numbers a domain of its own.

#[path = "common/other.rs"]
mod other;
#[path = "common/wire.rs"]
mod wire;

use std::sync::Arc;

use bytes::Bytes;
use other::{ChildPeer, checksum, spec};
use tidewire_cyclone::{DdsError, DdsOptions, DdsParticipant, DdsReader, DdsWriter};
use tidewire_qos::Security;
use tidewire_skip::ChildProgram;
use wire::PacketCapture;

use crate::common::{
    CollectingSink, XCDR1_LE, domain, patterned_payload, payload, payload_key, until,
};
use crate::keys::Keys;

/// A participant with a reader of `to_us` and a writer of `to_them`.
struct LocalPeer {
    bus: DdsParticipant,
    writer: DdsWriter,
    reader: DdsReader,
    received: Arc<CollectingSink>,
}

impl LocalPeer {
    fn join(domain: u16, security: Option<Security>) -> Self {
        let bus = start(domain, security).unwrap();
        let received = Arc::new(CollectingSink::default());
        Self {
            writer: bus.writer(&spec("to_them")).unwrap(),
            reader: bus.reader(&spec("to_us"), received.clone()).unwrap(),
            received,
            bus,
        }
    }

    fn write(&self, sample: &Bytes) -> u64 {
        self.writer.write(sample.clone(), payload_key(sample), 1).unwrap()
    }

    fn wait_for_match(&self, other: &mut ChildPeer) {
        other.command("await");
        other.wait_for_event("matched");
        until("a match", || !self.writer.matched().is_empty() && !self.reader.matched().is_empty());
    }
}

fn start(domain: u16, security: Option<Security>) -> Result<DdsParticipant, DdsError> {
    let mut options = DdsOptions::new(domain, "us");
    options.security = security;
    DdsParticipant::start(options)
}

/// Sends samples of several sizes both ways, and checks their bytes and sequence numbers. Returns
/// how many went each way.
fn exchange(us: &LocalPeer, other: &mut ChildPeer) -> usize {
    us.wait_for_match(other);
    let sizes = [8, 64, 1000, 1476, 60_000, 1 << 20];
    for size in sizes {
        let sequence = us.write(&patterned_payload(size));
        let line = other.wait_for_event("got");
        assert_eq!(line["sequence"], sequence, "{line}");
        assert_eq!(
            (&line["length"], &line["sum"]),
            (&size.into(), &checksum(&patterned_payload(size)).into())
        );

        let before = us.received.len();
        other.command(&format!("write {size}"));
        let written = other.wait_for_event("written");
        until("their sample", || us.received.len() > before);
        let sample = us.received.samples().pop().unwrap();
        assert_eq!(written["sequence"], sample.sequence, "{written}");
        assert_eq!(sample.payload, patterned_payload(size));
    }
    sizes.len()
}

/// Exchanges samples after changing the governance: each of `changes` is a setting and its value.
fn exchange_with_protection(domain_number: u32, changes: &[(&str, &str)]) {
    let program = ChildProgram::new(other::run);
    let keys = Keys::new(&["us", "them"]);
    for (kind, protection) in changes {
        let element = |kind: &str, value: &str| format!("<{kind}>{value}</{kind}>");
        let usual = if *kind == "rtps_protection_kind" { "SIGN" } else { "ENCRYPT" };
        keys.edit("governance.xml", &element(kind, usual), &element(kind, protection));
    }

    let domain = domain(domain_number);
    let us = LocalPeer::join(domain, Some(keys.of("us")));
    exchange(&us, &mut ChildPeer::start(&program, domain, &keys.folder("them")));
}

#[test]
fn samples_are_exchanged_under_every_protection_kind() {
    exchange_with_protection(71, &[("rtps_protection_kind", "ENCRYPT")]);
    exchange_with_protection(72, &[("metadata_protection_kind", "NONE")]);
    exchange_with_protection(
        73,
        &[("metadata_protection_kind", "SIGN"), ("data_protection_kind", "NONE")],
    );
    exchange_with_protection(
        74,
        &[
            ("rtps_protection_kind", "NONE"),
            ("metadata_protection_kind", "NONE"),
            ("data_protection_kind", "SIGN"),
        ],
    );
}

#[test]
fn samples_are_exchanged_with_a_certificate_and_not_without() {
    let program = ChildProgram::new(other::run);
    let keys = Keys::new(&["us", "them"]);
    let domain = domain(75);
    let stranger = start(domain, None).unwrap();
    let writers = ["to_us", "to_them"].map(|topic| stranger.writer(&spec(topic)).unwrap());
    let us = LocalPeer::join(domain, Some(keys.of("us")));
    let mut other = ChildPeer::start(&program, domain, &keys.folder("them"));

    // A second unauthenticated participant shows that the first one's samples can be received.
    let witness = start(domain, None).unwrap();
    let heard = Arc::new(CollectingSink::default());
    let _readers =
        ["to_us", "to_them"].map(|topic| witness.reader(&spec(topic), heard.clone()).unwrap());

    for writer in &writers {
        until("the witness", || !writer.matched().is_empty());
        for size in [12, 2000] {
            writer
                .write(patterned_payload(size), payload_key(&patterned_payload(size)), 1)
                .unwrap();
        }
    }
    let exchanged = exchange(&us, &mut other);
    until("what the stranger wrote", || heard.len() >= 4);

    // Our participants matched only each other, and received only each other's samples.
    other.command("count");
    let count = other.wait_for_event("count");
    assert_eq!((&count["readers"], &count["writers"]), (&1.into(), &1.into()), "{count}");

    // Unauthenticated participants are discovered, but their endpoints are not.
    let known = us.bus.discovered();
    assert!(known.participants.contains_key(&stranger.prefix()));
    let endpoints = known.writers.keys().chain(known.readers.keys());
    assert_eq!(endpoints.filter(|guid| guid.prefix() == stranger.prefix()).count(), 0, "{known:?}");
    assert_eq!(us.received.len(), exchanged);
    other.assert_no_event("got");

    // Unauthenticated participants have received only from each other.
    assert_eq!(heard.len(), 4);
    assert!(heard.samples().iter().all(|sample| sample.writer.prefix() == stranger.prefix()));
}

#[test]
fn a_certificate_of_another_authority_is_rejected() {
    let program = ChildProgram::new(other::run);
    let keys = Keys::new(&["us", "them"]);
    let theirs = Keys::new(&["intruder"]);
    let domain = domain(76);
    let mut intruder = ChildPeer::start(&program, domain, &theirs.folder("intruder"));
    intruder.command("write 40");
    intruder.wait_for_event("written");
    let us = LocalPeer::join(domain, Some(keys.of("us")));
    let mut other = ChildPeer::start(&program, domain, &keys.folder("them"));

    let exchanged = exchange(&us, &mut other);
    intruder.command("write 44");
    intruder.wait_for_event("written");
    let more = exchange(&us, &mut other);

    assert_eq!(us.received.len(), exchanged + more);
    assert_eq!(us.writer.matched().len(), 1);
    intruder.command("count");
    let count = intruder.wait_for_event("count");
    assert_eq!((&count["readers"], &count["writers"]), (&0.into(), &0.into()), "{count}");
    intruder.assert_no_event("got");
}

#[test]
fn permissions_name_the_topics() {
    let keys = Keys::new(&["us"]);
    let allow_all = |verb: &str| format!("<{verb}><topics><topic>*</topic></topics></{verb}>");
    let allow_only = |verb: &str, topic: &str| allow_all(verb).replace('*', topic);
    keys.edit("us/permissions.xml", &allow_all("publish"), &allow_only("publish", "plant/*"));
    keys.edit("us/permissions.xml", &allow_all("subscribe"), &allow_only("subscribe", "commands"));
    let bus = start(domain(77), Some(keys.of("us"))).unwrap();
    let sink = || Arc::new(CollectingSink::default());

    let _writer = bus.writer(&spec("plant/pump")).unwrap();
    let _reader = bus.reader(&spec("commands"), sink()).unwrap();

    for error in [
        bus.writer(&spec("commands")).map(drop).unwrap_err(),
        bus.writer(&spec("secret")).map(drop).unwrap_err(),
        bus.reader(&spec("plant/pump"), sink()).map(drop).unwrap_err(),
        bus.reader(&spec("secret"), sink()).map(drop).unwrap_err(),
    ] {
        assert!(matches!(error, DdsError::Denied { .. }), "{error}");
    }
    let error = bus.writer(&spec("commands")).map(drop).unwrap_err().to_string();
    assert!(error.contains("no writer on topic `commands`"), "{error}");
    assert!(error.contains("added to <publish>"), "{error}");

    // The refusals do not affect what is allowed.
    let _second = bus.writer(&spec("plant/arm")).unwrap();
}

#[test]
fn the_wire_reveals_nothing() {
    let program = ChildProgram::new(other::run);
    let Some(wire) = PacketCapture::tap() else { return };

    // Traffic without security shows that the capture would reveal names and samples.
    let open = domain(78);
    let publisher = start(open, None).unwrap();
    let subscriber = start(open, None).unwrap();
    let received = Arc::new(CollectingSink::default());
    let _reader = subscriber.reader(&spec("a_topic_in_the_open"), received.clone()).unwrap();
    let writer = publisher.writer(&spec("a_topic_in_the_open")).unwrap();
    until("a match", || !writer.matched().is_empty());
    let sample = payload(XCDR1_LE, b"key.a sample in the open");
    // The tap may be preempted while other tests fill its buffer.
    for count in 1..=20 {
        writer.write(sample.clone(), payload_key(&sample), 1).unwrap();
        until("the sample", || received.len() == count);
        std::thread::sleep(std::time::Duration::from_millis(5));
    }

    let keys = Keys::new(&["us", "them"]);
    let us = LocalPeer::join(domain(79), Some(keys.of("us")));
    let _more = us.bus.writer(&spec("a_topic_under_lock")).unwrap();
    let mut other = ChildPeer::start(&program, domain(79), &keys.folder("them"));
    us.wait_for_match(&mut other);
    let sample = payload(XCDR1_LE, b"key.a sample under lock.");
    for _ in 0..5 {
        us.write(&sample);
        assert_eq!(other.wait_for_event("got")["sum"], checksum(&sample));
    }

    let packets = wire.packets();
    for open in ["a sample in the open", "a_topic_in_the_open"] {
        assert!(
            wire::count_containing(&packets, open) > 0,
            "{open}: not among {} packets",
            packets.len()
        );
    }
    for secret in ["a sample under lock", "a_topic_under_lock"] {
        assert_eq!(wire::count_containing(&packets, secret), 0, "{secret}");
    }
}

/// When the permissions of the participant `us` expire, as their document spells it.
fn expiry_of_permissions(keys: &Keys) -> String {
    let document = std::fs::read_to_string(keys.folder("us/permissions.xml")).unwrap();
    document.split("<not_after>").nth(1).unwrap().split('<').next().unwrap().to_owned()
}

/// The time 15 seconds from now, in the same spelling.
fn in_15_seconds() -> String {
    let output =
        std::process::Command::new("date").args(["-u", "-d", "+15 seconds", "+%FT%TZ"]).output();
    String::from_utf8(output.unwrap().stdout).unwrap().trim().to_owned()
}

#[test]
fn expired_permissions_end_the_participant_with_an_error() {
    let program = ChildProgram::new(other::run);
    let keys = Keys::new(&["us", "them"]);
    let original_expiry = expiry_of_permissions(&keys);
    let soon = in_15_seconds();
    keys.edit("us/permissions.xml", &original_expiry, &soon);
    let domain = domain(80);
    let us = LocalPeer::join(domain, Some(keys.of("us")));
    let mut other = ChildPeer::start(&program, domain, &keys.folder("them"));
    us.wait_for_match(&mut other);
    us.write(&patterned_payload(12));
    other.wait_for_event("got");

    until("the end", || us.bus.check().is_err());
    let error = us.bus.check().unwrap_err().to_string();
    assert!(error.contains("have expired") && error.contains("reissued"), "{error}");
    let error = us
        .writer
        .write(patterned_payload(12), payload_key(&patterned_payload(12)), 1)
        .unwrap_err()
        .to_string();
    assert!(error.contains("have expired"), "{error}");
    let error = us.bus.writer(&spec("another")).map(drop).unwrap_err().to_string();
    assert!(error.contains("have expired"), "{error}");

    // With renewed permissions, a new participant of this process can join.
    drop(us);
    keys.edit("us/permissions.xml", &soon, &original_expiry);
    let us = LocalPeer::join(domain, Some(keys.of("us")));
    exchange(&us, &mut other);
}
