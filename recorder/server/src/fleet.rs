//! The robots whose bridges upload to this recording: for `/api/v1/fleet`, the metrics, and the table
//! [`TABLE`], on which alert rules can be written.
//!
//! The server has no bridge, so the program that embeds it supplies a [`Fleet`].

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value as Json;
use tidewire_store::store::now_ns;
use tidewire_store::{Store, StoreError, Value};

use crate::api_error::ApiError;
use crate::context::ServerContext;
use crate::incidents::{self, IncidentFilter};
use crate::metrics::Metric;

pub const TABLE: &str = "fleet_status";

/// Each robot gets a row at this interval.
const ROW_INTERVAL: Duration = Duration::from_secs(10);

/// Open incidents are counted among so many of the latest.
const MAX_INCIDENTS: usize = 10_000;

/// All methods block.
pub trait Fleet: Send + Sync {
    /// The robots, by name.
    ///
    /// # Errors
    /// They cannot be read now.
    fn robots(&self) -> Result<Vec<Robot>, FleetError>;

    /// An object with the `requests`, and the snapshots that were `left_out`.
    ///
    /// # Errors
    /// They cannot be read now.
    fn uploads(&self) -> Result<Json, FleetError>;

    /// Makes a request, and returns it.
    ///
    /// # Errors
    /// It is invalid, or cannot be stored.
    fn fetch(&self, fetch: Fetch) -> Result<Json, FleetError>;

    /// # Errors
    /// No such request is open.
    fn cancel(&self, id: &str) -> Result<(), FleetError>;
}

/// An HTTP status, and the text for the client.
#[derive(Debug)]
pub struct FleetError(pub u16, pub String);

impl From<FleetError> for ApiError {
    fn from(FleetError(status, text): FleetError) -> Self {
        Self::new(status, text)
    }
}

/// Asks a robot for a range of its recording.
#[derive(Debug, Deserialize, utoipa::ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Fetch {
    pub robot: String,
    /// The first time, in RFC 3339, or a duration such as `10m` for so long ago.
    pub from: String,
    /// The first time that is not wanted; now if left out.
    pub to: Option<String>,
    /// Names or patterns; if left out, all topics that do not cross live.
    #[serde(default)]
    pub topics: Vec<String>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Robot {
    pub robot: String,
    /// `up`, `down`, or `unknown` while the office's bridge is not running.
    pub link: String,
    pub last_contact_ns: Option<i64>,
    pub backlog: u64,
    pub clock_offset_ms: f64,
    pub version: Option<String>,
    pub free_bytes: Option<u64>,
    pub bytes_today: u64,
    pub twins: u64,
    #[serde(default)]
    pub open_incidents: u64,
}

/// A number that a robot has both in the table and as a metric.
struct Figure {
    /// Without `robot_`, this is the column's name.
    metric: &'static str,
    help: &'static str,
    value: Option<f64>,
}

impl Robot {
    fn figures(&self, now: i64) -> [Figure; 8] {
        let figure = |metric, help, value| Figure { metric, help, value };
        let silence = self.last_contact_ns.map(|time| now.saturating_sub(time).max(0) as f64 / 1e9);
        [
            figure("robot_up", "1 while its link is up", Some((self.link == "up").into())),
            figure("robot_silent_seconds", "Time since the last contact", silence),
            figure("robot_backlog", "Samples that it has yet to send", Some(self.backlog as f64)),
            figure(
                "robot_clock_offset_seconds",
                "How far its clock is ahead",
                Some(self.clock_offset_ms / 1e3),
            ),
            figure(
                "robot_free_bytes",
                "Free space on its disk",
                self.free_bytes.map(|bytes| bytes as f64),
            ),
            figure(
                "robot_bytes_today",
                "Received from it since midnight UTC",
                Some(self.bytes_today as f64),
            ),
            figure("robot_twins", "Refused robots that use its name", Some(self.twins as f64)),
            figure(
                "robot_open_incidents",
                "Incidents that nobody has reviewed",
                Some(self.open_incidents as f64),
            ),
        ]
    }
}

/// Runs a call of the [`Fleet`] on a blocking thread. `None` if the server has none.
pub(crate) async fn call<T: Send + 'static>(
    context: &ServerContext,
    work: impl FnOnce(&dyn Fleet) -> Result<T, FleetError> + Send + 'static,
) -> Result<Option<T>, ApiError> {
    let Some(fleet) = context.embedding.fleet.clone() else { return Ok(None) };
    let outcome = tokio::task::spawn_blocking(move || work(&*fleet)).await;
    Ok(Some(outcome.map_err(ApiError::internal)??))
}

