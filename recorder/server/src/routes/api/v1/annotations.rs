//! `/api/v1/annotations`: notes on a time or a range, which charts show.
//!
//! Each is saved as JSON among the recording's documents. A caller has the same access to an
//! annotation as to its table.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use axum::extract::Request;
use axum::response::Response;
use serde::{Deserialize, Serialize};
use serde_json::json;
use tidewire_text::hex;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, Read, Write};
use crate::request::{Parameters, parse_json};
use crate::response;
use tidewire_store::documents::{Collection, Documents};

const MAX_BODY_BYTES: usize = 8 << 10;

/// Rows have times in 64-bit nanoseconds, so no chart reaches further than so many microseconds.
const MAX_TIME: i64 = i64::MAX / 1000;

/// A note on a time or a range.
#[derive(Serialize, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Annotation {
    text: String,
    /// The time in µs since 1970. The default is now.
    #[serde(default = "now_micros")]
    from: i64,
    /// The end, if the note is about a range.
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<i64>,
    /// Only charts of this topic or table show the note.
    #[serde(skip_serializing_if = "Option::is_none")]
    table: Option<String>,
    /// Charts that are narrowed to other values of these tags do not show the note.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    tags: BTreeMap<String, String>,
}

#[derive(Serialize)]
struct StoredAnnotation {
    id: String,
    #[serde(flatten)]
    annotation: Annotation,
}

fn now_micros() -> i64 {
    jiff::Timestamp::now().as_microsecond()
}

impl Annotation {
    fn parse(body: &[u8]) -> Result<Self, ApiError> {
        if body.len() > MAX_BODY_BYTES {
            let text = format!("an annotation has at most {MAX_BODY_BYTES} bytes: shorten it");
            return Err(ApiError::new(413, text));
        }
        let example = r#"{"text": "New bearing", "from": 1777636800000000, "table": "pump"}"#;
        let annotation: Self = parse_json(body, example)?;
        match annotation.problem() {
            Some(problem) => Err(ApiError::new(400, problem)),
            None => Ok(annotation),
        }
    }

    fn problem(&self) -> Option<&'static str> {
        if self.text.trim().is_empty() {
            Some("`text` is empty: write what happened")
        } else if self.end() < self.from {
            Some("`to` comes before `from`")
        } else if self.from < -MAX_TIME || self.end() > MAX_TIME {
            Some("the time is out of range: `from` and `to` are microseconds since 1970")
        } else if self.table.as_deref() == Some("") {
            Some("`table` is empty: leave it out to annotate all charts")
        } else {
            None
        }
    }

    fn end(&self) -> i64 {
        self.to.unwrap_or(self.from)
    }

    /// A note without a table may speak of any table, so a limited token does not see it.
    fn is_visible_to(&self, caller: &Caller) -> bool {
        self.table.as_ref().map_or(caller.reads_all(), |table| caller.may_read(table))
    }

    fn is_writable_by(&self, caller: &Caller) -> bool {
        self.table.as_ref().map_or(caller.writes_all(), |table| caller.may_write(table))
    }

    fn authorize_change(&self, caller: &Caller) -> Result<(), ApiError> {
        if self.is_writable_by(caller) {
            return Ok(());
        }
        let table = self.table.as_deref().unwrap_or("*");
        let text = format!(
            "this token may not write this annotation: that requires one with --write '{table}'"
        );
        Err(ApiError::new(403, text))
    }
}

