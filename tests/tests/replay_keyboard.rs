//! Keyboard control of a replay, and the terminal settings that it restores however it ends.

use std::fs::read_to_string;
use std::io::{Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Arc, Mutex};

use rustix::process::{Pid, Signal, kill_process};
use tidewire_bus::testing::Domain;
use tidewire_tests::{Recording, binary, text, until};
use tidewire_types::sensor::Temperature;

/// A second from sample to sample.
const STEP: i64 = 1_000_000_000;

/// A replay of 100 samples, in a terminal of its own.
struct Terminal {
    child: Child,
    keys: Option<ChildStdin>,
    shown: Arc<Mutex<String>>,
    dir: tempfile::TempDir,
    _domain: Domain,
}

impl Terminal {
    fn new(more: &str) -> Self {
        let (dir, domain) = (tempfile::tempdir().unwrap(), Domain::borrow().unwrap());
        let store = Recording::open(&dir.path().join("run"));
        Recording::append(&store, "oven", 100, STEP, |i| Temperature {
            celsius: i as f64,
            ..Temperature::default()
        });
        store.close().unwrap();
        let replay = format!(
            "exec '{}' replay run --domain {} --wait 0 {more}",
            text(&binary()),
            domain.id()
        );
        let line = format!(
            "trap : INT; stty -a > before; sh -c \"echo \\$\\$ > pid; {replay}\"; echo $? > code; stty -a > after"
        );
        let mut child = Command::new("script")
            .args(["--quiet", "--flush", "--command", &line, "/dev/null"])
            .env("NO_COLOR", "1")
            .env("SHELL", "/bin/sh")
            .current_dir(dir.path())
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (keys, mut out) = (child.stdin.take(), child.stdout.take().unwrap());
        let shown = Arc::new(Mutex::new(String::new()));
        let screen = shown.clone();
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(n @ 1..) = out.read(&mut buffer) {
                screen.lock().unwrap().push_str(&String::from_utf8_lossy(&buffer[..n]));
            }
        });
        Self { child, keys, shown, dir, _domain: domain }
    }

    fn press(&mut self, keys: &str) {
        self.shown.lock().unwrap().clear();
        self.keys.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
    }

    /// Waits until the terminal's output matches a regular expression.
    fn shows(&self, pattern: &str) {
        let pattern = regex::Regex::new(pattern).unwrap();
        let fits = || pattern.is_match(&self.shown.lock().unwrap());
        until(&format!("the terminal shows {pattern}"), fits);
    }

    /// Waits until the replay has ended with this code, and the terminal is as before.
    fn ends(mut self, code: &str) {
        let file = |name: &str| read_to_string(self.dir.path().join(name)).unwrap_or_default();
        until("the replay ends", || !file("after").is_empty());
        self.keys = None;
        self.child.wait().unwrap();
        assert_eq!(file("code").trim(), code, "{}", self.shown.lock().unwrap());
        assert!(file("before").contains(" echo ") && file("before").contains(" icanon "));
        assert_eq!(file("before"), file("after"));
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        if let Some(pid) = pid(self.dir.path()).filter(|_| self.keys.is_some()) {
            let _ = kill_process(pid, Signal::KILL);
        }
        let _ = self.child.wait();
    }
}

fn pid(dir: &Path) -> Option<Pid> {
    Pid::from_raw(read_to_string(dir.join("pid")).ok()?.trim().parse().ok()?)
}

#[test]
fn keys_control_a_replay() {
    let mut terminal = Terminal::new("--start-paused");
    terminal.shows(r"0\.0 of 99\.0 s +x1\.00 +paused +0 samples");
    terminal.press("s");
    terminal.shows(r"0\.0 of 99\.0 s +x1\.00 +paused +1 samples");
    terminal.press("\x1b[C");
    terminal.shows(r"1\.0 of 99\.0 s +x1\.00 +paused +2 samples");
    terminal.press("\x1b[6~");
    terminal.shows(r"61\.0 of 99\.0 s +x1\.00 +paused");
    terminal.press("\x1b[A");
    terminal.shows(r"x1\.10 +paused");
    terminal.press("\x1b[B ");
    terminal.shows(r"x1\.00 +plays");
    terminal.press("\x1b[D ");
    terminal.shows(r"(5[6-9]|[67]\d)\.\d of 99\.0 s +x1\.00 +paused");
    terminal.press("\x03");
    terminal.shows(r"samples in .* s");
    terminal.ends("0");
}

#[test]
fn a_replay_restores_its_terminal() {
    let terminal = Terminal::new("--start-paused");
    terminal.shows("paused");
    kill_process(pid(terminal.dir.path()).unwrap(), Signal::TERM).unwrap();
    terminal.ends("0");

    let terminal = Terminal::new("--topics nothing");
    terminal.shows("no topic \"nothing\"");
    terminal.ends("1");

    let terminal = Terminal::new("--rate inf --disable-keyboard-controls");
    terminal.shows("100 samples in");
    assert!(!terminal.shown.lock().unwrap().contains("space:"));
    terminal.ends("0");
}
