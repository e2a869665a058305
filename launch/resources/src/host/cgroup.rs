//! Creates a control group (cgroup) for each node, with version 1 or 2 of the kernel's interface.
//!
//! A *controller* is the kernel's part that manages one resource, here `cpu` or `memory`. In v1
//! each has a hierarchy of its own, and in v2 they share one. All cgroups are created inside the
//! one that this process was started in, so its limits apply to them.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use tidewire_memory::cgroup::CgroupLocation;

use super::{counter, dir_entries, read};

/// In v2 a cgroup has either processes or children with limits, so the launcher moves to this leaf.
const LAUNCHER_LEAF: &str = "tidewire-launcher";

/// The cgroup of a node is named `tidewire-LAUNCHER_PID-NODE_NAME-NODE_PID`.
const NODE_GROUP_PREFIX: &str = "tidewire-";
const MAX_NODE_NAME_CHARS: usize = 100;

/// The scheduler gives a thread this much more weight for each step down in niceness.
const WEIGHT_PER_NICE_STEP: f64 = 1.25;

/// The period of a CPU quota.
const QUOTA_PERIOD_US: u64 = 100_000;

/// This process's cgroup in the hierarchy of one controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct CgroupHierarchy {
    dir: PathBuf,
    controller: &'static str,
    pub is_v2: bool,
}

impl CgroupHierarchy {
    /// Finds the hierarchy of the controller `cpu` or `memory`.
    pub fn of(controller: &'static str) -> Option<Self> {
        CgroupLocation::of(controller).map(|location| Self::at(controller, location))
    }

    fn at(controller: &'static str, location: CgroupLocation) -> Self {
        let CgroupLocation { mut dir, is_v2, .. } = location;
        // This process, or its parent, may have moved into the leaf already.
        if dir.ends_with(LAUNCHER_LEAF) {
            dir.pop();
        }
        Self { dir, controller, is_v2 }
    }

    fn lists_controller(&self, file: &str) -> bool {
        read(self.dir.join(file)).split_whitespace().any(|name| name == self.controller)
    }

