//! The launcher's link to the supervisor of one host, which owns the processes there.
//!
//! On this host that is a thread. Another host is reached through `ssh` or through its
//! `tidewire agent`, and a broken link reconnects. Either way the launcher sees only
//! [`LinkEvent`]s. They go to a function `emit`, which returns false once the launcher has ended.

use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Write};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use crossbeam_channel::{Receiver, RecvTimeoutError, Sender, unbounded};
use serde::Serialize;
use tidewire_agent::Key;
use tidewire_graph::{Host, Reach};

use super::host_supervisor::HostSupervisor;
use super::logs;
use super::protocol::{Greeting, HostConfig, HostEvent, Request};
use crate::base::control;
use crate::base::output::shell_word;

const RECONNECT_INTERVAL: Duration = Duration::from_secs(2);

/// The least time that a host has to answer at first.
const MIN_CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// An idle link carries this many heartbeats within its timeout.
const HEARTBEATS_PER_TIMEOUT: u32 = 10;

/// The reason for a lost link quotes this many lines of the errors of `ssh`.
const QUOTED_SSH_LINES: usize = 3;

/// A message from a link to the supervisor.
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
    let (request_sender, requests) = unbounded();
    emit(LinkEvent::Open(request_sender));
    let emit_from_host = emit.clone();
    let local_supervisor = HostSupervisor::new(config, move |event| {
        emit_from_host(LinkEvent::HostEvent(event));
    })?;

    let work = move || {
        // Report a panic, or the launcher would wait for a response for ever.
        if catch_unwind(AssertUnwindSafe(|| local_supervisor.run(&requests))).is_err() {
            emit(LinkEvent::Lost("its host supervisor has failed".to_owned()));
        }
    };
    Ok(thread::Builder::new().name("keeper".into()).spawn(work)?)
}

/// Keeps a connection to another host until `emit` returns false. The standard error of `ssh` goes
/// to `log`.
pub fn remote(
    host: Host,
    config: HostConfig,
    log: PathBuf,
    emit: impl Fn(LinkEvent) -> bool + Send + 'static,
) -> io::Result<()> {
    let work = move || {
        loop {
            let why = run_connection(&host, &config, &log, &emit);
            if !emit(LinkEvent::Lost(why)) {
                return;
            }
            thread::sleep(RECONNECT_INTERVAL);
        }
    };
    thread::Builder::new().name("link".into()).spawn(work).map(drop)
}

/// Connects once, passes messages for as long as that lasts, and returns why it has ended.
fn run_connection(
    host: &Host,
    config: &HostConfig,
    log: &Path,
    emit: &impl Fn(LinkEvent) -> bool,
) -> String {
    let HostConnection { stream, ssh } = match connect(host, log) {
        Ok(connection) => connection,
        Err(error) => return format!("{error:#}"),
    };
    let mut why = match exchange_messages(host, config, &stream, emit) {
        Ok(()) => "it closed the connection".to_owned(),
        Err(error) => format!("{error:#}"),
    };
    drop(stream);

    if let Some(mut ssh) = ssh {
        // It may have ended by itself.
        let _ = ssh.kill();
        let _ = ssh.wait();
        let stderr = logs::last_lines(log, QUOTED_SSH_LINES).join("; ");
        if !stderr.is_empty() {
            why += &format!("; ssh says: {stderr}");
        }
    }
    why
}

struct HostConnection {
    stream: UnixStream,
    /// The process behind `stream`, unless the host is reached through its agent.
    ssh: Option<Child>,
}

fn connect_timeout(host: &Host) -> Duration {
    host.timeout.max(MIN_CONNECT_TIMEOUT)
}

fn connect(host: &Host, log: &Path) -> anyhow::Result<HostConnection> {
    let timeout = connect_timeout(host);
    match &host.reach {
        Reach::Agent { address, key } => {
            let stream = tidewire_agent::connect(address, &Key::read(key)?, timeout)?;
            Ok(HostConnection { stream, ssh: None })
        }
        Reach::Ssh { destination, options, program, dir } => {
            let mut remote_command = format!("exec {} agent --stdio", remote_path(program));
            if let Some(dir) = dir {
                remote_command += &format!(" --dir {}", remote_path(dir));
            }

            // Of two values of an option ssh takes the first, so the user's come before ours.
            let mut command = Command::new("ssh");
            command.args(options).args(["-T", "-o", "BatchMode=yes"]);
            // ssh gives up a second before we do, so its own error is in the log by then.
            command.args(["-o", &format!("ConnectTimeout={}", timeout.as_secs() - 1)]);
            command.args(["--", destination, &remote_command]);
            spawn_ssh(command, log)
        }
    }
}

