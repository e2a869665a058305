//! Finds and starts the third-party programs that Tidewire is tested against.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;
use tidewire_skip::venv;

use crate::{Child, CommandOutput, root};

/// Third-party programs that tests talk to: daemons, and the Python programs of `tests/interop`,
/// run with the packages that `deploy/setup.sh test` installs.
pub struct Peer;

impl Peer {
    /// A program on Cyclone DDS: `role` is `pub` or `sub`.
    pub fn cyclone(role: &str, domain: u16, topic: &str, ty: &str, count: usize) -> Child {
        let args = [role, &domain.to_string(), topic, ty, &count.to_string()].map(str::to_owned);
        Child::spawn(Self::python("peer.py").args(args))
    }

    /// A node of real ROS 2 (`kilted` or `jazzy`), once it is ready: see
    /// `tests/interop/ros/nodes.py`.
    ///
    /// # Panics
    /// That release is not installed.
    pub fn ros(release: &str, domain: u16, args: &[&str]) -> Child {
        let node = Child::spawn(&mut Self::ros_command(release, domain, args));
        node.event("ready", TIMEOUT);
        node
    }

    /// The command that [`ros`](Self::ros) runs.
    ///
    /// # Panics
    /// That release is not installed.
    pub fn ros_command(release: &str, domain: u16, args: &[&str]) -> Command {
        let python = Self::ros_prefix(release).join("bin/python");
        assert!(python.exists(), "{} is missing; run deploy/setup.sh test", python.display());

        let mut command = Command::new(python);
        command.arg("-B").arg(root().join("tests/interop/ros/nodes.py")).args(args);
        command.env("ROS_DOMAIN_ID", domain.to_string());
        command.env("ROS_LOG_DIR", std::env::temp_dir().join("tidewire-test-ros"));
        // Fast DDS leaves its shared memory behind when it is killed, and Tidewire does not use it.
        command.env("FASTDDS_BUILTIN_TRANSPORTS", "UDPv4");
        command
    }

    /// Where a release of ROS 2 is installed.
    pub fn ros_prefix(release: &str) -> PathBuf {
        venv().join(format!("ros-{release}"))
    }

    /// A program of the system, or one that `deploy/setup.sh test` has unpacked; `None` if there is
    /// neither.
    pub fn program(name: &str) -> Option<PathBuf> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        let unpacked = venv().join("programs");
        let others = [unpacked.join("bin"), unpacked.join("sbin"), "/usr/sbin".into()];
        let folders = std::env::split_paths(&path).chain(others);
        let found = folders.map(|folder| folder.join(name)).find(|file| file.is_file());
        if found.is_none() {
            tidewire_skip::skip!("{name} is not here; run deploy/setup.sh test (make test does)");
        }
        found
    }

    /// The interpreter with `script` as its first argument.
    ///
    /// # Panics
    /// The packages are not installed.
    pub fn python(script: &str) -> Command {
        let python = venv().join("bin/python");
        assert!(
            python.exists(),
            "{} is missing; run deploy/setup.sh test (make test does)",
            python.display()
        );

        let folder = root().join("tests/interop");
        let mut command = Command::new(python);
        command.env("PYTHONPATH", root().join("tests/scripts"));
        command.arg(folder.join(script)).current_dir(folder).env("PYTHONUNBUFFERED", "1");
        command
    }

    /// Runs a script to its end, and returns the JSON lines that it prints.
    ///
    /// # Panics
    /// It fails.
    pub fn run_python(script: &str, args: &[&str]) -> Vec<Value> {
        CommandOutput::of(Self::python(script).args(args)).succeeds().json_lines()
    }
}

/// Time allowed for a peer to start, match or finish.
pub const TIMEOUT: Duration = Duration::from_secs(30);
