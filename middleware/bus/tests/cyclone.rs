//! What the bus does on the Cyclone backend and cannot do on RustDDS. The other tests run on the one that
//! `TIDEWIRE_DDS` names.
#![cfg(feature = "cyclone")]

use std::time::Duration;

use crate::common::*;
use tidewire_bus::{Backend, BusError, InstanceState, Participant, RawTopic, testing};
use tidewire_idl::{TypeHandle, TypeRegistry, TypeSupport};
use tidewire_qos::policy::{History, LivelinessKind, Ownership};
use tidewire_qos::{Durability, Liveliness, Qos, WriterDataLifecycle};
use tidewire_types::sensor::Temperature;

fn join(domain: u16, name: &str, backend: Backend) -> Participant {
    let builder = Participant::builder().domain(domain).name(name).transports(DDS);
    builder.dds(backend).build().unwrap()
}

#[test]
fn both_backends_share_a_domain() {
    let domain = testing::free_domain();
    let (cyclone, rust) =
        (join(domain, "plant/c", Backend::Cyclone), join(domain, "plant/r", Backend::RustDds));
    let topic = RawTopic::new("both", "plant::Both", true);
    let readers = [&cyclone, &rust].map(|bus| bus.raw_reader(&topic, &everything()).unwrap());
    let writers = [&cyclone, &rust].map(|bus| bus.raw_writer(&topic, &everything()).unwrap());
    for writer in &writers {
        writer.wait_for_readers(2, TIMEOUT).unwrap();
    }
    for reader in &readers {
        reader.wait_for_writers(2, TIMEOUT).unwrap();
    }
    for (i, writer) in writers.iter().enumerate() {
        writer.write(&payload(&[1, i as u32]), 1, None).unwrap();
    }
    for reader in &readers {
        let mut got: Vec<_> = (0..2)
            .map(|_| reader.recv_timeout(TIMEOUT).unwrap().expect("two samples").payload)
            .collect();
        got.sort();
        assert_eq!(got, [payload(&[1, 0]), payload(&[1, 1])]);
    }
}

#[test]
fn a_follower_on_the_other_backend_gets_the_first_sample() {
    for (there, here) in
        [(Backend::Cyclone, Backend::RustDds), (Backend::RustDds, Backend::Cyclone)]
    {
        let domain = testing::free_domain();
        let recorder = join(domain, "recorder", there);
        let _follower = recorder.follow_topics(&["*"], &[""; 0]).unwrap();
        let plant = join(domain, "plant", here);
        let writer = plant.raw_writer(&raw("new", false), &everything()).unwrap();
        std::thread::scope(|scope| {
            let reading = scope.spawn(|| {
                let topic = recorder.find_topic("new", TIMEOUT).unwrap();
                let reader = recorder.raw_reader(&topic, &everything()).unwrap();
                [(); 3].map(|()| reader.recv_timeout(TIMEOUT).unwrap().map(|s| word(&s, 0)))
            });
            assert!(writer.wait_for_followers(TIMEOUT));
            (1..=3).for_each(|i| writer.write(&payload(&[i]), 0, None).unwrap());
            assert_eq!(reading.join().unwrap(), [Some(1), Some(2), Some(3)], "{there:?}");
        });
    }
}

/// Cyclone takes them for of two types, as one alone announces its own, and converts each sample.
#[test]
fn typed_and_raw_endpoints_of_one_participant_meet() {
    let bus = join(testing::free_domain(), "plant/c", Backend::Cyclone);
    let topic = RawTopic::new("both", Temperature::TYPE_NAME, true);
    for durability in [Durability::Volatile, Durability::TransientLocal] {
        let topic = RawTopic { name: format!("both/{durability}"), ..topic.clone() };
        let qos = Qos { durability, ..everything() };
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
            let got: Vec<f64> = (0..3)
                .map(|_| {
                    let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("three samples");
                    Temperature::decode(&sample.payload).unwrap().celsius
                })
                .collect();
            assert_eq!(got, [1.0, 2.0, 3.0], "{durability}");
        }
    }
}

/// The sample that restores its liveliness is filtered as one of a live writer.
#[test]
fn the_first_sample_of_an_owner_that_was_silent_is_delivered() {
    let domain = testing::free_domain();
    let (a, b) = (join(domain, "a", Backend::Cyclone), join(domain, "b", Backend::Cyclone));
    let qos = |lease, strength| Qos {
        history: History::KeepLast(1),
        ownership: Ownership::Exclusive,
        ownership_strength: strength,
        liveliness: Liveliness { kind: LivelinessKind::ManualByTopic, lease },
        ..everything()
    };
    let long = tidewire_qos::Duration::from_secs(60);
    let strong = qos(tidewire_qos::Duration::from_millis(200), 5);
    let [strong, weak] =
        [strong, qos(long, 1)].map(|qos| a.writer::<Temperature>("owned", &qos).unwrap());
    let reader = b.reader::<Temperature>("owned", &qos(long, 0)).unwrap();
    strong.wait_for_readers(1, TIMEOUT).unwrap();
    weak.wait_for_readers(1, TIMEOUT).unwrap();
    let value = |celsius| Temperature { point: "p".into(), celsius };
    let comes = |celsius| {
        until("the sample", || {
            let taken = std::iter::from_fn(|| reader.take().unwrap());
            taken.last().is_some_and(|sample| sample.data.celsius == celsius)
        });
    };
    for round in 0..3 {
        strong.write(&value(f64::from(round))).unwrap();
        comes(f64::from(round));
        until("its silence", || reader.liveliness_changed().not_alive_count == 1);
        weak.write(&value(f64::from(10 + round))).unwrap();
        comes(f64::from(10 + round));
    }
}

