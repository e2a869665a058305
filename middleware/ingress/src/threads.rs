//! Helpers for the scoped threads that serve endpoints and brokers.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::ScopedJoinHandle;

/// Sets a flag when it is dropped, also by a panic. A scope waits for all its threads, so one that
/// runs until the flag is set would otherwise hold up the panic for ever.
pub(crate) struct SetOnDrop<'a>(pub &'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Release);
    }
}

/// Waits for the result of a thread. If the thread has panicked, the panic continues here.
pub(crate) fn join<T>(thread: ScopedJoinHandle<'_, T>) -> T {
    thread.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}
