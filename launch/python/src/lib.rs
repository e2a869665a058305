//! `tidewire._native`: what the Python package beside this folder is built on, and the whole command line.
//!
//! What users call is written in Python, under `tidewire/`; `_native.pyi` tells the types of what is here. Start at `bus` and
//! `recording`. `sample` turns payloads into objects and back, `wait` waits without the interpreter's lock.

mod bus;
mod command;
mod error;
mod memory;
mod own;
mod recording;
mod sample;
mod wait;

#[pyo3::pymodule]
mod _native {
    #[pymodule_export]
    use crate::bus::{Participant, Reader, Writer, selects};
    #[pymodule_export]
    use crate::command::{Hosted, Started, main};
    #[pymodule_export]
    use crate::own::forked;
    #[pymodule_export]
    use crate::recording::{Answer, Engine, Import};
    #[pymodule_export]
    use crate::sample::{Sample, Type, describe};

    #[pymodule_init]
    fn init(module: &pyo3::Bound<'_, pyo3::types::PyModule>) -> pyo3::PyResult<()> {
        crate::error::import(module.py());
        Ok(())
    }

    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");
}
