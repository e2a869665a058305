//! A node's process as its host supervisor sees it: how it is started, told things, stopped and
//! cleaned up after.
//!
//! Each node leads its own process group. What an external program leaves in that group are its
//! [`Orphans`].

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

use super::event::{LocalEvent, ProcessEvent};
use crate::base::control::{self, StopMode, ToNode};
use crate::up::plan::Program;
use crate::up::protocol::{End, HostConfig, Start};
use crate::up::{logs, program_domain};

/// The most bytes of a log that are sent to another host at a time. Of a larger backlog only the
/// end is sent.
const MAX_LOG_CHUNK_BYTES: u64 = 256 << 10;

/// Orphans have this long after SIGTERM before they are killed.
const ORPHAN_GRACE_TIME: Duration = Duration::from_secs(1);

/// The wait for orphans ends this long after SIGTERM, since zombies that are never reaped stay for
/// ever.
const ORPHAN_TIMEOUT: Duration = Duration::from_millis(1300);

pub(super) struct NodeProcess {
    pub pid: u32,
    /// The control connection, as long as messages can be written to it.
    stream: Option<UnixStream>,
    /// The process has sent `hello`, and more of its messages may arrive.
    is_connected: bool,
    exit: Option<ExitStatus>,
    /// An external program, unlike a built-in node, may start other processes.
    is_external: bool,
    stop_requested: bool,
    /// The log to forward, if the launcher is on another host and cannot read it.
    log: Option<File>,
}

/// Prepares `tidewire node …`, with its output in a log and in its own process group: Ctrl-C
/// reaches only the launcher, which stops nodes in order.
pub(super) fn node_command(config: &HostConfig, log: &Path) -> anyhow::Result<Command> {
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

/// Adds the arguments that make `tidewire node` run a built-in node or an external program.
fn add_program(command: &mut Command, start: &Start) -> anyhow::Result<()> {
    match &start.program {
        Program::Builtin(spec) => {
            crate::kinds::require_supported(spec)?;
            command.arg("run").arg(serde_json::to_string(spec)?);
        }
        Program::External { argv, cwd, .. } => {
            if let Some(cwd) = cwd {
                ensure!(cwd.is_dir(), "there is no folder {}", cwd.display());
                command.current_dir(cwd);
            }
            let program = argv.first().map_or("", String::as_str);
            ensure!(
                program_exists(program, cwd.as_deref(), &start.env),
                "there is no program `{program}`"
            );
            command.args(["exec", "--"]).args(argv);
        }
    }
    Ok(())
}

/// Opens a log behind what the node's earlier processes have written.
fn open_at_end(log: &Path) -> std::io::Result<File> {
    let mut file = File::open(log)?;
    file.seek(SeekFrom::End(0))?;
    Ok(file)
}

/// Whether a program can be found the way `execvp` looks for it.
pub fn program_exists(program: &str, cwd: Option<&Path>, env: &[(String, String)]) -> bool {
    let cwd = cwd.unwrap_or(Path::new("."));
    if program.contains('/') {
        return cwd.join(program).is_file();
    }
    let path = match env.iter().find(|(name, _)| name == "PATH") {
        Some((_, path)) => OsString::from(path),
        None => std::env::var_os("PATH").unwrap_or("/bin:/usr/bin".into()),
    };
    std::env::split_paths(&path).any(|folder| cwd.join(folder).join(program).is_file())
}

pub(super) fn signal(pid: u32, signal: Signal) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        // It may have ended a moment ago.
        let _ = kill_process(pid, signal);
    }
}

impl NodeProcess {
    pub fn with_pid(pid: u32) -> Self {
        Self {
            pid,
            stream: None,
            is_connected: false,
            exit: None,
            is_external: false,
            stop_requested: false,
            log: None,
        }
    }

