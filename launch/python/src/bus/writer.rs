//! The native half of `tidewire.Writer`: encodes Python objects and writes them to the bus.
//!
//! Encoding needs the GIL. Writing releases it, since a full reliable reader blocks the writer.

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

fn raise_write_error(outcome: Result<(), WriteError>) -> PyResult<()> {
    match outcome {
        Err(WriteError::Timeout { .. }) => outcome.raise::<Timeout>(),
        _ => outcome.raise::<BusError>(),
    }
}

#[pymethods]
impl Writer {
    fn write(&self, data: &Bound<'_, PyAny>, time_ns: Option<i64>) -> PyResult<()> {
        let raw = self.raw.get()?;
        let ty = self.ty.get();
        let payload = ty.encode_payload(data, self.encoding)?;
        let key_hash = match &ty.keys {
            Some(keys) => Some(keys.key_hash(&payload).raise::<SampleError>()?),
            None => None,
        };

        let time_ns = time_ns.unwrap_or_else(now_ns);
        raise_write_error(data.py().detach(|| raw.write(&payload, time_ns, key_hash)))
    }

    fn dispose(&self, data: &Bound<'_, PyAny>) -> PyResult<()> {
        let raw = self.raw.get()?;
        let ty = self.ty.get();
        let payload = ty.encode_payload(data, self.encoding)?;
        let Some(keys) = &ty.keys else {
            return raise_write_error(Err(WriteError::NoKey(raw.topic().to_owned())));
        };

        let hash = keys.key_hash(&payload).raise::<SampleError>()?;
        let key = keys.key_payload(&payload).raise::<SampleError>()?;
        raise_write_error(data.py().detach(|| raw.dispose(&key, Some(hash), now_ns())))
    }

    fn matched(&self, py: Python<'_>) -> PyResult<usize> {
        // A write on another thread may hold the writer.
        py.detach(|| Ok(self.raw.get()?.matched_readers()))
    }

    /// Samples written, and those of them that no reader received.
    fn counts(&self) -> PyResult<(u64, u64)> {
        self.raw.get().map(|raw| (raw.written(), raw.unread()))
    }

    // A follower, such as a recorder, has asked new writers to wait until it reads their topic.
    fn await_followers(&self, py: Python<'_>) -> PyResult<()> {
        wait::until_true(py, None, |limit| Ok(self.raw.get()?.wait_for_followers(limit)))?;
        Ok(())
    }

    fn await_readers(&self, py: Python<'_>, count: usize, timeout: Option<f64>) -> PyResult<bool> {
        wait::until_true(py, timeout, |limit| {
            Ok(self.raw.get()?.wait_for_readers(count, limit).is_ok())
        })
    }

    /// Whether readers on other hosts have acknowledged everything within `timeout` seconds.
    fn await_acknowledgments(&self, py: Python<'_>, timeout: f64) -> PyResult<bool> {
        wait::until_true(py, Some(timeout), |limit| {
            Ok(self.raw.get()?.wait_for_acknowledgments(limit))
        })
    }

    fn close(&self, py: Python<'_>) {
        self.raw.close_and_wait(py);
    }
}
