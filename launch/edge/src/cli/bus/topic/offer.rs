//! Finds the readers of the topic that `topic pub` writes, and waits for them to match.
//!
//! In DDS a reader matches only if the writer *offers* at least the QoS that the reader *requests*.
//! So the command looks at the existing readers before it creates its writer.

use std::time::{Duration, Instant};

use anyhow::bail;
use tidewire_bus::{Participant, RawWriter, TopicInfo};
use tidewire_qos::{DataRepresentation, Qos};

use super::discovery::{EXPLAIN_WAIT_AFTER, POLL_INTERVAL};
use super::publish::Args;
use super::suggest;
use crate::base::{Stop, output};

/// How long the command looks for existing readers before it creates its writer.
const DISCOVERY_TIME: Duration = Duration::from_millis(500);

/// The topic, if it is discovered within [`DISCOVERY_TIME`]. A reader that waits for a writer, as
/// `topic echo` does, appears later and requests what is offered.
pub fn discover_topic(args: &Args, participant: &Participant, stop: &Stop) -> Option<TopicInfo> {
    let start = Instant::now();
    let name = args.on_bus();
    let mut found = None;
    stop.wait_or(|| {
        found = find_topic(participant, &name);
        let has_reader = found.as_ref().is_some_and(|topic| !topic.readers.is_empty());
        has_reader || start.elapsed() >= DISCOVERY_TIME
    });
    found
}

fn find_topic(participant: &Participant, name: &str) -> Option<TopicInfo> {
    participant.topics().into_iter().find(|topic| topic.name == name)
}

/// Waits until `wanted` readers match, and until every participant that follows such topics has
/// subscribed, so that all get the first sample.
pub fn wait_for_readers(
    args: &Args,
    participant: &Participant,
    writer: &RawWriter,
    wanted: usize,
    stop: &Stop,
) -> anyhow::Result<()> {
    let start = Instant::now();
    let mut has_explained = false;
    loop {
        let matched = writer.matched_readers();
        if matched >= wanted || stop.is_set() {
            stop.wait_or(|| writer.is_followed());
            return Ok(());
        }

        if args.timeout.is_some_and(|timeout| start.elapsed() >= timeout) {
            bail!(too_few_readers(args, participant, matched, wanted));
        }
        if !has_explained && start.elapsed() >= EXPLAIN_WAIT_AFTER {
            has_explained = true;
            let reason = too_few_readers(args, participant, matched, wanted);
            output::note(&format!("waiting: {reason}"));
        }
        participant.wait(POLL_INTERVAL);
    }
}

/// Explains whether readers are missing, or are there and do not match.
fn too_few_readers(
    args: &Args,
    participant: &Participant,
    matched: usize,
    wanted: usize,
) -> String {
    let name = args.on_bus();
    let domain = args.bus.domain;
    let discovered = find_topic(participant, &name).map_or(0, |topic| topic.readers.len());
    if discovered == 0 {
        let others = suggest::read_topics(participant, &name);
        return format!("no reader for topic `{name}` in domain {domain}; {others}");
    }
    format!(
        "{matched} of {wanted} readers of topic `{name}` match in domain {domain}, {discovered} \
         discovered; `tidewire why {name}` shows why"
    )
}

/// Warns of endpoints that cannot match, because they have another type.
pub fn warn_of_other_types(args: &Args, type_name: &str, found: &TopicInfo) {
    let other =
        found.readers.iter().chain(&found.writers).find(|endpoint| endpoint.type_name != type_name);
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

    let is_accepted = |representation| {
        found
            .readers
            .iter()
            .any(|endpoint| endpoint.qos.representations().contains(&representation))
    };
    if is_accepted(DataRepresentation::Xcdr2) && !is_accepted(DataRepresentation::Xcdr1) {
        qos.data_representation = vec![DataRepresentation::Xcdr2];
    }
}
