//! `tidewire detect`: anomaly detection on live topics, in a recording or in a CSV file.

mod file;
mod live;
mod recording;
mod results;

use std::path::PathBuf;

use super::machines::MachineColumns;
use super::series::is_table;
use crate::base::time::Range;
use crate::base::{Bus, error, output};
use crate::cli::foreground::TimeLimit;
use crate::cli::recording::import_cache;
use crate::kinds::csv::CsvFormat;
use crate::kinds::detect;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire detect data.csv --plot\n  \
                  tidewire detect --live vibration --domain 42\n  tidewire detect -d recordings/run1\n  \
                  tidewire detect --live '*' -d recordings/run1 --state plant.state\n  \
                  tidewire detect --ros --live /battery\n  \
                  tidewire detect launch/models/vibration.twm --domain 42\n  \
                  tidewire detect skab.twm -d recordings/skab --json\n  \
                  tidewire detect pump.twm february.csv\n\n\
                  Without a model it detects novelty: values unlike all earlier ones.\n\
                  Anomalies that are close in time are shown as one incident: see `tidewire incident`.\n\
                  Live, anomalies are published on --output, and incidents on `incident`.\n\
                  With --ros, ROS 2 nodes get them on /diagnostics.",
    mut_arg("from", of_recording),
    mut_arg("to", |to| of_recording(to))
)]
pub struct Args {
    #[command(flatten)]
    pub params: detect::Params,
    /// CSV file: plot the anomalies
    #[arg(long)]
    pub plot: bool,
    /// CSV file: write an HTML report with charts
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Run the models live, and use -d only for missed samples
    #[arg(long, requires = "dir", requires = "models")]
    pub catch_up: bool,
    /// Recording: scan this topic or table without a model (repeatable)
    #[arg(long, value_name = "TOPIC", requires = "dir", conflicts_with_all = ["topics", "catch_up"])]
    pub topic: Vec<String>,
    #[command(flatten)]
    pub range: Range,
    #[command(flatten)]
    pub limit: TimeLimit,
    /// Without a model: show all incidents, not only the most unusual
    #[arg(long)]
    pub all: bool,
    /// With --json: print incidents instead of their anomalies
    #[arg(long)]
    pub incidents: bool,
    #[command(flatten)]
    pub machines: MachineColumns,
    #[command(flatten)]
    pub reading: CsvFormat,
    #[command(flatten)]
    pub bus: Bus,
}

/// Limits an option to the scan of a recording.
fn of_recording(option: clap::Arg) -> clap::Arg {
    option.requires("dir").conflicts_with_all(["topics", "catch_up"])
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let params = &args.params;
    if let Some(dir) = params.models.iter().find(|path| path.is_dir()) {
        anyhow::bail!("{0} is a folder: for a recording write -d {0}", dir.display());
    }
    let (tables, models): (Vec<_>, Vec<_>) = params.models.iter().partition(|path| is_table(path));
    let has_only_models = !models.is_empty() && params.topics.is_empty() && args.topic.is_empty();
    if has_only_models && !params.fields.is_empty() {
        output::note("--field does not apply to a model, which watches the fields of its training");
    }
    if let ([table], None, []) = (&tables[..], &params.dir, &params.topics[..]) {
        if models.is_empty() && !import_cache::is_other(table) {
            return file::run(table, args, json);
        }
        anyhow::ensure!(
            !args.plot && args.html.is_none(),
            "--plot and --html are for CSV files, without a model"
        );
        anyhow::ensure!(
            args.reading.options() == Default::default(),
            "the CSV format options are for CSV files here, without a model; otherwise: tidewire import {} -d DIR, then detect -d DIR",
            table.display()
        );
        return recording::run(args, table, json);
    }
    anyhow::ensure!(tables.is_empty(), "one CSV file at a time, without --live and -d");
    anyhow::ensure!(!args.plot && args.html.is_none(), "--plot and --html are for CSV files");
    match &args.params.dir {
        Some(dir) if args.params.topics.is_empty() && !args.catch_up => {
            recording::run(args, dir, json)
        }
        None if args.params.models.is_empty() && args.params.topics.is_empty() => {
            let what = "name an input: a CSV file, --live TOPIC, -d RECORDING, or a model";
            Err(error::Usage(what.into()).into())
        }
        _ => live::run(args, json),
    }
}
