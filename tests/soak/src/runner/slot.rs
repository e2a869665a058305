//! A role, and the process that currently runs it.

use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, kill_process};

use super::stacks;
use crate::node::{Request, Role};
use crate::stats::{Message, Read, Written};

/// Time allowed for a process to start, respond or exit on a loaded machine.
pub const PROCESS_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Slot {
    pub role: Role,
    /// Whether faults are injected into it.
    pub gets_faults: bool,
    domain: u16,
    shm_dir: PathBuf,
    logs: PathBuf,
    process: Option<Process>,
    /// Whether it was stopped or started since the last audit.
    pub disturbed: bool,
    /// When it is due to resume or restart.
    pub resume: Option<Instant>,
}

struct Process {
    child: Child,
    requests: ChildStdin,
    lines: Receiver<String>,
    /// GUIDs of its writers by topic, when it is up.
    up: Option<Vec<String>>,
    stopped: bool,
    written: Option<Vec<Written>>,
    read: Option<(Vec<Read>, Duration)>,
    refused: Vec<(String, u64)>,
    errors: Vec<String>,
}

impl Slot {
    pub fn new(role: Role, gets_faults: bool, domain: u16, shm_dir: &Path, logs: &Path) -> Self {
        let (shm_dir, logs) = (shm_dir.to_owned(), logs.to_owned());
        let (process, disturbed, resume) = (None, false, None);
        Self { role, gets_faults, domain, shm_dir, logs, process, disturbed, resume }
    }

    pub fn is_alive(&self) -> bool {
        self.process.is_some()
    }

