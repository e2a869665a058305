//! One memory budget for all queues of a process: those of readers, of the store and of a bridge.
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
//! charge.set(tidewire_memory::budget() * 2 / 3);
//! assert!(!charge.has_room());
//! ```

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Condvar, LazyLock, Mutex, PoisonError};

use crate::Share;

pub(crate) const BUDGET: Share = Share::one_in(3).at_most(512 << 20);

/// The queues have a *backlog* while they hold this much.
const BACKLOG_BYTES: usize = 8 << 20;

/// Charges are booked in steps of this size, so that queues of small samples rarely write the
/// counter that they all share.
const STEP_BYTES: usize = 16 << 10;

static PROCESS_BUDGET: LazyLock<Budget> = LazyLock::new(|| Budget::new(BUDGET.bytes()));

#[derive(Debug)]
struct Budget {
    limit: AtomicUsize,
    used: AtomicUsize,
    peak: AtomicUsize,
    /// A thread that waits for `backlog_began` checks `peak` under this lock.
    backlog_lock: Mutex<()>,
    backlog_began: Condvar,
}

impl Budget {
    const fn new(limit: usize) -> Self {
        Self {
            limit: AtomicUsize::new(limit),
            used: AtomicUsize::new(0),
            peak: AtomicUsize::new(0),
            backlog_lock: Mutex::new(()),
            backlog_began: Condvar::new(),
        }
    }

    fn free(&self) -> usize {
        self.limit.load(Ordering::Relaxed).saturating_sub(self.used.load(Ordering::Relaxed))
    }

    fn raise_peak(&self, bytes: usize) {
        let before = self.peak.fetch_max(bytes, Ordering::Relaxed);
        if before < BACKLOG_BYTES && bytes >= BACKLOG_BYTES {
            let _guard = self.backlog_lock.lock();
            self.backlog_began.notify_all();
        }
    }

    fn wait_for_backlog(&self) {
        let mut guard = self.backlog_lock.lock().unwrap_or_else(PoisonError::into_inner);
        while self.peak.load(Ordering::Relaxed) < BACKLOG_BYTES {
            guard = self.backlog_began.wait(guard).unwrap_or_else(PoisonError::into_inner);
        }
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

/// Returns once the queues have held several megabytes since the last call of [`take_peak`].
pub fn wait_for_backlog() {
    PROCESS_BUDGET.wait_for_backlog();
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
        let used = &self.budget.used;
        if booked > self.booked {
            let more = booked - self.booked;
            let total = used.fetch_add(more, Ordering::Relaxed) + more;
            self.budget.raise_peak(total);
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
    fn only_a_backlog_ends_the_wait_for_one() {
        static BUDGET: Budget = Budget::new(120 * MIB);
        let waiter = std::thread::spawn(|| {
            BUDGET.wait_for_backlog();
            BUDGET.peak.load(Ordering::Relaxed)
        });
        for bytes in (0..=BACKLOG_BYTES).step_by(STEP_BYTES) {
            charge_to(&BUDGET).set(bytes);
            std::thread::yield_now();
        }
        assert_eq!(waiter.join().unwrap(), BACKLOG_BYTES);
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
