//! Resolves a launch file into the plan that the supervisor runs: for each node its program, its
//! complete parameters, the hosts that it may run on, and what it waits for.
//!
//! The launch file calls a node by its short name, and the plan by its full name `site/name`. A
//! "recorder" is a node that writes a recording: `record` or `serve`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidewire_graph::{
    Command, Deployment, Graph, Host, LOCAL, Node, Readiness, Resources, Respawn, RespawnPolicy,
};
use tidewire_resources::Demand;

use super::file_staging::Folders;
use super::protocol::Management;
use super::{demand, program_domain};
use crate::base::bus::Network;
use crate::base::{BusSpec, NodeSpec};
use crate::kinds;
use crate::kinds::kind::{self, LaunchContext, NodeKind, NodeRole, ParamMap, Placement, StopPhase};
use crate::kinds::shared::cluster::is_clustered;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Program {
    /// A built-in kind, in a process of its own.
    Builtin(Box<NodeSpec>),
    External {
        argv: Vec<String>,
        cwd: Option<PathBuf>,
        /// The DDS domain to put into its environment. Launchers of earlier releases send none.
        #[serde(default)]
        domain: Option<u16>,
    },
}

#[derive(Clone, Debug)]
pub struct NodePlan {
    /// Full name: `site/name`.
    pub name: String,
    /// The site it belongs to; empty without sites.
    pub site: String,
    pub program: Program,
    /// An external program has no kind.
    pub kind: Option<&'static NodeKind>,
    pub phase: StopPhase,
    /// Full names of nodes that must be ready before this one starts.
    pub needs: Vec<String>,
    pub readiness: Readiness,
    pub respawn: Respawn,
    /// Environment variables on top of the launcher's.
    pub env: Vec<(String, String)>,
    /// The time between asking the node to stop and killing it.
    pub stop_timeout: Duration,
    /// The folder of the recording, if the node records topics.
    pub recording: Option<PathBuf>,
    /// The resources that the launch file requests for the node.
    pub declared_demand: Demand,
    /// The requested resources, completed with the defaults of the node's kind.
    pub demand: Demand,
    /// The names of the hosts that the node may run on. The list is never empty.
    pub hosts: Vec<String>,
    /// Full name of the recorder whose folder it reads and whose host it shares.
    pub colocated_with: Option<String>,
    /// The bus on which the resource manager publishes its steps for this node. A program that
    /// declares no resources has none, since it may not use a bus at all.
    pub bus: Option<BusSpec>,
}

#[derive(Clone, Debug)]
pub struct Plan {
    /// Every node comes after those that it needs.
    pub nodes: Vec<NodePlan>,
    /// The remote hosts.
    pub hosts: Vec<Host>,
    pub folders: Folders,
}

impl Plan {
    /// Recorders without a folder of their own record under the run's, one folder per site. `types`
    /// are IDL search paths for all nodes.
    pub fn new(
        deployment: &Deployment,
        folders: Folders,
        types: &[PathBuf],
        management: Management,
    ) -> Self {
        let planner = NodePlanner { deployment, output: &folders.output, types, management };
        Self {
            nodes: deployment.graph.nodes.iter().map(|node| planner.plan(node)).collect(),
            hosts: deployment.hosts.clone(),
            folders,
        }
    }

    /// Whether the run ends by itself once its sources have: it has some, and none of them is
    /// endless.
    pub fn has_finite_sources(&self) -> bool {
        let mut sources =
            self.nodes.iter().filter(|node| node.phase == StopPhase::Source).peekable();
        sources.peek().is_some() && sources.all(NodePlan::may_end)
    }
}

impl NodePlan {
    fn may_end(&self) -> bool {
        let has_end = match (&self.program, self.kind) {
            // The kinds that have an end are those that can start over there.
            (Program::Builtin(spec), Some(kind)) => {
                kind.keys().iter().any(|key| key.spec.name == "loop") && spec.params["loop"] != true
            }
            _ => true,
        };
        has_end && self.respawn.policy != RespawnPolicy::Always
    }

