//! The load of the host: see proc_stat(5), proc_meminfo(5) and the kernel's accounting/psi.rst.

use std::time::Instant;

use super::cgroup::Hierarchy;
use super::{counter, read, sched};
use crate::Load;

/// A snapshot of the kernel's counters.
struct Counters {
    at: Instant,
    /// Idle and total ticks of our CPUs.
    ticks: [u64; 2],
    /// Microseconds stalled on CPU, I/O and memory.
    stalled: [Option<u64>; 3],
    runnable: u32,
}

/// Measures the load between two samples.
pub(crate) struct LoadGauge {
    cpus: Vec<usize>,
    /// Fewer than `cpus` under a quota.
    processors: f64,
    memory: Option<Hierarchy>,
    last: Counters,
}

impl LoadGauge {
    pub fn new() -> Self {
        let cpus = sched::cpus();
        let processors = std::thread::available_parallelism().map_or(1, usize::from) as f64;
        Self { last: count(&cpus), cpus, processors, memory: Hierarchy::of("memory") }
    }

    /// The load since the last call, during which nodes consumed `used` CPUs.
    pub fn sample(&mut self, used: f64) -> Load {
        let then = std::mem::replace(&mut self.last, count(&self.cpus));
        let now = &self.last;
        let [idle, all] = [0, 1].map(|at| now.ticks[at].saturating_sub(then.ticks[at]) as f64);
        let idle = if all > 0.0 { idle / all } else { 1.0 } * self.cpus.len() as f64;
        let micros = now.at.duration_since(then.at).as_micros().max(1) as f64;
        let [cpu_pressure, io_pressure, memory_pressure] = [0, 1, 2].map(|at| {
            Some((now.stalled[at]?.saturating_sub(then.stalled[at]?) as f64 / micros).min(1.0))
        });
        let (processors, (memory, available)) = (self.processors, self.memory());
        let free = idle.min(processors - used).max(0.0);
        Load {
            processors,
            free,
            runnable: now.runnable,
            cpu_pressure,
            io_pressure,
            memory_pressure,
            memory,
            available,
        }
    }

    /// Total memory, and what is available without swapping, in bytes.
    pub fn memory(&self) -> (u64, u64) {
        let text = read("/proc/meminfo");
        // If nothing is known, assume that there is no shortage.
        let [total, available] = ["MemTotal:", "MemAvailable:"]
            .map(|name| counter(&text, name).map_or(1 << 50, |kib| kib << 10));
        let (limit, left) =
            self.memory.as_ref().and_then(Hierarchy::memory_headroom).unwrap_or((total, available));
        (total.min(limit), available.min(left))
    }
}

pub(crate) fn has_swap() -> bool {
    counter(&read("/proc/meminfo"), "SwapTotal:").is_some_and(|kib| kib > 0)
}

pub(crate) fn stalled(what: &str) -> Option<u64> {
    read(format!("/proc/pressure/{what}")).lines().next()?.split_once("total=")?.1.parse().ok()
}

fn count(cpus: &[usize]) -> Counters {
    let stat = read("/proc/stat");
    let mut ticks = [0; 2];
    for (cpu, times) in stat.lines().filter_map(|line| line.strip_prefix("cpu")?.split_once(' ')) {
        if cpu.parse().is_ok_and(|cpu| cpus.contains(&cpu)) {
            // user, nice, system, idle, iowait, irq, softirq, steal.
            let times: Vec<u64> =
                times.split(' ').take(8).filter_map(|it| it.parse().ok()).collect();
            ticks[0] += times.iter().skip(3).take(2).sum::<u64>();
            ticks[1] += times.iter().sum::<u64>();
        }
    }
    // Without the calling thread.
    let runnable = counter(&stat, "procs_running").unwrap_or(0).saturating_sub(1) as u32;
    Counters { at: Instant::now(), ticks, stalled: ["cpu", "io", "memory"].map(stalled), runnable }
}
