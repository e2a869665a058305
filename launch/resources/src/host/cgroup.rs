//! Control groups, v2 or v1. Cgroups are created inside the one that this process was started in,
//! so its limits apply to them.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::{counter, read};

/// In v2 a cgroup has either processes or children with limits, so ours move into this leaf.
const LEAF: &str = "tidewire-launcher";

/// Precedes the pid of the process that created a cgroup.
const PREFIX: &str = "tidewire-";

/// The period of a CPU quota.
const QUOTA_PERIOD_US: u64 = 100_000;

/// This process's cgroup in the hierarchy of one controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Hierarchy {
    dir: PathBuf,
    /// Where the hierarchy is mounted.
    top: PathBuf,
    controller: &'static str,
    pub is_v2: bool,
}

/// Never creates a file: a missing one is an unsupported limit.
fn write(file: PathBuf, value: impl ToString) -> io::Result<()> {
    let written = OpenOptions::new()
        .write(true)
        .open(&file)
        .and_then(|mut it| it.write_all(value.to_string().as_bytes()));
    written.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", file.display())))
}

impl Hierarchy {
    /// Finds the hierarchy of the controller `cpu` or `memory`.
    pub fn of(controller: &'static str) -> Option<Self> {
        Self::find(controller, &read("/proc/self/cgroup"), &read("/proc/self/mountinfo"))
    }

    /// See cgroups(7) and proc_pid_mountinfo(5) for the two texts.
    fn find(controller: &'static str, groups: &str, mounts: &str) -> Option<Self> {
        let has = |list: &str| list.split(',').any(|it| it == controller);
        let mut lines = groups.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
        let v1 = lines.clone().find(|(list, _)| has(list));
        let (list, path) = v1.or_else(|| lines.find(|(list, _)| list.is_empty()))?;
        let is_v2 = list.is_empty();
        mounts.lines().find_map(|line| {
            let (mount, system) = line.split_once(" - ")?;
            let (mount, system): (Vec<_>, Vec<_>) =
                (mount.split(' ').collect(), system.split(' ').collect());
            let fits = if is_v2 {
                system[0] == "cgroup2"
            } else {
                system[0] == "cgroup" && has(system.get(2)?)
            };
            let inside = Path::new(path).strip_prefix(mount.get(3)?).ok().filter(|_| fits)?;
            let top = PathBuf::from(mount.get(4)?);
            let inside = inside.parent().filter(|_| inside.ends_with(LEAF)).unwrap_or(inside);
            (!inside.starts_with("..")).then(|| Self {
                dir: top.join(inside),
                top,
                controller,
                is_v2,
            })
        })
    }

    fn lists(&self, file: &str) -> bool {
        read(self.dir.join(file)).split_whitespace().any(|it| it == self.controller)
    }

