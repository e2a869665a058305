//! `/api/v1/fleet`: the robots of an office, and its requests for their recordings.

use axum::extract::Request;
use axum::response::Response;
use serde_json::json;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, Read, Write};
use crate::fleet::{self, Fetch};
use crate::request::{Parameters, parse_json};
use crate::response;

/// Lists the robots, the requests to them, and the snapshots that they have left out.
#[utoipa::path(
    get, path = "/api/v1/fleet", tag = "ask", operation_id = "fleet",
    responses((status = 200, description = "`robots`, `requests` and `left_out`. They are empty for a token that may not read all tables.", content_type = "application/json"), ApiError)
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let nothing = json!({ "robots": [], "requests": [], "left_out": [] });
    if !caller.reads_all() {
        return Ok(response::json(&nothing));
    }
    let mut body = fleet::call(&context, |fleet| fleet.uploads()).await?.unwrap_or(nothing);
    body["robots"] = json!(fleet::robots(&context).await?);
    Ok(response::json(&body))
}

/// Asks a robot for a range of its recording. The request waits while the robot is away.
#[utoipa::path(
    post, path = "/api/v1/fleet/requests", tag = "write", operation_id = "fetch_from_robot",
    request_body(content = Fetch, content_type = "application/json"),
    responses((status = 200, description = "The request, with its `id`.", content_type = "application/json"), ApiError)
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Write>,
    request: Request,
) -> Result<Response, ApiError> {
    require_all_tables(&caller)?;
    let example = r#"{"robot": "robot1", "from": "2026-11-22T10:00:00Z", "to": "2026-11-22T10:01:00Z", "topics": ["/camera"]}"#;
    let fetch: Fetch = parse_json(&context.read_whole_body(request).await?, example)?;
    let made = fleet::call(&context, move |fleet| fleet.fetch(fetch)).await?;
    Ok(response::json(&made.ok_or_else(no_fleet)?))
}

/// Cancels a request. What has arrived stays.
#[utoipa::path(
    delete, path = "/api/v1/fleet/requests", tag = "write", operation_id = "cancel_fetch",
    params(("id" = String, Query, description = "The request.")),
    responses((status = 200, description = "The id that is `cancelled`.", content_type = "application/json"), ApiError)
)]
pub async fn delete(
    Authorized { context, caller, .. }: Authorized<Write>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    require_all_tables(&caller)?;
    let id =
        parameters.get("id").ok_or_else(|| ApiError::bad_request("name the request: ?id=…"))?;
    let cancelled = id.to_owned();
    fleet::call(&context, move |fleet| fleet.cancel(&cancelled)).await?.ok_or_else(no_fleet)?;
    Ok(response::json(&json!({ "cancelled": id })))
}

/// An answer may add to any topic.
fn require_all_tables(caller: &Caller) -> Result<(), ApiError> {
    if caller.writes_all() {
        return Ok(());
    }
    Err(ApiError::new(
        403,
        "this token may not fetch from robots: that requires one that may write all tables",
    ))
}

fn no_fleet() -> ApiError {
    ApiError::new(404, "this server has no robots")
}
