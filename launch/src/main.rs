//! The `tidewire` command: launch files, the command line, and the launcher behind `tidewire up`.
//!
//! It composes the other crates and may use all of them; nothing uses it. Start at [`cli::Command`]
//! for what it can do, at [`up::supervisor`] for how nodes are run, at [`node::kinds`] for what a
//! built-in node is. Every built-in node is a subcommand, too.

mod cli;
mod node;
mod up;

use std::process::ExitCode;

use clap::Parser;
use tracing_subscriber::EnvFilter;

fn main() -> ExitCode {
    node::memory::share();
    let cli = cli::Cli::parse();
    log(cli.verbose);
    open_more_files();
    tidewire_tiers::install();
    match cli.run() {
        Ok(()) if cli::output::is_incomplete() => ExitCode::FAILURE,
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => cli::failure::report(&error),
    }
}

/// A question about years opens more files than a shell allows at first.
fn open_more_files() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::debug!(%error, "no more files can be open at a time than before");
    }
}

/// Log lines go to standard error, so that standard output stays for answers.
fn log(verbose: u8) {
    let level = ["warn", "info", "debug"][usize::from(verbose.min(2))];
    // Dependencies are chatty about what is ours to say. RustDDS's writer takes it for an error that the
    // sample which introduces us to Cyclone DDS is for nobody, and its sockets leave groups that they never joined. openraft tells
    // of every attempt to reach a recorder that has stopped.
    let others = "error,openraft=off,rustdds::rtps::writer=off,rustdds::network::udp_listener=off";
    let own = [
        "qos",
        "graph",
        "sim",
        "viewer",
        "bus",
        "dds",
        "cyclone",
        "shm",
        "bridge",
        "ingress",
        "table",
        "store",
        "capture",
        "replay",
        "query",
        "client",
        "server",
        "detect",
        "alert",
        "models",
        "stream",
        "cluster",
        "tiers",
        "resources",
        "agent",
    ]
    .map(|name| format!(",tidewire_{name}={level}"))
    .concat();
    let default = format!("{others},tidewire={level}{own}");
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default));
    let colours = std::io::IsTerminal::is_terminal(&std::io::stderr())
        && std::env::var_os("NO_COLOR").is_none();
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(cli::live::log)
        .with_ansi(colours)
        .init();
}
