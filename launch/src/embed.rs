//! The interface for programs that embed the command line: the binary and the Python package. It
//! serves only these two, and may change.

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};

use crate::base::progress::Progress;
use crate::base::{error, process};
use crate::cli;

pub use crate::base::bus::encoding;
pub use crate::base::bus::{Network, build as join, registry as types_of};
pub use crate::base::control::Report;
pub use crate::base::counts::Counts;
pub use crate::base::spec::NodeSpec;
pub use crate::base::stop::Stop;
pub use crate::cli::tools::bench::Benches;
pub use crate::kinds::python::Interpreter;
pub use crate::kinds::run as run_node;

/// What differs between the embedding programs.
pub struct Host {
    /// The program and arguments that run a command line in a new process. The list is empty if
    /// this executable does that.
    pub again: Vec<OsString>,
    /// Runs a node of the kind `python`. Without it, such a node executes an interpreter that has
    /// the package.
    pub python: Option<Interpreter>,
    /// The result of [`benches`]. The linker leaves the benchmarks out of a program that does not
    /// ask for them.
    pub benches: Option<Benches>,
}

/// The benchmarks behind `tidewire bench`, for [`Host::benches`].
pub fn benches() -> Benches {
    Benches(cli::tools::bench::measure)
}

/// Runs a command line, which begins with the program's name, and returns its exit code. It takes
/// over the signals of the process, and may end it.
pub fn run(host: Host, args: Vec<OsString>) -> u8 {
    // This comes first, because no other thread may exist yet.
    crate::base::memory::configure_allocator();
    process::set_self_command(host.again);
    crate::kinds::python::set_interpreter(host.python);

    let args = match cli::bus::ros::with_environment(args) {
        Ok(args) => args,
        Err(usage) => return error::report(&usage.into()),
    };
    let cli = match cli::grammar::parse(&args) {
        Ok(cli) => cli,
        Err(usage) => return error::report(&usage.into()),
    };

    process::prepare(cli.verbose, cli.dds);
    let code = match run_with_streams(cli, &args, host.benches) {
        Ok(()) if crate::base::output::is_incomplete() => 1,
        Ok(()) => 0,
        Err(error) => error::report(&error),
    };
    // A closed standard output is not an error.
    let _ = std::io::stdout().flush();
    code
}

/// Runs a command with standard input and output in place of the files that it calls `-`.
fn run_with_streams(
    cli: cli::Cli,
    args: &[OsString],
    benches: Option<Benches>,
) -> anyhow::Result<()> {
    let (cli, output) = cli::grammar::dash::resolve(cli, args)?;
    let outcome = cli.run(benches);
    // If standard output has failed, the command's own error is only a consequence.
    if let Some(output) = output {
        output.finish()?;
    }
    outcome
}

/// Sets up a process that runs no command line: warnings go to standard error, the limit of open
/// files is raised, participants use the command's DDS backend, and recordings can read their
/// tiers.
pub fn prepare() {
    process::prepare(0, None);
    // The embedding program opens recordings itself, and may pass no options.
    tidewire_tiers::install();
    tidewire_store::replication::shards::set_finder(tidewire_cluster::environment::find_shards);
}

/// An error with its causes and its remedies.
pub fn explain(error: &anyhow::Error) -> String {
    let text = error::render(error);
    text.trim_start_matches("error: ").trim_end().to_owned()
}

/// The folder of the recording at `path`. A file is first imported into a cache: `progress`
/// receives its progress, and the notes of the import are returned.
///
/// # Errors
/// The file cannot be read, or the cache not written.
pub fn recording_of(
    path: &Path,
    progress: impl FnMut(&str) + Send + 'static,
) -> anyhow::Result<(PathBuf, Vec<String>)> {
    cli::recording::import_cache::resolve(path, &mut Progress::to(progress))
        .map(|kept| (kept.folder, kept.notes))
}
