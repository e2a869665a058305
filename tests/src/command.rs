//! Runs a command to its end, and makes assertions about its exit code and output.

use std::io::Read;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::{text, tidewire};

/// Time after which a command counts as hung.
const COMMAND_TIMEOUT: Duration = Duration::from_secs(90);

/// The exit code and output of a finished command.
#[derive(Debug)]
pub struct CommandOutput {
    /// The command line, for messages.
    pub command: String,
    /// Exit code; none after a signal.
    pub code: Option<i32>,
    /// Standard output.
    pub out: String,
    /// Standard error.
    pub err: String,
}

/// Runs `tidewire` with `args` in the repository's root until it ends.
///
/// # Panics
/// It cannot be started, or hangs.
pub fn cli(args: &[&str]) -> CommandOutput {
    CommandOutput::of(&mut tidewire(args))
}

/// The rows that an SQL query returns from the recording in `dir`.
///
/// # Panics
/// The query fails.
pub fn query(dir: &Path, sql: &str) -> Value {
    cli(&["query", "-d", text(dir), "--json", sql]).succeeds().json()
}

/// Runs a system tool, without a timeout, and panics if it fails.
pub(crate) fn run(command: &mut Command) {
    let output = command.output().unwrap_or_else(|error| panic!("{command:?}: {error}"));
    let [out, err] = [&output.stdout, &output.stderr].map(|bytes| String::from_utf8_lossy(bytes));
    assert!(output.status.success(), "{command:?}: {}\n{out}{err}", output.status);
}

impl CommandOutput {
    /// Runs any command until it ends.
    ///
    /// # Panics
    /// It cannot be started, or hangs.
    pub fn of(command: &mut Command) -> Self {
        let line = format!("{command:?}");
        let mut child = crate::whole_lines(command)
            .env("NO_COLOR", "1")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap_or_else(|error| panic!("{line}: {error}"));
        let out = read_in_background(child.stdout.take().expect("stdout is piped"));
        let err = read_in_background(child.stderr.take().expect("stderr is piped"));

        let deadline = Instant::now() + COMMAND_TIMEOUT;
        let status = loop {
            if let Some(status) = child.try_wait().expect("a child can be waited for") {
                break status;
            }
            if Instant::now() > deadline {
                child.kill().ok();
                child.wait().ok();
                let output = err.join().unwrap_or_default();
                panic!("{line}: still running after {COMMAND_TIMEOUT:?}\n{output}");
            }
            std::thread::sleep(Duration::from_millis(5));
        };

        let text = |thread: std::thread::JoinHandle<String>| thread.join().expect("reads a pipe");
        Self { command: line, code: status.code(), out: text(out), err: text(err) }
    }

    /// Asserts that it succeeded.
    ///
    /// # Panics
    /// Its exit code is not 0.
    pub fn succeeds(self) -> Self {
        assert_eq!(self.code, Some(0), "{self}");
        self
    }

    /// Asserts that it exited with this code (1: failure, 2: usage error) and an error message,
    /// without a panic.
    ///
    /// # Panics
    /// It did not.
    pub fn fails(self, code: i32) -> Self {
        assert_eq!(self.code, Some(code), "{self}");
        assert!(!self.err.contains("panicked"), "{self}");
        assert!(
            !self.err.trim().is_empty() || !self.out.trim().is_empty(),
            "fails silently: {self}"
        );
        self
    }

    /// Works like [`Self::fails`], and asserts that standard error contains each of `words`.
    ///
    /// # Panics
    /// It does not.
    pub fn fails_with(self, code: i32, words: &[&str]) -> Self {
        self.fails(code).stderr_contains(words)
    }

    /// Asserts that standard error contains each of these.
    ///
    /// # Panics
    /// It does not.
    pub fn stderr_contains(self, words: &[&str]) -> Self {
        for word in words {
            assert!(self.err.contains(word), "{word:?} is not in stderr: {self}");
        }
        self
    }

    /// Standard output as one JSON value.
    ///
    /// # Panics
    /// It is not JSON.
    pub fn json(&self) -> Value {
        serde_json::from_str(&self.out).unwrap_or_else(|error| panic!("no JSON, {error}: {self}"))
    }

    /// Standard output as one JSON value a line.
    ///
    /// # Panics
    /// A line is not JSON.
    pub fn json_lines(&self) -> Vec<Value> {
        let parse =
            |line| serde_json::from_str(line).unwrap_or_else(|error| panic!("{error}: {self}"));
        self.out.lines().map(parse).collect()
    }
}

impl std::fmt::Display for CommandOutput {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { command, code, out, err } = self;
        write!(f, "{command}\nexit code {code:?}\nstdout:\n{out}\nstderr:\n{err}")
    }
}

/// Drains a pipe on a thread, so that the command never blocks on a full one.
fn read_in_background(mut pipe: impl Read + Send + 'static) -> std::thread::JoinHandle<String> {
    std::thread::spawn(move || {
        let mut bytes = Vec::new();
        pipe.read_to_end(&mut bytes).ok();
        String::from_utf8_lossy(&bytes).into_owned()
    })
}
