//! Queries on a server, over HTTP. They have the interface of those on a recording.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, sync_channel};
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use parking_lot::Mutex;
use pyo3::prelude::*;
use tidewire::embed;
use tidewire_client::{Client, ClientError, ClientOptions};
use tidewire_query::influxql::DAMAGE;

use crate::error::{QueryError, Raise, RecordingError};
use crate::fork_safe::ForkSafe;
use crate::recording::{MAX_BATCH_DELAY, Rows};
use crate::wait::Task;

/// The server ends a query at its own time limit. This one is for a connection that is lost without notice.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(3600);

/// Batches that are read ahead of Python.
const PREFETCH_BATCHES: usize = 8;

#[pyclass(frozen, module = "tidewire._native")]
pub struct Server {
    client: ForkSafe<Arc<Client>>,
    /// Whether results may lack what is damaged or unavailable.
    is_partial: bool,
}

#[pymethods]
impl Server {
    #[new]
    fn new(
        address: String,
        token: Option<String>,
        ca_file: Option<PathBuf>,
        partial: bool,
    ) -> PyResult<Self> {
        embed::prepare();
        let options = ClientOptions {
            server: address,
            token,
            ca_file,
            timeout: SILENCE_TIMEOUT,
            ..ClientOptions::default()
        };
        let client = Client::new(options).raise::<RecordingError>()?;
        Ok(Self { client: ForkSafe::new("recording", client.into()), is_partial: partial })
    }

    fn start(&self, py: Python<'_>, sql: String) -> PyResult<ServerAnswer> {
        let client = Arc::clone(&*self.client.get()?);
        let query = if self.is_partial { Client::partial_sql } else { Client::sql };
        let request = Task::start(move || {
            query(&client, &sql, "arrow")
                .map(|mut result| (result.notes.take(), StreamReader::try_new(result, None)))
        })?;
        let (notes, stream) = loop {
            match request.result(py, None)? {
                Some(Err(ClientError::Refused(reason))) => return Err(refused(&reason)),
                Some(other) => break other.raise::<RecordingError>()?,
                None => {}
            }
        };
        let mut stream = stream.map_err(|error| broken(&error))?;
        let (schema, (sender, batches)) = (stream.schema(), sync_channel(PREFETCH_BATCHES));
        // When the answer is closed, this ends and closes the connection.
        Task::start(move || {
            stream.try_for_each(|batch| sender.send(batch)).ok()?;
            // The server reports damage by aborting the response after the last batch.
            let error = io::copy(stream.get_mut(), &mut io::sink()).err()?;
            sender.send(Err(error.into())).ok()
        })?;
        let batches = ForkSafe::new("query", batches.into());
        Ok(ServerAnswer { schema, notes: notes.unwrap_or_default(), batches })
    }

    fn close(&self) {
        self.client.close();
    }
}

fn refused(reason: &str) -> PyErr {
    match reason.split_once(DAMAGE) {
        Some((_, damaged)) => RecordingError::new_err(format!(
            "a part of the recording is damaged: {damaged}. `tidewire.open(…, partial=True)` reads the rest"
        )),
        None => QueryError::new_err(reason.to_owned()),
    }
}

fn broken(error: &ArrowError) -> PyErr {
    QueryError::new_err(format!("the server's result is incomplete, and its log says why: {error}"))
}

#[pyclass(frozen, module = "tidewire._native")]
pub struct ServerAnswer {
    schema: SchemaRef,
    notes: String,
    batches: ForkSafe<Mutex<Receiver<Result<RecordBatch, ArrowError>>>>,
}

#[pymethods]
impl ServerAnswer {
    /// The rows that arrive within a short time, possibly none, and whether they are the last.
    fn next(&self, py: Python<'_>) -> PyResult<(Rows, bool)> {
        let batches = self.batches.get()?;
        let rows = |batches| Rows(self.schema.clone(), batches);
        match py.detach(|| batches.lock().recv_timeout(MAX_BATCH_DELAY)) {
            Ok(batch) => Ok((rows(vec![batch.map_err(|error| broken(&error))?]), false)),
            Err(end) => Ok((rows(Vec::new()), end == RecvTimeoutError::Disconnected)),
        }
    }

    /// The query's warnings, and the damaged parts that the result lacks.
    fn remarks(&self) -> (Vec<&str>, Vec<&str>) {
        let (notes, damaged) = self.notes.split_once(DAMAGE).unwrap_or((&self.notes, ""));
        let some = |text| Vec::from_iter(Some(text).filter(|text: &&str| !text.is_empty()));
        (some(notes.trim_end_matches([';', ' '])), some(damaged))
    }

    fn close(&self) {
        self.batches.close();
    }
}
