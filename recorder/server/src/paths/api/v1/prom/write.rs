//! What Prometheus sends to keep.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use tidewire_points::Format;
use tidewire_points::prometheus::{V2Error, v2_to_v1};
use tidewire_store::Store;

use super::packed;
use crate::paths::intake::Intake;
use crate::paths::target::Place;
use crate::reply::Problem;
use crate::request::Parameters;
use crate::who::{Authorized, Caller, Write};

/// With its labels written out, a request of version 2.0 may be so many times as large as other requests.
const EXPANSION: usize = 2;

/// What a sender of version 2.0 must be told.
const WRITTEN: [&str; 3] = [
    "x-prometheus-remote-write-samples-written",
    "x-prometheus-remote-write-histograms-written",
    "x-prometheus-remote-write-exemplars-written",
];

/// Takes samples from Prometheus (remote write 1.0 and 2.0). Each metric is a table with a field `value`.
#[utoipa::path(
    post, path = "/api/v1/prom/write", tag = "write", operation_id = "prometheus_write",
    params(("db" = Option<String>, Query, description = "Database; without it `tidewire`. It is made if it is not there.")),
    request_body(content = String, content_type = "application/x-protobuf", description = "A `WriteRequest`, packed with snappy."),
    responses(
        (status = 204, description = "All samples are on disk."),
        (status = "4XX", description = "`error` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Send it again later.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, Problem> {
    let intake = Intake::new(caller, &parameters, &request)?;
    let place =
        move |store: &Store, caller: &Caller| Place::bucket(store, caller, parameters.get("db"));
    if !is_version_2(request.headers())? {
        return intake.take(&shared, packed(request), place, Format::Prometheus, 1).await?.reply();
    }
    let (body, max_bytes) =
        (shared.receive(packed(request)).await?, EXPANSION * shared.options.max_request_bytes);
    let expand = move || {
        v2_to_v1(&body.whole()?, max_bytes).map_err(|error| {
            Problem::new(
                if matches!(error, V2Error::TooLarge(_)) { 413 } else { 400 },
                error.to_string(),
            )
        })
    };
    let body = shared.writes.turn().await?.work(expand).await??;
    let outcome = intake.take_batch(&shared, body.into(), place, Format::Prometheus).await?;
    let (stored, _) = outcome.counts();
    let mut reply = outcome.reply().into_response();
    for (name, count) in WRITTEN.into_iter().zip([stored, 0, 0]) {
        reply.headers_mut().insert(name, count.into());
    }
    Ok(reply)
}

/// By the parameter `proto` of the content type.
fn is_version_2(headers: &HeaderMap) -> Result<bool, Problem> {
    let kind = headers.get(CONTENT_TYPE).and_then(|kind| kind.to_str().ok()).unwrap_or_default();
    let proto = kind.split(';').find_map(|part| part.trim().strip_prefix("proto="));
    match proto.map(|name| name.trim_matches('"')) {
        None | Some("prometheus.WriteRequest") => Ok(false),
        Some("io.prometheus.write.v2.Request") => Ok(true),
        Some(other) => Err(Problem::new(
            415,
            format!(
                "{other:?} is not known: send prometheus.WriteRequest or io.prometheus.write.v2.Request"
            ),
        )),
    }
}
