//! The link to a host supervisor: a thread on this host, `ssh` or an agent on another. A broken link reconnects.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow, ensure};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use parking_lot::Mutex;
use serde::Serialize;
use tidewire_agent::Key;
use tidewire_graph::{Host, Reach};

use super::host_supervisor::HostSupervisor;
use super::protocol::{Greeting, HostConfig, HostEvent, Request};
use crate::base::control;
use crate::base::output::shell_word;

const RECONNECT_INTERVAL: Duration = Duration::from_secs(2);

/// The least time that a host has to answer at first.
const MIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// From a link to the supervisor.
pub enum LinkEvent {
    /// The host supervisor accepts requests until this is dropped.
    Open(Sender<Request>),
    HostEvent(HostEvent),
    /// The host supervisor is unreachable, for this reason.
    Lost(String),
}

/// Starts the supervisor of this host.
pub fn local(
    config: HostConfig,
    emit: impl Fn(LinkEvent) -> bool + Clone + Send + 'static,
) -> anyhow::Result<JoinHandle<()>> {
    let (send, requests) = unbounded();
    emit(LinkEvent::Open(send));
    let pass = emit.clone();
    let local_supervisor =
        HostSupervisor::new(config, move |event| _ = pass(LinkEvent::HostEvent(event)))?;
    let work = move || {
        // Report a panic, or the launcher would wait for a response for ever.
        if catch_unwind(AssertUnwindSafe(|| local_supervisor.run(&requests))).is_err() {
            emit(LinkEvent::Lost("its host supervisor has failed".to_owned()));
        }
    };
    Ok(thread::Builder::new().name("keeper".into()).spawn(work)?)
}

/// Keeps a connection to another host until `emit` returns false. The standard error of `ssh` goes to `log`.
pub fn remote(
    host: Host,
    config: HostConfig,
    log: PathBuf,
    emit: impl Fn(LinkEvent) -> bool + Send + 'static,
) -> io::Result<()> {
    let work = move || {
        loop {
            let mut ssh = None;
            let mut why = match open(&host, &log, &mut ssh)
                .and_then(|stream| talk(&host, &config, &stream, &emit))
            {
                Ok(()) => "it closed the connection".to_owned(),
                Err(error) => format!("{error:#}"),
            };
            if let Some(mut ssh) = ssh {
                let _ = (ssh.kill(), ssh.wait());
                let stderr = super::supervisor::last_lines(&log, 3).join("; ");
                why = if stderr.is_empty() { why } else { format!("{why}; ssh says: {stderr}") };
            }
            if !emit(LinkEvent::Lost(why)) {
                return;
            }
            thread::sleep(RECONNECT_INTERVAL);
        }
    };
    thread::Builder::new().name("link".into()).spawn(work).map(drop)
}

fn open(host: &Host, log: &Path, ssh: &mut Option<Child>) -> anyhow::Result<UnixStream> {
    let connect_timeout = host.timeout.max(MIN_CONNECT_TIMEOUT);
    let (destination, options, program, dir) = match &host.reach {
        Reach::Agent { address, key } => {
            return Ok(tidewire_agent::connect(address, &Key::read(key)?, connect_timeout)?);
        }
        Reach::Ssh { destination, options, program, dir } => (destination, options, program, dir),
    };
    // The remote shell expands `~`.
    let word = |path: &str| {
        path.strip_prefix("~/")
            .map_or_else(|| shell_word(path), |rest| format!("~/{}", shell_word(rest)))
    };
    let dir = dir.as_deref().map(|dir| format!(" --dir {}", word(dir))).unwrap_or_default();
    let (ours, theirs) = UnixStream::pair()?;
    let mut command = Command::new("ssh");
    // Of two values of an option ssh takes the first.
    command.args(options).args([
        "-T",
        "-o",
        "BatchMode=yes",
        "-o",
        &format!("ConnectTimeout={}", connect_timeout.as_secs() - 1),
    ]);
    command.args(["--", destination, &format!("exec {} agent --stdio{dir}", word(program))]);
    command
        .stdin(OwnedFd::from(theirs.try_clone()?))
        .stdout(OwnedFd::from(theirs))
        .stderr(File::create(log)?);
    *ssh = Some(
        command
            .process_group(0)
            .spawn()
            .context("cannot run `ssh`: install it, or name an `agent`")?,
    );
    Ok(ours)
}

fn talk(
    host: &Host,
    config: &HostConfig,
    stream: &UnixStream,
    emit: &impl Fn(LinkEvent) -> bool,
) -> anyhow::Result<()> {
    let silence = |error: io::Error, time: Duration| match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => anyhow!("it has not responded for {time:?}"),
        _ => anyhow!("the connection is broken: {error}"),
    };
    let connect_timeout = host.timeout.max(MIN_CONNECT_TIMEOUT);
    stream.set_read_timeout(Some(connect_timeout))?;
    let mut lines = BufReader::new(stream).split(b'\n');
    let greeting: Greeting = loop {
        let line = lines
            .next()
            .context("no agent has started there")?
            .map_err(|error| silence(error, connect_timeout))?;
        if let Ok(greeting) = serde_json::from_slice(&line) {
            break greeting;
        }
    };
    let (theirs, ours) = (greeting.tidewire, Greeting::ours().tidewire);
    ensure!(
        theirs == ours,
        "it has Tidewire {theirs}, and this is {ours}: install the same release on both"
    );
    control::send(stream, config)?;
    stream.set_read_timeout(Some(host.timeout))?;
    let ((send, requests), out, timeout) = (unbounded(), stream.try_clone()?, host.timeout);
    thread::Builder::new().name("orders".into()).spawn(move || {
        let _ =
            (pump(&requests, &out, timeout, || Request::Heartbeat), out.shutdown(Shutdown::Write));
    })?;
    emit(LinkEvent::Open(send));
    let heard = lines.try_for_each(|line| {
        let line = line.map_err(|error| silence(error, timeout))?;
        emit(LinkEvent::HostEvent(
            serde_json::from_slice(&line).context("its agent sent an invalid message")?,
        ));
        Ok(())
    });
    let _ = stream.shutdown(Shutdown::Both);
    heard
}

/// Writes messages until the channel closes, and a heartbeat often enough that the other side's `timeout` never passes.
pub fn pump<M: Serialize>(
    messages: &Receiver<M>,
    mut out: impl Write,
    timeout: Duration,
    beat: impl Fn() -> M,
) -> io::Result<()> {
    loop {
        match messages.recv_timeout(timeout / 10) {
            Ok(message) => control::send(&mut out, &message)?,
            Err(RecvTimeoutError::Timeout) => control::send(&mut out, &beat())?,
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}

/// A reader that records when bytes last arrived, so that a long message on a slow link is not taken for silence.
pub struct ActivityReader<R>(R, Arc<Mutex<Instant>>);

impl<R> ActivityReader<R> {
    pub fn new(reader: R) -> Self {
        Self(reader, Arc::new(Mutex::new(Instant::now())))
    }

    pub fn last(&self) -> Arc<Mutex<Instant>> {
        self.1.clone()
    }
}

impl<R: Read> Read for ActivityReader<R> {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes).inspect(|_| *self.1.lock() = Instant::now())
    }
}
