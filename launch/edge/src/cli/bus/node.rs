//! `tidewire node`: shows the participants of a DDS domain. It also has the hidden subcommands that
//! `tidewire up` starts its nodes with.
//!
//! A *participant* is a program's membership of a domain, and is identified by the *prefix* that
//! the GUIDs of all its writers and readers share. One participant may hold several ROS 2 nodes,
//! which ROS 2 announces separately; a [`Graph`] collects those announcements.

use std::time::Duration;

use anyhow::bail;
use serde_json::{Value, json};
use tidewire_bus::{EndpointInfo, Participant, ParticipantInfo, TopicInfo};

use super::ros::{Graph, await_graph, read_graph};
use super::topic::discovery;
use crate::base::output::{self, plain};
use crate::base::{Activity, Bus, Stop, time};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// List the participants of a domain, of any DDS vendor
    #[command(
        after_help = "Examples:\n  tidewire node list --domain 42\n  tidewire node list --watch\n  tidewire node list --json"
    )]
    List(List),
    /// Show what a participant writes and reads
    #[command(after_help = "Example:\n  tidewire node info plant/pump1 --domain 42")]
    Info(Info),
    /// A built-in node of `tidewire up`
    #[command(hide = true)]
    Run {
        /// JSON of the node
        spec: String,
    },
    /// Any program as a node of `tidewire up`
    #[command(hide = true)]
    Exec {
        /// Program and arguments
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        program: Vec<String>,
    },
    /// The controller of `tidewire up` on a host
    #[command(hide = true)]
    Control {
        /// Name of the host
        host: String,
    },
}

#[derive(Debug, clap::Args)]
pub struct List {
    /// Maximum time for discovery
    #[arg(long, value_name = "TIME", value_parser = time::duration, default_value = "3s")]
    pub timeout: Duration,
    /// Update the list until Ctrl-C
    #[arg(short, long, conflicts_with = "timeout")]
    pub watch: bool,
    #[command(flatten)]
    pub bus: Bus,
}

#[derive(Debug, clap::Args)]
pub struct Info {
    /// Name of the participant or of a ROS 2 node in it, or the start of its GUID prefix in hexadecimal
    #[arg(value_name = "NAME")]
    pub node: String,
    /// Maximum time for discovery
    #[arg(long, value_name = "TIME", value_parser = time::duration, default_value = "3s")]
    pub timeout: Duration,
    #[command(flatten)]
    pub bus: Bus,
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::List(args) => list(args, json),
        Command::Info(args) => info(args, json),
        Command::Run { spec } => crate::up::node_process::run(spec),
        Command::Exec { program } => crate::up::node_process::exec(program),
        Command::Control { host } => crate::up::controller_process::run(host),
    }
}

/// A participant of another process, with its endpoints.
struct DiscoveredNode {
    info: ParticipantInfo,
    ros_nodes: Vec<String>,
    writers: Vec<TopicEndpoint>,
    readers: Vec<TopicEndpoint>,
}

struct TopicEndpoint {
    topic: String,
    info: EndpointInfo,
}

/// All participants but this command's own, sorted by name.
fn discovered_nodes(
    participant: &Participant,
    topics: &[TopicInfo],
    graph: &Graph,
) -> Vec<DiscoveredNode> {
    let mut others: Vec<_> =
        participant.participants().into_iter().filter(|other| !other.own).collect();
    others.sort_by(|a, b| a.name.cmp(&b.name).then(a.prefix.cmp(&b.prefix)));
    others
        .into_iter()
        .map(|info| DiscoveredNode {
            writers: endpoints_of(&info, topics, |topic| &topic.writers),
            readers: endpoints_of(&info, topics, |topic| &topic.readers),
            ros_nodes: graph.nodes_in(&info.prefix).into_iter().map(str::to_owned).collect(),
            info,
        })
        .collect()
}

