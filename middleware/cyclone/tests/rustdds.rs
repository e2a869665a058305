//! Our two DDS backends, Cyclone DDS and RustDDS, talk to each other in both directions.
//!
//! Each test has one participant of each backend in this process, and numbers a domain of its own.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_idl::{Guid, InstanceState, KeyHash};
use tidewire_qos::policy::{DataRepresentation, History};
use tidewire_qos::{Durability, Policy, Qos, check};
use tidewire_transport::EndpointSpec;
use tidewire_transport::dds::{DdsEvent, DdsOptions, DdsSample, DdsStatus};

use crate::common::{
    CollectingSink, XCDR1_LE, XCDR2_LE, domain, numbered, participant, patterned_payload, payload,
    payload_key, reliable_qos, until,
};

const CYCLONE_VENDOR: [u8; 2] = [1, 0x10];
const RUSTDDS_VENDOR: [u8; 2] = [1, 0x12];

const KEYED: bool = true;
const UNKEYED: bool = false;

/// A source time that shows whether single nanoseconds survive.
const FIRST_TIME: i64 = 1_700_000_000_000_000_001;

struct Pair {
    cyclone: tidewire_cyclone::DdsParticipant,
    rust: tidewire_dds::DdsParticipant,
}

fn participant_pair(domain_number: u32) -> Pair {
    Pair {
        cyclone: participant(domain_number, "cyclone"),
        rust: tidewire_dds::DdsParticipant::start(DdsOptions::new(domain(domain_number), "rust"))
            .unwrap(),
    }
}

fn spec(topic: &str, keyed: bool, qos: Qos) -> EndpointSpec {
    let mut spec = EndpointSpec::new(topic, "T", keyed);
    spec.qos = qos;
    spec
}

/// Asserts that `received` begins with the samples that `writer` has `sent` from [`FIRST_TIME`] on.
fn assert_unchanged(received: &[DdsSample], sent: &[Bytes], writer: Guid) {
    for (i, (sample, sent)) in received.iter().zip(sent).enumerate() {
        assert_eq!(sample.payload, *sent);
        assert_eq!(sample.source_time, FIRST_TIME + i as i64);
        // RustDDS spends a number on making itself known to a reader of Cyclone's.
        let number = received[0].sequence + i as u64;
        assert_eq!((sample.sequence, sample.writer), (number, writer));
        assert_eq!(sample.state, InstanceState::Alive);
    }
}

/// Writes 500 samples from `$from` to `$to` in each representation, and a dispose if `$keyed`. It
/// is a macro because the participants of the two backends have different types.
macro_rules! one_way {
    ($from:expr, $to:expr, $keyed:expr) => {
        for (header, representation) in
            [(XCDR1_LE, DataRepresentation::Xcdr1), (XCDR2_LE, DataRepresentation::Xcdr2)]
        {
            let topic = format!("way/{}/{}", $keyed, header[1]);
            let qos = Qos { data_representation: vec![representation], ..reliable_qos() };
            let sink = Arc::new(CollectingSink::default());
            let reader = $to.reader(&spec(&topic, $keyed, qos.clone()), sink.clone()).unwrap();
            let writer = $from.writer(&spec(&topic, $keyed, qos)).unwrap();
            until("both to match", || !writer.matched().is_empty() && !reader.matched().is_empty());

            let sent: Vec<_> = (0..500u32)
                .map(|i| payload(header, &[(i % 7).to_le_bytes(), i.to_le_bytes()].concat()))
                .collect();
            for (i, bytes) in sent.iter().enumerate() {
                writer.write(bytes.clone(), payload_key(bytes), FIRST_TIME + i as i64).unwrap();
            }
            let key_only = payload(header, &3u32.to_le_bytes());
            if $keyed {
                writer
                    .dispose(key_only.clone(), payload_key(&key_only), 1_800_000_000_000_000_000)
                    .unwrap();
            }

            let total = sent.len() + usize::from($keyed);
            until("all samples", || sink.len() == total);
            let received = sink.samples();
            assert_unchanged(&received, &sent, writer.guid());
            if $keyed {
                assert_eq!(received[500].state, InstanceState::Disposed);
                assert_eq!(
                    (&received[500].payload, received[500].key),
                    (&key_only, payload_key(&key_only))
                );
            }
        }
    };
}

#[test]
fn samples_and_disposes_go_both_ways_unchanged() {
    let Pair { cyclone, rust } = participant_pair(20);
    for keyed in [false, true] {
        one_way!(cyclone, rust, keyed);
        one_way!(rust, cyclone, keyed);
    }
}

