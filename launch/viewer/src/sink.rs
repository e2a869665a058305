//! Opens the output of a view: a file, a running viewer, a spawned one, or a web page.
//!
//! The servers that this starts listen on 127.0.0.1 only.
//!
//! ```
//! assert!(tidewire_viewer::sink::speaks("rerun-cli 0.36.1 [rustc 1.92.0]", "0.36.3"));
//! assert!(!tidewire_viewer::sink::speaks("rerun-cli 0.41.0", "0.36.3"));
//! ```

use std::net::{Ipv4Addr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;

use rerun::external::re_uri::ProxyUri;
use rerun::{RecordingStream, RecordingStreamBuilder};

use crate::sender::ViewerSender;
use crate::{RERUN_VERSION, Target, ViewError, ViewOptions};

// A spawned viewer may use a multiple of the memory that is set for buffering, with a minimum.
const VIEWER_MEMORY_FACTOR: u64 = 4;
const MIN_VIEWER_MEMORY_MB: u64 = 1024;

/// An open target. Dropping it ends its servers.
pub struct Sink {
    /// Where samples are logged.
    pub stream: RecordingStream,
    /// One line for the person at the terminal: where to look.
    pub notice: String,
    /// Rerun's page server, whose type is private.
    _page: Option<Box<dyn std::any::Any>>,
    /// Sends to a viewer in another process.
    sender: Option<ViewerSender>,
    /// The `.rrd` file, if that is the target.
    path: Option<PathBuf>,
}

impl Sink {
    fn new(stream: RecordingStream, notice: String) -> Self {
        Self { stream, notice, _page: None, sender: None, path: None }
    }

    /// Whether it waits for a viewer to connect.
    pub fn waits(&self) -> bool {
        self.sender.as_ref().is_some_and(|sender| !sender.is_connected())
    }
}

impl Drop for Sink {
    fn drop(&mut self) {
        if let Some(sender) = &self.sender {
            sender.stop();
        }
        if let Some(path) = &self.path {
            // Closing the stream writes the end of the file.
            self.stream.disconnect();
            if let Err(error) = sync_file(path) {
                tracing::error!("{error}");
            }
        }
    }
}

/// Opens `options.target`.
///
/// # Errors
/// A busy port, an unwritable file, or no viewer where one was asked for.
pub fn open(options: &ViewOptions) -> Result<Sink, ViewError> {
    match &options.target {
        Target::Save(path) => {
            let mut sink = Sink::new(file(path)?, format!("writing {}", path.display()));
            sink.path = Some(path.clone());
            Ok(sink)
        }
        Target::Connect(url) => connect(url, options, format!("sending to {url}")),
        Target::Spawn => spawn(options),
        Target::Web => web(options),
        Target::Auto if has_screen() && installed_viewer().is_ok() => spawn(options),
        Target::Auto => web(options),
    }
}

pub(crate) fn builder() -> RecordingStreamBuilder {
    RecordingStreamBuilder::new("tidewire")
}

/// Opens a stream into an `.rrd` file.
pub(crate) fn file(path: &Path) -> Result<RecordingStream, ViewError> {
    let failed = |error: rerun::RecordingStreamError| ViewError::Save {
        path: path.to_owned(),
        detail: error.to_string(),
    };
    builder().save(path).map_err(failed)
}

/// Returns once an `.rrd` file, whose stream has been flushed, is on disk.
pub(crate) fn sync_file(path: &Path) -> Result<(), ViewError> {
    tidewire_log::output::sync(path)
        .map_err(|error| ViewError::Save { path: path.to_owned(), detail: error.to_string() })
}

/// Connects to a viewer in another process, through a queue so that it never blocks the bus.
fn connect(url: &str, options: &ViewOptions, notice: String) -> Result<Sink, ViewError> {
    let uri = url
        .parse::<ProxyUri>()
        .map_err(|error| ViewError::Url { url: url.to_owned(), detail: error.to_string() })?;
    let limit = usize::try_from(options.memory_mib << 20).unwrap_or(usize::MAX);
    let sender = ViewerSender::start(uri, limit)?;

    let stream = builder().buffered()?;
    stream.set_sink(Box::new(sender.clone()));
    let mut sink = Sink::new(stream, notice);
    sink.sender = Some(sender);
    Ok(sink)
}

/// Starts the native viewer, and connects to it.
fn spawn(options: &ViewOptions) -> Result<Sink, ViewError> {
    installed_viewer()?;
    let port = if options.port == 0 { free_port("--port", 0)? } else { options.port };
    let memory_mb = (options.memory_mib * VIEWER_MEMORY_FACTOR).max(MIN_VIEWER_MEMORY_MB);
    let spawn = rerun::SpawnOptions {
        port,
        wait_for_bind: true,
        memory_limit: format!("{memory_mb}MB"),
        hide_welcome_screen: true,
        // The viewer's server would listen on every interface otherwise.
        extra_args: vec!["--bind".into(), "127.0.0.1".into()],
        ..Default::default()
    };

    let viewer = rerun::spawn(&spawn).map_err(|error| ViewError::Rerun(error.to_string()))?;
    let url = format!("rerun+http://127.0.0.1:{}/proxy", viewer.port);
    connect(&url, options, "opened the Rerun viewer".into())
}

/// Starts two servers: one for the data, and one for the page of the web viewer.
fn web(options: &ViewOptions) -> Result<Sink, ViewError> {
    let port = free_port("--port", options.port)?;
    let web_port = free_port("--web-port", options.web_port)?;

    let server = rerun::ServerOptions {
        memory_limit: rerun::MemoryLimit::from_bytes(options.memory_mib << 20),
        ..Default::default()
    };
    let stream = builder().serve_grpc_opts("127.0.0.1", port, server)?;

    let page = rerun::serve_web_viewer(rerun::web_viewer::WebViewerConfig {
        bind_ip: "127.0.0.1".into(),
        web_port: web_port.into(),
        open_browser: false,
        ..Default::default()
    })
    .map_err(|error| ViewError::Rerun(error.to_string()))?;

    let notice = format!(
        "live view: http://127.0.0.1:{web_port}/?url=rerun%2Bhttp%3A%2F%2F127.0.0.1%3A{port}%2Fproxy"
    );
    let mut sink = Sink::new(stream, notice);
    sink._page = Some(Box::new(page));
    Ok(sink)
}

/// Checks that `port` is free, or picks a free one for 0. Rerun's servers bind in a thread, and
/// would only log a port that is taken. `option` is the flag that the error names.
fn free_port(option: &'static str, port: u16) -> Result<u16, ViewError> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, port))
        .and_then(|listener| listener.local_addr())
        .map(|address| address.port())
        .map_err(|source| ViewError::PortBusy { option, port, source })
}

fn has_screen() -> bool {
    ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some())
}

/// Asks the `rerun` in PATH for its version.
///
/// # Errors
/// There is none, or it is of another release.
pub fn installed_viewer() -> Result<String, ViewError> {
    let missing =
        |found: &str| ViewError::NoViewer { wanted: RERUN_VERSION, found: found.trim().to_owned() };
    let output = Command::new("rerun").arg("--version").output().map_err(|_| missing("none"))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    if speaks(&text, RERUN_VERSION) { Ok(text.trim().to_owned()) } else { Err(missing(&text)) }
}

/// Whether a viewer that prints `version_line` is of the minor release of `ours`.
pub fn speaks(version_line: &str, ours: &str) -> bool {
    let mut words = version_line.split_whitespace();
    let version = words.find(|word| word.starts_with(|c: char| c.is_ascii_digit()));
    version.is_some_and(|version| major_and_minor(version) == major_and_minor(ours))
}

fn major_and_minor(version: &str) -> Option<(&str, &str)> {
    let mut parts = version.split('.');
    Some((parts.next()?, parts.next()?))
}
