//! Turns a recorder's counters into metrics for `/metrics`.

use std::sync::{Arc, OnceLock};

use tidewire_capture::{StatsHandle, TopicStats};
use tidewire_edge::base::Counts;
use tidewire_edge::kinds::record::plausible;
use tidewire_server::{Metric, MetricSource};

use crate::kinds::shared::metrics::{self, label};
use crate::kinds::shared::rules::RowRules;

/// The node's part of `/metrics`. The metrics of topics appear once `recorder` is set.
pub fn source(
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
        metrics.extend(metrics::of_nodes(&counts.neighbours()));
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
