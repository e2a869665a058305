//! Runs the binary as a [`std::process::Child`], waits for it with a timeout, and reads its output.
//! This is for tests that handle its pipes or its [`Output`] themselves.

use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

/// Whatever takes longer counts as hanging.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// Prepares a run of the binary.
pub fn command(args: &[&str]) -> Command {
    let mut command = Command::new(crate::binary());
    // Messages that tests search are not wrapped.
    command.args(args).env("COLUMNS", "10000");
    command
}

/// Prepares a run of the binary, with arguments that are separated by single spaces.
pub fn command_from_line(line: &str) -> Command {
    command(&line.split(' ').collect::<Vec<_>>())
}

/// Runs the binary to its end.
pub fn tidewire(args: &[&str]) -> Output {
    command(args).output().unwrap()
}

/// Starts the binary in a DDS domain, and captures its output.
pub fn start(args: &[&str], domain: u16) -> Child {
    command(args)
        .args(["--domain", &domain.to_string()])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Runs a command that must succeed in a DDS domain, and returns its standard output.
pub fn run(args: &[&str], domain: u16) -> String {
    stdout_of(&finish(start(args, domain)))
}

/// Polls until `done` holds. Panics with `what` after [`TIMEOUT`].
pub fn until(what: &str, mut done: impl FnMut() -> bool) {
    tidewire_skip::poll(TIMEOUT, Duration::from_millis(10), what, || done().then_some(()));
}

/// Waits for a process to exit. Kills it and panics after [`TIMEOUT`].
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

/// Sends SIGINT, as Ctrl-C does, and waits for the process to exit.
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

/// The standard output of a command that must have succeeded.
#[track_caller]
pub fn stdout_of(output: &Output) -> String {
    exits_with(0, output);
    String::from_utf8(output.stdout.clone()).unwrap()
}

/// The JSON output of a command that must have succeeded.
#[track_caller]
pub fn json_of(output: &Output) -> serde_json::Value {
    serde_json::from_str(&stdout_of(output)).unwrap()
}

/// Writes a file into `dir`, and returns its path as a command-line argument.
pub fn write_file(dir: impl AsRef<Path>, name: &str, content: &str) -> String {
    let path = dir.as_ref().join(name);
    std::fs::write(&path, content).unwrap();
    path.display().to_string()
}

/// The samples of all topics in a recording so far, or 0 if it cannot be opened yet.
pub fn recorded_samples(dir: &Path) -> u64 {
    let reader = tidewire_store::StoreReader::open(dir);
    reader.map_or(0, |reader| reader.topics().iter().map(|topic| topic.samples).sum())
}

/// The samples of each topic and the rows of each table of a recording, sorted by name.
pub fn recorded_counts(recording: &str) -> Vec<(String, u64)> {
    let info = json_of(&tidewire(&["info", "--json", recording]));
    let mut counts = Vec::new();
    for topic in info["topics"].as_array().unwrap() {
        let name = topic["topic"].as_str().unwrap();
        counts.push((name.to_owned(), topic["samples"].as_u64().unwrap()));
    }

    for table in info["tables"].as_array().unwrap() {
        let name = table["table"].as_str().unwrap();
        counts.push((name.to_owned(), table["rows"].as_u64().unwrap()));
    }

    counts.sort();
    counts
}

/// Whether `bus` has discovered a participant of this name.
pub fn sees_participant(bus: &tidewire_bus::Participant, name: &str) -> bool {
    bus.participants().iter().any(|participant| &*participant.name == name)
}

/// The last row of a query's result, as CSV.
#[track_caller]
pub fn query(dir: &Path, sql: &str) -> String {
    let output = tidewire(&["query", "-d", dir.to_str().unwrap(), "--format", "csv", sql]);
    exits_with(0, &output);
    text(&output.stdout).lines().last().unwrap_or_default().to_owned()
}
