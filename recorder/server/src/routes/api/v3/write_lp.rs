//! `/api/v3/write_lp`: line protocol, compatible with InfluxDB 3.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use tidewire_points::Format;

use crate::api_error::ApiError;
use crate::auth::{Authorized, Caller, Write};
use crate::context::ServerContext;
use crate::request::Parameters;
use crate::write_path::{DestinationName, PointWriter, precision_nanos};

/// Makes the parser infer the unit from the magnitude of each timestamp.
const INFERRED_UNIT: i64 = 0;

/// Writes line protocol into a database, which is created if it does not exist.
#[utoipa::path(
    post, path = "/api/v3/write_lp", tag = "write", operation_id = "write_influxdb_3",
    params(
        ("db" = Option<String>, Query, description = "Database; defaults to `tidewire`."),
        ("precision" = Option<String>, Query, description = "Unit of timestamps: auto, nanosecond, microsecond, millisecond or second. By default it is inferred from the magnitude of each timestamp."),
        ("accept_partial" = Option<bool>, Query, description = "With false, one invalid line rejects all."),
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
    let unit_ns = match parameters.get("precision") {
        None | Some("auto") => INFERRED_UNIT,
        Some(precision) => precision_nanos(precision)?,
    };
    let destination = DestinationName::bucket(parameters.get("db"));
    let mut writer = PointWriter::new(caller, destination, parameters, &request)?;
    if parameters.get("accept_partial").is_some_and(|value| value.eq_ignore_ascii_case("false")) {
        writer = writer.atomic()?;
    }
    writer.write_request(context, request, Format::Lines, unit_ns).await?.respond_to_influxdb_2()
}
