//! Participants in a domain: what they discover, which settings they refuse, and that malformed
//! datagrams do not stop them. All participants live in this process.

use std::net::UdpSocket;
use std::time::Duration;

use tidewire_bus::{BusError, Event, Participant, RawWriter, WriteError, testing};
use tidewire_qos::Qos;
use tidewire_qos::policy::{Durability, Policy};
use tidewire_types::sensor::Temperature;

use crate::common::*;

#[test]
fn topics_list_names_types_keys_and_endpoints() {
    let (publisher, subscriber) = participant_pair(BOTH);
    let _writer = publisher.writer::<Temperature>("plant/temperature", &Qos::event()).unwrap();
    let _reader = subscriber.raw_reader(&unkeyed_topic("other"), &Qos::reliable()).unwrap();

    until("both topics at a", || publisher.topics().len() == 2);
    until("both topics at b", || subscriber.topics().len() == 2);

    let topics = subscriber.topics();
    let temperature = topics.iter().find(|topic| topic.name == "plant/temperature").unwrap();
    assert_eq!(temperature.type_name, "tidewire::sensor::Temperature");
    assert!(temperature.keyed);
    let writer = &temperature.writers[0];
    assert_eq!(&*writer.participant_name, "plant/a");
    assert!(writer.local && !writer.own);
    assert_eq!(writer.qos.durability, Qos::event().durability);

    let found = subscriber.find_topic("plant/temperature", TIMEOUT).unwrap();
    assert!(found.keyed);

    let names: Vec<String> =
        subscriber.participants().iter().map(|peer| peer.name.to_string()).collect();
    assert!(names.contains(&"plant/a".into()) && names.contains(&"plant/b".into()), "{names:?}");

    let nobody = subscriber.find_topic("nowhere", Duration::from_millis(10)).unwrap_err();
    assert!(nobody.to_string().contains("nowhere"));
}

#[test]
fn participants_are_listed_once_on_any_transport() {
    let domain = testing::free_domain();
    let shm_only = join(domain, "a", SHM);
    let both = join(domain, "b", BOTH);
    let watcher = join(domain, "c", BOTH);
    let writer_events = DdsEvents::of(&watcher, BOTH);
    let reader_events = DdsEvents::of(&watcher, BOTH);
    let topic = unkeyed_topic("shared");
    let qos = Qos::reliable();
    let writer = shm_only.raw_writer(&topic, &qos).unwrap();
    let _reader = both.raw_reader(&topic, &qos).unwrap();
    let _other = both.raw_writer(&topic, &qos).unwrap();
    // The vendor is known once DDS has reported the participant too.
    until("discovery", || {
        watcher
            .participants()
            .iter()
            .any(|peer| peer.prefix == both.guid_prefix() && peer.vendor.is_some())
    });
    let find_topic = || watcher.topics().into_iter().find(|topic| topic.name == "shared");
    until("all of them", || {
        find_topic().is_some_and(|topic| (topic.writers.len(), topic.readers.len()) == (2, 1))
    });
    writer_events
        .wait_for("the writer over DDS", |event| matches!(event, Event::WriterFound { .. }));
    reader_events
        .wait_for("the reader over DDS", |event| matches!(event, Event::ReaderFound { .. }));

    let found = find_topic().unwrap();
    assert_eq!((found.writers.len(), found.readers.len(), found.keyed), (2, 1, false));
    let listed_writer =
        found.writers.iter().find(|endpoint| endpoint.guid == writer.guid()).unwrap();
    assert_eq!(
        (&*listed_writer.participant_name, &*listed_writer.type_name, listed_writer.local),
        ("a", "test::Raw", true)
    );
    assert!(listed_writer.qos.reliability.is_reliable());
}

#[test]
fn an_incompatible_pair_is_reported_and_exchanges_nothing() {
    for transports in [DDS, BOTH] {
        let (publisher, subscriber) = participant_pair(transports);
        let events = subscriber.events();
        let topic = unkeyed_topic("misfit");
        let reader = subscriber.raw_reader(&topic, &Qos::event()).unwrap();
        let writer = publisher.raw_writer(&topic, &Qos::reliable()).unwrap();

        let (offered, requested) = loop {
            let event = events.recv_timeout(TIMEOUT).expect("an Incompatible event");
            if let Event::Incompatible { local, remote, offered, requested } = event {
                assert_eq!((local, remote), (reader.guid(), writer.guid()));
                break (offered, requested);
            }
        };
        assert!(offered.durability < requested.durability);

        writer.write_words(&[1]);
        // The reader matches no writer, so no later sample can reach it.
        settle();
        assert!(reader.take().unwrap().is_none(), "{transports:?}");
    }
}

