//! The resource manager and the hosts of `tidewire up`, on real processes, checked against what the
//! kernel reports.
//!
//! This file has the fixtures: a [`Sandbox`] to launch in, the [`Run`] of a launch file, and
//! readers of `/proc`. A step is a change that the resource manager makes to a node and logs in
//! `steps.jsonl`.

mod adaptive;
mod declared;
mod foreign_load;
mod hosts;
mod latency;
mod memory;
mod tuning;

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Mutex, MutexGuard, PoisonError};

use serde_json::Value;
use tidewire_tests::{Child, CommandOutput, TIMEOUT, binary, until, wait_for};

/// The id of the unprivileged user `nobody`, and of its group.
const NOBODY: u32 = 65534;

/// A world-writable directory with the binary in it. Tests run one at a time, since each measures
/// CPU scheduling.
struct Sandbox {
    dir: tempfile::TempDir,
    /// Commands run as this user, or else as the test's own.
    user: Option<u32>,
    _lock: MutexGuard<'static, ()>,
}

impl Sandbox {
    fn new() -> Self {
        static LOCK: Mutex<()> = Mutex::new(());
        let _lock = LOCK.lock().unwrap_or_else(PoisonError::into_inner);
        let dir = tempfile::tempdir().unwrap();
        fs::set_permissions(&dir, Permissions::from_mode(0o777)).unwrap();
        // The build's folder may be closed to others.
        let program = dir.path().join("tidewire");
        if fs::hard_link(binary(), &program).is_err() {
            fs::copy(binary(), &program).unwrap();
        }
        Self { dir, user: None, _lock }
    }

    fn without_root() -> Self {
        Self { user: rustix::process::geteuid().is_root().then_some(NOBODY), ..Self::new() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn read(&self, name: &str) -> String {
        read(self.path(name))
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.path(name), text).unwrap();
    }

    /// Returns a `tidewire` command that runs in the sandbox. Spaces separate its arguments.
    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(self.path("tidewire"));
        command.args(words.split(' ')).current_dir(&self.dir).env("PATH", "/usr/bin:/bin");
        if let Some(user) = self.user {
            command.uid(user).gid(user);
        }
        command
    }

    fn cli(&self, words: &str) -> CommandOutput {
        CommandOutput::of(&mut self.command(words))
    }

    /// Whether these checks of `doctor` pass. If not, the test is reported as skipped.
    fn allows(&self, names: &[&str]) -> bool {
        let checks = self.cli("doctor --json").json();
        let verdict = |name: &&str| {
            checks.as_array().unwrap().iter().find(|check| check["name"] == *name).unwrap()["verdict"]
                .clone()
        };
        let is_allowed = names.iter().all(|name| verdict(name) == "ok");
        if !is_allowed {
            tidewire_skip::skip!("this host does not allow all of {names:?}");
        }
        is_allowed
    }

    /// Runs a launch file into the folder `name` until it is ended.
    fn up(&self, name: &str, file: &str, options: &str) -> Run {
        self.write(&format!("{name}.yaml"), file);
        let line = format!("up {name}.yaml --json --for 0 -o {name} {options}");
        self.start(name, &mut self.command(line.trim()))
    }

    /// Starts a launcher whose command names `name` as its output folder.
    fn start(&self, name: &str, command: &mut Command) -> Run {
        let err = self.path(&format!("{name}.err"));
        Run {
            launcher: Child::spawn(command.stderr(fs::File::create(&err).unwrap())),
            dir: self.path(name),
            err,
        }
    }
}

/// What a launcher leaves when it has ended.
struct Outcome {
    summary: Value,
    stderr: String,
    succeeded: bool,
}

/// A running `tidewire up`.
struct Run {
    launcher: Child,
    dir: PathBuf,
    /// The file that has the launcher's standard error.
    err: PathBuf,
}

impl Run {
    /// The address that the launcher prints for the dashboard, once it has.
    fn dashboard_url(&self) -> Option<String> {
        read(&self.err).lines().find_map(|line| Some(line.strip_prefix("dashboard: ")?.to_owned()))
    }

