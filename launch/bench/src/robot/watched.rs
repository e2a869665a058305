//! Runs a process, and measures its CPU time and its peak memory.

use std::process::{Child, Command};
use std::thread::JoinHandle;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};

use super::Fallible;
use crate::usage::mib_of;

const MEMORY_INTERVAL: Duration = Duration::from_millis(5);

pub struct Usage {
    pub cpu_seconds: f64,
    pub memory: PeakMemory,
}

#[derive(Default)]
pub struct PeakMemory {
    pub resident_mib: f64,
    /// This leaves out shared memory, which belongs to the writers.
    pub unshared_mib: f64,
}

/// A process whose memory is sampled from its start. Dropping it kills the process.
pub struct WatchedProcess {
    child: Child,
    sampler: Option<JoinHandle<PeakMemory>>,
}

impl WatchedProcess {
    pub fn spawn(command: &mut Command) -> Fallible<Self> {
        let child = command.spawn()?;
        let process = child.id();
        Ok(Self { child, sampler: Some(std::thread::spawn(move || sample_memory(process))) })
    }

    pub fn interrupt(&self) -> Fallible<()> {
        Ok(kill_process(Pid::from_child(&self.child), Signal::INT)?)
    }

    pub fn wait(mut self) -> Fallible<Usage> {
        let sampled = self.sampler.take().and_then(|sampler| sampler.join().ok());
        let memory = sampled.ok_or("the memory could not be measured")?;

        // Reaping the process adds its CPU time to that of our children.
        let cpu_before = cpu_seconds_of_children();
        let status = self.child.wait()?;
        if !status.success() {
            return Err(format!("a side ended with {status}").into());
        }
        Ok(Usage { cpu_seconds: cpu_seconds_of_children() - cpu_before, memory })
    }
}

impl Drop for WatchedProcess {
    fn drop(&mut self) {
        // Both do nothing once the process has been waited for.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the peaks of a process with and without shared memory once it has ended, in MiB. Linux
/// keeps only the first.
fn sample_memory(process: u32) -> PeakMemory {
    let mut peaks = PeakMemory::default();
    loop {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).unwrap_or_default();
        // A process that has ended has no such lines.
        let sizes = ["VmHWM:", "VmRSS:", "RssShmem:"].map(|key| mib_of(&status, key));
        let [Some(peak), Some(resident), Some(shared)] = sizes else { return peaks };
        peaks.resident_mib = peak.max(peaks.resident_mib);
        peaks.unshared_mib = (resident - shared).max(peaks.unshared_mib);
        std::thread::sleep(MEMORY_INTERVAL);
    }
}

/// The CPU time of all children that have been waited for.
fn cpu_seconds_of_children() -> f64 {
    // SAFETY: all zeros are a valid `rusage`, and the call writes to nothing else.
    let usage = unsafe {
        let mut usage = std::mem::zeroed();
        libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage);
        usage
    };
    let times = [usage.ru_utime, usage.ru_stime];
    times.iter().map(|time| time.tv_sec as f64 + time.tv_usec as f64 / 1e6).sum()
}