/// The robots, with their open incidents.
pub(crate) async fn robots(context: &Arc<ServerContext>) -> Result<Vec<Robot>, ApiError> {
    let mut robots = call(context, |fleet| fleet.robots()).await?.unwrap_or_default();
    if robots.is_empty() {
        return Ok(robots);
    }

    // The links matter most when the server is too busy for a query, so the last counts stand in.
    let filter = IncidentFilter { limit: MAX_INCIDENTS, ..IncidentFilter::default() };
    match incidents::find(context, filter).await {
        Ok(found) => {
            let mut counts: HashMap<String, u64> = HashMap::new();
            for open in found.incidents.iter().filter(|incident| incident.verdict == "unreviewed") {
                let robot = open.point.split('/').next().unwrap_or_default();
                *counts.entry(robot.to_owned()).or_default() += 1;
            }
            *context.open_incidents.lock() = counts;
        }
        Err(error) => tracing::debug!("the robots' incidents are not counted: {}", error.text()),
    }
    add_open_incidents(context, &mut robots);
    Ok(robots)
}

fn add_open_incidents(context: &ServerContext, robots: &mut [Robot]) {
    let counts = context.open_incidents.lock();
    for robot in robots {
        robot.open_incidents = counts.get(&robot.robot).copied().unwrap_or(0);
    }
}

/// It blocks.
pub(crate) fn metrics(context: &ServerContext) -> Vec<Metric> {
    let robots = context.embedding.fleet.as_ref().and_then(|fleet| fleet.robots().ok());
    let mut robots = robots.unwrap_or_default();
    add_open_incidents(context, &mut robots);

    let mut metrics = Vec::new();
    for robot in robots {
        let labels = vec![("robot".to_owned(), robot.robot.clone())];
        for Figure { metric, help, value } in robot.figures(now_ns()) {
            metrics.extend(value.map(|value| Metric {
                name: metric,
                help,
                labels: labels.clone(),
                value,
            }));
        }
        if let Some(version) = robot.version {
            let labels = [labels, vec![("version".to_owned(), version)]].concat();
            metrics.push(Metric {
                name: "robot_version",
                help: "1, with its release",
                labels,
                value: 1.0,
            });
        }
    }
    metrics
}

/// What is wrong with the robots. It blocks.
pub(crate) fn troubles(context: &ServerContext) -> Vec<String> {
    const AWAY_AFTER_NS: i64 = 600_000_000_000;
    const LOW_DISK_BYTES: u64 = 500_000_000;

    let robots = context.embedding.fleet.as_ref().and_then(|fleet| fleet.robots().ok());
    let mut troubles = Vec::new();
    for Robot { robot, last_contact_ns, free_bytes, twins, .. } in robots.unwrap_or_default() {
        if last_contact_ns.is_some_and(|time| now_ns().saturating_sub(time) > AWAY_AFTER_NS) {
            troubles.push(format!("robot {robot} has not been heard for over ten minutes"));
        }
        if free_bytes.is_some_and(|free| free < LOW_DISK_BYTES) {
            troubles.push(format!("robot {robot} has less than 500 MB free"));
        }
        if twins > 0 {
            troubles.push(format!("a second robot calls itself {robot}, and is refused"));
        }
    }
    troubles
}

/// Writes the robots' rows. It never returns, unless the server has no fleet.
pub(crate) async fn keep_table(context: Arc<ServerContext>) {
    let mut is_failing = false;
    while context.embedding.fleet.is_some() {
        tokio::time::sleep(ROW_INTERVAL).await;
        let outcome = write_present_rows(&context).await;
        if let Err(error) = &outcome
            && !is_failing
        {
            tracing::warn!("the table {TABLE} gets no rows: {}", error.text());
        }
        is_failing = outcome.is_err();
    }
}

async fn write_present_rows(context: &Arc<ServerContext>) -> Result<(), ApiError> {
    let robots = robots(context).await?;
    if robots.is_empty() {
        return Ok(());
    }
    let store = context.store.clone();
    let written = tokio::task::spawn_blocking(move || write_rows(&store, &robots)).await;
    Ok(written.map_err(ApiError::internal)??)
}

fn write_rows(store: &Store, robots: &[Robot]) -> Result<(), StoreError> {
    let now = now_ns();
    let mut batch = store.routed_batch();
    // This exempts the batch from the rules that other writes pass through.
    batch.release();
    let rows = batch.rows(&incidents::default_table(store, TABLE));
    for robot in robots {
        let numbers =
            robot.figures(now).into_iter().filter_map(|Figure { metric, value, .. }| {
                Some((metric.trim_start_matches("robot_"), Value::Float(value?)))
            });
        let version = robot.version.as_deref().map(|version| ("version", Value::Text(version)));
        for (name, value) in numbers.chain(version).chain([("link", Value::Text(&robot.link))]) {
            let column = rows.column(name, value.kind());
            rows.set(column, value);
        }
        let series = rows.series([("point", &*robot.robot)]);
        rows.end(series, now);
    }
    store.write(batch).map(drop)
}