#[test]
fn samples_of_4_mb_go_both_ways() {
    let Pair { cyclone, rust } = participant_pair(21);
    let to_rust = spec("large/there", UNKEYED, reliable_qos());
    let to_cyclone = spec("large/back", UNKEYED, reliable_qos());
    let at_rust = Arc::new(CollectingSink::default());
    let at_cyclone = Arc::new(CollectingSink::default());
    let rust_reader = rust.reader(&to_rust, at_rust.clone()).unwrap();
    let cyclone_reader = cyclone.reader(&to_cyclone, at_cyclone.clone()).unwrap();
    let cyclone_writer = cyclone.writer(&to_rust).unwrap();
    let rust_writer = rust.writer(&to_cyclone).unwrap();
    until("all to match", || {
        let matches = [
            cyclone_writer.matched(),
            rust_writer.matched(),
            rust_reader.matched(),
            cyclone_reader.matched(),
        ];
        matches.iter().all(|matched| !matched.is_empty())
    });

    let sent = patterned_payload(4 << 20);
    for _ in 0..3 {
        cyclone_writer.write(sent.clone(), KeyHash::default(), 1).unwrap();
        rust_writer.write(sent.clone(), KeyHash::default(), 1).unwrap();
        assert!(rust_writer.wait_for_acknowledgments(Duration::from_secs(30)));
    }

    for sink in [at_rust, at_cyclone] {
        until("three large samples", || sink.len() == 3);
        assert!(sink.samples().iter().all(|sample| sample.payload == sent), "a sample differs");
    }
}

#[test]
fn late_joiners_of_either_get_the_history_of_the_other() {
    let Pair { cyclone, rust } = participant_pair(22);
    let durable = Qos { history: History::KeepLast(3), ..Qos::event() };
    let to_rust = spec("late/there", KEYED, durable.clone());
    let to_cyclone = spec("late/back", KEYED, durable);
    let cyclone_writer = cyclone.writer(&to_rust).unwrap();
    let rust_writer = rust.writer(&to_cyclone).unwrap();
    for i in 0..20 {
        let bytes = numbered(i % 2, i);
        cyclone_writer.write(bytes.clone(), payload_key(&bytes), 1).unwrap();
        rust_writer.write(bytes.clone(), payload_key(&bytes), 1).unwrap();
    }

    let at_rust = Arc::new(CollectingSink::default());
    let at_cyclone = Arc::new(CollectingSink::default());
    let _rust_reader = rust.reader(&to_rust, at_rust.clone()).unwrap();
    let _cyclone_reader = cyclone.reader(&to_cyclone, at_cyclone.clone()).unwrap();

    // Cyclone keeps the depth per instance; RustDDS per writer, so it is made to keep everything.
    until("Cyclone's history", || at_rust.len() == 6);
    until("RustDDS's history", || at_cyclone.len() == 20);
    let last: Vec<u64> = at_rust.samples().iter().map(|sample| sample.sequence).collect();
    assert_eq!(last, [15, 16, 17, 18, 19, 20]);
}

#[test]
fn each_sees_topics_types_and_policies_of_the_other_and_cyclone_its_name() {
    let Pair { cyclone, rust } = participant_pair(23);
    let qos = Qos { lifespan: tidewire_qos::Duration::from_secs(5), ..Qos::event() };
    let cyclone_writer = cyclone.writer(&spec("found/there", KEYED, qos.clone())).unwrap();
    let rust_writer = rust.writer(&spec("found/back", UNKEYED, qos.clone())).unwrap();
    until("discovery", || {
        rust.discovered().writers.contains_key(&cyclone_writer.guid())
            && cyclone.discovered().writers.contains_key(&rust_writer.guid())
    });

    let seen = rust.discovered();
    let found = &seen.writers[&cyclone_writer.guid()];
    assert_eq!((found.topic.as_str(), found.type_name.as_str()), ("found/there", "T"));
    assert!(found.guid.is_keyed());
    assert_eq!((found.qos.lifespan, found.qos.durability), (qos.lifespan, qos.durability));
    let participant = &seen.participants[&cyclone.prefix()];
    assert_eq!(participant.name.as_deref(), Some("cyclone"));
    assert_eq!(participant.vendor, CYCLONE_VENDOR);

    let seen = cyclone.discovered();
    let found = &seen.writers[&rust_writer.guid()];
    assert_eq!((found.topic.as_str(), found.type_name.as_str()), ("found/back", "T"));
    assert!(!found.guid.is_keyed());
    assert_eq!((found.qos.lifespan, found.qos.durability), (qos.lifespan, qos.durability));
    assert_eq!(found.qos.writer_data_lifecycle, qos.writer_data_lifecycle, "not announced");
    assert_eq!(seen.participants[&rust.prefix()].vendor, RUSTDDS_VENDOR);

    drop((rust_writer, cyclone_writer));
    until("the writers to go", || {
        rust.discovered().writers.is_empty() && cyclone.discovered().writers.is_empty()
    });
    drop(rust);
    until("the participant to go", || cyclone.discovered().participants.is_empty());
}

