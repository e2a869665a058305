//! What `tidewire record` prints: notices and a progress line while it runs, and counts at its end.
//!
//! All of it comes from the recorder's [`Report`], whose `details` are free-form JSON. In *snapshot
//! mode* the recorder holds samples in memory, and writes them only on a trigger.

use std::time::Duration;

use serde_json::Value;

use super::notices::{print_address, report_cluster, report_failures};
use super::snapshot::{self, SnapshotNotices};
use crate::base::{Progress, Report, output};
use crate::kinds::record::Params;

/// A recorder that has found no writer for this long says where it looks.
const NO_WRITER_DELAY: Duration = Duration::from_secs(10);

/// Compares each report with the ones before, and tells the user what has changed.
pub struct RecorderMonitor<'a> {
    params: &'a Params,
    json: bool,
    has_keyboard: bool,
    progress: Progress,
    must_print_address: bool,
    cluster_state: Value,
    last_note: String,
    snapshots: SnapshotNotices,
    was_paused: bool,
    has_told_where_it_looks: bool,
}

impl<'a> RecorderMonitor<'a> {
    pub fn new(params: &'a Params, has_keyboard: bool, json: bool) -> Self {
        Self {
            params,
            json,
            has_keyboard,
            progress: Progress::new(json),
            must_print_address: params.http.is_some(),
            cluster_state: Value::Null,
            last_note: String::new(),
            snapshots: SnapshotNotices::default(),
            was_paused: false,
            has_told_where_it_looks: false,
        }
    }

    pub fn update(&mut self, elapsed: Duration, report: &Report, is_paused: bool) {
        if self.must_print_address {
            self.must_print_address = false;
            print_address(&report.details);
        }
        report_cluster(&report.details, &mut self.cluster_state, &mut self.progress);

        if !report.note.is_empty() && report.note != self.last_note {
            self.last_note.clone_from(&report.note);
            self.notify(&format!("note: {}", report.note));
        }
        if let Some(text) = self.snapshots.next(&report.details, &self.params.dir) {
            self.notify(&text);
        }
        if elapsed >= NO_WRITER_DELAY
            && !self.has_told_where_it_looks
            && let Some(hint) = where_it_looked(report)
        {
            self.has_told_where_it_looks = true;
            self.notify(&hint);
        }
        if is_paused != self.was_paused {
            self.was_paused = is_paused;
            let paused = if self.has_keyboard { "paused; space resumes" } else { "paused" };
            self.notify(if is_paused { paused } else { "resumed" });
        }

        self.progress.show(|| {
            let status = status(self.params, report, is_paused);
            format!("{:.0} s  {status}", elapsed.as_secs_f64())
        });
    }

    /// Removes the progress line.
    pub fn finish(mut self) {
        self.progress.clear();
    }

    fn notify(&mut self, text: &str) {
        if !self.json {
            self.progress.clear();
            output::note(text);
        }
    }
}

fn status(params: &Params, report: &Report, is_paused: bool) -> String {
    if is_paused {
        let skipped = report.topics.keys().map(|topic| skipped(&report.details, topic)).sum();
        return format!("in a pause; {} samples skipped", output::count(skipped));
    }
    if let Some(buffered) = snapshot::buffered(&report.details) {
        return buffered;
    }
    if params.use_sim_time && report.topics.is_empty() {
        return "waiting for /clock".to_owned();
    }
    let recorded: u64 = report.topics.values().map(|topic| topic.recorded).sum();
    format!(
        "{} samples on disk, {}, of {}",
        output::count(recorded),
        output::bytes(report.bytes_on_disk),
        output::number(report.topics.len() as u64, "topic")
    )
}

/// Prints the counts of the final report, or what the recorder has waited for in vain.
pub fn print_summary(params: &Params, domain: u16, report: &Report) {
    if report.topics.is_empty() {
        let awaited = if params.use_sim_time {
            "message on /clock"
        } else if params.topic_types.is_empty() {
            "topic with a writer"
        } else {
            "topic of such a type"
        };
        output::say(&format!("no {awaited} appeared in domain {domain}: nothing recorded"));
        if let Some(hint) = where_it_looked(report) {
            output::note(&hint);
        }
        return;
    }

    output::print(&topic_table(params, report));
    output::say(&format!("{} in {}", output::bytes(report.bytes_on_disk), params.dir.display()));
    report_failures(&report.details["rules"], &params.dir);
    if let Some(buffered) = snapshot::buffered(&report.details) {
        output::say(&format!("not written: {buffered}"));
    }
}

/// Says where a recorder that has no topic has looked for writers.
fn where_it_looked(report: &Report) -> Option<String> {
    let reach = report.details["looked"].as_str()?;
    Some(format!(
        "note: no writer of the topics was found {reach}; for another domain or network, give \
         --domain, --interface or --peer"
    ))
}

/// The last three columns appear only where they apply.
fn topic_table(params: &Params, report: &Report) -> String {
    let has_filters = !params.filters.is_empty() || !params.max_hz.is_empty();
    let has_refused = report.topics.values().any(|topic| topic.refused > 0);
    let has_skipped = !report.details["skipped"].is_null();

    let mut headers = vec!["TOPIC", ">RECEIVED", ">RECORDED", ">LOST", ">PAYLOAD"];
    if has_filters {
        headers.push(">FILTERED");
    }
    if has_refused {
        headers.push(">REFUSED");
    }
    if has_skipped {
        headers.push(">SKIPPED");
    }

    let rows = report.topics.iter().map(|(name, topic)| {
        let mut row = vec![
            name.clone(),
            output::count(topic.received),
            output::count(topic.recorded),
            output::count(topic.lost),
            output::bytes(topic.bytes),
        ];
        if has_filters {
            row.push(output::count(topic.filtered));
        }
        if has_refused {
            row.push(output::count(topic.refused));
        }
        if has_skipped {
            row.push(output::count(skipped(&report.details, name)));
        }
        row
    });
    output::table(&headers, rows)
}

/// How many samples of a topic the pauses have skipped, from the details of a report.
fn skipped(details: &Value, topic: &str) -> u64 {
    details["skipped"][topic].as_u64().unwrap_or(0)
}
