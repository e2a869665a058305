//! The demo graph end to end: matching sample counts, detected faults, a killed recorder.
//!
//! The tests run `tidewire demo`, which launches `launch/demo.yaml` and prints a report when it
//! ends.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tidewire_skip::poll;
use tidewire_store::StoreReader;
use tidewire_tests::{Child, CommandOutput, Namespace, Peer, Server, binary, cli, text, tidewire};

/// The DDS domains of `launch/demo.yaml`.
const DOMAINS: [&str; 2] = ["42", "43"];

/// The demo has many processes, which take long on a loaded machine.
const DEMO_TIMEOUT: Duration = Duration::from_secs(120);

/// More frequent queries would take CPU time from the detector.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Graphs share the demo's two DDS domains, so they run one at a time. The lock is held until the
/// file is dropped.
fn lock_demo() -> std::fs::File {
    let file = std::fs::File::create(std::env::temp_dir().join("tidewire-demo-test.lock")).unwrap();
    file.lock().unwrap();
    file
}

/// A running demo that is stopped in order if its test fails. The nodes of a killed launcher live
/// on for a while, and would publish into the domains of the next test.
struct Demo(Child);

impl Demo {
    fn interrupt(&self) {
        self.0.signal(libc::SIGINT);
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        let deadline = Instant::now() + Duration::from_secs(60);
        if !self.0.ended() {
            self.0.signal(libc::SIGINT);
        }
        while !self.0.ended() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(50));
        }
    }
}

fn start_demo(out: &Path, extra: &[&str]) -> Demo {
    let out = out.to_str().expect("a UTF-8 path");
    let mut args = vec!["demo", "--json", "-o", out, "view:=false"];
    args.extend(extra);
    Demo(Child::spawn(&mut tidewire(&args)))
}

/// Waits for the demo to end. Returns its report, and whether it succeeded.
fn await_report(mut demo: Demo, limit: Duration) -> (Value, bool) {
    let lines = demo.0.rest(limit);
    let last = lines.last().expect("one JSON object");
    let report = serde_json::from_str(last).unwrap_or_else(|error| panic!("{error}: {last}"));
    (report, demo.0.wait(Duration::from_secs(10)).success())
}

/// Asserts that no topic lost a sample between its writer and SQL, and returns the total.
fn assert_counts_match(report: &Value) -> u64 {
    let topics = report["topics"].as_array().expect("topics");
    assert!(topics.len() >= 7, "{report}");

    let mut total = 0;
    for row in topics {
        let count = |key: &str| row[key].as_u64().unwrap_or_else(|| panic!("{key} in {row}"));
        let written = count("written");
        assert_eq!(written, count("received"), "{row} in {report}");
        assert_eq!(written, count("recorded"), "{row}");
        assert_eq!(written, count("queried"), "{row}");
        total += written;
    }
    total
}

/// The files in `/dev/shm` that belong to the demo's domains.
fn shared_memory_files() -> Vec<PathBuf> {
    let list = |dir: PathBuf| std::fs::read_dir(dir).into_iter().flatten().flatten();
    let in_shm = list("/dev/shm".into()).map(|entry| entry.path());
    let ours = in_shm.filter(|path| path.to_string_lossy().contains("tidewire"));
    let found = ours.flat_map(|path| {
        if path.is_dir() { list(path).map(|entry| entry.path()).collect() } else { vec![path] }
    });
    let of_the_demo = |path: &PathBuf| {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        DOMAINS.iter().any(|domain| {
            name.contains(&format!("_{domain}_")) || name.split('.').next() == Some(domain)
        })
    };
    found.filter(of_the_demo).collect()
}

