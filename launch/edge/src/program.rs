//! Runs a command line, from the set-up of the process to its exit code.

use std::ffi::OsString;
use std::io::Write;

use crate::base::output::{self, Audience};
use crate::base::{error, memory, owner, process};
use crate::cli::bus::ros;
use crate::cli::commands::{Cli, Commands};
use crate::cli::grammar::{self, dash, data_dir};

/// Parses a command line, which begins with the program's name, and returns its exit code.
/// `execute` gets the command and the value of `--json`. This takes over the signals of the
/// process, and may end it.
pub fn run<C: Commands>(
    args: Vec<OsString>,
    execute: impl FnOnce(C, bool) -> anyhow::Result<()>,
) -> u8 {
    // This comes first, because no other thread may exist yet.
    memory::configure_allocator();

    if let Err(invalid) = tidewire_memory::given_limit() {
        return error::report(&error::Usage(invalid.to_string()).into());
    }
    if let Err(invalid) = tidewire_log::sync::read_interval() {
        return error::report(&error::Usage(invalid.to_string()).into());
    }
    let args = match ros::with_environment(args) {
        Ok(args) => data_dir::complete::<C>(args),
        Err(usage) => return error::report(&usage.into()),
    };
    let cli = match grammar::parse(&args) {
        Ok(cli) => cli,
        Err(usage) => return error::report(&usage.into()),
    };

    process::prepare(cli.verbose, cli.dds);
    owner::hand_over_at_exit(owner::possible_paths(&args));
    owner::hand_over_at_exit(std::env::var_os(data_dir::VARIABLE));
    let code = match run_with_streams(cli, &args, execute) {
        Ok(()) if output::is_incomplete() => 1,
        Ok(()) => 0,
        Err(error) => error::report(&error),
    };
    // A closed standard output is not an error.
    let _ = std::io::stdout().flush();
    code
}

/// Runs a command with standard input and output in place of the files that it calls `-`.
fn run_with_streams<C: Commands>(
    cli: Cli<C>,
    args: &[OsString],
    execute: impl FnOnce(C, bool) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let (cli, file_output) = dash::resolve(cli, args)?;
    output::set_audience(audience(&cli));
    if cli.command.exit_code_is_result() {
        output::set_exit_code_is_result();
    }

    let outcome = execute(cli.command, cli.json);
    // If standard output has failed, the command's own error is only a consequence.
    if let Some(file_output) = file_output {
        file_output.finish()?;
    }
    outcome
}

fn audience<C: Commands>(cli: &Cli<C>) -> Audience {
    if cli.command.is_launched() {
        Audience::Launcher
    } else if cli.json {
        Audience::Json
    } else {
        Audience::Person
    }
}
