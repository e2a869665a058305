//! `/api/v1/restore`: the server's side of `tidewire restore --server`.

use axum::extract::Request;
use axum::response::Response;
use tidewire_store::StoreError;
use tidewire_store::replication::restore::Part;

use crate::api_error::ApiError;
use crate::auth::{Authorized, RestoreAdmin};
use crate::response;

/// Adds a part of a backup to the recording. Only `tidewire restore --server` makes such parts.
#[utoipa::path(
    post, path = "/api/v1/restore", tag = "server", operation_id = "restore",
    request_body(content = String, content_type = "application/octet-stream"),
    responses((status = 204, description = "The part is on disk."), ApiError)
)]
pub async fn post(
    Authorized { context, .. }: Authorized<RestoreAdmin>,
    request: Request,
) -> Result<Response, ApiError> {
    let body = context.read_body(request).await?;
    let permit = context.write_limiter.acquire().await?;
    let job = move || {
        let restored =
            Part::decode(&body.whole()?).and_then(|part| context.store.restore_part(part));
        match restored {
            Ok(()) => Ok(response::no_content()),
            Err(StoreError::Option { what, .. }) => Err(ApiError::new(400, what)),
            Err(other) => Err(ApiError::from(other)),
        }
    };
    permit.run_blocking(job).await?
}
