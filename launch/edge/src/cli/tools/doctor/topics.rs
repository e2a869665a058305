//! The check of `tidewire doctor` for durable topics. They need a *durability service*, which keeps
//! their samples for late readers after the writers have gone.

use std::time::Duration;

use tidewire_bus::{TopicInfo, why};
use tidewire_qos::Durability;

use super::Check;
use crate::base::{Bus, Stop};
use crate::cli::bus::topic::discovery;

const DISCOVERY_TIME: Duration = Duration::from_secs(3);
const MAX_NAMED_TOPICS: usize = 5;

/// The highest durability that is offered or requested.
fn highest_durability(topic: &TopicInfo) -> Durability {
    let endpoints = topic.writers.iter().chain(&topic.readers);
    endpoints.map(|endpoint| endpoint.qos.durability).max().unwrap_or_default()
}

/// TRANSIENT and PERSISTENT topics need a durability service (DDS 1.4, 2.2.3.4).
pub fn durability(bus: &Bus) -> anyhow::Result<Check> {
    let name = "durability";
    let stop = Stop::at_keyboard()?;
    let participant = match bus.participant("doctor") {
        Ok(participant) => participant,
        Err(error) => {
            let found = format!("not checked: {error:#}");
            let remedy =
                "see the reason above; `--domain`, `--interface` and `--qos` say what to join";
            return Ok(Check::warn(name, found, remedy));
        }
    };

    let topics = discovery::topics_after(&participant, DISCOVERY_TIME, &stop);
    let domain = bus.domain;
    let durable: Vec<_> = topics
        .iter()
        .filter(|topic| highest_durability(topic) > Durability::TransientLocal)
        .collect();
    if durable.is_empty() {
        let found = format!("no topic of domain {domain} is TRANSIENT or PERSISTENT");
        return Ok(Check::ok(name, found));
    }

    let names = list_names(&durable);
    let unserved = durable.iter().any(|topic| why::unserved(&participant, topic).is_some());
    if unserved {
        let found = format!("domain {domain} has no durability service, which {names} need");
        let remedy =
            "late readers get at most the history of live writers: run `tidewire record --durable`";
        return Ok(Check::warn(name, found, remedy));
    }
    Ok(Check::ok(name, format!("domain {domain} has a durability service for {names}")))
}

/// Names the first few topics with their durability, and counts the rest.
fn list_names(topics: &[&TopicInfo]) -> String {
    let mut names: Vec<_> = topics
        .iter()
        .take(MAX_NAMED_TOPICS)
        .map(|topic| format!("`{}` ({})", topic.name, highest_durability(topic)))
        .collect();
    if topics.len() > MAX_NAMED_TOPICS {
        names.push(format!("{} more", topics.len() - MAX_NAMED_TOPICS));
    }
    names.join(", ")
}
