//! A program that runs during a measurement, with its output in a file.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::NamedTempFile;

use super::fail;
use crate::{BenchError, usage};

/// A recorder writes what it still holds before it ends.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// After an error or Ctrl-C, a program has this long to release its shared memory before it is
/// killed.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

/// A suspended program may hold a lock that the work beside it needs, so it is resumed after this
/// time in any case.
const MAX_SUSPENSION: Duration = Duration::from_secs(3);

/// An error quotes this many of a program's last lines.
const QUOTED_LINES: usize = 10;

/// What some processes have used so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// The sum over the processes.
    pub cpu_seconds: f64,
    /// The peak of the largest process.
    pub peak_mib: f64,
}

impl Usage {
    pub fn of(processes: &[u32]) -> Result<Self, BenchError> {
        let mut total = Self::default();
        for &process in processes {
            let peak_mib = usage::memory(process).map_err(fail)?.peak_mib;
            total.cpu_seconds += usage::cpu_seconds(process).map_err(fail)?;
            total.peak_mib = total.peak_mib.max(peak_mib);
        }
        Ok(total)
    }
}

/// A running program. It is ended when dropped.
pub struct Program {
    name: &'static str,
    child: Child,
    log: NamedTempFile,
}

impl Program {
    pub fn start(
        name: &'static str,
        mut command: Command,
        scratch: &Path,
    ) -> Result<Self, BenchError> {
        let log = NamedTempFile::new_in(scratch).map_err(fail)?;
        command.stdin(Stdio::null());
        command.stdout(log.as_file().try_clone().map_err(fail)?);
        command.stderr(log.as_file().try_clone().map_err(fail)?);
        // Ctrl-C must not reach it: our own signal would be its second, on which Tidewire exits
        // without cleaning up.
        command.process_group(0);
        let child =
            command.spawn().map_err(|error| fail(format!("cannot start {name}: {error}")))?;
        Ok(Self { name, child, log })
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// The complete lines that it has printed.
    pub fn output(&self) -> String {
        let bytes = std::fs::read(&self.log).unwrap_or_default();
        let end = bytes.iter().rposition(|byte| *byte == b'\n').unwrap_or(0);
        String::from_utf8_lossy(&bytes[..end]).into_owned()
    }

    /// Fails with its last words if it has ended.
    pub fn require_running(&mut self) -> Result<(), BenchError> {
        match self.child.try_wait().map_err(fail)? {
            Some(status) => Err(self.failure(&format!("ended early ({status})"))),
            None => Ok(()),
        }
    }

    /// Does `work` while the program stands still.
    pub fn while_suspended<T>(&self, work: impl FnOnce() -> T) -> T {
        self.signal(Signal::STOP);
        let (working, done) = mpsc::channel::<()>();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                let _ = done.recv_timeout(MAX_SUSPENSION);
                self.signal(Signal::CONT);
            });
            let result = work();
            drop(working);
            result
        })
    }

    /// Asks it to end, without waiting for that.
    pub fn ask_to_stop(&mut self) -> Result<(), BenchError> {
        self.require_running()?;
        self.signal(Signal::TERM);
        Ok(())
    }

    /// Ends it, and fails unless it reports success.
    pub fn stop(mut self) -> Result<(), BenchError> {
        self.ask_to_stop()?;
        match self.await_exit(STOP_TIMEOUT) {
            Some(status) if status.success() => Ok(()),
            Some(status) => Err(self.failure(&format!("failed ({status})"))),
            None => Err(self.failure("does not end")),
        }
    }

    fn await_exit(&mut self, timeout: Duration) -> Option<ExitStatus> {
        let deadline = Instant::now() + timeout;
        loop {
            let status = self.child.try_wait().ok()?;
            if status.is_some() || Instant::now() > deadline {
                return status;
            }
            std::thread::sleep(Duration::from_millis(5));
        }
    }

    fn signal(&self, signal: Signal) {
        // It fails only if the process has ended, which `require_running` reports.
        let _ = kill_process(Pid::from_child(&self.child), signal);
    }

    fn failure(&self, what: &str) -> BenchError {
        let output = self.output();
        let lines: Vec<&str> = output.lines().collect();
        let last_lines = lines[lines.len().saturating_sub(QUOTED_LINES)..].join("\n");
        fail(format!("{} {what}; its output:\n{last_lines}", self.name))
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        if self.ask_to_stop().is_ok() && self.await_exit(GRACE_PERIOD).is_none() {
            let _ = self.child.kill();
            let _ = self.child.wait();
        }
    }
}
