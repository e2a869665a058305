//! The Linux interfaces: what this process is permitted, and how to measure and control others.

mod abilities;
pub(crate) mod cgroup;
pub(crate) mod cpu_latency;
mod findings;
pub(crate) mod load;
pub(crate) mod process;
pub(crate) mod sched;

use std::path::Path;

pub use abilities::{Abilities, Groups};
pub use findings::{Finding, Means};

/// The memory of the host, or of the container that this process runs in, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HostMemory {
    pub total: u64,
    /// What can still be used without swapping.
    pub available: u64,
}

impl HostMemory {
    /// Combines two limits that both apply.
    fn tighter(self, other: Self) -> Self {
        Self { total: self.total.min(other.total), available: self.available.min(other.available) }
    }
}

/// Lets child processes create cgroups. Under cgroup v2 this moves the process into a leaf.
pub fn delegate_cgroups() {
    for hierarchy in ["cpu", "memory"].into_iter().filter_map(cgroup::CgroupHierarchy::of) {
        // The children detect for themselves what is unavailable.
        let _ = hierarchy.open();
    }
}

/// Reads a file of `/proc` or `/sys`; empty if it is missing, or its process has ended.
fn read(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// The number after `name` at the start of a line.
fn counter(text: &str, name: &str) -> Option<u64> {
    text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        if words.next()? != name {
            return None;
        }
        words.next()?.parse().ok()
    })
}

/// Lists a folder, and skips whatever cannot be read.
fn dir_entries(dir: impl AsRef<Path>) -> impl Iterator<Item = std::fs::DirEntry> {
    std::fs::read_dir(dir).into_iter().flatten().flatten()
}

#[doc(hidden)]
#[deprecated(note = "use `delegate_cgroups`")]
pub use delegate_cgroups as make_room;
