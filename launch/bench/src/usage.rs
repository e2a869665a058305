//! The CPU time and memory of a running process, from `/proc`.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

/// USER_HZ: Linux reports CPU time in hundredths of a second, whatever its own tick rate.
const TICKS_PER_SECOND: f64 = 100.0;

/// A process is idle if it takes at most this share of a CPU during the interval.
const IDLE_CPU_SHARE: f64 = 0.12;
const IDLE_INTERVAL: Duration = Duration::from_millis(200);

pub fn cpu_seconds(process: u32) -> io::Result<f64> {
    let stat = std::fs::read_to_string(format!("/proc/{process}/stat"))?;
    // The name, in brackets, may hold anything.
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
    let ticks: u64 = fields.filter_map(|ticks| ticks.parse::<u64>().ok()).sum();
    Ok(ticks as f64 / TICKS_PER_SECOND)
}

/// The current and the peak resident memory, in MiB.
pub fn memory(process: u32) -> io::Result<[f64; 2]> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status"))?;
    Ok(["VmRSS:", "VmHWM:"].map(|key| {
        let line = status.lines().find_map(|line| line.strip_prefix(key)).unwrap_or_default();
        let kib = line.trim().trim_end_matches(" kB").parse::<f64>();
        kib.map_or(f64::NAN, |kib| kib / 1024.0)
    }))
}

/// Waits until all processes are idle at the same time. It gives up after `timeout`, or once `stop` is set.
pub fn await_idle(processes: &[u32], timeout: Duration, stop: &AtomicBool) -> io::Result<()> {
    let deadline = Instant::now() + timeout;
    let most = IDLE_CPU_SHARE * IDLE_INTERVAL.as_secs_f64();
    let mut before = cpu_seconds_of_each(processes)?;
    loop {
        std::thread::sleep(IDLE_INTERVAL);
        let now = cpu_seconds_of_each(processes)?;
        let is_idle = now.iter().zip(before).all(|(now, before)| now - before <= most);
        if is_idle || Instant::now() > deadline || stop.load(Ordering::Relaxed) {
            return Ok(());
        }
        before = now;
    }
}

fn cpu_seconds_of_each(processes: &[u32]) -> io::Result<Vec<f64>> {
    processes.iter().copied().map(cpu_seconds).collect()
}
