//! Soak test of the bus: writers and readers run in separate processes that are killed, stopped and
//! restarted at random, and their sample counts must match.
//!
//! Start at [`runner`], which runs and audits the processes, then at [`node`], which is one of
//! them. `docs/development/testing.md` lists the invariants. [`day`] is a soak test of the server's
//! tiering, rollups and retention.

mod day;
mod node;
mod pattern;
mod runner;
mod stats;
mod topics;

use std::process::ExitCode;

use clap::{Parser, Subcommand};

/// Runs the bus while its processes are killed, stopped and restarted. Exits with 1 on lost or
/// duplicate samples, stalls or leaks.
#[derive(Debug, Parser)]
#[command(version, args_conflicts_with_subcommands = true)]
struct Args {
    #[command(subcommand)]
    mode: Option<Mode>,
    /// Duration in seconds
    #[arg(long = "for", value_name = "SECONDS", default_value_t = 60)]
    seconds: u64,
    /// Seed that reproduces a fault schedule
    #[arg(long)]
    seed: Option<u64>,
    /// Print the summary as JSON
    #[arg(long)]
    json: bool,
    /// Run as a child process with this role
    #[arg(long, hide = true, value_name = "ROLE", requires = "domain")]
    node: Option<String>,
    /// The DDS domain of that process
    #[arg(long, hide = true)]
    domain: Option<u16>,
}

#[derive(Debug, Subcommand)]
enum Mode {
    /// Simulate a day of a plant in a few minutes, and check that memory, disk use and write
    /// latency stay flat
    Day {
        #[command(flatten)]
        args: day::Args,
        /// Print the summary as JSON
        #[arg(long)]
        json: bool,
    },
}

fn main() -> ExitCode {
    let args = Args::parse();
    let passed = match (&args.mode, &args.node, args.domain) {
        (Some(Mode::Day { args, json }), ..) => day::run(args, *json),
        (_, Some(role), Some(domain)) => node::run(role, domain).map(|()| true),
        _ => runner::run(args.seconds, args.seed, args.json),
    };
    match passed {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("tidewire-soak: {error:#}");
            ExitCode::FAILURE
        }
    }
}
