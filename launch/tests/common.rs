//! Runs the binary, and waits with a timeout.

use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// Whatever takes longer counts as hanging.
pub const TIMEOUT: Duration = Duration::from_secs(60);

pub fn command(args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_tidewire"));
    // Messages that tests search are not wrapped.
    command.args(args).env("COLUMNS", "10000");
    command
}

pub fn tidewire(args: &[&str]) -> Output {
    command(args).output().unwrap()
}

pub fn start(args: &[&str], domain: u16) -> Child {
    command(args)
        .args(["--domain", &domain.to_string()])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

pub fn until(what: &str, mut done: impl FnMut() -> bool) {
    tidewire_skip::poll(TIMEOUT, Duration::from_millis(10), what, || done().then_some(()));
}

pub fn finish(mut child: Child) -> Output {
    let mut status = None;
    let deadline = Instant::now() + TIMEOUT;
    while status.is_none() && Instant::now() < deadline {
        std::thread::sleep(Duration::from_millis(10));
        status = child.try_wait().unwrap();
    }
    if status.is_none() {
        child.kill().unwrap();
    }
    let output = child.wait_with_output().unwrap();
    assert!(status.is_some(), "it does not end: {}", text(&output.stderr));
    output
}

pub fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub fn interrupt(child: Child) -> Output {
    Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    finish(child)
}

/// Asserts the exit code, and returns standard error.
#[track_caller]
pub fn exits_with(code: i32, output: &Output) -> String {
    let stderr = text(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    stderr
}

/// The last row of a query's result, as CSV.
#[track_caller]
pub fn query(dir: &std::path::Path, sql: &str) -> String {
    let output = tidewire(&["query", "-d", dir.to_str().unwrap(), "--format", "csv", sql]);
    exits_with(0, &output);
    text(&output.stdout).lines().last().unwrap_or_default().to_owned()
}
