//! Turns a recorder's counters into its report for the launcher or the terminal.

use serde_json::{Value, json};
use tidewire_bus::{Guid, Participant};
use tidewire_capture::{CaptureStats, StatsHandle, TopicStats};

use super::database::Details;
use crate::base::control::SOCKET_ENV;
use crate::base::{Counts, Report, TopicReport};

/// No sample is in flight for an hour. A larger value means that the samples carry another time
/// than that of their writing.
const MAX_LATENCY_NS: i64 = 3_600_000_000_000;

/// The sources of a recorder's report.
#[derive(Clone)]
pub struct RecorderReporter {
    pub recorder: StatsHandle,
    pub guid_prefix: Option<String>,
    pub database: Details,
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
        let mut details = (self.database)();
        if let Some(prefix) = &self.guid_prefix {
            details["prefix"] = prefix.as_str().into();
        }
        if let Some(why) = &stats.refusing {
            details["refusing"] = why.as_str().into();
        }
        if stats.topics.is_empty()
            && let Some(reach) = self.recorder.reach()
        {
            details["looked"] = reach.into();
        }
        let skipped = self.recorder.skipped();
        if !skipped.is_empty() {
            details["skipped"] = json!(skipped);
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

/// A latency, unless it is too large to be one.
pub fn plausible(latency_ns: Option<i64>) -> Option<i64> {
    latency_ns.filter(|ns| *ns < MAX_LATENCY_NS)
}
