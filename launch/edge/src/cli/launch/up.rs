//! `tidewire up`: runs a launch file, and prints a summary.
//!
//! The module `crate::up` plans and supervises the nodes. This file has the options, and the steps
//! of a run, which `tidewire demo` shares through [`launch`]. The *resource manager* is the part of
//! the launcher that adapts the nodes' CPU and memory to the load.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tidewire_graph::Graph;

use super::{dashboard, latency, next_commands, summary, verdict};
use crate::base::{Activity, AlreadyReported, Stop, output, stdio, time};
use crate::up::file_staging::Folders;
use crate::up::plan::Plan;
use crate::up::protocol::Management;
use crate::up::run::{self, Dashboard, RunDisplay};
use crate::up::{load, ros};

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire up launch/demo.yaml\n  tidewire up launch/demo.yaml --for 0\n  \
                  tidewire up launch/demo.yaml --for 10s --json\n  tidewire up launch/demo.yaml rate:=8000 -o /data/run1\n\n\
                  -v shows the steps of the resource manager. Exit code 1 if a node failed and a restart did not help, or if the counts of written, received, recorded and queried samples differ."
)]
pub struct Args {
    /// The launch file
    pub file: PathBuf,
    #[command(flatten)]
    run: RunArgs,
    /// After the run, keep its dashboards up until Ctrl-C
    #[arg(long)]
    keep_dashboard: bool,
}

/// What every run of a launch file takes.
#[derive(Debug, clap::Args)]
pub struct RunArgs {
    /// Values for the file's arguments
    #[arg(value_name = "NAME:=VALUE")]
    pub args: Vec<String>,
    /// How long to run; 0: until Ctrl-C
    #[arg(long = "for", value_name = "TIME", value_parser = time::duration, default_value = "60s")]
    pub for_: Duration,
    /// Folder of the recordings and logs [default: recordings/<file>-<time>]
    #[arg(short, long, value_name = "DIR")]
    pub output: Option<PathBuf>,
    /// Folder with IDL (*.idl) or ROS 2 (*.msg, *.srv, *.action) types for all nodes (repeatable)
    #[arg(long, value_name = "DIR")]
    pub types: Vec<PathBuf>,
    /// Report samples lost while a recorder was restarting, but do not fail the run
    #[arg(long)]
    pub allow_gaps: bool,
    /// Give nodes the resources that they declare, and do not adapt them to the load
    #[arg(long)]
    pub frozen: bool,
    /// Manage no resources at all, for comparison
    #[arg(long, conflicts_with = "frozen")]
    pub unmanaged: bool,
    /// Print the latency of each stage at the end
    #[arg(long)]
    pub latency: bool,
}

impl RunArgs {
    fn management(&self) -> Management {
        if self.unmanaged {
            Management::Off
        } else if self.frozen {
            Management::Frozen
        } else {
            Management::Adaptive
        }
    }
}

/// Runs the launch file and prints the summary.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let run_dir = args.run.output.clone().unwrap_or_else(|| default_output(&args.file));
    let steps = tracing::enabled!(tracing::Level::INFO);
    let display =
        RunDisplay { quiet: json, links_first: false, board: None, resources: true, steps };
    let finished = launch(&args.file, &run_dir, &args.run, display)?;
    if args.keep_dashboard {
        finished.keep_dashboards(None);
    }
    finished.result()
}

/// A run whose nodes have stopped, and whose summary is printed.
pub struct FinishedRun {
    pub dashboards: Vec<Dashboard>,
    stop: Stop,
    is_success: bool,
}

impl FinishedRun {
    /// Serves the recordings until Ctrl-C, unless that has ended the run. The links open `board`.
    pub fn keep_dashboards(&self, board: Option<&str>) {
        if !self.stop.is_set() {
            dashboard::keep(&self.dashboards, board, &self.stop);
        }
    }

    /// The result of the command. The summary has already explained a failure.
    pub fn result(&self) -> anyhow::Result<()> {
        if self.is_success { Ok(()) } else { Err(AlreadyReported.into()) }
    }
}

/// Runs a launch file to its end, and prints the summary: as JSON if the display is quiet.
/// Recordings and logs go to `run_dir`.
pub fn launch(
    file: &Path,
    run_dir: &Path,
    args: &RunArgs,
    display: RunDisplay,
) -> anyhow::Result<FinishedRun> {
    let deployment = load::load(file, &args.args)?;
    for warning in &deployment.warnings {
        output::note(&format!("warning: {warning}\n"));
    }

    let graph = &deployment.graph;
    let management = args.management();
    let folders = Folders {
        launch: folder_of(file)?,
        output: run_dir.to_owned(),
        remote: default_output(file),
    };
    let mut plan = Plan::new(&deployment, folders, &args.types, management);
    ros::prepare(graph, &mut plan)?;
    let activity = activity(graph, &plan, run_dir).lasting(args.for_);

    // The flag is registered before the run, so that a signal that ends the run ends the command.
    let stop = Stop::on_signals()?;
    let outcome = run::run(plan, management, &activity, display)?;
    let is_success = verdict::is_success(&outcome, args.allow_gaps);
    if let Err(error) = latency::save(&outcome.latencies, run_dir) {
        output::note(&format!("warning: {error:#}"));
    }

    if display.quiet {
        summary::print_json(&outcome, is_success, args.latency);
    } else {
        if args.latency {
            output::print(&format!("\n{}", latency::table(&outcome.latencies)));
        }
        summary::print_text(&outcome, run_dir, display);
        next_commands::print(&outcome, graph);
        output::say(&format!("\n{}", verdict::last_line(&outcome, is_success)));
    }
    Ok(FinishedRun { dashboards: outcome.dashboards, stop, is_success })
}

/// The folder that holds a launch file. For standard input it is the working directory.
fn folder_of(file: &Path) -> std::io::Result<PathBuf> {
    if stdio::is_input(file) {
        return std::env::current_dir();
    }
    Ok(std::path::absolute(file)?.parent().map(Path::to_owned).unwrap_or_default())
}

fn activity(graph: &Graph, plan: &Plan, run_dir: &Path) -> Activity {
    Activity::new(format!("running {} into {}", load::size(graph), run_dir.display()))
        .ending(plan.has_finite_sources().then_some("when its sources end"))
}

/// The folder of a run without `-o`, such as `recordings/demo-20261122-001530`.
pub fn default_output(file: &Path) -> PathBuf {
    let stem =
        file.file_stem().map_or_else(|| "run".into(), |stem| stem.to_string_lossy().into_owned());
    let now = jiff::Zoned::now().strftime("%Y%m%d-%H%M%S").to_string();
    PathBuf::from("recordings").join(format!("{stem}-{now}"))
}
