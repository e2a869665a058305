//! Gives one node its share of the CPUs, and measures what it uses.
//!
//! Three mechanisms work together: the weight and the quota of the node's cgroup, the niceness of
//! its threads, and each thread's scheduling policy. *Urgent* threads are those on the samples'
//! critical path, and they alone can be real-time. Real-time threads bypass quotas, so they have a
//! *budget* instead. A node that exceeds it runs without real-time priority during a *probation*,
//! which is counted in the manager's readings, one a second.

use std::collections::HashMap;
use std::io;

use tidewire_graph::Class;

use crate::host::Abilities;
use crate::host::cgroup::{Cgroup, CgroupHierarchy};
use crate::host::process::{self, ThreadTimes};
use crate::host::sched::{self, MAX_NICE, MIN_NICE, SchedPolicy};
use crate::setting::NodeSettings;
use crate::{Demand, Urgent};

/// The budget in CPUs of a node that has no `cpu` limit.
const DEFAULT_REALTIME_BUDGET: f64 = 0.5;

/// The highest budget is less than one CPU, so that a single runaway thread exceeds it.
const MAX_REALTIME_BUDGET: f64 = 0.9;

/// On probation a node's quota keeps it from exceeding its budget, however much it needs. A reading
/// therefore counts in its favour only if it uses at most this share of the budget.
const PROBATION_BUDGET_SHARE: f64 = 0.8;

/// Each probation of a node is twice as long as its last one.
const FIRST_PROBATION_READINGS: u32 = 5;
const MAX_PROBATION_READINGS: u32 = 600;

/// The kernel's I/O priority for a thread that has none of its own.
const DEFAULT_IO_LEVEL: u8 = 4;

/// How a node stands to the other programs of its host.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Rank {
    /// It gets all that its class gives.
    OfClass,
    /// It gets nothing that would put it ahead of an ordinary program.
    Guest,
}

#[derive(Default)]
struct NodeThread {
    is_urgent: bool,
    times: ThreadTimes,
    /// The policy that was last attempted. A failed attempt is not repeated.
    requested_policy: Option<SchedPolicy>,
}

/// How many CPUs a node has used or waited for, on average.
#[derive(Default)]
pub(super) struct CpuUsage {
    pub total: f64,
    /// The part of `total` that counts against the real-time budget.
    pub urgent: f64,
    pub waited: f64,
}

pub(super) struct CpuShare {
    node_name: String,
    pid: u32,
    rank: Rank,
    group: Option<Cgroup>,
    threads: HashMap<u32, NodeThread>,
    /// The CPU time of the ended children of the node's processes, at the last measurement.
    ended_children_ns: u64,
    launcher_nice: i32,
    /// The lowest niceness that the launcher may set.
    min_nice: i32,
    thread_nice: i32,
    /// The weight of the cgroup, expressed as a niceness, if it has been set.
    group_nice: Option<i32>,
    /// The real-time priority that the node may have.
    realtime_priority: Option<u8>,
    /// Readings within the budget that are still needed before the node gets that priority.
    probation_left: u32,
    next_probation: u32,
    description: String,
}

