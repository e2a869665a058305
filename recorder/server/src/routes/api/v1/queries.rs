//! `/api/v1/queries`: the queries that this server is running.

use axum::response::Response;
use serde_json::json;

use crate::api_error::ApiError;
use crate::auth::{Authorized, QueryAdmin};
use crate::request::Parameters;
use crate::response;

/// Lists the running queries, the oldest first.
#[utoipa::path(
    get, path = "/api/v1/queries", tag = "server", operation_id = "list_queries",
    responses(
        (status = 200, description = "`queries`, each with `id`, `language`, `query` and `seconds`.", content_type = "application/json"),
        ApiError,
    )
)]
pub async fn get(Authorized { context, .. }: Authorized<QueryAdmin>) -> Response {
    response::json(&json!({ "queries": context.query_registry.list() }))
}

/// Cancels a running query. Its client gets an error.
#[utoipa::path(
    delete, path = "/api/v1/queries", tag = "server", operation_id = "cancel_query",
    params(("id" = u64, Query, description = "Its number, as listed by `GET`.")),
    responses((status = 204, description = "The query is cancelled."), ApiError)
)]
pub async fn delete(
    Authorized { context, .. }: Authorized<QueryAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let Some(id) = parameters.integer("id")? else {
        return Err(ApiError::new(400, "specify the query: ?id=12"));
    };
    if !context.query_registry.cancel(id) {
        let text =
            format!("query {id} is not running here; GET /api/v1/queries lists those that are");
        return Err(ApiError::new(404, text));
    }
    Ok(response::no_content())
}
