//! `/api/v1/incidents`: the incidents that detectors have reported, and their review.
//!
//! An *incident* is a stretch of anomalies at one machine. A *review* is an operator's verdict and
//! note on it. This file checks the requests and the caller's access, and [`crate::incidents`] does
//! the rest.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use serde_json::{Value, json};

use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, Read, Write};
use crate::bus::{INCIDENTS, Review};
use crate::context::ServerContext;
use crate::incidents::{self, FoundIncidents, Incident, IncidentFilter, REVIEWS};
use crate::request::{Parameters, parse_json};
use crate::response;

const DEFAULT_INCIDENTS: usize = 200;
const MAX_INCIDENTS: usize = 1000;
const MAX_NOTE_BYTES: usize = 4096;

/// No incident has a longer id.
const MAX_ID_BYTES: usize = 255;

/// Lists the incidents that overlap a time range, the latest start first.
#[utoipa::path(
    get, path = "/api/v1/incidents", tag = "ask", operation_id = "incidents",
    params(
        ("from" = Option<i64>, Query, description = "The first time, in µs since 1970."),
        ("to" = Option<i64>, Query, description = "The last time."),
        ("id" = Option<String>, Query, description = "Only this incident."),
        ("limit" = Option<u32>, Query, description = "From 1 to 1,000; 200 if left out."),
    ),
    responses((status = 200, description = "`incidents`, and whether there are `more`. With `id`, also the incident's `snapshots`.", content_type = "application/json"), ApiError)
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let (from, to) = parameters.time_range()?;
    let id = parameters.get("id");
    let limit = parameters.limit(DEFAULT_INCIDENTS, MAX_INCIDENTS)?;

    let found = if caller.may_read(INCIDENTS) && id.is_none_or(is_valid_id) {
        incidents::find(&context, IncidentFilter { from, to, id, limit }).await?
    } else {
        FoundIncidents::default()
    };
    let mut body = json!({ "incidents": found.incidents, "more": found.has_more });
    if id.is_some()
        && let Some(incident) = found.incidents.first()
    {
        let mut snapshots = incidents::snapshots(&context, incident).await?;
        snapshots.retain_mut(|snapshot| keep_readable_topics(snapshot, &caller));
        body["snapshots"] = snapshots.into();
    }
    Ok(response::json(&body))
}

/// Removes the topics that the caller may not read from a snapshot and its totals. Returns whether
/// any is left.
fn keep_readable_topics(snapshot: &mut Value, caller: &Caller) -> bool {
    let is_readable =
        |item: &Value| item["topic"].as_str().is_none_or(|topic| caller.may_read(topic));
    let listed = snapshot["topics"].as_array().into_iter().flatten();
    let topics: Vec<Value> = listed.filter(|topic| is_readable(topic)).cloned().collect();
    // A snapshot that was left out has no topics to tell who may know of it.
    if topics.is_empty() && !(caller.reads_all() && snapshot["left_out"].is_string()) {
        return false;
    }

    for total in ["samples", "bytes"] {
        snapshot[total] =
            topics.iter().filter_map(|topic| topic[total].as_u64()).sum::<u64>().into();
    }
    if !is_readable(&snapshot["trigger"]) {
        snapshot["trigger"]["topic"] = Value::Null;
    }
    snapshot["topics"] = topics.into();
    true
}

fn is_valid_id(text: &str) -> bool {
    text.len() <= MAX_ID_BYTES && !text.contains(char::is_control)
}

/// Sets the verdict and note of an incident, and tells its detector.
#[utoipa::path(
    post, path = "/api/v1/incidents/review", tag = "write", operation_id = "review_incident",
    request_body(content = Review, content_type = "application/json"),
    responses(
        (status = 200, description = "The `incident`, and whether a detector has `confirmed` the review. It is stored either way.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn review(
    Authorized { context, caller, .. }: Authorized<Write>,
    request: Request,
) -> Result<Response, ApiError> {
    if !caller.may_write(REVIEWS) {
        let text = format!(
            "this token may not review incidents: that requires one with --write {REVIEWS}"
        );
        return Err(ApiError::new(403, text));
    }
    let review = parse_review(&context.read_whole_body(request).await?)?;
    let mut incident = find_incident(&context, &review.id).await?;

    let permit = context.write_limiter.acquire().await?;
    let job = move || {
        incident.review(&review, &context.store)?;
        let with_current_note = Review { note: incident.note.clone(), ..review.clone() };
        let bus = context.embedding.bus.as_ref();
        let confirmed = bus.is_some_and(|bus| bus.review(&incident.point, &with_current_note));

        // A caller that may only write gets back no more than it has sent.
        let incident = if caller.may_read(INCIDENTS) {
            json!(incident)
        } else {
            json!({ "id": review.id, "verdict": incident.verdict, "note": review.note })
        };
        Ok(response::json(&json!({ "incident": incident, "confirmed": confirmed })))
    };
    permit.run_blocking(job).await?
}

fn parse_review(body: &[u8]) -> Result<Review, ApiError> {
    let example = r#"{"id": "3f09a1c27b", "verdict": "acknowledged", "note": "seen"}"#;
    let review: Review = parse_json(body, example)?;
    if review.note.len() > MAX_NOTE_BYTES || review.note.contains('\0') {
        let text = format!("a note has at most {MAX_NOTE_BYTES} bytes, and no NUL: shorten it");
        return Err(ApiError::new(400, text));
    }
    Ok(review)
}

async fn find_incident(context: &Arc<ServerContext>, id: &str) -> Result<Incident, ApiError> {
    if is_valid_id(id) {
        let filter = IncidentFilter { id: Some(id), limit: 1, ..IncidentFilter::default() };
        if let Some(incident) = incidents::find(context, filter).await?.incidents.pop() {
            return Ok(incident);
        }
    }
    Err(ApiError::new(404, "there is no incident with this id: GET /api/v1/incidents lists them"))
}
