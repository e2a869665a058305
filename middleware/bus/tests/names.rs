//! Names of topics, types and participants may be in any script, on every transport.

use tidewire_bus::{RawReader, RawTopic, RawWriter, Transports, testing};

use crate::common::*;

/// Some names look like the escaped form of another. They must stay apart all the same.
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

struct Endpoints<'a> {
    name: &'a str,
    reader: RawReader,
    writer: RawWriter,
}

fn every_name_has_a_topic_of_its_own(transports: Transports) {
    let domain = testing::free_domain();
    let publisher = join(domain, "Anlage/Öl", transports);
    let subscriber = join(domain, "工厂/🏭", transports);
    // This name has 255 bytes.
    let long = "水".repeat(85);
    let names = NAMES.into_iter().chain([&*long]);
    let topic = |name: &str| RawTopic::new(name, "Maß::Größe", true);
    let endpoints: Vec<_> = names
        .map(|name| {
            let reader = subscriber.raw_reader(&topic(name), &lossless_qos()).unwrap();
            let writer = publisher.raw_writer(&topic(name), &lossless_qos()).unwrap();
            Endpoints { name, reader, writer }
        })
        .collect();

    // Each topic carries its own index.
    for (i, Endpoints { name, writer, .. }) in endpoints.iter().enumerate() {
        writer.wait_for_readers(1, TIMEOUT).unwrap_or_else(|error| panic!("{name}: {error}"));
        writer.write_words(&[i as u32]);
    }

    for (i, Endpoints { name, reader, .. }) in endpoints.iter().enumerate() {
        let mut received = Vec::new();
        until(name, || {
            reader.take_into(&mut received, 10);
            !received.is_empty()
        });
        assert_eq!(first_word(&received[0]), i as u32, "{name}");
        assert_eq!(received.len(), 1, "{name} got the sample of another topic");
    }
    for Endpoints { reader, writer, .. } in &endpoints {
        assert_nothing_more(reader, writer);
    }
    for Endpoints { name, .. } in &endpoints {
        until(&format!("{name} to be listed"), || {
            subscriber.topics().iter().any(|topic| topic.name == *name)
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