    /// Returns the steps so far, each as `node setting after: reason`.
    fn steps(&self) -> Vec<String> {
        let describe = |step: Value| {
            let [node, setting, after, reason] = ["node", "setting", "after", "reason"]
                .map(|key| step[key].as_str().unwrap().to_owned());
            format!("{node} {setting} {after}: {reason}")
        };
        read(self.dir.join("steps.jsonl"))
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .map(describe)
            .collect()
    }

    /// Waits for a step with this prefix, and returns its index.
    fn await_step(&self, prefix: &str) -> usize {
        let index = || self.steps().iter().position(|step| step.starts_with(prefix));
        // A controller takes a second or more for each.
        let deadline = std::time::Instant::now() + 4 * TIMEOUT;
        while index().is_none() && std::time::Instant::now() < deadline {
            std::thread::sleep(TIMEOUT / 600);
        }
        index().unwrap_or_else(|| panic!("no `{prefix}` in {:#?}", self.steps()))
    }

    fn pid(&self, node: &str) -> u32 {
        node_pid(&self.launcher, node)
    }

    /// Presses Ctrl-C, and waits until the launcher has ended.
    fn interrupt(mut self) -> Outcome {
        self.launcher.signal(libc::SIGINT);
        let lines = self.launcher.rest(2 * TIMEOUT);
        let succeeded = self.launcher.wait(TIMEOUT).success();
        let stderr = read(&self.err);
        let summary = serde_json::from_str(lines.last().expect(&stderr)).unwrap();
        Outcome { summary, stderr, succeeded }
    }
}

/// Reads a file as text. A missing file is empty.
fn read(path: impl AsRef<Path>) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

/// The process of a node on the launcher's host, or of its controller.
pub(crate) fn node_pid(launcher: &Child, node: &str) -> u32 {
    // The controller is known by an argument, and a node by a variable.
    let marker = match node {
        "controller" => "\0control\0".to_owned(),
        _ => format!("TIDEWIRE_NODE={node}\0"),
    };
    let is_node = |pid: &u32| {
        let is_child = proc_status(*pid, "PPid") == launcher.pid().to_string();
        let invocation =
            read(format!("/proc/{pid}/environ")) + &read(format!("/proc/{pid}/cmdline"));
        is_child && invocation.contains(&marker)
    };
    wait_for(&format!("{node} runs"), || process_ids_in("/proc").into_iter().find(is_node))
}

/// Lists the processes in `/proc`, or the threads in `/proc/PID/task`.
fn process_ids_in(dir: impl AsRef<Path>) -> Vec<u32> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

/// Returns a field of `/proc/PID/status`, which is empty once the process is gone.
fn proc_status(pid: u32, name: &str) -> String {
    let text = read(format!("/proc/{pid}/status"));
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
        .unwrap_or_default()
        .trim()
        .to_owned()
}

/// How the kernel schedules a thread.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Priority {
    nice: i32,
    /// This is 0 for a thread that is not real-time.
    real_time: i32,
}

fn priority(thread: u32) -> Priority {
    let stat = read(format!("/proc/{thread}/stat"));
    // The fields are numbered as in proc(5). Field 3 follows the name, which may contain spaces.
    let (_, after_name) = stat.rsplit_once(") ").unwrap();
    let field = |number: usize| after_name.split(' ').nth(number - 3).unwrap().parse().unwrap();
    Priority { nice: field(19), real_time: field(40) }
}

/// The folder of a process's control group, where they are mounted as usual.
fn cgroup_dir(pid: u32, controller: &str) -> PathBuf {
    let text = read(format!("/proc/{pid}/cgroup"));
    // Each line reads `id:controllers:path`. That of cgroup version 2 names no controllers.
    let mut groups = text.lines().filter_map(|line| line.split_once(':')?.1.split_once(':'));
    let version_1 =
        groups.clone().find(|(names, _)| names.split(',').any(|name| name == controller));
    let version_2 = groups.find(|(names, _)| names.is_empty());
    let (controllers, path) = version_1.or(version_2).unwrap();
    format!("/sys/fs/cgroup/{controllers}{path}").into()
}
