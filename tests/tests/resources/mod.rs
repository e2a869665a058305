//! The resource manager and the hosts of `tidewire up`, on real processes, checked against what the kernel reports.

mod adaptive;
mod declared;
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

const NOBODY: u32 = 65534;

/// A world-writable directory with the binary in it. Tests run one at a time, since each measures CPU scheduling.
struct Sandbox {
    dir: tempfile::TempDir,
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
        fs::hard_link(binary(), &program)
            .or_else(|_| fs::copy(binary(), &program).map(drop))
            .unwrap();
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

    fn command(&self, words: &str) -> Command {
        let mut command = Command::new(self.path("tidewire"));
        command.args(words.split(' ')).current_dir(&self.dir).env("PATH", "/usr/bin:/bin");
        self.user.inspect(|user| _ = command.uid(*user).gid(*user));
        command
    }

    fn cli(&self, words: &str) -> CommandOutput {
        CommandOutput::of(&mut self.command(words))
    }

    /// Whether these checks of `doctor` pass.
    fn allows(&self, names: &[&str]) -> bool {
        let checks = self.cli("doctor --json").json();
        let verdict = |name: &&str| {
            checks.as_array().unwrap().iter().find(|it| it["name"] == *name).unwrap()["verdict"]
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
        self.start(
            name,
            &mut self.command(format!("up {name}.yaml --json --for 0 -o {name} {options}").trim()),
        )
    }

    fn start(&self, name: &str, command: &mut Command) -> Run {
        let err = self.path(&format!("{name}.err"));
        Run {
            launcher: Child::spawn(command.stderr(fs::File::create(&err).unwrap())),
            dir: self.path(name),
            err,
        }
    }
}

struct Run {
    launcher: Child,
    dir: PathBuf,
    err: PathBuf,
}

impl Run {
    /// The address that the launcher prints for the dashboard, once it has.
    fn dashboard_url(&self) -> Option<String> {
        read(&self.err).lines().find_map(|line| Some(line.strip_prefix("dashboard: ")?.to_owned()))
    }

    /// Each as `node setting after: reason`.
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
    fn await_step(&self, begins: &str) -> usize {
        let index = || self.steps().iter().position(|step| step.starts_with(begins));
        // A controller takes a second or more for each.
        let deadline = std::time::Instant::now() + 4 * TIMEOUT;
        while index().is_none() && std::time::Instant::now() < deadline {
            std::thread::sleep(TIMEOUT / 600);
        }
        index().unwrap_or_else(|| panic!("no `{begins}` in {:#?}", self.steps()))
    }

    /// The process of a node on the launcher's host, or of its controller.
    fn pid(&self, node: &str) -> u32 {
        let is_it = |pid: &u32| {
            let parent = status(*pid, "PPid") == self.launcher.pid().to_string();
            let marks =
                [read(format!("/proc/{pid}/environ")), read(format!("/proc/{pid}/cmdline"))]
                    .concat();
            parent
                && marks.contains(&if node == "controller" {
                    "\0control\0".to_owned()
                } else {
                    format!("TIDEWIRE_NODE={node}\0")
                })
        };
        wait_for(&format!("{node} runs"), || numbers("/proc").into_iter().find(is_it))
    }

    /// Interrupts the run, and returns its summary, its standard error, and whether it succeeded.
    fn end(mut self) -> (Value, String, bool) {
        self.launcher.signal(libc::SIGINT);
        let lines = self.launcher.rest(2 * TIMEOUT);
        let (succeeded, stderr) = (self.launcher.wait(TIMEOUT).success(), read(&self.err));
        (serde_json::from_str(lines.last().expect(&stderr)).unwrap(), stderr, succeeded)
    }
}

fn read(path: impl AsRef<Path>) -> String {
    String::from_utf8_lossy(&fs::read(path).unwrap_or_default()).into_owned()
}

fn numbers(dir: impl AsRef<Path>) -> Vec<u32> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}

fn status(pid: u32, name: &str) -> String {
    let text = read(format!("/proc/{pid}/status"));
    text.lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))
        .unwrap_or_default()
        .trim()
        .to_owned()
}

/// Niceness and real-time priority of a thread.
fn priority(thread: u32) -> (i32, i32) {
    let stat = read(format!("/proc/{thread}/stat"));
    let field = |number: usize| {
        stat.rsplit_once(") ").unwrap().1.split(' ').nth(number - 3).unwrap().parse().unwrap()
    };
    (field(19), field(40))
}

/// The folder of a process's control group, where they are mounted as usual.
fn group(pid: u32, controller: &str) -> PathBuf {
    let text = read(format!("/proc/{pid}/cgroup"));
    let mut lines = text.lines().map(|line| line.splitn(3, ':').collect::<Vec<_>>());
    let own = lines.clone().find(|line| line[1].split(',').any(|it| it == controller));
    let line = own.or_else(|| lines.find(|line| line[1].is_empty())).unwrap();
    format!("/sys/fs/cgroup/{}{}", line[1], line[2]).into()
}
