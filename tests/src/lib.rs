//! Helpers of the end-to-end tests: the built binary, other vendors' programs, JSON lines.
//!
//! The tests are in `tests/tests/`, and the programs on other vendors' DDS in `tests/interop/`.
//!
//! ```no_run
//! let out = tidewire_tests::tidewire(&["--version"]).output().unwrap();
//! assert!(out.status.success());
//! ```

mod child;
mod command;
mod datagrams;
mod disk;
mod help;
pub mod interop;
mod launched;
mod mesh;
mod network;
mod peer;
mod recorders;
mod recording;
mod server;
mod slow_link;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

pub use child::Child;
pub use command::{CommandOutput, say};
pub use datagrams::{Datagrams, rtps_ports};
pub use disk::SmallDisk;
pub use help::HelpPage;
pub use launched::Launched;
pub use mesh::Mesh;
pub use network::{HOSTS, Impairment, Namespace, TwoHosts};
pub use peer::{Peer, TIMEOUT};
pub use recorders::{CLOCK, Node, Place, SECRET, cluster};
pub use recording::{EPOCH, Recording, copy, files};
pub use server::Web;
pub use slow_link::SlowLink;
pub use tidewire_skip::free_port;

/// The repository's root.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("tests/ lies in the workspace")
}

/// The `tidewire` binary of this build.
///
/// # Panics
/// It was not built: `deploy/test.sh` does that.
pub fn binary() -> PathBuf {
    let mut path = std::env::current_exe().expect("a test knows its own path");
    // target/<profile>/deps/<test> -> target/<profile>/tidewire
    path.pop();
    if path.ends_with("deps") {
        path.pop();
    }
    path.push("tidewire");
    assert!(path.exists(), "{} is missing; run the tests with deploy/test.sh", path.display());
    path
}

/// Signals other threads to stop when it is dropped, including when a test fails.
pub struct End<'a>(pub &'a AtomicBool);

impl Drop for End<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

/// Waits until `done`.
///
/// # Panics
/// The wait times out.
pub fn until(what: &str, mut done: impl FnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !done() {
        assert!(Instant::now() < deadline, "gave up waiting until {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

/// A command line of the binary, run in the repository's root.
pub fn tidewire(args: &[&str]) -> Command {
    let mut command = Command::new(binary());
    command.args(args).current_dir(root());
    command
}

/// The sample data sets, if this machine has them.
pub fn data(folder: &str) -> Option<PathBuf> {
    let base = std::env::var_os("TIDEWIRE_DATA")
        .map_or_else(|| root().join("../shared/data"), PathBuf::from);
    let path = base.join(folder);
    if !path.is_dir() {
        tidewire_skip::skip!("{} is not on this machine (set TIDEWIRE_DATA)", path.display());
        return None;
    }
    Some(path)
}

/// A path as a command-line argument.
///
/// # Panics
/// It is not UTF-8.
pub fn text(path: &Path) -> &str {
    path.to_str().expect("a UTF-8 path")
}
