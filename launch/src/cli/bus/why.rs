//! `tidewire why`: which writers and readers of a topic match, and why the others do not.

use std::time::Duration;

use anyhow::bail;
use serde_json::{Value, json};
use tidewire_bus::why::{self, Pair, Reason};
use tidewire_bus::{EndpointInfo, Participant, TopicInfo};

use super::ros::Names;
use super::topic::discovery;
use crate::base::output::{self, paint, plain, plain_lines};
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
    let both = |t: &TopicInfo| t.name == name && !t.writers.is_empty() && !t.readers.is_empty();
    let is_there = |topics: &[TopicInfo]| topics.iter().any(both);
    let topics = discovery::found(&participant, args.timeout, &Stop::at_keyboard()?, is_there);
    let lookalikes = why::lookalikes(&name, &topics);
    let Some(topic) = topics.iter().find(|t| t.name == name) else {
        let mut advice = discovery::others(&topics, &name);
        if let Some(other) = lookalikes.first() {
            advice = format!("but there is `{}`: names must match exactly", other.name);
        }
        let settings = ros::explanation(&args.bus).map(|it| format!("\n{it}")).unwrap_or_default();
        bail!(
            "no writer or reader for topic `{name}` in domain {}; {advice}{}{settings}",
            args.bus.domain,
            silent(&participant, &topics)
        );
    };
    let pairs = why::pairs_with_types(&participant, topic, args.timeout);
    let missing = missing(topic, &lookalikes);
    let settings = if missing.is_some() { ros::explanation(&args.bus) } else { None };
    let fine = missing.is_none() && pairs.iter().all(Pair::matches);
    if json {
        output::json(&json!({
            "topic": topic.name,
            "domain": args.bus.domain,
            "writers": topic.writers.len(),
            "readers": topic.readers.len(),
            "pairs": pairs.iter().map(pair_json).collect::<Vec<_>>(),
            "missing": missing,
            "ros_settings": settings,
            "other_users": tidewire_bus::other_users(),
            "unserved": why::unserved(&participant, topic),
            "lookalikes": lookalikes.iter().map(|t| &t.name).collect::<Vec<_>>(),
        }))?;
    } else {
        print_report(topic, &pairs, missing.as_deref(), args.bus.domain, &participant, &topics);
        if let Some(settings) = &settings {
            output::say(&plain_lines(&format!("    {settings}")));
        }
    }
    if fine { Ok(()) } else { Err(AlreadyReported.into()) }
}

/// Which side is missing, and a similar topic that may be meant.
fn missing(topic: &TopicInfo, lookalikes: &[&TopicInfo]) -> Option<String> {
    let (side, other) = match (topic.writers.is_empty(), topic.readers.is_empty()) {
        (false, false) => return None,
        (true, _) => ("it has no writer", lookalikes.iter().find(|t| !t.writers.is_empty())),
        (_, true) => ("it has no reader", lookalikes.iter().find(|t| !t.readers.is_empty())),
    };
    Some(match other {
        Some(other) => format!(
            "{side}, but there is `{}`: names must match exactly, and ROS 2 puts `rt/` \
             before its topics",
            other.name
        ),
        None => side.to_owned(),
    })
}

/// A note on participants that announce no endpoints. Often they do not receive our discovery traffic.
fn silent(participant: &Participant, topics: &[TopicInfo]) -> String {
    let speaks = |prefix: &[u8; 12]| {
        let endpoints = topics.iter().flat_map(|t| t.writers.iter().chain(&t.readers));
        endpoints.into_iter().any(|e| e.guid.prefix() == *prefix)
    };
    let silent: Vec<String> = participant
        .participants()
        .into_iter()
        .filter(|p| !p.own && !p.local && !speaks(&p.prefix))
        .map(|p| p.name.to_string())
        .collect();
    if silent.is_empty() {
        return String::new();
    }
    format!(
        "\nparticipants that were discovered but have announced no reader or writer: {}. They have none, or do not receive from \
         us: check firewalls (UDP 7400 and up) and `--interface`. Or DDS Security separates them from us: check the certificates \
         of both",
        silent.join(", ")
    )
}

fn name(endpoint: &EndpointInfo) -> String {
    match &*endpoint.participant_name {
        "" => endpoint.guid.to_string(),
        name => name.to_owned(),
    }
}

fn print_report(
    topic: &TopicInfo,
    pairs: &[Pair<'_>],
    missing: Option<&str>,
    domain: u16,
    participant: &Participant,
    topics: &[TopicInfo],
) {
    output::say(&format!(
        "{} in domain {domain}: {}, {}",
        plain(&topic.name),
        output::number(topic.writers.len() as u64, "writer"),
        output::number(topic.readers.len() as u64, "reader")
    ));
    for pair in pairs {
        let way = format!("{} -> {}", name(pair.writer), name(pair.reader));
        let way = plain(&way);
        if pair.matches() {
            let by = if pair.shares_memory() { "shared memory" } else { "DDS" };
            output::say(&format!("{} {way}, by {by}", paint("32", "match   ")));
        } else {
            output::say(&format!("{} {way}", paint("31", "no match")));
        }
        for reason in &pair.reasons {
            let reason = format!("    {reason}\n      {}", reason.remedy());
            output::say(&plain_lines(&reason));
        }
        for hint in &pair.hints {
            output::say(&plain_lines(&format!("    {hint}")));
        }
    }
    if pairs.iter().any(|pair| pair.matches() && !pair.shares_memory())
        && let Some(users) = users()
    {
        output::say(&users);
    }
    if let Some(unserved) = why::unserved(participant, topic) {
        output::say(&format!("{} {}", paint("33", "unserved"), plain(&unserved)));
    }
    if let Some(missing) = missing {
        let missing = format!("{missing}{}", silent(participant, topics));
        output::say(&format!("{} {}", paint("31", "no match"), plain_lines(&missing)));
    }
}

/// A note on other users of this host, with whom no memory is shared.
fn users() -> Option<String> {
    let others: Vec<String> = tidewire_bus::other_users().iter().map(u32::to_string).collect();
    (!others.is_empty()).then(|| {
        format!(
            "user ids {} run Tidewire on this host, too: memory is shared by processes of one user, with \
             others DDS carries samples. Run all as one user for shared memory",
            others.join(", ")
        )
    })
}

fn pair_json(pair: &Pair<'_>) -> Value {
    let end = |e: &EndpointInfo| json!({ "guid": e.guid.to_string(), "participant": name(e), "type": e.type_name, "local": e.local });
    let reasons: Vec<Value> = pair
        .reasons
        .iter()
        .map(|reason| {
            let (what, offered, requested) = match reason {
                Reason::Type { writer, reader } => ("type".into(), json!(writer), json!(reader)),
                Reason::Key { writer } => ("key".into(), json!(writer), json!(!writer)),
                Reason::Policy(m) => (m.policy.to_string(), json!(m.offered), json!(m.requested)),
            };
            json!({ "what": what, "offered": offered, "requested": requested, "remedy": reason.remedy() })
        })
        .collect();
    json!({
        "writer": end(pair.writer),
        "reader": end(pair.reader),
        "match": pair.matches(),
        "way": if pair.shares_memory() { "shm" } else { "dds" },
        "reasons": reasons,
        "hints": pair.hints,
    })
}
