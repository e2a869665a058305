//! The native half of `tidewire.Reader`: takes samples from the bus and decodes them to objects.
//!
//! `take` serves blocking code. `poll` serves asyncio: if there is no sample, it leaves a read
//! pending, whose waker makes an eventfd readable. The event loop watches that and polls again.

use std::os::fd::{AsRawFd, OwnedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Instant;

use parking_lot::Mutex;
use pyo3::prelude::*;
use pyo3::types::PyString;
use rustix::event::{EventfdFlags, eventfd};
use tidewire_bus::{InstanceState, RawReader, ReadError};

use crate::error::{BusError, Raise, SampleError};
use crate::fork_safe::ForkSafe;
use crate::sample::{Lender, Sample, Type};
use crate::wait;

type PendingRead = Pin<Box<dyn Future<Output = Result<tidewire_bus::Sample, ReadError>> + Send>>;

#[pyclass(frozen, module = "tidewire._native")]
pub struct Reader {
    raw: ForkSafe<RawReader>,
    /// The pending read of an event loop; its waker signals the eventfd.
    pending_read: ForkSafe<Mutex<Option<PendingRead>>>,
    event_fd: Arc<EventFd>,
    ty: Py<Type>,
    topic: Py<PyAny>,
    /// This limits how many samples numpy arrays may point into at a time.
    lender: Lender,
    undecodable: AtomicU64,
}

/// An eventfd that wakes the event loop, so that no thread of ours needs the GIL.
struct EventFd(OwnedFd);

impl Wake for EventFd {
    fn wake(self: Arc<Self>) {
        // It fails only if the counter is full, and then it is readable anyway.
        let _ = rustix::io::write(&self.0, &1u64.to_ne_bytes());
    }
}

impl Reader {
    pub fn new(py: Python<'_>, raw: RawReader, ty: Py<Type>) -> PyResult<Self> {
        let event_fd = eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK);
        Ok(Self {
            topic: PyString::new(py, raw.topic()).into_any().unbind(),
            raw: ForkSafe::new("reader", raw),
            pending_read: ForkSafe::new("reader", Mutex::default()),
            event_fd: EventFd(event_fd.raise::<BusError>()?).into(),
            ty,
            lender: Lender::default(),
            undecodable: AtomicU64::new(0),
        })
    }

    /// Returns the first sample from `receive` that has data and can be decoded.
    fn first_decodable(
        &self,
        py: Python<'_>,
        mut receive: impl FnMut() -> PyResult<Option<tidewire_bus::Sample>>,
    ) -> PyResult<Option<Sample>> {
        while let Some(tidewire_bus::Sample { info, payload }) = receive()? {
            if info.state != InstanceState::Alive {
                continue;
            }
            match self.ty.get().decode_payload(py, payload, &self.lender) {
                Ok(data) => {
                    let topic = self.topic.clone_ref(py);
                    return Ok(Some(Sample { data: data.unbind(), topic, info }));
                }
                Err(error) if error.is_instance_of::<SampleError>(py) => {
                    self.skip_undecodable(py, &error)?
                }
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }

    /// Counts an undecodable sample, and warns of the first one.
    fn skip_undecodable(&self, py: Python<'_>, error: &PyErr) -> PyResult<()> {
        let skipped_before = self.undecodable.fetch_add(1, Ordering::Relaxed);
        if skipped_before > 0 {
            // A stream of such samples never returns to Python, and Ctrl-C must still work.
            return py.check_signals();
        }

        let warning = format!(
            "a sample of `{}` does not match the local definition of {}: {}. \
             Use the writer's IDL; such samples are skipped, and `reader.undecodable` counts them",
            self.topic,
            self.ty.get().handle.name,
            error.value(py)
        );
        py.import("tidewire._errors")?.call_method1("note", (warning,))?;
        Ok(())
    }

    /// Takes a sample, and waits for one until `timeout` seconds after `start`.
    fn take_raw(
        &self,
        py: Python<'_>,
        start: Instant,
        timeout: Option<f64>,
    ) -> PyResult<Option<tidewire_bus::Sample>> {
        // A sample that is there already is taken without releasing the GIL.
        let raw = self.raw.get()?;
        let taken = raw.take().raise::<BusError>()?;
        if taken.is_some() || timeout == Some(0.0) {
            return Ok(taken);
        }

        // A negative or NaN timeout stays as it is, so that `wait::until` refuses it.
        let seconds_left =
            timeout.map(|total| total - start.elapsed().as_secs_f64().min(total.max(0.0)));
        // Each attempt gets the reader anew, and so notices when it is closed.
        wait::until(py, seconds_left, |limit| {
            self.raw.get()?.recv_timeout(limit).raise::<BusError>()
        })
    }

    /// Takes a sample, or leaves a read pending that signals the eventfd.
    fn poll_raw(&self) -> PyResult<Option<tidewire_bus::Sample>> {
        let raw = self.raw.get()?;
        let pending_read = self.pending_read.get()?;
        if let Some(taken) = raw.take().raise::<BusError>()? {
            return Ok(Some(taken));
        }

        let mut future: PendingRead = Box::pin(async move { raw.recv().await });
        let waker = Waker::from(self.event_fd.clone());
        match future.as_mut().poll(&mut Context::from_waker(&waker)) {
            Poll::Ready(taken) => taken.map(Some).raise::<BusError>(),
            Poll::Pending => {
                // The future is never polled again. It is kept so that its waker stays registered.
                *pending_read.lock() = Some(future);
                Ok(None)
            }
        }
    }
}

#[pymethods]
impl Reader {
    /// The next sample, if one arrives within `timeout` seconds.
    fn take(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<Option<Sample>> {
        let start = Instant::now();
        self.first_decodable(py, || self.take_raw(py, start, timeout))
    }

    /// The next sample. If there is none, `fileno` becomes readable when there may be one.
    fn poll(&self, py: Python<'_>) -> PyResult<Option<Sample>> {
        self.first_decodable(py, || self.poll_raw())
    }

    fn fileno(&self) -> i32 {
        self.event_fd.0.as_raw_fd()
    }

    fn matched(&self) -> PyResult<usize> {
        Ok(self.raw.get()?.matched_writers())
    }

    fn lost(&self) -> PyResult<u64> {
        Ok(self.raw.get()?.lost())
    }

    fn undecodable(&self) -> u64 {
        self.undecodable.load(Ordering::Relaxed)
    }

    fn loans(&self) -> usize {
        self.lender.loans()
    }

    fn close(&self, py: Python<'_>) {
        // The pending read holds the reader, so it goes first.
        self.pending_read.close_and_wait(py);
        self.raw.close_and_wait(py);
        // Tasks that wait then poll again, and find the reader closed.
        self.event_fd.wake_by_ref();
    }
}
