//! Limits a process to a CPU quota, as if it had a machine of its own.

use std::io;
use std::path::{Path, PathBuf};

const QUOTA_PERIOD_US: u64 = 20_000;

/// A cgroup with one process. It is removed when dropped, provided that the process has ended.
#[derive(Debug)]
pub struct CpuQuota {
    dir: PathBuf,
    /// Cgroup v2 has one file for the quota where v1 has two.
    is_v2: bool,
}

impl CpuQuota {
    /// Moves a process into its own cgroup.
    ///
    /// # Errors
    /// The caller is not root, or the system has no cgroups.
    pub fn of(process: u32) -> io::Result<Self> {
        let all = Path::new("/sys/fs/cgroup");
        let is_v2 = all.join("cgroup.controllers").exists();
        let parent = if is_v2 { all.to_owned() } else { all.join("cpu") };
        if is_v2 {
            std::fs::write(parent.join("cgroup.subtree_control"), "+cpu")?;
        }
        let dir = parent.join(format!("tidewire-bench-{process}"));
        std::fs::create_dir(&dir)?;
        let group = Self { dir, is_v2 };
        std::fs::write(group.dir.join("cgroup.procs"), process.to_string())?;
        Ok(group)
    }

    /// Sets the quota, in CPUs.
    pub fn set_quota(&self, cores: f64) -> io::Result<()> {
        let quota = (cores * QUOTA_PERIOD_US as f64) as u64;
        if self.is_v2 {
            return std::fs::write(self.dir.join("cpu.max"), format!("{quota} {QUOTA_PERIOD_US}"));
        }
        std::fs::write(self.dir.join("cpu.cfs_period_us"), QUOTA_PERIOD_US.to_string())?;
        std::fs::write(self.dir.join("cpu.cfs_quota_us"), quota.to_string())
    }
}

impl Drop for CpuQuota {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir(&self.dir);
    }
}