#[test]
fn sample_counts_match_exactly_and_an_interrupt_leaves_nothing_behind() {
    let _lock = lock_demo();
    let before = shared_memory_files();
    let scratch = tempfile::tempdir().unwrap();
    let demo = start_demo(scratch.path(), &["--for", "0"]);
    wait_for_explanation(&scratch.path().join("plant"));
    assert!(shared_memory_files().len() > before.len(), "the demo is not in {DOMAINS:?}");

    demo.interrupt();
    let (report, succeeded) = await_report(demo, Duration::from_secs(60));

    let total = assert_counts_match(&report);
    assert!(succeeded, "{report}");
    let rate = report["samples_per_s"].as_f64().expect("samples_per_s");
    // The rate depends on the machine, but far fewer samples would mean a stalled source.
    assert!(total > 10_000 && rate > 0.0, "the sources run: {total} samples, {rate}/s");
    assert!(report["bytes_per_sample"].as_f64().expect("bytes_per_sample") > 0.0);
    for key in ["injected", "found", "missed", "false"] {
        assert!(report["anomalies"][key].is_u64(), "{key} in {report}");
    }

    let left: Vec<_> =
        shared_memory_files().into_iter().filter(|path| !before.contains(path)).collect();
    assert!(left.is_empty(), "left behind: {left:?}");
}

/// Waits until the detector has explained the collision of the robot arm.
fn wait_for_explanation(plant: &Path) {
    let sql = "SELECT text FROM incident_explanation WHERE point = 'plant/arm1'";
    poll(DEMO_TIMEOUT, POLL_INTERVAL, "the collision is explained", || {
        let explanation = cli(&["query", "-d", text(plant), "--format", "csv", sql]).out;
        print!("{explanation}");
        (explanation.contains("effort[2] is ")
            && explanation.contains(" N*m below what the motion of the joints predicts"))
        .then_some(())
    });
}

fn recordings(out: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    let mut folders = vec![out.to_owned()];
    while let Some(folder) = folders.pop() {
        if folder.join("tidewire.json").exists() {
            found.push(folder);
            continue;
        }
        let entries = std::fs::read_dir(&folder).into_iter().flatten().filter_map(Result::ok);
        folders.extend(entries.map(|entry| entry.path()).filter(|path| path.is_dir()));
    }
    found
}

fn sample_count(dir: &Path) -> u64 {
    StoreReader::open(dir)
        .map_or(0, |reader| reader.topics().iter().map(|topic| topic.samples).sum())
}

/// Waits until the recording of some site is well under way, and returns its folder.
fn wait_for_samples(out: &Path) -> PathBuf {
    poll(DEMO_TIMEOUT, POLL_INTERVAL, "samples are recorded", || {
        recordings(out).into_iter().find(|dir| sample_count(dir) > 5_000)
    })
}

/// The recorder among the descendants of the launcher, by its command line.
fn recorder_of(dir: &Path) -> rustix::process::Pid {
    let name = dir.to_string_lossy().into_owned();
    std::fs::read_dir("/proc")
        .unwrap()
        .filter_map(Result::ok)
        .find_map(|entry| {
            let pid: i32 = entry.file_name().to_str()?.parse().ok()?;
            let line = std::fs::read(entry.path().join("cmdline")).ok()?;
            let line = String::from_utf8_lossy(&line).into_owned();
            let environment = std::fs::read(entry.path().join("environ")).unwrap_or_default();
            let is_named = line.contains(&name)
                || String::from_utf8_lossy(&environment).contains(&format!("={name}"));
            if line.contains("record") && is_named {
                rustix::process::Pid::from_raw(pid)
            } else {
                None
            }
        })
        .expect("a recorder process that writes there")
}

#[test]
fn a_killed_recorder_restarts_and_loses_nothing_it_acknowledged() {
    let _lock = lock_demo();
    let scratch = tempfile::tempdir().unwrap();
    let demo = start_demo(scratch.path(), &["--for", "0"]);
    let dir = wait_for_samples(scratch.path());
    let victim = recorder_of(&dir);
    let before = sample_count(&dir);

    rustix::process::kill_process(victim, rustix::process::Signal::KILL).unwrap();
    let at_kill = sample_count(&dir);
    poll(DEMO_TIMEOUT, POLL_INTERVAL, "the recording continues", || {
        (sample_count(&dir) > at_kill.max(before) + 5_000).then_some(())
    });
    demo.interrupt();
    let (report, _) = await_report(demo, Duration::from_secs(120));

    cli(&["verify", text(&dir)]).succeeds();
    let after = sample_count(&dir);
    assert!(after > before + 5_000, "recording continued: {before} before, {after} at the end");

    // What was seen on disk before the kill is still there: the recording only grew, and what the
    // summary counted by SQL is what lies there.
    let site = dir.file_name().unwrap().to_str().unwrap();
    let queried: u64 = report["topics"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|row| row["site"] == site)
        .map(|row| row["queried"].as_u64().unwrap())
        .sum();
    assert_eq!(queried, after);
}

