//! The lock for replacing or removing data files.
//!
//! *Foreground* work, such as a deletion, should not wait for a long compaction in the
//! *background*. So it announces itself, and the compaction polls for that and gives up.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::{Mutex, MutexGuard};

#[derive(Debug, Default)]
pub struct RewriteLock {
    lock: Mutex<()>,
    /// The foreground threads that hold the lock or wait for it.
    waiters: AtomicUsize,
}

/// Holds the lock, and counts as a waiter until it is dropped.
pub struct ForegroundGuard<'a> {
    waiters: &'a AtomicUsize,
    _lock: MutexGuard<'a, ()>,
}

impl RewriteLock {
    /// Interrupts a running compaction, and takes the lock.
    pub fn foreground(&self) -> ForegroundGuard<'_> {
        self.waiters.fetch_add(1, Ordering::AcqRel);
        ForegroundGuard { waiters: &self.waiters, _lock: self.lock.lock() }
    }

    /// Takes the lock without interrupting its holder. Long work under it polls
    /// [`Self::has_waiters`].
    pub fn background(&self) -> MutexGuard<'_, ()> {
        self.lock.lock()
    }

    pub fn has_waiters(&self) -> bool {
        self.waiters.load(Ordering::Acquire) > 0
    }
}

impl Drop for ForegroundGuard<'_> {
    fn drop(&mut self) {
        self.waiters.fetch_sub(1, Ordering::AcqRel);
    }
}
