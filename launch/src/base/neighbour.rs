//! The overview of all nodes that the launcher sends to a recorder for its dashboard and metrics.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_graph::Class;
use tidewire_resources::Step;
use tidewire_server::Metric;

/// All nodes of a launch file, and the latest steps of the resource manager.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Neighbourhood {
    pub nodes: Vec<Neighbour>,
    /// The newest first.
    pub steps: Vec<Step>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Neighbour {
    /// Empty without sites.
    pub site: String,
    /// Without its site.
    pub name: String,
    /// Built-in kind; empty for other programs.
    pub kind: String,
    pub up: bool,
    pub ended: bool,
    pub restarts: u32,
    pub samples: u64,
    /// The URL of its dashboard, if it has one.
    pub page: String,
    pub host: String,
    pub class: Option<Class>,
    /// Its scheduling priority, as text.
    pub priority: String,
    /// CPU usage, in cores.
    pub cpu: f64,
    /// Memory usage, in bytes.
    pub memory: u64,
    /// Samples written, by topic.
    pub writes: BTreeMap<String, u64>,
    /// Samples received, by topic, where it counts them.
    pub reads: BTreeMap<String, Option<u64>>,
    /// Set if it is a detector.
    pub detector: Option<Detector>,
}

/// How well a detector keeps up with its topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Detector {
    pub lag_s: f64,
    pub lost: u64,
}

impl Neighbour {
    /// The name of its participant.
    pub fn full_name(&self) -> String {
        match self.site.is_empty() {
            true => self.name.clone(),
            false => format!("{}/{}", self.site, self.name),
        }
    }
}

/// The overview as metrics for `/metrics`.
pub fn figures(all: &Neighbourhood) -> Vec<Metric> {
    let is_same = |one: &Step, other: &Step| *one == Step { time_ns: one.time_ns, ..other.clone() };
    // No two series of a metric may have the same labels.
    let steps = all
        .steps
        .iter()
        .enumerate()
        .filter(|(at, it)| !all.steps[..*at].iter().any(|newer| is_same(it, newer)));
    all.nodes.iter().flat_map(of).chain(steps.map(|(_, it)| step(it))).collect()
}

fn step(Step { time_ns, node, setting, before, after, reason }: &Step) -> Metric {
    let labels = [
        ("node", node),
        ("setting", setting),
        ("before", before),
        ("after", after),
        ("reason", reason),
    ];
    Metric {
        name: "node_step_seconds",
        help: "Unix time of a recent step of the resource manager",
        labels: labels.map(|(name, value)| (name.to_owned(), value.clone())).into(),
        value: *time_ns as f64 / 1e9,
    }
}

fn of(node: &Neighbour) -> Vec<Metric> {
    let labels = [("site", &node.site), ("node", &node.name), ("kind", &node.kind)];
    let labels = labels.into_iter().filter(|(_, value)| !value.is_empty());
    let labels: Vec<_> = labels.map(|(name, value)| (name.to_owned(), value.clone())).collect();
    let one = |name, help, value| Metric { name, help, labels: labels.clone(), value };
    let flag = |is: bool| f64::from(u8::from(is));
    let mut figures = vec![
        one("node_up", "Whether a node of the launch file is ready", flag(node.up)),
        one("node_ended", "Whether the node has finished", flag(node.ended)),
        one("node_samples_total", "Samples that the node wrote and received", node.samples as f64),
        one("node_restarts_total", "Restarts of the node", f64::from(node.restarts)),
        one("node_processors", "CPU usage of the node, in cores", node.cpu),
        one("node_memory_held_bytes", "Memory usage of the node", node.memory as f64),
    ];
    let mut share = one("node_share", "1, with the node's host, class and priority as labels", 1.0);
    let labels_of_share = [
        ("host", &*node.host),
        ("class", node.class.map_or("", Class::name)),
        ("priority", &node.priority),
    ];
    share.labels.extend(labels_of_share.map(|(name, value)| (name.to_owned(), value.to_owned())));
    figures.push(share);
    if !node.page.is_empty() {
        let mut page = one("node_page", "1, with the URL of the node's dashboard as a label", 1.0);
        page.labels.push(("page".to_owned(), node.page.clone()));
        figures.push(page);
    }
    if let Some(Detector { lag_s, lost }) = node.detector {
        let detector = [
            one("detector_lag_seconds", "How far a detector is behind its topics", lag_s),
            one("detector_lost_total", "Samples that a detector has missed", lost as f64),
        ];
        figures.extend(detector.map(|mut metric| {
            metric.labels.retain(|(name, _)| name != "kind");
            metric
        }));
    }
    figures
}
