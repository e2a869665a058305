//! `tidewire up` with real processes: recordings, sample counts, signals, and nodes that fail.
//!
//! Each test writes a launch file into a temporary folder. The run puts its logs and one recording
//! per site into `run_dir`. `--for 0` runs until the sources end or a signal arrives.

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_tests::process::{command, exits_with, interrupt, recorded_samples, text, until};

/// Writes a launch file with a recorder that respawns, a pump with bearing faults, and an arm.
fn write_plant_file(dir: &Path, domain: u16) -> PathBuf {
    let file = dir.join("small.yaml");
    let yaml = format!(
        "\
sites: {{plant: {{domain: {domain}}}}}
nodes:
  recorder: {{kind: record, site: plant, respawn: {{policy: always, backoff: 100ms}}}}
  pump1: {{kind: pump, site: plant, needs: recorder, params: {{faults: {{kinds: [bearing], first_s: 0.2, every_s: 3, lasts_s: 1}}}}}}
  arm1: {{kind: arm, site: plant, needs: recorder}}
"
    );
    std::fs::write(&file, yaml).unwrap();
    file
}

fn start_up(file: &Path, run_dir: &Path, options: &[&str]) -> Child {
    command(&["up", file.to_str().unwrap(), "--json", "-o", &run_dir.display().to_string()])
        .args(options)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

/// The JSON summary that a run prints at its end, also if it has failed.
fn summary_of(output: &Output) -> Value {
    let stdout = text(&output.stdout);
    serde_json::from_str(stdout.trim())
        .unwrap_or_else(|error| panic!("{error}: {stdout}\n{}", text(&output.stderr)))
}

/// The sample counts of one topic in a summary.
fn topic_counts<'a>(summary: &'a Value, name: &str) -> &'a Value {
    let topics = summary["topics"].as_array().unwrap();
    let counts = topics.iter().find(|counts| counts["topic"] == name);
    counts.unwrap_or_else(|| panic!("no {name} in {summary}"))
}

fn has_recorded(run_dir: &Path) -> bool {
    recorded_samples(&run_dir.join("plant")) > 0
}

/// The processes of a run's built-in nodes, in the order of their ids.
fn node_pids(run_dir: &Path) -> Vec<i32> {
    // A node's command line holds its specification, which names the folder of the run.
    let wanted = run_dir.display().to_string();
    let mut pids = Vec::new();
    for entry in std::fs::read_dir("/proc").unwrap().flatten() {
        let Ok(pid) = entry.file_name().to_string_lossy().parse::<i32>() else { continue };
        let line = std::fs::read(entry.path().join("cmdline")).unwrap_or_default();
        let line = text(&line).replace('\0', " ");
        if line.contains(" node run ") && line.contains(&wanted) {
            pids.push(pid);
        }
    }
    pids
}

#[test]
fn the_sample_counts_of_a_short_run_match() {
    let dir = tempfile::tempdir().unwrap();
    let domain = free_domain();
    let run_dir = dir.path().join("run");

    let output = start_up(&write_plant_file(dir.path(), domain), &run_dir, &["--for", "3s"])
        .wait_with_output()
        .unwrap();
    let summary = summary_of(&output);
    assert_eq!(output.status.code(), Some(0), "{summary}\n{}", text(&output.stderr));

    for name in ["vibration", "current", "temperature", "imu", "joint_states", "truth"] {
        let counts = topic_counts(&summary, name);
        let written = counts["written"].as_u64().unwrap();
        assert!(written > 0, "{counts}");
        for count in ["received", "recorded", "queried"] {
            assert_eq!(counts[count].as_u64(), Some(written), "{counts}");
        }
        assert_eq!(counts["site"], "plant");
    }

    assert!(summary["anomalies"]["injected"].as_u64().unwrap() >= 1);
    assert!(summary["bytes_per_sample"].as_f64().unwrap() > 0.0);
    assert!(node_pids(&run_dir).is_empty(), "nodes outlive the launcher");
}

#[test]
fn a_killed_recorder_restarts_and_the_gap_is_reported() {
    let dir = tempfile::tempdir().unwrap();
    let domain = free_domain();
    let run_dir = dir.path().join("run");

    let launcher = start_up(&write_plant_file(dir.path(), domain), &run_dir, &["--for", "6s"]);
    until("samples", || has_recorded(&run_dir));

    // The recorder started first, since the other nodes need it.
    let recorder = node_pids(&run_dir)[0];
    Command::new("kill").args(["-9", &recorder.to_string()]).status().unwrap();
    let output = launcher.wait_with_output().unwrap();
    let printed = text(&output.stderr);
    let summary = summary_of(&output);

    assert!(printed.contains("recorder was down for"), "{printed}");

    for counts in summary["topics"].as_array().unwrap() {
        assert_eq!(counts["recorded"], counts["queried"], "{counts}");
        assert!(counts["recorded"].as_u64() > Some(0), "{counts}");
    }

    let verify =
        command(&["verify", &run_dir.join("plant").display().to_string()]).output().unwrap();
    assert_eq!(verify.status.code(), Some(0), "{}", text(&verify.stdout));
}

