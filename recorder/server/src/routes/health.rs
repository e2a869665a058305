//! `/health`: whether the server accepts writes, for probes and load balancers.

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use serde_json::json;

use super::Shared;
use crate::auth::{Authorized, PerRequest, Permission};
use crate::response;

/// Reports whether the server accepts writes, and if not, why.
#[utoipa::path(
    get, path = "/health", tag = "server", operation_id = "health",
    responses(
        (status = 200, description = "Healthy. `status` is `warn` if files are damaged.", content_type = "application/json"),
        (status = 503, description = "Writes fail; `message` has the reason.", content_type = "application/json"),
    )
)]
pub async fn get(Authorized { shared, caller, .. }: Authorized<PerRequest>) -> Response {
    let is_known = caller.authorize(Permission::Read).is_ok();
    let refusal = shared.store.stats().refusal;
    let damage = shared.store.damage();
    let (status, word) = match &refusal {
        // Undamaged data is still served.
        None if !damage.is_empty() => (StatusCode::OK, "warn"),
        None => (StatusCode::OK, "pass"),
        Some(_) => (StatusCode::SERVICE_UNAVAILABLE, "fail"),
    };
    let said = json!({
        "name": "tidewire",
        "message": match refusal {
            None => match damage.first() {
                None => "ready for queries and writes".to_owned(),
                Some(problem) if caller.reads_all() => format!("the recording is damaged: {problem}"),
                Some(_) => "the recording is damaged".to_owned(),
            },
            Some(why) if is_known => why,
            Some(_) => "accepts no writes now".to_owned(),
        },
        "status": word,
        "damaged_files": damage.len(),
        "recording": is_known.then(|| recording(&shared)).flatten(),
        "version": env!("CARGO_PKG_VERSION"),
    });
    (status, response::value(&said)).into_response()
}

/// The name of the recording's folder.
fn recording(shared: &Shared) -> Option<String> {
    let folder = shared.store.dir().canonicalize().ok()?;
    folder.file_name().map(|name| name.to_string_lossy().into_owned())
}
