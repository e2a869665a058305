//! Sets up this process, and builds the command that starts another `tidewire` process.
//!
//! The command line runs either as its own binary or embedded in a Python interpreter. In the
//! second case the current executable is the interpreter, so the embedding program has to say how
//! `tidewire` is started.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Once, OnceLock};

use tidewire_bus::{BACKEND_VARIABLE, Backend};

use super::logging;
pub use super::logging::warn_plainly;

/// The program and arguments that run `tidewire`, if it is embedded in another program.
static SELF_COMMAND: OnceLock<Vec<OsString>> = OnceLock::new();

/// The value of `--dds` or its environment variable.
static NAMED_BACKEND: OnceLock<Backend> = OnceLock::new();

/// The DDS implementation that the user has named, if any.
pub fn named_backend() -> Option<Backend> {
    NAMED_BACKEND.get().copied()
}

/// Sets the program and arguments of [`self_command`]. An empty list means the current executable.
/// Only the first call counts.
pub fn set_self_command(words: Vec<OsString>) {
    SELF_COMMAND.get_or_init(|| words);
}

/// The interpreter that embeds this process, if any.
pub fn interpreter() -> Option<&'static OsString> {
    SELF_COMMAND.get()?.first()
}

/// A command that runs `tidewire`, to which the caller adds the subcommand.
pub fn self_command() -> std::io::Result<Command> {
    let Some((program, args)) = SELF_COMMAND.get().and_then(|words| words.split_first()) else {
        return Ok(Command::new(std::env::current_exe()?));
    };
    let mut command = Command::new(program);
    command.args(args);
    Ok(command)
}

/// Sets up logging, the DDS backend, the file limit and temporary files, on the first call only.
/// Participants use `dds`, else the backend that the environment names, else Cyclone DDS if it is
/// built in.
pub fn prepare(verbose: u8, dds: Option<Backend>) {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        logging::install(verbose);
        choose_backend(dds);
        raise_file_limit();
        choose_temp_dir();
    });
}

fn choose_backend(named: Option<Backend>) {
    if let Some(backend) = named {
        NAMED_BACKEND.get_or_init(|| backend);
        backend.choose();
        return;
    }
    let is_in_environment = std::env::var_os(BACKEND_VARIABLE).is_some_and(|name| !name.is_empty());
    if !is_in_environment && Backend::Cyclone.is_built_in() {
        Backend::Cyclone.choose();
    }
}

/// A query over years of data opens more files than the default soft limit allows.
fn raise_file_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::debug!(%error, "cannot raise the limit of open files");
    }
}

/// A container with a read-only root cannot write to `/tmp`, but always has its shared memory.
fn choose_temp_dir() {
    let is_writable =
        rustix::fs::access(std::env::temp_dir(), rustix::fs::Access::WRITE_OK).is_ok();
    if !is_writable && std::env::var_os("TMPDIR").is_none() {
        // It fails only if an embedding program has chosen a folder already.
        let _ = tempfile::env::override_temp_dir(Path::new("/dev/shm"));
    }
}

/// Tidewire's folder under an XDG base directory: the one that `variable` names, else `default` in
/// the home folder.
pub fn xdg_dir(variable: &str, default: &str) -> Option<PathBuf> {
    let base = match std::env::var_os(variable).map(PathBuf::from) {
        // The specification says to ignore a relative path.
        Some(named) if named.is_absolute() => named,
        _ => PathBuf::from(std::env::var_os("HOME")?).join(default),
    };
    Some(base.join("tidewire"))
}