/// The writers or the readers of `owner`, whichever `side` selects from a topic.
fn endpoints_of(
    owner: &ParticipantInfo,
    topics: &[TopicInfo],
    side: fn(&TopicInfo) -> &[EndpointInfo],
) -> Vec<TopicEndpoint> {
    let mut endpoints = Vec::new();
    for topic in topics {
        for info in side(topic).iter().filter(|info| info.guid.prefix() == owner.prefix) {
            endpoints.push(TopicEndpoint { topic: topic.name.clone(), info: info.clone() });
        }
    }
    endpoints
}

/// Whether `name` refers to the participant.
fn is_called(name: &str, info: &ParticipantInfo, graph: &Graph) -> bool {
    *info.name == *name
        || prefix_text(info).starts_with(name)
        || graph.nodes_in(&info.prefix).contains(&name)
}

fn list(args: &List, json: bool) -> anyhow::Result<()> {
    let participant = args.bus.participant("node-list")?;
    let stop = Stop::at_keyboard()?;
    if args.watch {
        Activity::new(format!("watching the nodes of domain {}", args.bus.domain)).announce();
        // ROS 2 processes announce their nodes with a delay: a later redraw shows them.
        let mut graph = Graph::default();
        return discovery::redraw_until_stopped(&stop, || {
            let topics = participant.topics();
            graph.take(&participant, &topics)?;
            let nodes = discovered_nodes(&participant, &topics, &graph);
            if json {
                Ok(serde_json::to_string(&list_json(&nodes))? + "\n")
            } else {
                Ok(list_text(args, &nodes))
            }
        });
    }

    let topics = discovery::wait_for_topics(&participant, args.timeout, &stop);
    let graph = read_graph(&participant, &topics, &stop)?;
    let nodes = discovered_nodes(&participant, &topics, &graph);
    if json {
        return output::json(&list_json(&nodes));
    }
    output::print(&list_text(args, &nodes));
    Ok(())
}

fn list_json(nodes: &[DiscoveredNode]) -> Vec<Value> {
    let value = |node: &DiscoveredNode| {
        let mut object = identity_json(node);
        object["writers"] = json!(node.writers.len());
        object["readers"] = json!(node.readers.len());
        object
    };
    nodes.iter().map(value).collect()
}

fn list_text(args: &List, nodes: &[DiscoveredNode]) -> String {
    if nodes.is_empty() {
        return output::prose(&format!(
            "no other participant in domain {}; `--domain N` selects another one, `tidewire \
             doctor` checks multicast",
            args.bus.domain
        ));
    }

    let has_ros_nodes = nodes.iter().any(|node| !node.ros_nodes.is_empty());
    let rows = nodes.iter().map(|node| {
        let mut row = vec![
            node.info.name.to_string(),
            prefix_text(&node.info),
            location(&node.info).to_owned(),
            vendor(&node.info),
            node.writers.len().to_string(),
            node.readers.len().to_string(),
        ];
        if has_ros_nodes {
            row.push(node.ros_nodes.join(", "));
        }
        row
    });
    let mut headers = vec!["NODE", "GUID PREFIX", "WHERE", "VENDOR", ">WRITERS", ">READERS"];
    if has_ros_nodes {
        headers.push("ROS 2 NODES");
    }
    output::table(&headers, rows)
}

fn info(args: &Info, json: bool) -> anyhow::Result<()> {
    let participant = args.bus.participant("node-info")?;
    let stop = Stop::at_keyboard()?;

    // The name may be that of a ROS 2 node, so the graph is read during the wait.
    let mut graph = Graph::default();
    let mut outcome = Ok(());
    let topics = discovery::wait_for(&participant, args.timeout, &stop, |topics| {
        outcome = graph.take(&participant, topics);
        let is_wanted =
            |other: &ParticipantInfo| !other.own && is_called(&args.node, other, &graph);
        outcome.is_err() || participant.participants().iter().any(is_wanted)
    });
    outcome?;
    await_graph(&mut graph, &participant, &topics, &stop)?;

    let nodes = discovered_nodes(&participant, &topics, &graph);
    let is_wanted = |node: &&DiscoveredNode| is_called(&args.node, &node.info, &graph);
    let found: Vec<&DiscoveredNode> = nodes.iter().filter(is_wanted).collect();
    if found.is_empty() {
        bail!("no node `{}` in domain {}; {}", args.node, args.bus.domain, alternatives(&nodes));
    }
    if json {
        return output::json_lines(&found.into_iter().map(details_json).collect::<Vec<_>>());
    }
    found.into_iter().for_each(print_details);
    Ok(())
}

