//! Fork-safe handles, which belong to the process that created them.
//!
//! A child of `fork` has the memory of its parent, but none of its threads. If it dropped a
//! participant or a loan, the parent would lose it.

use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use pyo3::prelude::*;

use crate::error::Closed;
use crate::wait::SIGNAL_CHECK_INTERVAL;

/// A blocked thread returns after one signal check interval, so a few of them are enough.
const MAX_CLOSE_WAIT: Duration = SIGNAL_CHECK_INTERVAL.saturating_mul(4);
const CLOSE_POLL_INTERVAL: Duration = Duration::from_millis(1);

/// How many forks lie between the process that loaded this module and the current one.
static FORK_GENERATION: AtomicU32 = AtomicU32::new(0);

/// Records that this process is a newly forked child.
#[pyfunction]
pub fn forked() {
    FORK_GENERATION.fetch_add(1, Ordering::Relaxed);
}

/// A value that can be closed while threads use it. A forked child neither uses nor drops it.
pub struct ForkSafe<T> {
    /// What error messages call the value, such as "reader".
    what: &'static str,
    /// The [`FORK_GENERATION`] of the process that owns the value.
    generation: u32,
    /// This is `None` once closed. `ManuallyDrop` keeps a forked child from dropping the value.
    value: ManuallyDrop<Mutex<Option<Arc<T>>>>,
}

impl<T> ForkSafe<T> {
    pub fn new(what: &'static str, value: T) -> Self {
        let value = ManuallyDrop::new(Mutex::new(Some(Arc::new(value))));
        Self { what, generation: FORK_GENERATION.load(Ordering::Relaxed), value }
    }

    fn is_ours(&self) -> bool {
        self.generation == FORK_GENERATION.load(Ordering::Relaxed)
    }

    /// Returns the value, or raises an exception if it is closed or belongs to another process.
    pub fn get(&self) -> PyResult<Arc<T>> {
        let what = self.what;
        if !self.is_ours() {
            return Err(crate::error::Error::new_err(format!(
                "this {what} belongs to the process that this one was forked from: create one in each process"
            )));
        }
        let open = self.value.lock().clone();
        open.ok_or_else(|| Closed::new_err(format!("this {what} is closed: create a new one")))
    }

    /// Closes the handle. The value lives until the result is dropped and its users are done.
    pub fn close(&self) -> Option<Arc<T>> {
        if self.is_ours() { self.value.lock().take() } else { None }
    }
}

impl<T: Send + Sync> ForkSafe<T> {
    /// Closes the handle, and gives threads that are blocked in the value time to return. Otherwise
    /// a program that exits now would leave its files behind.
    pub fn close_and_wait(&self, py: Python<'_>) {
        py.detach(|| {
            let Some(value) = self.close() else { return };
            let start = Instant::now();
            while Arc::strong_count(&value) > 1 && start.elapsed() < MAX_CLOSE_WAIT {
                std::thread::sleep(CLOSE_POLL_INTERVAL);
            }
        });
    }
}

impl<T> Drop for ForkSafe<T> {
    fn drop(&mut self) {
        self.close();
    }
}
