//! The process of a node.

use std::ffi::OsString;
use std::fs::File;
use std::io::{Read, Seek, SeekFrom};
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::path::Path;
use std::process::{ChildStdin, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use crossbeam_channel::Sender;
use rustix::process::{Pid, Signal, kill_process, kill_process_group, test_kill_process_group};
use tidewire_bus::BACKEND_VARIABLE;

use super::Event;
use crate::base::control::{self, StopMode, ToNode};
use crate::up::plan::Program;
use crate::up::program_domain;
use crate::up::protocol::{End, HostConfig, Start};

/// The most bytes of a log that are sent to another host at a time. Of a larger backlog only the end is sent.
const MAX_LOG_CHUNK_BYTES: u64 = 256 << 10;

pub(super) struct Process {
    pub pid: u32,
    stream: Option<UnixStream>,
    /// It has sent `hello`, and its connection is still open.
    is_connected: bool,
    exit: Option<ExitStatus>,
    /// It may start other processes.
    is_program: bool,
    stop_requested: bool,
    /// Its log, if the launcher cannot read that itself.
    log: Option<File>,
}

/// `tidewire node …`, with its output in a log and in its own process group: Ctrl-C reaches only the launcher, which stops nodes in order.
pub(super) fn command(config: &HostConfig, log: &Path) -> anyhow::Result<Command> {
    let mut command =
        crate::base::process::self_command().context("cannot find the tidewire executable")?;
    let log = File::options()
        .create(true)
        .append(true)
        .open(log)
        .with_context(|| format!("cannot write {}", log.display()))?;
    command.arg("node").process_group(0);
    if !config.is_backend_default {
        command.env(BACKEND_VARIABLE, &config.backend);
    }
    command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
    Ok(command)
}

/// Whether a program can be found the way `execvp` looks for it.
pub fn program_exists(program: &str, cwd: Option<&Path>, env: &[(String, String)]) -> bool {
    let cwd = cwd.unwrap_or(Path::new("."));
    if program.contains('/') {
        return cwd.join(program).is_file();
    }
    let own = env.iter().find(|(name, _)| name == "PATH").map(|(_, path)| OsString::from(path));
    let path = own.or_else(|| std::env::var_os("PATH")).unwrap_or("/bin:/usr/bin".into());
    std::env::split_paths(&path).any(|folder| cwd.join(folder).join(program).is_file())
}

pub(super) fn signal(pid: u32, signal: Signal) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        // It may have ended a moment ago.
        let _ = kill_process(pid, signal);
    }
}

impl Process {
    pub fn of(pid: u32) -> Self {
        Self {
            pid,
            stream: None,
            is_connected: false,
            exit: None,
            is_program: false,
            stop_requested: false,
            log: None,
        }
    }

    /// Starts `tidewire node run` for a built-in node and the wrapper `tidewire node exec` for a program, so that both end with the host
    /// supervisor. The process waits until the returned standard input is dropped.
    pub fn start(
        start: &Start,
        config: &HostConfig,
        socket: &Path,
        events: &Sender<Event>,
    ) -> anyhow::Result<(Self, Option<ChildStdin>)> {
        let log = super::log(&config.logs, &start.node);
        let mut command = command(config, &log)?;
        match &start.program {
            Program::Builtin(spec) => {
                command.arg("run").arg(serde_json::to_string(spec)?);
            }
            Program::External { argv, cwd, .. } => {
                let program = argv.first().map_or("", String::as_str);
                if let Some(cwd) = cwd {
                    ensure!(cwd.is_dir(), "there is no folder {}", cwd.display());
                    command.current_dir(cwd);
                }
                ensure!(
                    program_exists(program, cwd.as_deref(), &start.env),
                    "there is no program `{program}`"
                );
                command.args(["exec", "--"]).args(argv);
            }
        }
        let mut log = config.timeout.map(|_| File::open(&log)).transpose()?;
        log.as_mut().map(|log| log.seek(SeekFrom::End(0))).transpose()?;
        command
            .envs(start.env.iter().cloned())
            .env(control::SOCKET_ENV, socket)
            .env(control::NODE_ENV, &start.node);
        if let Program::External { domain: Some(domain), .. } = &start.program {
            program_domain::pass(*domain, &start.env, &mut command);
        }
        let mut child = command.spawn().context("cannot start a process")?;
        let (node, pid, gate, events) =
            (start.node.clone(), child.id(), child.stdin.take(), events.clone());
        std::thread::Builder::new().name(format!("wait {node}")).spawn(move || {
            if let Ok(status) = child.wait() {
                // The receiver is gone once the host supervisor has ended.
                let _ = events.send(Event::Ended { node, pid, status });
            }
        })?;
        let is_program = matches!(start.program, Program::External { .. });
        Ok((Self { log, is_program, ..Self::of(pid) }, gate))
    }

