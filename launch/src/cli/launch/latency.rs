//! `tidewire latency`: how long the samples of a run took.

use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use tidewire_bus::latency::{Histogram, Measured, Stage};
use tidewire_resources::report::{Line, PERCENTILES, Report, meaning};
use tidewire_store::StoreReader;

use crate::base::output::{self, count};
use crate::base::wrap::wrap;
use crate::base::{Progress, Remedy};
use crate::cli::folder::Folder;

/// What `tidewire up` leaves in the folder of a run.
const DATA: &str = "latency.json";
pub const PAGE: &str = "latency.html";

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
    let data = dir.join(DATA);
    let report = if data.exists() {
        let read = std::fs::read(&data)
            .map_err(anyhow::Error::from)
            .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        read.with_context(|| format!("cannot read {}", data.display()))
            .remedy("name one of the run's recordings in its place")?
    } else if dir.join("tidewire.json").exists() {
        of_recording(dir, json)?
    } else {
        let neither = anyhow!("{} is neither the folder of a run nor a recording", dir.display());
        return Err(neither)
            .remedy("name the folder that `tidewire up` or `tidewire record` has written");
    };
    if let Some(file) = &args.html {
        write(file, &report.html(&dir.display().to_string()))?;
    }
    if json {
        return output::json(&report.lines());
    }
    output::print(&table(&report));
    Ok(())
}

/// Leaves the report in the folder of its run.
pub fn save(report: &Report, dir: &Path) -> anyhow::Result<()> {
    write(&dir.join(DATA), &serde_json::to_string(report)?)?;
    write(&dir.join(PAGE), &report.html(&dir.display().to_string()))
}

fn write(file: &Path, text: &str) -> anyhow::Result<()> {
    std::fs::write(file, text).with_context(|| format!("cannot write {}", file.display()))
}

/// A recording knows when each sample was written, and when its recorder took it.
fn of_recording(dir: &Path, json: bool) -> anyhow::Result<Report> {
    crate::base::shards::warn_if_share(dir);
    let (reader, mut report, mut progress) =
        (StoreReader::open(dir)?, Report::default(), Progress::new(json));
    for topic in reader.topics() {
        let (name, mut times) = (&topic.meta.name, Histogram::default());
        for sample in reader.merged_at(&[name], None, None, None)? {
            let info = sample?.1.info;
            times.record(info.reception_time.saturating_sub(info.source_time));
            if times.count().is_multiple_of(4096) {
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

/// A table for each stage of each node, and one of the deadlines.
pub fn table(report: &Report) -> String {
    let mut lines = report.lines();
    if lines.is_empty() {
        return "No samples were timed.\n".to_owned();
    }
    lines.sort_by(|one, other| (one.stage, &one.node).cmp(&(other.stage, &other.node)));
    let topic = |line: &Line| if line.topic.is_empty() { "all" } else { &line.topic }.to_owned();
    let percentiles = PERCENTILES.map(|name| {
        let optional = if ["p50", "p99"].contains(&name) { "" } else { "?" };
        format!(">{}{optional}", name.to_uppercase())
    });
    let headers = ["TOPIC", ">SAMPLES"].into_iter().chain(percentiles.iter().map(String::as_str));
    let headers: Vec<&str> = headers.chain([">SLOWEST"]).collect();
    let mut text = String::new();
    for own in lines.chunk_by(|one, other| (one.stage, &one.node) == (other.stage, &other.node)) {
        let rows = own.iter().map(|line| {
            [topic(line), count(line.samples)].into_iter().chain(line.cells()).collect()
        });
        let title = format!("{}: {}", own[0].stage.name(), output::plain(&own[0].node));
        text += &format!("{title}\n{}\n", output::table(&headers, rows));
    }
    let deadline = |line: &Line| {
        let (stage, missed) = (line.stage.name().to_owned(), count(line.missed?));
        Some(vec![stage, line.node.clone(), topic(line), missed])
    };
    let deadlines: Vec<_> = lines.iter().filter_map(deadline).collect();
    if !deadlines.is_empty() {
        text += &(output::table(&["STAGE", "NODE", "TOPIC", ">TOO LATE"], deadlines) + "\n");
    }
    for stage in lines.chunk_by(|one, other| one.stage == other.stage) {
        text.push_str(&format!("{:5} {}\n", stage[0].stage.name(), meaning(stage[0].stage)));
    }
    match lines.iter().map(|line| line.early).sum() {
        0 => text,
        early => {
            let early = output::number(early, "sample");
            let note = format!(
                "{early} arrived before their source time, and count as 0: the clocks of the hosts disagree\n"
            );
            text + wrap(&note, output::columns()).as_str()
        }
    }
}
