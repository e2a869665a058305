//! `tidewire why`: explains which writers and readers of a topic match, and why the others do not.
//!
//! `tidewire_bus::why` compares the pairs. This file adds the likely causes of a missing side: a
//! *lookalike*, which is a topic with almost the same name, a blocked network, or the environment
//! of ROS 2.

use std::time::Duration;

use anyhow::bail;
use serde_json::{Value, json};
use tidewire_bus::why::{self, Pair, Reason};
use tidewire_bus::{EndpointInfo, Participant, TopicInfo};

use super::ros::Names;
use super::topic::{discovery, suggest};
use crate::base::edition::with_own_name;
use crate::base::output::{self, GREEN, RED, YELLOW, paint, plain, plain_lines};
use crate::base::{AlreadyReported, Bus, Stop, ros, time};

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire why vibration --domain 42\n  tidewire why rt/chatter --json\n\n\
                  Exit code 1 if a writer and a reader do not match, or one side is missing."
)]
pub struct Args {
    /// Topic name
    pub topic: String,
    /// Maximum time for discovery
    #[arg(long, value_name = "TIME", value_parser = time::duration, default_value = "5s")]
    pub timeout: Duration,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

/// Prints every writer-reader pair of the topic, with its incompatibilities and their remedies.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    ros::only_listen();
    let participant = args.bus.participant("why")?;
    let name = args.names.on_bus(&args.topic);
    let has_both_sides = |topic: &TopicInfo| {
        topic.name == name && !topic.writers.is_empty() && !topic.readers.is_empty()
    };
    let is_there = |topics: &[TopicInfo]| topics.iter().any(has_both_sides);
    let topics = discovery::wait_for(&participant, args.timeout, &Stop::at_keyboard()?, is_there);

    let lookalikes = why::lookalikes(&name, &topics);
    let Some(topic) = topics.iter().find(|topic| topic.name == name) else {
        let advice = match lookalikes.first() {
            Some(other) => format!("but there is `{}`: names must match exactly", other.name),
            None => suggest::written_topics(&topics, &name),
        };
        let settings =
            ros::explanation(&args.bus).map(|text| format!("\n{text}")).unwrap_or_default();
        bail!(
            "no writer or reader for topic `{name}` in domain {}; {advice}{}{settings}",
            args.bus.domain,
            silent_participants_note(&participant, &topics)
        );
    };

    let pairs = why::pairs_with_types(&participant, topic, args.timeout);
    let missing = missing_side(topic, &lookalikes);
    let ros_settings = if missing.is_some() { ros::explanation(&args.bus) } else { None };
    let is_fine = missing.is_none() && pairs.iter().all(Pair::matches);
    let diagnosis = Diagnosis { topic, domain: args.bus.domain, pairs, missing, ros_settings };
    if json {
        output::json(&diagnosis.to_json(&participant, &lookalikes))?;
    } else {
        diagnosis.print(&participant, &topics);
    }
    if is_fine { Ok(()) } else { Err(AlreadyReported.into()) }
}

struct Diagnosis<'a> {
    topic: &'a TopicInfo,
    domain: u16,
    /// Each writer with each reader.
    pairs: Vec<Pair<'a>>,
    /// A sentence on the missing side, if the topic has no writer or no reader.
    missing: Option<String>,
    /// How the environment of ROS 2 may explain the missing side.
    ros_settings: Option<String>,
}

impl Diagnosis<'_> {
    fn to_json(&self, participant: &Participant, lookalikes: &[&TopicInfo]) -> Value {
        json!({
            "topic": self.topic.name,
            "domain": self.domain,
            "writers": self.topic.writers.len(),
            "readers": self.topic.readers.len(),
            "pairs": self.pairs.iter().map(pair_json).collect::<Vec<_>>(),
            "missing": self.missing,
            "ros_settings": self.ros_settings,
            "other_users": tidewire_bus::other_users(),
            "unserved": why::unserved(participant, self.topic).as_deref().map(with_own_name),
            "lookalikes": lookalikes.iter().map(|topic| &topic.name).collect::<Vec<_>>(),
        })
    }

    fn print(&self, participant: &Participant, topics: &[TopicInfo]) {
        output::say(&format!(
            "{} in domain {}: {}, {}",
            plain(&self.topic.name),
            self.domain,
            output::number(self.topic.writers.len() as u64, "writer"),
            output::number(self.topic.readers.len() as u64, "reader")
        ));
        self.pairs.iter().for_each(print_pair);

        let uses_dds = self.pairs.iter().any(|pair| pair.matches() && !pair.shares_memory());
        if uses_dds && let Some(note) = other_users_note() {
            output::say(&note);
        }
        // A topic is unserved if it needs a durability service and has none.
        if let Some(unserved) = why::unserved(participant, self.topic) {
            output::say(&format!("{} {}", paint(YELLOW, "unserved"), plain(&unserved)));
        }
        if let Some(missing) = &self.missing {
            let missing = format!("{missing}{}", silent_participants_note(participant, topics));
            output::say(&format!("{} {}", paint(RED, "no match"), plain_lines(&missing)));
        }
        if let Some(settings) = &self.ros_settings {
            output::say(&plain_lines(&format!("    {settings}")));
        }
    }
}

