//! `tidewire topic info`: shows a topic's type, its writers and readers, and the pairs of them
//! whose QoS does not match.
//!
//! A name that is used with several types gets one report for each.

use std::time::Duration;

use anyhow::bail;
use serde_json::{Value, json};
use tidewire_bus::{EndpointInfo, Participant, Segment, TopicInfo, why};
use tidewire_idl::xtypes::{Relation, TypeObjects};
use tidewire_idl::{TypeHandle, TypeRegistry};
use tidewire_qos::Mismatch;

use super::{TYPE_LOOKUP_TIMEOUT, discovery, shared_memory, subscribe, suggest};
use crate::base::edition::with_own_name;
use crate::base::output::{self, RED, YELLOW, paint, plain, plain_lines};
use crate::base::{Bus, Stop, time};
use crate::cli::bus::ros::{Graph, Names, read_graph};
use crate::cli::bus::type_outline::describe;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Topic name
    pub topic: String,
    /// Maximum time for discovery
    #[arg(long, value_name = "TIME", value_parser = time::duration, default_value = "3s")]
    pub timeout: Duration,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

/// Prints the topic's type and endpoints, and the pairs that do not match, with reasons.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let participant = args.bus.participant("topic-info")?;
    let registry = args.bus.registry()?;
    let stop = Stop::at_keyboard()?;

    let name = args.names.on_bus(&args.topic);
    let is_there = |topics: &[TopicInfo]| topics.iter().any(|topic| topic.name == name);
    let topics = discovery::wait_for(&participant, args.timeout, &stop, is_there);
    let found: Vec<_> = topics.iter().filter(|topic| topic.name == name).collect();
    if found.is_empty() {
        let others = suggest::written_topics(&topics, &name);
        bail!("no topic `{name}` in domain {}; {others}", args.bus.domain);
    }

    let graph = read_graph(&participant, &topics, &stop)?;
    let is_only_type = found.len() == 1;
    let mut values = Vec::new();
    for topic in found {
        let details = TopicDetails::gather(&participant, &registry, topic, is_only_type)?;
        if json {
            values.push(details.to_json(args.names, &graph));
        } else {
            details.print(args.names, &graph);
        }
    }
    if json { output::json_lines(&values) } else { Ok(()) }
}

struct TopicDetails<'a> {
    topic: &'a TopicInfo,
    /// Whether the type is shipped, or comes from `--types`.
    is_type_known: bool,
    /// The type that an endpoint announces. It is requested only if the type is not known.
    announced_type: Option<TypeHandle>,
    type_hash: Option<String>,
    /// Each writer with each reader.
    pairs: Vec<why::Pair<'a>>,
    segments: Vec<Segment>,
    /// An explanation, if the topic needs a durability service and has none.
    unserved: Option<String>,
}

impl<'a> TopicDetails<'a> {
    fn gather(
        participant: &Participant,
        registry: &TypeRegistry,
        topic: &'a TopicInfo,
        is_only_type: bool,
    ) -> anyhow::Result<Self> {
        let known_type = registry.get(&topic.type_name);
        let announced_type = match &known_type {
            Some(_) => None,
            // The request names only the topic, so the answer may be another of its types.
            None => request_type(participant, topic)
                .filter(|ty| is_only_type || ty.name == topic.type_name),
        };
        let type_hash = known_type.as_ref().or(announced_type.as_ref()).and_then(type_hash);
        Ok(Self {
            topic,
            is_type_known: known_type.is_some(),
            announced_type,
            type_hash,
            pairs: why::pairs_with_types(participant, topic, TYPE_LOOKUP_TIMEOUT),
            segments: participant.segments(&subscribe::raw_topic(topic))?,
            unserved: why::unserved(participant, topic).map(|advice| with_own_name(&advice).into()),
        })
    }

