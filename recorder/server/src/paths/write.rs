//! Line protocol, as InfluxDB 1 takes it.

use axum::extract::Request;
use axum::response::Response;
use tidewire_points::Format;
use tidewire_store::Store;

use super::intake::Intake;
use super::target::Place;
use crate::reply::Problem;
use crate::request::Parameters;
use crate::who::{Authorized, Caller, Write};

/// Takes line protocol.
///
/// The lines that are right are stored. The answer tells what is wrong with the others.
#[utoipa::path(
    post, path = "/write", tag = "write", operation_id = "write_lines",
    params(
        ("db" = Option<String>, Query, description = "Database; without it `tidewire`."),
        ("rp" = Option<String>, Query, description = "Retention policy; without it the database's default."),
        ("precision" = Option<String>, Query, description = "What times count: ns, us, ms, s, m or h."),
        ("stream" = Option<bool>, Query, description = "Write while the body comes, which may have any length."),
        ("Idempotency-Key" = Option<String>, Header, description = "A request with a key that is known is not written again."),
    ),
    request_body(content = String, content_type = "text/plain", description = "A line for each point."),
    responses(
        (status = 204, description = "All points are on disk."),
        (status = "4XX", description = "`error` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Send it again later.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, Problem> {
    let unit = unit(parameters.get("precision").unwrap_or("ns"))?;
    check_consistency(&parameters)?;
    let intake = Intake::new(caller, &parameters, &request)?;
    let place = move |store: &Store, caller: &Caller| Place::find(store, caller, &parameters);
    intake.take(&shared, request, place, Format::Lines, unit).await?.reply()
}

/// Nanoseconds of a unit of time.
pub fn unit(precision: &str) -> Result<i64, Problem> {
    Ok(match precision {
        "n" | "ns" | "nanosecond" => 1,
        "u" | "us" | "µ" | "µs" | "microsecond" => 1_000,
        "ms" | "millisecond" => 1_000_000,
        "s" | "second" => 1_000_000_000,
        "m" => 60_000_000_000,
        "h" => 3_600_000_000_000,
        other => {
            let text = format!("there is no precision {other:?}: write ns, us, ms, s, m or h");
            return Err(Problem::new(400, text));
        }
    })
}

/// There is one machine: whatever a client wants of a cluster is given, if it is one of these.
fn check_consistency(parameters: &Parameters) -> Result<(), Problem> {
    match parameters.get("consistency").unwrap_or("all") {
        "any" | "one" | "quorum" | "all" => Ok(()),
        other => {
            let text = format!("there is no consistency {other:?}: write any, one, quorum or all");
            Err(Problem::new(400, text))
        }
    }
}
