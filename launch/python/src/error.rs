//! Raises Rust errors as the package's exceptions, which `tidewire/_errors.py` defines.
//!
//! The caller chooses the class: `result.raise::<BusError>()?`.

use pyo3::prelude::*;
use pyo3::{PyTypeInfo, import_exception};

macro_rules! exceptions {
    ($($name:ident),*) => {
        $(import_exception!(tidewire._errors, $name);)*

        /// Imports them all now: an interpreter that is shutting down cannot import.
        pub fn import(py: Python<'_>) {
            $($name::type_object(py);)*
        }
    };
}

exceptions!(Error, BusError, Closed, QueryError, RecordingError, SampleError, Timeout, TypesError);

/// Converts an error into an exception, with its causes and its remedy.
pub trait Raise<T> {
    fn raise<E: PyTypeInfo>(self) -> PyResult<T>;
}

impl<T, Cause: Into<anyhow::Error>> Raise<T> for Result<T, Cause> {
    fn raise<E: PyTypeInfo>(self) -> PyResult<T> {
        self.map_err(|cause| PyErr::new::<E, _>(tidewire::embed::explain(&cause.into())))
    }
}
