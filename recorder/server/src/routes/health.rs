//! `/health`: whether the server accepts writes, for probes and load balancers.
//!
//! The route needs no token, so it gives details only to a caller that may read.

use axum::response::{IntoResponse, Response};
use hyper::StatusCode;
use serde_json::json;
use tidewire_store::backup_times::BackupTimes;
use tidewire_store::identity::RecordingIdentity;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, PerRequest, Permission};
use crate::context::ServerContext;
use crate::response;
use crate::trouble::{Account, Severity, TroubleKind};

/// Reports whether the server accepts writes, and if not, why.
#[utoipa::path(
    get, path = "/health", tag = "server", operation_id = "health",
    responses(
        (status = 200, description = "Healthy. `status` is `warn` if something needs a person, and `problems` lists all that is wrong.", content_type = "application/json"),
        (status = 503, description = "Writes fail; `message` has the reason.", content_type = "application/json"),
    )
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<PerRequest>,
) -> Result<Response, ApiError> {
    tokio::task::spawn_blocking(move || report(&context, &caller)).await.map_err(ApiError::internal)
}

fn report(context: &ServerContext, caller: &Caller) -> Response {
    let may_read = caller.authorize(Permission::Read).is_ok();
    let account = Account::of(context);
    let (http_status, status) = match account.worst() {
        Some(Severity::Fail) => (StatusCode::SERVICE_UNAVAILABLE, "fail"),
        Some(Severity::Warn) => (StatusCode::OK, "warn"),
        Some(Severity::Notice) | None => (StatusCode::OK, "pass"),
    };

    let mut body = json!({
        "name": "tidewire",
        "message": message(&account, caller, may_read),
        "status": status,
        "damaged_files": context.store.damage().len(),
        "recording": if may_read { recording_name(context) } else { None },
        "version": env!("CARGO_PKG_VERSION"),
        "commit": context.embedding.commit.unwrap_or("unknown"),
    });
    if may_read {
        let dir = context.store.dir();
        body["problems"] = json!(account.listed_for(caller));
        body["backup_age_seconds"] = json!(BackupTimes::read(dir).age().map(|age| age.as_secs()));
        body["identity"] = json!(RecordingIdentity::read(dir).ok());
    }
    (http_status, response::json(&body)).into_response()
}

fn message(account: &Account, caller: &Caller, may_read: bool) -> String {
    let mut troubles =
        account.0.iter().filter(|trouble| trouble.severity() > Severity::Notice).peekable();
    let Some(worst) = troubles.peek() else { return "ready for queries and writes".to_owned() };
    match worst.kind {
        TroubleKind::RefusesWrites if may_read => worst.text.clone(),
        TroubleKind::RefusesWrites => "accepts no writes now".to_owned(),
        // The texts name files and addresses.
        _ if caller.reads_all() => {
            Vec::from_iter(troubles.map(|trouble| &*trouble.text)).join("; ")
        }
        TroubleKind::Damage => "the recording is damaged".to_owned(),
        _ => "needs attention".to_owned(),
    }
}

/// The name of the recording's folder.
fn recording_name(context: &ServerContext) -> Option<String> {
    let folder = context.store.dir().canonicalize().ok()?;
    folder.file_name().map(|name| name.to_string_lossy().into_owned())
}
