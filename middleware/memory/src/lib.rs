//! One memory budget for all queues of a process: those of readers, of the store and of a bridge.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! Each queue has a [`Charge`] for the bytes that it holds. It may grow while it holds less than
//! what is still free. So a single queue gets half of the budget, two get a third each, and there
//! is always room for one more. This is the dynamic threshold of network switches (Choudhury and
//! Hahne, 1998).
//!
//! ```
//! use tidewire_memory::Charge;
//!
//! let mut charge = Charge::default();
//! charge.set(1 << 20);
//! assert!(charge.has_room());
//! charge.set(tidewire_memory::budget() / 2);
//! assert!(!charge.has_room());
//! ```

use std::sync::atomic::{AtomicUsize, Ordering};

const DEFAULT_BUDGET_BYTES: usize = 512 << 20;

/// Charges are booked in steps of this size, so that queues of small samples rarely write the
/// counter that they all share.
const STEP_BYTES: usize = 16 << 10;

static PROCESS_BUDGET: Budget = Budget::new(DEFAULT_BUDGET_BYTES);

#[derive(Debug)]
struct Budget {
    limit: AtomicUsize,
    used: AtomicUsize,
    peak: AtomicUsize,
}

impl Budget {
    const fn new(limit: usize) -> Self {
        Self {
            limit: AtomicUsize::new(limit),
            used: AtomicUsize::new(0),
            peak: AtomicUsize::new(0),
        }
    }

    fn free(&self) -> usize {
        self.limit.load(Ordering::Relaxed).saturating_sub(self.used.load(Ordering::Relaxed))
    }
}

/// The bytes that all queues may hold together.
pub fn budget() -> usize {
    PROCESS_BUDGET.limit.load(Ordering::Relaxed)
}

/// Changes the budget. Queues that hold too much for it stop growing.
pub fn set_budget(bytes: usize) {
    PROCESS_BUDGET.limit.store(bytes, Ordering::Relaxed);
}

/// The bytes that all queues hold.
pub fn used() -> usize {
    PROCESS_BUDGET.used.load(Ordering::Relaxed)
}

/// What is left of the budget. A queue that holds more than this has no room.
pub fn free() -> usize {
    PROCESS_BUDGET.free()
}

/// The most that the queues have held since the last call.
pub fn take_peak() -> usize {
    // The next period begins with what the queues hold now.
    let peak = PROCESS_BUDGET.peak.swap(used(), Ordering::Relaxed);
    peak.max(used())
}

/// What one queue holds of the budget, until this is dropped.
#[derive(Debug)]
pub struct Charge {
    budget: &'static Budget,
    bytes: usize,
    /// The part of `bytes` that the budget knows of.
    booked: usize,
}

impl Default for Charge {
    fn default() -> Self {
        Self { budget: &PROCESS_BUDGET, bytes: 0, booked: 0 }
    }
}

impl Charge {
    /// Notes how many bytes the queue holds now.
    #[inline]
    pub fn set(&mut self, bytes: usize) {
        self.bytes = bytes;
        let booked = bytes - bytes % STEP_BYTES;
        if booked != self.booked {
            self.book(booked);
        }
    }

    fn book(&mut self, booked: usize) {
        let Budget { used, peak, .. } = self.budget;
        if booked > self.booked {
            let more = booked - self.booked;
            let total = used.fetch_add(more, Ordering::Relaxed) + more;
            peak.fetch_max(total, Ordering::Relaxed);
        } else {
            used.fetch_sub(self.booked - booked, Ordering::Relaxed);
        }
        self.booked = booked;
    }

    /// Whether the queue may take one more item. An empty one always may, so that no queue starves.
    #[inline]
    pub fn has_room(&self) -> bool {
        self.has_room_after(0)
    }

    /// Whether the queue would still have room with this many more bytes.
    #[inline]
    pub fn has_room_after(&self, more: usize) -> bool {
        let bytes = self.bytes + more;
        // `more` counts twice: it adds to the queue, and it takes from what is free.
        bytes == 0 || bytes + more < self.budget.free()
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    fn charge_to(budget: &'static Budget) -> Charge {
        Charge { budget, bytes: 0, booked: 0 }
    }

    /// Grows all queues in turn until none has room.
    fn fill(charges: &mut [Charge]) {
        while charges.iter().any(Charge::has_room) {
            for charge in charges.iter_mut().filter(|charge| charge.has_room()) {
                charge.set(charge.bytes + STEP_BYTES);
            }
        }
    }

    #[test]
    fn any_number_of_queues_stays_within_the_budget_and_leaves_room_for_another() {
        static BUDGET: Budget = Budget::new(120 * MIB);
        for (queues, each) in [(1, 60 * MIB), (2, 40 * MIB), (119, MIB)] {
            let mut charges: Vec<Charge> = (0..queues).map(|_| charge_to(&BUDGET)).collect();
            fill(&mut charges);
            assert!(charges.iter().all(|charge| charge.bytes == each), "{queues} queues");
            assert!(charge_to(&BUDGET).has_room_after(each / 4));
        }
        assert_eq!(BUDGET.used.load(Ordering::Relaxed), 0);
    }

    #[test]
    fn an_empty_queue_has_room_in_an_overdrawn_budget() {
        static BUDGET: Budget = Budget::new(MIB);
        let mut large = charge_to(&BUDGET);
        large.set(5 * MIB);
        let mut other = charge_to(&BUDGET);
        assert!(other.has_room());
        other.set(1);
        assert!(!other.has_room());
        large.set(0);
        assert!(other.has_room());
        assert_eq!(BUDGET.peak.load(Ordering::Relaxed), 5 * MIB);
    }
}
