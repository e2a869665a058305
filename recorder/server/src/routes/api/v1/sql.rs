//! `/api/v1/sql`: SQL queries, with results in several formats.
//!
//! A small result is buffered, so that an error during the query gets its own status. A larger one
//! is streamed. Warnings, called *notes*, go into a response header.

use std::io;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use hyper::header::{ACCEPT, CONTENT_DISPOSITION, HeaderValue};
use hyper::{HeaderMap, Method};
use serde::Deserialize;
use tidewire_query::arrow::datatypes::Schema;
use tidewire_query::{Encoder, Encoding};
use tokio::sync::mpsc::{Sender, channel};

use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, Read};
use crate::context::ServerContext;
use crate::query_execution::SqlRows;
use crate::request::{Parameters, content_type, parse_json};
use crate::response::{self, MAX_BUFFERED_BYTES, ResponseBody};

/// The query as a JSON object.
#[derive(Deserialize, utoipa::ToSchema)]
#[schema(as = QuestionInSql)]
#[serde(deny_unknown_fields)]
pub struct QueryBody {
    /// One statement, such as `SELECT * FROM cpu LIMIT 10`.
    query: String,
    /// json, jsonl, csv, arrow or parquet.
    format: Option<String>,
}

/// Runs a SQL query.
#[utoipa::path(
    get, path = "/api/v1/sql", tag = "ask", operation_id = "ask_sql",
    params(
        ("q" = String, Query, description = "One statement, such as `SELECT * FROM cpu LIMIT 10`."),
        ("db" = Option<String>, Query, description = "A database whose tables go by their short names."),
        ("partial" = Option<bool>, Query, description = "Leave out damaged data and unavailable groups of the cluster, and name them in `Tidewire-Notes`."),
        ("format" = Option<String>, Query, description = "json, jsonl, csv, arrow or parquet. Defaults to `Accept`, then to json."),
    ),
    responses(
        (status = 200, description = "The rows.", content(
            (serde_json::Value = "application/json"),
            (String = "application/x-ndjson"),
            (String = "text/csv"),
            (String = "application/vnd.apache.arrow.stream"),
            (String = "application/vnd.apache.parquet"),
        )),
        ApiError,
    )
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    execute(context, caller, parameters, request).await
}

/// Runs the SQL query in the body.
#[utoipa::path(
    post, path = "/api/v1/sql", tag = "ask", operation_id = "ask_sql_in_body",
    request_body(content = QueryBody, content_type = "application/json", description = "The query. Plain text or a form with `q` is also accepted."),
    responses((status = 200, description = "The rows.", content_type = "application/json"), ApiError)
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    execute(context, caller, parameters, request).await
}

async fn execute(
    context: Arc<ServerContext>,
    caller: Caller,
    mut parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let accepted_encoding = accepted_encoding(request.headers());
    if request.method() == Method::POST {
        let media_type = content_type(request.headers());
        let body = context.read_whole_body(request).await?;
        add_body_parameters(&mut parameters, &media_type, &body)?;
    }

    let Some(sql) = parameters.get("q") else {
        let text = "the query is missing: send {\"query\": \"SELECT * FROM cpu LIMIT 10\"}, or the \
                    parameter q";
        return Err(ApiError::new(400, text));
    };
    let encoding = match parameters.get("format") {
        Some(format) => format.parse().map_err(|error: String| ApiError::new(400, error))?,
        None => accepted_encoding.unwrap_or(Encoding::Json),
    };
    let scope =
        context.read_scope(&caller, parameters.get("db"))?.partial(parameters.is_on("partial"));

    let rows = context.start_sql(sql, &scope).await?;
    let notes = rows.notes().to_vec();
    let decimals = decimal_columns(rows.schema());
    // What a partial result lacks is known only after its last row, and only a header can name it.
    // So as much of it as possible is buffered.
    let max_buffered =
        if scope.is_partial() { context.options.max_answer_bytes } else { MAX_BUFFERED_BYTES };
    let mut response = respond(rows, encoding, max_buffered, scope.is_partial()).await?;

    if let Some(decimals) = decimals {
        response.headers_mut().insert("tidewire-decimals", decimals);
    }
    response::add_notes(&mut response, &notes);
    if encoding == Encoding::Parquet {
        let name = HeaderValue::from_static("attachment; filename=\"answer.parquet\"");
        response.headers_mut().insert(CONTENT_DISPOSITION, name);
    }
    Ok(response)
}

