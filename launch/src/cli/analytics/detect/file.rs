//! `tidewire detect data.csv`: novelty detection in a table, without a model.

use std::path::Path;

use anyhow::Context;
use serde_json::{Value as Json, json};
use tidewire_detect::incident::Incidents;
use tidewire_detect::{DetectOptions, RowScan};
use tidewire_novelty::{FieldOptions, Finding, Kind};

use super::Args;
use super::results::{self, MAX_SHOWN, like};
use crate::base::Progress;
use crate::base::output::{self, count};
use crate::cli::analytics::chart::{self, Chart, Mark, Page, page, terminal};
use crate::cli::analytics::incident::show::format_duration;
use crate::cli::analytics::series::{self, Table};

const MAX_CHARTS: usize = 4;

/// Rows around a finding that are drawn with it.
const CONTEXT_ROWS: usize = 60;

/// Rows between two updates of the progress line.
const PROGRESS_ROWS: usize = 256;

/// Scans one file and prints the incidents: the most unusual, or all.
pub fn run(file: &Path, args: &Args, json: bool) -> anyhow::Result<()> {
    series::keep_apart(file, args.html.as_deref())?;
    let table = series::read(
        file,
        &args.reading,
        &args.machines,
        &args.params.fields,
        &args.params.points,
    )?;
    let RowScan { mut findings, incidents } = results::with_state(args, |known| {
        known.set_origin(&file.file_name().unwrap_or_default().to_string_lossy());
        Ok(scan(&table, args.params.false_alarms, known, json))
    })?;
    findings.sort_by_key(|it| (it.finding.start, it.finding.kind));

    let mut found: Vec<Finding> = findings.iter().map(|it| it.finding.clone()).collect();
    found.sort_by(|one, other| other.score.total_cmp(&one.score));
    if !args.all && !json {
        found.truncate(MAX_SHOWN);
    }
    if let Some(path) = &args.html {
        let written = std::fs::write(path, page(&report_page(file, &table, &found)));
        written.with_context(|| format!("cannot write {}", path.display()))?;
    }
    if json && args.incidents {
        return results::print_json(&incidents);
    }
    if json {
        let all = findings.iter().map(|it| object(&it.finding, &it.incident, &table));
        return output::json(&all.collect::<Vec<_>>());
    }
    table.notes.iter().for_each(|note| output::note(note));
    if args.plot {
        for field in anomalous_fields(&found).into_iter().take(MAX_CHARTS) {
            output::say(&terminal(&overview(&table, field, &found), chart::width(), 8));
        }
    }
    let rows = output::number(table.rows.len() as u64, "row");
    let fields = output::number(table.fields() as u64, "field");
    results::print(&incidents, args.all, &format!("{rows} of {fields}"));
    if let Some(path) = &args.html {
        output::note(&format!("open {} in a browser", path.display()));
    }
    let start = FieldOptions::default().start;
    if (table.rows.len() as u64) <= start {
        output::note(&format!(
            "the first {start} rows are used for warm-up, and this file has no more"
        ));
    }
    Ok(())
}

fn scan(table: &Table, false_alarms: f64, incidents: &mut Incidents, quiet: bool) -> RowScan {
    let (columns, points) = table.names();
    let (mut progress, all) = (Progress::new(quiet), table.rows.len() as u64);
    let rows = table.rows.iter().enumerate().map(|(at, row)| {
        if at % PROGRESS_ROWS == 0 {
            progress.show(|| format!("row {} of {}", count(at as u64), count(all)));
        }
        (row.point, row.time, &*row.values)
    });
    let options = DetectOptions { false_alarms, ..DetectOptions::default() };
    let mut scan = tidewire_detect::scan_rows(points, columns, rows, &options, incidents);
    progress.clear();
    // The table numbers its fields collection point by collection point.
    for found in &mut scan.findings {
        found.finding.fields.iter_mut().for_each(|field| *field += found.point * columns.len());
    }
    scan
}

const HEADERS: [&str; 6] = ["START", ">LASTS", "WHAT", ">SCORE", "WORST AT", "FIELDS"];