    pub fn connected(&mut self, stream: UnixStream) {
        (self.stream, self.is_connected) = (Some(stream), true);
    }

    pub fn closed(&mut self) {
        (self.stream, self.is_connected) = (None, false);
    }

    pub fn ended(&mut self, status: ExitStatus) {
        self.exit = Some(status);
    }

    /// How it ended, once all its messages have been read.
    pub fn end(&self) -> Option<End> {
        let status = self.exit.filter(|_| !self.is_connected)?;
        let how =
            status.signal().map_or_else(|| status.to_string(), |signal| format!("signal {signal}"));
        Some(End { code: status.code(), how, is_forced: false })
    }

    /// Sends SIGTERM to what a program has left in its process group. A program that exited successfully by itself may have meant to leave
    /// it.
    pub fn orphans(&self) -> Option<Orphans> {
        let is_meant = !self.stop_requested && self.exit?.success();
        let group =
            Pid::from_raw(self.pid.try_into().ok()?).filter(|_| self.is_program && !is_meant)?;
        kill_process_group(group, Signal::TERM)
            .ok()
            .map(|()| Orphans { group, terminated: Instant::now() })
    }

    /// `None` if it has no working connection.
    pub fn send(&mut self, message: &ToNode) -> Option<()> {
        // After a partial write the stream is unusable, and only a signal can stop the node.
        control::send(self.stream.as_ref()?, message).inspect_err(|_| self.stream = None).ok()
    }

    pub fn stop(&mut self) {
        self.stop_requested = true;
        if self.send(&ToNode::Stop(StopMode::Drain)).is_none() {
            self.signal(Signal::TERM);
        }
    }

    pub fn signal(&self, which: Signal) {
        // After its exit the id may belong to another process.
        if self.exit.is_none() {
            signal(self.pid, which);
        }
    }

    /// What it has logged since the last call.
    pub fn logged(&mut self) -> Option<String> {
        let log = self.log.as_mut()?;
        let skipped = log
            .metadata()
            .ok()?
            .len()
            .saturating_sub(log.stream_position().ok()? + MAX_LOG_CHUNK_BYTES);
        log.seek_relative(skipped as i64).ok()?;
        let mut bytes = Vec::new();
        if skipped > 0 {
            bytes.extend(
                format!("\n[{skipped} bytes are in the log on the node's host only]\n").bytes(),
            );
        }
        log.take(MAX_LOG_CHUNK_BYTES).read_to_end(&mut bytes).ok()?;
        (!bytes.is_empty()).then(|| String::from_utf8_lossy(&bytes).into_owned())
    }
}

pub(super) struct Orphans {
    group: Pid,
    terminated: Instant,
}

impl Orphans {
    pub fn kill(&self) {
        // They may have ended.
        let _ = kill_process_group(self.group, Signal::KILL);
    }

    /// Whether to keep waiting for them. They are killed after a second.
    pub fn linger(&self) -> bool {
        match self.terminated.elapsed() {
            time if time < Duration::from_secs(1) => test_kill_process_group(self.group).is_ok(),
            // Zombies that are never reaped stay for ever.
            time => {
                kill_process_group(self.group, Signal::KILL).is_ok()
                    && time < Duration::from_millis(1300)
            }
        }
    }
}
