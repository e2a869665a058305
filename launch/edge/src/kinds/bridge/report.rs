//! Turns a bridge's status into the report of a node.
//!
//! In the status, a "flow" is one topic from one site. The `why` of a site says why it is not
//! connected, and that of a flow says why it is blocked.

use std::collections::BTreeMap;
use std::time::Instant;

use tidewire_bridge::{Flow, Status};

use crate::base::report_pace::ReportPace;
use crate::base::{Report, output};

/// The report of a running bridge. An idle link's status differs from the last one only in times and
/// rates. Those are taken over ever more seldom, so that the launcher is left alone.
pub struct LatestReport {
    is_durable: bool,
    hands_over: bool,
    status: Option<Status>,
    taken_over_at: Instant,
    pace: ReportPace,
}

impl LatestReport {
    pub fn new(is_durable: bool, hands_over: bool) -> Self {
        Self {
            is_durable,
            hands_over,
            status: None,
            taken_over_at: Instant::now(),
            pace: ReportPace::new(),
        }
    }

    pub fn update(&mut self, status: &Status) {
        if self.status.as_ref().is_none_or(|last| last.news() != status.news()) {
            self.pace.restart();
        }
        if Instant::now() >= self.pace.repeat_due(self.taken_over_at) {
            self.taken_over_at = Instant::now();
            self.status = Some(status.clone());
        }
    }

    pub fn get(&self) -> Report {
        let Some(status) = &self.status else { return Report::default() };
        let mut report = report(status, self.is_durable);
        if self.hands_over {
            report.details["unpublished"] = serde_json::json!(unpublished(status));
        }
        report
    }
}

/// The samples of other sites that are in the log and were not written onto the bus, by topic.
fn unpublished(status: &Status) -> BTreeMap<&str, u64> {
    let mut by_topic = BTreeMap::new();
    for flow in status.topics.iter().filter(|flow| flow.from != status.site) {
        let dropped: u64 = flow.dropped.iter().map(|loss| loss.samples).sum();
        *by_topic.entry(local_name(flow)).or_default() += flow.waiting.samples + dropped;
    }
    by_topic
}

fn local_name(flow: &Flow) -> &str {
    flow.published_as.as_ref().unwrap_or(&flow.topic)
}

pub fn report(status: &Status, is_durable: bool) -> Report {
    let mut report = Report { ready: true, note: note(status), ..Report::default() };
    if is_durable {
        report.bytes_on_disk = status.log_bytes;
    }
    // The node counts as the writer of what other sites have sent to this one.
    for flow in status.topics.iter().filter(|flow| flow.from != status.site && flow.written > 0) {
        report.topics.entry(local_name(flow).to_owned()).or_default().written += flow.written;
    }
    report.details = serde_json::json!(status);
    report
}

/// The status line: connected and lagging sites, and blocked, dropped and refused samples.
fn note(status: &Status) -> String {
    let mut notes = Vec::new();
    let connected = status.sites.iter().filter(|site| site.why.is_none());
    let connected: Vec<&str> = connected.map(|site| &*site.site).collect();
    if !connected.is_empty() {
        notes.push(format!("connected to {}", connected.join(", ")));
    }
    for site in &status.sites {
        match &site.why {
            Some(why) if site.behind.samples > 0 => {
                let samples = output::number(site.behind.samples, "sample");
                notes.push(format!("{} lacks {samples}: {why}", site.site));
            }
            Some(why) => notes.push(format!("{}: {why}", site.site)),
            None => {}
        }
    }

    for flow in &status.topics {
        if let Some(why) = &flow.why {
            notes.push(format!("{} waits: {why}", flow.topic));
        }
    }

    let dropped: u64 =
        status.topics.iter().flat_map(|flow| &flow.dropped).map(|loss| loss.samples).sum();
    if dropped > 0 {
        notes.push(format!("{} dropped", output::number(dropped, "sample")));
    }
    if status.refused > 0 {
        notes.push(format!(
            "{} of zenoh programs refused",
            output::number(status.refused, "sample")
        ));
    }
    notes.extend(status.troubles.iter().cloned());
    notes.join("; ")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_note_lists_sites_losses_and_blocked_topics() {
        assert_eq!(note(&Status::default()), "");
        let status = json!({
            "sites": [{"site": "yard"}, {"site": "ship", "why": "the link is down", "behind": {"samples": 2}}],
            "topics": [{"topic": "health", "why": "a reader is slow", "dropped": [{"samples": 7}]}],
            "refused": 3,
        });
        assert_eq!(
            note(&serde_json::from_value(status).unwrap()),
            "connected to yard; ship lacks 2 samples: the link is down; health waits: a reader is slow; 7 samples dropped; \
             3 samples of zenoh programs refused"
        );
    }
}
