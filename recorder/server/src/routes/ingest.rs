//! `/ingest`: data points in JSON, CSV, Protobuf or line protocol.

use axum::extract::Request;
use axum::response::{IntoResponse, Response};
use hyper::HeaderMap;
use hyper::header::CONTENT_TYPE;
use serde_json::json;
use tidewire_points::{CsvOptions, Format};

use crate::api_error::ApiError;
use crate::auth::{Authorized, Write};
use crate::request::Parameters;
use crate::response;
use crate::write_path::{DestinationName, NANOSECOND, PointWriter, precision_nanos};

/// These are not mistaken for misspelt CSV options. `u` and `p` are InfluxDB's user and password.
const COMMON_PARAMETERS: [&str; 9] =
    ["format", "db", "rp", "precision", "stream", "events", "exact", "u", "p"];

/// Writes data points in JSON, CSV, Protobuf or line protocol.
///
/// Valid points are stored. The response lists the errors of the others.
#[utoipa::path(
    post, path = "/ingest", tag = "write", operation_id = "ingest",
    params(
        ("format" = Option<String>, Query, description = "json, csv, protobuf or lines. Defaults to the content type, then to json."),
        ("db" = Option<String>, Query, description = "Database; defaults to `tidewire`."),
        ("rp" = Option<String>, Query, description = "Retention policy; defaults to that of the database."),
        ("precision" = Option<String>, Query, description = "Unit of timestamps in line protocol: ns, us, ms, s, m or h."),
        ("measurement" = Option<String>, Query, description = "CSV: the table of all rows."),
        ("tags" = Option<String>, Query, description = "CSV: comma-separated tag columns."),
        ("time" = Option<String>, Query, description = "CSV: the column of the time, or two: date and time of day."),
        ("time-format" = Option<String>, Query, description = "CSV: s, ms, us, ns, excel, day-first, month-first, year-first, or a pattern such as %d/%m/%y."),
        ("zone" = Option<String>, Query, description = "CSV: the zone of times that name none, such as Europe/Berlin."),
        ("decimal" = Option<String>, Query, description = "CSV: the decimal sign."),
        ("separator" = Option<String>, Query, description = "CSV: what separates cells: one character, or tab."),
        ("encoding" = Option<String>, Query, description = "CSV: the encoding if it is not Unicode, such as windows-1252."),
        ("missing" = Option<String>, Query, description = "CSV: cells that stand for no value."),
        ("text" = Option<String>, Query, description = "CSV: columns to read as strings."),
        ("exact" = Option<String>, Query, description = "CSV: columns to store as exact decimals."),
        ("stream" = Option<bool>, Query, description = "Write points while the body arrives. The body may have any length."),
        ("Idempotency-Key" = Option<String>, Header, description = "A retried request with the same key is written only once."),
        ("events" = Option<bool>, Query, description = "Make the tables event tables, which keep every point, also several with the same tags and time."),
    ),
    request_body(content(
        (serde_json::Value = "application/json"),
        (String = "text/csv"),
        (String = "application/x-protobuf"),
        (String = "application/vnd.influx.line-protocol"),
    )),
    responses(
        (status = 200, description = "All points are on disk, but some overwrite others of the request.", content_type = "application/json"),
        (status = 204, description = "All points are on disk."),
        ApiError
    )
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let named_format = named_format(&parameters, request.headers())?;
    let is_json_assumed = named_format.is_none();
    let format = with_csv_options(named_format.unwrap_or(Format::Json), &parameters)?;
    let unit_ns = match format {
        Format::Lines => precision_nanos(parameters.get("precision").unwrap_or("ns"))?,
        _ => NANOSECOND,
    };

    let destination = DestinationName::existing(&parameters);
    let writer = PointWriter::new(caller, destination, &parameters, &request)?;
    let summary = writer.write_request(&context, request, format, unit_ns).await?;

    let mut response = match summary.respond() {
        Err(error) if is_json_assumed && summary.report.taken == 0 => {
            let hint = "if this is not JSON, name its format: ?format=csv, lines or protobuf";
            return Err(error.hint(hint));
        }
        response => response?,
    };
    response::add_notes(&mut response, &summary.notes);
    let Some(warning) = summary.overwriting.warning() else { return Ok(response) };

    // The warning needs a body, so the status becomes 200 in place of 204.
    let overwritten = summary.overwriting.points;
    let body = json!({"stored": summary.stored(), "overwritten": overwritten, "warning": warning});
    let (head, _) = response.into_parts();
    Ok((head.headers, [(CONTENT_TYPE, "application/json")], body.to_string()).into_response())
}

/// The format that the parameter `format` or else the content type names, if any.
fn named_format(parameters: &Parameters, headers: &HeaderMap) -> Result<Option<Format>, ApiError> {
    match parameters.get("format") {
        None => Ok(format_of_content_type(headers)),
        Some("json" | "jsonl") => Ok(Some(Format::Json)),
        Some("csv") => Ok(Some(Format::Csv(CsvOptions::default()))),
        Some("protobuf") => Ok(Some(Format::Protobuf)),
        Some("lines") => Ok(Some(Format::Lines)),
        Some(other) => {
            let text = format!("there is no format {other:?}: write json, csv, protobuf or lines");
            Err(ApiError::new(400, text))
        }
    }
}

fn format_of_content_type(headers: &HeaderMap) -> Option<Format> {
    let media_type = headers.get(CONTENT_TYPE)?.to_str().ok()?;
    // Many clients send JSON as plain text, so that does not count as line protocol here.
    if media_type.starts_with("text/plain") {
        return None;
    }
    Format::of(media_type)
}

/// Completes CSV with its options from the parameters. Other formats stay as they are.
fn with_csv_options(format: Format, parameters: &Parameters) -> Result<Format, ApiError> {
    let Format::Csv(mut options) = format else {
        if parameters.get("exact").is_some() {
            let text = "`exact` is for CSV: in other formats, numbers are floats or integers";
            return Err(ApiError::new(400, text));
        }
        return Ok(format);
    };

    for (name, value) in parameters.all() {
        let is_option = options.set(name, value);
        // An unknown parameter is ignored, unless it looks like a misspelt option.
        if !is_option
            && !COMMON_PARAMETERS.contains(&name)
            && let Some(meant) = CsvOptions::meant(name)
        {
            let text = format!("there is no parameter {name:?}: did you mean {meant}?");
            return Err(ApiError::new(400, text));
        }
    }
    if options.measurement.is_empty() {
        let text = "the rows need a table: write measurement=tank after the ? of the URL";
        return Err(ApiError::new(400, text));
    }
    Ok(Format::Csv(options))
}