    /// Why no cgroups can be created here, if so.
    pub fn obstacle(&self) -> Option<&'static str> {
        if self.is_v2 && !self.lists_controller("cgroup.controllers") {
            Some("its control group lacks the controller")
        } else if rustix::fs::access(&self.dir, rustix::fs::Access::WRITE_OK).is_err() {
            Some("it may not write to its control group")
        } else if self.is_v2 && !self.is_root() && !self.holds_only_this_process() {
            Some("it shares its control group with other programs")
        } else if self.is_withheld_by_systemd() {
            Some("its systemd unit lacks `Delegate=yes`")
        } else {
            None
        }
    }

    fn holds_only_this_process(&self) -> bool {
        let pids = read(self.dir.join("cgroup.procs"));
        pids.lines().all(|pid| pid.parse() == Ok(std::process::id()))
    }

    /// Root may write to every cgroup, but systemd undoes changes to undelegated ones.
    fn is_withheld_by_systemd(&self) -> bool {
        let Some(name) = self.dir.file_name().and_then(|name| name.to_str()) else { return false };
        let is_unit = name.ends_with(".service") || name.ends_with(".scope");
        is_unit
            && rustix::process::geteuid().is_root()
            && Path::new("/run/systemd/system").exists()
            && is_undelegated_unit(name)
    }

    /// Only the root cgroup lacks `cgroup.type`. The top of a container's hierarchy has it.
    fn is_root(&self) -> bool {
        !self.dir.join("cgroup.type").exists()
    }

    /// Enables the controller for child cgroups.
    pub fn open(&self) -> io::Result<()> {
        if let Some(why) = self.obstacle() {
            return Err(io::Error::other(why));
        }

        self.sweep();
        if self.is_v2 && !self.is_root() {
            fs::create_dir_all(self.dir.join(LAUNCHER_LEAF))?;
            write(self.dir.join(LAUNCHER_LEAF).join("cgroup.procs"), std::process::id())?;
        }
        if self.is_v2 && !self.lists_controller("cgroup.subtree_control") {
            write(self.dir.join("cgroup.subtree_control"), format!("+{}", self.controller))?;
        }
        Ok(())
    }

    /// Removes empty cgroups: those left by killed launchers, and ours. No node of ours may run
    /// meanwhile, since all its threads may be [outside](Cgroup::move_thread_out) its cgroup.
    pub fn sweep(&self) {
        for entry in dir_entries(&self.dir) {
            let name = entry.file_name().to_string_lossy().into_owned();
            let Some(pid) = launcher_pid(&name) else { continue };
            if pid == std::process::id() || !Path::new(&format!("/proc/{pid}")).exists() {
                // The kernel refuses to remove a cgroup that still has processes.
                let _ = fs::remove_dir(entry.path());
            }
        }
    }

    /// Undoes [`Self::open`], unless others depend on it. Otherwise no process could be started in
    /// the cgroup again.
    pub fn close(&self) {
        let leaf = self.dir.join(LAUNCHER_LEAF);
        let children = dir_entries(&self.dir).filter(|entry| entry.path().is_dir());
        let is_alone_in_leaf =
            read(leaf.join("cgroup.procs")).trim().parse() == Ok(std::process::id());
        if is_alone_in_leaf && children.count() == 1 {
            // The last two steps fail until the other controller is closed, too.
            let _ = write(self.dir.join("cgroup.subtree_control"), format!("-{}", self.controller));
            let _ = write(self.dir.join("cgroup.procs"), std::process::id());
            let _ = fs::remove_dir(leaf);
        }
    }

    /// Moves a process into its own cgroup. In v2 both controllers share it.
    pub fn create_group(&self, node: &str, pid: u32) -> io::Result<Cgroup> {
        let node: String = node
            .chars()
            .take(MAX_NODE_NAME_CHARS)
            .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
            .collect();
        let dir = self.dir.join(format!("{NODE_GROUP_PREFIX}{}-{node}-{pid}", std::process::id()));
        fs::create_dir_all(&dir)?;

        // If the process cannot be moved, dropping `group` removes the folder again.
        let group = Cgroup { dir, is_v2: self.is_v2 };
        write(group.dir.join("cgroup.procs"), pid)?;
        Ok(group)
    }
}

/// The cgroup of one node. It is removed when dropped, if its processes have ended.
#[derive(Debug)]
pub(crate) struct Cgroup {
    dir: PathBuf,
    is_v2: bool,
}

impl Cgroup {
    /// Sets the CPU weight of the whole cgroup to that of one thread of this niceness.
    pub fn set_weight(&self, nice: i32) -> io::Result<()> {
        let factor = WEIGHT_PER_NICE_STEP.powi(-nice);
        // Niceness 0 is a weight of 100 in v2, which allows 1 to 10,000, and 1,024 shares in v1.
        if self.is_v2 {
            write(self.dir.join("cpu.weight"), (100.0 * factor).round().clamp(1.0, 10_000.0))
        } else {
            write(self.dir.join("cpu.shares"), (1024.0 * factor).round())
        }
    }

    /// Sets the CPU quota, in CPUs.
    pub fn set_quota(&self, cpus: f64) -> io::Result<()> {
        let quota = (cpus * QUOTA_PERIOD_US as f64).round() as u64;
        if self.is_v2 {
            return write(self.dir.join("cpu.max"), format!("{quota} {QUOTA_PERIOD_US}"));
        }
        write(self.dir.join("cpu.cfs_period_us"), QUOTA_PERIOD_US)?;
        write(self.dir.join("cpu.cfs_quota_us"), quota)
    }

    /// Moves a thread that is to become real-time to the launcher's cgroup, where necessary:
    /// v1 may give a new cgroup no real-time budget at all.
    pub fn move_thread_out(&self, thread: u32) -> io::Result<()> {
        match self.dir.parent() {
            Some(outside) if self.budgets_realtime() => write(outside.join("tasks"), thread),
            _ => Ok(()),
        }
    }

    /// Undoes [`Self::move_thread_out`].
    pub fn move_thread_back(&self, thread: u32) -> io::Result<()> {
        if self.budgets_realtime() { write(self.dir.join("tasks"), thread) } else { Ok(()) }
    }

