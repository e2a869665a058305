//! `tidewire bench tsdb`: HTTP writes and queries, against other time-series databases (*peers*).
//!
//! `tidewire_bench::tsdb` measures. This file has the options and prints the table.

use std::path::Path;
use std::time::Duration;

use tidewire_bench::tsdb::{self, Comparison, Load, Options};
use tidewire_edge::base::{Usage, output, time};

use super::bench;
use super::harness::{format_measurement, print_json_lines, run_with_programs};

/// The rows span at most ten years.
const MAX_HOURS: f64 = 87_600.0;

/// The workload.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "tsdb")]
pub struct Args {
    /// Hosts, each a series of ten values
    #[arg(long, default_value_t = 100, value_name = "N")]
    pub hosts: usize,
    /// Hours that the rows span
    #[arg(long, default_value_t = 24.0, value_name = "N")]
    pub hours: f64,
    /// Seconds between two rows of a host
    #[arg(long, default_value_t = 10, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=3600))]
    pub step: u32,
    /// Seed of the rows and the queries
    #[arg(long, default_value_t = 1, value_name = "N")]
    pub seed: u64,
    /// Decimals of the values
    #[arg(long, default_value_t = 0, value_name = "N", value_parser = clap::value_parser!(u32).range(..=4))]
    pub decimals: u32,
    /// Write the values as integers
    #[arg(long, conflicts_with = "decimals")]
    pub ints: bool,
    /// Rows per write; the sizes alternate
    #[arg(long, value_name = "N", value_delimiter = ',', default_value = "1000,5000,10000")]
    pub batch: Vec<usize>,
    /// Concurrent writing connections
    #[arg(long, default_value_t = 2, value_name = "N")]
    pub clients: usize,
    /// Queries of each shape; 0: only write
    #[arg(long, default_value_t = 20, value_name = "N")]
    pub questions: usize,
    /// How long a database's files must be unchanged to count as settled; the pause before groups are scanned (cluster)
    #[arg(long, value_name = "TIME", value_parser = time::duration, default_value = "20s")]
    pub rest: Duration,
}

/// `tidewire` is the path of this executable.
pub fn run(bench_args: &bench::Args, tidewire: &Path, json: bool) -> anyhow::Result<()> {
    let args = &bench_args.tsdb;
    check_ranges(args)?;
    let load = Load {
        hosts: args.hosts,
        hours: args.hours,
        step: args.step,
        seed: args.seed,
        decimals: args.decimals,
        integers: args.ints,
    };
    let options = Options {
        load,
        batches: args.batch.clone(),
        clients: args.clients,
        questions: args.questions,
        rest: args.rest,
        only: bench_args.only.clone(),
    };
    let comparisons = run_with_programs(tidewire, json, |programs, listener| {
        tsdb::run(&options, programs, &bench_args.dir, listener)
    })?;
    if json {
        return print_json_lines(&comparisons);
    }
    output::print(&table(&comparisons));
    Ok(())
}

/// Checks the limits that the parser does not.
fn check_ranges(args: &Args) -> Result<(), Usage> {
    refuse_zero(args.hosts, "hosts")?;
    refuse_zero(args.clients, "clients")?;
    for &rows in &args.batch {
        refuse_zero(rows, "batch")?;
    }
    // In this form the condition also refuses NaN.
    if !(args.hours > 0.0 && args.hours <= MAX_HOURS) {
        return Err(Usage(format!("--hours {}: give more than 0, up to {MAX_HOURS}", args.hours)));
    }
    Ok(())
}

fn refuse_zero(value: usize, option: &str) -> Result<(), Usage> {
    if value == 0 {
        return Err(Usage(format!("--{option}: give 1 or more")));
    }
    Ok(())
}

/// A table with a column for each peer. All comparisons have the same peers.
fn table(comparisons: &[Comparison]) -> String {
    let peers: Vec<&str> =
        comparisons.first().map(|first| first.peers.keys().copied().collect()).unwrap_or_default();
    let peer_headers: Vec<String> =
        peers.iter().map(|peer| format!(">{}", peer.to_uppercase())).collect();

    let mut headers = vec!["WHAT", "UNIT", ">TIDEWIRE"];
    headers.extend(peer_headers.iter().map(String::as_str));
    headers.extend([">RATIO TO BEST", "ANSWERS"]);
    output::table(&headers, comparisons.iter().map(|comparison| row(comparison, &peers)))
}

fn row(comparison: &Comparison, peers: &[&str]) -> Vec<String> {
    let figure = &comparison.figure;
    let decimals = if figure.unit == "1/s" { 0 } else { 2 };
    let answers = match comparison.agree {
        Some(true) => "agree",
        Some(false) => "DIFFER",
        None => "",
    };

    let mut row = vec![
        figure.name.clone(),
        figure.unit.to_owned(),
        format_measurement(figure.ours, decimals),
    ];
    row.extend(peers.iter().map(|peer| format_measurement(comparison.peers[*peer], decimals)));
    row.push(format_measurement(figure.ratio, 2));
    row.push(answers.to_owned());
    row
}
