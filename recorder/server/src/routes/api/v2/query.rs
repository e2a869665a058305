//! `/api/v2/query`: Flux, compatible with InfluxDB 2.
//!
//! Flux reads its data through InfluxQL statements, on a blocking thread. The response begins when
//! that job ends, or earlier if its result grows large enough to be streamed.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use parking_lot::Mutex;
use tidewire_flux::{FluxError, Options, Request as FluxRequest};
use tidewire_influxql::QueryError;
use tidewire_influxql::statement::Statement;
use tidewire_query::ReadScope;
use tidewire_query::influxql::{PartialResult, Stopped};
use tokio::sync::{mpsc, oneshot};

use super::result_writer::ResultWriter;
use crate::api_error::ApiError;
use crate::auth::{Authorized, Read};
use crate::context::ServerContext;
use crate::query_registry::Cancellation;
use crate::request::{Parameters, accepts_gzip, content_type};
use crate::response::{self, ResponseBody};

/// Maximum number of distinct notes in the response header.
const MAX_NOTES: usize = 16;

const CSV: &str = "text/csv; charset=utf-8";

const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];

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
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let scope = caller.read_scope().partial(parameters.is_on("partial"));
    execute(context, scope, request).await.map_err(ApiError::for_influxdb_2)
}

async fn execute(
    context: Arc<ServerContext>,
    scope: ReadScope,
    request: Request,
) -> Result<Response, ApiError> {
    let accepts_gzip = accepts_gzip(request.headers());
    let media_type = content_type(request.headers());
    let body = context.read_whole_body(request).await?;
    let request = match media_type.as_str() {
        "application/vnd.flux" => FluxRequest::new(String::from_utf8_lossy(&body)),
        _ => FluxRequest::read(&body)?,
    };

    let permit = context.admit_query().await?;
    let query = context.register_query("flux", &String::from_utf8_lossy(&body));
    let notes = Arc::new(Mutex::new(HeaderNotes::default()));
    let job = FluxJob {
        context,
        request,
        scope,
        cancellation: query.cancellation(),
        notes: notes.clone(),
    };
    let (chunk_sender, chunks) = mpsc::channel(4);
    let (streaming_signal, streaming_begun) = oneshot::channel();
    let writer = ResultWriter::new(streaming_signal, chunk_sender, accepts_gzip);
    let finished = permit.run_blocking(move || job.run(writer));

    // Only the signal tells where the result is, since a job that streams may have ended too. A job
    // that ends without streaming drops the signal.
    let is_streamed = streaming_begun.await.is_ok();
    let mut response = if is_streamed {
        tokio::spawn(async move {
            if let Ok(Err(error)) = finished.await {
                tracing::info!(%error, "a Flux result was truncated");
            }
        });
        csv_response(ResponseBody::Chunks { chunks, _query: Some(query) }, accepts_gzip)
    } else {
        let bytes = finished.await??;
        // The writer leaves a short result uncompressed.
        let is_gzip = bytes.starts_with(&GZIP_MAGIC);
        csv_response(ResponseBody::whole(bytes), is_gzip)
    };

    let mut notes = notes.lock();
    notes.are_sent = true;
    response::add_notes(&mut response, &notes.warnings);
    Ok(response)
}

/// The blocking part of a request.
struct FluxJob {
    context: Arc<ServerContext>,
    request: FluxRequest,
    scope: ReadScope,
    cancellation: Cancellation,
    notes: Arc<Mutex<HeaderNotes>>,
}

impl FluxJob {
    /// Returns the result, unless the writer has streamed it.
    fn run(self, mut writer: ResultWriter) -> Result<Vec<u8>, FluxError> {
        let Self { context, request, scope, cancellation, notes } = self;
        let options = Options {
            most_rows: context.options.max_answer_rows,
            most_bytes: context.options.max_answer_bytes,
            computes: true,
            ..Options::default()
        };
        let is_cancelled = || cancellation.is_cancelled();
        let mut allowance = context.answer_memory.allowance();
        let mut run_statement = |statement: &Statement, database: &str| {
            let database = (!database.is_empty()).then_some(database);
            let run = |options: &Options| {
                context.influx.run_past_damage(statement, database, options, &scope, &is_cancelled)
            };
            let PartialResult { result, damage_warnings, .. } =
                allowance.run(&options, &is_cancelled, run)?;
            let mut notes = notes.lock();
            for warning in &damage_warnings {
                notes.add_damage(warning, scope.is_partial())?;
            }
            for warning in &result.warnings {
                notes.add(warning);
            }
            Ok(result)
        };

        tidewire_flux::execute(&request, &options, &mut run_statement, &mut writer)?;
        Ok(writer.end()?)
    }
}

