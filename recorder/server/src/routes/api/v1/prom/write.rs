//! `/api/v1/prom/write`: Prometheus remote write.
//!
//! The write path parses version 1.0. A request of version 2.0, whose labels refer to a table of
//! strings, is first expanded into that form.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use tidewire_points::Format;
use tidewire_points::prometheus::{V2Error, v2_to_v1};

use super::assume_snappy;
use crate::api_error::ApiError;
use crate::auth::{Authorized, Write};
use crate::request::{Parameters, RequestBody};
use crate::write_path::{DestinationName, NANOSECOND, PointWriter};

/// With its labels expanded, a version 2.0 request may exceed the request size limit by this
/// factor.
const MAX_EXPANSION: usize = 2;

/// Version 2.0 requires these counts in the response. Only the samples are ever above 0.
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
    Authorized { context, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let destination = DestinationName::bucket(parameters.get("db"));
    let writer = PointWriter::new(caller, destination, &parameters, &request)?;
    let request = assume_snappy(request);
    if !is_version_2(request.headers())? {
        let summary =
            writer.write_request(&context, request, Format::Prometheus, NANOSECOND).await?;
        return summary.respond();
    }

    let body = context.read_body(request).await?;
    let max_bytes = MAX_EXPANSION * context.options.max_request_bytes;
    let expanded = context.write_limiter.run_blocking(move || expand(body, max_bytes)).await??;
    let summary = writer.write_bytes(&context, expanded.into(), Format::Prometheus).await?;

    let mut response = summary.respond().into_response();
    for (name, count) in WRITTEN_HEADERS.into_iter().zip([summary.stored(), 0, 0]) {
        response.headers_mut().insert(name, count.into());
    }
    Ok(response)
}

fn expand(body: RequestBody, max_bytes: usize) -> Result<Vec<u8>, ApiError> {
    v2_to_v1(&body.whole()?, max_bytes).map_err(|error| {
        let status = if matches!(error, V2Error::TooLarge(_)) { 413 } else { 400 };
        ApiError::new(status, error.to_string())
    })
}

/// Reads the version from the parameter `proto` of the content type.
fn is_version_2(headers: &HeaderMap) -> Result<bool, ApiError> {
    let media_type = headers
        .get(CONTENT_TYPE)
        .and_then(|media_type| media_type.to_str().ok())
        .unwrap_or_default();
    let proto = media_type.split(';').find_map(|part| part.trim().strip_prefix("proto="));
    match proto.map(|name| name.trim_matches('"')) {
        None | Some("prometheus.WriteRequest") => Ok(false),
        Some("io.prometheus.write.v2.Request") => Ok(true),
        Some(other) => Err(ApiError::new(
            415,
            format!(
                "{other:?} is not known: send prometheus.WriteRequest or \
                 io.prometheus.write.v2.Request"
            ),
        )),
    }
}
