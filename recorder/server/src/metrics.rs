//! Metrics for `/metrics`: the server's own, and those of the program that embeds it.
//!
//! This file collects them, and `routes::metrics` renders them for Prometheus.

use std::fmt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::StatusCode;
use prometheus_client::encoding::EncodeLabelSet;
use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::histogram::Histogram;

/// One sample of a gauge or counter.
///
/// Its name is the Prometheus name without the prefix `tidewire_`.
#[derive(Clone, Debug, PartialEq)]
pub struct Metric {
    /// The name, such as `topic_lost_total`. Names that end in `_total` are counters.
    pub name: &'static str,
    pub help: &'static str,
    /// Labels, such as the topic.
    pub labels: Vec<(String, String)>,
    pub value: f64,
}

/// Supplies further metrics. It is called on each scrape.
///
/// ```
/// use tidewire_server::{Metric, MetricSource, ServerOptions};
///
/// let lost = || vec![Metric { name: "lost_total", help: "Lost samples", labels: vec![], value: 0.0 }];
/// let options = ServerOptions { figures: MetricSource::new(lost), ..ServerOptions::default() };
/// ```
#[derive(Clone)]
pub struct MetricSource(Arc<dyn Fn() -> Vec<Metric> + Send + Sync>);

impl MetricSource {
    /// Wraps a function that returns the current metrics.
    pub fn new(metrics: impl Fn() -> Vec<Metric> + Send + Sync + 'static) -> Self {
        Self(Arc::new(metrics))
    }

    pub(crate) fn get(&self) -> Vec<Metric> {
        (self.0)()
    }
}

impl Default for MetricSource {
    fn default() -> Self {
        Self::new(Vec::new)
    }
}

impl fmt::Debug for MetricSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Figures")
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
pub struct RequestLabels {
    pub path: &'static str,
    pub status: u16,
}

/// Request and point counters since the server started.
#[derive(Clone, Debug)]
pub struct HttpMetrics {
    pub started: Instant,
    pub requests: Family<RequestLabels, Counter>,
    pub request_seconds: Histogram,
    pub points_stored: Counter,
    pub points_refused: Counter,
    /// Counts the points that overwrote a value of their own request.
    pub points_overwritten: Counter,
    /// Counts the requests whose timestamps look like another unit than the one they were read in.
    pub writes_suspect_precision: Counter,
}

impl Default for HttpMetrics {
    fn default() -> Self {
        let bucket_seconds = [0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1.0, 3.0, 10.0, 30.0];
        Self {
            started: Instant::now(),
            requests: Family::default(),
            request_seconds: Histogram::new(bucket_seconds),
            points_stored: Counter::default(),
            points_refused: Counter::default(),
            points_overwritten: Counter::default(),
            writes_suspect_precision: Counter::default(),
        }
    }
}

/// The values of the label `path`. Unknown paths share one value, to bound the cardinality.
const ROUTES: &[&str] = &[
    "/ingest",
    "/write",
    "/query",
    "/ping",
    "/health",
    "/metrics",
    "/openapi.json",
    "/api/v1/sql",
    "/api/v1/fleet",
    "/api/v1/fleet/requests",
    "/api/v1/subscribe",
    "/api/v1/foxglove",
    "/api/v1/boards",
    "/api/v1/annotations",
    "/api/v1/links",
    "/api/v1/schema",
    "/api/v1/schema/tags",
    "/api/v1/incidents",
    "/api/v1/incidents/review",
    "/api/v1/alerts",
    "/api/v1/alerts/spans",
    "/api/v1/problems",
    "/api/v1/graph",
    "/api/v1/import",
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

/// The label value for a requested path.
pub fn route_label(requested: &str) -> &'static str {
    match ROUTES.iter().find(|path| **path == requested) {
        Some(path) => path,
        None if requested.starts_with("/arrow.flight.protocol.FlightService/") => "Flight",
        None => "other",
    }
}

impl HttpMetrics {
    pub fn record_request(&self, path: &'static str, status: StatusCode, took: Duration) {
        self.requests.get_or_create(&RequestLabels { path, status: status.as_u16() }).inc();
        self.request_seconds.observe(took.as_secs_f64());
    }
}
