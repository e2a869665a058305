//! Scheduling of single threads: see sched(7), sched_setattr(2) and ioprio_set(2).

use std::io;

use rustix::process::{Pid, getpriority_process, setpriority_process};
use rustix::thread::{CpuSet, sched_setaffinity};

/// A thread's scheduling policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Policy {
    /// SCHED_FIFO with this priority.
    Realtime(u8),
    /// Short time slices, which Linux 6.12 and later schedule sooner. The CPU share is unchanged.
    ShortSlice,
    Normal,
    /// SCHED_BATCH: it preempts no other thread when it wakes.
    Batch,
}

/// The shortest time slice that Linux grants.
const MIN_SLICE_NS: u64 = 100_000;

/// `struct sched_attr` of Linux 3.14.
#[repr(C)]
#[derive(Default)]
struct SchedAttr {
    size: u32,
    policy: u32,
    flags: u64,
    nice: i32,
    priority: u32,
    runtime: u64,
    deadline: u64,
    period: u64,
}

const SIZE: u32 = size_of::<SchedAttr>() as u32;

/// Thread 0 is the caller.
fn pid(thread: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(thread).unwrap_or(i32::MAX))
}

fn checked(result: libc::c_long) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// `None` for a policy that we never set.
pub(crate) fn policy(thread: u32) -> io::Result<Option<Policy>> {
    let mut it = SchedAttr::default();
    // SAFETY: the kernel writes at most `SIZE` bytes to `it`, which outlives the call.
    checked(unsafe { libc::syscall(libc::SYS_sched_getattr, thread, &raw mut it, SIZE, 0) })?;
    Ok(match it.policy as i32 {
        libc::SCHED_FIFO => Some(Policy::Realtime(it.priority as u8)),
        libc::SCHED_OTHER if it.runtime == MIN_SLICE_NS => Some(Policy::ShortSlice),
        libc::SCHED_OTHER => Some(Policy::Normal),
        libc::SCHED_BATCH => Some(Policy::Batch),
        _ => None,
    })
}

pub(crate) fn set_policy(thread: u32, policy: Policy) -> io::Result<()> {
    let (policy, priority, runtime) = match policy {
        Policy::Realtime(priority) => (libc::SCHED_FIFO, priority.into(), 0),
        Policy::ShortSlice => (libc::SCHED_OTHER, 0, MIN_SLICE_NS),
        Policy::Normal => (libc::SCHED_OTHER, 0, 0),
        Policy::Batch => (libc::SCHED_BATCH, 0, 0),
    };
    let (policy, nice) = (policy as u32, nice(thread)?);
    let it = SchedAttr { size: SIZE, policy, nice, priority, runtime, ..SchedAttr::default() };
    // SAFETY: the kernel reads `it.size` bytes of `it`, which outlives the call.
    checked(unsafe { libc::syscall(libc::SYS_sched_setattr, thread, &raw const it, 0) })
}

pub(crate) fn nice(thread: u32) -> io::Result<i32> {
    Ok(getpriority_process(pid(thread))?)
}

pub(crate) fn set_nice(thread: u32, nice: i32) -> io::Result<()> {
    Ok(setpriority_process(pid(thread), nice)?)
}

pub(crate) fn pin(thread: u32, cpus: &[usize]) -> io::Result<()> {
    let mut set = CpuSet::new();
    cpus.iter().filter(|cpu| **cpu < CpuSet::MAX_CPU).for_each(|cpu| set.set(*cpu));
    Ok(sched_setaffinity(pid(thread), &set)?)
}

/// The CPUs that the caller may run on.
pub(crate) fn cpus() -> Vec<usize> {
    let set = rustix::thread::sched_getaffinity(None).unwrap_or_default();
    (0..CpuSet::MAX_CPU).filter(|cpu| set.is_set(*cpu)).collect()
}

/// A level of the I/O class best-effort, from 0 (first served) to 7. It needs no privilege.
pub(crate) fn set_io_level(thread: u32, level: u8) -> io::Result<()> {
    const THREAD: libc::c_int = 1;
    const BEST_EFFORT: libc::c_int = 2 << 13;
    let priority = BEST_EFFORT | libc::c_int::from(level);
    // SAFETY: the call takes only integers.
    checked(unsafe { libc::syscall(libc::SYS_ioprio_set, THREAD, thread, priority) })
}
