//! `tidewire bench flow`: the recorder, replay and the bridges between another vendor's programs.

use std::path::Path;

use clap::builder::RangedU64ValueParser;
use tidewire_bench::flow::{self, Options, Outcome};

use super::bench::{self, measured};
use super::tsdb::beside;
use crate::base::output;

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
    /// Seconds that a writer writes in each run
    #[arg(long, value_name = "N", default_value_t = Options::default().seconds, value_parser = clap::value_parser!(u32).range(2..=3600))]
    pub seconds: u32,
    /// Sample sizes for throughput, separated by commas
    #[arg(long, value_name = "BYTES", value_delimiter = ',', default_values_t = Options::default().sizes)]
    #[arg(value_parser = RangedU64ValueParser::<usize>::new().range(16..=1 << 26))]
    pub sizes: Vec<usize>,
}

pub fn run(all: &bench::Args, this: &Path, json: bool) -> anyhow::Result<()> {
    let options = Options {
        runs: all.runs,
        seconds: all.flow.seconds,
        sizes: all.flow.sizes.clone(),
        only: all.only.clone(),
        ddsperf: all.ddsperf.clone(),
    };
    let mut outcomes = Vec::new();
    let result = beside(this, json, |programs, listener| {
        flow::run(&options, programs, &all.dir, listener, &mut outcomes)
    });
    // What was measured before a failure took minutes, and still holds.
    if json {
        for outcome in &outcomes {
            output::say(&serde_json::to_string(outcome)?);
        }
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
    vec![
        figure.name.clone(),
        format!(
            "{} {}",
            output::count(figure.ours.round() as u64),
            figure.unit.trim_start_matches('1')
        ),
        measured(figure.ratio, 2),
        figure.ratio_range.map(|ratio| measured(ratio, 2)).join(" to "),
        outcome.lost.map(output::count).unwrap_or_default(),
        outcome.out_of_order.map(output::count).unwrap_or_default(),
        format!("{:.1} s", outcome.cpu_seconds),
        format!("{:.0} MiB", outcome.peak_mib),
    ]
}
