//! A stretch of the recording for Rerun.

use axum::response::Response;

use crate::asked::Patience;
use crate::reply::{Body, Problem, typed};
use crate::request::Parameters;
use crate::who::{Authorized, Read};

/// Memory of a point while the file is made.
const POINT_BYTES: usize = 50;

/// Makes a file for Rerun.
#[utoipa::path(
    get, path = "/api/v1/recording.rrd", tag = "ask", operation_id = "recording",
    params(
        ("from" = Option<i64>, Query, description = "The first time, in ns since 1970; all if left out."),
        ("to" = Option<i64>, Query, description = "The last time."),
    ),
    responses(
        (status = 200, description = "All topics and tables that the caller sees.", content_type = "application/octet-stream"),
        (status = "4XX", description = "`error` says what is wrong.", content_type = "application/json"),
        (status = "5XX", description = "Ask again later.", content_type = "application/json"),
    )
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<Read>,
    parameters: Parameters,
) -> Result<Response, Problem> {
    let Some(viewer) = shared.options.viewer.clone() else {
        return Err(Problem::new(404, "this server was built without Rerun"));
    };
    let time = |name: &str, usual: i64| match parameters.get(name).map(str::parse) {
        None => Ok(usual),
        Some(Ok(time)) => Ok(time),
        Some(Err(_)) => {
            let text = format!("{name} is a time in nanoseconds since 1970, a whole number");
            Err(Problem::new(400, text))
        }
    };
    let times = time("from", i64::MIN)?..=time("to", i64::MAX)?;
    if times.is_empty() {
        return Err(Problem::new(400, "`to` comes before `from`"));
    }
    let patience = Patience::new(shared.options.max_query_time);
    let (here, wanted) = (shared.clone(), patience.wanted());
    let draw = move || {
        let room = here.options.max_answer_bytes / POINT_BYTES;
        let goes_on = |points| points <= room && !wanted.is_over();
        viewer.recording(here.store.dir(), times, &|name| caller.may_read(name), &goes_on)
    };
    let bytes = shared.queries.turn().await?.work(draw).await?;
    match bytes.map_err(|error| Problem::new(500, error))? {
        Some(bytes) => Ok(typed(Body::Whole(Some(bytes.into())), "application/octet-stream")),
        None => Err(Problem::new(413, "this is too much for one picture: choose a shorter time")),
    }
}
