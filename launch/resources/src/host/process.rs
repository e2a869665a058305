//! The process tree and threads of each node, and their resource usage.

use std::collections::HashMap;

use super::{counter, numbers, read};

/// Maps each process of the host to its node.
#[derive(Default)]
pub(crate) struct ProcessTrees {
    /// For each pid, the first process of its node, if it belongs to one.
    heads: HashMap<u32, Option<u32>>,
}

impl ProcessTrees {
    /// Classifies new processes. One belongs to a node if its parent does, or if it is in the
    /// node's process group.
    pub fn scan(&mut self, nodes: &[u32]) {
        let mut all = numbers("/proc");
        // Parents come first, unless pids have wrapped.
        all.sort_unstable();
        self.heads.retain(|pid, _| all.binary_search(pid).is_ok());
        self.heads.extend(nodes.iter().map(|pid| (*pid, Some(*pid))));
        for pid in all {
            if !self.heads.contains_key(&pid) {
                let kin = stat(pid, 4).into_iter().flatten();
                let head = kin.map(|kin| kin as u32).find_map(|kin| *self.heads.get(&kin)?);
                self.heads.insert(pid, head);
            }
        }
    }

    /// The processes of the node that began with `head`.
    pub fn of(&self, head: u32) -> Vec<u32> {
        let others = self.heads.iter().filter(|(pid, of)| **of == Some(head) && **pid != head);
        [head].into_iter().chain(others.map(|(pid, _)| *pid)).collect()
    }
}

pub(crate) fn threads(pid: u32) -> Vec<u32> {
    numbers(format!("/proc/{pid}/task"))
}

pub(crate) fn name(pid: u32, thread: u32) -> String {
    read(format!("/proc/{pid}/task/{thread}/comm"))
}

/// A thread's CPU time and run-queue wait, in ns.
pub(crate) fn times(pid: u32, thread: u32) -> Option<[u64; 2]> {
    let text = read(format!("/proc/{pid}/task/{thread}/schedstat"));
    let mut numbers = text.split(' ').filter_map(|it| it.parse().ok());
    Some([numbers.next()?, numbers.next()?])
}

/// A process's private resident memory in bytes: without files and shared memory.
pub(crate) fn memory(pid: u32) -> u64 {
    let text = read(format!("/proc/{pid}/statm"));
    let mut pages = text.split(' ').skip(1).filter_map(|it| it.parse::<u64>().ok());
    let (resident, shared) = (pages.next().unwrap_or(0), pages.next().unwrap_or(0));
    // SAFETY: the call takes only an integer.
    resident.saturating_sub(shared) * unsafe { libc::sysconf(libc::_SC_PAGESIZE) }.max(0) as u64
}

/// The same with pages shared after a fork counted proportionally (PSS). It takes milliseconds.
pub(crate) fn own_memory(pid: u32) -> u64 {
    counter(&read(format!("/proc/{pid}/smaps_rollup")), "Pss_Anon:")
        .map_or_else(|| memory(pid), |kib| kib << 10)
}

/// The CPU time of a process's ended children, in ns.
pub(crate) fn children_time(pid: u32) -> u64 {
    // In ticks of 10 ms.
    stat(pid, 16).map_or(0, |[user, system]| (user + system) * 10_000_000)
}

/// Two fields of `/proc/PID/stat`, from the one that has this number in proc_pid_stat(5).
fn stat(pid: u32, first: usize) -> Option<[u64; 2]> {
    let text = read(format!("/proc/{pid}/stat"));
    let mut fields = text.rsplit_once(") ")?.1.split(' ').skip(first - 3);
    Some([fields.next()?.parse().ok()?, fields.next()?.parse().ok()?])
}
