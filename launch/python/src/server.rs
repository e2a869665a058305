//! Runs SQL queries on a server, over HTTP, with the same methods as those on a local recording.
//!
//! The result is an Arrow IPC stream, which a thread reads ahead of Python. The server sends its
//! warnings and its reasons as text, in which the marker [`DAMAGE`] introduces the parts of the
//! recording that could not be read.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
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

/// The server ends a query at its own time limit. This one is for a connection that is lost without
/// notice.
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

        // The request blocks, so it runs on a thread while this one watches for Ctrl-C.
        let request = Task::start(move || {
            let mut response = query(&client, &sql, "arrow")?;
            let notes = response.notes.take();
            Ok((notes, StreamReader::try_new(response, None)))
        })?;
        let (notes, stream) = loop {
            match request.result(py, None)? {
                Some(Err(ClientError::Refused(reason))) => return Err(refusal_error(&reason)),
                Some(other) => break other.raise::<RecordingError>()?,
                None => {}
            }
        };
        let mut stream = stream.map_err(|error| incomplete_result_error(&error))?;

        let schema = stream.schema();
        let (sender, batches) = sync_channel(PREFETCH_BATCHES);
        Task::start(move || forward_batches(&mut stream, &sender))?;
        let batches = ForkSafe::new("query", batches.into());
        Ok(ServerAnswer { schema, notes: notes.unwrap_or_default(), batches })
    }

    fn close(&self) {
        self.client.close();
    }
}

/// Ends early when the answer is closed. Dropping the stream then closes the connection.
fn forward_batches(
    stream: &mut StreamReader<impl io::Read>,
    sender: &SyncSender<Result<RecordBatch, ArrowError>>,
) {
    for batch in stream.by_ref() {
        if sender.send(batch).is_err() {
            return;
        }
    }
    // The server reports damage by aborting the response after the last batch.
    if let Err(error) = io::copy(stream.get_mut(), &mut io::sink()) {
        let _ = sender.send(Err(error.into()));
    }
}

fn refusal_error(reason: &str) -> PyErr {
    match reason.split_once(DAMAGE) {
        Some((_, damaged)) => RecordingError::new_err(format!(
            "a part of the recording is damaged: {damaged}. `tidewire.open(…, partial=True)` reads the rest"
        )),
        None => QueryError::new_err(reason.to_owned()),
    }
}

fn incomplete_result_error(error: &ArrowError) -> PyErr {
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
        let mut rows = Rows::empty(self.schema.clone());
        match py.detach(|| batches.lock().recv_timeout(MAX_BATCH_DELAY)) {
            Ok(Ok(batch)) => {
                rows.batches.push(batch);
                Ok((rows, false))
            }
            Ok(Err(error)) => Err(incomplete_result_error(&error)),
            Err(RecvTimeoutError::Timeout) => Ok((rows, false)),
            Err(RecvTimeoutError::Disconnected) => Ok((rows, true)),
        }
    }

    /// The query's warnings, and the damaged parts that the result lacks.
    fn remarks(&self) -> (Vec<&str>, Vec<&str>) {
        let (notes, damaged) = self.notes.split_once(DAMAGE).unwrap_or((&self.notes, ""));
        let warnings = notes.trim_end_matches([';', ' ']);
        (list_unless_empty(warnings), list_unless_empty(damaged))
    }

    fn close(&self) {
        self.batches.close();
    }
}

fn list_unless_empty(text: &str) -> Vec<&str> {
    if text.is_empty() { Vec::new() } else { vec![text] }
}
