//! Lets `tidewire health` ask the running commands whether they work.
//!
//! Such a command listens on an abstract Unix socket, which needs no writable folder, no port and no
//! token. It answers each connection with one [`Health`] as JSON, and is not woken otherwise.

use std::io::{self, ErrorKind};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{SocketAddr, UnixListener, UnixStream};
use std::sync::Once;
use std::time::Duration;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::{Counts, Report, control};

/// A command that takes longer to answer counts as hanging.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// Returns what is wrong, if anything.
type Check = Box<dyn Fn() -> Option<Problem> + Send>;

static CHECK: Mutex<Option<Check>> = Mutex::new(None);

/// Any user of the machine may ask, so the answer names no file, address or topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Problem {
    NotReady,
    RefusesWrites,
    NodeDown,
    /// This also stands for a problem that only a later release knows.
    #[serde(other)]
    NoAnswer,
}

impl Problem {
    pub(crate) fn of(report: &Report) -> Option<Self> {
        if !report.ready {
            Some(Self::NotReady)
        } else if report.details["refusing"].is_string() {
            Some(Self::RefusesWrites)
        } else {
            None
        }
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Health {
    pub pid: u32,
    pub problem: Option<Problem>,
}

/// The process answers with its check until this is dropped, and is not ready afterwards.
pub(crate) struct Answering(());

impl Answering {
    /// Answers with the state of the node that this process runs.
    pub(crate) fn for_node(counts: &Counts) -> Self {
        let counts = counts.clone();
        Self::with(move || Problem::of(&counts.get()))
    }

    pub(crate) fn with(check: impl Fn() -> Option<Problem> + Send + 'static) -> Self {
        static LISTEN: Once = Once::new();
        *CHECK.lock() = Some(Box::new(check));
        LISTEN.call_once(|| {
            if let Err(error) = listen() {
                tracing::debug!(%error, "cannot answer health checks");
            }
        });
        Self(())
    }
}

impl Drop for Answering {
    fn drop(&mut self) {
        *CHECK.lock() = None;
    }
}

/// Containers on the host's network share abstract sockets, and each has a process 1. The name
/// therefore includes the namespace of the process id.
fn address(pid: u32) -> io::Result<SocketAddr> {
    let namespace = std::fs::metadata("/proc/self/ns/pid")?.ino();
    SocketAddr::from_abstract_name(format!("tidewire-health-{namespace}-{pid}"))
}

fn listen() -> io::Result<()> {
    let pid = std::process::id();
    let listener = UnixListener::bind_addr(&address(pid)?)?;
    let answer_all = move || {
        for stream in listener.incoming() {
            // Accepting fails while the process is out of files, and would then do so at once again.
            let Ok(stream) = stream else {
                std::thread::sleep(Duration::from_secs(1));
                continue;
            };
            let problem = CHECK.lock().as_ref().map_or(Some(Problem::NotReady), |check| check());
            // The client may have disconnected by now.
            let _ = control::send(&stream, &Health { pid, problem });
        }
    };
    std::thread::Builder::new().name("health".into()).spawn(answer_all).map(drop)
}

/// Asks every process that this one can see, and returns the answers of those that listen.
pub(crate) fn ask_all() -> io::Result<Vec<Health>> {
    let mut answers = Vec::new();
    for entry in std::fs::read_dir("/proc")? {
        if let Ok(pid) = entry?.file_name().to_string_lossy().parse() {
            answers.extend(ask(pid)?);
        }
    }
    Ok(answers)
}

fn ask(pid: u32) -> io::Result<Option<Health>> {
    let stream = match UnixStream::connect_addr(&address(pid)?) {
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => return Ok(None),
        connected => connected?,
    };
    stream.set_read_timeout(Some(ANSWER_TIMEOUT))?;
    let silent = Health { pid, problem: Some(Problem::NoAnswer) };
    Ok(Some(serde_json::from_reader(&stream).unwrap_or(silent)))
}
