//! `/api/v2/write`: line protocol, compatible with InfluxDB 2.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use tidewire_points::Format;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, Write};
use crate::context::ServerContext;
use crate::request::Parameters;
use crate::write_path::{DestinationName, PointWriter, precision_nanos};

/// Writes line protocol into a bucket, which is a database with an optional retention policy.
#[utoipa::path(
    post, path = "/api/v2/write", tag = "write", operation_id = "write_influxdb_2",
    params(
        ("bucket" = Option<String>, Query, description = "`DATABASE` or `DATABASE/POLICY`; without it `tidewire`. It is created if it does not exist."),
        ("org" = Option<String>, Query, description = "Ignored: there are no organisations."),
        ("precision" = Option<String>, Query, description = "Unit of timestamps: ns, us, ms or s."),
        ("events" = Option<bool>, Query, description = "Make the tables event tables, which keep every point, also several with the same tags and time."),
    ),
    request_body(content = String, content_type = "text/plain", description = "A line for each point."),
    responses(
        (status = 204, description = "All points are on disk."),
        (status = "4XX", description = "`message` describes the problem.", content_type = "application/json"),
        (status = "5XX", description = "Retry later.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    write(&context, caller, &parameters, request).await.map_err(ApiError::for_influxdb_2)
}

async fn write(
    context: &Arc<ServerContext>,
    caller: Caller,
    parameters: &Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let unit_ns = precision_nanos(parameters.get("precision").unwrap_or("ns"))?;
    let destination = DestinationName::bucket(parameters.get("bucket"));
    let writer = PointWriter::new(caller, destination, parameters, &request)?;
    writer.write_request(context, request, Format::Lines, unit_ns).await?.respond_to_influxdb_2()
}