#[test]
fn unsupported_policies_are_refused_by_name() {
    let (bus, _peer) = participant_pair(DDS);
    let mut qos = Qos::reliable();
    qos.entity_factory.autoenable_created_entities = false;

    let refused = bus.reader::<Temperature>("t", &qos);
    let Err(BusError::Policy { policy: Policy::EntityFactory, .. }) = refused else {
        panic!("a disabled entity was accepted")
    };

    // No durability service is found without DDS.
    let (bus, _peer) = participant_pair(SHM);
    let qos = Qos { durability: Durability::Transient, ..Qos::reliable() };
    let refused = bus.writer::<Temperature>("t", &qos).err().unwrap().to_string();
    assert!(refused.contains("DURABILITY = TRANSIENT"), "{refused}");
}

#[test]
fn wrong_use_gets_a_clear_error() {
    let (bus, _peer) = participant_pair(SHM);

    // A dispose needs a key, and a payload needs a whole header.
    let unkeyed = bus.raw_writer(&unkeyed_topic("u"), &Qos::reliable()).unwrap();
    assert!(matches!(unkeyed.dispose(&payload(&[1]), None, 0), Err(WriteError::NoKey(_))));
    assert!(matches!(unkeyed.write(&[0, 1], 0, None), Err(WriteError::Header { len: 2, .. })));

    // The string is one character over its bound.
    let typed = bus.writer::<Temperature>("t", &Qos::reliable()).unwrap();
    let long = Temperature { point: "x".repeat(64), celsius: 0.0 };
    let error = typed.write(&long).unwrap_err().to_string();
    assert!(error.contains("point"), "{error}");

    // A participant needs a transport, a domain up to 232 and an interface that exists.
    let without_transport = Participant::builder()
        .transports(tidewire_bus::Transports { dds: false, shm: false })
        .name("mute")
        .build();
    assert!(matches!(without_transport, Err(BusError::NoTransport(name)) if name == "mute"));
    assert!(Participant::builder().domain(233).build().is_err());
    let error = Participant::builder().interface("nothere0".to_owned()).build().unwrap_err();
    assert!(error.to_string().contains("nothere0"));

    // RustDDS takes no list of peers.
    let rustdds = Participant::builder().dds(tidewire_bus::Backend::RustDds);
    let error = rustdds.peers(["10.9.8.7"]).build().unwrap_err();
    assert!(error.to_string().contains("10.9.8.7"));
}

#[test]
fn without_a_shared_memory_directory_dds_carries_everything() {
    let domain = testing::free_domain();
    let options = tidewire_shm::ShmOptions {
        root: Some("/proc/no/shared/memory/here".into()),
        ..Default::default()
    };
    let publisher = Participant::builder().domain(domain).shm_options(options).build().unwrap();
    assert_eq!(publisher.transports(), DDS);
    let subscriber = Participant::builder().domain(domain).name("b").build().unwrap();
    let topic = unkeyed_topic("anyway");
    let (reader, writer) = connect(&publisher, &subscriber, &topic);

    writer.write_words(&[3]);
    assert_eq!(recv_first_word(&reader), 3);
}

#[test]
fn loopback_only_still_finds_its_neighbours() {
    let domain = testing::free_domain();
    let join_on_loopback = |name: &str| {
        Participant::builder()
            .domain(domain)
            .name(name)
            .transports(DDS)
            .loopback_only()
            .build()
            .unwrap()
    };
    let publisher = join_on_loopback("a");
    let subscriber = join_on_loopback("b");
    let topic = keyed_topic("lo");
    let (reader, writer) = connect(&publisher, &subscriber, &topic);

    writer.write_words(&[4]);
    assert_eq!(recv_first_word(&reader), 4);
}

/// A xorshift generator with a fixed seed, so that a failure can be repeated.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }
}

