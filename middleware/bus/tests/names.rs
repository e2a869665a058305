//! Topics, types and participants by the names people give them, in any script, over each transport and over both.

use crate::common::*;
use tidewire_bus::{Participant, RawTopic, Transports, testing};

/// No two of them may meet, however a transport writes them.
const NAMES: [&str; 10] = [
    "Füllstand",
    "Fullstand",
    "F\\u{fc}llstand",
    "F%C3%BCllstand",
    "°C",
    "水位/泵 1",
    "🌡",
    "tank level [m]",
    "utf8%c2%b0C",
    "Температура",
];

fn every_name_has_a_topic_of_its_own(transports: Transports) {
    let domain = testing::free_domain();
    let make = |name: &str| {
        Participant::builder().domain(domain).name(name).transports(transports).build().unwrap()
    };
    let (here, there) = (make("Anlage/Öl"), make("工厂/🏭"));
    let long = "水".repeat(85);
    let names = NAMES.into_iter().chain([&*long]);
    let topic = |name: &str| RawTopic::new(name, "Maß::Größe", true);
    let pairs: Vec<_> = names
        .map(|name| {
            let reader = there.raw_reader(&topic(name), &everything()).unwrap();
            (name, reader, here.raw_writer(&topic(name), &everything()).unwrap())
        })
        .collect();
    for (i, (name, _, writer)) in pairs.iter().enumerate() {
        writer.wait_for_readers(1, TIMEOUT).unwrap_or_else(|error| panic!("{name}: {error}"));
        writer.write(&payload(&[i as u32]), 0, None).unwrap();
    }
    for (i, (name, reader, _)) in pairs.iter().enumerate() {
        let mut got = Vec::new();
        until(name, || {
            reader.take_into(&mut got, 10);
            !got.is_empty()
        });
        assert_eq!(word(&got[0], 0), i as u32, "{name}");
        assert_eq!(got.len(), 1, "{name} got the sample of another topic");
    }
    for (_, reader, writer) in &pairs {
        assert_nothing_more(reader, writer);
    }
    for (name, ..) in &pairs {
        until(&format!("{name} to be listed"), || {
            there.topics().iter().any(|topic| topic.name == *name)
        });
    }
}

#[test]
fn every_name_has_a_topic_of_its_own_over_shared_memory() {
    every_name_has_a_topic_of_its_own(SHM);
}

#[test]
fn every_name_has_a_topic_of_its_own_over_dds() {
    every_name_has_a_topic_of_its_own(DDS);
}

#[test]
fn every_name_has_a_topic_of_its_own_over_both() {
    every_name_has_a_topic_of_its_own(BOTH);
}
