//! `/write`: line protocol, compatible with InfluxDB 1.

use axum::extract::Request;
use axum::response::Response;
use tidewire_points::Format;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Write};
use crate::request::Parameters;
use crate::write_path::{DestinationName, PointWriter, precision_nanos};

/// Writes line protocol.
///
/// Valid lines are stored. The response lists the errors of the others.
#[utoipa::path(
    post, path = "/write", tag = "write", operation_id = "write_lines",
    params(
        ("db" = Option<String>, Query, description = "Database; defaults to `tidewire`."),
        ("rp" = Option<String>, Query, description = "Retention policy; defaults to that of the database."),
        ("precision" = Option<String>, Query, description = "Unit of timestamps: ns, us, ms, s, m or h."),
        ("stream" = Option<bool>, Query, description = "Write points while the body arrives. The body may have any length."),
        ("Idempotency-Key" = Option<String>, Header, description = "A retried request with the same key is written only once."),
        ("events" = Option<bool>, Query, description = "Make the tables event tables, which keep every point, also several with the same tags and time."),
    ),
    request_body(content = String, content_type = "text/plain", description = "A line for each point."),
    responses((status = 204, description = "All points are on disk."), ApiError)
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let unit_ns = precision_nanos(parameters.get("precision").unwrap_or("ns"))?;
    check_consistency(&parameters)?;
    let destination = DestinationName::existing(&parameters);
    let writer = PointWriter::new(caller, destination, &parameters, &request)?;
    writer.write_request(&context, request, Format::Lines, unit_ns).await?.respond()
}

/// The parameter `consistency` is validated, and otherwise ignored.
fn check_consistency(parameters: &Parameters) -> Result<(), ApiError> {
    match parameters.get("consistency").unwrap_or("all") {
        "any" | "one" | "quorum" | "all" => Ok(()),
        other => {
            let text = format!("there is no consistency {other:?}: write any, one, quorum or all");
            Err(ApiError::new(400, text))
        }
    }
}
