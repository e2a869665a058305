//! What the launcher runs: a launch file's graph, resolved to processes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tidewire_graph::{
    Command, Deployment, Graph, Host, LOCAL, Node, Readiness, Resources, Respawn,
};
use tidewire_resources::Demand;

use super::file_staging::Folders;
use super::protocol::Management;
use crate::base::bus::{Bus, Network};
use crate::kinds::{alert, kind};
use super::demand;

/// Everything a built-in node needs to know; the launcher hands it over as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeSpec {
    /// Full name, its participant's name: `site/name`.
    pub name: String,
    /// Built-in kind.
    pub kind: String,
    /// DDS domain.
    pub domain: u16,
    /// Interfaces and peers.
    pub network: Network,
    /// IDL search paths.
    pub types: Vec<PathBuf>,
    /// `FILE[::PROFILE]`.
    pub qos: Option<String>,
    /// Topic name in code → on the bus.
    pub remap: BTreeMap<String, String>,
    /// Full names of participants that must read before the first sample is written.
    pub wait_for: Vec<String>,
    /// The kind's own options.
    pub params: serde_json::Value,
    /// What its launch file allows it, and asks of it.
    pub resources: Resources,
    /// Where its server was before it came back: open pages wait for it there. It is taken if any free port will do.
    pub was_at: Option<SocketAddr>,
}

impl NodeSpec {
    /// A node of a command, called `name` unless the arguments name it.
    pub fn of(bus: &Bus, name: &str, kind: &str, params: serde_json::Value) -> Self {
        Self {
            name: bus.name.clone().unwrap_or_else(|| name.into()),
            kind: kind.into(),
            domain: bus.domain,
            network: bus.network.clone(),
            types: bus.types.clone(),
            qos: bus.qos.clone(),
            params,
            ..Self::default()
        }
    }
}

/// A domain, and how it is joined.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BusSpec {
    pub domain: u16,
    pub network: Network,
    /// `FILE[::PROFILE]`.
    pub qos: Option<String>,
}

/// What to start.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Program {
    /// A kind of ours, in a process of its own.
    Builtin(Box<NodeSpec>),
    /// Any executable.
    External {
        /// Program and arguments.
        argv: Vec<String>,
        /// Folder it runs in.
        cwd: Option<PathBuf>,
    },
}

/// When a node stops in a shutdown: each phase waits for the one before, so that what the first
/// ones said last still arrives at the last ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Phase {
    /// Writes samples of its own.
    Source,
    /// Writes because of what it reads.
    Detector,
    /// Carries samples to other sites.
    Bridge,
    /// Keeps them.
    Recorder,
    /// Shows them.
    Viewer,
}

impl Phase {
    /// In the order of stopping. A viewer is told first and waited for last: nobody waits for what
    /// it shows.
    pub const STEPS: [Self; 4] = [Self::Source, Self::Detector, Self::Bridge, Self::Recorder];

    /// The phase of a built-in kind; unknown kinds and executables count as sources.
    pub fn of_kind(kind: &str) -> Self {
        match kind {
            "detect" | "forecast" | "stream" | "alert" | "python" => Self::Detector,
            "bridge" => Self::Bridge,
            "record" | "serve" => Self::Recorder,
            "view" => Self::Viewer,
            _ => Self::Source,
        }
    }
}

/// One node of the plan.
#[derive(Clone, Debug, PartialEq)]
pub struct NodePlan {
    /// Full name: `site/name`.
    pub name: String,
    /// The site it belongs to; empty without sites.
    pub site: String,
    /// What to start.
    pub program: Program,
    /// When to stop.
    pub phase: Phase,
    /// Full names of nodes that must be ready before this one starts.
    pub needs: Vec<String>,
    /// When it counts as ready.
    pub readiness: Readiness,
    /// Whether it comes back.
    pub respawn: Respawn,
    /// Environment variables on top of the launcher's.
    pub env: Vec<(String, String)>,
    /// From asking it to stop to killing it.
    pub patience: Duration,
    /// Where the site's samples are recorded, for recorders.
    pub recording: Option<PathBuf>,
    /// What its launch file asks of its host.
    pub asked: Demand,
    /// The same with what is usual for its kind.
    pub demand: Demand,
    /// Names of the hosts it may run on; never none.
    pub hosts: Vec<String>,
    /// Full name of the recorder whose folder it reads, and whose host it goes to.
    pub beside: Option<String>,
    /// Where steps are published for it. A program that declares nothing may have nothing to do with any bus.
    pub bus: Option<BusSpec>,
}