/// The warnings for the response header.
#[derive(Default)]
struct HeaderNotes {
    warnings: Vec<String>,
    are_sent: bool,
}

impl HeaderNotes {
    fn has_room(&self) -> bool {
        self.warnings.len() < MAX_NOTES
    }

    fn add(&mut self, warning: &String) {
        if self.has_room() && !self.warnings.contains(warning) {
            self.warnings.push(warning.clone());
        }
    }

    /// Missing data is an error, unless the client allows a partial result and the header names it.
    fn add_damage(&mut self, warning: &String, is_partial: bool) -> Result<(), QueryError> {
        let may_lack_data = is_partial && self.has_room() && !self.are_sent;
        if !may_lack_data && !self.warnings.contains(warning) {
            return Err(QueryError::Read(warning.as_str().into()));
        }
        self.add(warning);
        Ok(())
    }
}

fn csv_response(body: ResponseBody, is_gzip: bool) -> Response {
    let mut response = response::with_content_type(body, CSV);
    if is_gzip {
        response::set_content_encoding(&mut response, "gzip");
    }
    response
}

impl From<FluxError> for ApiError {
    fn from(error: FluxError) -> Self {
        if let FluxError::Query(QueryError::Read(error)) = &error
            && let Some(unavailable) = Self::unavailable(&**error)
        {
            return unavailable;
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

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tidewire_store::{Store, TableName, Value};
    use tokio::task::spawn_blocking;

    use super::*;
    use crate::response::MAX_BUFFERED_BYTES;
    use crate::shutdown::ShutdownTrigger;

    /// A store whose values fill the response's buffer, so that their CSV is just over it.
    fn store_with_large_result(dir: &std::path::Path) -> Arc<Store> {
        const ROWS: usize = 1024;
        let store = Store::open(dir, Default::default()).unwrap();
        let text = "x".repeat(MAX_BUFFERED_BYTES / ROWS);
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new("log"));
        let series = rows.series([("host", "a")]);
        let column = rows.column("text", Value::Text(&text).kind());
        for time in 1..=ROWS {
            rows.set(column, Value::Text(&text));
            rows.end(series, time as i64);
        }
        store.write(batch).unwrap();
        Arc::new(store)
    }

    #[test]
    fn a_streamed_result_arrives_if_its_job_ends_before_the_handler_wakes() {
        let dir = tempfile::tempdir().unwrap();
        let store = store_with_large_result(dir.path());
        // With one blocking thread, jobs run in the order in which they were spawned.
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let runtime = builder.enable_all().max_blocking_threads(1).build().unwrap();
        let (_trigger, shutdown) = ShutdownTrigger::new();
        let context = ServerContext::new(store, Default::default(), Default::default(), shutdown);
        let context = Arc::new(context.unwrap());
        let flux = r#"from(bucket: "tidewire") |> range(start: 0) |> keep(columns: ["_value"])"#;
        let request = Request::new(serde_json::json!({"query": flux}).to_string().into());

        let body = runtime.block_on(async {
            let (gate, gate_opened) = oneshot::channel::<()>();
            spawn_blocking(move || gate_opened.blocking_recv());
            let mut handler = Box::pin(execute(context.clone(), ReadScope::all(), request));
            assert!(handler.as_mut().now_or_never().is_none());

            // The handler is not polled again until its job has ended.
            drop(gate);
            spawn_blocking(|| ()).await.unwrap();
            let response = handler.await.unwrap();
            axum::body::to_bytes(response.into_body(), usize::MAX).await.unwrap()
        });
        assert_eq!(body.iter().filter(|byte| **byte == b'x').count(), MAX_BUFFERED_BYTES);
    }
}