    fn budgets_realtime(&self) -> bool {
        self.dir.join("cpu.rt_runtime_us").exists()
    }

    /// Sets memory limits: above `high` bytes it is throttled, above `max` the OOM killer ends it.
    pub fn limit_memory(&self, high: u64, max: u64) -> io::Result<()> {
        if !self.is_v2 {
            return write(self.dir.join("memory.limit_in_bytes"), max);
        }
        write(self.dir.join("memory.high"), high)?;
        write(self.dir.join("memory.max"), max)
    }

    pub fn forbid_swap(&self) -> io::Result<()> {
        let file = if self.is_v2 { "memory.swap.max" } else { "memory.swappiness" };
        write(self.dir.join(file), 0)
    }

    /// Bytes that the kernel cannot reclaim, including shared memory charged to this cgroup.
    pub fn unreclaimable(&self) -> u64 {
        let anonymous = if self.is_v2 { "anon" } else { "rss" };
        sum_memory_counters(&self.dir, [anonymous, "shmem"])
    }

    /// Whether the OOM killer has ended one of its processes.
    pub fn was_oom_killed(&self) -> bool {
        let file = if self.is_v2 { "memory.events" } else { "memory.oom_control" };
        counter(&read(self.dir.join(file)), "oom_kill").is_some_and(|count| count > 0)
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        // If the node left processes running, a later sweep removes the cgroup.
        let _ = fs::remove_dir(&self.dir);
    }
}

/// Returns the pid of the launcher that created the cgroup of a node.
fn launcher_pid(cgroup_name: &str) -> Option<u32> {
    let (pid, _) = cgroup_name.strip_prefix(NODE_GROUP_PREFIX)?.split_once('-')?;
    pid.parse().ok()
}

fn is_undelegated_unit(unit: &str) -> bool {
    let args = ["show", "--property=Delegate,LoadState", "--", unit];
    let Ok(output) = std::process::Command::new("systemctl").args(args).output() else {
        return false;
    };
    let text = String::from_utf8_lossy(&output.stdout);
    let properties: Vec<&str> = text.lines().collect();
    // A unit of a user's own manager is unknown to the system's, and so is not loaded.
    properties.contains(&"LoadState=loaded") && properties.contains(&"Delegate=no")
}

fn sum_memory_counters(dir: &Path, names: [&str; 2]) -> u64 {
    let stat = read(dir.join("memory.stat"));
    names.iter().filter_map(|name| counter(&stat, name)).sum()
}

/// Writes a setting. It never creates a file, since a missing one is an unsupported limit.
fn write(path: PathBuf, value: impl ToString) -> io::Result<()> {
    let file = OpenOptions::new().write(true).open(&path);
    let written = file.and_then(|mut file| file.write_all(value.to_string().as_bytes()));
    written.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    const V2: &str =
        "30 24 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate";
    const V1: &str = "37 36 0:33 /docker/ab /sys/fs/cgroup/cpuset rw - cgroup cgroup rw,cpuset\n\
                      38 36 0:34 /docker/ab /sys/fs/cgroup/cpu,cpuacct rw - cgroup cgroup rw,cpu,cpuacct\n\
                      46 36 0:42 / /sys/fs/cgroup/unified rw - cgroup2 cgroup2 rw";

    #[test]
    fn our_own_group_is_found_wherever_it_is_mounted() {
        let dir = |groups, mounts| {
            let found = CgroupHierarchy::at("cpu", CgroupLocation::find("cpu", groups, mounts)?);
            Some((found.dir, found.is_v2))
        };
        let service = Some(("/sys/fs/cgroup/system.slice/a.service".into(), true));
        assert_eq!(dir("0::/system.slice/a.service\n", V2), service);
        assert_eq!(dir("0::/system.slice/a.service/tidewire-launcher\n", V2), service);
        let docker = "3:cpuset:/docker/ab\n2:cpu,cpuacct:/docker/ab/c\n0::/\n";
        assert_eq!(dir(docker, V1), Some(("/sys/fs/cgroup/cpu,cpuacct/c".into(), false)));
        assert_eq!(
            (dir("0::/../outside\n", V2), dir("0::/\n", ""), dir("", V2)),
            (None, None, None)
        );
    }
}
