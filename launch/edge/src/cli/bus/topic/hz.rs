//! `tidewire topic hz`: the columns for rate and jitter. [`super::measure`] runs the command.
//!
//! *Latency* is the time from a sample's source time to its reception, and a *gap* is the time
//! between two receptions.

use serde_json::{Value, json};

use super::measure::{MeasuredTopic, StatsView, duration_cell, to_micros};
use super::stats::SampleSummary;
use crate::base::output::count;

pub const VIEW: StatsView = StatsView {
    name: "topic-hz",
    headers: &[
        ">RATE",
        ">LATENCY P50",
        ">P99",
        ">GAP P50",
        ">GAP P99?",
        ">LONGEST",
        ">SAMPLES",
        ">LOST",
    ],
    cells,
    json: to_json,
    note: |_| None,
};

fn cells(topic: &MeasuredTopic, stats: &SampleSummary, now_ns: i64) -> Vec<String> {
    let (hz, _) = stats.rates(now_ns);
    vec![
        format!("{hz:.1} Hz"),
        duration_cell(stats.delay.quantile(0.5)),
        duration_cell(stats.delay.quantile(0.99)),
        duration_cell(stats.gap.quantile(0.5)),
        duration_cell(stats.gap.quantile(0.99)),
        duration_cell(stats.gap.max()),
        count(topic.stats.total()),
        count(topic.reader.lost()),
    ]
}

fn to_json(topic: &MeasuredTopic, stats: &SampleSummary, now_ns: i64) -> Value {
    let (hz, bytes_per_s) = stats.rates(now_ns);
    json!({
        "samples": topic.stats.total(),
        "hz": hz,
        "bytes_per_s": bytes_per_s,
        "latency_us_p50": to_micros(stats.delay.quantile(0.5)),
        "latency_us_p99": to_micros(stats.delay.quantile(0.99)),
        "gap_us_p50": to_micros(stats.gap.quantile(0.5)),
        "gap_us_p99": to_micros(stats.gap.quantile(0.99)),
        "gap_us_max": to_micros(stats.gap.max()),
        "lost": topic.reader.lost(),
    })
}