impl CpuShare {
    /// Sets up a process that has just been started. It has no quota or real-time priority yet.
    pub fn new(
        name: &str,
        pid: u32,
        demand: &Demand,
        rank: Rank,
        hierarchy: Option<&CgroupHierarchy>,
        host: &Abilities,
    ) -> Self {
        let group = match hierarchy {
            Some(hierarchy) if needs_cpu_group(demand, rank) => {
                create_cpu_group(name, pid, hierarchy)
            }
            _ => None,
        };
        if !demand.pin.is_empty()
            && let Err(error) = sched::pin(pid, &demand.pin)
        {
            tracing::info!(node = name, %error, "it cannot be pinned");
        }
        if let Some(class) = demand.resources.class
            && (rank == Rank::OfClass || io_level(class) > DEFAULT_IO_LEVEL)
        {
            // A failure matters little, since many I/O schedulers ignore the level anyway.
            let _ = sched::set_io_level(pid, io_level(class));
        }

        let mut share = Self {
            node_name: name.to_owned(),
            pid,
            rank,
            group,
            threads: HashMap::new(),
            ended_children_ns: 0,
            launcher_nice: host.nice,
            min_nice: host.least_nice,
            thread_nice: host.nice,
            group_nice: None,
            realtime_priority: realtime_priority(demand, rank, host),
            // The end of an external program's start-up is unknown, so it needs one quiet reading.
            probation_left: if demand.urgent == Urgent::Unknown { 1 } else { 0 },
            next_probation: FIRST_PROBATION_READINGS,
            description: String::new(),
        };
        share.find_threads(demand, &[pid]);

        // A built-in node is busy while it starts, and nothing waits for it yet. A program's
        // children must inherit its share.
        let nice_offset = if demand.is_builtin() {
            0
        } else {
            NodeSettings::without_moves(name, demand).nice_offset
        };
        share.apply_weight(demand, nice_offset);
        share.apply_policies(demand, None);
        share
    }

    pub fn is_guest(&self) -> bool {
        self.rank == Rank::Guest
    }

    /// Describes the priority that [`Self::apply`] gave, such as "real-time 20, nice -10".
    pub fn description(&self) -> &str {
        &self.description
    }

    /// Sets the node's quota, which would have slowed down its start.
    pub fn finish_startup(&mut self, demand: &Demand, processes: &[u32]) {
        self.find_threads(demand, processes);
        if let Some(group) = &self.group
            && let Some(cpus) = demand.resources.cpu
            && let Err(error) = group.set_quota(cpus)
        {
            tracing::warn!(node = self.node_name, %error, "it has no quota");
        }
    }

    /// A node is busy while it stops, so it gets the priority of its class or the launcher's,
    /// whichever is higher, but never real-time.
    pub fn begin_shutdown(&mut self, demand: &Demand) {
        let nice_offset = NodeSettings::without_moves(&self.node_name, demand).nice_offset;
        self.apply_weight(demand, nice_offset.min(0));
        self.apply_policies(demand, None);
    }

    /// Updates the list of threads, and discards their usage so far.
    fn find_threads(&mut self, demand: &Demand, processes: &[u32]) {
        self.measure(demand, processes, 1.0);
    }

    /// Updates the list of threads, and returns their usage in the `seconds` since the last update.
    pub fn measure(&mut self, demand: &Demand, processes: &[u32], seconds: f64) -> CpuUsage {
        let mut usage = CpuUsage::default();
        let mut known_threads = std::mem::take(&mut self.threads);
        for &pid in processes {
            for id in process::threads(pid) {
                let mut thread = known_threads.remove(&id).unwrap_or_default();
                // This is decided each time, because a thread gets its name only after its start.
                thread.is_urgent = match &demand.urgent {
                    Urgent::Unknown => demand.resources.class == Some(Class::Control),
                    Urgent::Main => id == self.pid,
                    Urgent::Named(prefix) => {
                        thread.is_urgent || process::thread_name(pid, id).starts_with(prefix)
                    }
                };

                let times = process::thread_times(pid, id).unwrap_or(thread.times);
                let ran = mean_cpus(thread.times.ran_ns, times.ran_ns, seconds);
                usage.total += ran;
                usage.waited += mean_cpus(thread.times.waited_ns, times.waited_ns, seconds);
                if thread.is_urgent {
                    usage.urgent += ran;
                }
                self.threads.insert(id, NodeThread { times, ..thread });
            }
        }

        if demand.urgent == Urgent::Unknown {
            // The commands of a script come and go between two readings.
            let children_ns = processes.iter().copied().map(process::ended_children_ns).sum();
            let ran = mean_cpus(self.ended_children_ns, children_ns, seconds);
            self.ended_children_ns = children_ns;
            usage.total += ran;
            usage.urgent += ran;
        }
        usage
    }

