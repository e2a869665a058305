//! `tidewire detect data.csv`: looks for novelty, values unlike all earlier ones, without a model.
//!
//! The scan yields *findings*, which are single anomalies, and groups those that are close in time
//! into *incidents*. Text shows the incidents. JSON and the charts show the findings.

use std::path::Path;

use serde_json::{Value as Json, json};
use tidewire_detect::incident::Incidents;
use tidewire_detect::{DetectOptions, RowScan};
use tidewire_edge::base::output::count;
use tidewire_edge::base::{Progress, output};
use tidewire_novelty::{FieldOptions, Finding, Kind};

use super::results::{self, MAX_SHOWN, likeness_json};
use super::{Args, charts};
use crate::cli::analytics::input;
use crate::cli::analytics::series::{self, SeriesTable};

/// Rows between two updates of the progress line.
const PROGRESS_ROWS: usize = 256;

/// Scans one file and prints the incidents: the most unusual, or all.
pub fn run(file: &Path, args: &Args, json: bool) -> anyhow::Result<()> {
    input::refuse_overwriting(file, args.html.as_deref())?;
    let table = series::read(file, &args.file_options, &args.params.fields, &args.params.points)?;
    let RowScan { mut findings, incidents } = results::with_state(args, |incidents| {
        incidents.set_origin(&file.file_name().unwrap_or_default().to_string_lossy());
        Ok(scan(&table, args.params.false_alarms, incidents, json))
    })?;
    findings.sort_by_key(|found| (found.finding.start, found.finding.kind));

    let mut ranked: Vec<Finding> = findings.iter().map(|found| found.finding.clone()).collect();
    ranked.sort_by(|one, other| other.score.total_cmp(&one.score));
    if !args.all && !json {
        ranked.truncate(MAX_SHOWN);
    }
    if let Some(path) = &args.html {
        charts::report_page(file, &table, &ranked).save(path)?;
    }

    if json && args.incidents {
        return results::print_json(&incidents);
    }
    if json {
        let objects =
            findings.iter().map(|found| finding_json(&found.finding, &found.incident, &table));
        return output::json(&objects.collect::<Vec<_>>());
    }

    for note in &table.notes {
        output::note(note);
    }
    if args.plot {
        charts::plot(&table, &ranked);
    }
    let rows = output::number(table.rows.len() as u64, "row");
    let fields = output::number(table.field_count() as u64, "field");
    results::print(&incidents, args.all, &format!("{rows} of {fields}"));
    if let Some(path) = &args.html {
        output::note(&format!("open {} in a browser", path.display()));
    }
    let warm_up_rows = FieldOptions::default().start;
    if (table.rows.len() as u64) <= warm_up_rows {
        output::note(&format!(
            "the first {warm_up_rows} rows are used for warm-up, and this file has no more"
        ));
    }
    Ok(())
}

fn scan(table: &SeriesTable, false_alarms: f64, incidents: &mut Incidents, quiet: bool) -> RowScan {
    let SeriesTable { columns, points, .. } = table;
    let mut progress = Progress::new(quiet);
    let total = table.rows.len() as u64;
    let rows = table.rows.iter().enumerate().map(|(index, row)| {
        if index % PROGRESS_ROWS == 0 {
            progress.show(|| format!("row {} of {}", count(index as u64), count(total)));
        }
        (row.point, row.time, &*row.values)
    });
    let options = DetectOptions { false_alarms, ..DetectOptions::default() };
    let mut scan = tidewire_detect::scan_rows(points, columns, rows, &options, incidents);
    progress.clear();

    // The scan counts fields within each collection point, and the table across all of them.
    for found in &mut scan.findings {
        for field in &mut found.finding.fields {
            *field += found.point * columns.len();
        }
    }
    scan
}

fn finding_json(finding: &Finding, incident: &str, table: &SeriesTable) -> Json {
    let fields = table.field_names(&finding.fields);
    let like =
        finding.like.as_ref().zip(fields.first()).map(|(like, field)| likeness_json(field, like));
    json!({
        "kind": json_word(finding.kind),
        "start_ns": finding.start,
        "end_ns": finding.end,
        "peak_ns": finding.peak,
        "score": finding.score,
        "fields": fields,
        "like_ns": finding.like.as_ref().map(|like| like.time),
        "like": like,
        "incident": incident,
    })
}

/// Programs know the findings of a CSV file by these words.
fn json_word(kind: Kind) -> &'static str {
    match kind {
        Kind::Event => "unusual",
        Kind::State => "another state",
        Kind::Stuck => "stuck",
        Kind::Silent => "silent",
    }
}
