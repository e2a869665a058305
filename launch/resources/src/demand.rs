//! A node's resource requests.

use serde::{Deserialize, Serialize};
use tidewire_graph::Resources;

/// The resources that a node requests, and how it can be tuned.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Demand {
    /// A node without a class keeps the priority that it has.
    pub resources: Resources,
    /// The minimum memory of its kind, in bytes.
    pub least_memory: u64,
    /// CPU affinity; empty: all CPUs.
    pub pin: Vec<usize>,
    /// Niceness from -20 to 19 that overrides its class; 0: that of its class.
    pub nice: i8,
    /// Which of its threads are on the samples' critical path.
    pub urgent: Urgent,
    /// Which tunings it supports.
    pub knobs: Knobs,
}

/// The latency-critical threads of a node. They alone get real-time priority.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Urgent {
    /// An unknown program: all threads in the class control, else none.
    #[default]
    Unknown,
    /// Its main thread.
    Main,
    /// The threads whose names have this prefix.
    Named(String),
}

/// Which parts of a [`Tuning`](crate::Tuning) a node supports.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Knobs {
    /// It can show fewer samples.
    pub shows: bool,
    /// It waits for samples.
    pub waits: bool,
    /// Its default commit interval in ms, if that may change.
    pub commit_ms: Option<u32>,
    /// It can release memory that it no longer needs.
    pub tidies: bool,
}
