//! Line protocol, as InfluxDB 2 takes it.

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

/// Takes line protocol into a bucket, which is a database with or without a retention policy.
#[utoipa::path(
    post, path = "/api/v2/write", tag = "write", operation_id = "write_influxdb_2",
    params(
        ("bucket" = Option<String>, Query, description = "`DATABASE` or `DATABASE/POLICY`; without it `tidewire`. It is made if it is not there."),
        ("org" = Option<String>, Query, description = "Anything: there are no organisations."),
        ("precision" = Option<String>, Query, description = "What times count: ns, us, ms or s."),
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
        let unit = unit(parameters.get("precision").unwrap_or("ns"))?;
        let intake = Intake::new(caller, &parameters, &request)?;
        let place = move |store: &Store, caller: &Caller| {
            Place::bucket(store, caller, parameters.get("bucket"))
        };
        intake.take(&shared, request, place, Format::Lines, unit).await?.reply_to_influxdb_2()
    };
    take.await.map_err(Problem::of_influxdb_2)
}
