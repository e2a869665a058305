//! The processes and threads of a node, and what they have used.

use std::collections::HashMap;

use super::{figure, numbers, read};

/// Knows which node each process of the host belongs to.
#[derive(Default)]
pub(crate) struct Families {
    /// By process: the first process of its node, if it has one.
    heads: HashMap<u32, Option<u32>>,
}

impl Families {
    /// Looks at the processes that are new. One belongs to a node if its parent does, or if it is in the node's process group.
    pub fn look(&mut self, nodes: &[u32]) {
        let mut all = numbers("/proc");
        // Parents first, unless numbers have wrapped.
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

/// Nanoseconds that a thread has run, and has waited for a processor.
pub(crate) fn times(pid: u32, thread: u32) -> Option<[u64; 2]> {
    let text = read(format!("/proc/{pid}/task/{thread}/schedstat"));
    let mut numbers = text.split(' ').filter_map(|it| it.parse().ok());
    Some([numbers.next()?, numbers.next()?])
}

/// Bytes that a process holds: neither files nor shared memory, which others use too.
pub(crate) fn memory(pid: u32) -> u64 {
    let text = read(format!("/proc/{pid}/statm"));
    let mut pages = text.split(' ').skip(1).filter_map(|it| it.parse::<u64>().ok());
    let (resident, shared) = (pages.next().unwrap_or(0), pages.next().unwrap_or(0));
    // SAFETY: the call takes a number alone.
    resident.saturating_sub(shared) * unsafe { libc::sysconf(libc::_SC_PAGESIZE) }.max(0) as u64
}

/// The same, with a page that it shares with a parent or a child counted in part. That takes milliseconds.
pub(crate) fn own_memory(pid: u32) -> u64 {
    figure(&read(format!("/proc/{pid}/smaps_rollup")), "Pss_Anon:")
        .map_or_else(|| memory(pid), |kib| kib << 10)
}

/// Nanoseconds that the ended children of a process have run.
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