    pub fn is_stopped(&self) -> bool {
        self.process.as_ref().is_some_and(|process| process.stopped)
    }

    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(|process| process.child.id())
    }

    /// Starts its process, if there is none.
    pub fn start(&mut self) -> anyhow::Result<()> {
        if self.process.is_some() {
            return Ok(());
        }
        let log = self.logs.join(format!("{}.log", self.role.name));
        let log = OpenOptions::new().create(true).append(true).open(&log)?;
        let mut child = Command::new(std::env::current_exe()?)
            .args(["--node", &self.role.text(), "--domain", &self.domain.to_string()])
            .env("TIDEWIRE_SHM_DIR", &self.shm_dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log)
            .spawn()
            .with_context(|| format!("cannot start `{}`", self.role.name))?;
        let (requests, out) = (child.stdin.take(), child.stdout.take());
        let (Some(requests), Some(out)) = (requests, out) else { bail!("no pipes") };
        let (send, lines) = channel();
        std::thread::Builder::new().name("soak-lines".into()).spawn(move || {
            for line in BufReader::new(out).lines().map_while(Result::ok) {
                if send.send(line).is_err() {
                    return;
                }
            }
        })?;
        self.process = Some(Process {
            child,
            requests,
            lines,
            up: None,
            stopped: false,
            written: None,
            read: None,
            refused: Vec::new(),
            errors: Vec::new(),
        });
        self.disturbed = true;
        Ok(())
    }

    /// Handles the messages of the process and returns its timed-out writes.
    pub fn poll(&mut self, failures: &mut Vec<String>) -> Vec<(String, u64)> {
        let Some(process) = &mut self.process else { return Vec::new() };
        process.listen();
        for error in process.errors.drain(..).map(|error| format!("{}: {error}", self.role.name)) {
            // Report a recurring error only once.
            if !failures.contains(&error) {
                failures.push(error);
            }
        }
        if let Ok(Some(status)) = process.child.try_wait() {
            failures.push(format!("{} exited unexpectedly: {status}", self.role.name));
            self.process = None;
            return Vec::new();
        }
        std::mem::take(&mut process.refused)
    }

    pub fn stop(&mut self) -> anyhow::Result<()> {
        self.signal(Signal::STOP)?;
        self.disturbed = true;
        if let Some(process) = &mut self.process {
            process.stopped = true;
        }
        Ok(())
    }

    pub fn resume(&mut self) -> anyhow::Result<()> {
        self.signal(Signal::CONT)?;
        if let Some(process) = &mut self.process {
            process.stopped = false;
        }
        Ok(())
    }

    /// Sends SIGKILL and returns the timed-out writes so far.
    pub fn kill(&mut self) -> anyhow::Result<Vec<(String, u64)>> {
        self.signal(Signal::KILL)?;
        let Some(mut process) = self.process.take() else { return Ok(Vec::new()) };
        process.child.wait()?;
        process.drain_output();
        Ok(process.refused)
    }

    /// Shuts it down cleanly and returns the timed-out writes so far.
    pub fn quit(&mut self) -> anyhow::Result<Vec<(String, u64)>> {
        self.request(&Request::Quit);
        let Some(mut process) = self.process.take() else { return Ok(Vec::new()) };
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        while process.child.try_wait()?.is_none() {
            if Instant::now() > deadline {
                let stacks = self.logs.join(format!("{}.stacks", self.role.name));
                let dump = stacks::write(process.child.id(), &stacks);
                let _ = process.child.kill();
                let _ = process.child.wait();
                let traces =
                    dump.map_or_else(|error| error.to_string(), |()| stacks.display().to_string());
                bail!(
                    "{} did not exit within {PROCESS_TIMEOUT:?}; its stack traces: {traces}",
                    self.role.name
                );
            }
            std::thread::sleep(Duration::from_millis(5));
        }
        let status = process.child.wait()?;
        if !status.success() {
            bail!("{} ended with {status}", self.role.name);
        }
        process.drain_output();
        Ok(process.refused)
    }

    /// Shuts it down for good and reports any errors.
    pub fn end(&mut self) -> Option<String> {
        if self.is_stopped() {
            let _ = self.resume();
        }
        match self.is_alive() {
            true => self.quit().err().map(|error| error.to_string()),
            false => None,
        }
    }

    fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let pid = self.pid().and_then(|pid| Pid::from_raw(pid.cast_signed()));
        if let Some(pid) = pid {
            kill_process(pid, signal)
                .with_context(|| format!("cannot signal `{}`", self.role.name))?;
        }
        Ok(())
    }

    /// Sends a request. If the process has just exited, [`poll`](Self::poll) detects that.
    pub fn request(&mut self, request: &Request) {
        let Some(process) = &mut self.process else { return };
        match request {
            Request::Hold | Request::Mark => process.written = None,
            Request::Stats => process.read = None,
            Request::Go(_) | Request::Quit => (),
        }
        let _ = writeln!(process.requests, "{}", request.text())
            .and_then(|()| process.requests.flush());
    }

    /// Whether its endpoints exist.
    pub fn is_up(&self) -> bool {
        self.writers().is_some()
    }

    /// GUIDs of its writers by topic, when it is up.
    pub fn writers(&self) -> Option<&Vec<String>> {
        self.process.as_ref()?.up.as_ref()
    }

    /// The response to the last `Hold` or `Mark`.
    pub fn written(&self) -> Option<&Vec<Written>> {
        self.process.as_ref()?.written.as_ref()
    }

    /// The response to the last `Stats`.
    pub fn read(&self) -> Option<&(Vec<Read>, Duration)> {
        self.process.as_ref()?.read.as_ref()
    }
}

impl Process {
    fn listen(&mut self) {
        while let Ok(line) = self.lines.try_recv() {
            self.handle_line(&line);
        }
    }

    /// Reads the remaining output of a process that has exited.
    fn drain_output(&mut self) {
        while let Ok(line) = self.lines.recv() {
            self.handle_line(&line);
        }
    }

    fn handle_line(&mut self, line: &str) {
        match serde_json::from_str(line) {
            Ok(Message::Up { writers }) => self.up = Some(writers),
            Ok(Message::Refused { writer, counter }) => self.refused.push((writer, counter)),
            Ok(Message::Error { text }) => self.errors.push(text),
            Ok(Message::Written { all_stats }) => self.written = Some(all_stats),
            Ok(Message::Read { all_stats, frozen_ns }) => {
                self.read = Some((all_stats, Duration::from_nanos(frozen_ns)));
            }
            // The last line of a killed process may be truncated.
            Err(_) => (),
        }
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.child.kill();
            let _ = process.child.wait();
        }
    }
}
