//! Zero-copy arrays that point into a payload, which may be the writer's shared memory.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyDict, PyTuple};

use super::shape::Numbers;
use crate::fork_safe::ForkSafe;

/// Arrays up to this size are copied: that is faster, and pins no sample.
const MAX_COPIED_BYTES: usize = 4096;

/// Samples of a reader that arrays may pin. A RELIABLE writer of large samples has 32 slots, and
/// would block for ever on a program that collects them in a list.
const MAX_LOANS: usize = 8;

/// Counts the samples of a reader that arrays pin.
#[derive(Default)]
pub struct Lender(Arc<()>);

impl Lender {
    pub fn lend(&self, bytes: Bytes) -> Payload<'_> {
        Payload { bytes, lender: self, pinned: None }
    }

    pub fn loans(&self) -> usize {
        Arc::strong_count(&self.0) - 1
    }
}

pub struct Payload<'a> {
    bytes: Bytes,
    lender: &'a Lender,
    pinned: Option<Arc<Pinned>>,
}

/// A payload, and its share of the loan count.
type Pinned = ForkSafe<(Bytes, Arc<()>)>;

impl Payload<'_> {
    /// A read-only array of the numbers at an offset.
    pub fn array<'py>(
        &mut self,
        py: Python<'py>,
        numbers: &Numbers,
        place: Range<usize>,
    ) -> PyResult<Bound<'py, PyAny>> {
        static FROM_BUFFER: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        static AS_ARRAY: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
        // RTPS 2.5, 10.2: the last bit of the encapsulation's name is set for little endian.
        let is_big = self.bytes[1] & 1 == 0;
        let part = &self.bytes[place];
        let may_keep = self.pinned.is_some() || self.lender.loans() < MAX_LOANS;
        let array = if part.len() > MAX_COPIED_BYTES && may_keep {
            let keep =
                || ForkSafe::new("array", (self.bytes.clone(), self.lender.0.clone())).into();
            let loan = Loan {
                _pinned: self.pinned.get_or_insert_with(keep).clone(),
                address: part.as_ptr() as usize,
                count: part.len() / numbers.size,
                code: (if is_big { '>' } else { '<' }, numbers.code),
            };
            AS_ARRAY.import(py, "numpy", "asarray")?.call1((loan,))?
        } else {
            let copy = (PyBytes::new(py, part), &numbers.dtypes[usize::from(is_big)]);
            FROM_BUFFER.import(py, "numpy", "frombuffer")?.call1(copy)?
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
    _pinned: Arc<Pinned>,
    address: usize,
    count: usize,
    code: (char, &'static str),
}

#[pymethods]
impl Loan {
    /// The buffer protocol is not in the stable ABI of Python 3.10.
    #[getter]
    fn __array_interface__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let interface = PyDict::new(py);
        interface.set_item("version", 3)?;
        interface.set_item("shape", (self.count,))?;
        interface.set_item("typestr", format!("{}{}", self.code.0, self.code.1))?;
        interface.set_item("data", (self.address, true))?;
        Ok(interface)
    }
}
