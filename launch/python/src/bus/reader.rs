//! Takes samples as objects: at once, blocking, or from an event loop.

use std::os::fd::{AsRawFd, OwnedFd};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll, Wake, Waker};

use parking_lot::Mutex;
use pyo3::prelude::*;
use pyo3::types::PyString;
use rustix::event::{EventfdFlags, eventfd};
use tidewire_bus::{InstanceState, RawReader, ReadError};

use crate::error::{BusError, Raise, SampleError};
use crate::fork_safe::ForkSafe;
use crate::sample::{Lender, Sample, Type};
use crate::wait;

type Next = Pin<Box<dyn Future<Output = Result<tidewire_bus::Sample, ReadError>> + Send>>;

#[pyclass(frozen, module = "tidewire._native")]
pub struct Reader {
    raw: ForkSafe<RawReader>,
    /// The pending read of an event loop; its waker signals the eventfd.
    next: ForkSafe<Mutex<Option<Next>>>,
    event_fd: Arc<EventFd>,
    ty: Py<Type>,
    topic: Py<PyAny>,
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
            next: ForkSafe::new("reader", Mutex::default()),
            event_fd: EventFd(event_fd.raise::<BusError>()?).into(),
            ty,
            lender: Lender::default(),
            undecodable: AtomicU64::new(0),
        })
    }

    /// The first sample with data that `next` gives. Undecodable samples are counted, and the first
    /// one causes a warning.
    fn first(
        &self,
        py: Python<'_>,
        mut next: impl FnMut() -> PyResult<Option<tidewire_bus::Sample>>,
    ) -> PyResult<Option<Sample>> {
        while let Some(tidewire_bus::Sample { info, payload }) = next()? {
            if info.state != InstanceState::Alive {
                continue;
            }
            match self.ty.get().object(py, payload, &self.lender) {
                Ok(data) => {
                    let topic = self.topic.clone_ref(py);
                    return Ok(Some(Sample { data: data.unbind(), topic, info }));
                }
                Err(error) if !error.is_instance_of::<SampleError>(py) => return Err(error),
                Err(error) if self.undecodable.fetch_add(1, Ordering::Relaxed) == 0 => {
                    let (topic, ty, error) =
                        (&self.topic, &self.ty.get().handle.name, error.value(py));
                    let warning = format!(
                        "a sample of `{topic}` does not match the local definition of {ty}: {error}. Use the writer's IDL; such samples are skipped, and `reader.undecodable` counts them"
                    );
                    py.import("tidewire._errors")?.call_method1("note", (warning,))?;
                }
                Err(_) => py.check_signals()?,
            }
        }
        Ok(None)
    }
}

#[pymethods]
impl Reader {
    /// The next sample, if one arrives within `timeout` seconds.
    fn take(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<Option<Sample>> {
        let begun = std::time::Instant::now();
        self.first(py, || match self.raw.get()?.take().raise::<BusError>()? {
            None if timeout != Some(0.0) => {
                // An invalid timeout is passed on unchanged, and refused there.
                let spent = |all: f64| begun.elapsed().as_secs_f64().min(all.max(0.0));
                wait::until(py, timeout.map(|all| all - spent(all)), |moment| {
                    self.raw.get()?.recv_timeout(moment).raise::<BusError>()
                })
            }
            taken => Ok(taken),
        })
    }

    /// The next sample. If there is none, `fileno` becomes readable when there may be one.
    fn poll(&self, py: Python<'_>) -> PyResult<Option<Sample>> {
        self.first(py, || {
            let (raw, next) = (self.raw.get()?, self.next.get()?);
            if let Some(taken) = raw.take().raise::<BusError>()? {
                return Ok(Some(taken));
            }
            let mut future: Next = Box::pin(async move { raw.recv().await });
            let waker = Waker::from(self.event_fd.clone());
            match future.as_mut().poll(&mut Context::from_waker(&waker)) {
                Poll::Ready(taken) => taken.map(Some).raise::<BusError>(),
                Poll::Pending => {
                    *next.lock() = Some(future);
                    Ok(None)
                }
            }
        })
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
        self.next.end(py);
        self.raw.end(py);
        self.event_fd.wake_by_ref();
    }
}
