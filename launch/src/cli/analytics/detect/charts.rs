//! The charts of `tidewire detect data.csv`, for `--plot` and `--html`.
//!
//! A [`Finding`] is one anomaly: a time range in some fields, with a score. Its `like` is the most
//! similar earlier stretch of values. All lists of findings here are sorted by descending score.

use std::path::Path;

use tidewire_edge::base::output;
use tidewire_edge::base::output::count;
use tidewire_novelty::Finding;

use super::results::MAX_SHOWN;
use crate::cli::analytics::chart::{self, Chart, Mark, Page, terminal};
use crate::cli::analytics::incident::show::format_duration;
use crate::cli::analytics::series::SeriesTable;

/// A terminal gets at most this many charts, of this many lines.
const MAX_CHARTS: usize = 4;
const CHART_HEIGHT: usize = 8;

/// A close-up shows this many rows before and after its finding.
const CONTEXT_ROWS: usize = 60;

const HEADERS: [&str; 6] = ["START", "LASTS", "WHAT", "SCORE", "WORST AT", "FIELDS"];

/// Prints a chart for each of the most unusual fields.
pub fn plot(table: &SeriesTable, findings: &[Finding]) {
    for field in anomalous_fields(findings).into_iter().take(MAX_CHARTS) {
        output::say(&terminal(&overview(table, field, findings), chart::width(), CHART_HEIGHT));
    }
}

/// The HTML report: an overview of each field, the anomalous ones first, and then close-ups.
pub fn report_page(file: &Path, table: &SeriesTable, findings: &[Finding]) -> Page {
    let anomalous = anomalous_fields(findings);
    let normal = (0..table.field_count()).filter(|field| !anomalous.contains(field));
    let fields = anomalous.iter().copied().chain(normal);
    let overviews = fields.map(|field| (overview(table, field, findings), String::new()));
    let closeups =
        findings.iter().take(MAX_SHOWN).map(|finding| (closeup(table, finding), caption(finding)));

    let mut notes = table.notes.clone();
    notes.push(format!("{} found, highest score first", count(findings.len() as u64)));
    Page {
        title: format!("Anomalies in {}", file.display()),
        notes,
        charts: overviews.chain(closeups).collect(),
        headers: HEADERS.map(str::to_owned).to_vec(),
        rows: findings.iter().map(|finding| row(finding, table)).collect(),
    }
}

fn row(finding: &Finding, table: &SeriesTable) -> Vec<String> {
    vec![
        output::time(finding.start),
        format_duration(finding.end.saturating_sub(finding.start)),
        finding.kind.name().to_owned(),
        format!("{:.1}", finding.score),
        output::time(finding.peak),
        table.field_names(&finding.fields).join(", "),
    ]
}

/// Fields that something was found in, the most unusual first.
fn anomalous_fields(findings: &[Finding]) -> Vec<usize> {
    let mut fields = Vec::new();
    for field in findings.iter().flat_map(|finding| &finding.fields) {
        if !fields.contains(field) {
            fields.push(*field);
        }
    }
    fields
}

/// A field from the first row to the last, with what was found in it.
fn overview(table: &SeriesTable, field: usize, findings: &[Finding]) -> Chart {
    let in_field = findings.iter().filter(|finding| finding.fields.contains(&field));
    let marks = in_field.map(|finding| {
        let text = format!(
            "{}, {}, score {:.1}",
            output::time(finding.start),
            finding.kind.name(),
            finding.score
        );
        Mark { start: finding.start, end: finding.end, text }
    });
    let title = table.field_name(field);
    Chart { title, points: table.series(field), marks: marks.collect(), ..Chart::default() }
}

/// The surroundings of a finding, and the most similar earlier range.
fn closeup(table: &SeriesTable, finding: &Finding) -> Chart {
    let series = table.series(finding.fields.first().copied().unwrap_or_default());
    let index_of = |time: i64| series.partition_point(|(row_time, _)| *row_time < time);
    let start = index_of(finding.start).saturating_sub(CONTEXT_ROWS);
    let end = (index_of(finding.end) + CONTEXT_ROWS).min(series.len());

    // The earlier values are drawn over the rows that lead up to the peak, aligned at their ends.
    let mut reference = Vec::new();
    if let Some(like) = &finding.like {
        let up_to_peak = &series[..(index_of(finding.peak) + 1).min(series.len())];
        let times = up_to_peak.iter().rev().map(|(time, _)| *time);
        reference.extend(times.zip(like.then.iter().rev().copied()));
        reference.reverse();
    }

    let fields = table.field_names(&finding.fields).join(", ");
    let title = format!("{fields} at {}, score {:.1}", output::time(finding.peak), finding.score);
    let marks = vec![Mark { start: finding.start, end: finding.end, text: title.clone() }];
    Chart { title, points: series[start..end].to_vec(), reference, marks, ..Chart::default() }
}

fn caption(finding: &Finding) -> String {
    let kind = finding.kind.name();
    match &finding.like {
        Some(like) => format!("{kind}; dashed: nearest match, at {}", output::time(like.time)),
        None => kind.to_owned(),
    }
}
