//! What the server counts of itself, and what others add to it, for `/metrics`.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::StatusCode;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;

/// A number that is worth watching.
///
/// Its name is what Prometheus calls it, without `tidewire_` in front.
#[derive(Clone, Debug, PartialEq)]
pub struct Figure {
    /// Such as `topic_lost_total`: names that end in `_total` only grow.
    pub name: &'static str,
    /// What it counts, in a few words.
    pub help: &'static str,
    /// What tells figures of one name apart, such as the topic.
    pub labels: Vec<(String, String)>,
    /// How much it is now.
    pub value: f64,
}

/// Figures of whoever runs the server, asked for when somebody wants to know.
///
/// ```
/// use tidewire_server::{Figure, Figures, ServerOptions};
///
/// let lost = || vec![Figure { name: "lost_total", help: "Lost samples", labels: vec![], value: 0.0 }];
/// let options = ServerOptions { figures: Figures::new(lost), ..ServerOptions::default() };
/// ```
#[derive(Clone)]
pub struct Figures(Arc<dyn Fn() -> Vec<Figure> + Send + Sync>);

impl Figures {
    /// What this function gives.
    pub fn new(figures: impl Fn() -> Vec<Figure> + Send + Sync + 'static) -> Self {
        Self(Arc::new(figures))
    }

    pub(crate) fn get(&self) -> Vec<Figure> {
        (self.0)()
    }
}

impl Default for Figures {
    /// None.
    fn default() -> Self {
        Self::new(Vec::new)
    }
}

impl fmt::Debug for Figures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Figures")
    }
}

/// What tells requests apart.
#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct Kind {
    pub path: &'static str,
    pub status: u16,
}

/// Requests and points since the server was started.
#[derive(Clone, Debug)]
pub struct Counts {
    pub since: Instant,
    pub requests: Family<Kind, Counter>,
    pub seconds: Histogram,
    pub stored: Counter,
    pub refused: Counter,
}

impl Default for Counts {
    fn default() -> Self {
        let bounds = [0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0];
        Self {
            since: Instant::now(),
            requests: Family::default(),
            seconds: Histogram::new(bounds),
            stored: Counter::default(),
            refused: Counter::default(),
        }
    }
}

/// Paths that are told apart. There are no others, but people ask for them.
const PATHS: [&str; 21] = [
    "/ingest",
    "/write",
    "/query",
    "/ping",
    "/health",
    "/metrics",
    "/openapi.json",
    "/api/v1/sql",
    "/api/v1/subscribe",
    "/api/v1/foxglove",
    "/api/v1/boards",
    "/api/v1/recording.rrd",
    "/api/v1/collectd",
    "/api/v1/prom/write",
    "/api/v1/prom/read",
    "/api/v2/write",
    "/api/v2/query",
    "/api/v3/write_lp",
    "/tidewire.v1.Tidewire/Write",
    "/tidewire.v1.Tidewire/Query",
    "/tidewire.v1.Tidewire/Subscribe",
];

/// What stands for a path that was asked for.
pub fn path(asked: &str) -> &'static str {
    match PATHS.iter().find(|path| **path == asked) {
        Some(path) => path,
        None if asked.starts_with("/arrow.flight.protocol.FlightService/") => "Flight",
        None => "other",
    }
}

impl Counts {
    pub fn request(&self, path: &'static str, status: StatusCode, took: Duration) {
        self.requests.get_or_create(&Kind { path, status: status.as_u16() }).inc();
        self.seconds.observe(took.as_secs_f64());
    }
}
