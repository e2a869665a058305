//! `/api/v1/links`: short links to views of the dashboard.
//!
//! A short link tells its holder what the long one would, and grants no access to data. So any
//! reader may make and follow one, but only an admin may list them.

use axum::extract::Request;
use axum::response::Response;
use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tidewire_text::hex;

use crate::api_error::ApiError;
use crate::auth::{Authorized, PerRequest, Permission, Read};
use crate::request::{Parameters, parse_json};
use crate::response;
use tidewire_store::documents::Collection;

const MAX_BODY_BYTES: usize = 32 << 10;
/// A link's id is this many bytes of the hash of its fragment.
const ID_BYTES: usize = 8;
const EXAMPLE: &str = r##"{"fragment": "#/look?table=pump"}"##;

/// Where a short link leads.
#[derive(Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct LinkTarget {
    /// The part of a dashboard's URL from `#/` on.
    fragment: String,
}

impl LinkTarget {
    fn parse(body: &[u8]) -> Result<Self, ApiError> {
        if body.len() > MAX_BODY_BYTES {
            let text =
                format!("a link has at most {MAX_BODY_BYTES} bytes: save the view as a board");
            return Err(ApiError::new(413, text));
        }
        let target: Self = parse_json(body, EXAMPLE)?;
        // A fragment cannot lead to another site.
        if !target.fragment.starts_with("#/") || target.fragment.contains(char::is_control) {
            let text =
                format!("a link leads to a page of the dashboard: send one such as {EXAMPLE}");
            return Err(ApiError::new(400, text));
        }
        Ok(target)
    }
}

/// Resolves a short link, or lists them all.
#[utoipa::path(
    get, path = "/api/v1/links", tag = "server", operation_id = "links",
    params(("id" = Option<String>, Query, description = "The link's id. Only an admin may leave it out.")),
    responses((status = 200, description = "An object with `id` and `fragment`, or with all `links`.", content_type = "application/json"), ApiError)
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let documents = context.documents();
    let find = move || {
        if let Some(id) = parameters.get("id") {
            let fragment = documents.get(Collection::Links, id)?.ok_or_else(unknown_link)?;
            return Ok(response::json(&describe(id, &fragment)));
        }
        caller.authorize(Permission::Admin("list short links"))?;
        let fragments = documents.all(Collection::Links)?;
        let links: Vec<Value> =
            fragments.iter().map(|(id, fragment)| describe(id, fragment)).collect();
        Ok(response::json(&json!({ "links": links })))
    };
    context.query_limiter.run_blocking(find).await?
}

/// Makes a short link. The same view always gets the same one.
#[utoipa::path(
    post, path = "/api/v1/links", tag = "server", operation_id = "add_link",
    request_body(content = LinkTarget, content_type = "application/json"),
    responses((status = 200, description = "An object with `id` and `fragment`. The link is `/#/go?id=ID`.", content_type = "application/json"), ApiError)
)]
pub async fn post(
    Authorized { context, .. }: Authorized<Read>,
    request: Request,
) -> Result<Response, ApiError> {
    let LinkTarget { fragment } = LinkTarget::parse(&context.read_whole_body(request).await?)?;
    let documents = context.documents();
    let save = move || {
        let id = hex(&Sha256::digest(&fragment)[..ID_BYTES]);
        if documents.get(Collection::Links, &id)?.is_none() {
            documents.save(Collection::Links, &id, &fragment)?;
        }
        Ok(response::json(&describe(&id, &fragment)))
    };
    context.write_limiter.run_blocking(save).await?
}

/// Deletes a short link.
#[utoipa::path(
    delete, path = "/api/v1/links", tag = "server", operation_id = "delete_link",
    params(("id" = String, Query, description = "The link's id.")),
    responses((status = 204, description = "It is deleted."), ApiError)
)]
pub async fn delete(
    Authorized { context, caller, .. }: Authorized<PerRequest>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    caller.authorize(Permission::Admin("delete short links"))?;
    let documents = context.documents();
    let delete = move || {
        let id = parameters
            .get("id")
            .ok_or_else(|| ApiError::new(400, "the id is missing: add ?id=ID"))?;
        if documents.delete(Collection::Links, id)? {
            Ok(response::no_content())
        } else {
            Err(unknown_link())
        }
    };
    context.write_limiter.run_blocking(delete).await?
}

fn describe(id: &str, fragment: &str) -> Value {
    json!({ "id": id, "fragment": fragment })
}

fn unknown_link() -> ApiError {
    ApiError::new(
        404,
        "this recording has no such short link: check that it was copied whole, or ask for a new \
         one",
    )
}
