//! `tidewire bench tsdb`: HTTP writes and queries, against other time-series databases.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use tidewire_bench::BenchError;
use tidewire_bench::tsdb::{self, Comparison, Listener, Load, Options, Programs};

use super::bench::{self, measured};
use crate::base::{Progress, Stop, Usage, output, time};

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

pub fn run(all: &bench::Args, this: &Path, json: bool) -> anyhow::Result<()> {
    let args = &all.tsdb;
    let positive = |ok: bool, option: &str| {
        if ok { Ok(()) } else { Err(Usage(format!("--{option}: give 1 or more"))) }
    };
    positive(args.hosts > 0, "hosts")?;
    positive(args.clients > 0, "clients")?;
    positive(args.batch.iter().all(|rows| *rows > 0), "batch")?;
    if !(args.hours > 0.0 && args.hours <= 87_600.0) {
        return Err(Usage(format!("--hours {}: give more than 0, up to 87600", args.hours)).into());
    }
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
        only: all.only.clone(),
    };
    let found =
        beside(this, json, |programs, listener| tsdb::run(&options, programs, &all.dir, listener))?;
    if json {
        for comparison in &found {
            output::say(&serde_json::to_string(comparison)?);
        }
        return Ok(());
    }
    output::print(&table(&found));
    Ok(())
}

/// Runs a benchmark with the programs of this machine, until it ends or the user interrupts it.
pub fn beside<T>(
    this: &Path,
    json: bool,
    measure: impl FnOnce(&Programs<'_>, &mut Listener<'_>) -> Result<T, BenchError>,
) -> anyhow::Result<T> {
    // As nodes of `tidewire up`: they end when this process does.
    let run = |words: &[String]| {
        let mut command = Command::new(this);
        command.args(["node", "exec", "--"]).args(words);
        command
    };
    let stop = Stop::at_keyboard()?;
    let mut line = Progress::new(json);
    let mut listener = Listener {
        progress: &mut |what: &str| line.show(|| what.to_owned()),
        note: &mut |what: &str| output::note(&format!("note: {what}")),
        stop: stop.flag(),
    };
    let found = measure(&Programs { tidewire: this, run: &run }, &mut listener);
    line.clear();
    if stop.is_set() {
        // Its folders are gone by now.
        std::process::exit(130);
    }
    Ok(found?)
}

fn table(found: &[Comparison]) -> String {
    let peers: Vec<&str> =
        found.first().map(|first| first.peers.keys().copied().collect()).unwrap_or_default();
    let upper: Vec<String> = peers.iter().map(|peer| format!(">{}", peer.to_uppercase())).collect();
    let mut head = vec!["WHAT", "UNIT", ">TIDEWIRE"];
    head.extend(upper.iter().map(String::as_str));
    head.extend([">RATIO TO BEST", "ANSWERS"]);
    let rows = found.iter().map(|comparison| {
        let figure = &comparison.figure;
        let digits = if figure.unit == "1/s" { 0 } else { 2 };
        let mut row =
            vec![figure.name.clone(), figure.unit.to_owned(), measured(figure.ours, digits)];
        row.extend(peers.iter().map(|peer| measured(comparison.peers[*peer], digits)));
        row.push(measured(figure.ratio, 2));
        row.push(match comparison.agree {
            Some(true) => "agree".to_owned(),
            Some(false) => "DIFFER".to_owned(),
            None => String::new(),
        });
        row
    });
    output::table(&head, rows)
}
