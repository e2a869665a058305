//! The exceptions of `tidewire._errors`.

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

impl<T, Why: Into<anyhow::Error>> Raise<T> for Result<T, Why> {
    fn raise<E: PyTypeInfo>(self) -> PyResult<T> {
        self.map_err(|why| PyErr::new::<E, _>(tidewire::embed::explain(&why.into())))
    }
}
