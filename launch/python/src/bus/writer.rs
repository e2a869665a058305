//! Writing objects.

use pyo3::prelude::*;
use tidewire_bus::{RawWriter, WriteError, now_ns};
use tidewire_idl::Encoding;

use crate::error::{BusError, Raise, SampleError, Timeout};
use crate::fork_safe::ForkSafe;
use crate::sample::Type;
use crate::wait;

#[pyclass(frozen, module = "tidewire._native")]
pub struct Writer {
    raw: ForkSafe<RawWriter>,
    ty: Py<Type>,
    encoding: Encoding,
}

impl Writer {
    pub fn new(raw: RawWriter, ty: Py<Type>) -> Self {
        let encoding = tidewire::embed::encoding(raw.qos());
        Self { raw: ForkSafe::new("writer", raw), ty, encoding }
    }
}

fn written(outcome: Result<(), WriteError>) -> PyResult<()> {
    match outcome {
        Err(WriteError::Timeout { .. }) => outcome.raise::<Timeout>(),
        _ => outcome.raise::<BusError>(),
    }
}

#[pymethods]
impl Writer {
    fn write(&self, data: &Bound<'_, PyAny>, time_ns: Option<i64>) -> PyResult<()> {
        let (raw, ty) = (self.raw.get()?, self.ty.get());
        let payload = ty.payload(data, self.encoding)?;
        let key = ty.keys.as_ref().map(|keys| keys.key_hash(&payload)).transpose();
        let (key, time) = (key.raise::<SampleError>()?, time_ns.unwrap_or_else(now_ns));
        written(data.py().detach(|| raw.write(&payload, time, key)))
    }

    fn dispose(&self, data: &Bound<'_, PyAny>) -> PyResult<()> {
        let (raw, ty) = (self.raw.get()?, self.ty.get());
        let payload = ty.payload(data, self.encoding)?;
        let Some(keys) = &ty.keys else {
            return written(Err(WriteError::NoKey(raw.topic().to_owned())));
        };
        let hash = keys.key_hash(&payload).raise::<SampleError>()?;
        let key = keys.key_payload(&payload).raise::<SampleError>()?;
        written(data.py().detach(|| raw.dispose(&key, Some(hash), now_ns())))
    }

    fn matched(&self, py: Python<'_>) -> PyResult<usize> {
        // A write on another thread may hold the writer.
        py.detach(|| Ok(self.raw.get()?.matched_readers()))
    }

    /// Samples written, and those of them that no reader received.
    fn counts(&self) -> PyResult<(u64, u64)> {
        self.raw.get().map(|raw| (raw.written(), raw.unread()))
    }

    fn await_followers(&self, py: Python<'_>) -> PyResult<()> {
        let attempt = |moment| Ok(self.raw.get()?.wait_for_followers(moment).then_some(()));
        wait::until(py, None, attempt).map(drop)
    }

    fn await_readers(&self, py: Python<'_>, count: usize, timeout: Option<f64>) -> PyResult<bool> {
        let attempt = |moment| Ok(self.raw.get()?.wait_for_readers(count, moment).ok());
        Ok(wait::until(py, timeout, attempt)?.is_some())
    }

    /// Whether readers on other hosts have acknowledged everything within `timeout` seconds.
    fn await_acknowledgments(&self, py: Python<'_>, timeout: f64) -> PyResult<bool> {
        let attempt = |moment| Ok(self.raw.get()?.wait_for_acknowledgments(moment).then_some(()));
        Ok(wait::until(py, Some(timeout), attempt)?.is_some())
    }

    fn close(&self, py: Python<'_>) {
        self.raw.end(py);
    }
}