#[test]
fn an_anomaly_has_what_came_before_it_recorded() {
    let dir = tempfile::tempdir().unwrap();
    let domain = free_domain();
    let file = dir.path().join("incidents.yaml");
    let run_dir = dir.path().join("run");
    let model = Path::new(env!("CARGO_MANIFEST_DIR")).join("models/vibration.twm");
    let yaml = format!(
        "\
sites: {{plant: {{domain: {domain}}}}}
nodes:
  recorder: {{kind: record, site: plant, params: {{snapshot_duration: 2s, snapshot_on: anomaly}}}}
  detector: {{kind: detect, site: plant, needs: recorder, params: {{models: '{}'}}}}
  pump1: {{kind: pump, site: plant, needs: detector, params: {{faults: {{kinds: [bearing], first_s: 3, every_s: 60, lasts_s: 50}}}}}}
",
        model.display()
    );
    std::fs::write(&file, &yaml).unwrap();

    let launcher = start_up(&file, &run_dir, &["--for", "0"]);
    until("an anomaly", || has_recorded(&run_dir));
    Command::new("kill").args(["-INT", &launcher.id().to_string()]).status().unwrap();
    let output = launcher.wait_with_output().unwrap();
    let summary = summary_of(&output);
    assert_eq!(output.status.code(), Some(0), "{summary}");
    let reader = tidewire_store::StoreReader::open(run_dir.join("plant")).unwrap();
    let first_time = |name: &str| {
        let topic = reader.topics().into_iter().find(|topic| topic.meta.name == name);
        topic.and_then(|topic| topic.first).unwrap_or_else(|| panic!("no {name} in {summary}"))
    };
    assert!(first_time("anomaly") > first_time("vibration"));
    let counts = topic_counts(&summary, "vibration");
    // The fault begins after 3 s: what was longer ago than 2 s is not there.
    assert!(counts["recorded"].as_u64() < counts["received"].as_u64(), "{counts}");

    // A parameter that is wrong is reported with its location.
    std::fs::write(&file, yaml.replace("2s", "soon")).unwrap();
    let check = command(&["check"]).arg(&file).output().unwrap();
    let printed = [check.stdout, check.stderr].concat();
    let printed = text(&printed);
    assert!(
        !check.status.success() && printed.contains("`snapshot_duration` is a duration"),
        "{printed}"
    );
}

/// The processes to which a test sends SIGTERM.
#[derive(PartialEq)]
enum Signalled {
    /// The launcher and the recorder.
    TidewireOnly,
    /// Those two and the user's program.
    EveryProcess,
}

/// Ends a run of a recorder and a shell script. Returns how often the script got SIGTERM.
fn sigterms_of_a_program(signalled: Signalled, stop_timeout: &str) -> usize {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    // A SIGTERM that arrives during the trap runs it again.
    let script =
        "trap 'echo >>signals; sleep 2; exit' TERM; echo $$ >pid; while sleep 0.1; do :; done";
    std::fs::write(path("driver.sh"), script).unwrap();
    let yaml = format!(
        "\
domain: {}
nodes:
  recorder: {{kind: record}}
  driver: {{run: [bash, driver.sh], cwd: {}, needs: recorder, stop_timeout: {stop_timeout}}}
",
        free_domain(),
        dir.path().display()
    );
    std::fs::write(path("plant.yaml"), yaml).unwrap();

    let launcher = start_up(&path("plant.yaml"), &path("run"), &["--for", "0"]);
    let read = |name: &str| std::fs::read_to_string(path(name)).unwrap_or_default();
    until("the program", || read("pid").ends_with('\n'));
    let mut pids: Vec<String> = node_pids(&path("run")).iter().map(i32::to_string).collect();
    assert_eq!(pids.len(), 1);
    pids.push(launcher.id().to_string());

    if signalled == Signalled::EveryProcess {
        // The script must handle this signal before the launcher can send one: two signals that are
        // pending together count as one.
        assert!(
            Command::new("kill").args(["-TERM", read("pid").trim()]).status().unwrap().success()
        );
        until("its trap", || !read("signals").is_empty());
    }
    assert!(Command::new("kill").arg("-TERM").args(pids).status().unwrap().success());
    let output = launcher.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    read("signals").lines().count()
}

#[test]
fn a_program_gets_no_second_sigterm_when_systemd_signals_every_process() {
    assert_eq!(sigterms_of_a_program(Signalled::EveryProcess, "60s"), 1);
}

#[test]
fn a_program_gets_its_sigterm_after_pkill_tidewire() {
    assert_eq!(sigterms_of_a_program(Signalled::TidewireOnly, "10s"), 1);
}

#[test]
fn a_node_that_cannot_start_is_reported_with_its_log() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("broken.yaml");
    std::fs::write(
        &file,
        "\
nodes:
  bad: {run: [sh, -c, 'echo I give up; exit 3'], respawn: {policy: never}, ready: {log: never}}
",
    )
    .unwrap();
    let run_dir = dir.path().join("run");

    let output = start_up(&file, &run_dir, &["--for", "5s"]).wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));

    let printed = text(&output.stderr);
    assert!(
        printed.contains("node `bad` failed to start") && printed.contains("I give up"),
        "{printed}"
    );
}