/// A launch file, resolved.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// Every node after those it needs.
    pub nodes: Vec<NodePlan>,
    /// Besides our own.
    pub hosts: Vec<Host>,
    pub folders: Folders,
}

impl Plan {
    /// Recorders without a folder of their own record under the run's, one folder per site. `types` are IDL search paths for all
    /// nodes.
    pub fn new(
        all: &Deployment,
        folders: Folders,
        types: &[PathBuf],
        management: Management,
    ) -> Self {
        let plan = |node| plan(all, node, &folders.output, types, management);
        Self {
            nodes: all.graph.nodes.iter().map(plan).collect(),
            hosts: all.hosts.clone(),
            folders,
        }
    }
}

/// The hosts that a node may run on.
pub fn hosts(all: &Deployment, node: &Node) -> Vec<String> {
    let named = all.wishes.get(&node.name).map(|it| it.hosts.clone()).unwrap_or_default();
    let others = all.hosts.iter().map(|host| host.name.clone());
    match beside(all, node) {
        Some(recorder) => hosts(all, recorder),
        None if !named.is_empty() => named,
        None => [LOCAL.to_owned()]
            .into_iter()
            .chain(others.filter(|_| demand::may_move(node)))
            .collect(),
    }
}

/// The recorder that a node without a host of its own has to be with.
fn beside<'g>(all: &'g Deployment, node: &Node) -> Option<&'g Node> {
    let Command::Builtin { kind, params } = &node.command else { return None };
    let is_free = all.wishes.get(&node.name).is_none_or(|it| it.hosts.is_empty());
    recorder(&all.graph, node).filter(|_| {
        is_free && ["alert", "stream"].contains(&&**kind) && !params.contains_key("dir")
    })
}

fn plan(
    all: &Deployment,
    node: &Node,
    output: &Path,
    types: &[PathBuf],
    management: Management,
) -> NodePlan {
    let (graph, asked) = (&all.graph, demand::asked(all, node));
    let network = Network { interfaces: node.interfaces.clone(), peers: node.peers.clone() };
    let is_known =
        matches!(node.command, Command::Builtin { .. }) || asked.resources != Resources::default();
    let bus = is_known.then(|| BusSpec {
        domain: node.domain,
        network: network.clone(),
        qos: node.qos.clone(),
    });
    let name = node.participant_name();
    let site = node.site.clone().unwrap_or_default();
    let full =
        |name: &String| graph.node(name).map_or_else(|| name.clone(), Node::participant_name);
    let mut recording = None;
    let (program, phase) = match &node.command {
        Command::Executable { argv, cwd } => {
            (Program::External { argv: argv.clone(), cwd: cwd.clone() }, Phase::Source)
        }
        Command::Builtin { kind, params } => {
            let phase = Phase::of_kind(kind);
            let mut params = params.clone();
            if phase == Phase::Recorder {
                let dir = folder(node, output);
                params.insert("dir".into(), dir.display().to_string().into());
                recording = (kind == "record").then_some(dir);
            }
            if kind == "alert" {
                let mut usual = |name: &str, value: String| {
                    params.entry(name).or_insert_with(|| value.into());
                };
                usual("output", alert::OUTPUT.to_owned());
                let state = format!("{}.alerts.json", name.replace('/', "-"));
                usual("state", output.join(state).display().to_string());
                if let Some(recorder) = recorder(graph, node) {
                    usual("dir", folder(recorder, output).display().to_string());
                }
            }
            if kind == "stream"
                && !params.contains_key("dir")
                && let Some(recorder) = recorder(graph, node)
            {
                params.insert("dir".into(), folder(recorder, output).display().to_string().into());
            }
            if kind::has_point(kind) && !params.contains_key("point") {
                params.insert("point".into(), name.clone().into());
            }
            if kind == "view" && !params.contains_key("sites") {
                params.insert("sites".into(), sites(graph));
            }
            if kind == "ingress" && !params.contains_key("prefix") {
                // What comes there has any name: all of them go under the namespace.
                let namespace = &node.namespace;
                let prefix =
                    if namespace.is_empty() { String::new() } else { format!("{namespace}/") };
                params.insert("prefix".into(), prefix.into());
            }
            // The simulators call their topics by plain names; a CSV player by its parameter.
            let written = kind::topics(kind, &params);
            let spec = NodeSpec {
                name: name.clone(),
                kind: kind.clone(),
                domain: node.domain,
                network,
                types: types.iter().cloned().chain(kind::types(&mut params)).collect(),
                qos: node.qos.clone(),
                remap: written
                    .into_iter()
                    .map(|topic| (topic.clone(), node.topic(&topic)))
                    .collect(),
                wait_for: wait_for(graph, node),
                params: params.into(),
                resources: if management == Management::Off {
                    Resources::default()
                } else {
                    asked.resources
                },
                was_at: None,
            };
            (Program::Builtin(Box::new(spec)), phase)
        }
    };
    NodePlan {
        name,
        site,
        program,
        phase,
        needs: node.needs.iter().map(full).collect(),
        readiness: node.readiness.clone(),
        respawn: node.respawn.clone(),
        env: node.env.clone(),
        patience: node.stop_timeout,
        recording,
        demand: demand::usual(node, asked.clone()),
        asked,
        hosts: hosts(all, node),
        beside: beside(all, node).map(Node::participant_name),
        bus,
    }
}

