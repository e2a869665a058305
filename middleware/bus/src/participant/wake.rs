//! Wakes threads that wait for samples, through the shared-memory futex or a condition variable.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};
use tidewire_shm::ShmDomain;

/// Effectively infinite, yet too short to overflow an `Instant`.
const MAX_WAIT: Duration = Duration::from_secs(1 << 30);

/// An event count: an epoch, and the threads that sleep until it changes.
pub(crate) struct EventCount {
    id: u64,
    /// The number of waiting threads that poll the DDS backend when they wake.
    pollers: AtomicU32,
    mechanism: Mechanism,
}

enum Mechanism {
    Shared(ShmDomain),
    Process { epoch: AtomicU32, lock: Mutex<()>, changed: Condvar },
}

thread_local! {
    /// The epoch at which this thread's last `wait` on each participant ended. It is per thread,
    /// because each thread takes from its own readers.
    static SEEN: RefCell<HashMap<u64, u32>> = RefCell::new(HashMap::new());
}

impl EventCount {
    pub fn new(shm: Option<&ShmDomain>) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let mechanism = match shm {
            Some(shm) => Mechanism::Shared(shm.clone()),
            None => Mechanism::Process {
                epoch: AtomicU32::new(1),
                lock: Mutex::new(()),
                changed: Condvar::new(),
            },
        };
        Self { id: NEXT.fetch_add(1, Ordering::Relaxed), pollers: AtomicU32::new(0), mechanism }
    }

    pub fn epoch(&self) -> u32 {
        match &self.mechanism {
            Mechanism::Shared(shm) => shm.epoch(),
            Mechanism::Process { epoch, .. } => epoch.load(Ordering::Acquire),
        }
    }

    pub fn wake(&self) {
        match &self.mechanism {
            Mechanism::Shared(shm) => shm.wake_self(),
            Mechanism::Process { epoch, lock, changed } => {
                epoch.fetch_add(1, Ordering::Release);
                // Taking the lock ensures that no waiter is between checking the epoch and sleeping.
                drop(lock.lock());
                changed.notify_all();
            }
        }
    }

    pub fn wait_since(&self, seen: u32, timeout: Duration) -> bool {
        match &self.mechanism {
            Mechanism::Shared(shm) => shm.wait(seen, timeout),
            Mechanism::Process { epoch, lock, changed } => {
                let deadline = Instant::now() + timeout.min(MAX_WAIT);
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

    /// Registers a thread that polls the DDS backend before and after it sleeps, until the guard is dropped.
    pub fn register_poller(&self) -> impl Drop + '_ {
        self.pollers.fetch_add(1, Ordering::SeqCst);
        PollerGuard(self)
    }

    /// Calls `wait` with the epoch of this thread's last wait. The first call returns at once.
    pub fn wait(&self, wait: impl FnOnce(u32) -> bool) -> bool {
        let seen = SEEN.with_borrow(|seen| seen.get(&self.id).copied());
        let woken = seen.is_none_or(wait);
        // Read before the caller takes, so that later arrivals end the next wait.
        let epoch = self.epoch();
        SEEN.with_borrow_mut(|seen| seen.insert(self.id, epoch));
        woken
    }
}

struct PollerGuard<'wake>(&'wake EventCount);

impl Drop for PollerGuard<'_> {
    fn drop(&mut self) {
        self.0.pollers.fetch_sub(1, Ordering::SeqCst);
    }
}

impl EventCount {
    /// Wakes the [registered](Self::register_poller) threads. Returns false if there are none.
    pub fn wake_pollers(&self) -> bool {
        let has_pollers = self.pollers.load(Ordering::SeqCst) > 0;
        if has_pollers {
            self.wake();
        }
        has_pollers
    }
}
