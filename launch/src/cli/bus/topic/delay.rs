//! `tidewire topic delay`: the age of samples at reception.

use serde_json::json;

use super::measure::{Measured, View, time_of, us};
use super::stats::Summary;
use crate::base::output::count;

pub const VIEW: View = View {
    name: "topic-delay",
    headers: &[">MEAN?", ">P50", ">P99", ">MIN", ">MAX", ">NEGATIVE", ">SAMPLES", "CLOCKS"],
    cells: |topic, stats, _| {
        vec![
            time_of(stats.delay.mean()),
            time_of(stats.delay.quantile(0.5)),
            time_of(stats.delay.quantile(0.99)),
            time_of(stats.delay.min()),
            time_of(stats.delay.max()),
            count(stats.delay.negative()),
            count(topic.stats.total()),
            if same_clock(topic) { "one" } else { "two" }.to_owned(),
        ]
    },
    json: |topic, stats, _| {
        json!({
            "samples": topic.stats.total(),
            "delay_us_mean": us(stats.delay.mean()),
            "delay_us_p50": us(stats.delay.quantile(0.5)),
            "delay_us_p99": us(stats.delay.quantile(0.99)),
            "delay_us_min": us(stats.delay.min()),
            "delay_us_max": us(stats.delay.max()),
            "negative": stats.delay.negative(),
            "same_clock": same_clock(topic),
        })
    },
    note,
};

/// Whether every writer reads this host's clock.
fn same_clock(topic: &Measured) -> bool {
    topic.info.writers.iter().all(|writer| writer.local)
}

/// Explains how the clocks affect the measurements.
fn note(counts: &[(&Measured, Summary)]) -> Option<String> {
    let negative = counts.iter().any(|(_, stats)| stats.delay.negative() > 0);
    let remote = counts.iter().any(|(topic, _)| !same_clock(topic));
    let mut text = match (negative, remote) {
        (false, false) => return None,
        (true, true) => {
            "negative: the writer's clock is ahead of this host's by more than the sample took; "
        }
        (true, false) => {
            "negative: the writer sets its own source times, or this host's clock was set back; "
        }
        (false, true) => "",
    }
    .to_owned();
    if remote {
        text.push_str(
            "two clocks: a delay includes their offset; synchronise them with PTP or chrony (`chronyc tracking` shows the offset)",
        );
    }
    Some(text.trim_end_matches("; ").to_owned())
}
