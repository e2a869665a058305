//! What a process and all of its descendants use together.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use super::fail;
use crate::{BenchError, usage};

const MEGABYTES_PER_MIB: f64 = 1.048_576;

/// The counters of a family at one moment.
pub struct FamilyMeter {
    root: u32,
    members: Vec<u32>,
    time: Instant,
    cpu_time: Duration,
    /// How often each thread has gone to sleep, by its folder in `/proc`.
    sleeps: BTreeMap<PathBuf, u64>,
}

pub struct Activity {
    /// 100 is one core.
    pub cpu_percent: f64,
    pub wake_ups_per_second: f64,
}

impl FamilyMeter {
    pub fn start(root: u32) -> Result<Self, BenchError> {
        let members = members(root);
        Ok(Self {
            root,
            time: Instant::now(),
            cpu_time: members.iter().copied().map(cpu_time).sum::<Result<_, _>>()?,
            sleeps: members.iter().copied().flat_map(sleeps_of_threads).collect(),
            members,
        })
    }

    /// What the family has done since the start. A thread that has ended meanwhile counts towards
    /// the CPU, but not towards the wake-ups.
    pub fn activity(&self) -> Result<Activity, BenchError> {
        let now = Self::start(self.root)?;
        if now.members != self.members {
            return Err(fail("a process started or ended during the measurement"));
        }

        let mut wake_ups = 0;
        for (thread, sleeps) in &now.sleeps {
            wake_ups += sleeps.saturating_sub(self.sleeps.get(thread).copied().unwrap_or(0));
        }
        let seconds = (now.time - self.time).as_secs_f64();
        Ok(Activity {
            cpu_percent: 100.0 * (now.cpu_time - self.cpu_time).as_secs_f64() / seconds,
            wake_ups_per_second: wake_ups as f64 / seconds,
        })
    }
}

/// The sum of the proportional set sizes, in which a page that several processes share counts once.
pub fn memory_megabytes(root: u32) -> Result<f64, BenchError> {
    let mut mib = 0.0;
    for process in members(root) {
        let sums = std::fs::read_to_string(format!("/proc/{process}/smaps_rollup"));
        mib += usage::mib_of(&sums.map_err(fail)?, "Pss:").unwrap_or(f64::NAN);
    }
    Ok(mib * MEGABYTES_PER_MIB)
}

/// Not every kernel lists a process's children, so this goes by the parents of all processes.
fn members(root: u32) -> Vec<u32> {
    let mut children: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
    for entry in std::fs::read_dir("/proc").into_iter().flatten().flatten() {
        if let Ok(process) = entry.file_name().to_string_lossy().parse()
            && let Some(parent) = status_number(&entry.path(), "PPid:")
        {
            children.entry(parent).or_default().push(process);
        }
    }

    let mut members = Vec::new();
    let mut unvisited = vec![root];
    while let Some(process) = unvisited.pop() {
        members.push(process);
        unvisited.extend(children.remove(&process.into()).unwrap_or_default());
    }
    members.sort_unstable();
    members
}

fn sleeps_of_threads(process: u32) -> impl Iterator<Item = (PathBuf, u64)> {
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten();
    threads.flatten().filter_map(|thread| {
        let sleeps = status_number(&thread.path(), "voluntary_ctxt_switches:")?;
        Some((thread.path(), sleeps))
    })
}

fn status_number(folder: &Path, key: &str) -> Option<u64> {
    let status = std::fs::read_to_string(folder.join("status")).ok()?;
    status.lines().find_map(|line| line.strip_prefix(key))?.trim().parse().ok()
}

/// The times in `/proc` have steps of 10 ms, which is all that an idle process takes in 10 s.
fn cpu_time(process: u32) -> Result<Duration, BenchError> {
    let mut clock = 0;
    // SAFETY: all zeros are a valid `timespec`, and each call writes only to its last argument.
    let time = unsafe {
        let mut time: libc::timespec = std::mem::zeroed();
        let is_read = libc::clock_getcpuclockid(process as libc::pid_t, &raw mut clock) == 0
            && libc::clock_gettime(clock, &raw mut time) == 0;
        is_read.then_some(time)
    };
    let time = time.ok_or_else(|| fail(format!("the process {process} has ended")))?;
    Ok(Duration::new(time.tv_sec as u64, time.tv_nsec as u32))
}
