//! Gives each of a benchmark's two processes its own CPUs. The *near* one starts the *far* one.

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// One half of the CPUs that this process may use, for both contenders alike. With few CPUs, where
/// the scheduler happens to put the threads of two processes would otherwise decide a whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Near,
    Far,
}

/// Pins the calling thread, and the threads and processes it starts, until it is dropped. It holds
/// the earlier affinity, if that was changed.
pub struct Pinned(Option<CpuSet>);

impl Side {
    /// Pins the calling thread. Does nothing with a single CPU, or if the affinity cannot be read.
    pub fn pin(self) -> Pinned {
        let Ok(allowed) = sched_getaffinity(None) else { return Pinned(None) };
        let half = self.half(&allowed);
        let pinned = half.count() > 0 && sched_setaffinity(None, &half).is_ok();
        Pinned(pinned.then_some(allowed))
    }

    /// Near has the lower-numbered half, and the odd CPU.
    fn half(self, allowed: &CpuSet) -> CpuSet {
        let cpus: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu)).collect();
        let (near, far) = cpus.split_at(cpus.len().div_ceil(2));
        let mut half = CpuSet::new();
        if !far.is_empty() {
            let chosen = if self == Self::Near { near } else { far };
            for cpu in chosen {
                half.set(*cpu);
            }
        }
        half
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        if let Some(allowed) = &self.0 {
            let _ = sched_setaffinity(None, allowed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(cpus: &[usize]) -> CpuSet {
        let mut set = CpuSet::new();
        cpus.iter().for_each(|cpu| set.set(*cpu));
        set
    }

    #[test]
    fn the_sides_share_no_cpu_and_leave_none_out() {
        for (allowed, near, far) in [
            (&[0, 1][..], &[0][..], &[1][..]),
            (&[3, 5, 8], &[3, 5], &[8]),
            (&[0, 1, 2, 3], &[0, 1], &[2, 3]),
            (&[7], &[], &[]),
        ] {
            assert_eq!(Side::Near.half(&set(allowed)), set(near));
            assert_eq!(Side::Far.half(&set(allowed)), set(far));
        }
    }

    #[test]
    fn afterwards_all_cpus_are_free_again() {
        let before = sched_getaffinity(None).unwrap();
        let pinned = Side::Far.pin();
        let during = sched_getaffinity(None).unwrap();
        assert_eq!(during, if before.count() > 1 { Side::Far.half(&before) } else { before });
        drop(pinned);
        assert_eq!(sched_getaffinity(None).unwrap(), before);
    }
}
