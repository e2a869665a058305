//! Ways to block with the GIL released, such that Ctrl-C still interrupts.
//!
//! Python handles a signal only when native code returns or asks it to. Every long wait is
//! therefore cut into short attempts, with a check for signals between them.

use std::pin::pin;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

/// The longest that one attempt blocks, and so the longest that Ctrl-C goes unnoticed.
pub const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A task has as much stack as a main thread usually has on Linux.
const TASK_STACK_BYTES: usize = 8 << 20;

/// Repeats `attempt` until it returns a value or `timeout` seconds have passed. Each attempt runs
/// without the GIL, and is told for how long it may block.
pub fn until<T: Send>(
    py: Python<'_>,
    timeout: Option<f64>,
    mut attempt: impl FnMut(Duration) -> PyResult<Option<T>> + Send,
) -> PyResult<Option<T>> {
    if timeout.is_some_and(|seconds| seconds.is_nan() || seconds < 0.0) {
        return Err(PyValueError::new_err(
            "a timeout must be 0 or more seconds, or None for no limit",
        ));
    }

    // A timeout that is too long for a `Duration`, such as infinity, is no limit.
    let limit = timeout.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let start = Instant::now();
    loop {
        let time_left = limit.map_or(Duration::MAX, |limit| limit.saturating_sub(start.elapsed()));
        let found = py.detach(|| attempt(time_left.min(SIGNAL_CHECK_INTERVAL)))?;
        if found.is_some() || time_left.is_zero() {
            return Ok(found);
        }
        py.check_signals()?;
    }
}

/// Works like [`until`] for a condition, and returns whether it came true in time.
pub fn until_true(
    py: Python<'_>,
    timeout: Option<f64>,
    mut attempt: impl FnMut(Duration) -> PyResult<bool> + Send,
) -> PyResult<bool> {
    let outcome = until(py, timeout, |limit| Ok(attempt(limit)?.then_some(())))?;
    Ok(outcome.is_some())
}

struct ThreadWaker(Thread);

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// The output of a future, if it completes within `limit`. Otherwise the future is dropped.
pub fn within<T>(limit: Duration, future: impl Future<Output = T>) -> Option<T> {
    let waker = Waker::from(Arc::new(ThreadWaker(std::thread::current())));
    let mut future = pin!(future);
    let start = Instant::now();
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
        let time_left = limit.checked_sub(start.elapsed())?;
        std::thread::park_timeout(time_left);
    }
}

/// A task on its own thread, which continues if its result is abandoned.
pub struct Task<T>(parking_lot::Mutex<Receiver<T>>);

impl<T: Send + 'static> Task<T> {
    pub fn start(work: impl FnOnce() -> T + Send + 'static) -> PyResult<Self> {
        let (sender, receiver) = mpsc::channel();
        let thread =
            std::thread::Builder::new().name("tidewire".into()).stack_size(TASK_STACK_BYTES);
        thread.spawn(move || {
            // Sending fails only if the result has been abandoned.
            let _ = sender.send(work());
        })?;
        Ok(Self(receiver.into()))
    }

    /// Returns the result, if the task finishes within `timeout` seconds. It is returned only once.
    pub fn result(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<Option<T>> {
        until(py, timeout, |limit| match self.0.lock().recv_timeout(limit) {
            Ok(output) => Ok(Some(output)),
            Err(RecvTimeoutError::Timeout) => Ok(None),
            Err(RecvTimeoutError::Disconnected) => {
                Err(crate::error::Error::new_err("it has stopped: see standard error"))
            }
        })
    }
}