    /// Whether its launch file gives it an HTTP server.
    pub fn has_http(&self) -> bool {
        matches!(&self.program, Program::Builtin(spec) if !spec.params["http"].is_null())
    }
}

/// The hosts that a node may run on.
pub fn hosts(deployment: &Deployment, node: &Node) -> Vec<String> {
    if let Some(recorder) = colocated_with(deployment, node) {
        return hosts(deployment, recorder);
    }
    let named = named_hosts(deployment, node);
    if !named.is_empty() {
        return named.to_vec();
    }

    let mut hosts = vec![LOCAL.to_owned()];
    let runs_anywhere =
        kinds::of(node).is_none_or(|(kind, _)| kind.placement == Placement::AnyHost);
    if runs_anywhere {
        hosts.extend(deployment.hosts.iter().map(|host| host.name.clone()));
    }
    hosts
}

/// The hosts that the launch file names for a node.
fn named_hosts<'d>(deployment: &'d Deployment, node: &Node) -> &'d [String] {
    deployment.wishes.get(&node.name).map_or(&[], |placement| &placement.hosts)
}

/// What the plans of all nodes have in common.
struct NodePlanner<'a> {
    deployment: &'a Deployment,
    /// The run's folder.
    output: &'a Path,
    /// IDL search paths for all nodes.
    types: &'a [PathBuf],
    management: Management,
}

impl NodePlanner<'_> {
    fn plan(&self, node: &Node) -> NodePlan {
        let deployment = self.deployment;
        let kind = kinds::of(node).map(|(kind, _)| kind);
        let declared_demand = demand::declared(deployment, node);
        let resources = declared_demand.resources;

        let program = match &node.command {
            Command::Executable { argv, cwd } => Program::External {
                argv: argv.clone(),
                cwd: cwd.clone(),
                domain: program_domain::to_pass(deployment, node),
            },
            Command::Builtin { kind, params } => {
                Program::Builtin(Box::new(self.spec(node, kind, params.clone(), resources)))
            }
        };
        let uses_bus = matches!(program, Program::Builtin(_)) || resources != Resources::default();
        let bus = uses_bus.then(|| BusSpec {
            domain: node.domain,
            network: network(node),
            qos: node.qos.clone(),
            obeys_ros: false,
        });

        NodePlan {
            name: node.participant_name(),
            site: node.site.clone().unwrap_or_default(),
            program,
            kind,
            phase: kind.map_or(StopPhase::Source, |kind| kind.stop_phase),
            needs: node.needs.iter().map(|name| self.full_name(name)).collect(),
            readiness: node.readiness.clone(),
            respawn: node.respawn.clone(),
            env: node.env.clone(),
            stop_timeout: node.stop_timeout,
            recording: records_topics(node).then(|| recording_dir(node, self.output)),
            demand: demand::with_defaults(node, declared_demand.clone()),
            declared_demand,
            hosts: hosts(deployment, node),
            colocated_with: colocated_with(deployment, node).map(Node::participant_name),
            bus,
        }
    }

    /// All that the process of a built-in node is told.
    fn spec(
        &self,
        node: &Node,
        kind_name: &str,
        mut params: ParamMap,
        resources: Resources,
    ) -> NodeSpec {
        let mut remap = BTreeMap::new();
        if let Some(kind) = kinds::find(kind_name) {
            self.add_defaults(node, kind, &mut params);
            for topic in kind.remapped_topics(&params) {
                let name_on_bus = node.topic(&topic);
                remap.insert(topic, name_on_bus);
            }
        }
        let mut types = self.types.to_vec();
        types.extend(take_types(&mut params));

        let is_managed = self.management != Management::Off;
        NodeSpec {
            name: node.participant_name(),
            kind: kind_name.to_owned(),
            domain: node.domain,
            network: network(node),
            types,
            qos: node.qos.clone(),
            remap,
            wait_for: awaited_recorders(&self.deployment.graph, node),
            params: params.into(),
            resources: if is_managed { resources } else { Resources::default() },
            was_at: None,
        }
    }

    /// Adds the parameters whose defaults depend on the launch file or on the run's folder.
    fn add_defaults(&self, node: &Node, kind: &NodeKind, params: &mut ParamMap) {
        let graph = &self.deployment.graph;
        let output = self.output;
        if kind.stop_phase == StopPhase::Recorder {
            params.insert("dir".into(), recording_dir(node, output).display().to_string().into());
        }
        let recording = recording_for(graph, node, output);
        let launch = LaunchContext { graph, node, output, recording: recording.as_deref() };
        (kind.hooks.defaults)(&launch, params);
    }

    fn full_name(&self, name: &str) -> String {
        self.deployment.graph.node(name).map_or_else(|| name.to_owned(), Node::participant_name)
    }
}

