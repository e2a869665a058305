//! A process that runs beside a test, which reads its output, signals it and waits for it.

use std::io::{BufRead, BufReader, Write};
use std::process::{ChildStdin, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid};
use serde_json::Value;

use crate::TIMEOUT;

/// A child process whose standard output is read line by line; killed when dropped.
pub struct Child {
    child: std::process::Child,
    lines: Receiver<String>,
    name: String,
}

impl Child {
    /// Starts it with piped standard input and output; errors stay on our standard error.
    ///
    /// # Panics
    /// It cannot be started.
    pub fn spawn(command: &mut Command) -> Self {
        let name = format!("{command:?}");
        let mut child = crate::whole_lines(command)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("{name}: {error}"));

        // A thread reads the pipe, so that waiting for a line can time out.
        let out = BufReader::new(child.stdout.take().expect("stdout is piped"));
        let (send, lines) = channel();
        std::thread::spawn(move || {
            for line in out.lines().map_while(Result::ok) {
                if send.send(line).is_err() {
                    break;
                }
            }
        });
        Self { child, lines, name }
    }

    /// The next line.
    ///
    /// # Panics
    /// No line arrives within `limit`, or the output ended.
    pub fn line(&self, limit: Duration) -> String {
        match self.lines.recv_timeout(limit) {
            Ok(line) => line,
            Err(RecvTimeoutError::Timeout) => panic!("{}: no line in {limit:?}", self.name),
            Err(RecvTimeoutError::Disconnected) => panic!("{}: its output ended", self.name),
        }
    }

    /// The next line that `accept` matches, skipping others.
    ///
    /// # Panics
    /// As [`Child::line`].
    pub fn line_where(&self, limit: Duration, accept: impl Fn(&str) -> bool) -> String {
        let deadline = Instant::now() + limit;
        loop {
            let line = self.line(deadline.saturating_duration_since(Instant::now()));
            if accept(&line) {
                return line;
            }
        }
    }

    /// The next line, as JSON.
    ///
    /// # Panics
    /// As [`Child::line`], or it is not JSON.
    pub fn json_line(&self) -> Value {
        let line = self.line(TIMEOUT);
        serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line}"))
    }

    /// The next JSON line with this `event`.
    ///
    /// # Panics
    /// As [`Child::line`].
    pub fn event(&self, event: &str, limit: Duration) -> Value {
        let is_wanted = |line: &str| {
            serde_json::from_str::<Value>(line).is_ok_and(|value| value["event"] == event)
        };
        serde_json::from_str(&self.line_where(limit, is_wanted)).expect("just parsed")
    }

    /// All lines until the output ends.
    ///
    /// # Panics
    /// The output does not end within `limit`.
    pub fn rest(&self, limit: Duration) -> Vec<String> {
        let deadline = Instant::now() + limit;
        let mut lines = Vec::new();
        loop {
            match self.lines.recv_timeout(deadline.saturating_duration_since(Instant::now())) {
                Ok(line) => lines.push(line),
                Err(RecvTimeoutError::Disconnected) => return lines,
                Err(RecvTimeoutError::Timeout) => panic!("{}: still running", self.name),
            }
        }
    }

    /// The lines that have arrived and are still unread.
    pub fn lines_so_far(&self) -> Vec<String> {
        self.lines.try_iter().collect()
    }

    /// Writes a line to its standard input.
    ///
    /// # Panics
    /// Its standard input is closed.
    pub fn send_line(&self, line: &str) {
        let mut input = self.child.stdin.as_ref().expect("standard input is open");
        writeln!(input, "{line}").unwrap_or_else(|error| panic!("{}: {line}: {error}", self.name));
    }

    /// Process id.
    pub fn pid(&self) -> i32 {
        self.child.id() as i32
    }

    /// Sends a signal, e.g. `libc::SIGINT`.
    pub fn signal(&self, signal: i32) {
        let Some(pid) = Pid::from_raw(self.pid()) else { return };
        let Some(signal) = Signal::from_named_raw(signal) else { return };

        let is_sent = kill_process(pid, signal).is_ok();
        if is_sent && signal == Signal::STOP {
            // `kill` returns before the threads have stopped.
            let options = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
            waitid(WaitId::Pid(pid), options).ok();
        }
    }

    /// Sends a signal and waits for the process to exit.
    ///
    /// # Panics
    /// It fails, or hangs.
    #[track_caller]
    pub fn stop(&mut self, signal: i32) {
        self.signal(signal);
        let status = self.wait(TIMEOUT);
        assert!(status.success(), "{} ended with {status}", self.name);
    }

    /// Works like [`Child::stop`], and returns the unread output: the JSON summary that a node
    /// prints when it exits.
    ///
    /// # Panics
    /// It fails, hangs, or prints no JSON.
    #[track_caller]
    pub fn finish(&mut self, signal: i32) -> Value {
        self.signal(signal);
        let output = self.rest(TIMEOUT).concat();
        assert!(self.wait(TIMEOUT).success(), "{}: {output}", self.name);
        serde_json::from_str(&output).unwrap_or_else(|error| panic!("{error}: {output}"))
    }

    /// Takes its standard input, which is closed when the result is dropped.
    pub fn close_stdin(&mut self) -> Option<ChildStdin> {
        self.child.stdin.take()
    }

    /// Whether it has ended.
    ///
    /// # Panics
    /// Waiting for the process fails.
    pub fn ended(&mut self) -> bool {
        self.child.try_wait().expect("a child can be waited for").is_some()
    }

    /// Waits for it to exit.
    ///
    /// # Panics
    /// It runs past `limit`.
    pub fn wait(&mut self, limit: Duration) -> ExitStatus {
        let deadline = Instant::now() + limit;
        loop {
            if let Some(status) = self.child.try_wait().expect("a child can be waited for") {
                return status;
            }
            assert!(Instant::now() < deadline, "{}: still running after {limit:?}", self.name);
            std::thread::sleep(Duration::from_millis(10));
        }
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}
