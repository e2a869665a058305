//! A node's share of the processors: its threads, their priorities, its control group.

use std::collections::HashMap;

use tidewire_graph::Class;

use crate::host::Abilities;
use crate::host::cgroup::{Group, Tree};
use crate::host::family;
use crate::host::sched::{self, Policy};
use crate::setting::Setting;
use crate::{Demand, Urgent};

/// Real-time threads of a node may use so much of a processor, unless it has a `cpu`. No quota holds for them.
const MODEST: f64 = 0.5;

/// And never more than this, which one thread that runs away exceeds.
const MOST: f64 = 0.9;

/// Modest readings before a node that took more has real-time priority again; twice as many each time.
const PROBATION: u32 = 5;

struct Thread {
    is_urgent: bool,
    /// As [`family::times`].
    times: [u64; 2],
    /// What we have set.
    policy: Option<Policy>,
}

/// Processors that a node has used or waited for.
#[derive(Default)]
pub(super) struct Usage {
    pub cpu: f64,
    pub urgent: f64,
    pub waited: f64,
}

pub(super) struct Share {
    name: String,
    pid: u32,
    group: Option<Group>,
    threads: HashMap<u32, Thread>,
    /// Nanoseconds that ended children of its processes have run.
    children: u64,
    /// The launcher's niceness, and the lowest that it may give.
    base: i32,
    least: i32,
    /// What its threads have, and what its group weighs as.
    nice: i32,
    weight: Option<i32>,
    /// The real-time priority that it may have.
    realtime: Option<u8>,
    /// Modest readings that are due before it has.
    wait: u32,
    probation: u32,
    told: String,
}

