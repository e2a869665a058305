//! Two ways for a thread of the bridge to wait: by polling a condition, or for a [`Signal`] that
//! another thread raises.

use std::sync::{Arc, Weak};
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

/// The signals of those threads that one kind of event concerns. A hub has a sender for each site,
/// and waking all for the news of one would make its cost grow with the square of their number.
#[derive(Default)]
pub struct Listeners(Mutex<Vec<Weak<Signal>>>);

impl Listeners {
    /// The signal is raised until it is dropped. Adding it again changes nothing.
    pub fn add(&self, signal: &Arc<Signal>) {
        let signal = Arc::downgrade(signal);
        let mut signals = self.0.lock();
        signals.retain(|known| known.strong_count() > 0 && !known.ptr_eq(&signal));
        signals.push(signal);
    }

    pub fn raise(&self) {
        self.0.lock().iter().filter_map(Weak::upgrade).for_each(|signal| signal.raise());
    }
}
