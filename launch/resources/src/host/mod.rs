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
pub(crate) use tidewire_memory::host::HostMemory;
use tidewire_memory::host::{counter, read};

/// Lets child processes create cgroups. Under cgroup v2 this moves the process into a leaf.
pub fn delegate_cgroups() {
    for hierarchy in ["cpu", "memory"].into_iter().filter_map(cgroup::CgroupHierarchy::of) {
        // The children detect for themselves what is unavailable.
        let _ = hierarchy.open();
    }
}

/// Lists a folder, and skips whatever cannot be read.
fn dir_entries(dir: impl AsRef<Path>) -> impl Iterator<Item = std::fs::DirEntry> {
    std::fs::read_dir(dir).into_iter().flatten().flatten()
}

#[doc(hidden)]
#[deprecated(note = "use `delegate_cgroups`")]
pub use delegate_cgroups as make_room;
