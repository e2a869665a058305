//! The interface for programs that embed the command line: the binary and the Python package. It
//! serves only these two, and may change.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

pub use tidewire_edge::base::bus::{Network, build as join, encoding, registry as types_of};
pub use tidewire_edge::base::control::Report;
pub use tidewire_edge::base::counts::Counts;
use tidewire_edge::base::progress::Progress;
pub use tidewire_edge::base::spec::NodeSpec;
pub use tidewire_edge::base::stop::Stop;
use tidewire_edge::base::{error, process};
use tidewire_edge::kinds::python;
pub use tidewire_edge::kinds::python::Interpreter;
use tidewire_edge::program;

pub use crate::cli::tools::bench::Benches;
use crate::{cli, edition};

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
    edition::install();
    process::set_self_command(host.again);
    python::set_interpreter(host.python);
    program::run(args, |command: cli::Command, json| command.run(json, host.benches))
}

/// Runs a node until it ends or `stop` is set.
pub fn run_node(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    edition::install();
    tidewire_edge::kinds::run(spec, stop, counts)
}

/// Sets up a process that runs no command line: warnings go to standard error, the limit of open
/// files is raised, participants use the command's DDS backend, and recordings can read their
/// tiers.
pub fn prepare() {
    edition::install();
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