fn row(it: &Finding, table: &Table) -> Vec<String> {
    vec![
        output::time(it.start),
        format_duration(it.end.saturating_sub(it.start)),
        it.kind.name().to_owned(),
        format!("{:.1}", it.score),
        output::time(it.peak),
        names(it, table).join(", "),
    ]
}

fn names(it: &Finding, table: &Table) -> Vec<String> {
    it.fields.iter().map(|at| table.name(*at)).collect()
}

fn object(it: &Finding, incident: &str, table: &Table) -> Json {
    let fields = names(it, table);
    let like = it.like.as_ref().zip(fields.first()).map(|(it, field)| like(field, it));
    json!({
        "kind": json_word(it.kind), "start_ns": it.start, "end_ns": it.end, "peak_ns": it.peak,
        "score": it.score, "fields": fields, "like_ns": it.like.as_ref().map(|like| like.time),
        "like": like, "incident": incident,
    })
}

/// Fields that something was found in, the most unusual first.
fn anomalous_fields(found: &[Finding]) -> Vec<usize> {
    let mut fields = Vec::new();
    for field in found.iter().flat_map(|it| &it.fields) {
        if !fields.contains(field) {
            fields.push(*field);
        }
    }
    fields
}

/// A field from the first row to the last, with what was found in it.
fn overview(table: &Table, field: usize, found: &[Finding]) -> Chart {
    let own = found.iter().filter(|it| it.fields.contains(&field));
    let marks = own.map(|it| {
        let text = format!("{}, {}, score {:.1}", output::time(it.start), it.kind.name(), it.score);
        Mark { start: it.start, end: it.end, text }
    });
    let title = table.name(field);
    Chart { title, points: table.column(field), marks: marks.collect(), ..Chart::default() }
}

/// The surroundings of a finding, and the most similar earlier range.
fn closeup(table: &Table, it: &Finding) -> (Chart, String) {
    let rows = table.column(it.fields.first().copied().unwrap_or_default());
    let at = |time: i64| rows.partition_point(|(row, _)| *row < time);
    let (start, end) =
        (at(it.start).saturating_sub(CONTEXT_ROWS), (at(it.end) + CONTEXT_ROWS).min(rows.len()));
    let points = rows[start..end].to_vec();
    let peak = at(it.peak);
    let beside = it.like.iter().flat_map(|like| {
        let times = rows[..(peak + 1).min(rows.len())].iter().rev().map(|(time, _)| *time);
        times.zip(like.then.iter().rev().copied())
    });
    let mut beside: Vec<(i64, f64)> = beside.collect();
    beside.reverse();
    let about = match &it.like {
        Some(like) => {
            let then = output::time(like.time);
            format!("{}; dashed: nearest match, at {then}", it.kind.name())
        }
        None => it.kind.name().to_owned(),
    };
    let title = format!(
        "{} at {}, score {:.1}",
        names(it, table).join(", "),
        output::time(it.peak),
        it.score
    );
    let marks = vec![Mark { start: it.start, end: it.end, text: title.clone() }];
    (Chart { title, points, reference: beside, marks, ..Chart::default() }, about)
}

/// The HTML report. `found` is sorted by descending score.
fn report_page(file: &Path, table: &Table, found: &[Finding]) -> Page {
    let mut fields = anomalous_fields(found);
    fields.extend((0..table.fields()).filter(|field| !fields.contains(field)).collect::<Vec<_>>());
    let whole = fields.into_iter().map(|field| (overview(table, field, found), String::new()));
    let near = found.iter().take(MAX_SHOWN).map(|it| closeup(table, it));
    let mut notes = table.notes.clone();
    notes.push(format!("{} found, highest score first", count(found.len() as u64)));
    Page {
        title: format!("Anomalies in {}", file.display()),
        notes,
        charts: whole.chain(near).collect(),
        table: (
            HEADERS.map(|header| header.trim_start_matches('>').to_owned()).to_vec(),
            found.iter().map(|it| row(it, table)).collect(),
        ),
    }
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
