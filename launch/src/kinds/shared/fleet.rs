//! Gives the server and `tidewire fleet` the robots of a recording, and the requests to them.

use std::ops::Range;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde_json::{Value, json};
use tidewire_capture::snapshots::{self, LeftOut, ListedSnapshot};
use tidewire_capture::upload::requests::{self, Request, RequestError, RequestState};
use tidewire_capture::upload::{UploadError, fleet};
use tidewire_edge::base::{Usage, time};
use tidewire_server::fleet::{Fetch, Fleet, FleetError, Robot};

/// A flapping trigger leaves out many snapshots, of which the latest are listed.
const MAX_LEFT_OUT: usize = 200;

/// A snapshot that its robot has announced, and not sent.
#[derive(Debug, Serialize)]
pub struct LeftOutSnapshot {
    pub id: String,
    pub site: String,
    pub start_ns: i64,
    pub end_ns: i64,
    pub trigger: Option<String>,
    pub bytes: u64,
    pub why: LeftOut,
}

/// The latest snapshots that robots have left out and that were not fetched, the oldest first.
pub fn left_out(dir: &Path) -> Result<Vec<LeftOutSnapshot>, UploadError> {
    let listed = snapshots::finished_as_listed(dir)?;
    let mut answers = requests::progress(dir)?;
    answers.retain(|answer| answer.state == RequestState::Done && answer.request.topics.is_empty());
    let was_fetched = |snapshot: &ListedSnapshot| {
        answers.iter().map(|answer| &answer.request).any(|request| {
            snapshot.site() == Some(&request.site)
                && request.start_ns <= snapshot.start_ns
                && request.end_ns >= snapshot.end_ns
        })
    };
    let mut left_out: Vec<_> = listed
        .iter()
        .rev()
        .filter(|snapshot| snapshot.left_out().is_some() && !was_fetched(snapshot))
        .filter_map(|snapshot| {
            Some(LeftOutSnapshot {
                why: snapshot.left_out()?,
                site: snapshot.site()?.to_owned(),
                bytes: snapshot.outline()?.bytes,
                id: snapshot.id.clone(),
                start_ns: snapshot.start_ns,
                end_ns: snapshot.end_ns,
                trigger: snapshot.trigger.topic.clone(),
            })
        })
        .take(MAX_LEFT_OUT)
        .collect();
    left_out.reverse();
    Ok(left_out)
}

pub fn uploads(dir: &Path) -> Result<Value, UploadError> {
    Ok(json!({ "requests": requests::progress(dir)?, "left_out": left_out(dir)? }))
}

/// The range of a request. The present, from which `10m` counts back, is that of the robot's clock.
pub fn times_at(
    dir: &Path,
    robot: &str,
    from: &str,
    to: Option<&str>,
) -> Result<Range<i64>, Usage> {
    // The request itself fails if the robot cannot be found.
    let robots = fleet::read(dir).unwrap_or_default();
    let known = robots.iter().find(|known| known.robot == robot);
    let offset_ns = known.map_or(0, |robot| (robot.clock_offset_ms * 1e6) as i64);
    let instant = |text: &str| {
        let shift_ns = if time::is_age(text) { offset_ns } else { 0 };
        time::instant(text).map(|time| time.saturating_add(shift_ns))
    };
    Ok(instant(from)?..instant(to.unwrap_or("0s"))?)
}

/// The fleet of the recording in this folder.
pub struct RecordedFleet(pub PathBuf);

impl Fleet for RecordedFleet {
    fn robots(&self) -> Result<Vec<Robot>, FleetError> {
        let robots = fleet::read(&self.0).map_err(internal)?;
        // The server's type has the same members, and its own count of incidents.
        serde_json::from_value(json!(robots)).map_err(internal)
    }

    fn uploads(&self) -> Result<Value, FleetError> {
        uploads(&self.0).map_err(internal)
    }

    fn fetch(&self, Fetch { robot, from, to, topics }: Fetch) -> Result<Value, FleetError> {
        let times = times_at(&self.0, &robot, &from, to.as_deref())
            .map_err(|error| FleetError(400, error.to_string()))?;
        let request = Request::new(&robot, times, topics);
        requests::add(&self.0, &request).map_err(refusal)?;
        Ok(json!(request))
    }

    fn cancel(&self, id: &str) -> Result<(), FleetError> {
        requests::cancel(&self.0, id).map_err(refusal)
    }
}

fn internal(error: impl ToString) -> FleetError {
    FleetError(500, error.to_string())
}

fn refusal(error: RequestError) -> FleetError {
    let status = match error {
        RequestError::EmptyRange | RequestError::Topics => 400,
        RequestError::UnknownSite { .. } | RequestError::NotOpen { .. } => 404,
        RequestError::TooMany { .. } | RequestError::Outdated { .. } => 409,
        RequestError::Upload(_) => 500,
    };
    FleetError(status, error.to_string())
}
