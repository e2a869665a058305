//! The CPU time and memory of a running process, from `/proc`.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// USER_HZ: Linux reports CPU time in hundredths of a second, whatever its own tick rate.
const TICKS_PER_SECOND: f64 = 100.0;

/// In `stat`, so many fields lie between the name and the user and system times.
const FIELDS_BEFORE_CPU_TIMES: usize = 11;

/// A process is idle if it takes at most this share of a CPU during the interval.
const IDLE_CPU_SHARE: f64 = 0.12;
const IDLE_INTERVAL: Duration = Duration::from_millis(200);

pub fn cpu_seconds(process: u32) -> io::Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
    // The name, in brackets, may hold anything, so fields are counted from its end.
    let after_name = stat.rsplit(')').next().unwrap_or_default();
    let fields = after_name.split_whitespace().skip(FIELDS_BEFORE_CPU_TIMES).take(2);
    let ticks: u64 = fields.filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    Ok(ticks as f64 / TICKS_PER_SECOND)
}

pub struct ResidentMemory {
    pub current_mib: f64,
    pub peak_mib: f64,
}

pub fn memory(process: u32) -> io::Result<ResidentMemory> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    Ok(ResidentMemory {
        current_mib: mib_of(&status, "VmRSS:").unwrap_or(f64::NAN),
        peak_mib: mib_of(&status, "VmHWM:").unwrap_or(f64::NAN),
    })
}

/// Reads a line such as `VmRSS: 2048 kB` from the text of a process's `status`.
pub fn mib_of(status: &str, key: &str) -> Option<f64> {
    let line = status.lines().find_map(|line| line.strip_prefix(key))?;
    let kib: f64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kib / 1024.0)
}

/// Waits until all processes are idle at the same time. It gives up after `timeout`, or once `stop`
/// is set.
pub fn await_idle(processes: &[u32], timeout: Duration, stop: &AtomicBool) -> io::Result<()> {
    let deadline = Instant::now() + timeout;
    let max_idle_seconds = IDLE_CPU_SHARE * IDLE_INTERVAL.as_secs_f64();
    let mut before = cpu_seconds_of_each(processes)?;
    loop {
        std::thread::sleep(IDLE_INTERVAL);
        let now = cpu_seconds_of_each(processes)?;
        let is_idle = now.iter().zip(before).all(|(now, before)| now - before <= max_idle_seconds);
        if is_idle || Instant::now() > deadline || stop.load(Ordering::Relaxed) {
            return Ok(());
        }
        before = now;
    }
}

fn cpu_seconds_of_each(processes: &[u32]) -> io::Result<Vec<f64>> {
    processes.iter().copied().map(cpu_seconds).collect()
}
