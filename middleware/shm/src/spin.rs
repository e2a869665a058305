//! Adaptive spinning: how long a waiter spins before it sleeps.
//!
//! It works like halt polling in a hypervisor: spin longer after a sleep so short that spinning
//! would have avoided it, and the minimum after a long one. If writer and reader share a CPU,
//! spinning only delays the writer. So after the longest spin has failed, many waits skip spinning.

use std::time::Duration;

/// Even a wait that skips spinning spins this long, which costs less than a futex call.
const MIN_SPIN_US: u32 = 1;

/// About the cost of a sleep and wake-up, so that a failed spin at most doubles the cost of a wait
/// (Karlin et al., Competitive Randomized Algorithms for Non-Uniform Problems, 1990).
const MAX_SPIN_US: u32 = 16;

/// Waits that skip spinning after the first failure. The number doubles with each further failure.
const MIN_BACKOFF_WAITS: u32 = 16;
const MAX_BACKOFF_WAITS: u32 = 4096;

// A budget is packed into one word: 3 bits of `spin_log2`, 13 of `skips_left` and 16 of `backoff`.
const SPIN_MASK: u32 = 0x7;
const SKIPS_SHIFT: u32 = 3;
const SKIPS_MASK: u32 = 0x1fff;
const BACKOFF_SHIFT: u32 = 16;

/// The spin state that one participant's waiters share.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SpinBudget {
    /// log2 of the spin time in µs.
    spin_log2: u32,
    /// Waits left before spinning is tried again.
    skips_left: u32,
    /// The length of the last back-off; 0 if a spin has succeeded since.
    backoff: u32,
}

impl SpinBudget {
    /// How long the next wait spins.
    pub(crate) fn spin_time(self) -> Duration {
        let micros = if self.skips_left > 0 { MIN_SPIN_US } else { 1 << self.spin_log2 };
        Duration::from_micros(micros.into())
    }

    /// The state after a wait that ended while it was spinning.
    pub(crate) fn after_spin(self) -> Self {
        if self.skips_left > 0 { self } else { Self { backoff: 0, ..self } }
    }

    /// The state after a wait that slept, and took `waited` in all.
    pub(crate) fn after_sleep(self, waited: Duration) -> Self {
        // The time of a sleep includes the wake-up.
        let longer_spin_may_help = waited < Duration::from_micros((2 * MAX_SPIN_US).into());
        if self.skips_left > 0 {
            Self { skips_left: self.skips_left - 1, ..self }
        } else if 1 << self.spin_log2 >= MAX_SPIN_US {
            // Even the longest spin has failed.
            let backoff = (2 * self.backoff).clamp(MIN_BACKOFF_WAITS, MAX_BACKOFF_WAITS);
            Self { spin_log2: 0, skips_left: backoff, backoff }
        } else if longer_spin_may_help {
            Self { spin_log2: self.spin_log2 + 1, ..self }
        } else {
            Self { spin_log2: 0, ..self }
        }
    }

    /// The state as one word, which waiters share through an atomic.
    pub(crate) fn pack(self) -> u32 {
        self.spin_log2 | self.skips_left << SKIPS_SHIFT | self.backoff << BACKOFF_SHIFT
    }

    /// Every word decodes to a valid state.
    pub(crate) fn unpack(word: u32) -> Self {
        let spin_log2 = word & SPIN_MASK;
        let skips_left = (word >> SKIPS_SHIFT) & SKIPS_MASK;
        let backoff = word >> BACKOFF_SHIFT;
        Self {
            spin_log2: spin_log2.min(MAX_SPIN_US.ilog2()),
            skips_left: skips_left.min(MAX_BACKOFF_WAITS),
            backoff: backoff.min(MAX_BACKOFF_WAITS),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const QUICK: Duration = Duration::from_micros(30);
    const SLOW: Duration = Duration::from_millis(1);

    fn grown() -> SpinBudget {
        let mut budget = SpinBudget::default();
        while budget.spin_time() < Duration::from_micros(MAX_SPIN_US.into()) {
            let next = budget.after_sleep(QUICK);
            assert!(next.spin_time() > budget.spin_time());
            budget = next;
        }
        budget
    }

    #[test]
    fn it_grows_while_samples_come_quickly_and_falls_after_a_long_sleep() {
        assert_eq!(grown().after_spin(), grown());
        let half = SpinBudget { spin_log2: 3, ..SpinBudget::default() };
        assert_eq!(half.after_sleep(SLOW), SpinBudget::default());
    }

    #[test]
    fn looking_in_vain_is_tried_more_and_more_rarely() {
        let mut budget = grown();
        let mut backoff = Vec::new();
        for _ in 0..12 {
            budget = budget.after_sleep(QUICK);
            let mut skips_left = 0;
            while budget.skips_left > 0 {
                assert_eq!(budget.spin_time(), Duration::from_micros(MIN_SPIN_US.into()));
                budget = budget.after_sleep(QUICK);
                skips_left += 1;
            }
            backoff.push(skips_left);
            while budget.spin_time() < grown().spin_time() {
                budget = budget.after_sleep(QUICK);
            }
        }
        assert_eq!(backoff[..3], [MIN_BACKOFF_WAITS, 2 * MIN_BACKOFF_WAITS, 4 * MIN_BACKOFF_WAITS]);
        assert_eq!(backoff[11], MAX_BACKOFF_WAITS);
        assert_eq!(budget.after_spin().backoff, 0, "once good, it is given a chance soon");
    }

    #[test]
    fn it_survives_shared_memory_and_so_does_anything_there() {
        for budget in [
            grown(),
            SpinBudget { spin_log2: 2, skips_left: MAX_BACKOFF_WAITS, backoff: MAX_BACKOFF_WAITS },
        ] {
            assert_eq!(SpinBudget::unpack(budget.pack()), budget);
        }
        assert!(SpinBudget::unpack(u32::MAX).spin_time() <= grown().spin_time());
    }
}