/// Where a node keeps its recording.
fn folder(node: &Node, output: &Path) -> PathBuf {
    // A site's recorder has the folder of its name; what else keeps something, one of its own.
    let own = match (&node.command, &node.site) {
        (Command::Builtin { kind, .. }, Some(site)) if kind == "record" => site,
        _ => &node.name,
    };
    match &node.command {
        Command::Builtin { params, .. } => params.get("dir").and_then(|dir| dir.as_str()),
        Command::Executable { .. } => None,
    }
    .map_or_else(|| output.join(own), PathBuf::from)
}

/// The node whose recording another one asks: one that it needs, or else the first of its site.
pub fn recorder<'g>(graph: &'g Graph, node: &Node) -> Option<&'g Node> {
    let keeps = |other: &&Node| match &other.command {
        Command::Builtin { kind, .. } => Phase::of_kind(kind) == Phase::Recorder,
        Command::Executable { .. } => false,
    };
    let mut recorders = graph.nodes.iter().filter(keeps);
    let needed = recorders.clone().find(|other| node.needs.contains(&other.name));
    needed.or_else(|| recorders.find(|other| other.site == node.site))
}

/// All sites of the graph, as a viewer takes them.
fn sites(graph: &Graph) -> serde_json::Value {
    let site = |s: &tidewire_graph::Site| {
        serde_json::json!({
            "name": s.name, "domain": s.domain, "interfaces": s.interfaces, "peers": s.peers,
        })
    };
    graph.sites.iter().map(site).collect()
}

