//! `tidewire topic delay`: the columns for the age of samples at their reception.
//! [`super::measure`] runs the command.
//!
//! The age is the difference of the writer's clock and this host's, so it can be negative.

use serde_json::{Value, json};

use super::measure::{MeasuredTopic, StatsView, duration_cell, to_micros};
use super::stats::SampleSummary;
use crate::base::output::count;

pub const VIEW: StatsView = StatsView {
    name: "topic-delay",
    headers: &[">MEAN?", ">P50", ">P99", ">MIN", ">MAX", ">NEGATIVE", ">SAMPLES", "CLOCKS"],
    cells,
    json: to_json,
    note,
};

fn cells(topic: &MeasuredTopic, stats: &SampleSummary, _now_ns: i64) -> Vec<String> {
    vec![
        duration_cell(stats.delay.mean()),
        duration_cell(stats.delay.quantile(0.5)),
        duration_cell(stats.delay.quantile(0.99)),
        duration_cell(stats.delay.min()),
        duration_cell(stats.delay.max()),
        count(stats.delay.negative()),
        count(topic.stats.total()),
        if same_clock(topic) { "one" } else { "two" }.to_owned(),
    ]
}

fn to_json(topic: &MeasuredTopic, stats: &SampleSummary, _now_ns: i64) -> Value {
    json!({
        "samples": topic.stats.total(),
        "delay_us_mean": to_micros(stats.delay.mean()),
        "delay_us_p50": to_micros(stats.delay.quantile(0.5)),
        "delay_us_p99": to_micros(stats.delay.quantile(0.99)),
        "delay_us_min": to_micros(stats.delay.min()),
        "delay_us_max": to_micros(stats.delay.max()),
        "negative": stats.delay.negative(),
        "same_clock": same_clock(topic),
    })
}

/// Whether every writer reads this host's clock.
fn same_clock(topic: &MeasuredTopic) -> bool {
    topic.info.writers.iter().all(|writer| writer.local)
}

/// Explains how the clocks affect the measurements.
fn note(topics: &[(&MeasuredTopic, SampleSummary)]) -> Option<String> {
    let has_negative_delay = topics.iter().any(|(_, stats)| stats.delay.negative() > 0);
    let has_remote_writer = topics.iter().any(|(topic, _)| !same_clock(topic));

    let mut notes = Vec::new();
    if has_negative_delay {
        notes.push(if has_remote_writer {
            "negative: the writer's clock is ahead of this host's by more than the sample took"
        } else {
            "negative: the writer sets its own source times, or this host's clock was set back"
        });
    }
    if has_remote_writer {
        notes.push(
            "two clocks: a delay includes their offset; synchronise them with PTP or chrony \
             (`chronyc tracking` shows the offset)",
        );
    }
    if notes.is_empty() { None } else { Some(notes.join("; ")) }
}
