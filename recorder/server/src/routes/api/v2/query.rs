//! `/api/v2/query`: Flux, compatible with InfluxDB 2.

use std::io::{self, Write};
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use hyper::header::{CONTENT_ENCODING, HeaderValue};
use parking_lot::Mutex;
use tidewire_flux::{FluxError, Options, Request as FluxRequest};
use tidewire_influxql::QueryError;
use tidewire_influxql::statement::Statement;
use tidewire_query::ReadScope;
use tidewire_query::influxql::{DAMAGE, Stopped};
use tokio::sync::{mpsc, oneshot};

use crate::auth::{Authorized, Read};
use crate::request::Parameters;
use crate::response::{ApiError, Body, MAX_BUFFERED_BYTES, MIN_COMPRESSED_BYTES, add_notes, typed};
use crate::routes::Shared;
use crate::routes::query::{accepts_gzip, content_type};

/// Maximum number of distinct notes in the response header.
const MAX_NOTES: usize = 16;

const CSV: &str = "text/csv; charset=utf-8";

/// Runs a Flux query. A common subset of the language is supported.
#[utoipa::path(
    post, path = "/api/v2/query", tag = "ask", operation_id = "ask_flux",
    params(
        ("org" = Option<String>, Query, description = "Ignored: there are no organisations."),
        ("partial" = Option<bool>, Query, description = "Leave out groups of the cluster that are unavailable, and name them in `Tidewire-Notes`."),
    ),
    request_body(content(
        (serde_json::Value = "application/json", example = json!({"query": "from(bucket: \"tidewire\") |> range(start: -1h)"})),
        (String = "application/vnd.flux"),
    ), description = "The query in `query` and the CSV options in `dialect`; or the query as plain text."),
    responses(
        (status = 200, description = "Annotated CSV.", body = String, content_type = "text/csv"),
        (status = "4XX", description = "`message` describes the problem.", content_type = "application/json"),
        (status = "5XX", description = "Retry later.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let scope = caller.read_scope().partial(parameters.is_on("partial"));
    execute(shared, scope, request).await.map_err(ApiError::for_influxdb_2)
}

async fn execute(
    shared: Arc<Shared>,
    scope: ReadScope,
    request: Request,
) -> Result<Response, ApiError> {
    let compressed = accepts_gzip(request.headers());
    let kind = content_type(request.headers());
    let body = shared.receive(request).await?.whole()?;
    let flux_request = match kind.as_str() {
        "application/vnd.flux" => FluxRequest::new(String::from_utf8_lossy(&body)),
        _ => FluxRequest::read(&body)?,
    };
    let permit = shared.admit_query().await?;
    let cancel_on_drop = shared.register_query("flux", &String::from_utf8_lossy(&body));
    let cancellation = cancel_on_drop.cancellation();
    let (chunks, body) = mpsc::channel(4);
    let (long, is_long) = oneshot::channel();
    let mut out =
        ResultWriter { bytes: Vec::new(), long: Some(long), chunks, compressor: None, compressed };
    let notes = Arc::new(Mutex::new(Notes::default()));
    let found = notes.clone();
    let mut done = Box::pin(permit.work(move || {
        let options = Options {
            most_rows: shared.options.max_answer_rows,
            most_bytes: shared.options.max_answer_bytes,
            computes: true,
            ..Options::default()
        };
        let stop = || cancellation.is_cancelled();
        let mut ask = |statement: &Statement, database: &str| {
            let database = Some(database).filter(|database| !database.is_empty());
            let result = shared.influx.run_for(statement, database, &options, &scope, &stop)?;
            let mut notes = found.lock();
            result.warnings.iter().try_for_each(|it| notes.add(it, scope.is_partial()))?;
            Ok(result)
        };
        tidewire_flux::execute(&flux_request, &options, &mut ask, &mut out)?;
        out.end().map_err(FluxError::from)
    }));
    let mut reply = tokio::select! {
        biased;
        whole = &mut done => reply(Body::Whole(Some(whole??.into())), compressed),
        Ok(()) = is_long => {
            tokio::spawn(async move {
                if let Ok(Err(error)) = done.await {
                    tracing::info!(%error, "a Flux result was truncated");
                }
            });
            reply(Body::Chunks { chunks: body, _query: Some(cancel_on_drop) }, compressed)
        }
    };
    let mut notes = notes.lock();
    notes.are_sent = true;
    add_notes(&mut reply, &notes.all);
    Ok(reply)
}

/// The warnings for the response header.
#[derive(Default)]
struct Notes {
    all: Vec<String>,
    are_sent: bool,
}

impl Notes {
    /// Missing data is an error, unless the client allows a partial result and the header can still name it.
    fn add(&mut self, warning: &String, is_partial: bool) -> Result<(), QueryError> {
        let is_damage = warning.starts_with(DAMAGE);
        if self.all.contains(warning) {
            return Ok(());
        }
        let fits = self.all.len() < MAX_NOTES;
        if is_damage && !(is_partial && fits && !self.are_sent) {
            return Err(QueryError::Read(warning.as_str().into()));
        }
        self.all.extend(fits.then(|| warning.clone()));
        Ok(())
    }
}

fn reply(body: Body, compressed: bool) -> Response {
    let compressed = match &body {
        Body::Whole(Some(bytes)) => bytes.starts_with(&[0x1f, 0x8b]),
        _ => compressed,
    };
    let mut reply = typed(body, CSV);
    if compressed {
        reply.headers_mut().insert(CONTENT_ENCODING, HeaderValue::from_static("gzip"));
    }
    reply
}

/// Buffers a result until it is known to be large, and then streams it in chunks.
struct ResultWriter {
    bytes: Vec<u8>,
    long: Option<oneshot::Sender<()>>,
    chunks: mpsc::Sender<io::Result<Bytes>>,
    compressor: Option<GzEncoder<Vec<u8>>>,
    compressed: bool,
}

impl Write for ResultWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.bytes.extend_from_slice(bytes);
        if self.long.is_none() || self.bytes.len() >= MAX_BUFFERED_BYTES {
            if let Some(long) = self.long.take() {
                let _ = long.send(());
            }
            let chunk = self.compress(false)?;
            self.send(chunk)?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl ResultWriter {
    /// Takes the bytes written since the last chunk, compressed if requested.
    fn compress(&mut self, is_last: bool) -> io::Result<Vec<u8>> {
        let bytes = std::mem::take(&mut self.bytes);
        if !self.compressed {
            return Ok(bytes);
        }
        let new = || GzEncoder::new(Vec::new(), Compression::fast());
        let mut compressor = self.compressor.take().unwrap_or_else(new);
        compressor.write_all(&bytes)?;
        if is_last {
            return compressor.finish();
        }
        compressor.flush()?;
        let chunk = std::mem::take(compressor.get_mut());
        self.compressor = Some(compressor);
        Ok(chunk)
    }

    fn send(&self, chunk: Vec<u8>) -> io::Result<()> {
        let gone = |_| io::Error::from(io::ErrorKind::BrokenPipe);
        self.chunks.blocking_send(Ok(chunk.into())).map_err(gone)
    }

    /// Sends the last chunk, or returns the whole of a small result.
    fn end(mut self) -> io::Result<Vec<u8>> {
        let is_long = self.long.is_none();
        self.compressed &= is_long || self.bytes.len() > MIN_COMPRESSED_BYTES;
        let last = self.compress(true)?;
        if is_long {
            self.send(last)?;
            return Ok(Vec::new());
        }
        Ok(last)
    }
}

impl From<FluxError> for ApiError {
    fn from(error: FluxError) -> Self {
        if let FluxError::Query(QueryError::Read(error)) = &error
            && let Some(problem) = Self::unavailable(&**error)
        {
            return problem;
        }
        let status = match &error {
            FluxError::NoBucket(_) => 404,
            FluxError::Query(QueryError::Read(error)) if error.is::<Stopped>() => 408,
            FluxError::Query(QueryError::Read(_)) => 500,
            _ => 400,
        };
        Self::new(status, error.to_string())
    }
}