/// The recorders a node needs: whatever it writes before they read is not in the books.
fn wait_for(graph: &Graph, node: &Node) -> Vec<String> {
    let recorders = node.needs.iter().filter_map(|need| graph.node(need));
    recorders
        .filter(|n| {
            let Command::Builtin { kind, params } = &n.command else { return false };
            // Those of a cluster listen over DDS alone, where they have no name.
            let alone = ["cluster", "join"].iter().all(|name| !params.contains_key(*name));
            n.domain == node.domain && kind == "record" && alone
        })
        .map(Node::participant_name)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_stop_first_and_recorders_after_bridges() {
        let order: Vec<_> = ["pump", "detect", "bridge", "record"].map(Phase::of_kind).into();
        assert_eq!(order, Phase::STEPS);
        assert_eq!(Phase::of_kind("view"), Phase::Viewer);
    }

    #[test]
    fn what_keeps_or_reads_a_recording_does_not_wander() {
        let text = "hosts: {edge: {ssh: edge}}\nsites: {a: {domain: 1}, b: {domain: 2}}\nnodes:\n  \
                      here: {kind: record, site: a}\n  \
                      there: {kind: record, site: b, host: edge}\n  \
                      bell: {kind: alert, site: b, params: {rules: r.yaml}}\n  \
                      pump: {kind: pump, site: a}\n  \
                      eyes: {kind: view, site: a, host: any}\n";
        let options = tidewire_graph::Options { kinds: &kind::KINDS, ..Default::default() };
        let all = Deployment::parse("a.yaml", text, &options).unwrap();
        let hosts: Vec<String> =
            all.graph.nodes.iter().map(|node| hosts(&all, node).join(" ")).collect();
        assert_eq!(hosts, ["local", "edge", "edge", "local edge", "local edge"]);
    }

    #[test]
    fn a_graph_becomes_processes() {
        let text = "sites: {plant: {domain: 42, namespace: north}, lab: {domain: 43, interfaces: [lo]}}\n\
                    nodes:\n  \
                      keeper: {kind: record, site: plant}\n  \
                      door: {kind: serve, site: plant, params: {keep: 30d}}\n  \
                      pump1: {kind: pump, site: plant, needs: keeper, remap: {current: motor}, params: {seed: 3}}\n  \
                      eyes: {kind: view, site: lab}\n  \
                      bell: {kind: alert, site: plant, params: {rules: r.yaml}}\n  \
                      gong: {kind: alert, site: lab, needs: door, params: {rules: r.yaml, output: gong}}\n  \
                      other: {run: [sleep, '1'], site: lab}\n";
        let options = tidewire_graph::Options { kinds: &kind::KINDS, ..Default::default() };
        let all = Deployment::parse("a.yaml", text, &options).unwrap();
        let plan = Plan::new(
            &all,
            Folders { output: "out".into(), ..Folders::default() },
            &[],
            Management::Adaptive,
        );
        let node = |name: &str| plan.nodes.iter().find(|n| n.name == name).unwrap();
        let spec = |name: &str| match &node(name).program {
            Program::Builtin(spec) => spec.clone(),
            Program::External { .. } => panic!("{name} is built in"),
        };
        assert!(
            plan.nodes.iter().filter_map(|it| it.recording.as_ref()).eq([Path::new("out/plant")])
        );
        assert_eq!(spec("plant/keeper").params["dir"], "out/plant");
        assert_eq!(spec("plant/door").params["dir"], "out/door");
        let pump = spec("plant/pump1");
        assert_eq!((pump.domain, pump.wait_for.as_slice()), (42, &["plant/keeper".to_owned()][..]));
        assert_eq!(pump.remap["current"], "north/motor");
        assert_eq!(pump.remap["vibration"], "north/vibration");
        assert_eq!(
            (&pump.params["seed"], &pump.params["point"]),
            (&3.into(), &"plant/pump1".into())
        );
        assert_eq!(node("plant/pump1").needs, ["plant/keeper"]);
        let (bell, gong) = (spec("plant/bell"), spec("lab/gong"));
        assert_eq!(
            (&bell.params["dir"], &gong.params["dir"]),
            (&"out/plant".into(), &"out/door".into())
        );
        assert_eq!(bell.params["state"], "out/plant-bell.alerts.json");
        assert_eq!((&*bell.remap["alert"], &*gong.remap["gong"]), ("north/alert", "gong"));
        let sites = &spec("lab/eyes").params["sites"];
        assert_eq!(sites[1]["domain"], 43);
        let interfaces = [&sites[0]["interfaces"], &sites[1]["interfaces"]];
        assert_eq!(interfaces, [&serde_json::json!([]), &serde_json::json!(["lo"])]);
        assert_eq!(node("lab/other").phase, Phase::Source);
    }
}
