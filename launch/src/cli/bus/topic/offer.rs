//! Finds the readers of a topic that `topic pub` writes, and offers the QoS they request.

use std::time::{Duration, Instant};

use anyhow::bail;
use tidewire_bus::{Participant, RawWriter, TopicInfo};
use tidewire_qos::{DataRepresentation, Qos};

use super::discovery;
use super::publish::Args;
use crate::base::{Stop, output};

/// The topic, if it is discovered within half a second. A reader that waits for a writer, as `topic echo` does, appears later and requests
/// what is offered.
pub fn look(args: &Args, participant: &Participant, stop: &Stop) -> Option<TopicInfo> {
    let (begun, name, mut found) = (Instant::now(), args.on_bus(), None);
    stop.wait_or(|| {
        found = participant.topics().into_iter().find(|topic| topic.name == name);
        let read = found.as_ref().is_some_and(|topic| !topic.readers.is_empty());
        read || begun.elapsed() >= Duration::from_millis(500)
    });
    found
}

/// Waits until `wanted` readers match, and until every participant that follows such topics has subscribed, so that all get the first
/// sample.
pub fn wait(
    args: &Args,
    participant: &Participant,
    writer: &RawWriter,
    wanted: usize,
    stop: &Stop,
) -> anyhow::Result<()> {
    let (begun, name, mut reported) = (Instant::now(), args.on_bus(), false);
    loop {
        let there = writer.matched_readers();
        if there >= wanted || stop.is_set() {
            stop.wait_or(|| writer.is_followed());
            return Ok(());
        }
        let few = || {
            let topic = participant.topics().into_iter().find(|topic| topic.name == name);
            let readers = topic.map_or(0, |topic| topic.readers.len());
            let domain = args.bus.domain;
            match readers {
                0 => format!(
                    "no reader for topic `{name}` in domain {domain}; {}",
                    discovery::readable(participant, &name)
                ),
                _ => format!(
                    "{there} of {wanted} readers of topic `{name}` match in domain {domain}, {readers} discovered; `tidewire why \
                     {name}` shows why"
                ),
            }
        };
        if args.timeout.is_some_and(|timeout| begun.elapsed() >= timeout) {
            bail!("{}", few());
        }
        if !reported && begun.elapsed() >= Duration::from_secs(2) {
            reported = true;
            output::note(&format!("waiting: {}", few()));
        }
        participant.wait(Duration::from_millis(20));
    }
}

/// Warns of endpoints that cannot match, because they have another type.
pub fn warn_of_other_types(args: &Args, type_name: &str, found: &TopicInfo) {
    let other = found.readers.iter().chain(&found.writers).find(|end| end.type_name != type_name);
    if let Some(other) = other {
        output::note(&format!(
            "note: `{}` on topic `{}` has type `{}`, not `{type_name}`: they do not match",
            other.participant_name, args.topic, other.type_name
        ));
    }
}

/// Offers the durability and data representation that the existing readers request.
pub fn adapt_qos(qos: &mut Qos, found: &TopicInfo) {
    let requested = found.readers.iter().map(|reader| reader.qos.durability).max();
    qos.durability = qos.durability.max(requested.unwrap_or_default());
    let reads = |r| found.readers.iter().any(|end| end.qos.representations().contains(&r));
    if reads(DataRepresentation::Xcdr2) && !reads(DataRepresentation::Xcdr1) {
        qos.data_representation = vec![DataRepresentation::Xcdr2];
    }
}
