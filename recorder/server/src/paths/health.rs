//! Whether the server takes points, for programs that watch it.

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use serde_json::json;

use super::Shared;
use crate::reply;
use crate::who::{Authorized, PerRequest, Permission};

/// Says whether the server takes points, and why not if it does not.
#[utoipa::path(
    get, path = "/health", tag = "server", operation_id = "health",
    responses(
        (status = 200, description = "It does. `status` is `warn` if files are damaged.", content_type = "application/json"),
        (status = 503, description = "It does not; `message` says why.", content_type = "application/json"),
    )
)]
pub async fn get(Authorized { shared, caller, .. }: Authorized<PerRequest>) -> Response {
    let is_known = caller.authorize(Permission::Read).is_ok();
    let refusal = shared.store.stats().refusal;
    let damage = shared.store.damage();
    let (status, word) = match &refusal {
        // It still serves what is whole.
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
            Some(_) => "takes no points now".to_owned(),
        },
        "status": word,
        "damaged_files": damage.len(),
        "recording": is_known.then(|| recording(&shared)).flatten(),
        "version": env!("CARGO_PKG_VERSION"),
    });
    (status, reply::value(&said)).into_response()
}

/// The name of the recording's folder.
fn recording(shared: &Shared) -> Option<String> {
    let folder = shared.store.dir().canonicalize().ok()?;
    folder.file_name().map(|name| name.to_string_lossy().into_owned())
}
