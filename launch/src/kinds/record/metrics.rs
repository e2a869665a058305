//! Turns a recorder's counters into metrics and troubles.

use std::sync::{Arc, OnceLock};

use tidewire_capture::{StatsHandle, TopicStats};
use tidewire_edge::base::output;
use tidewire_edge::kinds::record::plausible;
use tidewire_server::Metric;
use tidewire_server::trouble::{Monitored, Trouble, TroubleKind};

use crate::kinds::shared::metrics::label;

/// The topics that a recorder reads from the bus. They are known once it has started.
pub struct RecordedTopics(pub Arc<OnceLock<StatsHandle>>);

impl RecordedTopics {
    fn topics(&self) -> Vec<TopicStats> {
        self.0.get().map(|recorder| recorder.get().topics).unwrap_or_default()
    }
}

impl Monitored for RecordedTopics {
    fn metrics(&self) -> Vec<Metric> {
        let topics = self.topics();
        let mut metrics: Vec<Metric> = topics.iter().flat_map(topic_metrics).collect();
        metrics.extend(topics.iter().flat_map(latency_metrics));
        metrics.push(Metric {
            name: "queued_bytes",
            help: "Memory that holds samples on their way to the disk",
            labels: Vec::new(),
            value: tidewire_memory::used() as f64,
        });
        metrics
    }

    fn troubles(&self) -> Vec<Trouble> {
        let troubles =
            self.topics().into_iter().filter_map(|TopicStats { topic, lost, .. }| {
                Trouble::counted(TroubleKind::LostSamples, &topic, lost, || {
                    format!("topic {topic} has lost {}", output::number(lost, "sample"))
                })
            });
        troubles.collect()
    }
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
