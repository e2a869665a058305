//! Two ways for a thread of the bridge to wait: by polling a condition, or for a [`Signal`] that
//! another thread raises.

use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// Polls until `is_done`, for at most `limit`.
pub fn poll_until(limit: Duration, is_done: impl Fn() -> bool) {
    let deadline = Instant::now() + limit;
    while !is_done() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(5));
    }
}

/// An event count. A thread that reads it before it checks its condition misses no event.
#[derive(Default)]
pub struct Signal {
    count: Mutex<u64>,
    changed: Condvar,
}

impl Signal {
    pub fn count(&self) -> u64 {
        *self.count.lock()
    }

    /// Wakes all waiting threads.
    pub fn raise(&self) {
        *self.count.lock() += 1;
        self.changed.notify_all();
    }

    /// Waits until the count differs from `seen`, for at most `timeout`.
    pub fn wait(&self, seen: u64, timeout: Duration) {
        let mut count = self.count.lock();
        if *count == seen {
            self.changed.wait_for(&mut count, timeout);
        }
    }
}
