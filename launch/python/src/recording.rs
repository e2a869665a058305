//! Runs SQL queries on a local recording, for `tidewire/_recording.py`.
//!
//! An [`Import`] first turns a file of another format into a recording. An [`Engine`] opens a
//! recording and starts queries. Python then calls `next` on the [`Answer`] until it has all
//! [`Rows`], which reach it without a copy by the Arrow PyCapsule interface.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arrow::array::{RecordBatch, RecordBatchIterator};
use arrow::datatypes::SchemaRef;
use arrow::ffi_stream::FFI_ArrowArrayStream;
use arrow::ipc::reader::StreamReader;
use parking_lot::Mutex;
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use tidewire::embed;
use tidewire_query::{ReadScope, Running};

use crate::error::{QueryError, Raise, RecordingError};
use crate::fork_safe::ForkSafe;
use crate::wait::{self, Task};

/// How long, and up to how many, rows are batched before Python gets them.
pub const MAX_BATCH_DELAY: Duration = Duration::from_millis(100);
const MAX_BATCH_ROWS: usize = 1 << 20;

/// The import of a file into the cache of recordings.
#[pyclass(frozen, module = "tidewire._native")]
pub struct Import {
    progress: Arc<Mutex<String>>,
    task: Task<anyhow::Result<(PathBuf, Vec<String>)>>,
}

#[pymethods]
impl Import {
    #[new]
    fn new(path: PathBuf) -> PyResult<Self> {
        embed::prepare();
        let progress = Arc::<Mutex<String>>::default();
        let latest_line = progress.clone();
        let on_progress = move |line: &str| line.clone_into(&mut latest_line.lock());
        let task = Task::start(move || embed::recording_of(&path, on_progress))?;
        Ok(Self { progress, task })
    }

    /// The latest progress message.
    fn progress(&self) -> String {
        self.progress.lock().clone()
    }

    /// The folder and the import's warnings, if it finishes within `timeout` seconds.
    fn result(&self, py: Python<'_>, timeout: f64) -> PyResult<Option<(PathBuf, Vec<String>)>> {
        self.task.result(py, Some(timeout))?.transpose().raise::<RecordingError>()
    }
}

#[pyclass(frozen, module = "tidewire._native")]
pub struct Engine(ForkSafe<tidewire_query::Engine>);

#[pymethods]
impl Engine {
    #[new]
    fn new(py: Python<'_>, dir: PathBuf) -> PyResult<Self> {
        embed::prepare();
        let engine = py.detach(|| tidewire_query::Engine::open(dir)).raise::<RecordingError>()?;
        Ok(Self(ForkSafe::new("recording", engine)))
    }

    fn start(&self, py: Python<'_>, sql: &str) -> PyResult<Answer> {
        let engine = self.0.get()?;
        let scope = ReadScope::all();
        let mut starting = Box::pin(engine.start(sql, &scope));

        // The future is only lent to each wait, so it goes on after each check for Ctrl-C.
        loop {
            let started = py.detach(|| wait::within(wait::SIGNAL_CHECK_INTERVAL, &mut starting));
            if let Some(running) = started {
                let running = running.raise::<QueryError>()?;
                return Ok(Answer(ForkSafe::new("query", running.into())));
            }
            py.check_signals()?;
        }
    }

    fn close(&self, py: Python<'_>) {
        py.detach(|| drop(self.0.close()));
    }
}

/// A statement with its parameters bound. `values` is an Arrow IPC stream of one row.
#[pyfunction]
pub fn bind(sql: &str, values: &[u8]) -> PyResult<String> {
    let mut batches = StreamReader::try_new(values, None).raise::<QueryError>()?;
    let row = batches.next().transpose().raise::<QueryError>()?;
    let row = row.unwrap_or_else(|| RecordBatch::new_empty(batches.schema()));
    tidewire_query::bind_parameters(sql, &row).raise::<QueryError>()
}

/// A running query.
#[pyclass(frozen, module = "tidewire._native")]
pub struct Answer(ForkSafe<Mutex<Running>>);

#[pymethods]
impl Answer {
    /// The rows that arrive within a short time, possibly none, and whether they are the last.
    fn next(&self, py: Python<'_>) -> PyResult<(Rows, bool)> {
        let running = self.0.get()?;
        py.detach(|| gather_rows(&mut running.lock()))
    }

    /// After the last rows: the query's warnings, and the damaged parts that the result lacks.
    fn remarks(&self) -> PyResult<(Vec<String>, Vec<String>)> {
        let running = self.0.get()?;
        let running = running.lock();
        Ok((running.notes().into(), running.damaged().into()))
    }

    fn close(&self) {
        self.0.close();
    }
}

/// Collects batches up to the limits of time and rows. Also returns whether the query has ended.
fn gather_rows(running: &mut Running) -> PyResult<(Rows, bool)> {
    let start = Instant::now();
    let mut rows = Rows::empty(running.schema().clone());
    let mut row_count = 0;
    while row_count < MAX_BATCH_ROWS
        && let Some(time_left) = MAX_BATCH_DELAY.checked_sub(start.elapsed())
    {
        let Some(next) = wait::within(time_left, running.next()) else { break };
        let Some(batch) = next.raise::<QueryError>()? else { return Ok((rows, true)) };
        row_count += batch.num_rows();
        rows.batches.push(batch);
    }
    Ok((rows, false))
}

#[pyclass(frozen, module = "tidewire._native")]
pub struct Rows {
    schema: SchemaRef,
    pub batches: Vec<RecordBatch>,
}

impl Rows {
    pub fn empty(schema: SchemaRef) -> Self {
        Self { schema, batches: Vec::new() }
    }
}

#[pymethods]
impl Rows {
    #[pyo3(signature = (requested_schema = None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        // The request is only a hint: the consumer checks the schema.
        drop(requested_schema);

        let batches = self.batches.clone().into_iter().map(Ok);
        let reader = RecordBatchIterator::new(batches, self.schema.clone());
        let stream = FFI_ArrowArrayStream::new(Box::new(reader));
        PyCapsule::new_with_value(py, stream, c"arrow_array_stream")
    }
}
