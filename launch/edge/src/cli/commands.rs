//! What the command lines of both programs are made of: the global options, and a set of
//! [`Commands`].

use std::path::Path;

use clap::{Parser, Subcommand};
use tidewire_bus::{BACKEND_VARIABLE, Backend, BusError};
use tidewire_graph::GraphError;

use super::launch::check::Findings;
use crate::base::edition;

/// DDS middleware and time-series database for robots, plants and trading gateways: publish, record, query, replay and view telemetry, and
/// detect anomalies in it.
#[derive(Debug, Parser)]
#[command(
    name = edition::current().program(),
    version,
    long_version = concat!(env!("CARGO_PKG_VERSION"), " (", env!("TIDEWIRE_COMMIT"), ")"),
    propagate_version = true,
    disable_help_subcommand = true,
    after_help = "Examples:\n  tidewire demo\n  tidewire topic echo vibration --domain 42\n  \
                  tidewire record -d run1 --for 10s\n  tidewire query -d run1 'SELECT * FROM vibration LIMIT 5'\n  \
                  tidewire serve -d run1    # the dashboard, on http://127.0.0.1:8080\n\n\
                  Where a command has them, -d names the recording, --from and --to a time range, and --rate the pace.\n\
                  Exit codes: 0 success, 1 failure, 2 wrong usage."
)]
pub struct Cli<C: Subcommand> {
    #[command(subcommand)]
    pub command: C,

    /// Print JSON instead of text
    #[arg(long, global = true, help_heading = "Global options")]
    pub json: bool,

    /// DDS implementation: cyclone or rustdds [default: cyclone, if built in]
    #[arg(long, global = true, value_name = "NAME", env = BACKEND_VARIABLE, hide_env_values = true, value_parser = parse_backend, help_heading = "Global options")]
    pub dds: Option<Backend>,

    /// Log more (-v: info, -vv: debug); RUST_LOG sets it in detail
    #[arg(short, long, global = true, action = clap::ArgAction::Count, help_heading = "Global options")]
    pub verbose: u8,
}

/// All commands of one program.
pub trait Commands: Subcommand {
    /// Whether the launcher behind `tidewire up` has started this process, and reads its output.
    fn is_launched(&self) -> bool;

    /// Whether the exit code is the command's result, as for a check. Such a command runs to its
    /// end even if its output cannot be written.
    fn exit_code_is_result(&self) -> bool;

    /// Does the work of `check` on a file, with the values of its arguments.
    fn check_file(file: &Path, args: &[String]) -> Result<Findings, GraphError>;

    /// Adapts the help, which is written for the full program.
    fn describe(root: clap::Command) -> clap::Command {
        root
    }
}

/// Parses the value of `--dds`, and refuses a backend that this build lacks.
fn parse_backend(name: &str) -> Result<Backend, BusError> {
    let backend: Backend = name.parse()?;
    if backend.is_built_in() { Ok(backend) } else { Err(BusError::NotBuiltIn(backend)) }
}
