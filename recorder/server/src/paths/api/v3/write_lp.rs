//! Line protocol, as InfluxDB 3 takes it.

use axum::extract::Request;
use axum::response::Response;
use tidewire_points::Format;
use tidewire_store::Store;

use crate::paths::intake::Intake;
use crate::paths::target::Place;
use crate::paths::write::unit;
use crate::reply::Problem;
use crate::request::Parameters;
use crate::who::{Authorized, Caller, Write};

/// Takes line protocol into a database, which is made if it is not there.
#[utoipa::path(
    post, path = "/api/v3/write_lp", tag = "write", operation_id = "write_influxdb_3",
    params(
        ("db" = Option<String>, Query, description = "Database; without it `tidewire`."),
        ("precision" = Option<String>, Query, description = "What times count: auto, nanosecond, microsecond, millisecond or second. Without it the size of each time tells it."),
        ("accept_partial" = Option<bool>, Query, description = "With false, one wrong line refuses all."),
    ),
    request_body(content = String, content_type = "text/plain", description = "A line for each point."),
    responses(
        (status = 204, description = "All points are on disk."),
        (status = "4XX", description = "`message` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Send it again later.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { shared, caller, .. }: Authorized<Write>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, Problem> {
    let take = async {
        let unit = match parameters.get("precision") {
            // The size of a time tells it.
            None | Some("auto") => 0,
            Some(precision) => unit(precision)?,
        };
        let mut intake = Intake::new(caller, &parameters, &request)?;
        if parameters.get("accept_partial").is_some_and(|value| value.eq_ignore_ascii_case("false"))
        {
            intake = intake.atomic()?;
        }
        let place = move |store: &Store, caller: &Caller| {
            Place::bucket(store, caller, parameters.get("db"))
        };
        intake.take(&shared, request, place, Format::Lines, unit).await?.reply_to_influxdb_2()
    };
    take.await.map_err(Problem::of_influxdb_2)
}
