//! Starts and kills the child processes of tests.

use std::io::{BufRead, BufReader};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

/// A command that runs the test with this full name, without capturing its output.
///
/// The tests of earlier releases call this. New tests use [`crate::ChildProgram`].
pub fn test_command(name: &str) -> Command {
    let mut command = Command::new(std::env::current_exe().expect("a test knows its own path"));
    command.args(["--exact", name, "--nocapture"]);
    command
}

/// A child process that is killed on drop.
pub struct KillOnDrop(pub Child);

impl KillOnDrop {
    /// Starts it, or panics.
    pub fn spawn(command: &mut Command) -> Self {
        Self(command.spawn().unwrap_or_else(|error| panic!("{command:?}: {error}")))
    }
}

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Runs a command for `lifetime`, sends it SIGKILL, and returns the lines that it printed.
///
/// # Panics
/// It had exited by itself.
pub fn kill_after(command: &mut Command, lifetime: Duration) -> Vec<String> {
    let mut child = KillOnDrop::spawn(command.stdout(Stdio::piped()));
    let output = BufReader::new(child.0.stdout.take().expect("stdout is piped"));
    let killer = std::thread::spawn(move || {
        std::thread::sleep(lifetime);
        child.0.kill().and_then(|()| child.0.wait()).expect("a child can be killed")
    });
    let lines = output.lines().map_while(Result::ok).collect();
    assert_eq!(killer.join().expect("it is killed").signal(), Some(9), "{command:?}");
    lines
}
