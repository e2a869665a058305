//! Sets up `tracing`. The log goes to standard error, so that standard output has only results.

use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, Ordering};

use tracing::{Event, Level, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::fmt::format::{Format, Writer};
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields};
use tracing_subscriber::registry::LookupSpan;

use super::{output, screen};

/// Dependencies log only errors, and their false alarms are silenced:
/// - openraft logs every attempt to reach a stopped recorder.
/// - RustDDS's writer complains when the sample that announces us to Cyclone DDS has no reader.
/// - RustDDS's sockets leave groups that they never joined.
/// - RustDDS's reader complains when more than 256 fragments are missing.
const DEPENDENCY_FILTER: &str = "error,openraft=off,rustdds::rtps::writer=off,\
    rustdds::network::udp_listener=off,rustdds::structure::sequence_number=off";

/// The crates whose level follows `--verbose`, without the prefix `tidewire_`.
const OWN_CRATES: &str = "qos graph sim viewer bus dds cyclone shm bridge ingress table store \
    capture replay query client server detect alert models stream cluster tiers resources agent";

static WARNS_PLAINLY: AtomicBool = AtomicBool::new(false);

/// Installs the logger, unless the process has one. `verbose` counts the `-v` options, and
/// `RUST_LOG` overrides it.
pub fn install(verbose: u8) {
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| default_filter(verbose));
    let has_colours = std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none();
    let _ = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(screen::log_writer)
        .with_ansi(has_colours)
        .event_format(LogFormat)
        .try_init();
}

fn default_filter(verbose: u8) -> EnvFilter {
    let level = match verbose {
        0 => "warn",
        1 => "info",
        _ => "debug",
    };
    let mut directives = format!("{DEPENDENCY_FILTER},tidewire={level}");
    for name in OWN_CRATES.split(' ') {
        directives += &format!(",tidewire_{name}={level}");
    }
    EnvFilter::new(directives)
}

/// From now on, prints logged warnings like a command's own, without time and module.
pub fn warn_plainly() {
    WARNS_PLAINLY.store(true, Ordering::Relaxed);
}

/// The default format, except for warnings after [`warn_plainly`].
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
        output::note(&text);
        Ok(())
    }
}
