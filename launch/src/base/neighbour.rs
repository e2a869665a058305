//! The nodes of a graph, as the launcher tells a recorder, which shows them on its page.

use serde::{Deserialize, Serialize};
use tidewire_graph::Class;
use tidewire_resources::Step;
use tidewire_server::Figure;

/// The nodes of the graph, and what was changed for them last.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Neighbourhood {
    pub nodes: Vec<Neighbour>,
    /// The newest first.
    pub steps: Vec<Step>,
}

/// A node of the graph.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Neighbour {
    /// Empty without sites.
    pub site: String,
    /// Without its site.
    pub name: String,
    /// Built-in kind; empty for other programs.
    pub kind: String,
    /// Whether it works now.
    pub up: bool,
    /// Whether it has done its work.
    pub ended: bool,
    /// How often it came back.
    pub restarts: u32,
    /// Samples that it wrote and received.
    pub samples: u64,
    /// Where its page is, if it has one.
    pub page: String,
    /// Where it runs.
    pub host: String,
    /// What it is for.
    pub class: Option<Class>,
    /// For people.
    pub priority: String,
    /// Processors that it uses.
    pub cpu: f64,
    /// Bytes that it holds.
    pub memory: u64,
}

/// The same for `/metrics`.
pub fn figures(all: &Neighbourhood) -> Vec<Figure> {
    let is_same = |one: &Step, other: &Step| *one == Step { time_ns: one.time_ns, ..other.clone() };
    // No two figures may have the same labels.
    let steps = all
        .steps
        .iter()
        .enumerate()
        .filter(|(at, it)| !all.steps[..*at].iter().any(|newer| is_same(it, newer)));
    all.nodes.iter().flat_map(of).chain(steps.map(|(_, it)| step(it))).collect()
}

fn step(Step { time_ns, node, setting, before, after, reason }: &Step) -> Figure {
    let labels = [
        ("node", node),
        ("setting", setting),
        ("before", before),
        ("after", after),
        ("reason", reason),
    ];
    Figure {
        name: "node_step_seconds",
        help: "When one of the last steps of the resource manager was made, since the Unix epoch",
        labels: labels.map(|(name, value)| (name.to_owned(), value.clone())).into(),
        value: *time_ns as f64 / 1e9,
    }
}

fn of(node: &Neighbour) -> Vec<Figure> {
    let labels = [("site", &node.site), ("node", &node.name), ("kind", &node.kind)];
    let labels = labels.into_iter().filter(|(_, value)| !value.is_empty());
    let labels: Vec<_> = labels.map(|(name, value)| (name.to_owned(), value.clone())).collect();
    let one = |name, help, value| Figure { name, help, labels: labels.clone(), value };
    let flag = |is: bool| f64::from(u8::from(is));
    let mut figures = vec![
        one("node_up", "Whether a node of the launch file works", flag(node.up)),
        one("node_ended", "Whether it has done its work", flag(node.ended)),
        one("node_samples_total", "Samples that it wrote and received", node.samples as f64),
        one("node_restarts_total", "How often it came back", f64::from(node.restarts)),
        one("node_processors", "Processors that it uses", node.cpu),
        one("node_memory_held_bytes", "Memory that it holds", node.memory as f64),
    ];
    let mut share = one("node_share", "1 for its host, class and priority", 1.0);
    let labels_of_share = [
        ("host", &*node.host),
        ("class", node.class.map_or("", Class::name)),
        ("priority", &node.priority),
    ];
    share.labels.extend(labels_of_share.map(|(name, value)| (name.to_owned(), value.to_owned())));
    figures.push(share);
    if !node.page.is_empty() {
        let mut page = one("node_page", "1 for the address of its page", 1.0);
        page.labels.push(("page".to_owned(), node.page.clone()));
        figures.push(page);
    }
    figures
}
