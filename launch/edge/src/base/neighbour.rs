//! The overview of all nodes that the launcher sends to a recorder for its dashboard and metrics.
//!
//! A "neighbour" is any node of the launch file, the recorder included. A "step" is a change that
//! the resource manager has made to one setting of a node.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tidewire_graph::Class;
use tidewire_resources::Step;

use super::node_trouble::NodeTrouble;

/// All nodes of a launch file, and the latest steps of the resource manager.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Neighbourhood {
    pub nodes: Vec<Neighbour>,
    /// The newest step comes first.
    pub steps: Vec<Step>,
}

/// The state of one node, as the launcher sees it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Neighbour {
    /// The node's site, or nothing if the launch file has no sites.
    pub site: String,
    /// The node's name without its site.
    pub name: String,
    /// Built-in kind; empty for other programs.
    pub kind: String,
    /// Whether the node is ready.
    pub up: bool,
    /// Whether the node has finished and will not restart.
    pub ended: bool,
    pub restarts: u32,
    /// The samples that its current process has written and received.
    pub samples: u64,
    /// The URL of its dashboard, if it has one.
    pub page: String,
    pub host: String,
    pub class: Option<Class>,
    /// The scheduling priority, as text for the user.
    pub priority: String,
    /// CPU usage, in cores.
    pub cpu: f64,
    /// Memory usage, in bytes.
    pub memory: u64,
    /// Samples written, by topic.
    pub writes: BTreeMap<String, u64>,
    /// Samples received, by topic, where it counts them.
    pub reads: BTreeMap<String, Option<u64>>,
    /// Only anomaly detectors have this.
    pub detector: Option<Detector>,
    pub troubles: Vec<NodeTrouble>,
}

/// How well a detector keeps up with its topics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Detector {
    pub lag_s: f64,
    pub lost: u64,
}

impl Neighbour {
    /// `site/name`, which is also the name of the node's participant.
    pub fn full_name(&self) -> String {
        if self.site.is_empty() {
            self.name.clone()
        } else {
            format!("{}/{}", self.site, self.name)
        }
    }
}