/// RustDDS alone loses its last message now and then, and its lease is longer than this test waits.
#[test]
fn the_end_of_each_participant_on_rustdds_is_heard() {
    let Pair { cyclone, mut rust } = participant_pair(32);
    for _ in 0..100 {
        until("discovery", || cyclone.discovered().participants.contains_key(&rust.prefix()));
        drop(rust);
        until("the participant to go", || cyclone.discovered().participants.is_empty());
        rust = tidewire_dds::DdsParticipant::start(DdsOptions::new(domain(32), "rust")).unwrap();
    }
}

#[test]
fn incompatible_policies_are_reported_with_both_sides() {
    let Pair { cyclone, rust } = participant_pair(24);
    let (sender, receiver) = std::sync::mpsc::channel();
    let sender = parking_lot::Mutex::new(sender);
    cyclone.observe(move |event| {
        if let DdsEvent::Incompatible { local, remote, offered, requested } = event {
            let policies: Vec<Policy> =
                check(offered, requested).into_iter().map(|mismatch| mismatch.policy).collect();
            let _ = sender.lock().send((*local, *remote, policies));
        }
    });

    // A VOLATILE writer does not satisfy a durable reader.
    let writer = rust.writer(&spec("misfit", UNKEYED, Qos::reliable())).unwrap();
    let sink = Arc::new(CollectingSink::default());
    let reader = cyclone.reader(&spec("misfit", UNKEYED, Qos::event()), sink).unwrap();

    // A reader that names no representation accepts XCDR2 too.
    let xcdr2 = Qos { data_representation: vec![DataRepresentation::Xcdr2], ..Qos::reliable() };
    let xcdr2_writer = rust.writer(&spec("fits", UNKEYED, xcdr2)).unwrap();
    let tolerant_reader = cyclone
        .reader(&spec("fits", UNKEYED, Qos::reliable()), Arc::new(CollectingSink::default()))
        .unwrap();
    until("a match", || tolerant_reader.matched() == [xcdr2_writer.guid()]);

    let (local, remote, policies) = receiver.recv_timeout(Duration::from_secs(30)).unwrap();
    assert_eq!((local, remote), (reader.guid(), writer.guid()));
    assert_eq!(policies, [Policy::Durability]);
    assert!(reader.matched().is_empty());
    assert!(receiver.try_recv().is_err(), "an incompatibility is reported once");
}

/// Three seconds is the shortest lease that the bus lets a writer on RustDDS offer.
#[test]
fn a_writer_on_rustdds_asserts_its_liveliness_in_time() {
    let Pair { cyclone, rust } = participant_pair(28);
    let (sender, receiver) = std::sync::mpsc::channel();
    let sender = parking_lot::Mutex::new(sender);
    cyclone.observe(move |event| {
        if let DdsEvent::Status { status, .. } = event {
            let _ = sender.lock().send(*status);
        }
    });

    let mut qos = Qos::reliable();
    qos.liveliness.lease = tidewire_qos::Duration::from_secs(3);
    let sink = Arc::<CollectingSink>::default();
    let reader = cyclone.reader(&spec("alive", KEYED, qos.clone()), sink).unwrap();
    let writer = rust.writer(&spec("alive", KEYED, qos)).unwrap();
    until("both to match", || !writer.matched().is_empty() && !reader.matched().is_empty());

    // Over more than two leases, the only change must be that the writer became alive.
    std::thread::sleep(Duration::from_secs(8));
    let statuses: Vec<DdsStatus> = receiver.try_iter().collect();
    let [DdsStatus::LivelinessChanged { is_alive: Some(true), alive: 1, .. }] = statuses[..] else {
        panic!("{statuses:?}")
    };
}