/// Which side is missing, and a similar topic that may be meant.
fn missing_side(topic: &TopicInfo, lookalikes: &[&TopicInfo]) -> Option<String> {
    let (side, other) = if topic.writers.is_empty() {
        ("it has no writer", lookalikes.iter().find(|topic| !topic.writers.is_empty()))
    } else if topic.readers.is_empty() {
        ("it has no reader", lookalikes.iter().find(|topic| !topic.readers.is_empty()))
    } else {
        return None;
    };
    Some(match other {
        Some(other) => format!(
            "{side}, but there is `{}`: names must match exactly, and ROS 2 puts `rt/` before \
             its topics",
            other.name
        ),
        None => side.to_owned(),
    })
}

/// A note on participants that announce no endpoints. Often they do not receive our discovery
/// traffic.
fn silent_participants_note(participant: &Participant, topics: &[TopicInfo]) -> String {
    let has_endpoint = |prefix: &[u8; 12]| {
        let endpoints = topics.iter().flat_map(|topic| topic.writers.iter().chain(&topic.readers));
        endpoints.into_iter().any(|endpoint| endpoint.guid.prefix() == *prefix)
    };
    let silent: Vec<String> = participant
        .participants()
        .into_iter()
        .filter(|other| !other.own && !other.local && !has_endpoint(&other.prefix))
        .map(|other| other.name.to_string())
        .collect();
    if silent.is_empty() {
        return String::new();
    }
    format!(
        "\nparticipants that were discovered but have announced no reader or writer: {}. They \
         have none, or do not receive from us: check firewalls (UDP 7400 and up) and \
         `--interface`. Or DDS Security separates them from us: check the certificates of both",
        silent.join(", ")
    )
}

/// The name of an endpoint's participant, or the endpoint's GUID if that has no name.
fn owner_name(endpoint: &EndpointInfo) -> String {
    match &*endpoint.participant_name {
        "" => endpoint.guid.to_string(),
        name => name.to_owned(),
    }
}

fn print_pair(pair: &Pair<'_>) {
    let direction = format!("{} -> {}", owner_name(pair.writer), owner_name(pair.reader));
    let direction = plain(&direction);
    if pair.matches() {
        let transport = if pair.shares_memory() { "shared memory" } else { "DDS" };
        output::say(&format!("{} {direction}, by {transport}", paint(GREEN, "match   ")));
    } else {
        output::say(&format!("{} {direction}", paint(RED, "no match")));
    }
    for reason in &pair.reasons {
        let reason = format!("    {reason}\n      {}", reason.remedy());
        output::say(&plain_lines(&reason));
    }
    for hint in &pair.hints {
        output::say(&plain_lines(&format!("    {hint}")));
    }
}

/// A note on other users of this host, with whom no memory is shared.
fn other_users_note() -> Option<String> {
    let others: Vec<String> = tidewire_bus::other_users().iter().map(u32::to_string).collect();
    (!others.is_empty()).then(|| {
        format!(
            "user ids {} run Tidewire on this host, too: memory is shared by processes of one \
             user, with others DDS carries samples. Run all as one user for shared memory",
            others.join(", ")
        )
    })
}

fn pair_json(pair: &Pair<'_>) -> Value {
    let reasons: Vec<Value> = pair.reasons.iter().map(reason_json).collect();
    json!({
        "writer": endpoint_json(pair.writer),
        "reader": endpoint_json(pair.reader),
        "match": pair.matches(),
        "way": if pair.shares_memory() { "shm" } else { "dds" },
        "reasons": reasons,
        "hints": pair.hints,
    })
}

fn endpoint_json(endpoint: &EndpointInfo) -> Value {
    json!({
        "guid": endpoint.guid.to_string(),
        "participant": owner_name(endpoint),
        "type": endpoint.type_name,
        "local": endpoint.local,
    })
}

fn reason_json(reason: &Reason) -> Value {
    let (subject, offered, requested) = match reason {
        Reason::Type { writer, reader } => ("type".into(), json!(writer), json!(reader)),
        Reason::Key { writer: is_keyed } => ("key".into(), json!(is_keyed), json!(!is_keyed)),
        Reason::Policy(mismatch) => {
            (mismatch.policy.to_string(), json!(mismatch.offered), json!(mismatch.requested))
        }
    };
    json!({
        "what": subject,
        "offered": offered,
        "requested": requested,
        "remedy": reason.remedy(),
    })
}