/// Quotes a path for the remote shell, but lets that expand `~`.
fn remote_path(path: &str) -> String {
    match path.strip_prefix("~/") {
        Some(in_home) => format!("~/{}", shell_word(in_home)),
        None => shell_word(path),
    }
}

fn spawn_ssh(mut command: Command, log: &Path) -> anyhow::Result<HostConnection> {
    let (ours, theirs) = UnixStream::pair()?;
    command
        .stdin(OwnedFd::from(theirs.try_clone()?))
        .stdout(OwnedFd::from(theirs))
        .stderr(File::create(log)?);
    // Ctrl-C must not reach ssh, since the launcher needs the link to stop the nodes.
    command.process_group(0);
    let ssh = command.spawn().context("cannot run `ssh`: install it, or name an `agent`")?;
    Ok(HostConnection { stream: ours, ssh: Some(ssh) })
}

/// Shakes hands, and then reads events while another thread writes requests. Returns when the
/// connection ends.
fn exchange_messages(
    host: &Host,
    config: &HostConfig,
    stream: &UnixStream,
    emit: &impl Fn(LinkEvent) -> bool,
) -> anyhow::Result<()> {
    stream.set_read_timeout(Some(connect_timeout(host)))?;
    let mut reader = BufReader::new(stream);
    let theirs = read_greeting(&mut reader, connect_timeout(host))?.tidewire;
    let ours = Greeting::ours().tidewire;
    ensure!(
        theirs == ours,
        "it has Tidewire {theirs}, and this is {ours}: install the same release on both"
    );
    control::send(stream, config)?;

    let timeout = host.timeout;
    stream.set_read_timeout(Some(timeout))?;
    let (request_sender, requests) = unbounded();
    let writer = stream.try_clone()?;
    thread::Builder::new().name("orders".into()).spawn(move || {
        // The reading side reports a broken connection.
        let _ = write_with_heartbeats(&requests, &writer, timeout, || Request::Heartbeat);
        let _ = writer.shutdown(Shutdown::Write);
    })?;
    emit(LinkEvent::Open(request_sender));

    let outcome = read_events(reader, timeout, emit);
    let _ = stream.shutdown(Shutdown::Both);
    outcome
}

/// Skips the lines that the remote shell may print when it starts.
fn read_greeting(reader: impl BufRead, timeout: Duration) -> anyhow::Result<Greeting> {
    for line in reader.split(b'\n') {
        let line = line.map_err(|error| read_error(&error, timeout))?;
        if let Ok(greeting) = serde_json::from_slice(&line) {
            return Ok(greeting);
        }
    }
    Err(anyhow!("no agent has started there"))
}

fn read_events(
    reader: impl BufRead,
    timeout: Duration,
    emit: &impl Fn(LinkEvent) -> bool,
) -> anyhow::Result<()> {
    for line in reader.split(b'\n') {
        let line = line.map_err(|error| read_error(&error, timeout))?;
        let event = serde_json::from_slice(&line).context("its agent sent an invalid message")?;
        emit(LinkEvent::HostEvent(event));
    }
    Ok(())
}

fn read_error(error: &io::Error, timeout: Duration) -> anyhow::Error {
    match error.kind() {
        ErrorKind::WouldBlock | ErrorKind::TimedOut => {
            anyhow!("it has not responded for {timeout:?}")
        }
        _ => anyhow!("the connection is broken: {error}"),
    }
}

/// Writes messages until the channel closes, and a heartbeat often enough that the other side's
/// `timeout` never passes.
pub fn write_with_heartbeats<M: Serialize>(
    messages: &Receiver<M>,
    mut out: impl Write,
    timeout: Duration,
    heartbeat: impl Fn() -> M,
) -> io::Result<()> {
    loop {
        match messages.recv_timeout(timeout / HEARTBEATS_PER_TIMEOUT) {
            Ok(message) => control::send(&mut out, &message)?,
            Err(RecvTimeoutError::Timeout) => control::send(&mut out, &heartbeat())?,
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}
