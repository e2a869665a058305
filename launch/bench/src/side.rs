//! The CPU affinity of each side of a benchmark.

use rustix::thread::{CpuSet, sched_getaffinity, sched_setaffinity};

/// One half of the CPUs that this process may use, for both contenders alike. With few CPUs, where
/// the scheduler happens to put the threads of two processes would otherwise decide a whole run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Near,
    Far,
}

/// Pins the calling thread, and the threads and processes it starts, until it is dropped.
pub struct Pinned(Option<CpuSet>);

impl Side {
    /// Pins the calling thread. Does nothing with a single CPU, or if the affinity cannot be read.
    pub fn keep(self) -> Pinned {
        let Ok(all) = sched_getaffinity(None) else { return Pinned(None) };
        let half = self.half(&all);
        let kept = half.count() > 0 && sched_setaffinity(None, &half).is_ok();
        Pinned(kept.then_some(all))
    }

    /// Near has the lower-numbered half, and the odd CPU.
    fn half(self, all: &CpuSet) -> CpuSet {
        let cpus: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|cpu| all.is_set(*cpu)).collect();
        let (near, far) = cpus.split_at(cpus.len().div_ceil(2));
        let mut half = CpuSet::new();
        if !far.is_empty() {
            let half_of = if self == Self::Near { near } else { far };
            half_of.iter().for_each(|cpu| half.set(*cpu));
        }
        half
    }
}

impl Drop for Pinned {
    fn drop(&mut self) {
        if let Some(all) = &self.0 {
            let _ = sched_setaffinity(None, all);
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
        for (all, near, far) in [
            (&[0, 1][..], &[0][..], &[1][..]),
            (&[3, 5, 8], &[3, 5], &[8]),
            (&[0, 1, 2, 3], &[0, 1], &[2, 3]),
            (&[7], &[], &[]),
        ] {
            assert_eq!(Side::Near.half(&set(all)), set(near));
            assert_eq!(Side::Far.half(&set(all)), set(far));
        }
    }

    #[test]
    fn afterwards_all_cpus_are_free_again() {
        let before = sched_getaffinity(None).unwrap();
        let kept = Side::Far.keep();
        let during = sched_getaffinity(None).unwrap();
        assert_eq!(during, if before.count() > 1 { Side::Far.half(&before) } else { before });
        drop(kept);
        assert_eq!(sched_getaffinity(None).unwrap(), before);
    }
}
