//! What the bus does only on the Cyclone backend, and how the two backends work together.
//!
//! Each participant here names its backend and has no shared memory. Most other files use the
//! backend that `TIDEWIRE_DDS` names.
#![cfg(feature = "cyclone")]

use std::time::Duration;

use tidewire_bus::{Backend, BusError, InstanceState, Participant, RawTopic, testing};
use tidewire_idl::{TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::policy::{History, LivelinessKind, Ownership};
use tidewire_qos::{Durability, Liveliness, Qos, WriterDataLifecycle};
use tidewire_types::sensor::Temperature;

use crate::common::*;

fn join_on(domain: u16, name: &str, backend: Backend) -> Participant {
    let builder = Participant::builder().domain(domain).name(name).transports(DDS);
    builder.dds(backend).build().unwrap()
}

#[test]
fn both_backends_share_a_domain() {
    let domain = testing::free_domain();
    let cyclone = join_on(domain, "plant/c", Backend::Cyclone);
    let rust = join_on(domain, "plant/r", Backend::RustDds);
    let topic = RawTopic::new("both", "plant::Both", true);
    let readers = [&cyclone, &rust].map(|bus| bus.raw_reader(&topic, &lossless_qos()).unwrap());
    let writers = [&cyclone, &rust].map(|bus| bus.raw_writer(&topic, &lossless_qos()).unwrap());
    for writer in &writers {
        writer.wait_for_readers(2, TIMEOUT).unwrap();
    }
    for reader in &readers {
        reader.wait_for_writers(2, TIMEOUT).unwrap();
    }

    for (i, writer) in writers.iter().enumerate() {
        writer.write_words_at(&[1, i as u32], 1);
    }

    for reader in &readers {
        let mut received: Vec<_> = (0..2)
            .map(|_| reader.recv_timeout(TIMEOUT).unwrap().expect("two samples").payload)
            .collect();
        received.sort();
        assert_eq!(received, [payload(&[1, 0]), payload(&[1, 1])]);
    }
}

#[test]
fn a_follower_on_the_other_backend_gets_the_first_sample() {
    for (recorder_backend, plant_backend) in
        [(Backend::Cyclone, Backend::RustDds), (Backend::RustDds, Backend::Cyclone)]
    {
        let domain = testing::free_domain();
        let recorder = join_on(domain, "recorder", recorder_backend);
        let _follower = recorder.follow_topics(&["*"], &[""; 0]).unwrap();
        let plant = join_on(domain, "plant", plant_backend);
        let writer = plant.raw_writer(&unkeyed_topic("new"), &lossless_qos()).unwrap();

        std::thread::scope(|scope| {
            let reading = scope.spawn(|| {
                let topic = recorder.find_topic("new", TIMEOUT).unwrap();
                let reader = recorder.raw_reader(&topic, &lossless_qos()).unwrap();
                [(); 3].map(|()| recv_first_word(&reader))
            });
            assert!(writer.wait_for_followers(TIMEOUT));
            for i in 1..=3 {
                writer.write_words(&[i]);
            }
            assert_eq!(reading.join().unwrap(), [1, 2, 3], "{recorder_backend:?}");
        });
    }
}

/// Only the typed endpoint announces its type, so Cyclone DDS sees two types and converts each
/// sample.
#[test]
fn typed_and_raw_endpoints_of_one_participant_meet() {
    let bus = join_on(testing::free_domain(), "plant/c", Backend::Cyclone);
    let topic = RawTopic::new("both", Temperature::TYPE_NAME, true);
    for durability in [Durability::Volatile, Durability::TransientLocal] {
        let topic = RawTopic { name: format!("both/{durability}"), ..topic.clone() };
        let qos = Qos { durability, ..lossless_qos() };
        let writer = bus.writer::<Temperature>(&topic.name, &qos).unwrap();
        let early = bus.raw_reader(&topic, &qos).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();

        for celsius in [1.0, 2.0, 3.0] {
            writer.write(&Temperature { point: "p".into(), celsius }).unwrap();
        }
        let mut readers = vec![early];
        if durability == Durability::TransientLocal {
            readers.push(bus.raw_reader(&topic, &qos).unwrap());
        }

        for reader in &readers {
            let received: Vec<f64> = (0..3)
                .map(|_| {
                    let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("three samples");
                    Temperature::decode(&sample.payload).unwrap().celsius
                })
                .collect();
            assert_eq!(received, [1.0, 2.0, 3.0], "{durability}");
        }
    }
}

/// The sample that restores a writer's liveliness must count as one from a live owner.
#[test]
fn the_first_sample_of_an_owner_that_was_silent_is_delivered() {
    let domain = testing::free_domain();
    let publisher = join_on(domain, "a", Backend::Cyclone);
    let subscriber = join_on(domain, "b", Backend::Cyclone);
    let exclusive_qos = |lease, strength| Qos {
        history: History::KeepLast(1),
        ownership: Ownership::Exclusive,
        ownership_strength: strength,
        liveliness: Liveliness { kind: LivelinessKind::ManualByTopic, lease },
        ..lossless_qos()
    };
    let long_lease = tidewire_qos::Duration::from_secs(60);
    let short_lease = tidewire_qos::Duration::from_millis(200);
    let strong = publisher.writer::<Temperature>("owned", &exclusive_qos(short_lease, 5)).unwrap();
    let weak = publisher.writer::<Temperature>("owned", &exclusive_qos(long_lease, 1)).unwrap();
    let reader = subscriber.reader::<Temperature>("owned", &exclusive_qos(long_lease, 0)).unwrap();
    strong.wait_for_readers(1, TIMEOUT).unwrap();
    weak.wait_for_readers(1, TIMEOUT).unwrap();

    let value = |celsius| Temperature { point: "p".into(), celsius };

    for round in 0..3 {
        strong.write(&value(f64::from(round))).unwrap();
        take_celsius_up_to(&reader, f64::from(round));

        // The weak writer takes over when the owner's lease has run out.
        until("its silence", || reader.liveliness_changed().not_alive_count == 1);
        weak.write(&value(f64::from(10 + round))).unwrap();
        take_celsius_up_to(&reader, f64::from(10 + round));
    }
}

#[test]
fn an_instance_is_unregistered_without_being_disposed() {
    let domain = testing::free_domain();
    let publisher = join_on(domain, "a", Backend::Cyclone);
    let subscriber = join_on(domain, "b", Backend::Cyclone);
    let topic = RawTopic::new("left", "plant::Left", true);
    let qos = Qos {
        writer_data_lifecycle: WriterDataLifecycle { autodispose_unregistered_instances: false },
        ..lossless_qos()
    };
    let reader = subscriber.raw_reader(&topic, &lossless_qos()).unwrap();
    let writer = publisher.raw_writer(&topic, &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    writer.write_words_at(&[7], 1);
    writer.unregister(&payload(&[7]), None, 2).unwrap();

    let states: Vec<InstanceState> = (0..2)
        .map(|_| reader.recv_timeout(TIMEOUT).unwrap().expect("two changes").info.state)
        .collect();
    assert_eq!(states, [InstanceState::Alive, InstanceState::Unregistered]);
}

#[test]
fn an_unannounced_type_fails_with_a_reason() {
    let domain = testing::free_domain();
    let cyclone = join_on(domain, "a", Backend::Cyclone);
    let rustdds = join_on(domain, "b", Backend::RustDds);
    let short_wait = Duration::from_millis(50);
    let nobody = cyclone.discovered_type("nothing", short_wait).unwrap_err();
    assert!(matches!(nobody, BusError::NobodyThere { .. }), "{nobody}");

    // Raw writers announce no type, and RustDDS could not read one.
    let topic = RawTopic::new("plain", "plant::Plain", false);
    let _rustdds_writer = rustdds.raw_writer(&topic, &lossless_qos()).unwrap();
    let _cyclone_writer = cyclone.raw_writer(&topic, &lossless_qos()).unwrap();
    for (bus, reason) in [(&cyclone, "no TypeInformation"), (&rustdds, "RustDDS backend")] {
        until("discovery", || bus.topics().iter().any(|topic| topic.writers.len() == 2));
        let error = bus.discovered_type("plain", short_wait).unwrap_err().to_string();
        assert!(error.contains(reason) && error.contains("IDL"), "{error}");
    }
}

/// Another program's version of `Temperature`.
fn temperature_variant(celsius_type: &str, max_point_len: u32) -> TypeHandle {
    let mut types = TypeRegistry::new();
    let members =
        format!("@key string<{max_point_len}> point; @unit(\"degC\") {celsius_type} celsius;");
    let idl = format!(
        "module tidewire {{ module sensor {{ @final struct Temperature {{ {members} }}; }}; }};"
    );
    types.add_str("another.idl", &idl).unwrap();
    types.get(Temperature::TYPE_NAME).unwrap()
}

#[test]
fn endpoints_are_matched_by_type_and_not_by_its_name_alone() {
    let domain = testing::free_domain();
    let publisher = join_on(domain, "a", Backend::Cyclone);
    let subscriber = join_on(domain, "b", Backend::Cyclone);
    let topic = RawTopic::new("warm", Temperature::TYPE_NAME, true);
    let same_type = publisher.writer::<Temperature>("warm", &lossless_qos()).unwrap();
    let shorter_string = publisher
        .raw_writer_of(&topic, &temperature_variant("double", 31), &lossless_qos())
        .unwrap();
    let other_type = publisher
        .raw_writer_of(&topic, &temperature_variant("float", 63), &lossless_qos())
        .unwrap();
    let unannounced = publisher.raw_writer(&topic, &lossless_qos()).unwrap();
    let reader = subscriber.reader::<Temperature>("warm", &lossless_qos()).unwrap();
    let raw_reader = subscriber.raw_reader(&topic, &lossless_qos()).unwrap();

    // The typed reader matches all writers but the one of `float`.
    raw_reader.wait_for_writers(4, TIMEOUT).unwrap();
    reader.wait_for_writers(3, TIMEOUT).unwrap();
    for writer in [&shorter_string, &unannounced] {
        writer.wait_for_readers(2, TIMEOUT).unwrap();
    }
    same_type.wait_for_readers(2, TIMEOUT).unwrap();
    other_type.wait_for_readers(1, TIMEOUT).unwrap();
    let warm = Temperature { point: "p".into(), celsius: 20.5 };
    // The XCDR1 header and the string "p", which the value follows.
    let prefix: &[u8] = &[0, 1, 0, 0, 2, 0, 0, 0, b'p', 0, 0, 0];
    let as_float = [prefix, &20.5f32.to_le_bytes()].concat();
    let as_double = [prefix, &warm.celsius.to_le_bytes()].concat();

    // The sample that the typed reader must not get is written first.
    other_type.write(&as_float, 1, None).unwrap();
    same_type.write(&warm).unwrap();
    for writer in [&shorter_string, &unannounced] {
        writer.write(&as_double, 1, None).unwrap();
    }

    for _ in 0..3 {
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("three samples");
        assert_eq!(sample.data, warm);
    }
    for _ in 0..4 {
        assert!(
            raw_reader.recv_timeout(TIMEOUT).unwrap().is_some(),
            "who asks for no type gets all"
        );
    }
    until("the matches", || (reader.matched_writers(), raw_reader.matched_writers()) == (3, 4));
    assert!(reader.take().unwrap().is_none());
}

#[test]
fn our_own_types_are_read_from_discovery() {
    let domain = testing::free_domain();
    let publisher = join_on(domain, "a", Backend::Cyclone);
    let subscriber = join_on(domain, "b", Backend::Cyclone);
    let _writer = publisher.writer::<Temperature>("warm", &lossless_qos()).unwrap();

    until("discovery", || subscriber.topics().iter().any(|topic| topic.name == "warm"));
    assert_eq!(*subscriber.discovered_type("warm", TIMEOUT).unwrap(), *Temperature::descriptor());
}
