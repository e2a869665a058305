//! Waits for the discovery of topics, suggests names, and opens matching readers.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::bail;
use tidewire_bus::{BusError, Participant, RawReader, RawTopic, TopicInfo};
use tidewire_idl::TypeHandle;
use tidewire_qos::{Profile, Qos, Reliability};
use tidewire_text::suggest::{distance, nearest};

use crate::base::{Screen, Stop, output};

/// Discovery has settled after this long without a change.
const QUIET_PERIOD: Duration = Duration::from_millis(500);
/// The same while a participant has announced no endpoint. Fast DDS may take a second to do so.
const QUIET_WITHOUT_ENDPOINTS: Duration = Duration::from_secs(2);

/// Waits until topics are there and discovery is quiet, at most `timeout`.
pub fn settled(participant: &Participant, timeout: Duration, stop: &Stop) -> Vec<TopicInfo> {
    found(participant, timeout, stop, |topics| !topics.is_empty())
}

/// As [`settled`], but waits until `is_there`. An endpoint may still appear on a quiet bus, so only `timeout` ends the wait for it.
pub fn found(
    participant: &Participant,
    timeout: Duration,
    stop: &Stop,
    mut is_there: impl FnMut(&[TopicInfo]) -> bool,
) -> Vec<TopicInfo> {
    let begun = Instant::now();
    let (mut known, mut changed) = (None, begun);
    stop.wait_or(|| {
        let topics = participant.topics();
        let now = Some(Shape::of(participant, &topics));
        if now != known {
            (known, changed) = (now, Instant::now());
        }
        let is_pending = has_participant_without_endpoints(participant, &topics);
        let quiet =
            changed.elapsed() >= if is_pending { QUIET_WITHOUT_ENDPOINTS } else { QUIET_PERIOD };
        begun.elapsed() >= timeout || (is_there(&topics) && quiet)
    });
    sorted(participant)
}

/// Participants on shared memory do not count: their endpoints are known at once.
fn has_participant_without_endpoints(participant: &Participant, topics: &[TopicInfo]) -> bool {
    let endpoints = topics.iter().flat_map(|topic| topic.writers.iter().chain(&topic.readers));
    let announced: HashSet<_> = endpoints.map(|endpoint| endpoint.guid.prefix()).collect();
    let others = participant.participants();
    others.iter().any(|it| !it.own && !it.local && !announced.contains(&it.prefix))
}

/// As [`settled`], but always waits for `time`, to show that something is absent.
pub fn looked(participant: &Participant, time: Duration, stop: &Stop) -> Vec<TopicInfo> {
    let begun = Instant::now();
    stop.wait_or(|| begun.elapsed() >= time);
    sorted(participant)
}

/// What is discovered now, by name.
pub fn sorted(participant: &Participant) -> Vec<TopicInfo> {
    let mut topics = participant.topics();
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    topics
}

/// Shows `text` whenever it changes: in place on a terminal, appended elsewhere.
pub fn redrawn(
    stop: &Stop,
    mut text: impl FnMut() -> anyhow::Result<String>,
) -> anyhow::Result<()> {
    let mut screen = Screen::new();
    let mut shown = String::new();
    let mut outcome = Ok(());
    let mut looked: Option<Instant> = None;
    stop.wait_or(|| {
        if looked.is_some_and(|at| at.elapsed() < Duration::from_millis(250)) {
            return false;
        }
        looked = Some(Instant::now());
        match text() {
            Ok(text) if text == shown => false,
            Ok(text) => {
                screen.put(&text);
                shown = text;
                false
            }
            Err(error) => {
                outcome = Err(error);
                true
            }
        }
    });
    outcome
}

/// The participants, and the numbers of writers and readers of each topic.
#[derive(PartialEq)]
struct Shape {
    participants: Vec<Arc<str>>,
    topics: Vec<(String, usize, usize)>,
}

impl Shape {
    fn of(participant: &Participant, topics: &[TopicInfo]) -> Self {
        let participants = participant.participants().into_iter().map(|p| p.name);
        let ends = |t: &TopicInfo| (t.name.clone(), t.writers.len(), t.readers.len());
        Self { participants: participants.collect(), topics: topics.iter().map(ends).collect() }
    }
}

