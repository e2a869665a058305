//! `tidewire latency`: how long the samples of a run took.

use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use tidewire_bus::latency::{Histogram, Measured, Stage};
use tidewire_resources::report::{PERCENTILES, Report, meaning};
use tidewire_store::StoreReader;

use crate::base::output::{self, count};
use crate::base::{Progress, Remedy};

/// What `tidewire up` leaves in the folder of a run.
const DATA: &str = "latency.json";
pub const PAGE: &str = "latency.html";

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire latency recordings/demo-20261225-101500\n  tidewire latency run1 --html run1.html"
)]
pub struct Args {
    /// The folder of a run of `tidewire up`, or any recording
    #[arg(value_name = "DIR")]
    pub dir: PathBuf,
    /// Also write an HTML report with a chart
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let data = args.dir.join(DATA);
    let report = if data.exists() {
        let read = std::fs::read(&data)
            .map_err(anyhow::Error::from)
            .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        read.with_context(|| format!("cannot read {}", data.display()))
            .remedy("name one of the run's recordings in its place")?
    } else if args.dir.join("tidewire.json").exists() {
        of_recording(&args.dir, json)?
    } else {
        let neither =
            anyhow!("{} is neither the folder of a run nor a recording", args.dir.display());
        return Err(neither)
            .remedy("name the folder that `tidewire up` or `tidewire record` has written");
    };
    if let Some(file) = &args.html {
        write(file, &report.html(&args.dir.display().to_string()))?;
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

pub fn table(report: &Report) -> String {
    let lines = report.lines();
    if lines.is_empty() {
        return "No samples were timed.\n".to_owned();
    }
    let has_deadlines = lines.iter().any(|line| line.missed.is_some());
    let percentiles = PERCENTILES.map(|name| format!(">{}", name.to_uppercase()));
    let headers = ["STAGE", "TOPIC", "NODE", ">SAMPLES"]
        .into_iter()
        .chain(percentiles.iter().map(String::as_str));
    let headers: Vec<&str> =
        headers.chain([">SLOWEST"]).chain(has_deadlines.then_some(">TOO LATE")).collect();
    let rows = lines.iter().map(|line| {
        let topic = if line.topic.is_empty() { "all" } else { &line.topic };
        let what = [
            line.stage.name().to_owned(),
            topic.to_owned(),
            line.node.clone(),
            count(line.samples),
        ];
        let missed = has_deadlines.then(|| line.missed.map(count).unwrap_or_default());
        what.into_iter().chain(line.cells()).chain(missed).collect()
    });
    let mut text = output::table(&headers, rows) + "\n";
    for stage in lines.chunk_by(|one, other| one.stage == other.stage) {
        text.push_str(&format!("{:5} {}\n", stage[0].stage.name(), meaning(stage[0].stage)));
    }
    match lines.iter().map(|line| line.early).sum() {
        0 => text,
        early => {
            format!(
                "{text}{} arrived before their source time, and count as 0: the clocks of the hosts disagree\n",
                output::number(early, "sample")
            )
        }
    }
}
