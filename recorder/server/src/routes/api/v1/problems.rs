//! `/api/v1/problems`: what `/health` lists, for a page or a program that does not want status 503.

use axum::response::Response;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Read};
use crate::response;
use crate::trouble::Account;

/// Lists all that is wrong with the server, its sources of data and what it watches.
#[utoipa::path(
    get, path = "/api/v1/problems", tag = "server", operation_id = "problems",
    responses((status = 200, description = "An array of objects with `kind`, `severity` and `text`, the worst first.", content_type = "application/json"), ApiError)
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let task = tokio::task::spawn_blocking(move || Account::of(&context).listed_for(&caller));
    Ok(response::json(&task.await.map_err(ApiError::internal)?))
}
