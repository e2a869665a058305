//! Probes which of the kernel's mechanisms this process may use to manage nodes.
//!
//! The manager uses those that are available, and `findings` explains the others to the user.

use rustix::process::{Resource, getrlimit};
use serde::{Deserialize, Serialize};

use super::cgroup::CgroupHierarchy;
use super::cpu_latency;
use super::load::{self, LoadGauge};
use super::read;
use super::sched::{self, CALLING_THREAD, MIN_NICE, SchedPolicy};

/// The real-time priority of the class control: below the kernel's interrupt threads at 50.
const REALTIME_PRIORITY: u8 = 20;

/// The capability to lock any amount of memory, as a bit of `CapEff`: see capabilities(7).
const CAP_IPC_LOCK: u64 = 1 << 14;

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
    /// The cgroup version that provides memory limits, or why there is none.
    pub memory_groups: Groups,
    /// Whether any amount of memory may be locked.
    pub locks: bool,
    /// Whether idle CPUs may be kept out of deep sleep states.
    pub awake: bool,
    /// Whether the kernel reports pressure stall information (PSI).
    pub pressure: bool,
    /// The CPUs that nodes may be pinned to.
    pub cpus: Vec<usize>,
    /// The memory of the host, or of its container, in bytes.
    pub memory: u64,
}

/// Whether cgroups can be created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Groups {
    /// They can be created, with cgroup version 1 or 2.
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
    fn probe(controller: &'static str) -> Self {
        let Some(hierarchy) = CgroupHierarchy::of(controller) else { return Self::default() };
        match hierarchy.obstacle() {
            Some(reason) => Self::Hindered(reason.to_owned()),
            None => Self::Version(if hierarchy.is_v2 { 2 } else { 1 }),
        }
    }

    /// Whether cgroups are available.
    pub fn work(&self) -> bool {
        matches!(self, Self::Version(_))
    }
}

impl Abilities {
    /// Probes the host without changing anything.
    pub fn probe() -> Self {
        let nice = sched::nice(CALLING_THREAD).unwrap_or(0);
        let permitted = PermittedPriorities::probe(nice).unwrap_or_default();
        Self {
            realtime: permitted.realtime,
            nice,
            least_nice: permitted.lower_nice.unwrap_or(nice),
            short_turns: permitted.short_slices,
            cpu_groups: Groups::probe("cpu"),
            memory_groups: Groups::probe("memory"),
            locks: Self::may_lock(),
            awake: cpu_latency::is_allowed(),
            pressure: load::stalled_us("cpu").is_some(),
            cpus: sched::allowed_cpus(),
            memory: LoadGauge::new().memory().total,
        }
    }

    /// Whether this process may lock all that it will ever map. Under a limit, locking would make
    /// later mappings fail.
    pub fn may_lock() -> bool {
        let is_unlimited = getrlimit(Resource::Memlock).current.is_none();
        // The capability counts only in the initial user namespace.
        is_unlimited || (has_capability(CAP_IPC_LOCK) && is_in_initial_user_namespace())
    }

    /// Whether a node's CPU weight can be lowered and raised again.
    pub fn weighs(&self) -> bool {
        self.cpu_groups.work() || self.least_nice < self.nice
    }
}

/// The best priorities that a thread of this process can give itself.
#[derive(Default)]
struct PermittedPriorities {
    short_slices: bool,
    /// The lowest niceness, if any below the current one is permitted.
    lower_nice: Option<i32>,
    realtime: Option<u8>,
}

impl PermittedPriorities {
    /// Tries the priorities on a short-lived thread, so that no thread keeps them.
    fn probe(current_nice: i32) -> Option<Self> {
        let thread =
            std::thread::Builder::new().spawn(move || Self::try_on_this_thread(current_nice));
        thread.ok()?.join().ok()
    }

    fn try_on_this_thread(current_nice: i32) -> Self {
        // An older kernel accepts the request and ignores it, so the policy is read back.
        let short_slices = sched::set_policy(CALLING_THREAD, SchedPolicy::ShortSlice).is_ok()
            && matches!(sched::policy(CALLING_THREAD), Ok(Some(SchedPolicy::ShortSlice)));

        // Each search starts at the best value, and ends at the first that the kernel accepts.
        let lower_nice =
            (MIN_NICE..current_nice).find(|&nice| sched::set_nice(CALLING_THREAD, nice).is_ok());
        let realtime = (1..=REALTIME_PRIORITY).rev().find(|&priority| {
            sched::set_policy(CALLING_THREAD, SchedPolicy::Realtime(priority)).is_ok()
        });
        Self { short_slices, lower_nice, realtime }
    }
}

fn has_capability(bit: u64) -> bool {
    let status = read("/proc/self/status");
    let Some(hex) = status.lines().find_map(|line| line.strip_prefix("CapEff:")) else {
        return false;
    };
    u64::from_str_radix(hex.trim(), 16).is_ok_and(|effective| effective & bit != 0)
}

/// The initial namespace maps all 2^32 - 1 user ids: see user_namespaces(7).
fn is_in_initial_user_namespace() -> bool {
    let uid_map = read("/proc/self/uid_map");
    let mapped_ids = uid_map.split_whitespace().nth(2);
    mapped_ids.is_none_or(|count| count == "4294967295")
}
