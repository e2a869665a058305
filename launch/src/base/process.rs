//! Set-up of this process, and how it starts another `tidewire` process.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Once, OnceLock};

use tidewire_bus::{BACKEND_VARIABLE, Backend};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::{Format, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

/// The program and arguments that run `tidewire`, if it is embedded in another program.
static SELF_COMMAND: OnceLock<Vec<OsString>> = OnceLock::new();

/// The value of `--dds` or its environment variable.
static NAMED_BACKEND: OnceLock<Backend> = OnceLock::new();

/// The DDS implementation that the user has named, if any.
pub fn named_backend() -> Option<Backend> {
    NAMED_BACKEND.get().copied()
}

pub fn set_self_command(words: Vec<OsString>) {
    SELF_COMMAND.get_or_init(|| words);
}

/// The interpreter that embeds this process, if any.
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

/// Sets up logging, the DDS backend, the file limit, tiers and shards, on the first call only. Participants use `dds`, else the backend that the
/// environment names, else Cyclone DDS if it is built in.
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
        tidewire_store::replication::shards::set_finder(super::shards::find);
    });
}

/// A query over years of data opens more files than the default soft limit allows.
fn open_more_files() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    if let Err(error) = setrlimit(Resource::Nofile, limit) {
        tracing::debug!(%error, "cannot raise the limit of open files");
    }
}

/// Logs to standard error, so that standard output has only results.
fn log(verbose: u8) {
    let level = ["warn", "info", "debug"][usize::from(verbose.min(2))];
    // Silences false alarms of dependencies. RustDDS's writer logs an error when the sample that announces us to Cyclone DDS has no reader,
    // and its sockets leave groups that they never joined. Its reader logs one when more than 256 fragments are missing.
    // openraft logs every attempt to reach a stopped recorder.
    let others = "error,openraft=off,rustdds::rtps::writer=off,rustdds::network::udp_listener=off,\
                  rustdds::structure::sequence_number=off";
    let own = "qos graph sim viewer bus dds cyclone shm bridge ingress table store capture replay query client server detect \
               alert models stream cluster tiers resources agent";
    let own: String = own.split(' ').map(|name| format!(",tidewire_{name}={level}")).collect();
    let default = format!("{others},tidewire={level}{own}");
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(default));
    let colours = std::io::IsTerminal::is_terminal(&std::io::stderr())
        && std::env::var_os("NO_COLOR").is_none();
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(super::screen::log)
        .with_ansi(colours)
        .event_format(LogFormat)
        .try_init()
        .ok();
}

static WARNS_PLAINLY: AtomicBool = AtomicBool::new(false);

/// Prints logged warnings like a command's own, without time and module.
pub fn warn_plainly() {
    WARNS_PLAINLY.store(true, Ordering::Relaxed);
}

struct LogFormat;

impl<S, N> FormatEvent<S, N> for LogFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        writer: Writer<'_>,
        event: &Event<'_>,
    ) -> std::fmt::Result {
        if *event.metadata().level() != Level::WARN || !WARNS_PLAINLY.load(Ordering::Relaxed) {
            return Format::default().format_event(context, writer, event);
        }
        let mut text = "warning: ".to_owned();
        context.format_fields(Writer::new(&mut text), event)?;
        super::output::note(&text);
        Ok(())
    }
}

/// Tidewire's folder under an XDG base directory: the one that `variable` names, else `default` in the home folder.
pub fn xdg_dir(variable: &str, default: &str) -> Option<PathBuf> {
    let named = std::env::var_os(variable).map(PathBuf::from).filter(|path| path.is_absolute());
    let home = || Some(PathBuf::from(std::env::var_os("HOME")?).join(default));
    Some(named.or_else(home)?.join("tidewire"))
}
