//! `tidewire topic bw`: the columns for bandwidth and sample sizes. [`super::measure`] runs the
//! command.

use serde_json::{Value, json};

use super::measure::{MeasuredTopic, StatsView};
use super::stats::SampleSummary;
use crate::base::output::{bytes, count};

pub const VIEW: StatsView = StatsView {
    name: "topic-bw",
    headers: &[">BYTES", ">RATE", ">SIZE MIN", ">MEAN", ">P99?", ">MAX", ">SAMPLES", ">LOST"],
    cells,
    json: to_json,
    note: |_| None,
};

fn cells(topic: &MeasuredTopic, stats: &SampleSummary, now_ns: i64) -> Vec<String> {
    let (hz, bytes_per_s) = stats.rates(now_ns);
    let has_samples = stats.samples > 0;
    vec![
        format!("{}/s", bytes(bytes_per_s as u64)),
        format!("{hz:.1} Hz"),
        size_cell(has_samples.then_some(stats.smallest as i64)),
        size_cell(has_samples.then(|| stats.mean_size().round() as i64)),
        size_cell(stats.size.quantile(0.99)),
        size_cell(stats.size.max()),
        count(topic.stats.total()),
        count(topic.reader.lost()),
    ]
}

fn size_cell(size: Option<i64>) -> String {
    size.map_or_else(|| "-".to_owned(), |size| bytes(size as u64))
}

fn to_json(topic: &MeasuredTopic, stats: &SampleSummary, now_ns: i64) -> Value {
    let (hz, bytes_per_s) = stats.rates(now_ns);
    let has_samples = stats.samples > 0;
    json!({
        "samples": topic.stats.total(),
        "bytes_per_s": bytes_per_s,
        "hz": hz,
        "size_min": has_samples.then_some(stats.smallest),
        "size_mean": has_samples.then(|| stats.mean_size()),
        "size_p99": stats.size.quantile(0.99),
        "size_max": stats.size.max(),
        "lost": topic.reader.lost(),
    })
}