/// Returns random bytes in every fourth round, and otherwise a valid RTPS header followed by broken
/// submessages. Some of those pretend to come from `participant` and its `writer`.
fn malformed_datagram(
    random: &mut Random,
    round: u32,
    participant: &Participant,
    writer: &RawWriter,
) -> Vec<u8> {
    /// Where the writer's entity id lies if the first submessage is a DATA.
    const WRITER_ID: std::ops::Range<usize> = 32..36;

    let len = random.next() as usize % 200;
    if round.is_multiple_of(4) {
        return (0..len).map(|_| random.next() as u8).collect();
    }

    let mut datagram = b"RTPS\x02\x03\x01\x10".to_vec();
    let prefix =
        if round.is_multiple_of(3) { participant.guid_prefix() } else { [random.next() as u8; 12] };
    datagram.extend_from_slice(&prefix);
    for _ in 0..1 + random.next() % 3 {
        push_broken_submessage(&mut datagram, random, len);
    }

    // The receiver looks at the payload only if the writer exists.
    if datagram.len() > 40 && round.is_multiple_of(2) {
        datagram[WRITER_ID].copy_from_slice(&writer.guid().0[12..]);
    }
    datagram
}

/// Appends a submessage of `len` random bytes, whose header mostly declares another length.
fn push_broken_submessage(datagram: &mut Vec<u8>, random: &mut Random, len: usize) {
    /// The submessage kinds of RTPS, from PAD to DATA_FRAG.
    const KINDS: [u8; 13] =
        [0x01, 0x06, 0x07, 0x08, 0x09, 0x0c, 0x0d, 0x0e, 0x0f, 0x12, 0x13, 0x15, 0x16];

    let kind = KINDS[random.next() as usize % KINDS.len()];
    let flags = random.next() as u8 & 0x0f;
    let declared_len = match random.next() % 3 {
        0 => len as u16,
        1 => random.next() as u16,
        _ => 24,
    };

    datagram.extend([kind, flags]);
    datagram.extend_from_slice(&declared_len.to_le_bytes());
    datagram.extend((0..len).map(|_| {
        let byte = random.next();
        if byte.is_multiple_of(3) { 0 } else { byte as u8 }
    }));
}

#[test]
fn malformed_datagrams_do_not_stop_the_traffic() {
    let (publisher, subscriber) = participant_pair(DDS);
    let topic = keyed_topic("tough");
    let (reader, writer) = connect(&publisher, &subscriber, &topic);

    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    // The domain's ports (RTPS 2.5, 9.6.2.3): two for multicast, and two for each participant.
    let base = 7400 + 250 * publisher.domain();
    let ports = [base, base + 1, base + 10, base + 11, base + 12, base + 13];
    let mut random = Random(0x9e37_79b9_7f4a_7c15);
    for round in 0..3_000u32 {
        let datagram = malformed_datagram(&mut random, round, &publisher, &writer);
        for port in ports {
            let _ = socket.send_to(&datagram, ("127.0.0.1", port));
        }
    }

    // The existing endpoints still deliver. Some of the noise may pass for a sample too.
    for i in 0..500 {
        writer.write_words(&[i % 3, i]);
    }
    let mut seen = std::collections::BTreeSet::new();
    until("500 samples through the noise", || {
        while let Some(sample) = reader.take().unwrap() {
            if sample.info.writer == writer.guid() && sample.payload.len() == 12 {
                seen.insert(word_at(&sample, 1));
            }
        }
        (0..500).all(|i| seen.contains(&i))
    });
    publisher.check().unwrap();
    subscriber.check().unwrap();

    // New endpoints still find each other.
    let topic = unkeyed_topic("after");
    let (reader, writer) = connect(&publisher, &subscriber, &topic);
    writer.write_words(&[8]);
    assert_eq!(recv_first_word(&reader), 8);
}

/// The loopback interface of many systems takes no multicast.
#[test]
fn deaths_are_announced_on_the_loopback_interface_too() {
    let domain = testing::free_domain();
    let join = |name: &str| {
        let builder = Participant::builder().domain(domain).name(name).transports(DDS);
        builder.interface("127.0.0.1".to_owned()).build().unwrap()
    };
    let writing = join("a");
    let reading = join("b");
    let watching = join("c");
    let topic = unkeyed_topic("told");
    let qos = Qos::reliable();
    let writer = writing.raw_writer(&topic, &qos).unwrap();
    let _reader = reading.raw_reader(&topic, &qos).unwrap();
    until("they match", || writer.matched_readers() == 1);

    watching.declare_dead(&reading.guid_prefix());
    until("its reader counts no more", || writer.matched_readers() == 0);
}
