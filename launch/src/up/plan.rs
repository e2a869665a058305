//! What the launcher runs: a launch file's graph, resolved to processes.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};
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
use crate::kinds::kind::{self, Kind, LaunchContext, NodeRole, ParamMap, Placement, StopPhase};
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
    /// `None` for an external program.
    pub kind: Option<&'static Kind>,
    pub phase: StopPhase,
    /// Full names of nodes that must be ready before this one starts.
    pub needs: Vec<String>,
    pub readiness: Readiness,
    pub respawn: Respawn,
    /// Environment variables on top of the launcher's.
    pub env: Vec<(String, String)>,
    /// From asking it to stop to killing it.
    pub stop_timeout: Duration,
    /// Where the site's samples are recorded, for recorders.
    pub recording: Option<PathBuf>,
    /// The demand that its launch file declares.
    pub asked: Demand,
    /// The same with the defaults of its kind.
    pub demand: Demand,
    /// Names of the hosts it may run on; never none.
    pub hosts: Vec<String>,
    /// Full name of the recorder whose folder it reads and whose host it shares.
    pub beside: Option<String>,
    /// The bus on which steps are published for it. `None` for a program that declares no resources, which may not use a bus at all.
    pub bus: Option<BusSpec>,
}

#[derive(Clone, Debug)]
pub struct Plan {
    /// Every node after those it needs.
    pub nodes: Vec<NodePlan>,
    /// The remote hosts.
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

    /// Whether the run ends by itself once its sources have: it has some, and none of them is endless.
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
pub fn hosts(all: &Deployment, node: &Node) -> Vec<String> {
    let named = all.wishes.get(&node.name).map(|it| it.hosts.clone()).unwrap_or_default();
    let others = all.hosts.iter().map(|host| host.name.clone());
    match beside(all, node) {
        Some(recorder) => hosts(all, recorder),
        None if !named.is_empty() => named,
        None => [LOCAL.to_owned()]
            .into_iter()
            .chain(others.filter(|_| {
                kinds::of(node).is_none_or(|(kind, _)| kind.placement == Placement::AnyHost)
            }))
            .collect(),
    }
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
        obeys_ros: false,
    });
    let name = node.participant_name();
    let site = node.site.clone().unwrap_or_default();
    let full =
        |name: &String| graph.node(name).map_or_else(|| name.clone(), Node::participant_name);
    let kind = kinds::of(node).map(|(kind, _)| kind);
    let recording = records_topics(node).then(|| folder(node, output));
    let program = match &node.command {
        Command::Executable { argv, cwd } => {
            let domain = program_domain::of(all, node);
            Program::External { argv: argv.clone(), cwd: cwd.clone(), domain }
        }
        Command::Builtin { kind: kind_name, params } => {
            let (mut params, mut written) = (params.clone(), Vec::new());
            if let Some(kind) = kind {
                if kind.stop_phase == StopPhase::Recorder {
                    params.insert("dir".into(), folder(node, output).display().to_string().into());
                }
                let recording = recording_for(graph, node, output);
                let launch = LaunchContext { graph, node, output, recording: recording.as_deref() };
                (kind.hooks.defaults)(&launch, &mut params);
                written = kind.remapped_topics(&params);
            }
            let spec = NodeSpec {
                name: name.clone(),
                kind: kind_name.clone(),
                domain: node.domain,
                network,
                types: types.iter().cloned().chain(take_types(&mut params)).collect(),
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
            Program::Builtin(Box::new(spec))
        }
    };
    NodePlan {
        name,
        site,
        program,
        kind,
        phase: kind.map_or(StopPhase::Source, |kind| kind.stop_phase),
        needs: node.needs.iter().map(full).collect(),
        readiness: node.readiness.clone(),
        respawn: node.respawn.clone(),
        env: node.env.clone(),
        stop_timeout: node.stop_timeout,
        recording,
        demand: demand::with_defaults(node, asked.clone()),
        asked,
        hosts: hosts(all, node),
        beside: beside(all, node).map(Node::participant_name),
        bus,
    }
}

/// Removes a node's IDL search paths from its parameters.
pub fn take_types(params: &mut ParamMap) -> Vec<PathBuf> {
    let list = params.remove(kind::TYPES).unwrap_or_default();
    list.as_array().into_iter().flatten().filter_map(|it| it.as_str()).map(PathBuf::from).collect()
}

/// Whether a node records the topics of its site.
pub fn records_topics(node: &Node) -> bool {
    kinds::of(node).is_some_and(|(kind, _)| kind.hooks.role == NodeRole::RecordsTopics)
}

/// The recorder whose host a node must share, unless the node names a host or a folder.
fn beside<'g>(all: &'g Deployment, node: &Node) -> Option<&'g Node> {
    let (kind, params) = kinds::of(node)?;
    let is_free = all.wishes.get(&node.name).is_none_or(|it| it.hosts.is_empty());
    let follows =
        is_free && kind.placement == Placement::WithRecorder && !params.contains_key("dir");
    recorder(&all.graph, node).filter(|_| follows)
}

/// The folder of a recorder's recording: its `dir`, else named after the site whose topics it records, else after the node.
fn folder(node: &Node, output: &Path) -> PathBuf {
    let name = node.site.as_ref().filter(|_| records_topics(node)).unwrap_or(&node.name);
    let dir = kinds::of(node).and_then(|(_, params)| params.get("dir")?.as_str());
    dir.map_or_else(|| output.join(name), PathBuf::from)
}

/// See [`LaunchContext::recording`].
pub fn recording_for(graph: &Graph, node: &Node, output: &Path) -> Option<PathBuf> {
    recorder(graph, node).map(|recorder| folder(recorder, output))
}

