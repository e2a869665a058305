//! `tidewire up` with real processes: a recording, matching sample counts, clean shutdowns.

use std::path::Path;
use std::process::{Child, Command, Output, Stdio};

use crate::common::{command, exits_with, text, until};
use serde_json::Value;

fn launch_file(dir: &Path, domain: u16) -> String {
    let file = dir.join("small.yaml");
    let text = format!(
        "sites: {{plant: {{domain: {domain}}}}}\n\
         nodes:\n  \
           recorder: {{kind: record, site: plant, respawn: {{policy: always, backoff: 100ms}}}}\n  \
           pump1: {{kind: pump, site: plant, needs: recorder, params: {{faults: {{kinds: [bearing], first_s: 0.2, every_s: 3, lasts_s: 1}}}}}}\n  \
           arm1: {{kind: arm, site: plant, needs: recorder}}\n"
    );
    std::fs::write(&file, text).unwrap();
    file.display().to_string()
}

fn up(file: &str, out: &Path, more: &[&str]) -> Child {
    command(&["up", file, "--json", "-o", &out.display().to_string()])
        .args(more)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

fn summary(output: &Output) -> Value {
    let text = String::from_utf8_lossy(&output.stdout);
    serde_json::from_str(text.trim())
        .unwrap_or_else(|e| panic!("{e}: {text}\n{}", String::from_utf8_lossy(&output.stderr)))
}

/// Samples in the recording so far.
fn recorded(out: &Path) -> u64 {
    let reader = tidewire_store::StoreReader::open(out.join("plant"));
    reader.map_or(0, |reader| reader.topics().iter().map(|topic| topic.samples).sum())
}

fn pids_of(out: &Path) -> Vec<i32> {
    // A node's command line holds its specification, and that the folder of the run.
    let wanted = out.display().to_string();
    let mut pids = Vec::new();
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse::<i32>() else { continue };
        let line = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
        let line = String::from_utf8_lossy(&line).replace('\0', " ");
        if line.contains(" node run ") && line.contains(&wanted) {
            pids.push(pid);
        }
    }
    pids
}

#[test]
fn the_sample_counts_of_a_short_run_match() {
    let dir = tempfile::tempdir().unwrap();
    let domain = tidewire_bus::testing::free_domain();
    let out = dir.path().join("run");
    let output =
        up(&launch_file(dir.path(), domain), &out, &["--for", "3s"]).wait_with_output().unwrap();
    let summary = summary(&output);
    assert_eq!(
        output.status.code(),
        Some(0),
        "{summary}\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let topics = summary["topics"].as_array().unwrap();
    for name in ["vibration", "current", "temperature", "imu", "joint_states", "truth"] {
        let counts = topics
            .iter()
            .find(|b| b["topic"] == name)
            .unwrap_or_else(|| panic!("no {name} in {summary}"));
        let written = counts["written"].as_u64().unwrap();
        assert!(written > 0, "{counts}");
        for count in ["received", "recorded", "queried"] {
            assert_eq!(counts[count].as_u64(), Some(written), "{counts}");
        }
        assert_eq!(counts["site"], "plant");
    }
    assert!(summary["anomalies"]["injected"].as_u64().unwrap() >= 1);
    assert!(summary["bytes_per_sample"].as_f64().unwrap() > 0.0);
    assert!(pids_of(&out).is_empty(), "nodes outlive the launcher");
}

#[test]
fn a_killed_recorder_restarts_and_the_gap_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let domain = tidewire_bus::testing::free_domain();
    let out = dir.path().join("run");
    let child = up(&launch_file(dir.path(), domain), &out, &["--for", "6s"]);
    until("samples", || recorded(&out) > 0);
    let recorder = pids_of(&out)[0];
    Command::new("kill").args(["-9", &recorder.to_string()]).status().unwrap();
    let output = child.wait_with_output().unwrap();
    let printed = String::from_utf8_lossy(&output.stderr).into_owned();
    let summary = summary(&output);
    assert!(printed.contains("recorder was down for"), "{printed}");
    for counts in summary["topics"].as_array().unwrap() {
        assert_eq!(counts["recorded"], counts["queried"], "{counts}");
        assert!(counts["recorded"].as_u64() > Some(0), "{counts}");
    }
    let verify = command(&["verify", &out.join("plant").display().to_string()]).output().unwrap();
    assert_eq!(verify.status.code(), Some(0), "{}", String::from_utf8_lossy(&verify.stdout));
}