#[test]
fn an_instance_is_unregistered_without_being_disposed() {
    let domain = testing::free_domain();
    let (a, b) = (join(domain, "a", Backend::Cyclone), join(domain, "b", Backend::Cyclone));
    let topic = RawTopic::new("left", "plant::Left", true);
    let qos = Qos {
        writer_data_lifecycle: WriterDataLifecycle { autodispose_unregistered_instances: false },
        ..everything()
    };
    let reader = b.raw_reader(&topic, &everything()).unwrap();
    let writer = a.raw_writer(&topic, &qos).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    writer.write(&payload(&[7]), 1, None).unwrap();
    writer.unregister(&payload(&[7]), None, 2).unwrap();
    let states: Vec<InstanceState> = (0..2)
        .map(|_| reader.recv_timeout(TIMEOUT).unwrap().expect("two changes").info.state)
        .collect();
    assert_eq!(states, [InstanceState::Alive, InstanceState::Unregistered]);
}

#[test]
fn an_unannounced_type_fails_with_a_reason() {
    let domain = testing::free_domain();
    let (a, b) = (join(domain, "a", Backend::Cyclone), join(domain, "b", Backend::RustDds));
    let short = Duration::from_millis(50);
    let nobody = a.discovered_type("nothing", short).unwrap_err();
    assert!(matches!(nobody, BusError::NobodyThere { .. }), "{nobody}");
    let topic = RawTopic::new("plain", "plant::Plain", false);
    let _of_b = b.raw_writer(&topic, &everything()).unwrap();
    let _of_a = a.raw_writer(&topic, &everything()).unwrap();
    for (bus, what) in [(&a, "no TypeInformation"), (&b, "RustDDS backend")] {
        until("discovery", || bus.topics().iter().any(|t| t.writers.len() == 2));
        let error = bus.discovered_type("plain", short).unwrap_err().to_string();
        assert!(error.contains(what) && error.contains("IDL"), "{error}");
    }
}

/// Another program's version of `Temperature`.
fn another(celsius: &str, point: u32) -> TypeHandle {
    let mut types = TypeRegistry::new();
    let members = format!("@key string<{point}> point; @unit(\"degC\") {celsius} celsius;");
    let idl = format!(
        "module tidewire {{ module sensor {{ @final struct Temperature {{ {members} }}; }}; }};"
    );
    types.add_str("another.idl", &idl).unwrap();
    types.get(Temperature::TYPE_NAME).unwrap()
}

#[test]
fn endpoints_are_matched_by_type_and_not_by_its_name_alone() {
    let domain = testing::free_domain();
    let (a, b) = (join(domain, "a", Backend::Cyclone), join(domain, "b", Backend::Cyclone));
    let topic = RawTopic::new("warm", Temperature::TYPE_NAME, true);
    let same = a.writer::<Temperature>("warm", &everything()).unwrap();
    let shorter = a.raw_writer_of(&topic, &another("double", 31), &everything()).unwrap();
    let other = a.raw_writer_of(&topic, &another("float", 63), &everything()).unwrap();
    let untold = a.raw_writer(&topic, &everything()).unwrap();
    let reader = b.reader::<Temperature>("warm", &everything()).unwrap();
    let raw = b.raw_reader(&topic, &everything()).unwrap();
    raw.wait_for_writers(4, TIMEOUT).unwrap();
    reader.wait_for_writers(3, TIMEOUT).unwrap();
    for writer in [&shorter, &untold] {
        writer.wait_for_readers(2, TIMEOUT).unwrap();
    }
    same.wait_for_readers(2, TIMEOUT).unwrap();
    other.wait_for_readers(1, TIMEOUT).unwrap();
    let warm = Temperature { point: "p".into(), celsius: 20.5 };
    let mut bytes = vec![0, 1, 0, 0];
    bytes.extend([2, 0, 0, 0, b'p', 0, 0, 0]);
    let short = [&bytes[..], &20.5f32.to_le_bytes()].concat();
    bytes.extend(warm.celsius.to_le_bytes());
    // The one that must not come is written first.
    other.write(&short, 1, None).unwrap();
    same.write(&warm).unwrap();
    for writer in [&shorter, &untold] {
        writer.write(&bytes, 1, None).unwrap();
    }
    for _ in 0..3 {
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("three samples");
        assert_eq!(sample.data, warm);
    }
    for _ in 0..4 {
        assert!(raw.recv_timeout(TIMEOUT).unwrap().is_some(), "who asks for no type gets all");
    }
    until("the matches", || (reader.matched_writers(), raw.matched_writers()) == (3, 4));
    assert!(reader.take().unwrap().is_none());
}

#[test]
fn our_own_types_are_read_from_discovery() {
    let domain = testing::free_domain();
    let (a, b) = (join(domain, "a", Backend::Cyclone), join(domain, "b", Backend::Cyclone));
    let _writer = a.writer::<Temperature>("warm", &everything()).unwrap();
    until("discovery", || b.topics().iter().any(|t| t.name == "warm"));
    assert_eq!(*b.discovered_type("warm", TIMEOUT).unwrap(), *Temperature::descriptor());
}
