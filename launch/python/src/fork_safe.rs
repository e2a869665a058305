//! Fork-safe handles, which belong to the process that created them.
//!
//! A child of `fork` has the memory of its parent, but none of its threads. If it dropped a
//! participant or a loan, the parent would lose it.

use std::mem::ManuallyDrop;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Instant;

use parking_lot::Mutex;
use pyo3::prelude::*;

use crate::error::Closed;
use crate::wait::SIGNAL_CHECK_INTERVAL;

static FORKS: AtomicU32 = AtomicU32::new(0);

/// Records that this process is a newly forked child.
#[pyfunction]
pub fn forked() {
    FORKS.fetch_add(1, Ordering::Relaxed);
}

/// A value that can be closed while threads use it. A forked child neither uses nor drops it.
pub struct ForkSafe<T> {
    what: &'static str,
    forks: u32,
    it: ManuallyDrop<Mutex<Option<Arc<T>>>>,
}

impl<T> ForkSafe<T> {
    pub fn new(what: &'static str, it: T) -> Self {
        let it = ManuallyDrop::new(Mutex::new(Some(Arc::new(it))));
        Self { what, forks: FORKS.load(Ordering::Relaxed), it }
    }

    fn is_ours(&self) -> bool {
        self.forks == FORKS.load(Ordering::Relaxed)
    }

    pub fn get(&self) -> PyResult<Arc<T>> {
        let what = self.what;
        if !self.is_ours() {
            return Err(crate::error::Error::new_err(format!(
                "this {what} belongs to the process that this one was forked from: create one in each process"
            )));
        }
        let open = self.it.lock().clone();
        open.ok_or_else(|| Closed::new_err(format!("this {what} is closed: create a new one")))
    }

    /// Closes the handle. The value lives until the result is dropped and its users are done.
    pub fn close(&self) -> Option<Arc<T>> {
        self.is_ours().then(|| self.it.lock().take()).flatten()
    }
}

impl<T: Send + Sync> ForkSafe<T> {
    /// Closes it, and gives threads that are blocked in it time to return. Otherwise a program that
    /// exits now would leave its files behind.
    pub fn end(&self, py: Python<'_>) {
        py.detach(|| {
            let (last, begun) = (self.close(), Instant::now());
            while last.iter().any(|it| Arc::strong_count(it) > 1)
                && begun.elapsed() < 4 * SIGNAL_CHECK_INTERVAL
            {
                std::thread::sleep(SIGNAL_CHECK_INTERVAL / 50);
            }
        });
    }
}

impl<T> Drop for ForkSafe<T> {
    fn drop(&mut self) {
        self.close();
    }
}
