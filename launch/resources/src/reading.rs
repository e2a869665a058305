//! What the [`Manager`](crate::Manager) measures on a host once a second.
//!
//! Usage and pressure are averages over the time since the previous reading.

use serde::{Deserialize, Serialize};

use crate::{Demand, Move};

/// The load of the whole host, including programs that are no nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Load {
    /// CPUs that nodes may use.
    pub processors: f64,
    /// How many of them were idle.
    pub free: f64,
    /// The threads that ran or waited for a CPU at the moment of the reading.
    pub runnable: u32,
    /// Share of the time, 0 to 1, in which a task waited for a CPU (PSI), if the kernel reports it.
    pub cpu_pressure: Option<f64>,
    /// The share of the time in which a task waited for I/O.
    pub io_pressure: Option<f64>,
    /// The share of the time in which a task waited for memory.
    pub memory_pressure: Option<f64>,
    /// Bytes of memory: the host's, or its container's.
    pub memory: u64,
    /// Bytes of it that are available without swapping.
    pub available: u64,
}

/// The usage and the latency of one node, with all its processes.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReading {
    /// The node's full name.
    pub name: String,
    /// The node's resource requests.
    pub demand: Demand,
    /// The mean number of CPUs that the node used.
    pub cpu: f64,
    /// The mean number of its threads that waited for a CPU.
    pub waited: f64,
    /// The node's memory usage in bytes.
    pub memory: u64,
    /// The node's priority in words, such as "real-time 20, nice -10".
    pub priority: String,
    /// How far the node is behind its samples, by its own report.
    pub lag_ms: f64,
    /// The 99th percentile of how late it ran or took samples, ns.
    pub late_ns: Option<i64>,
}

/// The input of a [`Controller`](crate::Controller).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reading {
    pub load: Load,
    /// The nodes that have finished starting and have not been asked to stop.
    pub nodes: Vec<NodeReading>,
    /// The active moves, oldest first.
    pub moves: Vec<Move>,
    /// Whether a node's CPU weight can be lowered and raised again.
    pub weighs: bool,
}
