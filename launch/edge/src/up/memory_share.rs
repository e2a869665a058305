//! Divides the memory limit of a host's cgroup among the nodes that run in it.
//!
//! Each process sizes its buffers by its limit, so nodes that each took the whole of it would be
//! killed together. A node with a `memory` of its own gets that. The rest is divided into *parts*,
//! of which the nodes that hold data get more.

use serde::{Deserialize, Serialize};
use tidewire_memory::MIN_LIMIT_BYTES;

use super::plan::NodePlan;
use crate::kinds::kind::StopPhase;

/// The launcher or agent needs memory too.
const SUPERVISOR_PARTS: u64 = 1;

/// What a node claims of its host's memory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MemoryClaim {
    Bytes(u64),
    Parts(u64),
}

impl MemoryClaim {
    pub fn of(node: &NodePlan) -> Self {
        if let Some(bytes) = node.demand.resources.memory {
            return Self::Bytes(bytes);
        }
        match node.phase {
            StopPhase::Recorder | StopPhase::Viewer => Self::Parts(4),
            StopPhase::Bridge => Self::Parts(2),
            _ => Self::Parts(1),
        }
    }
}

/// The claim of one node, beside those of all nodes of its host. Only the host knows its limit.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MemoryShare {
    pub claim: MemoryClaim,
    /// They include `claim`.
    pub all_claims: Vec<MemoryClaim>,
}

impl MemoryShare {
    /// The limit for the node, unless neither it nor the host has one.
    pub fn limit(&self, host_limit: Option<u64>) -> Option<u64> {
        let bytes = match self.claim {
            MemoryClaim::Bytes(bytes) => bytes,
            MemoryClaim::Parts(parts) => self.bytes_per_part(host_limit?) * parts,
        };
        Some(bytes.max(MIN_LIMIT_BYTES))
    }

    fn bytes_per_part(&self, host_limit: u64) -> u64 {
        let mut unclaimed = host_limit;
        let mut all_parts = SUPERVISOR_PARTS;
        for claim in &self.all_claims {
            match claim {
                MemoryClaim::Bytes(bytes) => unclaimed = unclaimed.saturating_sub(*bytes),
                MemoryClaim::Parts(parts) => all_parts += parts,
            }
        }
        unclaimed / all_parts
    }
}

#[cfg(test)]
mod tests {
    use super::MemoryClaim::{Bytes, Parts};
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn nodes_divide_what_the_declared_limits_leave() {
        let all_claims = vec![Parts(4), Parts(2), Bytes(100 * MIB)];
        let limits = |host_limit| -> Vec<Option<u64>> {
            let share = |claim| MemoryShare { claim, all_claims: all_claims.clone() };
            all_claims.iter().map(|claim| Some(share(*claim).limit(host_limit)? / MIB)).collect()
        };
        assert_eq!(limits(Some(450 * MIB)), [Some(200), Some(100), Some(100)]);
        assert_eq!(limits(Some(50 * MIB)), [Some(16), Some(16), Some(100)]);
        assert_eq!(limits(None), [None, None, Some(100)]);
    }
}
