//! `tidewire topic bw`: bandwidth and sample sizes.

use serde_json::json;

use super::measure::View;
use crate::base::output::{bytes, count};

pub const VIEW: View = View {
    name: "topic-bw",
    headers: &[">BYTES", ">RATE", ">SIZE MIN", ">MEAN", ">P99?", ">MAX", ">SAMPLES", ">LOST"],
    cells: |topic, stats, now| {
        let (hz, rate) = stats.rates(now);
        let size = |size: Option<i64>| size.map_or_else(|| "-".to_owned(), |n| bytes(n as u64));
        let some = (stats.samples > 0).then_some(());
        vec![
            format!("{}/s", bytes(rate as u64)),
            format!("{hz:.1} Hz"),
            size(some.map(|()| stats.smallest as i64)),
            size(some.map(|()| stats.mean_size().round() as i64)),
            size(stats.size.quantile(0.99)),
            size(stats.size.max()),
            count(topic.stats.total()),
            count(topic.reader.lost()),
        ]
    },
    json: |topic, stats, now| {
        let (hz, rate) = stats.rates(now);
        let some = (stats.samples > 0).then_some(());
        json!({
            "samples": topic.stats.total(),
            "bytes_per_s": rate,
            "hz": hz,
            "size_min": some.map(|()| stats.smallest),
            "size_mean": some.map(|()| stats.mean_size()),
            "size_p99": stats.size.quantile(0.99),
            "size_max": stats.size.max(),
            "lost": topic.reader.lost(),
        })
    },
    note: |_| None,
};
