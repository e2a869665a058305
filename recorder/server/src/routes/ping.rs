//! `/ping`: the liveness check.

use axum::response::Response;

use crate::response;

/// Reports that the server is running.
///
/// Clients check the status, and the version header that every response has.
#[utoipa::path(get, path = "/ping", tag = "server", operation_id = "ping", responses((status = 204, description = "The server is running.")))]
pub async fn get() -> Response {
    response::no_content()
}
