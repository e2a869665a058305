//! Controls the *far* process of a benchmark over its pipes, with one line for each command and
//! each answer. The parent uses [`FarProcess`], and the child the free functions.

use std::fmt;
use std::io::{BufRead, BufReader, Write};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use crate::BenchError;

pub fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "bus", what: what.to_string() }
}

/// Writes a line to the parent process.
pub fn print_line(line: &str) {
    let mut out = std::io::stdout();
    // A write fails only if the parent has ended, and then the next command does not come.
    let _ = writeln!(out, "{line}").and_then(|()| out.flush());
}

/// Waits for the parent to send `command`.
///
/// # Errors
/// It sends something else, or closes the pipe.
pub fn await_command(command: &str) -> Result<(), BenchError> {
    let mut line = String::new();
    match std::io::stdin().read_line(&mut line) {
        Ok(_) if line.trim_end() == command && !line.is_empty() => Ok(()),
        _ => Err(fail(format!("the other process ended before it sent `{command}`"))),
    }
}

/// The parent's handle on the child. Dropping it closes the child's input, and waits for its end.
pub struct FarProcess {
    child: Child,
    /// Closing it ends the process.
    stdin: Option<ChildStdin>,
    stdout: BufReader<ChildStdout>,
}

impl FarProcess {
    /// # Errors
    /// It cannot be started.
    pub fn start(mut command: Command) -> Result<Self, BenchError> {
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .map_err(|error| fail(format!("cannot start the second process: {error}")))?;
        let (Some(stdin), Some(stdout)) = (child.stdin.take(), child.stdout.take()) else {
            return Err(fail("the second process has no pipes"));
        };
        Ok(Self { child, stdin: Some(stdin), stdout: BufReader::new(stdout) })
    }

    pub fn id(&self) -> u32 {
        self.child.id()
    }

    /// Sends `command`.
    ///
    /// # Errors
    /// It is gone.
    pub fn send_command(&mut self, command: &str) -> Result<(), BenchError> {
        let gone = |why: &dyn fmt::Display| fail(format!("the second process is gone: {why}"));
        let stdin = self.stdin.as_mut().ok_or_else(|| gone(&"its input is closed"))?;
        writeln!(stdin, "{command}").map_err(|error| gone(&error))
    }

    /// Reads its next line.
    ///
    /// # Errors
    /// It is gone.
    pub fn read_line(&mut self) -> Result<String, BenchError> {
        let mut line = String::new();
        match self.stdout.read_line(&mut line) {
            Ok(length) if length > 0 => Ok(line.trim_end().to_owned()),
            _ => Err(fail("the second process ended early")),
        }
    }
}

impl Drop for FarProcess {
    fn drop(&mut self) {
        self.stdin = None;
        let _ = self.child.wait();
    }
}
