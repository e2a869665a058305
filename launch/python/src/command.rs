//! The command line and its nodes inside an interpreter.

use std::ffi::OsString;
use std::sync::Arc;

use parking_lot::Mutex;
use pyo3::prelude::*;
use tidewire::embed::{self, Counts, Host, NodeSpec, Report, Stop};

use crate::error::{Error, Raise, RecordingError};
use crate::fork_safe::ForkSafe;
use crate::wait::Task;

/// Runs a command line and returns its exit code. `again` is the program and arguments that
/// re-enter it in a new process.
#[pyfunction]
pub fn main(py: Python<'_>, again: Vec<OsString>, args: Vec<OsString>) -> u8 {
    crate::memory::leave_to_system();
    py.detach(|| embed::run(Host { again, python: Some(host), benches: None }, args))
}

/// Runs a node of the kind `python`.
fn host(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let report = Arc::<Mutex<Report>>::default();
    counts.provide({
        let report = report.clone();
        move || report.lock().clone()
    });
    let node = Hosted { spec: serde_json::to_string(spec)?, stop: stop.clone(), report };
    Python::attach(|py| {
        let ran = py.import("tidewire._node").and_then(|it| it.call_method1("run", (node,)));
        ran.map(drop).map_err(|error| {
            if error.is_instance_of::<Error>(py) {
                return anyhow::anyhow!("{}", error.value(py));
            }
            error.display(py);
            anyhow::anyhow!("{error}")
        })
    })
}

/// A node whose work is done in Python.
#[pyclass(frozen, module = "tidewire._native")]
pub struct Hosted {
    /// JSON.
    #[pyo3(get)]
    spec: String,
    stop: Stop,
    report: Arc<Mutex<Report>>,
}

#[pymethods]
impl Hosted {
    fn is_stopping(&self) -> bool {
        self.stop.is_set()
    }

    /// Sets the report for the launcher, as JSON.
    fn report(&self, json: &str) -> PyResult<()> {
        *self.report.lock() = serde_json::from_str(json).raise::<Error>()?;
        Ok(())
    }
}

/// A built-in node on a thread of this process.
#[pyclass(frozen, module = "tidewire._native")]
pub struct Started(ForkSafe<Running>);

struct Running {
    stop: Stop,
    counts: Counts,
    work: Task<anyhow::Result<()>>,
}

impl Drop for Running {
    fn drop(&mut self) {
        self.stop.set();
    }
}

#[pymethods]
impl Started {
    #[new]
    fn new(spec: &str) -> PyResult<Self> {
        tidewire::embed::prepare();
        let spec: NodeSpec = serde_json::from_str(spec).raise::<RecordingError>()?;
        let (stop, counts) = (Stop::default(), Counts::default());
        let work = Task::start({
            let (stop, counts) = (stop.clone(), counts.clone());
            move || embed::run_node(&spec, &stop, &counts)
        })?;
        Ok(Self(ForkSafe::new("recorder", Running { stop, counts, work })))
    }

    /// Its counters, as JSON.
    fn report(&self) -> PyResult<String> {
        serde_json::to_string(&self.0.get()?.counts.get()).raise::<Error>()
    }

    fn stop(&self) -> PyResult<()> {
        self.0.get().map(|node| node.stop.set())
    }

    /// Whether it ends within `timeout` seconds.
    fn ends(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<bool> {
        let ended = self.0.get()?.work.result(py, timeout)?;
        Ok(ended.transpose().raise::<RecordingError>()?.is_some())
    }
}
