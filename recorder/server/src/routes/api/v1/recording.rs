//! `/api/v1/recording.rrd`: exports a time range for the viewer Rerun. The file is built in memory,
//! by the [`WebViewer`](crate::WebViewer) of the server's options.

use axum::response::Response;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Read};
use crate::request::Parameters;
use crate::response::{self, ResponseBody};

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
    Authorized { context, caller, .. }: Authorized<Read>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let Some(viewer) = context.options.viewer.clone() else {
        return Err(ApiError::new(404, "this server was built without Rerun"));
    };
    context.require_all_data("the export for Rerun", "query /api/v1/sql instead")?;
    let from = time_ns(&parameters, "from")?.unwrap_or(i64::MIN);
    let to = time_ns(&parameters, "to")?.unwrap_or(i64::MAX);
    let times = from..=to;
    if times.is_empty() {
        return Err(ApiError::new(400, "`to` comes before `from`"));
    }

    let query = context.register_query("rerun", &format!("{times:?}"));
    let cancellation = query.cancellation();
    let permit = context.admit_query().await?;
    let export = move || {
        let max_points = context.options.max_answer_bytes / POINT_BYTES;
        let should_continue = |points| points <= max_points && !cancellation.is_cancelled();
        let may_read = |name: &str| caller.may_read(name);
        viewer.recording(context.store.dir(), times, &may_read, &should_continue)
    };
    match permit.run_blocking(export).await?.map_err(ApiError::internal)? {
        Some(bytes) => {
            Ok(response::with_content_type(ResponseBody::whole(bytes), "application/octet-stream"))
        }
        None => Err(ApiError::new(413, "too much data for one view: choose a shorter time range")),
    }
}

fn time_ns(parameters: &Parameters, name: &str) -> Result<Option<i64>, ApiError> {
    let Some(value) = parameters.get(name) else { return Ok(None) };
    value.parse().map(Some).map_err(|_| {
        ApiError::new(400, format!("{name} must be an integer time in nanoseconds since 1970"))
    })
}