/// The recorder that a node queries: one that it needs, else the first of its site.
fn recorder<'g>(graph: &'g Graph, node: &Node) -> Option<&'g Node> {
    let is_recorder = |other: &&Node| {
        kinds::of(other).is_some_and(|(kind, _)| kind.stop_phase == StopPhase::Recorder)
    };
    let mut recorders = graph.nodes.iter().filter(is_recorder);
    let needed = recorders.clone().find(|other| node.needs.contains(&other.name));
    needed.or_else(|| recorders.find(|other| other.site == node.site))
}

/// The recorders that a node needs. Samples written before their readers exist would be missing from the recording.
fn wait_for(graph: &Graph, node: &Node) -> Vec<String> {
    // Members of a cluster read over DDS only, where participants have no names.
    let is_alone = |other: &Node| kinds::of(other).is_some_and(|(_, params)| !is_clustered(params));
    let needed = node.needs.iter().filter_map(|need| graph.node(need));
    needed
        .filter(|other| other.domain == node.domain && records_topics(other) && is_alone(other))
        .map(Node::participant_name)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sources_stop_first_and_recorders_after_bridges() {
        let phase = |kind| kinds::find(kind).unwrap().stop_phase;
        let order: Vec<_> = ["pump", "detect", "bridge", "record"].map(phase).into();
        assert_eq!(order, StopPhase::SEQUENCE);
        assert_eq!(phase("view"), StopPhase::Viewer);
    }

    #[test]
    fn nodes_that_write_or_read_a_recording_stay_on_its_host() {
        let text = "hosts: {edge: {ssh: edge}}\nsites: {a: {domain: 1}, b: {domain: 2}}\nnodes:\n  \
                      here: {kind: record, site: a}\n  \
                      there: {kind: record, site: b, host: edge}\n  \
                      bell: {kind: alert, site: b, params: {rules: r.yaml}}\n  \
                      pump: {kind: pump, site: a}\n  \
                      eyes: {kind: view, site: a, host: any}\n";
        let options = tidewire_graph::Options { kinds: &kinds::SCHEMAS, ..Default::default() };
        let all = Deployment::parse("a.yaml", text, &options).unwrap();
        let hosts: Vec<String> =
            all.graph.nodes.iter().map(|node| hosts(&all, node).join(" ")).collect();
        assert_eq!(hosts, ["local", "edge", "edge", "local edge", "local edge"]);
    }

    #[test]
    fn a_run_ends_with_its_sources_only_if_all_of_them_can_end() {
        let ends = |nodes: &str| {
            let text = format!("nodes: {{rec: {{kind: record}}, {nodes}}}");
            let options = tidewire_graph::Options { kinds: &kinds::SCHEMAS, ..Default::default() };
            let all = Deployment::parse("a.yaml", &text, &options).unwrap();
            Plan::new(&all, Folders::default(), &[], Management::Off).has_finite_sources()
        };
        assert!(ends("a: {kind: csv, params: {file: a.csv}}, b: {run: [sleep, '1']}"));
        assert!(ends("a: {kind: replay, params: {dir: a}}"));
        assert!(!ends("a: {kind: csv, params: {file: a.csv, loop: true}}"));
        assert!(!ends("a: {run: [sleep, '1'], respawn: always}"));
        assert!(!ends("a: {run: [sleep, '1']}, b: {kind: pump}"));
        assert!(!ends("db: {kind: serve}"));
    }

    #[test]
    fn a_graph_becomes_processes() {
        let text = "sites: {plant: {domain: 42, namespace: north}, lab: {domain: 43, interfaces: [lo]}}\n\
                    nodes:\n  \
                      rec: {kind: record, site: plant}\n  \
                      db: {kind: serve, site: plant, params: {keep: 30d}}\n  \
                      pump1: {kind: pump, site: plant, needs: rec, remap: {current: motor}, params: {seed: 3}}\n  \
                      eyes: {kind: view, site: lab}\n  \
                      bell: {kind: alert, site: plant, params: {rules: r.yaml}}\n  \
                      gong: {kind: alert, site: lab, needs: db, params: {rules: r.yaml, output: gong}}\n  \
                      other: {run: [sleep, '1'], site: lab}\n";
        let options = tidewire_graph::Options { kinds: &kinds::SCHEMAS, ..Default::default() };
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
        assert_eq!(spec("plant/rec").params["dir"], "out/plant");
        assert_eq!(spec("plant/db").params["dir"], "out/db");
        let pump = spec("plant/pump1");
        assert_eq!((pump.domain, pump.wait_for.as_slice()), (42, &["plant/rec".to_owned()][..]));
        assert_eq!(pump.remap["current"], "north/motor");
        assert_eq!(pump.remap["vibration"], "north/vibration");
        assert_eq!(
            (&pump.params["seed"], &pump.params["point"]),
            (&3.into(), &"plant/pump1".into())
        );
        assert_eq!(node("plant/pump1").needs, ["plant/rec"]);
        let (bell, gong) = (spec("plant/bell"), spec("lab/gong"));
        assert_eq!(
            (&bell.params["dir"], &gong.params["dir"]),
            (&"out/plant".into(), &"out/db".into())
        );
        assert_eq!(bell.params["state"], "out/plant-bell.alerts.json");
        assert_eq!((&*bell.remap["alert"], &*gong.remap["gong"]), ("north/alert", "gong"));
        let sites = &spec("lab/eyes").params["sites"];
        assert_eq!(sites[1]["domain"], 43);
        let interfaces = [&sites[0]["interfaces"], &sites[1]["interfaces"]];
        assert_eq!(interfaces, [&serde_json::json!([]), &serde_json::json!(["lo"])]);
        assert_eq!(node("lab/other").phase, StopPhase::Source);
    }
}
