//! Control groups, version 2 or 1. Groups are made inside the one that this process was started in, so its limits hold for them.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use super::{figure, read};

/// In version 2 a group has either processes or groups with limits: ours move into this one.
const LEAF: &str = "tidewire-launcher";

/// Before the number of the process that has made a group.
const PREFIX: &str = "tidewire-";

/// Of a quota, µs.
const PERIOD: u64 = 100_000;

/// Our own group in the hierarchy that has a controller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tree {
    dir: PathBuf,
    /// Where the hierarchy is mounted.
    top: PathBuf,
    controller: &'static str,
    pub is_v2: bool,
}

/// Never makes a file: one that is missing is a limit that cannot be had.
fn write(file: PathBuf, value: impl ToString) -> io::Result<()> {
    let written = OpenOptions::new()
        .write(true)
        .open(&file)
        .and_then(|mut it| it.write_all(value.to_string().as_bytes()));
    written.map_err(|error| io::Error::new(error.kind(), format!("{}: {error}", file.display())))
}

impl Tree {
    /// `cpu` or `memory`.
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

    /// Why no groups can be made here, if so.
    pub fn hindrance(&self) -> Option<&'static str> {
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

    /// Root may write to every group, but systemd undoes changes to those that it has not delegated.
    fn is_withheld_by_systemd(&self) -> bool {
        let unit = self.dir.file_name().and_then(|name| name.to_str());
        let Some(unit) = unit.filter(|it| it.ends_with(".service") || it.ends_with(".scope"))
        else {
            return false;
        };
        // A unit of a user's own manager is unknown to the system's.
        let ask = ["show", "--property=Delegate,LoadState", "--", unit];
        let is_withheld = |said: &str| {
            ["LoadState=loaded", "Delegate=no"]
                .iter()
                .all(|it| said.lines().any(|line| line == *it))
        };
        rustix::process::geteuid().is_root()
            && std::path::Path::new("/run/systemd/system").exists()
            && (std::process::Command::new("systemctl").args(ask).output())
                .is_ok_and(|said| is_withheld(&String::from_utf8_lossy(&said.stdout)))
    }

    /// The top of a container's hierarchy is not.
    fn is_root(&self) -> bool {
        !self.dir.join("cgroup.type").exists()
    }

    /// Makes it ready for groups.
    pub fn open(&self) -> io::Result<()> {
        if let Some(why) = self.hindrance() {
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

    /// Removes empty groups: those that killed launchers have left, and ours. So no node of ours may run: its threads may all be
    /// [outside](Group::let_out).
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

    /// Takes back what [`Self::open`] did, unless others depend on it: else no process could be started in the group again.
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

    /// Puts a process into a group of its own. In version 2 that is the same one for both controllers.
    pub fn group(&self, node: &str, pid: u32) -> io::Result<Group> {
        let node: String = node
            .chars()
            .take(100)
            .map(|c| if c.is_ascii_alphanumeric() { c } else { '-' })
            .collect();
        let dir = self.dir.join(format!("{PREFIX}{}-{node}-{pid}", std::process::id()));
        fs::create_dir_all(&dir)?;
        let group = Group { dir, is_v2: self.is_v2 };
        write(group.dir.join("cgroup.procs"), pid)?;
        Ok(group)
    }

    /// Of our group and those around it the least memory, and the least that is left: bytes.
    pub fn room(&self) -> Option<(u64, u64)> {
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
            // Version 1 says "no limit" with a number.
            let limit =
                limits.iter().filter_map(|file| number(file)).min().filter(|it| *it < 1 << 60)?;
            let stat = read(dir.join("memory.stat"));
            let cache: u64 = idle.iter().filter_map(|name| figure(&stat, name)).sum();
            Some((limit, limit.saturating_sub(number(used)?.saturating_sub(cache))))
        };
        let all = self.dir.ancestors().take_while(|dir| dir.starts_with(&self.top)).filter_map(of);
        all.reduce(|one, other| (one.0.min(other.0), one.1.min(other.1)))
    }
}

/// The group of one node; it is removed when dropped, if its processes have ended.
#[derive(Debug)]
pub(crate) struct Group {
    dir: PathBuf,
    is_v2: bool,
}

impl Group {
    /// The whole group counts as one thread of this niceness.
    pub fn weigh(&self, nice: i32) -> io::Result<()> {
        let share = 1.25f64.powi(-nice);
        match self.is_v2 {
            true => {
                write(self.dir.join("cpu.weight"), (100.0 * share).round().clamp(1.0, 10_000.0))
            }
            false => write(self.dir.join("cpu.shares"), (1024.0 * share).round()),
        }
    }

    /// At most so many processors.
    pub fn ration(&self, processors: f64) -> io::Result<()> {
        let quota = (processors * PERIOD as f64).round() as u64;
        if self.is_v2 {
            return write(self.dir.join("cpu.max"), format!("{quota} {PERIOD}"));
        }
        write(self.dir.join("cpu.cfs_period_us"), PERIOD)?;
        write(self.dir.join("cpu.cfs_quota_us"), quota)
    }

    /// Version 1 may give a group no real time at all. Threads that are to have some stay outside, where the launcher is.
    pub fn let_out(&self, thread: u32, is_out: bool) -> io::Result<()> {
        match self.dir.parent().filter(|_| self.dir.join("cpu.rt_runtime_us").exists()) {
            Some(outside) => write(if is_out { outside } else { &self.dir }.join("tasks"), thread),
            None => Ok(()),
        }
    }

    /// Past `high` bytes it is slowed down, and past `most` the kernel ends it.
    pub fn limit(&self, high: u64, most: u64) -> io::Result<()> {
        if !self.is_v2 {
            return write(self.dir.join("memory.limit_in_bytes"), most);
        }
        write(self.dir.join("memory.high"), high)?;
        write(self.dir.join("memory.max"), most)
    }

    pub fn forbid_swap(&self) -> io::Result<()> {
        write(self.dir.join(if self.is_v2 { "memory.swap.max" } else { "memory.swappiness" }), 0)
    }

    /// Bytes of it that the kernel cannot take back: with shared memory that it has written first.
    pub fn unreclaimable(&self) -> u64 {
        let stat = read(self.dir.join("memory.stat"));
        [if self.is_v2 { "anon" } else { "rss" }, "shmem"]
            .iter()
            .filter_map(|name| figure(&stat, name))
            .sum()
    }

    /// Whether the kernel has ended a process of it for want of memory.
    pub fn has_burst(&self) -> bool {
        let file = if self.is_v2 { "memory.events" } else { "memory.oom_control" };
        figure(&read(self.dir.join(file)), "oom_kill").is_some_and(|count| count > 0)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        // What a node has left running keeps it for a later sweep.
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
        let dir = |groups, mounts| Tree::find("cpu", groups, mounts).map(|it| (it.dir, it.is_v2));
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
    fn the_tightest_limit_around_us_counts_and_cached_files_are_free() {
        let top = tempfile::tempdir().unwrap();
        let dir = top.path().join("a/b");
        fs::create_dir_all(&dir).unwrap();
        let tree = Tree { dir, top: top.path().into(), controller: "memory", is_v2: true };
        assert_eq!(tree.room(), None);
        let stat = "anon 500\ninactive_file 200\nactive_file 100\n";
        for (file, text) in [
            ("b/memory.max", "max\n"),
            ("memory.max", "1000\n"),
            ("memory.current", "900\n"),
            ("memory.stat", stat),
        ] {
            fs::write(top.path().join("a").join(file), text).unwrap();
        }
        assert_eq!(tree.room(), Some((1000, 400)));
    }
}
