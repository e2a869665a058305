//! The options of `tidewire detect`. Those that a launch file shares are in [`detect::Params`].

use std::path::PathBuf;

use tidewire_edge::base::Bus;
use tidewire_edge::base::time::TimeRange;
use tidewire_edge::cli::foreground::TimeLimit;

use crate::cli::recording::file_options::FileOptions;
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
    pub range: TimeRange,
    #[command(flatten)]
    pub limit: TimeLimit,
    /// Without a model: show all incidents, not only the most unusual
    #[arg(long)]
    pub all: bool,
    /// With --json: print incidents instead of their anomalies
    #[arg(long)]
    pub incidents: bool,
    #[command(flatten)]
    pub file_options: FileOptions,
    #[command(flatten)]
    pub bus: Bus,
}

/// Limits an option to the scan of a recording.
fn of_recording(option: clap::Arg) -> clap::Arg {
    option.requires("dir").conflicts_with_all(["topics", "catch_up"])
}
