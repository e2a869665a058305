//! `/api/v1/incidents`: the incidents that detectors have reported, and their review.

use axum::extract::Request;
use axum::response::Response;
use serde_json::{Value, json};

use crate::auth::{Authorized, Caller, Read, Write};
use crate::bus::{INCIDENTS, Review};
use crate::incidents::{self, Filter, REVIEWS};
use crate::request::Parameters;
use crate::response::{self, ApiError};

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
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let (from, to) = parameters.time_range()?;
    let id = parameters.get("id");
    let limit = parameters.limit(DEFAULT_INCIDENTS, MAX_INCIDENTS)?;
    let (all, more) = match caller.may_read(INCIDENTS) && id.is_none_or(is_id) {
        true => incidents::find(&shared, Filter { from, to, id, limit }).await?,
        false => (Vec::new(), false),
    };
    let mut body = json!({ "incidents": all, "more": more });
    if id.is_some()
        && let Some(incident) = all.first()
    {
        let mut snapshots = incidents::snapshots(&shared, incident).await?;
        snapshots.retain_mut(|snapshot| keep_readable_topics(snapshot, &caller));
        body["snapshots"] = snapshots.into();
    }
    Ok(response::value(&body))
}

/// Removes the topics that the caller may not read from a snapshot and its totals. Returns whether any is left.
fn keep_readable_topics(snapshot: &mut Value, caller: &Caller) -> bool {
    let is_readable = |of: &Value| of["topic"].as_str().is_none_or(|topic| caller.may_read(topic));
    let listed = snapshot["topics"].as_array().into_iter().flatten();
    let topics: Vec<Value> = listed.filter(|topic| is_readable(topic)).cloned().collect();
    if topics.is_empty() {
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

fn is_id(text: &str) -> bool {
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
    Authorized { shared, caller, .. }: Authorized<Write>,
    request: Request,
) -> Result<Response, ApiError> {
    if !caller.may_write(REVIEWS) {
        let text = format!(
            "this token may not review incidents: that requires one with --write {REVIEWS}"
        );
        return Err(ApiError::new(403, text));
    }
    let body = shared.receive(request).await?.whole()?;
    let review: Review = serde_json::from_slice(&body).map_err(|error| {
        let example = r#"{"id": "3f09a1c27b", "verdict": "acknowledged", "note": "seen"}"#;
        ApiError::new(400, format!("{error}; send an object such as {example}"))
    })?;
    if review.note.len() > MAX_NOTE_BYTES || review.note.contains('\0') {
        let text = format!("a note has at most {MAX_NOTE_BYTES} bytes, and no NUL: shorten it");
        return Err(ApiError::new(400, text));
    }
    let filter = Filter { id: Some(&review.id), limit: 1, ..Filter::default() };
    let found =
        if is_id(&review.id) { incidents::find(&shared, filter).await?.0.pop() } else { None };
    let mut incident = found.ok_or_else(|| {
        ApiError::new(404, "there is no incident with this id: GET /api/v1/incidents lists them")
    })?;
    let permit = shared.writes.acquire().await?;
    let job = move || {
        incident.review(&review, &shared.store)?;
        let whole = Review { note: incident.note.clone(), ..review.clone() };
        let bus = shared.embedding.bus.as_ref();
        let confirmed = bus.is_some_and(|bus| bus.review(&incident.point, &whole));
        let incident = match caller.may_read(INCIDENTS) {
            true => json!(incident),
            false => json!({ "id": review.id, "verdict": incident.verdict, "note": review.note }),
        };
        Ok(response::value(&json!({ "incident": incident, "confirmed": confirmed })))
    };
    permit.work(job).await?
}
