//! Probes what the kernel permits this process. Priorities are tried on a short-lived thread.

use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};
use tidewire_graph::Class;

use super::cgroup::Hierarchy;
use super::cpu_latency;
use super::load::{self, LoadGauge};
use super::read;
use super::sched::{self, Policy};
use crate::{Demand, mib};

/// The real-time priority of the class control: below the kernel's interrupt threads at 50.
const REALTIME_PRIORITY: u8 = 20;

const DELEGATE_REMEDY: &str = "start it in a control group of its own: `systemd-run --user --scope -p Delegate=yes tidewire up …`, \
                        or `Delegate=yes` in its service";

/// What a host permits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Abilities {
    /// The priority of SCHED_FIFO that the class control gets; `None` if it cannot have any.
    pub realtime: Option<u8>,
    /// The niceness of this process.
    pub nice: i32,
    /// The lowest niceness that it may set.
    pub least_nice: i32,
    /// Whether a thread may request short time slices.
    pub short_turns: bool,
    /// The cgroup version that provides CPU weights and quotas, or why there is none.
    pub cpu_groups: Groups,
    /// The same for memory limits.
    pub memory_groups: Groups,
    /// Whether any amount of memory may be locked.
    pub locks: bool,
    /// Whether idle CPUs may be kept out of deep sleep states.
    pub awake: bool,
    /// Whether the kernel reports pressure stall information (PSI).
    pub pressure: bool,
    /// The CPUs that nodes may be pinned to.
    pub cpus: Vec<usize>,
    /// Bytes of memory.
    pub memory: u64,
}

/// Whether cgroups can be created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Groups {
    /// They can, with cgroup v1 or v2.
    Version(u8),
    /// They cannot, for this reason.
    Hindered(String),
}

impl Default for Groups {
    fn default() -> Self {
        Self::Hindered("no control groups are mounted".to_owned())
    }
}

impl Groups {
    fn of(controller: &'static str) -> Self {
        Hierarchy::of(controller).map_or_else(Self::default, |tree| {
            match tree.unavailable_reason() {
                Some(why) => Self::Hindered(why.to_owned()),
                None => Self::Version(1 + u8::from(tree.is_v2)),
            }
        })
    }

    /// Whether cgroups are available.
    pub fn work(&self) -> bool {
        matches!(self, Self::Version(_))
    }
}

/// A kernel mechanism for managing nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Means {
    /// SCHED_FIFO.
    Realtime,
    /// Niceness below the launcher's.
    Nice,
    /// CPU weights and quotas of cgroups.
    Shares,
    /// Memory limits of cgroups.
    Limits,
    /// `mlockall`.
    Locks,
    /// `/dev/cpu_dma_latency`.
    Awake,
    /// Pressure stall information.
    Pressure,
}

impl Means {
    pub const ALL: [Self; 7] = [
        Self::Realtime,
        Self::Nice,
        Self::Shares,
        Self::Limits,
        Self::Locks,
        Self::Awake,
        Self::Pressure,
    ];

    /// A human-readable name.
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

/// How far a mechanism is available.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// What is available, or the fallback.
    pub found: String,
    /// How to enable the rest; `None` if nothing is missing.
    pub remedy: Option<&'static str>,
}

impl Abilities {
    /// Probes the host without changing anything.
    pub fn probe() -> Self {
        let nice = sched::nice(0).unwrap_or(0);
        let attempts = move || {
            let short_turns = sched::set_policy(0, Policy::ShortSlice).is_ok()
                && sched::policy(0).is_ok_and(|it| it == Some(Policy::ShortSlice));
            let least_nice =
                (-20..nice).find(|nice| sched::set_nice(0, *nice).is_ok()).unwrap_or(nice);
            let realtime = (1..=REALTIME_PRIORITY)
                .rev()
                .find(|it| sched::set_policy(0, Policy::Realtime(*it)).is_ok());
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
            awake: cpu_latency::is_allowed(),
            pressure: load::stalled("cpu").is_some(),
            cpus: sched::cpus(),
            memory: LoadGauge::new().memory().0,
        }
    }

    /// Whether this process may lock all that it will ever map. Under a limit, locking would make later mappings fail.
    pub fn may_lock() -> bool {
        const CAP_IPC_LOCK: u64 = 1 << 14;
        let status = read("/proc/self/status");
        let mask = status
            .lines()
            .find_map(|line| u64::from_str_radix(line.strip_prefix("CapEff:")?.trim(), 16).ok());
        // The capability counts only in the initial user namespace, which maps all ids.
        let is_first = read("/proc/self/uid_map")
            .split_whitespace()
            .nth(2)
            .is_none_or(|ids| ids == "4294967295");
        getrlimit(Resource::Memlock).current.is_none()
            || is_first && mask.is_some_and(|mask| mask & CAP_IPC_LOCK != 0)
    }

