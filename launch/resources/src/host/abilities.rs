//! How far the kernel lets this process go. Priorities are tried, on a thread that ends at once.

use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};
use tidewire_graph::Class;

use super::awake;
use super::cgroup::Tree;
use super::load::{self, Gauge};
use super::read;
use super::sched::{self, Policy};
use crate::{Demand, mib};

/// Of the class control: below the kernel's threads for interrupts, which have 50.
const REALTIME: u8 = 20;

const DELEGATE: &str = "start it in a control group of its own: `systemd-run --user --scope -p Delegate=yes tidewire up …`, \
                        or `Delegate=yes` in its service";

/// What a host allows.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Abilities {
    /// The priority of SCHED_FIFO that the class control gets; `None` if it cannot have any.
    pub realtime: Option<u8>,
    /// The niceness of this process.
    pub nice: i32,
    /// The lowest that it may give.
    pub least_nice: i32,
    /// Whether a thread may ask for short turns.
    pub short_turns: bool,
    /// The version of control groups that weigh and ration processors; or why there are none.
    pub cpu_groups: Groups,
    /// The same for memory.
    pub memory_groups: Groups,
    /// Whether any amount of memory may be locked.
    pub locks: bool,
    /// Whether idle processors may be kept awake.
    pub awake: bool,
    /// Whether the kernel tells of pressure.
    pub pressure: bool,
    /// The CPUs that nodes may be pinned to.
    pub cpus: Vec<usize>,
    /// Bytes of memory.
    pub memory: u64,
}

/// Whether control groups can be made.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Groups {
    /// Of version 1 or 2.
    Version(u8),
    /// Why not.
    Hindered(String),
}

impl Default for Groups {
    fn default() -> Self {
        Self::Hindered("no control groups are mounted".to_owned())
    }
}

impl Groups {
    fn of(controller: &'static str) -> Self {
        Tree::of(controller).map_or_else(Self::default, |tree| match tree.hindrance() {
            Some(why) => Self::Hindered(why.to_owned()),
            None => Self::Version(1 + u8::from(tree.is_v2)),
        })
    }

    /// Whether they can.
    pub fn work(&self) -> bool {
        matches!(self, Self::Version(_))
    }
}

/// A way to steer nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Means {
    /// SCHED_FIFO.
    Realtime,
    /// Niceness below the launcher's.
    Nice,
    /// Weights and quotas of control groups.
    Shares,
    /// Their limits on memory.
    Limits,
    /// `mlockall`.
    Locks,
    /// `/dev/cpu_dma_latency`.
    Awake,
    /// Pressure stall information.
    Pressure,
}

impl Means {
    /// All of them.
    pub const ALL: [Self; 7] = [
        Self::Realtime,
        Self::Nice,
        Self::Shares,
        Self::Limits,
        Self::Locks,
        Self::Awake,
        Self::Pressure,
    ];

    /// For people.
    pub fn name(self) -> &'static str {
        match self {
            Self::Realtime => "real-time priority",
            Self::Nice => "priorities",
            Self::Shares => "processor shares",
            Self::Limits => "memory limits",
            Self::Locks => "locked memory",
            Self::Awake => "waking",
            Self::Pressure => "pressure",
        }
    }
}

/// How far something can be had.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What there is, or what is done in its place.
    pub found: String,
    /// How to get the rest; `None` if nothing is missing.
    pub remedy: Option<&'static str>,
}

impl Abilities {
    /// Finds out, and changes nothing.
    pub fn probe() -> Self {
        let nice = sched::nice(0).unwrap_or(0);
        let attempts = move || {
            let short_turns = sched::set_policy(0, Policy::Prompt).is_ok()
                && sched::policy(0).is_ok_and(|it| it == Some(Policy::Prompt));
            let least_nice =
                (-20..nice).find(|nice| sched::set_nice(0, *nice).is_ok()).unwrap_or(nice);
            let realtime =
                (1..=REALTIME).rev().find(|it| sched::set_policy(0, Policy::Realtime(*it)).is_ok());
            (short_turns, least_nice, realtime)
        };
        let tried = std::thread::Builder::new().spawn(attempts).ok().and_then(|it| it.join().ok());
        let (short_turns, least_nice, realtime) = tried.unwrap_or((false, nice, None));
        Self {
            realtime,
            nice,
            least_nice,
            short_turns,
            cpu_groups: Groups::of("cpu"),
            memory_groups: Groups::of("memory"),
            locks: Self::may_lock(),
            awake: awake::is_allowed(),
            pressure: load::stalled("cpu").is_some(),
            cpus: sched::cpus(),
            memory: Gauge::new().memory().0,
        }
    }

    /// Whether this process may lock all that it will ever map. Under a limit, locking would make later mappings fail.
    pub fn may_lock() -> bool {
        const CAP_IPC_LOCK: u64 = 1 << 14;
        let status = read("/proc/self/status");
        let mask = status
            .lines()
            .find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
        // It counts in the first user namespace alone, which has all ids.
        let is_first = read("/proc/self/uid_map")
            .split_whitespace()
            .nth(2)
            .is_none_or(|ids| ids == "4294967295");
        getrlimit(Resource::Memlock).current.is_none()
            || is_first && mask.is_some_and(|mask| mask & CAP_IPC_LOCK != 0)
    }

    /// Whether a node's share can be lowered and raised again.
    pub fn weighs(&self) -> bool {
        self.cpu_groups.work() || self.least_nice < self.nice
    }

