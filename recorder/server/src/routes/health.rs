//! `/health`: whether the server accepts writes, for probes and load balancers.

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use serde_json::json;
use tidewire_store::Problem;

use super::Shared;
use crate::auth::{Authorized, PerRequest, Permission};
use crate::response;

/// Reports whether the server accepts writes, and if not, why.
#[utoipa::path(
    get, path = "/health", tag = "server", operation_id = "health",
    responses(
        (status = 200, description = "Healthy. `status` is `warn` if something needs a person.", content_type = "application/json"),
        (status = 503, description = "Writes fail; `message` has the reason.", content_type = "application/json"),
    )
)]
pub async fn get(Authorized { shared, caller, .. }: Authorized<PerRequest>) -> Response {
    let is_known = caller.authorize(Permission::Read).is_ok();
    let refusal = shared.store.stats().refusal;
    let damage = shared.store.damage();
    let warnings = warnings(&shared, &damage);
    let (status, word, message) = match refusal {
        Some(why) if is_known => (StatusCode::SERVICE_UNAVAILABLE, "fail", why),
        Some(_) => (StatusCode::SERVICE_UNAVAILABLE, "fail", "accepts no writes now".to_owned()),
        None if warnings.is_empty() => {
            (StatusCode::OK, "pass", "ready for queries and writes".to_owned())
        }
        // The warnings name files and addresses.
        None if caller.reads_all() => (StatusCode::OK, "warn", warnings.join("; ")),
        None if damage.is_empty() => (StatusCode::OK, "warn", "needs attention".to_owned()),
        None => (StatusCode::OK, "warn", "the recording is damaged".to_owned()),
    };
    let said = json!({
        "name": "tidewire",
        "message": message,
        "status": word,
        "damaged_files": damage.len(),
        "recording": is_known.then(|| recording(&shared)).flatten(),
        "version": env!("CARGO_PKG_VERSION"),
        "commit": shared.embedding.commit.unwrap_or("unknown"),
    });
    (status, response::value(&said)).into_response()
}

/// What needs a person although the server still works.
fn warnings(shared: &Shared, damage: &[Problem]) -> Vec<String> {
    let damaged = damage.first().map(|problem| format!("the recording is damaged: {problem}"));
    let cluster = shared.store.replicator().and_then(|replicator| replicator.condition());
    let mut warnings = Vec::from_iter(damaged);
    warnings.extend(shared.store.activity().failures());
    warnings.extend(cluster.into_iter().flat_map(|cluster| cluster.warnings));
    warnings.extend(shared.embedding.alerting.iter().flat_map(|alerting| alerting.warnings()));
    warnings
}

/// The name of the recording's folder.
fn recording(shared: &Shared) -> Option<String> {
    let folder = shared.store.dir().canonicalize().ok()?;
    folder.file_name().map(|name| name.to_string_lossy().into_owned())
}