#[test]
fn an_anomaly_has_what_came_before_it_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let domain = tidewire_bus::testing::free_domain();
    let (file, out) = (dir.path().join("incidents.yaml"), dir.path().join("run"));
    let model = Path::new(env!("CARGO_MANIFEST_DIR")).join("models/vibration.twm");
    let text = format!(
        "sites: {{plant: {{domain: {domain}}}}}\n\
         nodes:\n  \
           recorder: {{kind: record, site: plant, params: {{snapshot_duration: 2s, snapshot_on: anomaly}}}}\n  \
           detector: {{kind: detect, site: plant, needs: recorder, params: {{models: '{}'}}}}\n  \
           pump1: {{kind: pump, site: plant, needs: detector, params: {{faults: {{kinds: [bearing], first_s: 3, every_s: 60, lasts_s: 50}}}}}}\n",
        model.display()
    );
    std::fs::write(&file, &text).unwrap();
    let child = up(&file.display().to_string(), &out, &["--for", "0"]);
    until("an anomaly", || recorded(&out) > 0);
    Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    let output = child.wait_with_output().unwrap();
    let summary = summary(&output);
    assert_eq!(output.status.code(), Some(0), "{summary}");
    let reader = tidewire_store::StoreReader::open(out.join("plant")).unwrap();
    let first = |name: &str| {
        let topic = reader.topics().into_iter().find(|topic| topic.meta.name == name);
        topic.and_then(|topic| topic.first).unwrap_or_else(|| panic!("no {name} in {summary}"))
    };
    assert!(first("anomaly") > first("vibration"));
    let counts = summary["topics"].as_array().unwrap().iter().find(|b| b["topic"] == "vibration");
    let counts = counts.unwrap();
    // The fault begins after 3 s: what was longer ago than 2 s is not there.
    assert!(counts["recorded"].as_u64() < counts["received"].as_u64(), "{counts}");

    // A parameter that is wrong is reported with its location.
    std::fs::write(&file, text.replace("2s", "soon")).unwrap();
    let check = command(&["check"]).arg(&file).output();
    let check = check.unwrap();
    let printed = [check.stdout, check.stderr].concat();
    let printed = String::from_utf8_lossy(&printed);
    assert!(
        !check.status.success() && printed.contains("`snapshot_duration` is a duration"),
        "{printed}"
    );
}

/// Sends SIGTERM to the recorder and the launcher, and `also_to_program`. Returns how often the program got it.
fn sigterms_of_a_program(also_to_program: bool, stop_timeout: &str) -> usize {
    let dir = tempfile::tempdir().unwrap();
    let at = |name: &str| dir.path().join(name);
    // A SIGTERM that arrives during the trap runs it again.
    let script =
        "trap 'echo >>signals; sleep 2; exit' TERM; echo $$ >pid; while sleep 0.1; do :; done";
    std::fs::write(at("driver.sh"), script).unwrap();
    let text = format!(
        "domain: {}\nnodes:\n  recorder: {{kind: record}}\n  \
           driver: {{run: [bash, driver.sh], cwd: {}, needs: recorder, stop_timeout: {stop_timeout}}}\n",
        tidewire_bus::testing::free_domain(),
        dir.path().display()
    );
    std::fs::write(at("plant.yaml"), text).unwrap();
    let launcher = up(at("plant.yaml").to_str().unwrap(), &at("run"), &["--for", "0"]);
    let read = |name: &str| std::fs::read_to_string(at(name)).unwrap_or_default();
    until("the program", || read("pid").ends_with('\n'));
    let mut pids: Vec<String> = pids_of(&at("run")).iter().map(i32::to_string).collect();
    assert_eq!(pids.len(), 1);
    pids.push(launcher.id().to_string());
    if also_to_program {
        // First, and handled: two signals that are pending together count as one.
        assert!(
            Command::new("kill").args(["-TERM", read("pid").trim()]).status().unwrap().success()
        );
        until("its trap", || !read("signals").is_empty());
    }
    assert!(Command::new("kill").arg("-TERM").args(pids).status().unwrap().success());
    let output = launcher.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
    read("signals").lines().count()
}

#[test]
fn a_program_gets_no_second_sigterm_when_systemd_signals_every_process() {
    assert_eq!(sigterms_of_a_program(true, "60s"), 1);
}

#[test]
fn a_program_gets_its_sigterm_after_pkill_tidewire() {
    assert_eq!(sigterms_of_a_program(false, "10s"), 1);
}

#[test]
fn a_node_that_cannot_start_is_reported_with_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("broken.yaml");
    std::fs::write(&file, "nodes:\n  bad: {run: [sh, -c, 'echo I give up; exit 3'], respawn: {policy: never}, ready: {log: never}}\n").unwrap();
    let out = dir.path().join("run");
    let output =
        up(&file.display().to_string(), &out, &["--for", "5s"]).wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let printed = String::from_utf8_lossy(&output.stderr);
    assert!(
        printed.contains("node `bad` failed to start") && printed.contains("I give up"),
        "{printed}"
    );
}

#[test]
fn a_program_of_the_users_gets_its_cpu_and_priority() {
    let dir = tempfile::tempdir().unwrap();
    let (file, printed) = (dir.path().join("own.yaml"), dir.path().join("told"));
    let script = format!(
        "(nice; grep Cpus_allowed_list /proc/self/status) > {}; exec sleep 60",
        printed.display()
    );
    let text = format!("nodes:\n  own: {{run: [sh, -c, '{script}'], cpu: 0, nice: 7}}\n");
    std::fs::write(&file, text).unwrap();
    let out = dir.path().join("run");
    let child = up(&file.display().to_string(), &out, &["--for", "0"]);
    let read = || std::fs::read_to_string(&printed).unwrap_or_default();
    until("the program speaks", || read().lines().count() == 2);
    Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap();
    child.wait_with_output().unwrap();
    assert_eq!(read(), "7\nCpus_allowed_list:\t0\n");
}

