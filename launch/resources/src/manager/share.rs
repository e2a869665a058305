//! A node's CPU share: its threads, their priorities and its cgroup.

use std::collections::HashMap;

use tidewire_graph::Class;

use crate::host::Abilities;
use crate::host::cgroup::{Cgroup, Hierarchy};
use crate::host::process;
use crate::host::sched::{self, Policy};
use crate::setting::Setting;
use crate::{Demand, Urgent};

/// The CPU budget of a node's real-time threads, unless it has a `cpu`. They bypass quotas.
const DEFAULT_REALTIME_BUDGET: f64 = 0.5;

/// The highest such budget, which one runaway thread exceeds.
const MAX_REALTIME_BUDGET: f64 = 0.9;

/// Readings within budget before a demoted node regains real-time priority; doubles each time.
const PROBATION_READINGS: u32 = 5;

struct Thread {
    is_urgent: bool,
    /// As [`process::times`].
    times: [u64; 2],
    /// The policy that we have set.
    policy: Option<Policy>,
}

/// CPUs that a node has used or waited for.
#[derive(Default)]
pub(super) struct Usage {
    pub cpu: f64,
    pub urgent: f64,
    pub waited: f64,
}

pub(super) struct Share {
    name: String,
    pid: u32,
    group: Option<Cgroup>,
    threads: HashMap<u32, Thread>,
    /// The CPU time of its processes' ended children, in ns.
    children: u64,
    /// The launcher's niceness, and the lowest that it may set.
    base: i32,
    min_nice: i32,
    /// The niceness of its threads, and the weight of its cgroup as a niceness.
    nice: i32,
    weight: Option<i32>,
    /// The real-time priority that it may have.
    realtime: Option<u8>,
    /// Readings within budget still needed before it gets that priority.
    wait: u32,
    probation: u32,
    description: String,
}

impl Share {
    pub fn new(
        name: &str,
        pid: u32,
        demand: &Demand,
        tree: Option<&Hierarchy>,
        host: &Abilities,
    ) -> Self {
        let class = demand.resources.class;
        let warn =
            |what: &str, error: &std::io::Error| tracing::warn!(node = name, %error, "{what}");
        let tree = tree.filter(|_| class.is_some() || demand.resources.cpu.is_some());
        let group = tree.and_then(|tree| {
            tree.group(name, pid).inspect_err(|it| warn("it has no control group", it)).ok()
        });
        if !demand.pin.is_empty() {
            sched::pin(pid, &demand.pin)
                .unwrap_or_else(|error| tracing::info!(node = name, %error, "it cannot be pinned"));
        }
        if let Some(class) = class {
            // Many I/O schedulers ignore it.
            let _ = sched::set_io_level(pid, [0, 0, 5, 7][class as usize]);
        }
        let realtime = host.realtime.filter(|_| demand.nice == 0).and_then(|budget| match class? {
            Class::Control => Some(budget),
            Class::Record if demand.urgent != Urgent::Unknown => Some(budget.div_ceil(2)),
            _ => None,
        });
        let mut share = Self {
            name: name.to_owned(),
            pid,
            group,
            threads: HashMap::new(),
            children: 0,
            base: host.nice,
            min_nice: host.least_nice,
            nice: host.nice,
            weight: None,
            realtime,
            // The end of a foreign program's start-up is unknown.
            wait: u32::from(demand.urgent == Urgent::Unknown),
            probation: PROBATION_READINGS,
            description: String::new(),
        };
        share.measure(demand, &[pid], 1.0);
        // A built-in node is busy while it starts, and nothing waits for it yet. A program's
        // children must inherit its share.
        let nice = if demand.knobs.tidies { 0 } else { Setting::of(name, demand, &[], false).nice };
        share.apply_weight(demand, nice);
        share.schedule(demand, None);
        share
    }

    /// A description of its priority.
    pub fn description(&self) -> &str {
        &self.description
    }

    pub fn begin(&mut self, demand: &Demand, processes: &[u32]) {
        self.measure(demand, processes, 1.0);
        if let Some((group, cpu)) = self.group.as_ref().zip(demand.resources.cpu) {
            group.set_quota(cpu).unwrap_or_else(
                |error| tracing::warn!(node = self.name, %error, "it has no quota"),
            );
        }
    }

    /// For shutdown, when it is busy: the priority of its class or higher, but never real-time.
    pub fn end(&mut self, demand: &Demand) {
        self.apply_weight(demand, Setting::of(&self.name, demand, &[], false).nice.min(0));
        self.schedule(demand, None);
    }

