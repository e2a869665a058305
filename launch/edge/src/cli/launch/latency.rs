//! `tidewire latency`: shows how long the samples of a run took.
//!
//! A [`Report`] has a histogram for each node, topic and *stage*: a part of a sample's way, such as
//! the bus. `tidewire up` saves one with [`save`]. For a plain recording, the report is computed
//! from the timestamps of the samples.

use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use tidewire_bus::latency::{Histogram, Measured, Stage};
use tidewire_resources::report::{Line, PERCENTILES, Report, meaning};

use crate::base::output::{self, count};
use crate::base::wrap::wrap;
use crate::base::{Progress, Remedy, edition};
use crate::cli::folder::Folder;

/// The files with the report that `tidewire up` leaves in the folder of a run.
const JSON_FILE: &str = "latency.json";
pub const HTML_FILE: &str = "latency.html";

/// Updating the progress line reads the clock, so it is tried only once in this many samples.
const SAMPLES_PER_PROGRESS_UPDATE: u64 = 4096;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire latency -d recordings/demo-20261225-101500\n  tidewire latency -d run1 --html run1.html",
    mut_arg("dir", |dir| dir.help("Folder of a run of `tidewire up`, or any recording"))
)]
pub struct Args {
    #[command(flatten)]
    pub folder: Folder,
    /// Also write an HTML report with a chart
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let dir = args.folder.path();
    let report = load(dir, json)?;
    if let Some(file) = &args.html {
        write(file, &report.html(&dir.display().to_string()))?;
    }
    if json {
        return output::json(&report.lines());
    }
    output::print(&table(&report));
    Ok(())
}

fn load(dir: &Path, json: bool) -> anyhow::Result<Report> {
    let saved = dir.join(JSON_FILE);
    if saved.exists() {
        return read_saved(&saved)
            .with_context(|| format!("cannot read {}", saved.display()))
            .remedy("name one of the run's recordings in its place");
    }
    if dir.join("tidewire.json").exists() {
        return measure_recording(dir, json);
    }
    Err(anyhow!("{} is neither the folder of a run nor a recording", dir.display()))
        .remedy("name the folder that `tidewire up` or `tidewire record` has written")
}

fn read_saved(file: &Path) -> anyhow::Result<Report> {
    Ok(serde_json::from_slice(&std::fs::read(file)?)?)
}

/// Leaves the report in the folder of its run.
pub fn save(report: &Report, dir: &Path) -> anyhow::Result<()> {
    write(&dir.join(JSON_FILE), &serde_json::to_string(report)?)?;
    write(&dir.join(HTML_FILE), &report.html(&dir.display().to_string()))
}

fn write(file: &Path, text: &str) -> anyhow::Result<()> {
    tidewire_log::output::write(file, text)
        .with_context(|| format!("cannot write {}", file.display()))
}

/// A recording knows when each sample was written, and when its recorder took it.
fn measure_recording(dir: &Path, json: bool) -> anyhow::Result<Report> {
    crate::base::shards::warn_if_share(dir);
    let reader = edition::open_reader(dir)?;
    let mut report = Report::default();
    let mut progress = Progress::new(json);
    for topic in reader.topics() {
        let name = &topic.meta.name;
        let mut times = Histogram::default();
        for sample in reader.merged_at(&[name], None, None, None)? {
            let (_, sample) = sample?;
            let info = sample.info;
            times.record(info.reception_time.saturating_sub(info.source_time));
            if times.count().is_multiple_of(SAMPLES_PER_PROGRESS_UPDATE) {
                progress.show(|| {
                    format!("{name}: {} of {} samples", count(times.count()), count(topic.samples))
                });
            }
        }
        report.add("recorder", &Measured { stage: Stage::Bus, topic: name.clone(), times });
    }
    progress.clear();
    Ok(report)
}

/// The report as text: a table for each stage of each node, one of the deadlines, and a legend.
pub fn table(report: &Report) -> String {
    let mut lines = report.lines();
    if lines.is_empty() {
        return "No samples were timed.\n".to_owned();
    }
    lines.sort_by(|one, other| stage_and_node(one).cmp(&stage_and_node(other)));

    let mut text = String::new();
    for group in lines.chunk_by(|one, other| stage_and_node(one) == stage_and_node(other)) {
        let (stage, node) = stage_and_node(&group[0]);
        text +=
            &format!("{}: {}\n{}\n", stage.name(), output::plain(node), percentile_table(group));
    }

    let deadlines: Vec<_> = lines.iter().filter_map(deadline_row).collect();
    if !deadlines.is_empty() {
        text += &output::table(&["STAGE", "NODE", "TOPIC", ">TOO LATE"], deadlines);
        text.push('\n');
    }

    for group in lines.chunk_by(|one, other| one.stage == other.stage) {
        let stage = group[0].stage;
        text += &format!("{:5} {}\n", stage.name(), meaning(stage));
    }

    let early: u64 = lines.iter().map(|line| line.early).sum();
    if early > 0 {
        let early = output::number(early, "sample");
        let note = format!(
            "{early} arrived before their source time, and count as 0: the clocks of the hosts \
             disagree\n"
        );
        text += &wrap(&note, output::columns());
    }
    text
}

fn stage_and_node(line: &Line) -> (Stage, &str) {
    (line.stage, &line.node)
}

fn percentile_table(lines: &[Line]) -> String {
    // `>` aligns a column to the right, and `?` lets a narrow terminal leave it out.
    let percentiles = PERCENTILES.map(|name| {
        let optional = if ["p50", "p99"].contains(&name) { "" } else { "?" };
        format!(">{}{optional}", name.to_uppercase())
    });
    let mut headers = vec!["TOPIC", ">SAMPLES"];
    headers.extend(percentiles.iter().map(String::as_str));
    headers.push(">SLOWEST");

    let rows = lines.iter().map(|line| {
        [topic_cell(line), count(line.samples)].into_iter().chain(line.cells()).collect()
    });
    output::table(&headers, rows)
}

/// Returns `None` for a line without a deadline.
fn deadline_row(line: &Line) -> Option<Vec<String>> {
    let missed = line.missed?;
    Some(vec![line.stage.name().to_owned(), line.node.clone(), topic_cell(line), count(missed)])
}

fn topic_cell(line: &Line) -> String {
    if line.topic.is_empty() { "all".to_owned() } else { line.topic.clone() }
}
