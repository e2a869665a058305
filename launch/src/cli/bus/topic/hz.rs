//! `tidewire topic hz`: rate and jitter.

use serde_json::json;

use super::measure::{View, time_of, us};
use crate::base::output::count;

pub const VIEW: View = View {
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
    cells: |topic, stats, now| {
        vec![
            format!("{:.1} Hz", stats.rates(now).0),
            time_of(stats.delay.quantile(0.5)),
            time_of(stats.delay.quantile(0.99)),
            time_of(stats.gap.quantile(0.5)),
            time_of(stats.gap.quantile(0.99)),
            time_of(stats.gap.max()),
            count(topic.stats.total()),
            count(topic.reader.lost()),
        ]
    },
    json: |topic, stats, now| {
        let (hz, rate) = stats.rates(now);
        json!({
            "samples": topic.stats.total(),
            "hz": hz,
            "bytes_per_s": rate,
            "latency_us_p50": us(stats.delay.quantile(0.5)),
            "latency_us_p99": us(stats.delay.quantile(0.99)),
            "gap_us_p50": us(stats.gap.quantile(0.5)),
            "gap_us_p99": us(stats.gap.quantile(0.99)),
            "gap_us_max": us(stats.gap.max()),
            "lost": topic.reader.lost(),
        })
    },
    note: |_| None,
};
