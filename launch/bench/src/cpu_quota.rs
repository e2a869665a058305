//! Limits a process to a CPU quota, as if it had a machine of its own.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

const QUOTA_PERIOD_US: u64 = 20_000;
/// How often a [`Throttle`] reads the CPU time.
const THROTTLE_INTERVAL: Duration = Duration::from_millis(2);

/// The limit of one process. There is none until it is set.
#[derive(Debug)]
pub enum CpuQuota {
    Cgroup(Cgroup),
    Signals(Throttle),
}

impl CpuQuota {
    /// A cgroup where one can be created, which needs root; otherwise signals.
    pub fn of(process: u32) -> io::Result<Self> {
        Cgroup::of(process).map(Self::Cgroup).or_else(|_| Throttle::of(process).map(Self::Signals))
    }

    pub fn method(&self) -> &'static str {
        match self {
            Self::Cgroup(_) => "cgroups",
            Self::Signals(_) => "SIGSTOP and SIGCONT, as no cgroup can be created",
        }
    }

    /// Sets the quota, in CPUs.
    pub fn set_quota(&self, cores: f64) -> io::Result<()> {
        match self {
            Self::Cgroup(cgroup) => cgroup.set_quota(cores),
            Self::Signals(throttle) => throttle.set_quota(cores),
        }
    }
}

/// A cgroup with one process. It is removed when dropped, provided that the process has ended.
#[derive(Debug)]
pub struct Cgroup {
    dir: PathBuf,
    /// Cgroup v2 has one file for the quota where v1 has two.
    is_v2: bool,
}

impl Cgroup {
    /// Moves a process into its own cgroup.
    ///
    /// # Errors
    /// The caller is not root, or the system has no cgroups.
    fn of(process: u32) -> io::Result<Self> {
        let root = Path::new("/sys/fs/cgroup");
        let is_v2 = root.join("cgroup.controllers").exists();
        let parent = if is_v2 { root.to_owned() } else { root.join("cpu") };
        if is_v2 {
            std::fs::write(parent.join("cgroup.subtree_control"), "+cpu")?;
        }
        let dir = parent.join(format!("tidewire-bench-{process}"));
        std::fs::create_dir(&dir)?;
        let group = Self { dir, is_v2 };
        std::fs::write(group.dir.join("cgroup.procs"), process.to_string())?;
        Ok(group)
    }

    fn set_quota(&self, cores: f64) -> io::Result<()> {
        let quota = (cores * QUOTA_PERIOD_US as f64) as u64;
        if self.is_v2 {
            return std::fs::write(self.dir.join("cpu.max"), format!("{quota} {QUOTA_PERIOD_US}"));
        }
        std::fs::write(self.dir.join("cpu.cfs_period_us"), QUOTA_PERIOD_US.to_string())?;
        std::fs::write(self.dir.join("cpu.cfs_quota_us"), quota.to_string())
    }
}

impl Drop for Cgroup {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir(&self.dir);
    }
}

/// A thread that suspends a process while that has used more than its quota. Drop it before the
/// process is reaped.
#[derive(Debug)]
pub struct Throttle {
    /// Closing it ends the thread.
    quotas: Option<Sender<f64>>,
    thread: Option<JoinHandle<()>>,
}

impl Throttle {
    fn of(process: u32) -> io::Result<Self> {
        let process = i32::try_from(process).ok().and_then(Pid::from_raw);
        let process = process.ok_or(io::ErrorKind::InvalidInput)?;
        cpu_seconds(process)?;
        let (quotas, changes) = mpsc::channel();
        let thread = std::thread::Builder::new().name("cpu-quota".into()).spawn(move || {
            // After an error the process is gone, which the next `set_quota` reports.
            let _ = throttle(process, &changes);
            let _ = kill_process(process, Signal::CONT);
        })?;
        Ok(Self { quotas: Some(quotas), thread: Some(thread) })
    }

    fn set_quota(&self, cores: f64) -> io::Result<()> {
        let sent = self.quotas.as_ref().and_then(|quotas| quotas.send(cores).ok());
        sent.ok_or_else(|| io::Error::other("the process has ended"))
    }
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.quotas = None;
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// A token bucket of CPU seconds that holds the quota of one period.
fn throttle(process: Pid, quotas: &Receiver<f64>) -> io::Result<()> {
    let Ok(mut cores) = quotas.recv() else { return Ok(()) };
    let mut last_time = Instant::now();
    let mut last_cpu = cpu_seconds(process)?;
    let mut credit = 0.0;
    let mut is_stopped = false;
    loop {
        match quotas.recv_timeout(THROTTLE_INTERVAL) {
            Ok(quota) => cores = quota,
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }

        let time = Instant::now();
        let cpu = cpu_seconds(process)?;
        let earned = (time - last_time).as_secs_f64() * cores;
        let spent = cpu - last_cpu;
        credit += earned - spent;
        credit = f64::min(credit, cores * QUOTA_PERIOD_US as f64 / 1e6);
        last_time = time;
        last_cpu = cpu;

        let is_overdrawn = credit < 0.0;
        if is_stopped != is_overdrawn {
            is_stopped = is_overdrawn;
            kill_process(process, if is_stopped { Signal::STOP } else { Signal::CONT })?;
        }
    }
}

/// The CPU time of all threads of a process. `/proc` has it only in steps of 10 ms.
fn cpu_seconds(process: Pid) -> io::Result<f64> {
    let mut clock = 0;
    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: it only writes to the variable.
    match unsafe { libc::clock_getcpuclockid(process.as_raw_nonzero().get(), &mut clock) } {
        0 => {}
        code => return Err(io::Error::from_raw_os_error(code)),
    }
    // SAFETY: it only writes to the variable.
    match unsafe { libc::clock_gettime(clock, &mut time) } {
        0 => Ok(time.tv_sec as f64 + time.tv_nsec as f64 / 1e9),
        _ => Err(io::Error::last_os_error()),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    #[test]
    fn signals_hold_a_busy_process_to_its_quota_and_release_it() {
        let mut child = Command::new("sh").args(["-c", "while :; do :; done"]).spawn().unwrap();
        let process = Pid::from_child(&child);
        // The share of a CPU that it has while it uses 0.3 s. `None` if it does not run.
        let share = || {
            let (start, before) = (Instant::now(), cpu_seconds(process).unwrap());
            while start.elapsed() < Duration::from_secs(60) {
                std::thread::sleep(THROTTLE_INTERVAL);
                let used = cpu_seconds(process).unwrap() - before;
                if used > 0.3 {
                    return Some(used / start.elapsed().as_secs_f64());
                }
            }
            None
        };
        let throttle = Throttle::of(child.id()).unwrap();
        throttle.set_quota(0.1).unwrap();
        let limited = share();
        drop(throttle);
        let released = share();
        child.kill().unwrap();
        child.wait().unwrap();
        assert!(limited.is_some_and(|share| share < 0.3), "{limited:?}");
        assert!(released.is_some());
    }
}