    /// Finds its threads, and returns their usage over the last `seconds`.
    pub fn measure(&mut self, demand: &Demand, processes: &[u32], seconds: f64) -> Usage {
        let (mut usage, mut known) = (Usage::default(), std::mem::take(&mut self.threads));
        for (pid, id) in
            processes.iter().flat_map(|pid| process::threads(*pid).into_iter().map(|id| (*pid, id)))
        {
            let mut thread = known.remove(&id).unwrap_or(Thread {
                is_urgent: false,
                times: [0; 2],
                policy: None,
            });
            // A thread gets its name after its start.
            thread.is_urgent = match &demand.urgent {
                Urgent::Unknown => demand.resources.class == Some(Class::Control),
                Urgent::Main => id == self.pid,
                Urgent::Named(name) => thread.is_urgent || process::name(pid, id).starts_with(name),
            };
            let times = process::times(pid, id).unwrap_or(thread.times);
            let [ran, waited] =
                [0, 1].map(|at| times[at].saturating_sub(thread.times[at]) as f64 / 1e9 / seconds);
            usage.cpu += ran;
            usage.waited += waited;
            usage.urgent += if thread.is_urgent { ran } else { 0.0 };
            self.threads.insert(id, Thread { times, ..thread });
        }
        if demand.urgent == Urgent::Unknown {
            // Commands of a script come and go between two readings.
            let children = processes.iter().copied().map(process::children_time).sum::<u64>();
            let ran = children.saturating_sub(std::mem::replace(&mut self.children, children))
                as f64
                / 1e9
                / seconds;
            (usage.cpu, usage.urgent) = (usage.cpu + ran, usage.urgent + ran);
        }
        usage
    }

    /// Revokes real-time priority from a node that would starve others, or restores it. Returns
    /// why.
    pub fn enforce_budget(&mut self, demand: &Demand, used: f64, spins: bool) -> Option<String> {
        self.realtime.filter(|_| !spins)?;
        let budget =
            demand.resources.cpu.unwrap_or(DEFAULT_REALTIME_BUDGET).min(MAX_REALTIME_BUDGET);
        if self.wait == 0 && used > budget {
            (self.wait, self.probation) = (self.probation, (2 * self.probation).min(600));
            return Some(format!("it used {used:.2} CPUs, and real-time threads may use {budget}"));
        }
        // Under its quota it cannot show that it needs more.
        if self.wait == 0 || used > 0.8 * budget {
            return None;
        }
        self.wait -= 1;
        Some(format!("it uses {used:.2} CPUs, which is within the real-time budget"))
    }

    /// Applies the priority. `nice` is added to the launcher's. A thread that `spins` is never
    /// real-time: it would starve kernel threads.
    pub fn apply(&mut self, demand: &Demand, nice: i32, spins: bool) {
        self.apply_weight(demand, nice);
        let realtime = self.schedule(demand, self.realtime.filter(|_| self.wait == 0 && !spins));
        let realtime =
            realtime.map(|priority| format!("real-time {priority}, ")).unwrap_or_default();
        let weight = self
            .weight
            .filter(|it| *it != self.nice)
            .map(|it| format!(", weighted as nice {it}"))
            .unwrap_or_default();
        self.description = format!("{realtime}nice {}{weight}", self.nice);
    }

    fn apply_weight(&mut self, demand: &Demand, nice: i32) {
        let wanted =
            if demand.nice != 0 { demand.nice.into() } else { (self.base + nice).clamp(-20, 19) };
        if let Some(group) = self.group.as_ref().filter(|_| self.weight != Some(wanted)) {
            self.weight = group.weigh(wanted).ok().map(|()| wanted);
        }
        // If niceness could not be lowered again, only the cgroup's weight changes.
        let is_final = self.min_nice >= self.base && self.weight.is_some() && demand.nice == 0;
        let change = if is_final { 0 } else { wanted.max(self.min_nice) - self.nice };
        if change == 0 || change < 0 && self.min_nice >= self.base {
            return;
        }
        self.nice += change;
        for id in self.threads.keys() {
            // Threads keep their offset from their siblings. One may have ended.
            let _ = sched::nice(*id)
                .and_then(|nice| sched::set_nice(*id, (nice + change).clamp(self.min_nice, 19)));
        }
    }

    /// Returns the real-time priority that some thread has now.
    fn schedule(&mut self, demand: &Demand, realtime: Option<u8>) -> Option<u8> {
        let class = demand.resources.class.filter(|_| demand.nice == 0)?;
        let is_prompt = class <= Class::Record || demand.resources.deadline.is_some();
        let mut granted = None;
        for (id, thread) in &mut self.threads {
            let wanted = match realtime {
                Some(priority) if thread.is_urgent => Policy::Realtime(priority),
                _ if is_prompt && thread.is_urgent => Policy::ShortSlice,
                _ if is_prompt || class == Class::Compute => Policy::Normal,
                _ => Policy::Batch,
            };
            if thread.policy != Some(wanted) {
                thread.policy = Some(wanted);
                let Ok(Some(has)) = sched::policy(*id) else { continue };
                let is_realtime = |policy| matches!(policy, Policy::Realtime(_));
                // Leave the real-time threads of a foreign program outside the class control alone.
                if is_realtime(has) && demand.urgent == Urgent::Unknown && !thread.is_urgent {
                    continue;
                }
                let move_thread_out = |is_out| {
                    self.group.as_ref().map_or(Ok(()), |group| group.move_thread_out(*id, is_out))
                };
                if !is_realtime(wanted) {
                    let _ = sched::set_policy(*id, wanted).and_then(|()| {
                        if is_realtime(has) { move_thread_out(false) } else { Ok(()) }
                    });
                } else if let Err(error) =
                    move_thread_out(true).and_then(|()| sched::set_policy(*id, wanted))
                {
                    if error.kind() == std::io::ErrorKind::PermissionDenied
                        && self.realtime.take().is_some()
                    {
                        tracing::warn!(node = self.name, %error, "it has no real-time priority");
                    }
                    let _ = move_thread_out(false);
                    continue;
                }
            }
            granted = granted.or(realtime.filter(|_| thread.is_urgent));
        }
        granted
    }
}
