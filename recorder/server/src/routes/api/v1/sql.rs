//! `/api/v1/sql`: SQL queries, with results in several formats.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use hyper::header::{ACCEPT, CONTENT_DISPOSITION, HeaderValue};
use hyper::{HeaderMap, Method};
use serde::Deserialize;
use tidewire_query::{Encoder, Encoding};

use crate::auth::{Authorized, Caller, Read};
use crate::request::Parameters;
use crate::response::{self, ApiError, Body, MAX_BUFFERED_BYTES};
use crate::routes::Shared;
use crate::routes::query::content_type;
use crate::running_queries::Rows;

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
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    execute(shared, caller, parameters, request).await
}

/// Runs the SQL query in the body.
#[utoipa::path(
    post, path = "/api/v1/sql", tag = "ask", operation_id = "ask_sql_in_body",
    request_body(content = QueryBody, content_type = "application/json", description = "The query. Plain text or a form with `q` is also accepted."),
    responses((status = 200, description = "The rows.", content_type = "application/json"), ApiError)
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    execute(shared, caller, parameters, request).await
}

async fn execute(
    shared: Arc<Shared>,
    caller: Caller,
    mut parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let accepted = accepted(request.headers());
    if request.method() == Method::POST {
        let kind = content_type(request.headers());
        let body = shared.receive(request).await?.whole()?;
        read(&mut parameters, &kind, &body)?;
    }
    let Some(sql) = parameters.get("q") else {
        let text = "the query is missing: send {\"query\": \"SELECT * FROM cpu LIMIT 10\"}, or the \
                    parameter q";
        return Err(ApiError::new(400, text));
    };
    let encoding = match parameters.get("format") {
        Some(format) => format.parse().map_err(|error: String| ApiError::new(400, error))?,
        None => accepted.unwrap_or(Encoding::Json),
    };
    let scope =
        shared.read_scope(&caller, parameters.get("db"))?.partial(parameters.is_on("partial"));
    let rows = shared.start(sql, &scope).await?;
    let notes = rows.notes().to_vec();
    // What a result lacks is known after its last row, and only the header can name it.
    let buffered =
        if scope.is_partial() { shared.options.max_answer_bytes } else { MAX_BUFFERED_BYTES };
    let columns = rows.schema().fields().iter().enumerate();
    let decimals: Vec<String> = columns
        .filter(|(_, it)| it.data_type().is_decimal())
        .map(|(at, _)| at.to_string())
        .collect();
    let mut reply = write(rows, encoding, buffered, scope.is_partial()).await?;
    if let (false, Ok(value)) = (decimals.is_empty(), HeaderValue::from_str(&decimals.join(","))) {
        reply.headers_mut().insert("tidewire-decimals", value);
    }
    response::add_notes(&mut reply, &notes);
    if encoding == Encoding::Parquet {
        let name = HeaderValue::from_static("attachment; filename=\"answer.parquet\"");
        reply.headers_mut().insert(CONTENT_DISPOSITION, name);
    }
    Ok(reply)
}

fn read(parameters: &mut Parameters, kind: &str, body: &[u8]) -> Result<(), ApiError> {
    match kind {
        _ if body.is_empty() => {}
        "application/json" => {
            let query_body: QueryBody = serde_json::from_slice(body).map_err(|error| {
                let example = r#"{"query": "SELECT * FROM cpu LIMIT 10"}"#;
                ApiError::new(400, format!("{error}; send an object such as {example}"))
            })?;
            parameters.set("q", query_body.query);
            if let Some(format) = query_body.format {
                parameters.set("format", format);
            }
        }
        // The content type that `curl -d` sends for everything.
        "application/x-www-form-urlencoded" if body.starts_with(b"q=") => parameters.add_form(body),
        _ => parameters.set("q", String::from_utf8_lossy(body).into_owned()),
    }
    Ok(())
}

fn accepted(headers: &HeaderMap) -> Option<Encoding> {
    Encoding::accepted(headers.get(ACCEPT)?.to_str().ok()?)
}

/// Sends a result of less than `buffered` bytes at once, and streams a larger one.
async fn write(
    mut rows: Rows,
    encoding: Encoding,
    buffered: usize,
    may_be_partial: bool,
) -> Result<Response, ApiError> {
    let mut encoder = Encoder::new(encoding, rows.schema())?;
    let (mut bytes, first_notes) = (Vec::new(), rows.notes().len());
    while bytes.len() < buffered {
        match rows.next().await? {
            Some(batch) => bytes.extend(encoder.put(&batch)?),
            None => {
                bytes.extend(encoder.end()?);
                let mut reply =
                    response::typed(Body::Whole(Some(bytes.into())), encoding.media_type());
                response::add_notes(&mut reply, &rows.notes()[first_notes..]);
                if let Err(problem) = rows.check() {
                    if !may_be_partial {
                        return Err(problem);
                    }
                    response::add_notes(&mut reply, &[problem.text().to_owned()]);
                }
                return Ok(reply);
            }
        }
    }
    let (chunks, body) = tokio::sync::mpsc::channel(2);
    tokio::spawn(async move {
        let send = async |bytes: Vec<u8>| match bytes.is_empty() {
            true => true,
            false => chunks.send(Ok(Bytes::from(bytes))).await.is_ok(),
        };
        let problem = async {
            if !send(bytes).await {
                return Ok(());
            }
            while let Some(batch) = rows.next().await? {
                if !send(encoder.put(&batch)?).await {
                    return Ok(());
                }
            }
            send(encoder.end()?).await;
            rows.check()
        };
        let ended = tokio::select! {
            ended = problem => ended,
            () = chunks.closed() => Ok(()),
        };
        // Releases the permit before the client has read the rest.
        drop(rows);
        if let Err(problem) = ended {
            // The status is already sent, so only an aborted body can signal the error.
            tracing::warn!(error = problem.text(), "a query result was truncated");
            let _ = chunks.send(Err(std::io::Error::other(problem.text().to_owned()))).await;
        }
    });
    Ok(response::typed(Body::Chunks { chunks: body, _query: None }, encoding.media_type()))
}
