//! Statements over recordings, whose rows go to Python as they are: by the Arrow PyCapsule interface.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use arrow::array::{RecordBatch, RecordBatchIterator};
use arrow::datatypes::SchemaRef;
use arrow::ffi_stream::FFI_ArrowArrayStream;
use parking_lot::Mutex;
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use tidewire::embed;
use tidewire_query::{Running, Sight};

use crate::error::{QueryError, Raise, RecordingError};
use crate::own::Own;
use crate::wait::{self, Work};

/// How long rows are gathered before Python gets them, and how many at most.
const GATHER: Duration = Duration::from_millis(100);
const ROWS: usize = 1 << 20;

/// A file on its way into the cache of recordings.
#[pyclass(frozen, module = "tidewire._native")]
pub struct Import {
    said: Arc<Mutex<String>>,
    work: Work<anyhow::Result<(PathBuf, Vec<String>)>>,
}

#[pymethods]
impl Import {
    #[new]
    fn new(path: PathBuf) -> PyResult<Self> {
        embed::prepare();
        let said = Arc::<Mutex<String>>::default();
        let told = said.clone();
        let tell = move |line: &str| line.clone_into(&mut told.lock());
        Ok(Self { said, work: Work::start(move || embed::recording_of(&path, tell))? })
    }

    /// How far it is.
    fn progress(&self) -> String {
        self.said.lock().clone()
    }

    /// The folder, and what is not as in the file, if it is done within so many seconds.
    fn result(&self, py: Python<'_>, timeout: f64) -> PyResult<Option<(PathBuf, Vec<String>)>> {
        self.work.result(py, Some(timeout))?.transpose().raise::<RecordingError>()
    }
}

#[pyclass(frozen, module = "tidewire._native")]
pub struct Engine(Own<tidewire_query::Engine>);

#[pymethods]
impl Engine {
    #[new]
    fn new(py: Python<'_>, dir: PathBuf) -> PyResult<Self> {
        embed::prepare();
        let engine = py.detach(|| tidewire_query::Engine::open(dir)).raise::<RecordingError>()?;
        Ok(Self(Own::new("recording", engine)))
    }

    fn start(&self, py: Python<'_>, sql: &str) -> PyResult<Answer> {
        let (engine, sight) = (self.0.get()?, Sight::all());
        let mut starting = Box::pin(engine.start(sql, &sight));
        loop {
            if let Some(running) = py.detach(|| wait::within(wait::MOMENT, &mut starting)) {
                let running = running.raise::<QueryError>()?;
                return Ok(Answer(Own::new("answer", running.into())));
            }
            py.check_signals()?;
        }
    }

    fn close(&self, py: Python<'_>) {
        py.detach(|| drop(self.0.close()));
    }
}

/// A statement at work.
#[pyclass(frozen, module = "tidewire._native")]
pub struct Answer(Own<Mutex<Running>>);

#[pymethods]
impl Answer {
    /// The rows that come within a moment, maybe none, and whether they are the last.
    fn next(&self, py: Python<'_>) -> PyResult<(Rows, bool)> {
        let running = self.0.get()?;
        py.detach(|| {
            let (mut running, begun) = (running.lock(), Instant::now());
            let (mut rows, mut count) = (Rows(running.schema().clone(), Vec::new()), 0);
            while let Some(left) = GATHER.checked_sub(begun.elapsed()).filter(|_| count < ROWS) {
                match wait::within(left, running.next()).transpose().raise::<QueryError>()? {
                    Some(Some(batch)) => {
                        count += batch.num_rows();
                        rows.1.push(batch);
                    }
                    Some(None) => return Ok((rows, true)),
                    None => break,
                }
            }
            Ok((rows, false))
        })
    }

    /// After the last rows: what a user may want to know, and what they lack since it is damaged.
    fn remarks(&self) -> PyResult<(Vec<String>, Vec<String>)> {
        let running = self.0.get()?;
        let running = running.lock();
        Ok((running.notes().into(), running.damaged().into()))
    }

    fn close(&self) {
        self.0.close();
    }
}

#[pyclass(frozen, module = "tidewire._native")]
pub struct Rows(SchemaRef, Vec<RecordBatch>);

#[pymethods]
impl Rows {
    #[pyo3(signature = (requested_schema = None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        // A wish, which whoever has it checks.
        drop(requested_schema);
        let batches = RecordBatchIterator::new(self.1.clone().into_iter().map(Ok), self.0.clone());
        let stream = FFI_ArrowArrayStream::new(Box::new(batches));
        PyCapsule::new_with_value(py, stream, c"arrow_array_stream")
    }
}
