//! How a host and its nodes did lately.

use serde::{Deserialize, Serialize};

use crate::{Demand, Move};

/// How busy a host was.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Load {
    /// Processors that nodes may use.
    pub processors: f64,
    /// How many of them were idle.
    pub free: f64,
    /// Threads that run or want to.
    pub runnable: u32,
    /// Share of the time, 0 to 1, in which something waited for a processor (PSI), if the kernel tells.
    pub cpu_pressure: Option<f64>,
    /// The same for disks.
    pub io_pressure: Option<f64>,
    /// The same for memory.
    pub memory_pressure: Option<f64>,
    /// Bytes of memory: the host's, or its container's.
    pub memory: u64,
    /// Bytes of it that can be had without swapping.
    pub available: u64,
}

/// How a node did.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct NodeReading {
    /// Its full name.
    pub name: String,
    /// What it is.
    pub demand: Demand,
    /// Processors that it used.
    pub cpu: f64,
    /// Threads of it that waited for a processor, on average.
    pub waited: f64,
    /// Bytes that it holds.
    pub memory: u64,
    /// Its priority, for people.
    pub priority: String,
    /// How far it says it is behind, ms.
    pub lag_ms: f64,
    /// The 99th percentile of how late it ran or took samples, ns.
    pub late_ns: Option<i64>,
}

/// All that a [`Controller`](crate::Controller) goes by.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Reading {
    /// The host.
    pub load: Load,
    /// Its nodes that work.
    pub nodes: Vec<NodeReading>,
    /// The moves that hold now, oldest first.
    pub moves: Vec<Move>,
    /// Whether a node's share can be lowered and raised again.
    pub weighs: bool,
}