    fn to_json(&self, names: Names, graph: &Graph) -> Value {
        let topic = self.topic;
        let mismatches = self
            .pairs
            .iter()
            .flat_map(|pair| pair.policies().map(move |mismatch| mismatch_json(pair, mismatch)));
        json!({
            "topic": names.topic(&topic.name),
            "type": names.ty(&topic.type_name),
            "keyed": topic.keyed,
            "type_known": self.is_type_known,
            "type_announced": self.announced_type,
            "type_hash": self.type_hash,
            "writers": endpoints_json(&topic.writers, graph),
            "readers": endpoints_json(&topic.readers, graph),
            "shared_memory": shared_memory::json(&self.segments),
            "unserved": self.unserved,
            "mismatches": mismatches.collect::<Vec<_>>(),
        })
    }

    fn print(&self, names: Names, graph: &Graph) {
        output::say(&format!("topic: {}", plain(&names.topic(&self.topic.name))));
        self.print_type(names);
        output::say(&format!("keyed: {}", if self.topic.keyed { "yes" } else { "no" }));
        print_endpoints("writers", &self.topic.writers, graph);
        print_endpoints("readers", &self.topic.readers, graph);
        shared_memory::print(&self.segments);

        if let Some(unserved) = &self.unserved {
            output::say(&format!("{} {}", paint(YELLOW, "unserved"), plain(unserved)));
        }
        for pair in &self.pairs {
            let writer = &pair.writer.participant_name;
            let reader = &pair.reader.participant_name;
            for mismatch in pair.policies() {
                let line = format!("{writer} does not serve {reader}: {mismatch}");
                output::say(&paint(RED, &plain_lines(&line)));
            }
        }
    }

    fn print_type(&self, names: Names) {
        let note = if self.is_type_known {
            ""
        } else if self.announced_type.is_some() {
            "  (as it is announced)"
        } else {
            "  (unknown here: give its IDL with --types DIR)"
        };
        output::say(&format!("type: {}{note}", plain(&names.ty(&self.topic.type_name))));
        if let Some(hash) = &self.type_hash {
            let origin = if self.is_type_known { ", as known here" } else { "" };
            output::say(&format!("type hash{origin}: {hash}"));
        }
        if let Some(ty) = &self.announced_type {
            for line in describe(ty).lines() {
                output::say(&format!("  {}", plain(line)));
            }
        }
    }
}

fn print_endpoints(title: &str, endpoints: &[EndpointInfo], graph: &Graph) {
    output::say(&format!("{title}: {}", endpoints.len()));
    for endpoint in endpoints {
        let location = if endpoint.local { "this host" } else { "remote" };
        let name = graph.node_of(&endpoint.guid).unwrap_or(&endpoint.participant_name);
        let name = if name.is_empty() { "?".into() } else { plain(name) };
        let policies = output::policies(&endpoint.qos);
        output::say(&format!("  {name}  {}  {location}  {policies}", endpoint.guid));
    }
}

fn endpoints_json(endpoints: &[EndpointInfo], graph: &Graph) -> Value {
    let to_json = |endpoint: &EndpointInfo| {
        json!({
            "guid": endpoint.guid.to_string(),
            "participant": endpoint.participant_name,
            "ros_node": graph.node_of(&endpoint.guid),
            "local": endpoint.local,
            "qos": endpoint.qos,
        })
    };
    endpoints.iter().map(to_json).collect()
}

fn mismatch_json(pair: &why::Pair<'_>, mismatch: &Mismatch) -> Value {
    json!({
        "writer": pair.writer.guid.to_string(),
        "reader": pair.reader.guid.to_string(),
        "policy": mismatch.policy.to_string(),
        "offered": mismatch.offered,
        "requested": mismatch.requested,
        "remedy": mismatch.remedy,
    })
}

/// The hash by which DDS-XTypes identifies the complete type.
fn type_hash(ty: &TypeHandle) -> Option<String> {
    Some(TypeObjects::of(ty).ok()?.hash(Relation::Complete).to_string())
}

/// The type that an endpoint of the topic announces, if the backend can read it.
fn request_type(participant: &Participant, topic: &TopicInfo) -> Option<TypeHandle> {
    if !participant.reads_types() {
        return None;
    }
    participant.discovered_type(&topic.name, TYPE_LOOKUP_TIMEOUT).ok()
}
