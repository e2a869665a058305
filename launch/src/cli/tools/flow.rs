//! `tidewire bench flow`: measures the recorder, replay and the bridges between two programs on
//! Cyclone DDS, against a direct connection of the same programs.
//!
//! `tidewire_bench::flow` measures. This file has the options and prints the table.

use std::path::Path;

use clap::builder::RangedU64ValueParser;
use tidewire_bench::flow::{self, Options, Outcome};
use tidewire_edge::base::output;

use super::bench;
use super::harness::{format_measurement, print_json_lines, run_with_programs};

const COLUMNS: [&str; 8] = [
    "WHAT",
    ">RESULT",
    ">RATIO",
    "INTERQUARTILE RANGE",
    ">LOST",
    ">OUT OF ORDER",
    ">CPU TIME",
    ">PEAK MEMORY",
];

/// The load.
#[derive(Debug, clap::Args)]
#[group(id = "flow")]
#[command(next_help_heading = "flow")]
pub struct Args {
    /// Seconds that a writer writes in each run; for footprint, those of each measurement (30)
    #[arg(default_value_if("name", "footprint", "30"))]
    #[arg(long, value_name = "N", default_value_t = Options::default().seconds, value_parser = clap::value_parser!(u32).range(2..=3600))]
    pub seconds: u32,
    /// Sample sizes for throughput, separated by commas
    #[arg(long, value_name = "BYTES", value_delimiter = ',', default_values_t = Options::default().sizes)]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(16..=1 << 26))]
    pub sizes: Vec<usize>,
}

/// `tidewire` is the path of this executable.
pub fn run(args: &bench::Args, tidewire: &Path, json: bool) -> anyhow::Result<()> {
    let options = Options {
        runs: args.runs,
        seconds: args.flow.seconds,
        sizes: args.flow.sizes.clone(),
        only: args.only.clone(),
        ddsperf: args.ddsperf.clone(),
    };
    let mut outcomes = Vec::new();
    let result = run_with_programs(tidewire, json, |programs, listener| {
        flow::run(&options, programs, &args.dir, listener, &mut outcomes)
    });

    // What was measured before a failure took minutes, and still holds.
    if json {
        print_json_lines(&outcomes)?;
    } else if !outcomes.is_empty() {
        output::print(&output::table(&COLUMNS, outcomes.iter().map(row)));
        output::say(
            "Ratios are to `direct`. Samples lost and out of order are sums over all runs.",
        );
    }
    result
}

fn row(outcome: &Outcome) -> Vec<String> {
    let figure = &outcome.figure;
    // A rate has the unit `1/s`, and is shown as `2,000 /s`.
    let unit = figure.unit.trim_start_matches('1');
    vec![
        figure.name.clone(),
        format!("{} {unit}", output::count(figure.ours.round() as u64)),
        format_measurement(figure.ratio, 2),
        figure.ratio_range.map(|ratio| format_measurement(ratio, 2)).join(" to "),
        outcome.lost.map(output::count).unwrap_or_default(),
        outcome.out_of_order.map(output::count).unwrap_or_default(),
        format!("{:.1} s", outcome.cpu_seconds),
        format!("{:.0} MiB", outcome.peak_mib),
    ]
}
