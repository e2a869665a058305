//! This process: what it needs before any command, and how it starts another one of its kind.

use std::ffi::OsString;
use std::process::Command;
use std::sync::{Once, OnceLock};

use tidewire_bus::{BACKEND_VARIABLE, Backend};
use tracing_subscriber::EnvFilter;

/// Program and arguments, where this is not a program of its own.
static SELF_COMMAND: OnceLock<Vec<OsString>> = OnceLock::new();

/// What `--dds` or its variable says.
static NAMED_BACKEND: OnceLock<Backend> = OnceLock::new();

/// The DDS implementation that the user has named, if any.
pub fn named_backend() -> Option<Backend> {
    NAMED_BACKEND.get().copied()
}

/// Says how [`self_command`] comes here.
pub fn set_self_command(words: Vec<OsString>) {
    SELF_COMMAND.get_or_init(|| words);
}

/// The interpreter that this runs in, if it does.
pub fn interpreter() -> Option<&'static OsString> {
    SELF_COMMAND.get()?.first()
}

/// `tidewire`, without arguments.
pub fn self_command() -> std::io::Result<Command> {
    let Some((program, args)) = SELF_COMMAND.get().and_then(|words| words.split_first()) else {
        return Ok(Command::new(std::env::current_exe()?));
    };
    let mut command = Command::new(program);
    command.args(args);
    Ok(command)
}

/// The first call counts. Participants use `dds`, else what the environment names, else Cyclone DDS where the build has it.
pub fn prepare(verbose: u8, dds: Option<Backend>) {
    static ONCE: Once = Once::new();
    ONCE.call_once(|| {
        log(verbose);
        dds.inspect(|dds| _ = NAMED_BACKEND.set(*dds));
        let is_named = std::env::var_os(BACKEND_VARIABLE).is_some_and(|name| !name.is_empty());
        let default = (!is_named && Backend::Cyclone.is_built_in()).then_some(Backend::Cyclone);
        if let Some(backend) = dds.or(default) {
            backend.choose();
        }
        open_more_files();
        tidewire_tiers::install();
    });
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
        .with_writer(super::screen::log)
        .with_ansi(colours)
        .try_init()
        .ok();
}
