//! Reads from `/proc` which processes and threads belong to a node, and what they use.
//!
//! The *root* of a node is the process that the launcher started. Any process may end at any time,
//! so whatever cannot be read counts as nothing.

use std::collections::HashMap;

use super::{counter, dir_entries, read};

// These are numbers of fields in proc_pid_stat(5).
const STAT_FIRST_AFTER_NAME: usize = 3;
const STAT_PARENT_AND_GROUP: usize = 4;
const STAT_CHILDREN_USER_AND_SYSTEM_TICKS: usize = 16;

const NS_PER_TICK: u64 = 10_000_000;

/// Maps each process of the host to its node.
#[derive(Default)]
pub(crate) struct ProcessTrees {
    /// A process of no node has `None`, so that it is not examined again.
    root_by_pid: HashMap<u32, Option<u32>>,
}

impl ProcessTrees {
    /// Forgets the processes that have ended, and classifies the new ones.
    pub fn scan(&mut self, roots: &[u32]) {
        let mut pids = ids_in("/proc");
        // Parents come first, unless pids have wrapped.
        pids.sort_unstable();
        self.root_by_pid.retain(|pid, _| pids.binary_search(pid).is_ok());
        self.root_by_pid.extend(roots.iter().map(|&root| (root, Some(root))));

        for pid in pids {
            if !self.root_by_pid.contains_key(&pid) {
                self.root_by_pid.insert(pid, self.inherited_root(pid));
            }
        }
    }

    /// A process belongs to a node if its parent does, or the leader of its process group.
    fn inherited_root(&self, pid: u32) -> Option<u32> {
        let [parent, group_leader] = stat_pair(pid, STAT_PARENT_AND_GROUP)?;
        self.root_of(parent as u32).or_else(|| self.root_of(group_leader as u32))
    }

    fn root_of(&self, pid: u32) -> Option<u32> {
        *self.root_by_pid.get(&pid)?
    }

    /// Returns the processes of a node, the root first.
    pub fn processes(&self, root: u32) -> Vec<u32> {
        std::iter::once(root).chain(self.descendants(root)).collect()
    }

    /// Returns the processes of a node, without the root.
    pub fn descendants(&self, root: u32) -> impl Iterator<Item = u32> {
        self.root_by_pid
            .iter()
            .filter(move |&(&pid, &owner)| owner == Some(root) && pid != root)
            .map(|(&pid, _)| pid)
    }
}

pub(crate) fn threads(pid: u32) -> Vec<u32> {
    ids_in(&format!("/proc/{pid}/task"))
}

pub(crate) fn thread_name(pid: u32, thread: u32) -> String {
    read(format!("/proc/{pid}/task/{thread}/comm"))
}

/// How long a thread has run, and how long it has waited for a CPU, since its start.
#[derive(Clone, Copy, Default)]
pub(crate) struct ThreadTimes {
    pub ran_ns: u64,
    pub waited_ns: u64,
}

pub(crate) fn thread_times(pid: u32, thread: u32) -> Option<ThreadTimes> {
    let text = read(format!("/proc/{pid}/task/{thread}/schedstat"));
    let mut numbers = text.split(' ').filter_map(|word| word.parse().ok());
    Some(ThreadTimes { ran_ns: numbers.next()?, waited_ns: numbers.next()? })
}

/// Returns the resident memory of a process in bytes, without files and shared memory.
pub(crate) fn private_memory(pid: u32) -> u64 {
    let text = read(format!("/proc/{pid}/statm"));
    let mut page_counts = text.split(' ').skip(1).filter_map(|word| word.parse::<u64>().ok());
    let resident = page_counts.next().unwrap_or(0);
    let shared = page_counts.next().unwrap_or(0);

    // SAFETY: the call takes only an integer.
    let page_bytes = unsafe { libc::sysconf(libc::_SC_PAGESIZE) };
    resident.saturating_sub(shared) * page_bytes.max(0) as u64
}

/// Works like [`private_memory`], but divides the pages that processes share after a fork among
/// them (PSS). This takes milliseconds.
pub(crate) fn proportional_memory(pid: u32) -> u64 {
    match counter(&read(format!("/proc/{pid}/smaps_rollup")), "Pss_Anon:") {
        Some(kib) => kib << 10,
        None => private_memory(pid),
    }
}

/// Returns the CPU time of those children of a process that have ended.
pub(crate) fn ended_children_ns(pid: u32) -> u64 {
    let [user, system] = stat_pair(pid, STAT_CHILDREN_USER_AND_SYSTEM_TICKS).unwrap_or_default();
    (user + system) * NS_PER_TICK
}

/// Reads the field of `/proc/PID/stat` that has the number `first`, and the one after it.
fn stat_pair(pid: u32, first: usize) -> Option<[u64; 2]> {
    let text = read(format!("/proc/{pid}/stat"));
    // The name stands in brackets, and may itself contain blanks and brackets.
    let (_, after_name) = text.rsplit_once(") ")?;
    let mut fields = after_name.split(' ').skip(first - STAT_FIRST_AFTER_NAME);
    Some([fields.next()?.parse().ok()?, fields.next()?.parse().ok()?])
}

/// Returns the entries of a folder whose names are numbers.
fn ids_in(dir: &str) -> Vec<u32> {
    dir_entries(dir).filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}
