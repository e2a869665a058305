//! The lock for replacing or removing data files. Background compaction yields to those who wait for it.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::{Mutex, MutexGuard};

#[derive(Debug, Default)]
pub struct RewriteLock {
    lock: Mutex<()>,
    waiters: AtomicUsize,
}

/// Counts a foreground user of the lock.
pub struct Waiter<'a>(&'a AtomicUsize);

impl RewriteLock {
    /// Interrupts a running compaction.
    pub fn foreground(&self) -> (Waiter<'_>, MutexGuard<'_, ()>) {
        self.waiters.fetch_add(1, Ordering::AcqRel);
        (Waiter(&self.waiters), self.lock.lock())
    }

    pub fn background(&self) -> MutexGuard<'_, ()> {
        self.lock.lock()
    }

    pub fn has_waiters(&self) -> bool {
        self.waiters.load(Ordering::Acquire) > 0
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::AcqRel);
    }
}