    /// Starts or advances the probation of a node whose urgent threads have `used` so many CPUs.
    /// Returns the reason to give if the next [`Self::apply`] changes the priority.
    pub fn enforce_budget(&mut self, demand: &Demand, used: f64, spins: bool) -> Option<String> {
        if self.realtime_priority.is_none() || spins {
            return None;
        }
        let budget =
            demand.resources.cpu.unwrap_or(DEFAULT_REALTIME_BUDGET).min(MAX_REALTIME_BUDGET);
        let is_on_probation = self.probation_left > 0;

        if !is_on_probation && used > budget {
            self.probation_left = self.next_probation;
            self.next_probation = (2 * self.next_probation).min(MAX_PROBATION_READINGS);
            Some(format!("it used {used:.2} CPUs, and real-time threads may use {budget}"))
        } else if is_on_probation && used <= PROBATION_BUDGET_SHARE * budget {
            self.probation_left -= 1;
            Some(format!("it uses {used:.2} CPUs, which is within the real-time budget"))
        } else {
            None
        }
    }

    /// Applies the node's priority. `nice_offset` is added to the launcher's niceness.
    pub fn apply(&mut self, demand: &Demand, nice_offset: i32, spins: bool) {
        self.apply_weight(demand, nice_offset);

        // A real-time thread that spins would starve the kernel's threads.
        let may_be_realtime = self.probation_left == 0 && !spins;
        let allowed = if may_be_realtime { self.realtime_priority } else { None };
        let granted = self.apply_policies(demand, allowed);
        self.description = self.describe(granted);
    }

    fn describe(&self, realtime_priority: Option<u8>) -> String {
        let mut parts = Vec::new();
        if let Some(priority) = realtime_priority {
            parts.push(format!("real-time {priority}"));
        }
        parts.push(format!("nice {}", self.thread_nice));
        if let Some(group_nice) = self.group_nice
            && group_nice != self.thread_nice
        {
            parts.push(format!("weighted as nice {group_nice}"));
        }
        parts.join(", ")
    }

    /// Sets the weight of the cgroup and the niceness of the threads.
    fn apply_weight(&mut self, demand: &Demand, nice_offset: i32) {
        let nice_offset = if self.is_guest() { nice_offset.max(0) } else { nice_offset };
        let wanted = if demand.has_explicit_nice() {
            demand.nice.into()
        } else {
            (self.launcher_nice + nice_offset).clamp(MIN_NICE, MAX_NICE)
        };
        if let Some(group) = &self.group
            && self.group_nice != Some(wanted)
        {
            let is_set = group.set_weight(wanted).is_ok();
            self.group_nice = is_set.then_some(wanted);
        }

        // If niceness could not be lowered again, only the cgroup's weight changes.
        let may_lower_nice = self.min_nice < self.launcher_nice;
        if !may_lower_nice && self.group_nice.is_some() && !demand.has_explicit_nice() {
            return;
        }
        let change = wanted.max(self.min_nice) - self.thread_nice;
        if change > 0 || (change < 0 && may_lower_nice) {
            self.shift_thread_nice(change);
        }
    }

    /// Changes all threads by the same amount, so that they keep their offsets from each other.
    fn shift_thread_nice(&mut self, change: i32) {
        self.thread_nice += change;
        for &id in self.threads.keys() {
            // Either call fails if the thread has ended.
            if let Ok(nice) = sched::nice(id) {
                let _ = sched::set_nice(id, (nice + change).clamp(self.min_nice, MAX_NICE));
            }
        }
    }