    /// Whether a node's CPU weight can be lowered and raised again.
    pub fn weighs(&self) -> bool {
        self.cpu_groups.work() || self.least_nice < self.nice
    }

    /// How far a mechanism is available.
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
                            "; urgent threads get short time slices instead"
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
                format!(
                    "no nice below {}: priorities can be lowered, but not raised",
                    self.least_nice
                ),
                "allow it with `ulimit -e 40` (nice in /etc/security/limits.conf), or `LimitNICE=-20` in its service",
            ),
            (Means::Shares, Groups::Version(version), _) => {
                fine(format!("weights and quotas by cgroup v{version}"))
            }
            (Means::Shares, Groups::Hindered(why), _) => {
                lacks(format!("no weights and quotas, since {why}"), DELEGATE_REMEDY)
            }
            (Means::Limits, _, Groups::Version(version)) => fine(format!("by cgroup v{version}")),
            (Means::Limits, _, Groups::Hindered(why)) => lacks(
                format!(
                    "memory is checked ten times a second, but the kernel sets no limit, since {why}"
                ),
                DELEGATE_REMEDY,
            ),
            (Means::Locks, ..) if self.locks => fine("any amount".to_owned()),
            (Means::Locks, ..) => lacks(
                "memory cannot be locked".to_owned(),
                "allow it with `ulimit -l unlimited` (memlock in /etc/security/limits.conf), or `LimitMEMLOCK=infinity` in its service",
            ),
            (Means::Awake, ..) if self.awake => {
                fine("idle CPUs can be kept awake for a deadline".to_owned())
            }
            (Means::Awake, ..) => lacks(
                "idle CPUs cannot be kept awake, and may take milliseconds to wake".to_owned(),
                "let this user write to /dev/cpu_dma_latency",
            ),
            (Means::Pressure, ..) if self.pressure => {
                fine("the kernel reports pressure stalls (PSI)".to_owned())
            }
            (Means::Pressure, ..) => lacks(
                "the kernel has no PSI; run queues are used instead".to_owned(),
                "start Linux with `psi=1`",
            ),
        }
    }

    /// The requests of a launch file that the host cannot meet, each starting with its key.
    pub fn lacks(&self, demand: &Demand) -> Vec<Finding> {
        let requested = demand.resources;
        let is_first =
            requested.class.is_some_and(|class| class <= Class::Record) && !self.cpu_groups.work();
        let needs = [
            ("class", Means::Realtime, requested.class == Some(Class::Control) && demand.nice == 0),
            ("class", Means::Nice, is_first && demand.nice == 0),
            ("nice", Means::Nice, demand.nice != 0 && i32::from(demand.nice) < self.least_nice),
            ("cpu", Means::Shares, requested.cpu.is_some()),
            ("memory", Means::Limits, requested.memory.is_some()),
            ("deadline", Means::Locks, requested.deadline.is_some() && demand.knobs.tidies),
            (
                "deadline",
                Means::Awake,
                requested.deadline.is_some_and(|it| it <= cpu_latency::TIGHT_DEADLINE),
            ),
        ];
        let needed = needs.into_iter().filter(|(.., is_needed)| *is_needed);
        let mut all: Vec<_> = needed.map(|(key, means, _)| (key, self.finding(means))).collect();
        let mut add =
            |key, found: String, remedy| all.push((key, Finding { found, remedy: Some(remedy) }));
        if let Some(cpu) = demand.pin.iter().find(|cpu| !self.cpus.contains(cpu)) {
            add(
                "pin",
                format!("there is no CPU {cpu} to run on"),
                "`taskset -cp $$` lists the available CPUs",
            );
        }
        let cpu_count = if demand.pin.is_empty() { self.cpus.len() } else { demand.pin.len() };
        if let Some(cpu) = requested.cpu.filter(|cpu| *cpu > cpu_count as f64) {
            add(
                "cpu",
                format!("a limit of {cpu} CPUs has no effect with {cpu_count} available"),
                "ask for fewer",
            );
        }
        if let Some(memory) = requested.memory.filter(|memory| *memory > self.memory) {
            add(
                "memory",
                format!(
                    "a limit of {} has no effect with {} in total",
                    mib(memory),
                    mib(self.memory)
                ),
                "ask for less",
            );
        }
        if requested.memory.is_some_and(|memory| memory < demand.least_memory) {
            let found = format!(
                "with less than {} a node of its kind may be killed repeatedly",
                mib(demand.least_memory)
            );
            add("memory", found, "give it more");
        }
        if requested.deadline.is_some() && !demand.knobs.tidies {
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