#[test]
fn a_program_of_the_users_gets_its_cpu_and_priority() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("own.yaml");
    let printed = dir.path().join("told");
    let script = format!(
        "(nice; grep Cpus_allowed_list /proc/self/status) > {}; exec sleep 60",
        printed.display()
    );
    let yaml = format!("nodes:\n  own: {{run: [sh, -c, '{script}'], cpu: 0, nice: 7}}\n");
    std::fs::write(&file, yaml).unwrap();
    let run_dir = dir.path().join("run");

    let launcher = start_up(&file, &run_dir, &["--for", "0"]);
    let read = || std::fs::read_to_string(&printed).unwrap_or_default();
    until("the program speaks", || read().lines().count() == 2);
    Command::new("kill").args(["-INT", &launcher.id().to_string()]).status().unwrap();
    launcher.wait_with_output().unwrap();

    assert_eq!(read(), "7\nCpus_allowed_list:\t0\n");
}

#[test]
fn a_node_that_keeps_failing_fails_the_run() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("logger.yaml");
    let yaml = "\
nodes:
  logger: {run: [sh, -c, 'sleep 0.2; echo no log.py; exit 2'], respawn: {policy: always, backoff: 100ms}}
  other: {run: [sleep, '60']}
";
    std::fs::write(&file, yaml).unwrap();
    let run_dir = dir.path().join("run");

    let output = start_up(&file, &run_dir, &["--for", "2s"]).wait_with_output().unwrap();
    let printed = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert_eq!(summary_of(&output)["ok"], false);
    assert!(printed.contains("logger failed: ") && printed.contains("no log.py"), "{printed}");
}

/// Runs a pump beside a program that fails on its first start, and ends the run from its second.
fn run_with_a_restart(options: &[&str]) -> Output {
    let dir = tempfile::tempdir().unwrap();
    let script =
        "[ -e failed ] || { touch failed; exit 3; }; sleep 0.5; touch back; exec sleep 600";
    let file = format!(
        "\
domain: {}
nodes:
  recorder: {{kind: record}}
  pump: {{kind: pump, needs: recorder}}
  flaky: {{run: [sh, -c, '{script}'], needs: pump, respawn: {{backoff: 10ms}}}}
",
        free_domain()
    );
    std::fs::write(dir.path().join("a.yaml"), file).unwrap();
    let mut up = command(&["up", "a.yaml", "--for", "1h", "-o", "run"]);
    up.args(options).current_dir(&dir).env("COLUMNS", "80");
    let launcher = up.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    until("the restart", || dir.path().join("back").exists());
    interrupt(launcher)
}

#[test]
fn the_last_line_and_the_json_name_a_node_that_was_restarted() {
    let plain = run_with_a_restart(&["--latency"]);
    let stderr = exits_with(0, &plain);
    let stdout = text(&plain.stdout);
    assert!(stderr.contains("stops after 1h or on Ctrl-C"), "{stderr}");
    assert!(stdout.ends_with("\nWarning: flaky failed and restarted.\n"), "{stdout}");
    assert!(stdout.contains("balanced") && stdout.contains("flaky failed 1 time"), "{stdout}");
    assert!(stdout.lines().all(|line| line.chars().count() <= 80), "{stdout}");

    let json = run_with_a_restart(&["--json"]);
    exits_with(0, &json);
    let failure = serde_json::json!(
        {"node": "flaky", "times": 1, "reason": "exit status: 3", "restarted": true, "forced": false}
    );
    let summary = summary_of(&json);

    assert_eq!(summary["ok"], true);
    assert_eq!(summary["failures"][0], failure);
}

#[test]
fn the_last_line_names_a_source_that_failed_before_it_wrote() {
    let dir = tempfile::tempdir().unwrap();
    let file = "nodes:\n  bad: {run: [sh, -c, 'sleep 1; exit 3'], respawn: never}\n";
    std::fs::write(dir.path().join("a.yaml"), file).unwrap();
    let output = command(&["up", "a.yaml", "--for", "0"]).current_dir(&dir).output().unwrap();

    let stderr = exits_with(1, &output);
    let stdout = text(&output.stdout);
    assert!(stderr.contains("stops when its sources end or on Ctrl-C"), "{stderr}");
    assert!(stdout.ends_with("\nThe run failed: bad failed.\n"), "{stdout}");
}

/// A program on `tidewire-bus` may have been built without Cyclone DDS.
#[test]
fn programs_keep_their_own_dds_unless_the_user_names_one() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("own.yaml");
    let seen = dir.path().join("seen");
    let script = format!("echo x$TIDEWIRE_DDS > {}; exec sleep 600", seen.display());
    let domain = free_domain();
    let yaml = format!(
        "\
sites: {{plant: {{domain: {domain}}}}}
nodes:
  own: {{site: plant, run: [sh, -c, '{script}']}}
"
    );
    std::fs::write(&file, yaml).unwrap();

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
