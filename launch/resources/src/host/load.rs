//! Measures the load of the host, from the differences between snapshots of the kernel's counters.
//!
//! *Pressure* is the share of time in which some task was stalled, waiting for a resource. See
//! proc_stat(5), proc_meminfo(5) and the kernel's accounting/psi.rst for the files.

use std::time::Instant;

use tidewire_memory::cgroup::CgroupLocation;

use super::{HostMemory, counter, read, sched};
use crate::Load;

pub(crate) struct LoadGauge {
    allowed_cpus: Vec<usize>,
    /// How many CPUs nodes may use. Under a quota, that is fewer than they may run on.
    processors: f64,
    memory_cgroup: Option<CgroupLocation>,
    last: KernelCounters,
}

impl LoadGauge {
    pub fn new() -> Self {
        let allowed_cpus = sched::allowed_cpus();
        let processors = std::thread::available_parallelism().map_or(1, usize::from) as f64;
        let last = KernelCounters::read(&allowed_cpus);
        Self { allowed_cpus, processors, memory_cgroup: CgroupLocation::of("memory"), last }
    }

    /// Returns the load since the last call, during which the nodes consumed `used_cpus`.
    pub fn sample(&mut self, used_cpus: f64) -> Load {
        let before = std::mem::replace(&mut self.last, KernelCounters::read(&self.allowed_cpus));
        let now = &self.last;
        let elapsed_us = now.time.duration_since(before.time).as_micros().max(1) as f64;

        // Under a quota, CPUs may be idle and yet not be free for the nodes.
        let idle_cpus = now.idle_share_since(&before) * self.allowed_cpus.len() as f64;
        let free = idle_cpus.min(self.processors - used_cpus).max(0.0);

        let memory = self.memory();
        Load {
            processors: self.processors,
            free,
            runnable: now.runnable,
            cpu_pressure: pressure(before.cpu_stall_us, now.cpu_stall_us, elapsed_us),
            io_pressure: pressure(before.io_stall_us, now.io_stall_us, elapsed_us),
            memory_pressure: pressure(before.memory_stall_us, now.memory_stall_us, elapsed_us),
            memory: memory.total,
            available: memory.available,
        }
    }

    /// Returns the memory of the machine, or of our cgroup where that has less.
    pub fn memory(&self) -> HostMemory {
        HostMemory::within(self.memory_cgroup.as_ref())
    }
}

struct KernelCounters {
    time: Instant,
    /// The ticks are summed over the CPUs that we may run on.
    idle_ticks: u64,
    total_ticks: u64,
    cpu_stall_us: Option<u64>,
    io_stall_us: Option<u64>,
    memory_stall_us: Option<u64>,
    runnable: u32,
}

impl KernelCounters {
    fn read(cpus: &[usize]) -> Self {
        let stat = read("/proc/stat");
        let mut idle_ticks = 0;
        let mut total_ticks = 0;
        for (cpu, columns) in
            stat.lines().filter_map(|line| line.strip_prefix("cpu")?.split_once(' '))
        {
            if cpu.parse().is_ok_and(|cpu| cpus.contains(&cpu)) {
                // The first eight columns are user, nice, system, idle, iowait, irq, softirq and
                // steal. A CPU is free during both idle and iowait.
                let ticks: Vec<u64> =
                    columns.split(' ').take(8).filter_map(|column| column.parse().ok()).collect();
                idle_ticks += ticks.iter().skip(3).take(2).sum::<u64>();
                total_ticks += ticks.iter().sum::<u64>();
            }
        }

        Self {
            time: Instant::now(),
            idle_ticks,
            total_ticks,
            cpu_stall_us: stalled_us("cpu"),
            io_stall_us: stalled_us("io"),
            memory_stall_us: stalled_us("memory"),
            // The calling thread is running too, and does not count.
            runnable: counter(&stat, "procs_running").unwrap_or(0).saturating_sub(1) as u32,
        }
    }

    fn idle_share_since(&self, before: &Self) -> f64 {
        let idle = self.idle_ticks.saturating_sub(before.idle_ticks) as f64;
        let total = self.total_ticks.saturating_sub(before.total_ticks) as f64;
        if total > 0.0 { idle / total } else { 1.0 }
    }
}

pub(crate) fn has_swap() -> bool {
    counter(&read("/proc/meminfo"), "SwapTotal:").is_some_and(|kib| kib > 0)
}

/// Returns for how long some task has been stalled on a resource, if the kernel reports it.
pub(crate) fn stalled_us(resource: &str) -> Option<u64> {
    let text = read(format!("/proc/pressure/{resource}"));
    let (_, total) = text.lines().next()?.split_once("total=")?;
    total.parse().ok()
}

fn pressure(
    stall_before_us: Option<u64>,
    stall_now_us: Option<u64>,
    elapsed_us: f64,
) -> Option<f64> {
    let stall_us = stall_now_us?.saturating_sub(stall_before_us?);
    Some((stall_us as f64 / elapsed_us).min(1.0))
}
