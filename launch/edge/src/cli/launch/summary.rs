//! Prints the summary at the end of `tidewire up` and `tidewire demo`, as text or as JSON.
//!
//! Its core is the audit of sample counts: for each topic, as many samples should have been
//! received, recorded and found by a query as were written. The summary also scores the detectors
//! against the faults that simulators have injected, and lists what went wrong.

use std::path::Path;

use serde_json::json;
use tidewire_resources::report::Line;

use super::latency;
use crate::base::output::{self, GREEN, RED, YELLOW, count, paint, plain};
use crate::up::run::{Outcome, RunDisplay};
use crate::up::supervisor::STEPS;

/// Prints one line of JSON to standard output, and the notes to standard error.
pub fn print_json(outcome: &Outcome, is_success: bool, with_latency: bool) {
    let mut summary = json!(outcome.summary);
    summary["ok"] = json!(is_success);
    summary["failures"] = json!(outcome.failures);
    summary["nodes"] = json!(outcome.nodes);
    summary["steps"] = json!(outcome.changes);
    if with_latency {
        summary["latency"] = json!(outcome.latencies.lines());
    }
    output::say(&summary.to_string());
    for line in notes(outcome) {
        output::note(&line);
    }
}

pub fn print_text(outcome: &Outcome, run_dir: &Path, display: RunDisplay) {
    if outcome.summary.topics.is_empty() {
        output::say("");
    } else {
        print_counts(outcome);
        output::say(&detection_score(outcome));
    }
    for line in notes(outcome) {
        output::say(&paint(YELLOW, &output::plain_lines(&line)));
    }
    for line in &outcome.served {
        output::say(&plain(line));
    }
    if display.resources && outcome.changes > 0 {
        let steps = output::number(outcome.changes, "step");
        output::say(&format!(
            "the resource manager made {steps} after the start: {}",
            run_dir.join(STEPS).display()
        ));
    }
    if !outcome.latencies.lines().is_empty() {
        output::say(&format!("latency report: {}", run_dir.join(latency::HTML_FILE).display()));
    }
}

fn print_counts(outcome: &Outcome) {
    let summary = &outcome.summary;
    let rows = summary.topics.iter().map(|counts| {
        let verdict =
            if counts.counts_match() { paint(GREEN, "balanced") } else { paint(RED, "OFF") };
        vec![
            counts.site.clone(),
            plain(&counts.topic).into_owned(),
            count(counts.written),
            count(counts.received),
            count(counts.recorded),
            count(counts.queried),
            verdict,
        ]
    });
    let headers = ["SITE", "TOPIC", ">WRITTEN", ">RECEIVED", ">RECORDED", ">QUERIED", ""];
    output::print(&format!("\n{}", output::painted_table(&headers, rows)));

    output::say(&format!(
        "\n{:.0} samples/s, {:.1} bytes per sample on disk",
        summary.samples_per_s, summary.bytes_per_sample,
    ));
}

/// Compares the anomalies that detectors have reported with the injected faults.
fn detection_score(outcome: &Outcome) -> String {
    let score = &outcome.summary.anomalies;
    if score.injected == 0 {
        // The data has labels of its own, or there is none, so no anomaly can be called false.
        return match score.false_alarms {
            1 => "1 anomaly; no injected fault to compare it with".to_owned(),
            anomalies => format!("{anomalies} anomalies; no injected fault to compare them with"),
        };
    }
    let delay =
        score.delay_ms_p50.map_or_else(String::new, |ms| format!(", median delay {ms:.0} ms"));
    format!(
        "{} injected: {} found, {} missed; {}{delay}",
        output::number(score.injected as u64, "fault"),
        score.found,
        score.missed,
        output::number(score.false_alarms as u64, "false alarm")
    )
}

/// One line for each thing that went wrong, whether or not it fails the run.
fn notes(outcome: &Outcome) -> Vec<String> {
    let mut lines = outcome.why_empty.clone();
    for gap in &outcome.gaps {
        let duplicates = match gap.again {
            0 => String::new(),
            samples => format!(", {} recorded twice (TRANSIENT_LOCAL history)", count(samples)),
        };
        lines.push(format!(
            "{} was down for {:.1} s: {} samples not recorded{duplicates}",
            gap.node,
            gap.down.as_secs_f64(),
            count(gap.missing)
        ));
    }
    lines.extend(outcome.warnings.iter().cloned());
    lines.extend(outcome.latencies.lines().iter().filter_map(missed_deadline_note));
    lines.extend(outcome.failures.iter().map(|failure| failure.text.clone()));
    lines.extend(outcome.problems.iter().map(|problem| format!("could not be queried: {problem}")));
    lines
}

fn missed_deadline_note(line: &Line) -> Option<String> {
    let missed = line.missed.filter(|missed| *missed > 0)?;
    let unit = if line.topic.is_empty() {
        "cycles".to_owned()
    } else {
        format!("samples of {}", line.topic)
    };
    Some(format!(
        "{} missed its deadline for {} of {} {unit}",
        line.node,
        count(missed),
        count(line.samples)
    ))
}