#[test]
fn a_new_user_finds_the_faulty_pump_on_the_dashboard() {
    if Peer::program("chromium").is_none() {
        return;
    }
    let _lock = lock_demo();
    let scratch = tempfile::tempdir().unwrap();
    let out = text(scratch.path());
    let demo = Child::spawn(&mut tidewire(&["demo", "--for", "0", "-o", out, "view:=false"]));
    let demo = Demo(demo);
    let link = demo.0.line_where(Duration::from_secs(60), |line| line.starts_with("dashboard: "));

    // The script makes the assertions. It prints `kill` when it wants the recorder killed.
    let mut browser = Peer::python("newcomer.py")
        .arg(link.split(' ').nth(1).unwrap())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    for line in BufReader::new(browser.stdout.take().unwrap()).lines() {
        assert_eq!(line.unwrap(), "kill");
        let recorder = recorder_of(&scratch.path().join("plant"));
        rustix::process::kill_process(recorder, rustix::process::Signal::KILL).unwrap();
    }
    assert!(browser.wait().unwrap().success());

    demo.interrupt();
    demo.0.rest(Duration::from_secs(60));
}

#[test]
fn in_a_terminal_the_link_comes_first_and_the_page_stays_until_ctrl_c() {
    let _lock = lock_demo();
    let scratch = tempfile::tempdir().unwrap();
    let port = tidewire_skip::free_port();
    let link = format!("http://127.0.0.1:{port}/");
    // Ctrl-C is typed once a client has got the boards after the end of the run.
    let script = format!(
        "(until [ -e run/latency.html ] && curl -fs {link}api/v1/boards | grep -q Pumps; do sleep 0.1; done; echo served) & \
         exec \"$0\" demo --for 1s -o run view:=false page:={port}"
    );
    // Each step is the text to wait for, and the keys to type then.
    let steps = json!([["The sample counts match", ""], ["served", "\u{3}"]]);
    let mut terminal = Peer::python("terminal.py");
    terminal.arg(steps.to_string()).args(["sh", "-c", &script]).arg(binary());
    terminal.current_dir(&scratch).env("TERMINAL_COLUMNS", "80");

    let shown = CommandOutput::of(&mut terminal).succeeds().out;

    // Remove the terminal's escape sequences.
    let shown = regex::Regex::new(r"\x1b\[\d*[A-Za-z]").unwrap().replace_all(&shown, "");
    assert!(shown.starts_with(&format!("dashboard: {link}#/look?board=pumps ")), "{shown}");
    assert!(shown.contains("stops after 1s") && !shown.contains("resource manager"), "{shown}");
    let is_wide = |line: &&str| line.chars().count() > 80 && !line.trim().starts_with("tidewire ");
    assert_eq!(shown.lines().find(is_wide), None);

    let server = Server::serve(&scratch.path().join("run/plant"));
    let (_, boards) = server.call("GET /api/v1/boards", &[], "");
    assert!(boards.contains("Bearing vibration"), "{boards}");
}

#[test]
fn the_demo_sends_nothing_to_the_network_by_default() {
    let _lock = lock_demo();
    let Some(host) = Namespace::new() else { return };
    let neighbour = host.neighbour("10.78.1");
    let packets_after_demo = |options: &[&str]| {
        let dir = tempfile::tempdir().unwrap();
        let mut demo = host.command(binary());
        demo.args(["demo", "--json", "--for", "1s", "-o"]).arg(dir.path().join("run"));
        demo.arg(format!("target:=save:{}", text(&dir.path().join("view.rrd")))).args(options);
        let demo = Demo(Child::spawn(&mut demo));
        let (report, succeeded) = await_report(demo, Duration::from_secs(120));
        assert!(succeeded, "{report}");
        neighbour.received("eth0")
    };

    assert_eq!(packets_after_demo(&[]), 0);
    assert_eq!(packets_after_demo(&["--dds", "rustdds"]), 0);
    assert!(packets_after_demo(&["interface:=10.78.1.1"]) > 0);
}