    /// Sets the policy of each thread. Returns `realtime` if some thread has that priority now.
    fn apply_policies(&mut self, demand: &Demand, realtime: Option<u8>) -> Option<u8> {
        if demand.resources.class.is_none() || demand.has_explicit_nice() {
            return None;
        }

        let mut granted = None;
        for (&id, thread) in &mut self.threads {
            let is_urgent = thread.is_urgent && self.rank == Rank::OfClass;
            let wanted = choose_policy(demand, is_urgent, realtime);
            if thread.requested_policy != Some(wanted) {
                thread.requested_policy = Some(wanted);
                // The thread may have ended, or have chosen a policy that we never set.
                let Ok(Some(current)) = sched::policy(id) else { continue };
                // An external program outside the class control keeps its own real-time threads.
                if current.is_realtime() && demand.urgent == Urgent::Unknown && !thread.is_urgent {
                    continue;
                }

                if !wanted.is_realtime() {
                    let _ = make_ordinary(id, current, wanted, self.group.as_ref());
                } else if let Err(error) = make_realtime(id, wanted, self.group.as_ref()) {
                    let is_forbidden = error.kind() == io::ErrorKind::PermissionDenied;
                    if is_forbidden && self.realtime_priority.is_some() {
                        self.realtime_priority = None;
                        tracing::warn!(node = self.node_name, %error, "it has no real-time priority");
                    }
                    if let Some(group) = &self.group {
                        let _ = group.move_thread_back(id);
                    }
                    continue;
                }
            }
            if thread.is_urgent {
                granted = realtime;
            }
        }
        granted
    }
}

/// Whether a node needs a cgroup, for a weight or a quota.
///
/// A guest whose weight is never lowered stays out of one. In a cgroup, the niceness of its
/// background threads would count only against its own threads, and not against other programs.
fn needs_cpu_group(demand: &Demand, rank: Rank) -> bool {
    let has_weight = match demand.resources.class {
        Some(Class::Control | Class::Record) => rank == Rank::OfClass,
        Some(Class::Compute | Class::View) => true,
        None => false,
    };
    has_weight || demand.resources.cpu.is_some()
}

fn create_cpu_group(name: &str, pid: u32, hierarchy: &CgroupHierarchy) -> Option<Cgroup> {
    match hierarchy.create_group(name, pid) {
        Ok(group) => Some(group),
        Err(error) => {
            tracing::warn!(node = name, %error, "it has no control group");
            None
        }
    }
}

/// Returns the I/O priority of a class, from 0 (served first) to 7.
fn io_level(class: Class) -> u8 {
    match class {
        Class::Control | Class::Record => 0,
        Class::Compute => 5,
        Class::View => 7,
    }
}

fn realtime_priority(demand: &Demand, rank: Rank, host: &Abilities) -> Option<u8> {
    if demand.has_explicit_nice() || rank == Rank::Guest {
        return None;
    }
    let highest = host.realtime?;
    match demand.resources.class? {
        Class::Control => Some(highest),
        Class::Record if demand.urgent != Urgent::Unknown => Some(highest.div_ceil(2)),
        _ => None,
    }
}

fn choose_policy(demand: &Demand, is_urgent: bool, realtime: Option<u8>) -> SchedPolicy {
    let class = demand.resources.class;
    let must_be_prompt = matches!(class, Some(Class::Control | Class::Record))
        || demand.resources.deadline.is_some();
    if is_urgent && let Some(priority) = realtime {
        SchedPolicy::Realtime(priority)
    } else if is_urgent && must_be_prompt {
        SchedPolicy::ShortSlice
    } else if must_be_prompt || class == Some(Class::Compute) {
        SchedPolicy::Normal
    } else {
        SchedPolicy::Batch
    }
}

/// The node's cgroup may admit no real-time threads, so the thread leaves it first.
fn make_realtime(thread: u32, policy: SchedPolicy, group: Option<&Cgroup>) -> io::Result<()> {
    if let Some(group) = group {
        group.move_thread_out(thread)?;
    }
    sched::set_policy(thread, policy)
}

/// Sets a policy that is not real-time. A thread that was real-time then returns to the cgroup.
fn make_ordinary(
    thread: u32,
    current: SchedPolicy,
    wanted: SchedPolicy,
    group: Option<&Cgroup>,
) -> io::Result<()> {
    sched::set_policy(thread, wanted)?;
    match group {
        Some(group) if current.is_realtime() => group.move_thread_back(thread),
        _ => Ok(()),
    }
}

/// Converts the growth of a CPU time over `seconds` to a number of CPUs.
fn mean_cpus(before_ns: u64, now_ns: u64, seconds: f64) -> f64 {
    now_ns.saturating_sub(before_ns) as f64 / 1e9 / seconds
}
