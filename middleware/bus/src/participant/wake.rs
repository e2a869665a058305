//! Wakes the threads that wait for a participant's samples, statuses or discovery events.
//!
//! The *epoch* counts wake-ups. A thread reads it, looks for work, and then sleeps only while the
//! epoch is unchanged. So a wake-up between the look and the sleep is never lost.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::{Condvar, Mutex};
use tidewire_shm::{Doorbell, ShmDomain};

/// An event count: an epoch, and the threads that sleep until it changes.
pub(crate) struct EventCount {
    /// Identifies this participant in [`LAST_EPOCHS`].
    id: u64,
    /// The number of waiting threads that poll the DDS backend when they wake.
    pollers: AtomicU32,
    mechanism: WakeMechanism,
}

enum WakeMechanism {
    /// A futex in shared memory, which writers in other processes wake, too.
    SharedMemory(Doorbell),
    /// A condition variable, for a participant without shared memory.
    InProcess { epoch: AtomicU32, lock: Mutex<()>, changed: Condvar },
}

thread_local! {
    /// The epoch at which this thread's last `wait` on each participant ended. It is per thread,
    /// because each thread takes from its own readers.
    static LAST_EPOCHS: RefCell<HashMap<u64, u32>> = RefCell::new(HashMap::new());
}

impl EventCount {
    pub fn new(shm: Option<&ShmDomain>) -> Self {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let mechanism = match shm {
            Some(shm) => WakeMechanism::SharedMemory(shm.doorbell()),
            None => WakeMechanism::InProcess {
                epoch: AtomicU32::new(1),
                lock: Mutex::new(()),
                changed: Condvar::new(),
            },
        };
        Self { id: NEXT_ID.fetch_add(1, Ordering::Relaxed), pollers: AtomicU32::new(0), mechanism }
    }

    pub fn epoch(&self) -> u32 {
        match &self.mechanism {
            WakeMechanism::SharedMemory(doorbell) => doorbell.epoch(),
            WakeMechanism::InProcess { epoch, .. } => epoch.load(Ordering::Acquire),
        }
    }

    pub fn wake(&self) {
        match &self.mechanism {
            WakeMechanism::SharedMemory(doorbell) => doorbell.ring(),
            WakeMechanism::InProcess { epoch, lock, changed } => {
                epoch.fetch_add(1, Ordering::Release);
                // Taking the lock ensures that no waiter is between checking the epoch and
                // sleeping.
                drop(lock.lock());
                changed.notify_all();
            }
        }
    }

    /// Blocks until the epoch is no longer `seen`. Returns false on timeout.
    pub fn wait_since(&self, seen: u32, timeout: Duration) -> bool {
        match &self.mechanism {
            WakeMechanism::SharedMemory(doorbell) => doorbell.wait(seen, timeout),
            WakeMechanism::InProcess { epoch, lock, changed } => {
                let deadline = tidewire_transport::deadline_after(timeout);
                let mut guard = lock.lock();
                while epoch.load(Ordering::Acquire) == seen {
                    if changed.wait_until(&mut guard, deadline).timed_out() {
                        return epoch.load(Ordering::Acquire) != seen;
                    }
                }
                true
            }
        }
    }

    /// Like [`wait_since`](Self::wait_since), for a background thread, which must not spin.
    pub fn sleep_since(&self, seen: u32, timeout: Duration) -> bool {
        match &self.mechanism {
            WakeMechanism::SharedMemory(doorbell) => doorbell.sleep(seen, timeout),
            WakeMechanism::InProcess { .. } => self.wait_since(seen, timeout),
        }
    }

    /// Registers a thread that polls the DDS backend before and after it sleeps, until the guard is
    /// dropped.
    pub fn register_poller(&self) -> impl Drop + '_ {
        self.pollers.fetch_add(1, Ordering::SeqCst);
        PollerGuard(self)
    }

    /// Wakes the [registered](Self::register_poller) threads. Returns false if there are none.
    pub fn wake_pollers(&self) -> bool {
        let has_pollers = self.pollers.load(Ordering::SeqCst) > 0;
        if has_pollers {
            self.wake();
        }
        has_pollers
    }

    /// Calls `wait_since` with the epoch at which this thread's last call ended, and returns its
    /// result. The first call returns true at once.
    pub fn wait_since_last_call(&self, wait_since: impl FnOnce(u32) -> bool) -> bool {
        let last_epoch = LAST_EPOCHS.with_borrow(|epochs| epochs.get(&self.id).copied());
        let woken = match last_epoch {
            Some(epoch) => wait_since(epoch),
            None => true,
        };

        // The epoch is read before the caller takes, so that later arrivals end the next wait.
        let epoch = self.epoch();
        LAST_EPOCHS.with_borrow_mut(|epochs| epochs.insert(self.id, epoch));
        woken
    }
}

/// Ends the [waits](super::Participant::wait) on a participant from another thread. It does not
/// keep the participant alive.
#[derive(Clone)]
pub struct Waker(pub(super) Arc<EventCount>);

impl Waker {
    /// Wakes the threads that wait now, and those that have read the epoch before.
    pub fn wake(&self) {
        self.0.wake();
    }
}

struct PollerGuard<'wake>(&'wake EventCount);

impl Drop for PollerGuard<'_> {
    fn drop(&mut self) {
        self.0.pollers.fetch_sub(1, Ordering::SeqCst);
    }
}