/// Turns the body of a `POST` into parameters, which override those of the URL.
fn add_body_parameters(
    parameters: &mut Parameters,
    media_type: &str,
    body: &[u8],
) -> Result<(), ApiError> {
    if body.is_empty() {
        return Ok(());
    }
    match media_type {
        "application/json" => {
            let example = r#"{"query": "SELECT * FROM cpu LIMIT 10"}"#;
            let query_body: QueryBody = parse_json(body, example)?;
            parameters.set("q", query_body.query);
            if let Some(format) = query_body.format {
                parameters.set("format", format);
            }
        }
        // `curl -d` sends this content type for everything, also for plain SQL.
        "application/x-www-form-urlencoded" if body.starts_with(b"q=") => parameters.add_form(body),
        _ => parameters.set("q", String::from_utf8_lossy(body).into_owned()),
    }
    Ok(())
}

fn accepted_encoding(headers: &HeaderMap) -> Option<Encoding> {
    Encoding::accepted(headers.get(ACCEPT)?.to_str().ok()?)
}

/// The indices of the decimal columns, if there are any. In JSON they look like strings.
fn decimal_columns(schema: &Schema) -> Option<HeaderValue> {
    let indices: Vec<String> = schema
        .fields()
        .iter()
        .enumerate()
        .filter(|(_, field)| field.data_type().is_decimal())
        .map(|(index, _)| index.to_string())
        .collect();
    if indices.is_empty() {
        return None;
    }
    HeaderValue::from_str(&indices.join(",")).ok()
}

/// Sends a result of less than `max_buffered` bytes at once, and streams a larger one.
async fn respond(
    mut rows: SqlRows,
    encoding: Encoding,
    max_buffered: usize,
    may_be_partial: bool,
) -> Result<Response, ApiError> {
    let mut encoder = Encoder::new(encoding, rows.schema())?;
    // The caller adds the notes that are known at the start.
    let initial_notes = rows.notes().len();
    let mut buffered = Vec::new();
    loop {
        if buffered.len() >= max_buffered {
            let (sender, chunks) = channel(2);
            tokio::spawn(stream_result(buffered, rows, encoder, sender));
            let body = ResponseBody::Chunks { chunks, _query: None };
            return Ok(response::with_content_type(body, encoding.media_type()));
        }
        let Some(batch) = rows.next().await? else { break };
        buffered.extend(encoder.put(&batch)?);
    }
    buffered.extend(encoder.end()?);

    let mut response =
        response::with_content_type(ResponseBody::whole(buffered), encoding.media_type());
    response::add_notes(&mut response, &rows.notes()[initial_notes..]);
    if let Err(damage) = rows.check_complete() {
        if !may_be_partial {
            return Err(damage);
        }
        response::add_notes(&mut response, &[damage.text().to_owned()]);
    }
    Ok(response)
}

type ChunkSender = Sender<io::Result<Bytes>>;

/// Sends what is buffered and then the remaining rows, unless the client disconnects.
async fn stream_result(
    buffered: Vec<u8>,
    mut rows: SqlRows,
    encoder: Encoder,
    sender: ChunkSender,
) {
    let result = tokio::select! {
        result = send_chunks(buffered, &mut rows, encoder, &sender) => result,
        () = sender.closed() => Ok(()),
    };
    // This releases the query's permit before the client has read the rest.
    drop(rows);

    if let Err(error) = result {
        // The status is already sent, so only an aborted body can signal the error.
        tracing::warn!(error = error.text(), "a query result was truncated");
        let _ = sender.send(Err(io::Error::other(error.text().to_owned()))).await;
    }
}

async fn send_chunks(
    buffered: Vec<u8>,
    rows: &mut SqlRows,
    mut encoder: Encoder,
    sender: &ChunkSender,
) -> Result<(), ApiError> {
    if !send_chunk(sender, buffered).await {
        return Ok(());
    }
    while let Some(batch) = rows.next().await? {
        if !send_chunk(sender, encoder.put(&batch)?).await {
            return Ok(());
        }
    }
    send_chunk(sender, encoder.end()?).await;
    rows.check_complete()
}

/// Returns `false` if the client has disconnected.
async fn send_chunk(sender: &ChunkSender, bytes: Vec<u8>) -> bool {
    bytes.is_empty() || sender.send(Ok(bytes.into())).await.is_ok()
}
