//! Placement: chooses a host for a node.
//!
//! ```
//! use tidewire_graph::Resources;
//! use tidewire_resources::place::{Capacity, choose};
//!
//! let mut hosts = [Capacity { processors: 0.5, memory: 8 << 30 }, Capacity { processors: 3.0, memory: 1 << 30 }];
//! let (small, large) = (Resources::default(), Resources { memory: Some(2 << 30), ..Resources::default() });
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

    /// Reserves what a node may use beyond its usage at that reading.
    pub fn take(&mut self, node: &Resources, had: Option<&NodeReading>) {
        let (cpu, memory) = had.map_or((0.0, 0), |it| (it.cpu, it.memory));
        self.processors -= (node.cpu.unwrap_or(DEFAULT_CPUS) - cpu).max(0.0);
        self.memory = self
            .memory
            .saturating_sub(node.memory.unwrap_or(DEFAULT_MEMORY_BYTES).saturating_sub(memory));
    }
}

/// Chooses the host with the most free CPUs among those with enough memory, else the one with the
/// most memory. Ties go to the first.
pub fn choose(hosts: &[Capacity], node: &Resources) -> Option<usize> {
    let worth = |memory_headroom: &Capacity| match memory_headroom.memory
        >= node.memory.unwrap_or(DEFAULT_MEMORY_BYTES)
    {
        true => (true, (memory_headroom.processors * 100.0).round() as i64),
        false => (false, memory_headroom.memory as i64),
    };
    hosts
        .iter()
        .enumerate()
        .rev()
        .max_by_key(|(_, memory_headroom)| worth(memory_headroom))
        .map(|(at, _)| at)
}

#[doc(hidden)]
#[deprecated(note = "use `Capacity`")]
pub type Room = Capacity;
