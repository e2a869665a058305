//! Helpers of the end-to-end tests: the built binary, other vendors' programs, JSON lines.
//!
//! The tests of the small program are in `launch/edge/tests/`, and those of the full one in
//! `tests/tests/` and `launch/tests/`. The programs on other vendors' DDS are in `tests/interop/`.
//!
//! This library may use only crates that `tidewire-edge` is made of, so that `make test-edge`
//! compiles no others.
//!
//! ```no_run
//! let out = tidewire_tests::tidewire(&["--version"]).output().unwrap();
//! assert!(out.status.success());
//! ```

mod child;
// The file is shared, because a dependency on `tidewire-bench` would bring the SQL engine. Its unit
// test runs in that crate.
#[cfg(not(test))]
#[path = "../../launch/bench/src/tsdb/client.rs"]
mod client;
mod cluster;
mod command;
mod datagrams;
mod disk;
mod help;
pub mod interop;
mod launched;
mod mesh;
pub mod mqtt;
mod network;
mod peer;
pub mod process;
pub mod recorded;
mod recording;
pub mod ros;
mod server;
mod shards;
mod slow_link;

use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

#[cfg(test)]
use tidewire_bench::tsdb as client;
use tidewire_bus::{Participant, RawWriter, WriteError, now_ns};

pub use child::Child;
pub use client::Client;
pub use cluster::{Endpoint, FAKETIME_LIBRARY, Node, SECRET, cluster, with_secret};
pub use command::{CommandOutput, cli, query};
pub use datagrams::{Datagrams, rtps_ports};
pub use disk::SmallDisk;
pub use help::HelpPage;
pub use launched::Launched;
pub use mesh::Mesh;
pub use network::{HOSTS, Impairment, Namespace, TwoHosts};
pub use peer::{Peer, TIMEOUT};
pub use recording::{EPOCH, Recording, copy, files, make_recording};
pub use server::Server;
pub use shards::Groups;
pub use slow_link::SlowLink;
pub use tidewire_skip::{free_port, poll};

/// The repository's root.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ lies in the workspace")
}

/// The binary under test: `tidewire-edge` in the test program `edge`, which is that of
/// `launch/edge`, and `tidewire` in any other.
///
/// # Panics
/// It was not built: `.ci/test.sh` does that.
pub fn binary() -> PathBuf {
    // Cargo names a test program NAME-HASH.
    let test_program = std::env::current_exe().expect("a test knows its own path");
    let is_edge =
        test_program.file_name().is_some_and(|name| name.as_bytes().starts_with(b"edge-"));
    if is_edge { edge_binary() } else { built_program("tidewire") }
}

/// The `tidewire-edge` binary of this build.
///
/// # Panics
/// It was not built: `.ci/test.sh` does that.
pub fn edge_binary() -> PathBuf {
    built_program("tidewire-edge")
}

fn built_program(name: &str) -> PathBuf {
    let this_program = std::env::current_exe().expect("a test knows its own path");
    // Cargo puts programs such as `tidewire-soak` into the profile's folder, and tests below it.
    // That folder may hold nothing else, since deploy/portable.sh builds in another one.
    let mut candidates = this_program.ancestors().skip(1).map(|folder| folder.join(name));
    let nearest = candidates.find(|path| path.is_file());
    nearest.unwrap_or_else(|| {
        panic!(
            "{name} is neither beside nor above {}; run the tests with .ci/test.sh",
            this_program.display()
        )
    })
}

/// Signals other threads to stop when it is dropped, including when a test fails.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Waits until `done`. It polls more slowly than [`tidewire_skip::until`], since conditions here
/// often run a command.
#[track_caller]
pub fn until(what: &str, mut done: impl FnMut() -> bool) {
    wait_for(what, || done().then_some(()));
}

/// Waits like [`until`] for `attempt` to yield a value, and returns that.
#[track_caller]
pub fn wait_for<T>(what: &str, attempt: impl FnMut() -> Option<T>) -> T {
    poll(TIMEOUT, Duration::from_millis(50), what, attempt)
}

/// A temporary directory, removed on drop.
///
/// # Panics
/// It cannot be created.
pub fn scratch() -> tempfile::TempDir {
    tempfile::tempdir().expect("the temporary directory can be written")
}

/// A loopback address with a free port.
pub fn free_address() -> String {
    format!("127.0.0.1:{}", free_port())
}

/// A participant with the default transports.
///
/// # Panics
/// The domain cannot be joined.
pub fn participant(domain: u16, name: &str) -> Participant {
    Participant::builder().domain(domain).name(name).build().expect("the domain is joined")
}

/// The number in an environment variable, if it is set to one.
pub fn env_number(name: &str) -> Option<u64> {
    std::env::var(name).ok()?.parse().ok()
}

/// A size in `/proc/PID/status`, such as `VmHWM`, in KiB; `None` once the process has exited.
pub fn memory_kib(pid: i32, field: &str) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let line = status.lines().find_map(|line| line.strip_prefix(field)?.strip_prefix(':'))?;
    line.split_whitespace().next()?.parse().ok()
}

/// Retries a write that times out.
///
/// # Panics
/// It fails for another reason, or still times out after `limit`.
pub fn retry_write(limit: Duration, write: impl Fn() -> Result<(), WriteError>) {
    let started = Instant::now();
    while let Err(error) = write() {
        assert!(matches!(error, WriteError::Timeout { .. }), "{error}");
        assert!(started.elapsed() < limit, "still blocked after {limit:?}: {error}");
    }
}

/// Writes a payload as [`retry_write`] does. Each attempt that fails is taken back, or its readers
/// would count it as a lost sample.
///
/// # Panics
/// As [`retry_write`], with [`TIMEOUT`] as the limit.
pub fn write_patiently(writer: &RawWriter, payload: &[u8]) {
    retry_write(TIMEOUT, || {
        let written = writer.write(payload, now_ns(), None);
        if written.is_err() {
            writer.take_back();
        }
        written
    });
}

/// A command line of the binary, run in the repository's root.
pub fn tidewire(args: &[&str]) -> Command {
    let mut command = Command::new(binary());
    whole_lines(&mut command).args(args).current_dir(root());
    command
}

/// Keeps `tidewire` from wrapping the messages that tests search, unless the test has chosen a
/// width.
pub(crate) fn whole_lines(command: &mut Command) -> &mut Command {
    let has_width = command.get_envs().any(|(name, _)| name == "COLUMNS");
    if has_width { command } else { command.env("COLUMNS", "10000") }
}

/// A path as a command-line argument.
///
/// # Panics
/// It is not UTF-8.
pub fn text(path: &Path) -> &str {
    path.to_str().expect("a UTF-8 path")
}