/// Lists the annotations that overlap a time range, the latest first.
#[utoipa::path(
    get, path = "/api/v1/annotations", tag = "ask", operation_id = "annotations",
    params(
        ("from" = Option<i64>, Query, description = "The first time, in µs since 1970."),
        ("to" = Option<i64>, Query, description = "The last time."),
    ),
    responses((status = 200, description = "An object with `annotations`.", content_type = "application/json"), ApiError)
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let (from, to) = parameters.time_range()?;
    let documents = context.documents();
    let list = move || {
        let mut found = Vec::new();
        for (id, text) in documents.all(Collection::Annotations)? {
            // A recorder of a later release may have shared one that this release cannot read.
            let Ok(annotation) = serde_json::from_str::<Annotation>(&text) else { continue };
            let overlaps = from.is_none_or(|from| from <= annotation.end())
                && to.is_none_or(|to| annotation.from <= to);
            if overlaps && annotation.is_visible_to(&caller) {
                found.push(StoredAnnotation { id, annotation });
            }
        }
        found.sort_by_key(|stored| Reverse(stored.annotation.from));
        Ok(response::json(&json!({ "annotations": found })))
    };
    context.query_limiter.run_blocking(list).await?
}

/// Adds an annotation.
#[utoipa::path(
    post, path = "/api/v1/annotations", tag = "write", operation_id = "add_annotation",
    request_body(content = Annotation, content_type = "application/json"),
    responses((status = 200, description = "The annotation with its `id`.", content_type = "application/json"), ApiError)
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Write>,
    request: Request,
) -> Result<Response, ApiError> {
    let annotation = Annotation::parse(&context.read_whole_body(request).await?)?;
    annotation.authorize_change(&caller)?;
    let documents = context.documents();
    let id = hex(&rand::random::<[u8; 8]>());
    context.write_limiter.run_blocking(move || save(&documents, id, annotation)).await?
}

/// Replaces an annotation.
#[utoipa::path(
    put, path = "/api/v1/annotations", tag = "write", operation_id = "replace_annotation",
    params(("id" = String, Query, description = "The annotation's id.")),
    request_body(content = Annotation, content_type = "application/json"),
    responses((status = 200, description = "The annotation with its `id`.", content_type = "application/json"), ApiError)
)]
pub async fn put(
    Authorized { context, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let annotation = Annotation::parse(&context.read_whole_body(request).await?)?;
    annotation.authorize_change(&caller)?;
    let documents = context.documents();
    let replace = move || {
        let id = changeable_id(&documents, &parameters, &caller)?;
        save(&documents, id, annotation)
    };
    context.write_limiter.run_blocking(replace).await?
}

/// Deletes an annotation.
#[utoipa::path(
    delete, path = "/api/v1/annotations", tag = "write", operation_id = "delete_annotation",
    params(("id" = String, Query, description = "The annotation's id.")),
    responses((status = 204, description = "It is deleted."), ApiError)
)]
pub async fn delete(
    Authorized { context, caller, .. }: Authorized<Write>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let documents = context.documents();
    let delete = move || {
        let id = changeable_id(&documents, &parameters, &caller)?;
        documents.delete(Collection::Annotations, &id)?;
        Ok(response::no_content())
    };
    context.write_limiter.run_blocking(delete).await?
}

fn save(documents: &Documents, id: String, annotation: Annotation) -> Result<Response, ApiError> {
    documents.save(Collection::Annotations, &id, &json!(annotation).to_string())?;
    Ok(response::json(&StoredAnnotation { id, annotation }))
}

/// The parameter `id`, if that annotation exists and the caller may change it.
fn changeable_id(
    documents: &Documents,
    parameters: &Parameters,
    caller: &Caller,
) -> Result<String, ApiError> {
    let id =
        parameters.get("id").ok_or_else(|| ApiError::new(400, "the id is missing: add ?id=ID"))?;

    let text = documents.get(Collection::Annotations, id)?;
    let stored = text.and_then(|text| serde_json::from_str::<Annotation>(&text).ok());

    // A refusal would name the table, so a hidden annotation counts as missing.
    let Some(stored) =
        stored.filter(|stored| stored.is_visible_to(caller) || stored.is_writable_by(caller))
    else {
        return Err(ApiError::new(404, "there is no annotation with this id: GET lists them"));
    };
    stored.authorize_change(caller)?;
    Ok(id.to_owned())
}
