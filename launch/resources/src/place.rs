//! Chooses a host for a node that may run on several, by their free CPUs and memory.
//!
//! ```
//! use tidewire_graph::Resources;
//! use tidewire_resources::place::{Capacity, choose};
//!
//! let mut hosts = [Capacity { processors: 0.5, memory: 8 << 30 }, Capacity { processors: 3.0, memory: 1 << 30 }];
//! let small = Resources::default();
//! let large = Resources { memory: Some(2 << 30), ..Resources::default() };
//! assert_eq!((choose(&hosts, &small), choose(&hosts, &large)), (Some(1), Some(0)));
//! hosts[1].take(&Resources { cpu: Some(2.8), ..small }, None);
//! assert_eq!(choose(&hosts, &small), Some(0));
//! ```

use tidewire_graph::Resources;

use crate::{NodeReading, Reading};

/// A node's assumed usage unless it declares its own.
const DEFAULT_CPUS: f64 = 0.25;
const DEFAULT_MEMORY_BYTES: u64 = 64 << 20;

/// A host's free capacity.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Capacity {
    /// Free CPUs; negative if the host is overcommitted.
    pub processors: f64,
    /// Free memory in bytes.
    pub memory: u64,
}

impl Capacity {
    /// The free capacity at a reading.
    pub fn of(reading: &Reading) -> Self {
        Self { processors: reading.load.free, memory: reading.load.available }
    }

    /// Reserves what a node may use, less the `usage` that the host's reading already includes.
    pub fn take(&mut self, node: &Resources, usage: Option<&NodeReading>) {
        let used_cpus = usage.map_or(0.0, |usage| usage.cpu);
        self.processors -= (node.cpu.unwrap_or(DEFAULT_CPUS) - used_cpus).max(0.0);

        let used_bytes = usage.map_or(0, |usage| usage.memory);
        let further_bytes = node.memory.unwrap_or(DEFAULT_MEMORY_BYTES).saturating_sub(used_bytes);
        self.memory = self.memory.saturating_sub(further_bytes);
    }

    fn fit(&self, node: &Resources) -> HostFit {
        if self.memory >= node.memory.unwrap_or(DEFAULT_MEMORY_BYTES) {
            HostFit::EnoughMemory { free_cpu_percent: (self.processors * 100.0).round() as i64 }
        } else {
            HostFit::ShortOfMemory { free_bytes: self.memory as i64 }
        }
    }
}

/// How well a host suits a node. Greater is better, so the order of the variants matters.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum HostFit {
    ShortOfMemory { free_bytes: i64 },
    EnoughMemory { free_cpu_percent: i64 },
}

/// Chooses the host with the most free CPUs among those with enough memory, else the one with the
/// most memory. Ties go to the first.
pub fn choose(hosts: &[Capacity], node: &Resources) -> Option<usize> {
    // `max_by_key` returns the last of equal items, so the hosts are visited in reverse.
    (0..hosts.len()).rev().max_by_key(|&index| hosts[index].fit(node))
}

#[doc(hidden)]
#[deprecated(note = "use `Capacity`")]
pub type Room = Capacity;
