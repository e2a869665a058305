//! Wraps the system calls that set the priority, the CPUs and the I/O priority of single threads.
//!
//! A `thread` is the kernel's id of a thread in any process. See sched(7), sched_setattr(2) and
//! ioprio_set(2).

use std::io;

use rustix::process::{Pid, getpriority_process, setpriority_process};
use rustix::thread::{CpuSet, sched_setaffinity};

pub(crate) const CALLING_THREAD: u32 = 0;

/// The lowest niceness is the highest priority.
pub(crate) const MIN_NICE: i32 = -20;
pub(crate) const MAX_NICE: i32 = 19;

/// A thread's scheduling policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SchedPolicy {
    /// SCHED_FIFO with this priority.
    Realtime(u8),
    /// Short time slices, which Linux 6.12 and later schedule sooner. The CPU share is unchanged.
    ShortSlice,
    Normal,
    /// SCHED_BATCH: it preempts no other thread when it wakes.
    Batch,
}

impl SchedPolicy {
    pub fn is_realtime(self) -> bool {
        matches!(self, Self::Realtime(_))
    }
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

const ATTR_SIZE: u32 = size_of::<SchedAttr>() as u32;

/// Converts a thread id for rustix, which takes `None` for [`CALLING_THREAD`].
fn pid(thread: u32) -> Option<Pid> {
    Pid::from_raw(i32::try_from(thread).unwrap_or(i32::MAX))
}

fn checked(result: libc::c_long) -> io::Result<()> {
    if result < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

/// Returns the policy of a thread, or `None` if it is one that we never set.
pub(crate) fn policy(thread: u32) -> io::Result<Option<SchedPolicy>> {
    let mut attr = SchedAttr::default();
    // SAFETY: the kernel writes at most `ATTR_SIZE` bytes to `attr`, which outlives the call.
    checked(unsafe {
        libc::syscall(libc::SYS_sched_getattr, thread, &raw mut attr, ATTR_SIZE, 0)
    })?;
    Ok(match attr.policy as i32 {
        libc::SCHED_FIFO => Some(SchedPolicy::Realtime(attr.priority as u8)),
        libc::SCHED_OTHER if attr.runtime == MIN_SLICE_NS => Some(SchedPolicy::ShortSlice),
        libc::SCHED_OTHER => Some(SchedPolicy::Normal),
        libc::SCHED_BATCH => Some(SchedPolicy::Batch),
        _ => None,
    })
}

pub(crate) fn set_policy(thread: u32, policy: SchedPolicy) -> io::Result<()> {
    let kernel_policy = match policy {
        SchedPolicy::Realtime(_) => libc::SCHED_FIFO,
        SchedPolicy::ShortSlice | SchedPolicy::Normal => libc::SCHED_OTHER,
        SchedPolicy::Batch => libc::SCHED_BATCH,
    };
    let attr = SchedAttr {
        size: ATTR_SIZE,
        policy: kernel_policy as u32,
        // The call sets the niceness too, so it gets the current one.
        nice: nice(thread)?,
        priority: if let SchedPolicy::Realtime(priority) = policy { priority.into() } else { 0 },
        runtime: if policy == SchedPolicy::ShortSlice { MIN_SLICE_NS } else { 0 },
        ..SchedAttr::default()
    };
    // SAFETY: the kernel reads `attr.size` bytes of `attr`, which outlives the call.
    checked(unsafe { libc::syscall(libc::SYS_sched_setattr, thread, &raw const attr, 0) })
}

pub(crate) fn nice(thread: u32) -> io::Result<i32> {
    Ok(getpriority_process(pid(thread))?)
}

pub(crate) fn set_nice(thread: u32, nice: i32) -> io::Result<()> {
    Ok(setpriority_process(pid(thread), nice)?)
}

pub(crate) fn pin(thread: u32, cpus: &[usize]) -> io::Result<()> {
    let mut set = CpuSet::new();
    for &cpu in cpus {
        if cpu < CpuSet::MAX_CPU {
            set.set(cpu);
        }
    }
    Ok(sched_setaffinity(pid(thread), &set)?)
}

/// The CPUs that the caller may run on.
pub(crate) fn allowed_cpus() -> Vec<usize> {
    let set = rustix::thread::sched_getaffinity(None).unwrap_or_default();
    (0..CpuSet::MAX_CPU).filter(|cpu| set.is_set(*cpu)).collect()
}

/// Sets a level of the I/O class best-effort, from 0 (served first) to 7. This needs no privilege.
pub(crate) fn set_io_level(thread: u32, level: u8) -> io::Result<()> {
    const IOPRIO_WHO_PROCESS: libc::c_int = 1;
    const IOPRIO_CLASS_BE: libc::c_int = 2;
    const IOPRIO_CLASS_SHIFT: libc::c_int = 13;

    let priority = (IOPRIO_CLASS_BE << IOPRIO_CLASS_SHIFT) | libc::c_int::from(level);
    // SAFETY: the call takes only integers.
    checked(unsafe { libc::syscall(libc::SYS_ioprio_set, IOPRIO_WHO_PROCESS, thread, priority) })
}
