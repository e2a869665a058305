//! Waking a participant that waits for data: an epoch word, and a futex on it.
//!
//! iceoryx2's events cost more than a raw futex. So a writer bumps the reader's epoch after each
//! send, and enters the kernel only if a thread sleeps. A waiter spins on the epoch before it
//! sleeps, longer while samples come quickly, which saves both sides a system call.

use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use rustix::thread::futex;
use tidewire_transport::Waiting;

use crate::spin::SpinBudget;

/// Loads of the epoch between two clock reads.
const SPINS_PER_CLOCK_READ: u32 = 16;
/// The number of threads to wake that stands for all of them.
const ALL_WAITERS: u32 = i32::MAX as u32;
/// A longer wait, or one without a deadline, is made of several sleeps.
const MAX_SLEEP_SECS: u64 = 3600;

/// The words of one participant, in its presence file, on a cache line of their own.
#[repr(C, align(64))]
#[derive(Debug, Default)]
pub(crate) struct WakeWords {
    /// The count of wake-ups, which is also the futex word.
    epoch: AtomicU32,
    /// How many threads are asleep, about to sleep, or woken and not yet running.
    waiters: AtomicU32,
    /// A packed [`SpinBudget`]. It is only a hint, so races between waiters are harmless.
    budget: AtomicU32,
    /// This is not 0 if a thread has gone to sleep since [`wake_own`](Self::wake_own) last entered
    /// the kernel.
    has_new_sleeper: AtomicU32,
}

impl WakeWords {
    /// Counts wake-ups; wraps.
    pub(crate) fn epoch(&self) -> u32 {
        self.epoch.load(Ordering::SeqCst)
    }

    /// Signals new samples, and returns the new epoch.
    pub(crate) fn wake(&self) -> u32 {
        // SeqCst on both sides: either this sees the waiter or the waiter sees the new epoch.
        let epoch = self.epoch.fetch_add(1, Ordering::SeqCst).wrapping_add(1);
        if self.waiters.load(Ordering::SeqCst) > 0 {
            // Fails only for an invalid address, which a mapped word is not.
            let _ = futex::wake(&self.epoch, futex::Flags::empty(), ALL_WAITERS);
        }
        epoch
    }

    /// Like [`wake`](Self::wake), from the waiters' own process. A woken thread counts as a waiter
    /// until it gets a CPU, and this makes no further system calls for it meanwhile. Other
    /// processes cannot do the same: a waiter of release 0.1 sets no flag.
    pub(crate) fn wake_own(&self) {
        self.epoch.fetch_add(1, Ordering::SeqCst);
        // The load spares the swap in the usual case, in which no thread has gone to sleep.
        if self.has_new_sleeper.load(Ordering::SeqCst) == 0 {
            return;
        }
        if self.has_new_sleeper.swap(0, Ordering::SeqCst) != 0 {
            // The flag may be that of a thread which has seen the new epoch, and is not in the
            // kernel yet. It must not fall asleep with its flag cleared, so the epoch is raised
            // once more.
            self.wake();
        }
    }

    /// Waits until the epoch is no longer `seen`; false when `timeout` passed first.
    pub(crate) fn wait(&self, seen: u32, timeout: Duration) -> bool {
        let start = Instant::now();
        if matches!(Waiting::chosen(), Waiting::Sleep | Waiting::Gather { .. }) {
            return self.sleep(seen, start.checked_add(timeout));
        }

        let budget = SpinBudget::unpack(self.budget.load(Ordering::Relaxed));
        let next_budget = if self.spin(seen, start, budget.spin_time().min(timeout)) {
            budget.after_spin()
        } else if self.sleep(seen, start.checked_add(timeout)) {
            budget.after_sleep(start.elapsed())
        } else {
            return false;
        };
        if next_budget != budget {
            self.budget.store(next_budget.pack(), Ordering::Relaxed);
        }
        true
    }

    /// Spins until the epoch differs from `seen`, or `budget` has passed since `start`. Returns
    /// whether it changed.
    fn spin(&self, seen: u32, start: Instant, budget: Duration) -> bool {
        loop {
            for _ in 0..SPINS_PER_CLOCK_READ {
                if self.epoch() != seen {
                    return true;
                }
                std::hint::spin_loop();
            }
            if start.elapsed() >= budget {
                return false;
            }
        }
    }

    /// Sleeps until the epoch differs from `seen`. Returns false at `deadline`.
    pub(crate) fn sleep(&self, seen: u32, deadline: Option<Instant>) -> bool {
        self.waiters.fetch_add(1, Ordering::SeqCst);
        let woken = loop {
            // The flag is set before the check, so that `wake_own` sees it or we see the new epoch.
            self.has_new_sleeper.store(1, Ordering::SeqCst);
            if self.epoch() != seen {
                break true;
            }

            let left = match deadline {
                Some(deadline) => deadline.saturating_duration_since(Instant::now()),
                None => Duration::from_secs(MAX_SLEEP_SECS),
            };
            if left.is_zero() {
                break false;
            }
            let left = futex::Timespec {
                tv_sec: left.as_secs().min(MAX_SLEEP_SECS) as i64,
                tv_nsec: i64::from(left.subsec_nanos()),
            };
            // Every outcome (woken, already changed, interrupted, timed out) leads to another
            // check.
            let _ = futex::wait(&self.epoch, futex::Flags::empty(), seen, Some(&left));
        };
        self.waiters.fetch_sub(1, Ordering::SeqCst);
        woken
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    #[test]
    fn a_wake_between_look_and_wait_is_not_lost() {
        let words = WakeWords::default();
        let seen = words.epoch();
        words.wake();
        assert!(words.wait(seen, Duration::ZERO));
        assert!(!words.wait(words.epoch(), Duration::from_millis(1)));
    }

    #[test]
    fn every_sleeping_thread_is_woken() {
        let words = Arc::new(WakeWords::default());
        let seen = words.epoch();
        let threads: Vec<_> = (0..3)
            .map(|_| {
                let words = words.clone();
                std::thread::spawn(move || words.wait(seen, Duration::from_secs(30)))
            })
            .collect();
        while words.waiters.load(Ordering::SeqCst) < 3 {
            std::thread::yield_now();
        }
        words.wake();
        assert!(threads.into_iter().all(|t| t.join().unwrap()));
    }
}
