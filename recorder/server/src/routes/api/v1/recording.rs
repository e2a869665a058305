//! `/api/v1/recording.rrd`: exports a time range for Rerun.

use axum::response::Response;

use crate::auth::{Authorized, Read};
use crate::request::Parameters;
use crate::response::{ApiError, Body, typed};

/// Memory per point during the export.
const POINT_BYTES: usize = 50;

/// Exports a time range as a Rerun file.
#[utoipa::path(
    get, path = "/api/v1/recording.rrd", tag = "ask", operation_id = "recording",
    params(
        ("from" = Option<i64>, Query, description = "The first time, in ns since 1970; all if left out."),
        ("to" = Option<i64>, Query, description = "The last time."),
    ),
    responses(
        (status = 200, description = "All topics and tables that the caller sees.", content_type = "application/octet-stream"),
        ApiError,
    )
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let Some(viewer) = shared.options.viewer.clone() else {
        return Err(ApiError::new(404, "this server was built without Rerun"));
    };
    shared.require_all_data("the export for Rerun", "query /api/v1/sql instead")?;
    let time = |name: &str, usual: i64| match parameters.get(name).map(str::parse) {
        None => Ok(usual),
        Some(Ok(time)) => Ok(time),
        Some(Err(_)) => {
            let text = format!("{name} must be an integer time in nanoseconds since 1970");
            Err(ApiError::new(400, text))
        }
    };
    let times = time("from", i64::MIN)?..=time("to", i64::MAX)?;
    if times.is_empty() {
        return Err(ApiError::new(400, "`to` comes before `from`"));
    }
    let cancel = shared.register_query("rerun", &format!("{times:?}"));
    let (here, wanted) = (shared.clone(), cancel.cancellation());
    let draw = move || {
        let memory = here.options.max_answer_bytes / POINT_BYTES;
        let should_continue = |points| points <= memory && !wanted.is_cancelled();
        viewer.recording(here.store.dir(), times, &|name| caller.may_read(name), &should_continue)
    };
    let bytes = shared.admit_query().await?.work(draw).await?;
    match bytes.map_err(|error| ApiError::new(500, error))? {
        Some(bytes) => Ok(typed(Body::Whole(Some(bytes.into())), "application/octet-stream")),
        None => Err(ApiError::new(413, "too much data for one view: choose a shorter time range")),
    }
}