#[test]
fn a_node_that_keeps_failing_fails_the_run() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("logger.yaml");
    let text = "nodes:\n  \
                  logger: {run: [sh, -c, 'sleep 0.2; echo no log.py; exit 2'], respawn: {policy: always, backoff: 100ms}}\n  \
                  other: {run: [sleep, '60']}\n";
    std::fs::write(&file, text).unwrap();
    let out = dir.path().join("run");
    let output =
        up(&file.display().to_string(), &out, &["--for", "2s"]).wait_with_output().unwrap();
    let printed = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert_eq!(summary(&output)["ok"], false);
    assert!(printed.contains("logger failed: ") && printed.contains("no log.py"), "{printed}");
}

/// Runs a pump beside a program that fails on its first start, and ends the run from its second.
fn run_with_a_restart(options: &[&str]) -> Output {
    let dir = tempfile::tempdir().unwrap();
    let script =
        "[ -e failed ] || { touch failed; exit 3; }; sleep 0.5; touch back; exec sleep 600";
    let file = format!(
        "domain: {}\nnodes:\n  recorder: {{kind: record}}\n  pump: {{kind: pump, needs: recorder}}\n  \
           flaky: {{run: [sh, -c, '{script}'], needs: pump, respawn: {{backoff: 10ms}}}}\n",
        tidewire_bus::testing::free_domain()
    );
    std::fs::write(dir.path().join("a.yaml"), file).unwrap();
    let mut up = command(&["up", "a.yaml", "--for", "1h", "-o", "run"]);
    up.args(options).current_dir(&dir).env("COLUMNS", "80");
    let child = up.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    until("the restart", || dir.path().join("back").exists());
    crate::common::interrupt(child)
}

#[test]
fn the_last_line_and_the_json_name_a_node_that_was_restarted() {
    let failed = run_with_a_restart(&["--latency"]);
    let (stderr, stdout) = (exits_with(0, &failed), text(&failed.stdout));
    assert!(stderr.contains("stops after 1h or on Ctrl-C"), "{stderr}");
    assert!(stdout.ends_with("\nWarning: flaky failed and restarted.\n"), "{stdout}");
    assert!(stdout.contains("balanced") && stdout.contains("flaky failed 1 time"), "{stdout}");
    assert!(stdout.lines().all(|line| line.chars().count() <= 80), "{stdout}");

    let json = run_with_a_restart(&["--json"]);
    exits_with(0, &json);
    let failure = serde_json::json!(
        {"node": "flaky", "times": 1, "reason": "exit status: 3", "restarted": true, "forced": false}
    );
    let summary = summary(&json);
    assert_eq!((&summary["ok"], &summary["failures"][0]), (&true.into(), &failure));
}

#[test]
fn the_last_line_names_a_source_that_failed_before_it_wrote() {
    let dir = tempfile::tempdir().unwrap();
    let file = "nodes:\n  bad: {run: [sh, -c, 'sleep 1; exit 3'], respawn: never}\n";
    std::fs::write(dir.path().join("a.yaml"), file).unwrap();
    let output = command(&["up", "a.yaml", "--for", "0"]).current_dir(&dir).output().unwrap();
    let (stderr, stdout) = (exits_with(1, &output), text(&output.stdout));
    assert!(stderr.contains("stops when its sources end or on Ctrl-C"), "{stderr}");
    assert!(stdout.ends_with("\nThe run failed: bad failed.\n"), "{stdout}");
}

/// A program on `tidewire-bus` may have been built without Cyclone DDS.
#[test]
fn programs_keep_their_own_dds_unless_the_user_names_one() {
    let dir = tempfile::tempdir().unwrap();
    let (file, seen) = (dir.path().join("own.yaml"), dir.path().join("seen"));
    let script = format!("echo x$TIDEWIRE_DDS > {}; exec sleep 600", seen.display());
    let domain = tidewire_bus::testing::free_domain();
    let text = format!(
        "sites: {{plant: {{domain: {domain}}}}}\nnodes:\n  own: {{site: plant, run: [sh, -c, '{script}']}}\n"
    );
    std::fs::write(&file, text).unwrap();
    for (options, expected) in [(&[][..], "x\n"), (&["--dds", "cyclone"], "xcyclone\n")] {
        let mut command = command(&["up"]);
        command.arg(&file).arg("-o").arg(dir.path().join(expected.trim()));
        let mut run =
            command.args(["--for", "0"]).args(options).env_remove("TIDEWIRE_DDS").spawn().unwrap();
        let read = || std::fs::read_to_string(&seen).unwrap_or_default();
        until("the program runs", || read().ends_with('\n'));
        let pid = rustix::process::Pid::from_child(&run);
        rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
        run.wait().unwrap();
        assert_eq!(read(), expected);
        std::fs::remove_file(&seen).unwrap();
    }
}
