//! Keyboard control of a replay, and the terminal settings that it restores however it ends.
//!
//! `script` provides a pseudo-terminal, in which a shell saves the settings before and after the
//! replay.

use std::fs::read_to_string;
use std::io::{Read, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::{Arc, Mutex};

use rustix::process::{Pid, Signal, kill_process};
use tidewire_bus::testing::Domain;
use tidewire_tests::{Recording, binary, text, until};
use tidewire_types::sensor::Temperature;

const SAMPLE_COUNT: u64 = 100;
const SAMPLE_PERIOD_NS: i64 = 1_000_000_000;

// What a terminal sends for each key.
const UP: &str = "\x1b[A";
const DOWN: &str = "\x1b[B";
const RIGHT: &str = "\x1b[C";
const LEFT: &str = "\x1b[D";
const PAGE_DOWN: &str = "\x1b[6~";
const SPACE: &str = " ";
const CTRL_C: &str = "\x03";

fn record_oven(dir: &Path) {
    let store = Recording::open(dir);
    Recording::append(&store, "oven", SAMPLE_COUNT, SAMPLE_PERIOD_NS, |i| Temperature {
        celsius: i as f64,
        ..Temperature::default()
    });
    store.close().unwrap();
}

/// Returns a text to which a thread appends all that it reads from `out`.
fn collect_output(mut out: impl Read + Send + 'static) -> Arc<Mutex<String>> {
    let shown = Arc::new(Mutex::new(String::new()));
    let screen = shown.clone();
    std::thread::spawn(move || {
        let mut buffer = [0; 4096];
        while let Ok(n @ 1..) = out.read(&mut buffer) {
            screen.lock().unwrap().push_str(&String::from_utf8_lossy(&buffer[..n]));
        }
    });
    shown
}

/// A replay of 100 samples, in a terminal of its own.
struct Terminal {
    child: Child,
    /// The terminal's input, which is closed once the replay has ended.
    keys: Option<ChildStdin>,
    /// The output since the last key was pressed.
    shown: Arc<Mutex<String>>,
    dir: tempfile::TempDir,
    _domain: Domain,
}

impl Terminal {
    fn replaying(options: &str) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let domain = Domain::borrow().unwrap();
        record_oven(&dir.path().join("run"));

        let replay = format!(
            "exec '{}' replay run --domain {} --wait 0 {options}",
            text(&binary()),
            domain.id()
        );
        // The outer shell survives Ctrl-C. The inner one saves the id that the replay inherits.
        let line = format!(
            "trap : INT; stty -a > before; \
             sh -c \"echo \\$\\$ > pid; {replay}\"; \
             echo $? > code; stty -a > after"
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

        let keys = child.stdin.take();
        let shown = collect_output(child.stdout.take().unwrap());
        Self { child, keys, shown, dir, _domain: domain }
    }

    fn press(&mut self, keys: &str) {
        self.shown.lock().unwrap().clear();
        self.keys.as_mut().unwrap().write_all(keys.as_bytes()).unwrap();
    }

    /// Waits until the terminal's output matches a regular expression.
    fn await_output(&self, pattern: &str) {
        let pattern = regex::Regex::new(pattern).unwrap();
        let fits = || pattern.is_match(&self.shown.lock().unwrap());
        until(&format!("the terminal shows {pattern}"), fits);
    }

    /// Waits until the replay has ended with this code, and the terminal is as before.
    fn assert_restored_after_exit(mut self, code: &str) {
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
        let may_be_running = self.keys.is_some();
        if may_be_running && let Some(pid) = replay_pid(self.dir.path()) {
            let _ = kill_process(pid, Signal::KILL);
        }
        let _ = self.child.wait();
    }
}

fn replay_pid(dir: &Path) -> Option<Pid> {
    Pid::from_raw(read_to_string(dir.join("pid")).ok()?.trim().parse().ok()?)
}

#[test]
fn keys_control_a_replay() {
    let mut terminal = Terminal::replaying("--start-paused");
    terminal.await_output(r"0\.0 of 99\.0 s +x1\.00 +paused +0 samples");

    // Two keys step by one sample.
    terminal.press("s");
    terminal.await_output(r"0\.0 of 99\.0 s +x1\.00 +paused +1 samples");
    terminal.press(RIGHT);
    terminal.await_output(r"1\.0 of 99\.0 s +x1\.00 +paused +2 samples");

    // Skip a minute.
    terminal.press(PAGE_DOWN);
    terminal.await_output(r"61\.0 of 99\.0 s +x1\.00 +paused");

    // Speed up, then slow down and resume.
    terminal.press(UP);
    terminal.await_output(r"x1\.10 +paused");
    terminal.press(&[DOWN, SPACE].concat());
    terminal.await_output(r"x1\.00 +plays");

    // Skip back and pause. The position depends on how long the replay has played.
    terminal.press(&[LEFT, SPACE].concat());
    terminal.await_output(r"(5[6-9]|[67]\d)\.\d of 99\.0 s +x1\.00 +paused");

    terminal.press(CTRL_C);
    terminal.await_output(r"samples in .* s");
    terminal.assert_restored_after_exit("0");
}

#[test]
fn a_replay_restores_its_terminal() {
    // A signal ends the replay.
    let terminal = Terminal::replaying("--start-paused");
    terminal.await_output("paused");
    kill_process(replay_pid(terminal.dir.path()).unwrap(), Signal::TERM).unwrap();
    terminal.assert_restored_after_exit("0");

    // An error ends it.
    let terminal = Terminal::replaying("--topics nothing");
    terminal.await_output("no topic \"nothing\"");
    terminal.assert_restored_after_exit("1");

    // It plays to the end, without taking the keyboard.
    let terminal = Terminal::replaying("--rate inf --disable-keyboard-controls");
    terminal.await_output("100 samples in");
    assert!(!terminal.shown.lock().unwrap().contains("space:"));
    terminal.assert_restored_after_exit("0");
}
