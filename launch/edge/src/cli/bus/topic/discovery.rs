//! Waits for DDS discovery to find the topics of a domain.
//!
//! Discovery never says that it is complete. It counts as *settled* once nothing has changed for a
//! while.

use std::collections::HashSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::bail;
use tidewire_bus::{Participant, TopicInfo};

use super::suggest::no_writer;
use crate::base::{Screen, Stop, output};

/// Discovery has settled after this long without a change.
const QUIET_PERIOD: Duration = Duration::from_millis(500);
/// The quiet period is longer while a participant has announced no endpoint, because Fast DDS may
/// take a second to do so.
const QUIET_WITHOUT_ENDPOINTS: Duration = Duration::from_secs(2);

/// A command that has waited this long for a writer or a reader tells the user what is missing.
pub const EXPLAIN_WAIT_AFTER: Duration = Duration::from_secs(2);

/// How often a command that waits for a writer or a reader looks again.
pub const POLL_INTERVAL: Duration = Duration::from_millis(20);

const REDRAW_INTERVAL: Duration = Duration::from_millis(250);

/// Waits until topics are there and discovery is quiet, at most `timeout`.
pub fn wait_for_topics(
    participant: &Participant,
    timeout: Duration,
    stop: &Stop,
) -> Vec<TopicInfo> {
    wait_for(participant, timeout, stop, |topics| !topics.is_empty())
}

/// Waits until `is_there` and discovery has settled, and returns the topics. An endpoint may still
/// appear on a quiet bus, so only `timeout` ends the wait for what is not there.
pub fn wait_for(
    participant: &Participant,
    timeout: Duration,
    stop: &Stop,
    mut is_there: impl FnMut(&[TopicInfo]) -> bool,
) -> Vec<TopicInfo> {
    let start = Instant::now();
    let mut previous = None;
    let mut last_change = start;
    stop.wait_or(|| {
        let topics = participant.topics();
        let current = Some(DiscoverySnapshot::of(participant, &topics));
        if current != previous {
            previous = current;
            last_change = Instant::now();
        }

        let quiet_period = if has_participant_without_endpoints(participant, &topics) {
            QUIET_WITHOUT_ENDPOINTS
        } else {
            QUIET_PERIOD
        };
        let has_settled = last_change.elapsed() >= quiet_period;
        start.elapsed() >= timeout || (is_there(&topics) && has_settled)
    });
    sorted_topics(participant)
}

/// Participants on shared memory do not count: their endpoints are known at once.
fn has_participant_without_endpoints(participant: &Participant, topics: &[TopicInfo]) -> bool {
    let endpoints = topics.iter().flat_map(|topic| topic.writers.iter().chain(&topic.readers));
    let announced: HashSet<_> = endpoints.map(|endpoint| endpoint.guid.prefix()).collect();
    let others = participant.participants();
    others.iter().any(|other| !other.own && !other.local && !announced.contains(&other.prefix))
}

/// Waits for all of `time` and returns the topics, for a caller that looks for what is absent.
pub fn topics_after(participant: &Participant, time: Duration, stop: &Stop) -> Vec<TopicInfo> {
    let start = Instant::now();
    stop.wait_or(|| start.elapsed() >= time);
    sorted_topics(participant)
}

/// What is discovered now, by name.
pub fn sorted_topics(participant: &Participant) -> Vec<TopicInfo> {
    let mut topics = participant.topics();
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    topics
}

/// Shows `text` whenever it changes: in place on a terminal, appended elsewhere.
pub fn redraw_until_stopped(
    stop: &Stop,
    mut text: impl FnMut() -> anyhow::Result<String>,
) -> anyhow::Result<()> {
    let mut screen = Screen::new();
    let mut shown = String::new();
    let mut outcome = Ok(());
    let mut last_redraw: Option<Instant> = None;
    stop.wait_or(|| {
        if last_redraw.is_some_and(|time| time.elapsed() < REDRAW_INTERVAL) {
            return false;
        }
        last_redraw = Some(Instant::now());
        match text() {
            Ok(text) if text == shown => {}
            Ok(text) => {
                screen.put(&text);
                shown = text;
            }
            Err(error) => outcome = Err(error),
        }
        outcome.is_err()
    });
    outcome
}

/// As much of the discovered state as is needed to notice a change.
#[derive(PartialEq)]
struct DiscoverySnapshot {
    participants: Vec<Arc<str>>,
    topics: Vec<EndpointCounts>,
}

#[derive(PartialEq)]
struct EndpointCounts {
    topic: String,
    writers: usize,
    readers: usize,
}

impl DiscoverySnapshot {
    fn of(participant: &Participant, topics: &[TopicInfo]) -> Self {
        let participants = participant.participants().into_iter().map(|info| info.name);
        let topics = topics.iter().map(|topic| EndpointCounts {
            topic: topic.name.clone(),
            writers: topic.writers.len(),
            readers: topic.readers.len(),
        });
        Self { participants: participants.collect(), topics: topics.collect() }
    }
}

/// Waits for a topic to have a writer. Returns `None` if `stop` is set first, and fails after
/// `timeout`.
pub fn wait_for_writer(
    participant: &Participant,
    name: &str,
    timeout: Option<Duration>,
    stop: &Stop,
) -> anyhow::Result<Option<TopicInfo>> {
    let start = Instant::now();
    let mut has_explained = false;
    loop {
        let topics = participant.topics();
        if let Some(topic) =
            topics.iter().find(|topic| topic.name == name && !topic.writers.is_empty())
        {
            return Ok(Some(topic.clone()));
        }
        if stop.is_set() {
            return Ok(None);
        }
        if timeout.is_some_and(|timeout| start.elapsed() >= timeout) {
            bail!("{}", no_writer(participant, name));
        }
        if !has_explained && start.elapsed() >= EXPLAIN_WAIT_AFTER {
            has_explained = true;
            output::note(&format!("waiting: {}", no_writer(participant, name)));
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}
