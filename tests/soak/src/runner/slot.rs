//! A slot is a role of the soak test, and the child process that currently runs it, if any.
//!
//! The runner kills, stops (SIGSTOP) and restarts the process. Requests go to its standard input,
//! and [`Slot::poll`] collects the JSON lines with which it answers.

use std::fs::OpenOptions;
use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, kill_process};

use super::stacks;
use crate::node::{Request, Role};
use crate::stats::{Message, ReaderStats, RefusedWrite, WriterStats};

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
    pub recover_at: Option<Instant>,
}

/// A process's response to `ReportReaders`.
#[derive(Clone, Default)]
pub struct ReadersReport {
    pub by_topic: Vec<ReaderStats>,
    /// The longest pause of the process since the last audit.
    pub longest_pause: Duration,
}

struct Process {
    /// Whether it is on shared memory.
    shm: bool,
    child: Child,
    requests: ChildStdin,
    lines: Receiver<String>,
    /// GUIDs of its writers by topic, when it is up.
    writer_guids: Option<Vec<String>>,
    stopped: bool,
    writer_stats: Option<Vec<WriterStats>>,
    readers_report: Option<ReadersReport>,
    refused: Vec<RefusedWrite>,
    errors: Vec<String>,
}

impl Slot {
    pub fn new(role: Role, gets_faults: bool, domain: u16, shm_dir: &Path, logs: &Path) -> Self {
        Self {
            role,
            gets_faults,
            domain,
            shm_dir: shm_dir.to_owned(),
            logs: logs.to_owned(),
            process: None,
            disturbed: false,
            recover_at: None,
        }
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
        let requests = child.stdin.take().context("no pipes")?;
        let lines = read_lines_on_thread(child.stdout.take().context("no pipes")?)?;

        self.process = Some(Process {
            shm: self.role.shm,
            child,
            requests,
            lines,
            writer_guids: None,
            stopped: false,
            writer_stats: None,
            readers_report: None,
            refused: Vec::new(),
            errors: Vec::new(),
        });
        self.disturbed = true;
        Ok(())
    }

    /// Handles the messages of the process and returns its timed-out writes.
    pub fn poll(&mut self, failures: &mut Vec<String>) -> Vec<RefusedWrite> {
        let Some(process) = &mut self.process else { return Vec::new() };
        process.handle_pending_lines();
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
    pub fn kill(&mut self) -> anyhow::Result<Vec<RefusedWrite>> {
        self.signal(Signal::KILL)?;
        let Some(mut process) = self.process.take() else { return Ok(Vec::new()) };
        process.child.wait()?;
        process.drain_output();
        Ok(process.refused)
    }

    /// Shuts it down cleanly and returns the timed-out writes so far.
    pub fn quit(&mut self) -> anyhow::Result<Vec<RefusedWrite>> {
        self.request(&Request::Quit);
        let Some(mut process) = self.process.take() else { return Ok(Vec::new()) };
        let deadline = Instant::now() + PROCESS_TIMEOUT;
        while process.child.try_wait()?.is_none() {
            if Instant::now() > deadline {
                let traces = self.dump_stacks(process.child.id());
                let _ = process.child.kill();
                let _ = process.child.wait();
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

    /// Returns the path of the dump, or why there is none.
    fn dump_stacks(&self, pid: u32) -> String {
        let path = self.logs.join(format!("{}.stacks", self.role.name));
        match stacks::write(pid, &path) {
            Ok(()) => path.display().to_string(),
            Err(error) => error.to_string(),
        }
    }

    /// Shuts the process down for good, and returns a message if that fails.
    pub fn end(&mut self) -> Option<String> {
        if self.is_stopped() {
            let _ = self.resume();
        }
        self.quit().err().map(|error| error.to_string())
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

        // Forget the previous response, so that the runner can wait for the new one.
        match request {
            Request::PauseWriters | Request::WriteMarkers => process.writer_stats = None,
            Request::ReportReaders => process.readers_report = None,
            Request::Resume(_) | Request::Quit => (),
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
        self.process.as_ref()?.writer_guids.as_ref()
    }

    /// The response to the last `PauseWriters` or `WriteMarkers`.
    pub fn writer_stats(&self) -> Option<&Vec<WriterStats>> {
        self.process.as_ref()?.writer_stats.as_ref()
    }

    /// The response to the last `ReportReaders`.
    pub fn readers_report(&self) -> Option<&ReadersReport> {
        self.process.as_ref()?.readers_report.as_ref()
    }
}

impl Process {
    fn handle_pending_lines(&mut self) {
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
            Ok(Message::Up { writers }) => self.writer_guids = Some(writers),
            Ok(Message::Refused { writer, counter }) => {
                self.refused.push(RefusedWrite { writer, shm: self.shm, counter })
            }
            Ok(Message::Error { text }) => self.errors.push(text),
            Ok(Message::WriterStats { all_stats }) => self.writer_stats = Some(all_stats),
            Ok(Message::ReaderStats { all_stats, frozen_ns }) => {
                let longest_pause = Duration::from_nanos(frozen_ns);
                self.readers_report = Some(ReadersReport { by_topic: all_stats, longest_pause });
            }
            // The last line of a killed process may be truncated.
            Err(_) => (),
        }
    }
}

/// The channel closes when the output ends.
fn read_lines_on_thread(output: ChildStdout) -> std::io::Result<Receiver<String>> {
    let (sender, lines) = channel();
    std::thread::Builder::new().name("soak-lines".into()).spawn(move || {
        for line in BufReader::new(output).lines().map_while(Result::ok) {
            if sender.send(line).is_err() {
                return;
            }
        }
    })?;
    Ok(lines)
}

impl Drop for Slot {
    fn drop(&mut self) {
        if let Some(process) = &mut self.process {
            let _ = process.child.kill();
            let _ = process.child.wait();
        }
    }
}
