//! `tidewire sim`: publishes the signals of a simulated machine, or the rows of a CSV file.
//!
//! Each subcommand runs the built-in node kind of the same name in the foreground.

use serde_json::json;
use tidewire_edge::base::{
    Activity, Bus, Counts, NodeSpec, Progress, Report, Stop, output, process,
};
use tidewire_edge::cli::bus::written;
use tidewire_edge::cli::foreground;
use tidewire_edge::cli::foreground::TimeLimit;
use tidewire_edge::kinds::kind::NodeKind;
use tidewire_edge::kinds::params::Declared;
use tidewire_sim::fault::Plan;

use super::csv_preview;
use crate::kinds::{arm, csv, gateway, pump};

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// A pump: vibration 1 kHz, current 100 Hz, temperature 10 Hz
    #[command(
        after_help = "Example:\n  tidewire sim pump --point plant/pump1 --seed 7 --faults bearing,drift"
    )]
    Pump(SimulatorArgs<pump::Params>),
    /// A six-joint robot arm: IMU 200 Hz, joint states 100 Hz
    #[command(after_help = "Example:\n  tidewire sim arm --point cell/arm1")]
    Arm(SimulatorArgs<arm::Params>),
    /// A trading gateway: quotes and trades of 20 symbols
    #[command(after_help = "Example:\n  tidewire sim gateway --rate 5000 --faults flash_crash")]
    Gateway(SimulatorArgs<gateway::Params>),
    /// Play a CSV file: one sample per row
    #[command(after_help = "Examples:\n  tidewire sim csv run.csv --topic pump --rate 60\n  \
                  tidewire sim csv run.csv --head\n  \
                  tidewire sim csv 1.csv --type skab::Row --types examples/skab --topic skab")]
    Csv(Box<Csv>),
}

/// The options of a simulator with the parameters `P`.
#[derive(Debug, clap::Args)]
pub struct SimulatorArgs<P: clap::Args> {
    #[command(flatten)]
    pub params: P,
    #[command(flatten)]
    pub limit: TimeLimit,
    #[command(flatten)]
    pub bus: Bus,
}

#[derive(Debug, clap::Args)]
pub struct Csv {
    /// Preview this many samples [default: 5], and publish nothing
    #[arg(
        long,
        value_name = "N",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "5"
    )]
    pub head: Option<usize>,
    /// Wait until this participant reads the topic (repeatable)
    #[arg(long, value_name = "NAME")]
    pub wait_for: Vec<String>,
    #[command(flatten)]
    pub params: csv::Params,
    #[command(flatten)]
    pub bus: Bus,
}

/// Runs the source until it ends, its time is up, or Ctrl-C.
pub fn run(command: Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::Pump(args) => {
            simulate(&pump::KIND, &args, tidewire_sim::pump::Options::default().faults, json)
        }
        Command::Arm(args) => {
            simulate(&arm::KIND, &args, tidewire_sim::arm::Options::default().faults, json)
        }
        Command::Gateway(args) => {
            simulate(&gateway::KIND, &args, tidewire_sim::gateway::Options::default().faults, json)
        }
        Command::Csv(args) => play(*args, json),
    }
}

/// Runs a simulator. It injects the kinds of `default_faults` unless the user has named others.
fn simulate(
    kind: &NodeKind,
    args: &SimulatorArgs<impl Declared>,
    default_faults: Plan,
    json: bool,
) -> anyhow::Result<()> {
    let mut params = args.params.to_params()?;
    if params["faults"]["kinds"].is_null() {
        params["faults"]["kinds"] = json!(default_faults.kinds);
    }
    let activity = args
        .limit
        .of(format!("publishing a simulated {} in domain {}", kind.name, args.bus.domain));
    run_source(&NodeSpec::of(&args.bus, kind.name, kind.name, params), &activity, json)
}

fn play(args: Csv, json: bool) -> anyhow::Result<()> {
    let name = csv::KIND.name;
    let params = args.params.to_params()?;
    if let Some(rows) = args.head {
        let options = csv::options(&params)?;
        return csv_preview::run(options, &args.bus, rows, json);
    }

    let csv::Params { file, topic, r#loop: repeats, .. } = &args.params;
    let mut doing =
        format!("playing {} on `{topic}` in domain {}", file.display(), args.bus.domain);
    if !args.wait_for.is_empty() {
        doing += &format!(", once it is read by {}", args.wait_for.join(", "));
    }
    let activity = Activity::new(doing).ending((!repeats).then_some("at the end"));
    let spec = NodeSpec { wait_for: args.wait_for, ..NodeSpec::of(&args.bus, name, name, params) };
    run_source(&spec, &activity, json)
}

/// Runs a node that only writes, and prints how much it has written.
fn run_source(spec: &NodeSpec, activity: &Activity, json: bool) -> anyhow::Result<()> {
    process::warn_plainly();
    let stop = Stop::at_keyboard()?;
    let counts = Counts::default();
    let mut progress = Progress::new(json);
    let outcome = foreground::run(spec, &stop, &counts, activity, |elapsed, report| {
        progress.show(|| format!("{:.0} s  {}", elapsed.as_secs_f64(), progress_text(report)));
    });
    progress.clear();
    outcome?;

    let report = counts.get();
    if json {
        return output::json(&report);
    }
    written::print_totals(&report, spec.domain);
    Ok(())
}

fn progress_text(report: &Report) -> String {
    let total: u64 = report.topics.values().map(|topic| topic.written).sum();
    format!("{} samples written: {}", output::count(total), written::by_topic(report))
}
