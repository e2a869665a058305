//! What the manager knows about one running node, and how it measures the node.

use tidewire_transport::latency::Histogram;

use super::memory::{KernelLimits, MemoryUsage};
use super::share::{CpuShare, CpuUsage};
use crate::host::cgroup::Cgroup;
use crate::host::cpu_latency::WakeLatencyRequest;
use crate::host::{HostMemory, process};
use crate::setting::NodeSettings;
use crate::{Demand, MIB, NodeReading, Tuning};

/// A node that uses fewer CPUs than this is idle.
const IDLE_CPUS: f64 = 0.05;

/// One that uses fewer than this hardly runs at all.
const QUIET_CPUS: f64 = 0.01;

/// A cgroup counts as throttled when it comes this close to the limit at which the kernel
/// throttles.
const THROTTLE_MARGIN_BYTES: u64 = 8 * MIB;

pub(super) struct ManagedNode {
    pub pid: u32,
    pub demand: Demand,
    /// The node has finished starting, and has not been asked to stop.
    pub is_ready: bool,
    pub share: CpuShare,
    pub memory_usage: MemoryUsage,
    pub memory_group: Option<Cgroup>,
    /// This keeps idle CPUs awake for the node's deadline until it is dropped.
    pub wake_latency: Option<WakeLatencyRequest>,
    /// The tuning that the node started with, or was last sent.
    pub tuning: Tuning,
    pub lag_ms: f64,
    /// How late the node has woken or taken samples since the last reading.
    pub lateness: Histogram,
    /// The CPUs that the node used at the last reading.
    pub used_cpus: f64,
}

impl ManagedNode {
    pub fn new(
        name: &str,
        pid: u32,
        demand: Demand,
        share: CpuShare,
        memory_group: Option<Cgroup>,
    ) -> Self {
        Self {
            pid,
            tuning: NodeSettings::without_moves(name, &demand).tuning,
            demand,
            is_ready: false,
            share,
            memory_usage: MemoryUsage::default(),
            memory_group,
            wake_latency: None,
            lag_ms: 0.0,
            lateness: Histogram::default(),
            used_cpus: 0.0,
        }
    }

    pub fn is_idle(&self) -> bool {
        self.is_ready && self.used_cpus < IDLE_CPUS
    }

    /// Whether the node is built in, has no priority to enforce, and hardly runs.
    pub fn is_resting_guest(&self) -> bool {
        self.is_ready
            && self.demand.is_builtin()
            && self.share.is_guest()
            && self.used_cpus < QUIET_CPUS
    }

    /// Whether the node needs no close watch.
    pub fn is_quiet(&self) -> bool {
        self.is_resting_guest()
            && self.demand.resources.memory.is_none()
            && self.memory_usage.is_steady()
    }

    /// Records the memory that the node's processes hold together.
    pub fn measure_memory(&mut self, processes: &[u32], host: HostMemory) {
        let mut bytes: u64 = processes.iter().copied().map(process::private_memory).sum();

        // That sum counts pages twice that processes share after a fork. The exact measure is slow,
        // so it is taken only when the node might be stopped.
        let is_over_limit = self.demand.resources.memory.is_some_and(|limit| bytes > limit);
        let is_host_short = host.available < host.total / 4;
        if (is_over_limit || is_host_short) && processes.len() > 1 {
            bytes = processes.iter().copied().map(process::proportional_memory).sum();
        }

        // Shared memory counts only if the kernel would throttle the node for it for ever.
        if let Some(limit) = self.demand.resources.memory
            && let Some(group) = &self.memory_group
        {
            let with_shared = group.unreclaimable();
            if with_shared > KernelLimits::above(limit).throttle - THROTTLE_MARGIN_BYTES {
                bytes = bytes.max(with_shared);
            }
        }
        self.memory_usage.record(bytes);
    }

    pub fn reading(&self, name: &str, usage: &CpuUsage, late_ns: Option<i64>) -> NodeReading {
        NodeReading {
            name: name.to_owned(),
            demand: self.demand.clone(),
            cpu: usage.total,
            waited: usage.waited,
            memory: self.memory_usage.bytes(),
            priority: self.share.description().to_owned(),
            lag_ms: self.lag_ms,
            late_ns,
        }
    }
}