/// Waits for a topic to have a writer. After two seconds it lists the topics that exist instead.
pub fn topic(
    participant: &Participant,
    name: &str,
    timeout: Option<Duration>,
    stop: &Stop,
) -> anyhow::Result<Option<TopicInfo>> {
    let begun = Instant::now();
    let mut reported = false;
    loop {
        let topics = participant.topics();
        if let Some(found) = topics.iter().find(|t| t.name == name && !t.writers.is_empty()) {
            return Ok(Some(found.clone()));
        }
        if stop.is_set() {
            return Ok(None);
        }
        if timeout.is_some_and(|timeout| begun.elapsed() >= timeout) {
            bail!("{}", no_writer(participant, name));
        }
        if !reported && begun.elapsed() >= Duration::from_secs(2) {
            reported = true;
            output::note(&format!("waiting: {}", no_writer(participant, name)));
        }
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// The message for a topic without a writer, with suggestions.
pub fn no_writer(participant: &Participant, name: &str) -> String {
    format!(
        "no writer for topic `{name}` in domain {}; {}",
        participant.domain(),
        others(&participant.topics(), name)
    )
}

/// The topics that have writers, and the closest name.
pub fn others(topics: &[TopicInfo], name: &str) -> String {
    let written = topics.iter().filter(|t| !t.writers.is_empty());
    suggest(written.map(|t| t.name.as_str()).collect(), name, "written")
}

/// The topics that other participants read, and the closest name.
pub fn readable(participant: &Participant, name: &str) -> String {
    let topics = participant.topics();
    let read = topics.iter().filter(|t| t.readers.iter().any(|reader| !reader.own));
    suggest(read.map(|t| t.name.as_str()).collect(), name, "read")
}

fn suggest(mut names: Vec<&str>, name: &str, how: &str) -> String {
    if names.is_empty() {
        return format!("no topic is {how} there at all: is `--domain` right?");
    }
    names.sort_by_key(|other| distance(name, other));
    let nearest = nearest(name, names.iter().copied());
    let nearest = nearest.map(|near| format!("did you mean `{near}`? ")).unwrap_or_default();
    names.truncate(12);
    names.sort_unstable();
    format!("{nearest}{how} are: {}", names.join(", "))
}

/// A reader that matches the topic's writers, unless a profile is given. It distinguishes instances if the type is known.
pub fn reader_of(
    participant: &Participant,
    info: &TopicInfo,
    ty: Option<&TypeHandle>,
    profile: Option<&Profile>,
) -> anyhow::Result<RawReader> {
    reader_as(participant, info, ty, |qos| *qos = wanted(info, profile).1)
}

/// As [`reader_of`], with a QoS that `change` has modified.
pub fn reader_as(
    participant: &Participant,
    info: &TopicInfo,
    ty: Option<&TypeHandle>,
    change: impl FnOnce(&mut Qos),
) -> anyhow::Result<RawReader> {
    let (raw, mut qos) = wanted(info, None);
    change(&mut qos);
    Ok(match ty {
        Some(ty) => participant.raw_reader_of(&raw, ty, &qos)?,
        None => participant.raw_reader(&raw, &qos)?,
    })
}

/// As [`reader_of`], with a content filter.
pub fn filtered(
    participant: &Participant,
    info: &TopicInfo,
    profile: Option<&Profile>,
    ty: &TypeHandle,
    expression: &str,
) -> Result<RawReader, BusError> {
    let (raw, qos) = wanted(info, profile);
    participant.raw_reader_filtered(&raw, ty, &qos, expression, &[])
}

fn wanted(info: &TopicInfo, profile: Option<&Profile>) -> (RawTopic, Qos) {
    let qos = profile.map_or_else(|| matching(info), |profile| profile.reader_qos(&info.name));
    let TopicInfo { name, type_name, keyed, .. } = info;
    (RawTopic::new(name, type_name, *keyed), qos)
}

fn matching(info: &TopicInfo) -> Qos {
    let mut qos = Qos::reliable();
    // A reader may ask for less than any of its writers offers.
    if info.writers.iter().any(|w| w.qos.reliability == Reliability::BestEffort) {
        qos.reliability = Reliability::BestEffort;
    }
    // With TRANSIENT or PERSISTENT, a durability service also sends the samples of former writers.
    qos.durability = info.writers.iter().map(|w| w.qos.durability).min().unwrap_or_default();
    if let Some(writer) = info.writers.first() {
        qos.partition = writer.qos.partition.clone();
        qos.ownership = writer.qos.ownership;
    }
    qos
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn edits_are_counted() {
        assert_eq!(distance("vibration", "vibraton"), 1);
        assert_eq!(distance("", "abc"), 3);
        assert_eq!(distance("same", "same"), 0);
    }
}
