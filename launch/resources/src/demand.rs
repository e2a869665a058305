//! What the launcher tells the [`Manager`](crate::Manager) about a node: the resources that its
//! launch file requests, and the ways in which its kind can be tuned while it runs.

use serde::{Deserialize, Serialize};
use tidewire_graph::Resources;

/// The resources that a node requests, and how it can be tuned.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Demand {
    /// A node without a class keeps the priority that it has.
    pub resources: Resources,
    /// The least memory that a node of this kind needs, in bytes.
    pub least_memory: u64,
    /// The CPUs that the node may run on. An empty list allows all.
    pub pin: Vec<usize>,
    /// A niceness from -20 to 19 that overrides that of the class, unless it is 0.
    pub nice: i8,
    /// Which of the node's threads are on the samples' critical path.
    pub urgent: Urgent,
    pub knobs: Knobs,
}

impl Demand {
    /// Whether the node is part of Tidewire. Those are the nodes that release memory on request.
    pub(crate) fn is_builtin(&self) -> bool {
        self.knobs.tidies
    }

    /// Whether the launch file sets a niceness, which replaces the priority of the class.
    pub(crate) fn has_explicit_nice(&self) -> bool {
        self.nice != 0
    }
}

/// The latency-critical threads of a node. They alone get real-time priority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Urgent {
    /// The node is an external program. In the class control all its threads count, else none.
    #[default]
    Unknown,
    /// The main thread of the node.
    Main,
    /// The threads whose names have this prefix.
    Named(String),
}

/// Which parts of a [`Tuning`](crate::Tuning) a node supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Knobs {
    /// The node displays samples, and can thin them out.
    pub shows: bool,
    /// The node waits for samples, and can do so by spinning, by sleeping or in batches.
    pub waits: bool,
    /// The node's default commit interval in ms, if that may change.
    pub commit_ms: Option<u32>,
    /// The node can release memory that it no longer needs.
    pub tidies: bool,
}
