//! Measurements of a host and its nodes.

use serde::{Deserialize, Serialize};

use crate::{Demand, Move};

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Load {
    /// CPUs that nodes may use.
    pub processors: f64,
    /// How many of them were idle.
    pub free: f64,
    pub runnable: u32,
    /// Share of the time, 0 to 1, in which a task waited for a CPU (PSI), if the kernel reports it.
    pub cpu_pressure: Option<f64>,
    /// The same for I/O.
    pub io_pressure: Option<f64>,
    /// The same for memory.
    pub memory_pressure: Option<f64>,
    /// Bytes of memory: the host's, or its container's.
    pub memory: u64,
    /// Bytes of it that are available without swapping.
    pub available: u64,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReading {
    /// Its full name.
    pub name: String,
    /// Its resource requests.
    pub demand: Demand,
    /// CPUs that it used.
    pub cpu: f64,
    /// The mean number of its threads that waited for a CPU.
    pub waited: f64,
    /// Its memory usage in bytes.
    pub memory: u64,
    /// A description of its priority.
    pub priority: String,
    /// Its reported lag, ms.
    pub lag_ms: f64,
    /// The 99th percentile of how late it ran or took samples, ns.
    pub late_ns: Option<i64>,
}

/// The input of a [`Controller`](crate::Controller).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reading {
    pub load: Load,
    /// Its running nodes.
    pub nodes: Vec<NodeReading>,
    /// The active moves, oldest first.
    pub moves: Vec<Move>,
    /// Whether a node's CPU weight can be lowered and raised again.
    pub weighs: bool,
}
