//! What Linux offers: how far it lets this process go, and the ways to measure and to steer others.

mod abilities;
pub(crate) mod awake;
pub(crate) mod cgroup;
pub(crate) mod family;
pub(crate) mod load;
pub(crate) mod sched;

pub use abilities::{Abilities, Finding, Groups, Means};

/// Lets the processes that this one starts make control groups. Under cgroup v2 it has to step aside for that.
pub fn make_room() {
    for tree in ["cpu", "memory"].into_iter().filter_map(cgroup::Tree::of) {
        // They find out by themselves what cannot be had.
        let _ = tree.open();
    }
}

use std::path::Path;

/// A file of the kernel; empty if there is none, or its process has ended.
fn read(path: impl AsRef<Path>) -> String {
    std::fs::read_to_string(path).unwrap_or_default()
}

/// The number after `name` at the start of a line.
fn figure(text: &str, name: &str) -> Option<u64> {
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
