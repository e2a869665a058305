//! Blocking with the GIL released, interruptible by Ctrl-C.

use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker};
use std::thread::Thread;
use std::time::{Duration, Instant};

use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;

pub const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Repeats a time-limited attempt until it returns a value or `timeout` seconds have passed.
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
    let limit = timeout.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    let begun = Instant::now();
    loop {
        let left = limit.map_or(Duration::MAX, |limit| limit.saturating_sub(begun.elapsed()));
        let found = py.detach(|| attempt(left.min(SIGNAL_CHECK_INTERVAL)))?;
        if found.is_some() || left.is_zero() {
            return Ok(found);
        }
        py.check_signals()?;
    }
}

struct Unpark(Thread);

impl Wake for Unpark {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// The output of a future, if it completes within `limit`. Otherwise the future is dropped.
pub fn within<T>(limit: Duration, future: impl Future<Output = T>) -> Option<T> {
    let waker = Waker::from(Arc::new(Unpark(std::thread::current())));
    let (mut future, begun) = (pin!(future), Instant::now());
    loop {
        if let Poll::Ready(it) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(it);
        }
        std::thread::park_timeout(limit.checked_sub(begun.elapsed())?);
    }
}

/// A task on its own thread, which continues if its result is abandoned.
pub struct Task<T>(parking_lot::Mutex<std::sync::mpsc::Receiver<T>>);

impl<T: Send + 'static> Task<T> {
    pub fn start(work: impl FnOnce() -> T + Send + 'static) -> PyResult<Self> {
        let (sender, receiver) = std::sync::mpsc::channel();
        let thread = std::thread::Builder::new().name("tidewire".into()).stack_size(8 << 20);
        thread.spawn(move || sender.send(work()).is_ok())?;
        Ok(Self(receiver.into()))
    }

    /// Its result, if it finishes within `timeout` seconds. The result is returned once.
    pub fn result(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<Option<T>> {
        until(py, timeout, |moment| match self.0.lock().recv_timeout(moment) {
            Ok(it) => Ok(Some(it)),
            Err(std::sync::mpsc::RecvTimeoutError::Timeout) => Ok(None),
            Err(_) => Err(crate::error::Error::new_err("it has stopped: see standard error")),
        })
    }
}
