//! Polling for a condition. The timeout only ends a test that is broken.

use std::time::{Duration, Instant};

/// Long enough for a loaded machine.
const TIMEOUT: Duration = Duration::from_secs(30);

/// Waits until `done`, or panics after 30 s.
#[track_caller]
pub fn until(what: &str, done: impl FnMut() -> bool) {
    until_within(TIMEOUT, what, done);
}

/// Waits until `done`, or panics after `timeout`.
#[track_caller]
pub fn until_within(timeout: Duration, what: &str, mut done: impl FnMut() -> bool) {
    poll(timeout, Duration::from_millis(2), what, || done().then_some(()));
}

/// Calls `attempt` every `interval` until it returns a value, or panics after `timeout`.
#[track_caller]
pub fn poll<T>(
    timeout: Duration,
    interval: Duration,
    what: &str,
    mut attempt: impl FnMut() -> Option<T>,
) -> T {
    let started = Instant::now();
    loop {
        if let Some(value) = attempt() {
            return value;
        }
        assert!(started.elapsed() < timeout, "timed out after {timeout:?}: {what}");
        std::thread::sleep(interval);
    }
}
