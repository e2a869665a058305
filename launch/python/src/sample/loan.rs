//! Makes numpy arrays that point into a sample's payload, without a copy.
//!
//! The payload may be the writer's shared memory. A sample is *pinned*, or on *loan*, for as long
//! as any array points into it, and the writer cannot reuse its slot until then. Each reader has a
//! [`Lender`] that limits its loans; beyond the limit, arrays are copies.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyDict, PyTuple};

use super::shape::NumpyShape;
use crate::fork_safe::ForkSafe;

/// Arrays up to this size are copied: that is faster, and pins no sample.
const MAX_COPIED_BYTES: usize = 4096;

/// Samples of a reader that arrays may pin. A RELIABLE writer of large samples has 32 slots, and
/// would block for ever on a program that collects them in a list.
const MAX_LOANS: usize = 8;

/// Counts the pinned samples of a reader. Each of them holds a clone of the `Arc`.
#[derive(Default)]
pub struct Lender(Arc<()>);

impl Lender {
    pub fn lend(&self, bytes: Bytes) -> LentPayload<'_> {
        LentPayload { bytes, lender: self, pinned: None }
    }

    pub fn loans(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

/// The payload of a sample while it is converted to an object.
pub struct LentPayload<'a> {
    bytes: Bytes,
    lender: &'a Lender,
    /// All arrays of one sample share one pin, which the first of them creates.
    pinned: Option<Arc<ForkSafe<PinnedSample>>>,
}

struct PinnedSample {
    _payload: Bytes,
    _loan_count: Arc<()>,
}

impl LentPayload<'_> {
    fn pin(&mut self) -> Arc<ForkSafe<PinnedSample>> {
        let pinned = self.pinned.get_or_insert_with(|| {
            let sample =
                PinnedSample { _payload: self.bytes.clone(), _loan_count: self.lender.0.clone() };
            Arc::new(ForkSafe::new("array", sample))
        });
        Arc::clone(pinned)
    }

    /// Returns a read-only array of the numbers in a byte range of the payload.
    pub fn array<'py>(
        &mut self,
        py: Python<'py>,
        numbers: &NumpyShape,
        range: Range<usize>,
    ) -> PyResult<Bound<'py, PyAny>> {
        static FROM_BUFFER: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        static AS_ARRAY: PyOnceLock<Py<PyAny>> = PyOnceLock::new();

        // RTPS 2.5, 10.2: the last bit of the encapsulation's name is set for little endian.
        let is_big_endian = self.bytes[1] & 1 == 0;
        let array_bytes = &self.bytes[range];
        let may_pin = self.pinned.is_some() || self.lender.loans() < MAX_LOANS;

        let array = if array_bytes.len() > MAX_COPIED_BYTES && may_pin {
            let loan = Loan {
                address: array_bytes.as_ptr() as usize,
                count: array_bytes.len() / numbers.item_bytes,
                byte_order: if is_big_endian { '>' } else { '<' },
                type_code: numbers.type_code,
                _pinned: self.pin(),
            };
            AS_ARRAY.import(py, "numpy", "asarray")?.call1((loan,))?
        } else {
            let dtype = if is_big_endian {
                &numbers.big_endian_dtype
            } else {
                &numbers.little_endian_dtype
            };
            let copy = PyBytes::new(py, array_bytes);
            FROM_BUFFER.import(py, "numpy", "frombuffer")?.call1((copy, dtype))?
        };

        match numbers.dims.len() {
            0 | 1 => Ok(array),
            _ => array.call_method1("reshape", PyTuple::new(py, &numbers.dims)?),
        }
    }
}

/// The base of an array: the sample goes back to its writer when the last view of it is gone.
#[pyclass(frozen, module = "tidewire._native")]
struct Loan {
    // This keeps the memory at `address` alive.
    _pinned: Arc<ForkSafe<PinnedSample>>,
    address: usize,
    count: usize,
    byte_order: char,
    type_code: &'static str,
}

#[pymethods]
impl Loan {
    /// The buffer protocol is not in the stable ABI of Python 3.10.
    #[getter]
    fn __array_interface__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let interface = PyDict::new(py);
        interface.set_item("version", 3)?;
        interface.set_item("shape", (self.count,))?;
        interface.set_item("typestr", format!("{}{}", self.byte_order, self.type_code))?;
        let is_read_only = true;
        interface.set_item("data", (self.address, is_read_only))?;
        Ok(interface)
    }
}
