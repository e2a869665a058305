//! `/health`: whether the server accepts writes, for probes and load balancers.
//!
//! The route needs no token, so it gives details only to a caller that may read.

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use serde_json::json;
use tidewire_store::Problem;

use crate::auth::{Authorized, PerRequest, Permission};
use crate::context::ServerContext;
use crate::response;

/// Reports whether the server accepts writes, and if not, why.
#[utoipa::path(
    get, path = "/health", tag = "server", operation_id = "health",
    responses(
        (status = 200, description = "Healthy. `status` is `warn` if something needs a person.", content_type = "application/json"),
        (status = 503, description = "Writes fail; `message` has the reason.", content_type = "application/json"),
    )
)]
pub async fn get(Authorized { context, caller, .. }: Authorized<PerRequest>) -> Response {
    let may_read = caller.authorize(Permission::Read).is_ok();
    let write_refusal = context.store.stats().refusal;
    let damage = context.store.damage();
    let warnings = warnings(&context, &damage);

    let http_status =
        if write_refusal.is_some() { StatusCode::SERVICE_UNAVAILABLE } else { StatusCode::OK };
    let (status, message) = match write_refusal {
        Some(reason) if may_read => ("fail", reason),
        Some(_) => ("fail", "accepts no writes now".to_owned()),
        None if warnings.is_empty() => ("pass", "ready for queries and writes".to_owned()),
        // The warnings name files and addresses.
        None if caller.reads_all() => ("warn", warnings.join("; ")),
        None if damage.is_empty() => ("warn", "needs attention".to_owned()),
        None => ("warn", "the recording is damaged".to_owned()),
    };

    let recording = if may_read { recording_name(&context) } else { None };
    let body = json!({
        "name": "tidewire",
        "message": message,
        "status": status,
        "damaged_files": damage.len(),
        "recording": recording,
        "version": env!("CARGO_PKG_VERSION"),
        "commit": context.embedding.commit.unwrap_or("unknown"),
    });
    (http_status, response::json(&body)).into_response()
}

/// What needs a person although the server still works.
fn warnings(context: &ServerContext, damage: &[Problem]) -> Vec<String> {
    let damaged = damage.first().map(|problem| format!("the recording is damaged: {problem}"));
    let cluster = context.cluster().and_then(|cluster| cluster.membership.condition());
    let mut warnings = Vec::from_iter(damaged);
    warnings.extend(context.store.activity().failures());
    warnings.extend(cluster.into_iter().flat_map(|cluster| cluster.warnings));
    warnings.extend(context.embedding.alerting.iter().flat_map(|alerting| alerting.warnings()));
    warnings
}

/// The name of the recording's folder.
fn recording_name(context: &ServerContext) -> Option<String> {
    let folder = context.store.dir().canonicalize().ok()?;
    folder.file_name().map(|name| name.to_string_lossy().into_owned())
}