impl Share {
    pub fn new(
        name: &str,
        pid: u32,
        demand: &Demand,
        tree: Option<&Tree>,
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
            // Many disks do not ask for it.
            let _ = sched::set_io_level(pid, [0, 0, 5, 7][class as usize]);
        }
        let realtime = host.realtime.filter(|_| demand.nice == 0).and_then(|most| match class? {
            Class::Control => Some(most),
            Class::Record if demand.urgent != Urgent::Unknown => Some(most.div_ceil(2)),
            _ => None,
        });
        let mut share = Self {
            name: name.to_owned(),
            pid,
            group,
            threads: HashMap::new(),
            children: 0,
            base: host.nice,
            least: host.least_nice,
            nice: host.nice,
            weight: None,
            realtime,
            // Of a program nobody knows when its start is over.
            wait: u32::from(demand.urgent == Urgent::Unknown),
            probation: PROBATION,
            told: String::new(),
        };
        share.measure(demand, &[pid], 1.0);
        // A node of ours is busy while it starts, and nothing waits for it yet. A program's children have to inherit its share.
        let nice = if demand.knobs.tidies { 0 } else { Setting::of(name, demand, &[], false).nice };
        share.weigh(demand, nice);
        share.schedule(demand, None);
        share
    }

    /// Its priority, for people.
    pub fn told(&self) -> &str {
        &self.told
    }

    pub fn begin(&mut self, demand: &Demand, processes: &[u32]) {
        self.measure(demand, processes, 1.0);
        if let Some((group, cpu)) = self.group.as_ref().zip(demand.resources.cpu) {
            group.ration(cpu).unwrap_or_else(
                |error| tracing::warn!(node = self.name, %error, "it has no quota"),
            );
        }
    }

    /// The priority of its class, or more: for its end, in which it is busy and never real-time.
    pub fn end(&mut self, demand: &Demand) {
        self.weigh(demand, Setting::of(&self.name, demand, &[], false).nice.min(0));
        self.schedule(demand, None);
    }

    /// Finds its threads, and tells what they did in the last so many seconds.
    pub fn measure(&mut self, demand: &Demand, processes: &[u32], seconds: f64) -> Usage {
        let (mut usage, mut known) = (Usage::default(), std::mem::take(&mut self.threads));
        for (pid, id) in
            processes.iter().flat_map(|pid| family::threads(*pid).into_iter().map(|id| (*pid, id)))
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
                Urgent::Named(name) => thread.is_urgent || family::name(pid, id).starts_with(name),
            };
            let times = family::times(pid, id).unwrap_or(thread.times);
            let [ran, waited] =
                [0, 1].map(|at| times[at].saturating_sub(thread.times[at]) as f64 / 1e9 / seconds);
            usage.cpu += ran;
            usage.waited += waited;
            usage.urgent += if thread.is_urgent { ran } else { 0.0 };
            self.threads.insert(id, Thread { times, ..thread });
        }
        if demand.urgent == Urgent::Unknown {
            // Commands of a script come and go between two readings.
            let children = processes.iter().copied().map(family::children_time).sum::<u64>();
            let ran = children.saturating_sub(std::mem::replace(&mut self.children, children))
                as f64
                / 1e9
                / seconds;
            (usage.cpu, usage.urgent) = (usage.cpu + ran, usage.urgent + ran);
        }
        usage
    }

    /// Takes real-time priority from a node that would keep all others from running, and gives it back. Returns why.
    pub fn judge(&mut self, demand: &Demand, used: f64, spins: bool) -> Option<String> {
        self.realtime.filter(|_| !spins)?;
        let most = demand.resources.cpu.unwrap_or(MODEST).min(MOST);
        if self.wait == 0 && used > most {
            (self.wait, self.probation) = (self.probation, (2 * self.probation).min(600));
            return Some(format!(
                "it used {used:.2} processors, and real-time threads may use {most}"
            ));
        }
        // Under its quota it cannot show that it wants more.
        if self.wait == 0 || used > 0.8 * most {
            return None;
        }
        self.wait -= 1;
        Some(format!("it uses {used:.2} processors, which is little enough for real time"))
    }

    /// `nice` is on top of the launcher's. A thread that `spins` is never real-time: it would starve the kernel's own.
    pub fn give(&mut self, demand: &Demand, nice: i32, spins: bool) {
        self.weigh(demand, nice);
        let realtime = self.schedule(demand, self.realtime.filter(|_| self.wait == 0 && !spins));
        let realtime =
            realtime.map(|priority| format!("real-time {priority}, ")).unwrap_or_default();
        let weight = self
            .weight
            .filter(|it| *it != self.nice)
            .map(|it| format!(", weighs as {it}"))
            .unwrap_or_default();
        self.told = format!("{realtime}nice {}{weight}", self.nice);
    }

    fn weigh(&mut self, demand: &Demand, nice: i32) {
        let wanted =
            if demand.nice != 0 { demand.nice.into() } else { (self.base + nice).clamp(-20, 19) };
        if let Some(group) = self.group.as_ref().filter(|_| self.weight != Some(wanted)) {
            self.weight = group.weigh(wanted).ok().map(|()| wanted);
        }
        // Where niceness could not return, the group's weight alone moves.
        let is_final = self.least >= self.base && self.weight.is_some() && demand.nice == 0;
        let change = if is_final { 0 } else { wanted.max(self.least) - self.nice };
        if change == 0 || change < 0 && self.least >= self.base {
            return;
        }
        self.nice += change;
        for id in self.threads.keys() {
            // Threads that were set apart from their siblings stay so. One may have ended.
            let _ = sched::nice(*id)
                .and_then(|nice| sched::set_nice(*id, (nice + change).clamp(self.least, 19)));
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
                _ if is_prompt && thread.is_urgent => Policy::Prompt,
                _ if is_prompt || class == Class::Compute => Policy::Usual,
                _ => Policy::Batch,
            };
            if thread.policy != Some(wanted) {
                thread.policy = Some(wanted);
                let Ok(Some(has)) = sched::policy(*id) else { continue };
                let is_realtime = |policy| matches!(policy, Policy::Realtime(_));
                // What a program of another class than control does with its threads is its own business.
                if is_realtime(has) && demand.urgent == Urgent::Unknown && !thread.is_urgent {
                    continue;
                }
                let let_out =
                    |is_out| self.group.as_ref().map_or(Ok(()), |group| group.let_out(*id, is_out));
                if !is_realtime(wanted) {
                    let _ = sched::set_policy(*id, wanted)
                        .and_then(|()| if is_realtime(has) { let_out(false) } else { Ok(()) });
                } else if let Err(error) =
                    let_out(true).and_then(|()| sched::set_policy(*id, wanted))
                {
                    if error.kind() == std::io::ErrorKind::PermissionDenied
                        && self.realtime.take().is_some()
                    {
                        tracing::warn!(node = self.name, %error, "it has no real-time priority");
                    }
                    let _ = let_out(false);
                    continue;
                }
            }
            granted = granted.or(realtime.filter(|_| thread.is_urgent));
        }
        granted
    }
}