    /// Why no cgroups can be created here, if so.
    pub fn unavailable_reason(&self) -> Option<&'static str> {
        let is_alone = || {
            read(self.dir.join("cgroup.procs"))
                .lines()
                .all(|pid| pid.parse() == Ok(std::process::id()))
        };
        if self.is_v2 && !self.lists("cgroup.controllers") {
            Some("its control group lacks the controller")
        } else if rustix::fs::access(&self.dir, rustix::fs::Access::WRITE_OK).is_err() {
            Some("it may not write to its control group")
        } else if self.is_v2 && !self.is_root() && !is_alone() {
            Some("it shares its control group with other programs")
        } else if self.is_withheld_by_systemd() {
            Some("its systemd unit lacks `Delegate=yes`")
        } else {
            None
        }
    }

    /// Root may write to every cgroup, but systemd undoes changes to undelegated ones.
    fn is_withheld_by_systemd(&self) -> bool {
        let unit = self.dir.file_name().and_then(|name| name.to_str());
        let Some(unit) = unit.filter(|it| it.ends_with(".service") || it.ends_with(".scope"))
        else {
            return false;
        };
        // A unit of a user's own manager is unknown to the system's.
        let args = ["show", "--property=Delegate,LoadState", "--", unit];
        let is_withheld = |output: &str| {
            ["LoadState=loaded", "Delegate=no"]
                .iter()
                .all(|it| output.lines().any(|line| line == *it))
        };
        rustix::process::geteuid().is_root()
            && std::path::Path::new("/run/systemd/system").exists()
            && (std::process::Command::new("systemctl").args(args).output())
                .is_ok_and(|output| is_withheld(&String::from_utf8_lossy(&output.stdout)))
    }

    /// The top of a container's hierarchy is not the root cgroup.
    fn is_root(&self) -> bool {
        !self.dir.join("cgroup.type").exists()
    }

    /// Enables the controller for child cgroups.
    pub fn open(&self) -> io::Result<()> {
        if let Some(why) = self.unavailable_reason() {
            return Err(io::Error::other(why));
        }
        self.sweep();
        if self.is_v2 && !self.is_root() {
            fs::create_dir_all(self.dir.join(LEAF))?;
            write(self.dir.join(LEAF).join("cgroup.procs"), std::process::id())?;
        }
        if self.is_v2 && !self.lists("cgroup.subtree_control") {
            write(self.dir.join("cgroup.subtree_control"), format!("+{}", self.controller))?;
        }
        Ok(())
    }

    /// Removes empty cgroups: those left by killed launchers, and ours. No node of ours may run
    /// meanwhile, since all its threads may be [outside](Cgroup::move_thread_out) its cgroup.
    pub fn sweep(&self) {
        for entry in fs::read_dir(&self.dir).into_iter().flatten().flatten() {
            let name = entry.file_name().to_string_lossy().into_owned();
            let maker = name
                .strip_prefix(PREFIX)
                .and_then(|rest| rest.split_once('-')?.0.parse::<u32>().ok());
            if maker.is_some_and(|pid| {
                pid == std::process::id() || !Path::new(&format!("/proc/{pid}")).exists()
            }) {
                // One that still has processes stays.
                let _ = fs::remove_dir(entry.path());
            }
        }
    }

    /// Undoes [`Self::open`], unless others depend on it. Otherwise no process could be started in
    /// the cgroup again.
    pub fn close(&self) {
        let leaf = self.dir.join(LEAF);
        let groups =
            fs::read_dir(&self.dir).into_iter().flatten().flatten().filter(|it| it.path().is_dir());
        if read(leaf.join("cgroup.procs")).trim().parse() == Ok(std::process::id())
            && groups.count() == 1
        {
            // The last two fail until the other controller is closed, too.
            let _ = write(self.dir.join("cgroup.subtree_control"), format!("-{}", self.controller));
            let _ = write(self.dir.join("cgroup.procs"), std::process::id());
            let _ = fs::remove_dir(leaf);
        }
    }

    /// Moves a process into its own cgroup. In v2 both controllers share it.
    pub fn group(&self, node: &str, pid: u32) -> io::Result<Cgroup> {
        let node: String = node
            .chars()
            .take(100)
            .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
            .collect();
        let dir = self.dir.join(format!("{PREFIX}{}-{node}-{pid}", std::process::id()));
        fs::create_dir_all(&dir)?;
        let group = Cgroup { dir, is_v2: self.is_v2 };
        write(group.dir.join("cgroup.procs"), pid)?;
        Ok(group)
    }

    /// The lowest memory limit and the lowest headroom of our cgroup and its ancestors, in bytes.
    pub fn memory_headroom(&self) -> Option<(u64, u64)> {
        let (limits, used, idle): (&[&str], _, _) = match self.is_v2 {
            true => {
                (&["memory.max", "memory.high"], "memory.current", ["inactive_file", "active_file"])
            }
            false => (
                &["memory.limit_in_bytes"],
                "memory.usage_in_bytes",
                ["total_inactive_file", "total_active_file"],
            ),
        };
        let of = |dir: &Path| {
            let number = |file: &str| read(dir.join(file)).trim().parse::<u64>().ok();
            // v1 reports "no limit" as a huge number.
            let limit =
                limits.iter().filter_map(|file| number(file)).min().filter(|it| *it < 1 << 60)?;
            let stat = read(dir.join("memory.stat"));
            let cache: u64 = idle.iter().filter_map(|name| counter(&stat, name)).sum();
            Some((limit, limit.saturating_sub(number(used)?.saturating_sub(cache))))
        };
        let all = self.dir.ancestors().take_while(|dir| dir.starts_with(&self.top)).filter_map(of);
        all.reduce(|one, other| (one.0.min(other.0), one.1.min(other.1)))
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
    pub fn weigh(&self, nice: i32) -> io::Result<()> {
        let share = 1.25f64.powi(-nice);
        match self.is_v2 {
            true => {
                write(self.dir.join("cpu.weight"), (100.0 * share).round().clamp(1.0, 10_000.0))
            }
            false => write(self.dir.join("cpu.shares"), (1024.0 * share).round()),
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

    /// v1 may give a cgroup no real-time budget at all. Real-time threads therefore stay outside,
    /// in the launcher's cgroup.
    pub fn move_thread_out(&self, thread: u32, is_out: bool) -> io::Result<()> {
        match self.dir.parent().filter(|_| self.dir.join("cpu.rt_runtime_us").exists()) {
            Some(outside) => write(if is_out { outside } else { &self.dir }.join("tasks"), thread),
            None => Ok(()),
        }
    }

    /// Sets memory limits: above `high` bytes it is throttled, above `max` the OOM killer ends it.
    pub fn limit(&self, high: u64, max: u64) -> io::Result<()> {
        if !self.is_v2 {
            return write(self.dir.join("memory.limit_in_bytes"), max);
        }
        write(self.dir.join("memory.high"), high)?;
        write(self.dir.join("memory.max"), max)
    }

    pub fn forbid_swap(&self) -> io::Result<()> {
        write(self.dir.join(if self.is_v2 { "memory.swap.max" } else { "memory.swappiness" }), 0)
    }

    /// Bytes that the kernel cannot reclaim, including shared memory charged to this cgroup.
    pub fn unreclaimable(&self) -> u64 {
        let stat = read(self.dir.join("memory.stat"));
        [if self.is_v2 { "anon" } else { "rss" }, "shmem"]
            .iter()
            .filter_map(|name| counter(&stat, name))
            .sum()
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
        let dir =
            |groups, mounts| Hierarchy::find("cpu", groups, mounts).map(|it| (it.dir, it.is_v2));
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

    #[test]
    fn the_tightest_ancestor_limit_counts_and_the_page_cache_is_free() {
        let top = tempfile::tempdir().unwrap();
        let dir = top.path().join("a/b");
        fs::create_dir_all(&dir).unwrap();
        let tree = Hierarchy { dir, top: top.path().into(), controller: "memory", is_v2: true };
        assert_eq!(tree.memory_headroom(), None);
        let stat = "anon 500\ninactive_file 200\nactive_file 100\n";
        for (file, text) in [
            ("b/memory.max", "max\n"),
            ("memory.max", "1000\n"),
            ("memory.current", "900\n"),
            ("memory.stat", stat),
        ] {
            fs::write(top.path().join("a").join(file), text).unwrap();
        }
        assert_eq!(tree.memory_headroom(), Some((1000, 400)));
    }
}