    /// Starts `tidewire node run` for a built-in node and the wrapper `tidewire node exec` for a
    /// program, so that both end with the host supervisor. The process waits until the returned
    /// standard input is dropped.
    pub fn start(
        start: &Start,
        config: &HostConfig,
        socket: &Path,
        events: &Sender<LocalEvent>,
    ) -> anyhow::Result<(Self, Option<ChildStdin>)> {
        let log_path = logs::path(&config.logs, &start.node);
        let mut command = node_command(config, &log_path)?;
        add_program(&mut command, start)?;
        let is_remote = config.timeout.is_some();
        let log = if is_remote { Some(open_at_end(&log_path)?) } else { None };

        // This comes first, so that the node's own `env` overrides it.
        if let Some(share) = &start.memory
            && let Some(bytes) = share.limit(tidewire_memory::imposed_limit())
        {
            command.env(tidewire_memory::LIMIT_VARIABLE, format!("{bytes}B"));
        }
        command
            .envs(start.env.iter().cloned())
            .env(control::SOCKET_ENV, socket)
            .env(control::NODE_ENV, &start.node);
        if let Program::External { domain: Some(domain), .. } = &start.program {
            program_domain::pass(*domain, &start.env, &mut command);
        }

        let mut child = command.spawn().context("cannot start a process")?;
        let pid = child.id();
        let gate = child.stdin.take();
        let node = start.node.clone();
        let events = events.clone();
        std::thread::Builder::new().name(format!("wait {node}")).spawn(move || {
            if let Ok(status) = child.wait() {
                // The receiver is gone once the host supervisor has ended.
                let _ = events.send(LocalEvent::Process {
                    node,
                    pid,
                    event: ProcessEvent::Exited(status),
                });
            }
        })?;

        let is_external = matches!(start.program, Program::External { .. });
        Ok((Self { log, is_external, ..Self::with_pid(pid) }, gate))
    }

    pub fn set_connected(&mut self, stream: UnixStream) {
        self.stream = Some(stream);
        self.is_connected = true;
    }

    pub fn set_disconnected(&mut self) {
        self.stream = None;
        self.is_connected = false;
    }

    pub fn set_exited(&mut self, status: ExitStatus) {
        self.exit = Some(status);
    }

    /// How the process has ended. This is `None` until it has exited and all its messages have been
    /// read.
    pub fn end(&self) -> Option<End> {
        if self.is_connected {
            return None;
        }
        let status = self.exit?;
        let how = match status.signal() {
            Some(signal) => format!("signal {signal}"),
            None => status.to_string(),
        };
        Some(End { code: status.code(), how, is_forced: false })
    }

    /// Sends SIGTERM to what an exited program has left in its process group. Returns `None` if
    /// there is nothing to wait for.
    pub fn terminate_orphans(&self) -> Option<Orphans> {
        // A program that exited successfully by itself may have meant to leave them running.
        let may_be_intended = !self.stop_requested && self.exit?.success();
        if !self.is_external || may_be_intended {
            return None;
        }
        let group = Pid::from_raw(self.pid.try_into().ok()?)?;
        // This fails if the group is empty.
        kill_process_group(group, Signal::TERM).ok()?;
        Some(Orphans { group, terminated_at: Instant::now() })
    }

    /// Sends a message, if the process has a working connection.
    pub fn send(&mut self, message: &ToNode) {
        let Some(stream) = &self.stream else { return };
        if control::send(stream, message).is_err() {
            // After a partial write the stream is unusable, and only a signal can stop the node.
            self.stream = None;
        }
    }

    /// Asks the process to stop: with a message, or with SIGTERM if that cannot be sent.
    pub fn stop(&mut self) {
        self.stop_requested = true;
        self.send(&ToNode::Stop(StopMode::Drain));
        if self.stream.is_none() {
            self.signal(Signal::TERM);
        }
    }

    pub fn signal(&self, which: Signal) {
        // After its exit the id may belong to another process.
        if self.exit.is_none() {
            signal(self.pid, which);
        }
    }

    /// What the process has logged since the last call, if its log is forwarded.
    pub fn read_new_log(&mut self) -> Option<String> {
        let log = self.log.as_mut()?;
        let length = log.metadata().ok()?.len();
        let position = log.stream_position().ok()?;
        let skipped = length.saturating_sub(position + MAX_LOG_CHUNK_BYTES);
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

/// The processes that a program has left behind. They have been sent SIGTERM.
pub(super) struct Orphans {
    group: Pid,
    terminated_at: Instant,
}

impl Orphans {
    pub fn kill(&self) {
        // They may have ended.
        let _ = kill_process_group(self.group, Signal::KILL);
    }

    /// Returns whether to keep waiting for the orphans. It also kills them once their grace time is
    /// over.
    pub fn keep_waiting(&self) -> bool {
        let waited = self.terminated_at.elapsed();
        if waited < ORPHAN_GRACE_TIME {
            return test_kill_process_group(self.group).is_ok();
        }
        let still_exist = kill_process_group(self.group, Signal::KILL).is_ok();
        still_exist && waited < ORPHAN_TIMEOUT
    }
}