#[test]
fn rustdds_reports_the_user_data_of_peers() {
    let Pair { cyclone, rust } = participant_pair(29);
    let qos = Qos { user_data: b"line 4".to_vec(), ..Qos::reliable() };
    let writer = cyclone.writer(&spec("told", KEYED, qos.clone())).unwrap();
    let sink = Arc::<CollectingSink>::default();
    let reader = cyclone.reader(&spec("told", KEYED, qos.clone()), sink).unwrap();

    until("both", || {
        let known = rust.discovered();
        known.writers.contains_key(&writer.guid()) && known.readers.contains_key(&reader.guid())
    });
    let known = rust.discovered();
    assert_eq!(known.writers[&writer.guid()].qos.user_data, qos.user_data);
    assert_eq!(known.readers[&reader.guid()].qos.user_data, qos.user_data);
}

#[test]
fn names_that_cyclone_dds_refuses_go_on_the_wire_as_they_are() {
    let Pair { cyclone, rust } = participant_pair(30);
    for topic in ["Füllstand", "水位/泵 1", "tank level [m]", "DCPS"] {
        let spec = spec(topic, UNKEYED, reliable_qos());
        let sinks = [(); 2].map(|()| Arc::new(CollectingSink::default()));
        let _cyclone_reader = cyclone.reader(&spec, sinks[0].clone()).unwrap();
        let _rust_reader = rust.reader(&spec, sinks[1].clone()).unwrap();
        let cyclone_writer = cyclone.writer(&spec).unwrap();
        let rust_writer = rust.writer(&spec).unwrap();
        until(topic, || cyclone_writer.matched().len() == 2 && rust_writer.matched().len() == 2);

        cyclone_writer.write(numbered(0, 1), KeyHash::default(), 1).unwrap();
        rust_writer.write(numbered(0, 2), KeyHash::default(), 1).unwrap();
        until(topic, || sinks.iter().all(|sink| sink.len() == 2));
    }
}

/// Earlier releases escaped the topic names that Cyclone DDS refuses. The RustDDS participant plays
/// such a node, because it announces the escaped name as it is given.
#[test]
fn nodes_of_earlier_releases_on_cyclone_dds_are_met_under_the_escaped_name() {
    let Pair { cyclone, rust: earlier } = participant_pair(31);
    let other = participant(31, "other");
    let qos = Qos {
        durability: Durability::TransientLocal,
        history: History::KeepLast(3),
        ..reliable_qos()
    };
    let plain = spec("Füllstand", UNKEYED, qos.clone());
    let escaped = spec("utf8%F%c3%bcllstand", UNKEYED, qos);
    let at_current = Arc::new(CollectingSink::default());
    let at_earlier = Arc::new(CollectingSink::default());
    let numbers = |sink: &CollectingSink| {
        sink.samples().iter().map(|sample| sample.payload[8]).collect::<Vec<_>>()
    };

    // Current nodes use only the plain name among themselves.
    let reader = other.reader(&plain, at_current.clone()).unwrap();
    let writer = cyclone.writer(&plain).unwrap();
    until("the new ones to match", || writer.matched().len() == 1 && reader.matched().len() == 1);
    for count in 1..=4 {
        writer.write(numbered(0, count), KeyHash::default(), 1).unwrap();
    }
    until("the first samples", || at_current.len() == 4);
    assert!(
        earlier.discovered().writers.values().all(|found| found.topic != escaped.topic),
        "not needed yet"
    );

    // An earlier node joins. It gets the history, and new samples go both ways.
    let _old_reader = earlier.reader(&escaped, at_earlier.clone()).unwrap();
    until("the history", || at_earlier.len() == 3);
    let old_writer = earlier.writer(&escaped).unwrap();
    until("the old ones to match", || writer.matched().len() == 2 && reader.matched().len() == 2);
    writer.write(numbered(0, 5), KeyHash::default(), 1).unwrap();
    assert!(writer.wait_for_acknowledgments(Duration::from_secs(30)));
    until("the new writer's sample", || at_earlier.len() == 4 && at_current.len() >= 5);
    old_writer.write(numbered(0, 6), KeyHash::default(), 1).unwrap();
    until("the old writer's sample", || at_earlier.len() == 5 && numbers(&at_current).contains(&6));

    assert_eq!(numbers(&at_earlier), [2, 3, 4, 5, 6]);
    assert_eq!(numbers(&at_current), [1, 2, 3, 4, 5, 6], "each once, though both have an alias");
}