fn network(node: &Node) -> Network {
    Network { interfaces: node.interfaces.clone(), peers: node.peers.clone() }
}

/// Removes a node's IDL search paths from its parameters.
pub fn take_types(params: &mut ParamMap) -> Vec<PathBuf> {
    let Some(Value::Array(paths)) = params.remove(kind::TYPES) else { return Vec::new() };
    paths.iter().filter_map(Value::as_str).map(PathBuf::from).collect()
}

/// Whether a node records the topics of its site.
pub fn records_topics(node: &Node) -> bool {
    kinds::of(node).is_some_and(|(kind, _)| kind.hooks.role == NodeRole::RecordsTopics)
}

/// The recorder whose host a node must share, unless the node names a host or a folder.
fn colocated_with<'g>(deployment: &'g Deployment, node: &Node) -> Option<&'g Node> {
    let (kind, params) = kinds::of(node)?;
    let follows_recorder = kind.placement == Placement::WithRecorder
        && named_hosts(deployment, node).is_empty()
        && !params.contains_key("dir");
    if follows_recorder { queried_recorder(&deployment.graph, node) } else { None }
}

/// The folder of a recorder's recording: its `dir`, else named after the site whose topics it
/// records, else after the node.
fn recording_dir(node: &Node, output: &Path) -> PathBuf {
    if let Some((_, params)) = kinds::of(node)
        && let Some(Value::String(dir)) = params.get("dir")
    {
        return dir.into();
    }
    match &node.site {
        Some(site) if records_topics(node) => output.join(site),
        _ => output.join(&node.name),
    }
}

/// The recording that a node queries unless it names one.
pub fn recording_for(graph: &Graph, node: &Node, output: &Path) -> Option<PathBuf> {
    queried_recorder(graph, node).map(|recorder| recording_dir(recorder, output))
}

/// The recorder that a node queries: one that it needs, else the first of its site.
fn queried_recorder<'g>(graph: &'g Graph, node: &Node) -> Option<&'g Node> {
    let is_recorder = |other: &&Node| {
        kinds::of(other).is_some_and(|(kind, _)| kind.stop_phase == StopPhase::Recorder)
    };
    let mut recorders = graph.nodes.iter().filter(is_recorder);
    let needed = recorders.clone().find(|other| node.needs.contains(&other.name));
    needed.or_else(|| recorders.find(|other| other.site == node.site))
}

/// The recorders whose readers a node waits for before it writes. Samples written before their
/// readers exist would be missing from the recording.
fn awaited_recorders(graph: &Graph, node: &Node) -> Vec<String> {
    // Members of a cluster read over DDS only, where participants have no names.
    let is_alone = |other: &Node| kinds::of(other).is_some_and(|(_, params)| !is_clustered(params));
    let needed = node.needs.iter().filter_map(|need| graph.node(need));
    needed
        .filter(|other| other.domain == node.domain && records_topics(other) && is_alone(other))
        .map(Node::participant_name)
        .collect()
}
