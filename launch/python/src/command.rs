//! Runs Tidewire's command line and its nodes inside a Python interpreter.
//!
//! [`main`] is the `tidewire` command of the Python package. Nodes cross the border in both
//! directions: Rust hands a [`Hosted`] to the Python code of a node of the kind `python`, and
//! Python runs a built-in node, the recorder, as a [`Started`].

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
    crate::memory::use_system_allocator();
    py.detach(|| embed::run(Host { again, python: Some(run_python_node), benches: None }, args))
}

/// Runs a node of the kind `python` until it ends.
fn run_python_node(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    // Python stores its latest report here, so that the launcher gets it without the GIL.
    let report = Arc::<Mutex<Report>>::default();
    counts.provide({
        let report = report.clone();
        move || report.lock().clone()
    });

    let node = Hosted { spec: serde_json::to_string(spec)?, stop: stop.clone(), report };
    Python::attach(|py| call_python_runner(py, node).map_err(|error| node_failure(py, &error)))
}

fn call_python_runner(py: Python<'_>, node: Hosted) -> PyResult<()> {
    py.import("tidewire._node")?.call_method1("run", (node,))?;
    Ok(())
}

/// Tidewire's own exceptions explain themselves. For any other, this also prints the traceback.
fn node_failure(py: Python<'_>, error: &PyErr) -> anyhow::Error {
    if error.is_instance_of::<Error>(py) {
        return anyhow::anyhow!("{}", error.value(py));
    }
    error.display(py);
    anyhow::anyhow!("{error}")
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
pub struct Started(ForkSafe<NodeThread>);

struct NodeThread {
    stop: Stop,
    counts: Counts,
    task: Task<anyhow::Result<()>>,
}

impl Drop for NodeThread {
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

        let stop = Stop::default();
        let counts = Counts::default();
        let task = Task::start({
            let stop = stop.clone();
            let counts = counts.clone();
            move || embed::run_node(&spec, &stop, &counts)
        })?;
        Ok(Self(ForkSafe::new("recorder", NodeThread { stop, counts, task })))
    }

    /// The node's counters, as JSON.
    fn report(&self) -> PyResult<String> {
        serde_json::to_string(&self.0.get()?.counts.get()).raise::<Error>()
    }

    fn stop(&self) -> PyResult<()> {
        self.0.get()?.stop.set();
        Ok(())
    }

    /// Whether it ends within `timeout` seconds.
    fn ends(&self, py: Python<'_>, timeout: Option<f64>) -> PyResult<bool> {
        let ended = self.0.get()?.task.result(py, timeout)?;
        Ok(ended.transpose().raise::<RecordingError>()?.is_some())
    }
}
