//! Which host a node goes to.
//!
//! ```
//! use tidewire_graph::Resources;
//! use tidewire_resources::place::{Room, choose};
//!
//! let mut hosts = [Room { processors: 0.5, memory: 8 << 30 }, Room { processors: 3.0, memory: 1 << 30 }];
//! let (small, large) = (Resources::default(), Resources { memory: Some(2 << 30), ..Resources::default() });
//! assert_eq!((choose(&hosts, &small), choose(&hosts, &large)), (Some(1), Some(0)));
//! hosts[1].take(&Resources { cpu: Some(2.8), ..small }, None);
//! assert_eq!(choose(&hosts, &small), Some(0));
//! ```

use tidewire_graph::Resources;

use crate::{NodeReading, Reading};

/// What a node is expected to take unless it says so.
const PROCESSORS: f64 = 0.25;
const MEMORY: u64 = 64 << 20;

/// What a host has left.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Room {
    /// Below 0 if more is promised than there is.
    pub processors: f64,
    /// Bytes.
    pub memory: u64,
}

impl Room {
    /// What was free at a reading.
    pub fn of(reading: &Reading) -> Self {
        Self { processors: reading.load.free, memory: reading.load.available }
    }

    /// Sets aside what a node may take besides what it had taken at that reading.
    pub fn take(&mut self, node: &Resources, had: Option<&NodeReading>) {
        let (cpu, memory) = had.map_or((0.0, 0), |it| (it.cpu, it.memory));
        self.processors -= (node.cpu.unwrap_or(PROCESSORS) - cpu).max(0.0);
        self.memory =
            self.memory.saturating_sub(node.memory.unwrap_or(MEMORY).saturating_sub(memory));
    }
}

/// Of the hosts with memory enough the one with most processors free; else the one with most memory. Of equal ones the first.
pub fn choose(hosts: &[Room], node: &Resources) -> Option<usize> {
    let worth = |room: &Room| match room.memory >= node.memory.unwrap_or(MEMORY) {
        true => (true, (room.processors * 100.0).round() as i64),
        false => (false, room.memory as i64),
    };
    hosts.iter().enumerate().rev().max_by_key(|(_, room)| worth(room)).map(|(at, _)| at)
}
