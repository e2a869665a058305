//! Prometheus remote write.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use tidewire_points::Format;
use tidewire_points::prometheus::{V2Error, v2_to_v1};
use tidewire_store::Store;

use super::compressed;
use crate::auth::{Authorized, Caller, Write};
use crate::request::Parameters;
use crate::response::ApiError;
use crate::routes::destination::Destination;
use crate::routes::write_path::WriteContext;

/// With its labels expanded, a version 2.0 request may exceed the request size limit by this factor.
const MAX_EXPANSION: usize = 2;

/// Response headers that version 2.0 requires.
const WRITTEN_HEADERS: [&str; 3] = [
    "x-prometheus-remote-write-samples-written",
    "x-prometheus-remote-write-histograms-written",
    "x-prometheus-remote-write-exemplars-written",
];

/// Writes samples from Prometheus (remote write 1.0 and 2.0). Each metric is a table with a field `value`.
#[utoipa::path(
    post, path = "/api/v1/prom/write", tag = "write", operation_id = "prometheus_write",
    params(("db" = Option<String>, Query, description = "Database; defaults to `tidewire`. It is created if it does not exist.")),
    request_body(content = String, content_type = "application/x-protobuf", description = "A `WriteRequest`, compressed with snappy."),
    responses((status = 204, description = "All samples are on disk."), ApiError)
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let intake = WriteContext::new(caller, &parameters, &request)?;
    let dest = move |store: &Store, caller: &Caller| {
        Destination::bucket(store, caller, parameters.get("db"))
    };
    if !is_version_2(request.headers())? {
        return intake
            .take(&shared, compressed(request), dest, Format::Prometheus, 1)
            .await?
            .reply();
    }
    let (body, max_bytes) = (
        shared.receive(compressed(request)).await?,
        MAX_EXPANSION * shared.options.max_request_bytes,
    );
    let expand = move || {
        v2_to_v1(&body.whole()?, max_bytes).map_err(|error| {
            ApiError::new(
                if matches!(error, V2Error::TooLarge(_)) { 413 } else { 400 },
                error.to_string(),
            )
        })
    };
    let body = shared.writes.acquire().await?.work(expand).await??;
    let outcome = intake.write_batch(&shared, body.into(), dest, Format::Prometheus).await?;
    let (stored, _) = outcome.counts();
    let mut reply = outcome.reply().into_response();
    for (name, count) in WRITTEN_HEADERS.into_iter().zip([stored, 0, 0]) {
        reply.headers_mut().insert(name, count.into());
    }
    Ok(reply)
}

/// By the parameter `proto` of the content type.
fn is_version_2(headers: &HeaderMap) -> Result<bool, ApiError> {
    let kind = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let proto = kind.split(';').find_map(|part| part.trim().strip_prefix("proto="));
    match proto.map(|name| name.trim_matches('"')) {
        None | Some("prometheus.WriteRequest") => Ok(false),
        Some("io.prometheus.write.v2.Request") => Ok(true),
        Some(other) => Err(ApiError::new(
            415,
            format!(
                "{other:?} is not known: send prometheus.WriteRequest or io.prometheus.write.v2.Request"
            ),
        )),
    }
}