/// The names that the user could have asked for.
fn alternatives(nodes: &[DiscoveredNode]) -> String {
    let mut names: Vec<String> = nodes.iter().map(|node| node.info.name.to_string()).collect();
    names.extend(nodes.iter().flat_map(|node| node.ros_nodes.iter().cloned()));
    if names.is_empty() {
        "there is no other participant".to_owned()
    } else {
        format!("there are: {}", names.join(", "))
    }
}

fn print_details(node: &DiscoveredNode) {
    let info = &node.info;
    output::say(&format!("node: {}", plain(&info.name)));
    output::say(&format!(
        "guid prefix: {}, {}, {}",
        prefix_text(info),
        location(info),
        vendor(info)
    ));
    if !node.ros_nodes.is_empty() {
        output::say(&format!("ROS 2 nodes: {}", plain(&node.ros_nodes.join(", "))));
    }
    for (title, endpoints) in [("writes", &node.writers), ("reads", &node.readers)] {
        output::say(&format!("{title}: {}", endpoints.len()));
        for TopicEndpoint { topic, info } in endpoints {
            let policies = output::policies(&info.qos);
            output::say(&format!("  {}  {}  {policies}", plain(topic), plain(&info.type_name)));
        }
    }
}

fn details_json(node: &DiscoveredNode) -> Value {
    let mut object = identity_json(node);
    object["writers"] = node.writers.iter().map(endpoint_json).collect();
    object["readers"] = node.readers.iter().map(endpoint_json).collect();
    object
}

fn endpoint_json(TopicEndpoint { topic, info }: &TopicEndpoint) -> Value {
    json!({
        "topic": topic,
        "type": info.type_name,
        "guid": info.guid.to_string(),
        "qos": info.qos,
    })
}

fn identity_json(node: &DiscoveredNode) -> Value {
    let info = &node.info;
    json!({
        "node": info.name,
        "prefix": prefix_text(info),
        "local": info.local,
        "vendor": vendor(info),
        "ros_nodes": node.ros_nodes,
    })
}

fn prefix_text(info: &ParticipantInfo) -> String {
    tidewire_bus::Guid::prefix_text(&info.prefix)
}

fn location(info: &ParticipantInfo) -> &'static str {
    if info.local { "this host" } else { "remote" }
}

/// The name of a participant's DDS vendor, by the vendor ids that the OMG has assigned.
fn vendor(info: &ParticipantInfo) -> String {
    match info.vendor {
        None => "shared memory only".to_owned(),
        Some([1, 0x01]) => "RTI Connext".to_owned(),
        Some([1, 0x02]) => "OpenSplice".to_owned(),
        Some([1, 0x03]) => "OpenDDS".to_owned(),
        Some([1, 0x06]) => "CoreDX".to_owned(),
        Some([1, 0x0a]) => "RTI Connext Micro".to_owned(),
        Some([1, 0x0f]) => "Fast DDS".to_owned(),
        Some([1, 0x10]) => "Cyclone DDS".to_owned(),
        Some([1, 0x11]) => "GurumDDS".to_owned(),
        Some([1, 0x12]) => "RustDDS".to_owned(),
        Some([1, 0x14]) => "Dust DDS".to_owned(),
        Some([a, b]) => format!("vendor {a}.{b}"),
    }
}