    /// How far one of the means can be had.
    pub fn finding(&self, means: Means) -> Finding {
        let fine = |found: String| Finding { found, remedy: None };
        let lacks = |found: String, remedy| Finding { found, remedy: Some(remedy) };
        match (means, &self.cpu_groups, &self.memory_groups) {
            (Means::Realtime, ..) => match self.realtime {
                Some(priority) => fine(format!("SCHED_FIFO {priority}")),
                None => lacks(
                    format!(
                        "SCHED_FIFO is not allowed{}",
                        if self.short_turns {
                            "; urgent threads get short turns in its place"
                        } else {
                            ""
                        }
                    ),
                    "allow it with `ulimit -r 20` (rtprio in /etc/security/limits.conf), or `LimitRTPRIO=20` in its service",
                ),
            },
            (Means::Nice, ..) if self.least_nice <= (self.nice - 10).max(-20) => {
                fine(format!("nice down to {}", self.least_nice))
            }
            (Means::Nice, ..) => lacks(
                format!("no nice below {}: nodes can give way, but not go first", self.least_nice),
                "allow it with `ulimit -e 40` (nice in /etc/security/limits.conf), or `LimitNICE=-20` in its service",
            ),
            (Means::Shares, Groups::Version(version), _) => {
                fine(format!("weights and quotas by cgroup v{version}"))
            }
            (Means::Shares, Groups::Hindered(why), _) => {
                lacks(format!("no weights and quotas, since {why}"), DELEGATE)
            }
            (Means::Limits, _, Groups::Version(version)) => fine(format!("by cgroup v{version}")),
            (Means::Limits, _, Groups::Hindered(why)) => lacks(
                format!(
                    "memory is looked at ten times a second, but the kernel sets no limit, since {why}"
                ),
                DELEGATE,
            ),
            (Means::Locks, ..) if self.locks => fine("any amount".to_owned()),
            (Means::Locks, ..) => lacks(
                "memory cannot be locked".to_owned(),
                "allow it with `ulimit -l unlimited` (memlock in /etc/security/limits.conf), or `LimitMEMLOCK=infinity` in its service",
            ),
            (Means::Awake, ..) if self.awake => {
                fine("idle processors can be kept awake for a deadline".to_owned())
            }
            (Means::Awake, ..) => lacks(
                "idle processors cannot be kept awake, and may take milliseconds to wake"
                    .to_owned(),
                "let this user write to /dev/cpu_dma_latency",
            ),
            (Means::Pressure, ..) if self.pressure => {
                fine("the kernel tells who waits (PSI)".to_owned())
            }
            (Means::Pressure, ..) => lacks(
                "the kernel has no PSI; run queues stand in for it".to_owned(),
                "start Linux with `psi=1`",
            ),
        }
    }

    /// What cannot be had of what a launch file asks for, each beginning with its key.
    pub fn lacks(&self, asked: &Demand) -> Vec<Finding> {
        let wish = asked.resources;
        let is_first =
            wish.class.is_some_and(|class| class <= Class::Record) && !self.cpu_groups.work();
        let needs = [
            ("class", Means::Realtime, wish.class == Some(Class::Control) && asked.nice == 0),
            ("class", Means::Nice, is_first && asked.nice == 0),
            ("nice", Means::Nice, asked.nice != 0 && i32::from(asked.nice) < self.least_nice),
            ("cpu", Means::Shares, wish.cpu.is_some()),
            ("memory", Means::Limits, wish.memory.is_some()),
            ("deadline", Means::Locks, wish.deadline.is_some() && asked.knobs.tidies),
            ("deadline", Means::Awake, wish.deadline.is_some_and(|it| it <= awake::TIGHT)),
        ];
        let needed = needs.into_iter().filter(|(.., is_needed)| *is_needed);
        let mut all: Vec<_> = needed.map(|(key, means, _)| (key, self.finding(means))).collect();
        let mut add =
            |key, found: String, remedy| all.push((key, Finding { found, remedy: Some(remedy) }));
        if let Some(cpu) = asked.pin.iter().find(|cpu| !self.cpus.contains(cpu)) {
            add(
                "pin",
                format!("there is no CPU {cpu} to run on"),
                "`taskset -cp $$` lists those that there are",
            );
        }
        let processors = if asked.pin.is_empty() { self.cpus.len() } else { asked.pin.len() };
        if let Some(cpu) = wish.cpu.filter(|cpu| *cpu > processors as f64) {
            add(
                "cpu",
                format!("{cpu} processors are no limit where it has {processors}"),
                "ask for fewer",
            );
        }
        if let Some(memory) = wish.memory.filter(|memory| *memory > self.memory) {
            add(
                "memory",
                format!("{} are no limit where there are {}", mib(memory), mib(self.memory)),
                "ask for less",
            );
        }
        if wish.memory.is_some_and(|memory| memory < asked.least_memory) {
            let found = format!(
                "with less than {} a node of its kind may be stopped again and again",
                mib(asked.least_memory)
            );
            add("memory", found, "give it more");
        }
        if wish.deadline.is_some() && !asked.knobs.tidies {
            let found = "a program is not timed, and its memory is not locked".to_owned();
            add(
                "deadline",
                found,
                "have it call mlockall(2), and report `latency` to the launcher",
            );
        }
        all.retain(|(_, finding)| finding.remedy.is_some());
        all.into_iter()
            .map(|(key, it)| Finding { found: format!("`{key}`: {}", it.found), ..it })
            .collect()
    }
}
