//! Turns a recorder's counters into its report for the launcher or the terminal, and into metrics
//! for `/metrics`.

use std::sync::{Arc, OnceLock};

use serde_json::{Value, json};
use tidewire_bus::{Guid, Participant};
use tidewire_capture::{CaptureStats, StatsHandle, TopicStats};
use tidewire_cluster::View;
use tidewire_server::{Metric, MetricSource};

use crate::base::control::SOCKET_ENV;
use crate::base::neighbour::{self, label};
use crate::base::{Counts, Report, TopicReport};
use crate::kinds::shared::cluster;
use crate::kinds::shared::rules::RowRules;

/// No sample is in flight for an hour. A larger value means that the samples carry another time
/// than that of their writing.
const MAX_LATENCY_NS: i64 = 3_600_000_000_000;

/// The sources of a recorder's report.
#[derive(Clone)]
pub struct RecorderReporter {
    pub recorder: StatsHandle,
    /// The address of the HTTP server as a JSON object, or null without one.
    pub http: Value,
    pub guid_prefix: Option<String>,
    pub rules: RowRules,
    pub cluster: Option<View>,
}

impl RecorderReporter {
    /// Has the node report the running recorder's counters from now on.
    pub fn provide_live(&self, counts: &Counts) {
        let reporter = self.clone();
        counts.provide(move || reporter.report(&reporter.recorder.get()));
    }

    /// Has the node report `stats` from now on.
    pub fn provide_fixed(&self, counts: &Counts, stats: CaptureStats) {
        let reporter = self.clone();
        counts.provide(move || reporter.report(&stats));
    }

    fn report(&self, stats: &CaptureStats) -> Report {
        let topics = stats.topics.iter().map(|topic| (topic.topic.clone(), topic_report(topic)));
        let lag_ns = stats.topics.iter().map(|topic| topic.lag_ns).max().unwrap_or(0);
        let problem = stats.refusing.as_ref().or(stats.problems.last());
        Report {
            ready: true,
            topics: topics.collect(),
            lag_ms: lag_ns as f64 / 1e6,
            bytes_on_disk: stats.bytes_on_disk,
            note: problem.cloned().unwrap_or_default(),
            details: self.details(stats),
        }
    }

    /// The result stays null if there is nothing to tell. Assigning a key turns null into an
    /// object.
    fn details(&self, stats: &CaptureStats) -> Value {
        let mut details = self.http.clone();
        if let Some(prefix) = &self.guid_prefix {
            details["prefix"] = prefix.as_str().into();
        }
        let rules = self.rules.details();
        if !rules.is_null() {
            details["rules"] = rules;
        }
        let skipped = self.recorder.skipped();
        if !skipped.is_empty() {
            details["skipped"] = json!(skipped);
        }
        if let Some(view) = &self.cluster {
            details["cluster"] = cluster::describe(view).into();
        }
        if let Some(snapshot) = stats.snapshot {
            details["snapshot"] = json!(snapshot);
        }
        details
    }
}

/// The participant's GUID prefix, if a launcher runs this node. The launcher passes it to sources
/// on other hosts, which identify the recorder by it.
pub fn guid_prefix_for_launcher(participant: &Participant) -> Option<String> {
    let has_launcher = std::env::var_os(SOCKET_ENV).is_some();
    has_launcher.then(|| Guid::prefix_text(&participant.guid_prefix()))
}

fn topic_report(topic: &TopicStats) -> TopicReport {
    let latency_us = match (plausible(topic.latency.p50_ns), plausible(topic.latency.p99_ns)) {
        (Some(p50_ns), Some(p99_ns)) => Some([p50_ns as f64 / 1e3, p99_ns as f64 / 1e3]),
        _ => None,
    };
    TopicReport {
        received: topic.received,
        lost: topic.lost,
        filtered: topic.filtered,
        refused: topic.rejected,
        recorded: topic.acknowledged,
        bytes: topic.bytes,
        latency_us,
        ..TopicReport::default()
    }
}

fn plausible(latency_ns: Option<i64>) -> Option<i64> {
    latency_ns.filter(|ns| *ns < MAX_LATENCY_NS)
}

/// The node's part of `/metrics`. The metrics of topics appear once `recorder` is set.
pub fn metric_source(
    recorder: &Arc<OnceLock<StatsHandle>>,
    counts: &Counts,
    rules: &RowRules,
) -> MetricSource {
    let recorder = recorder.clone();
    let counts = counts.clone();
    let rules = rules.clone();
    MetricSource::new(move || {
        let mut metrics = Vec::new();
        if let Some(recorder) = recorder.get() {
            let topics = recorder.get().topics;
            metrics.extend(topics.iter().flat_map(topic_metrics));
            metrics.extend(topics.iter().flat_map(latency_metrics));
        }
        metrics.extend(neighbour::metrics(&counts.neighbours()));
        metrics.extend(rules.metrics());
        metrics.push(Metric {
            name: "queued_bytes",
            help: "Memory that holds samples on their way to the disk",
            labels: Vec::new(),
            value: tidewire_memory::used() as f64,
        });
        metrics
    })
}

fn topic_metrics(topic: &TopicStats) -> [Metric; 3] {
    let labels = vec![label("topic", &topic.topic)];
    let metric = |name, help, value| Metric { name, help, labels: labels.clone(), value };
    let lag_s = topic.lag_ns as f64 / 1e9;
    [
        metric("topic_received_total", "Samples received from the bus", topic.received as f64),
        metric("topic_lost_total", "Samples lost on the bus", topic.lost as f64),
        metric("topic_lag_seconds", "Age of the oldest sample that is not on disk", lag_s),
    ]
}

fn latency_metrics(topic: &TopicStats) -> Vec<Metric> {
    let mut metrics = Vec::new();
    for (quantile, latency_ns) in [("0.5", topic.latency.p50_ns), ("0.99", topic.latency.p99_ns)] {
        let Some(latency_ns) = plausible(latency_ns) else { continue };
        metrics.push(Metric {
            name: "topic_latency_seconds",
            help: "Time from writing a sample to its reception",
            labels: vec![label("topic", &topic.topic), label("quantile", quantile)],
            value: latency_ns as f64 / 1e9,
        });
    }
    metrics
}
