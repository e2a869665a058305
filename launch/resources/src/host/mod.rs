//! The Linux interfaces: what this process is permitted, and how to measure and control others.

mod abilities;
pub(crate) mod cgroup;
pub(crate) mod cpu_latency;
pub(crate) mod load;
pub(crate) mod process;
pub(crate) mod sched;

use std::path::Path;

pub use abilities::{Abilities, Finding, Groups, Means};

/// Lets child processes create cgroups. Under cgroup v2 this moves the process into a leaf.
pub fn delegate_cgroups() {
    for tree in ["cpu", "memory"].into_iter().filter_map(cgroup::Hierarchy::of) {
        // The children detect for themselves what is unavailable.
        let _ = tree.open();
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
        (words.next()? == name).then(|| words.next()?.parse().ok())?
    })
}

/// The entries of a folder whose names are numbers.
fn numbers(dir: impl AsRef<Path>) -> Vec<u32> {
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

#[doc(hidden)]
#[deprecated(note = "use `delegate_cgroups`")]
pub use delegate_cgroups as make_room;
