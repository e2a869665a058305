//! `tidewire._native`: the extension module under the Python package, and the whole command line.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.
//!
//! The public API is written in Python, under `tidewire/`; `_native.pyi` has the types of this
//! module. Start at `bus` and `recording`. `sample` turns payloads into objects and back, `wait`
//! blocks with the GIL released.

mod bus;
mod command;
mod error;
mod fork_safe;
mod memory;
mod recording;
mod sample;
mod server;
mod wait;

#[pyo3::pymodule]
mod _native {
    #[pymodule_export]
    use crate::bus::{Participant, Reader, Writer, selects};
    #[pymodule_export]
    use crate::command::{Hosted, Started, main};
    #[pymodule_export]
    use crate::fork_safe::forked;
    #[pymodule_export]
    use crate::recording::{Answer, Engine, Import, bind};
    #[pymodule_export]
    use crate::sample::{Sample, Type, describe};
    #[pymodule_export]
    use crate::server::{Server, ServerAnswer};

    #[pymodule_init]
    fn init(module: &pyo3::Bound<'_, pyo3::types::PyModule>) -> pyo3::PyResult<()> {
        crate::error::import(module.py());
        Ok(())
    }

    #[pymodule_export]
    const VERSION: &str = env!("CARGO_PKG_VERSION");
}
