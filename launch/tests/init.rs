//! `tidewire init` writes launch files that pass `check` and run, and `check` also checks the
//! boards of a dashboard.
//!
//! Each test works in a temporary folder. Commands that Tidewire suggests run through `sh`, as if a
//! user had pasted them.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, Output, Stdio};

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_tests::mqtt::Plant;
use tidewire_tests::process::{
    command, exits_with, interrupt, json_of, query, text, until, write_file,
};

fn run(dir: &Path, args: &[&str]) -> Output {
    command(args).current_dir(dir).output().unwrap()
}

/// Writes and checks a launch file. Returns the `tidewire up` command that `init` suggests.
fn init_and_check(dir: &Path, args: &[&str]) -> String {
    let printed = json_of(&run(dir, &[&["init", "--json"], args].concat()));
    let file = printed["file"].as_str().unwrap();

    exits_with(0, &run(dir, &["check", "--", file]));
    let written = std::fs::read_to_string(dir.join(file)).unwrap();
    assert!(written.lines().count() < 50, "{written}");
    printed["next"].as_str().unwrap().to_owned()
}

/// Prepares a shell script in which `$0` is the binary.
fn shell(dir: &Path, script: &str) -> std::process::Command {
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", script, env!("CARGO_BIN_EXE_tidewire")]).current_dir(dir);
    shell
}

/// Starts a suggested command in a domain of its own. Returns it and its dashboard's address.
fn start_suggested(dir: &Path, suggested: &str, launch_args: &str) -> (Child, String) {
    let args = suggested.strip_prefix("tidewire").unwrap();
    let script = format!("exec \"$0\" {args} -o run domain:={} {launch_args}", free_domain());
    let mut up = shell(dir, &script).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();

    // A buffer of one byte leaves all later output in the pipe.
    let mut lines = BufReader::with_capacity(1, up.stdout.as_mut().unwrap()).lines();
    let Some(address) = lines.find_map(|line| dashboard_address(&line.unwrap())) else {
        panic!("{}", text(&up.wait_with_output().unwrap().stderr));
    };

    assert!(address.starts_with("127.0.0.1:"), "{address}");
    (up, address)
}

fn dashboard_address(line: &str) -> Option<String> {
    Some(line.strip_prefix("dashboard: http://")?.replace('/', ""))
}

fn serves_page(address: &str) -> bool {
    let get = || {
        let mut socket = std::net::TcpStream::connect(address)?;
        write!(socket, "GET / HTTP/1.0\r\nHost: {address}\r\n\r\n")?;
        let mut status = [0; "HTTP/1.0 200".len()];
        socket.read_exact(&mut status).map(|()| status.ends_with(b"200"))
    };
    get().unwrap_or(false)
}

/// Asserts that the template `name` serves a dashboard, and records `topic` into `recording`.
fn assert_template_runs(name: &str, recording: &str, topic: &str) {
    let dir = tempfile::tempdir().unwrap();
    let suggested = init_and_check(dir.path(), &[name]);

    let (up, address) = start_suggested(dir.path(), &suggested, "");
    assert!(serves_page(&address));

    let recording = dir.path().join(recording);
    until("samples", || {
        let Ok(reader) = tidewire_store::StoreReader::open(&recording) else { return false };
        reader.topics().iter().any(|stored| stored.meta.name == topic && stored.samples > 20)
    });

    exits_with(0, &interrupt(up));
}

#[test]
fn the_launch_file_of_a_robot_runs() {
    assert_template_runs("robot", "run/recorder", "joint_states");
}

#[test]
fn the_launch_file_of_a_plant_runs() {
    assert_template_runs("plant", "run/plant", "temperature");
}

#[test]
fn a_plant_records_what_its_broker_has() {
    let plant = Plant::started();
    let dir = plant.dir.path();
    plant.publish("plant/oven", &["-s", "-r"], br#"{"celsius": 181.5}"#);
    let suggested = init_and_check(dir, &["plant"]);

    let arguments = format!("sim:=false 'broker:={}'", plant.url("plant/#"));
    let (up, _) = start_suggested(dir, &suggested, &arguments);
    until("the message is recorded", || {
        let sql = "SELECT celsius FROM plant";
        text(&run(dir, &["query", "-d", "run/plant", sql]).stdout).contains("181.5")
    });
    exits_with(0, &interrupt(up));
}

#[test]
fn a_plant_has_alert_rules_and_keeps_those_of_its_user() {
    let dir = tempfile::tempdir().unwrap();
    let rules = dir.path().join("line1-alerts.yaml");
    let init = ["init", "plant", "-o", "line1.yaml", "--force"];

    exits_with(0, &run(dir.path(), &init));
    exits_with(0, &run(dir.path(), &["check", "line1.yaml", "broker:=mqtt://127.0.0.1/plant/#"]));

    std::fs::write(&rules, "alerts: {mine: {qurey: x}}").unwrap();
    exits_with(0, &run(dir.path(), &init));
    let stderr = exits_with(1, &run(dir.path(), &["check", "line1.yaml"]));
    assert!(stderr.contains("qurey"), "{stderr}");

    // A printed launch file needs no other file.
    let printed = run(dir.path(), &["init", "plant", "-o", "-"]);
    std::fs::write(dir.path().join("printed.yaml"), &printed.stdout).unwrap();
    exits_with(0, &run(dir.path(), &["check", "printed.yaml"]));
}

#[test]
fn the_two_launch_files_of_a_fleet_are_valid_and_written_together() {
    let dir = tempfile::tempdir().unwrap();
    let init = ["init", "fleet", "-o", "farm.yaml", "--json"];

    // If one of the two files exists, neither is written.
    std::fs::write(dir.path().join("farm-robot.yaml"), "mine").unwrap();
    assert!(exits_with(1, &run(dir.path(), &init)).contains("--force"));
    assert!(!dir.path().join("farm-office.yaml").exists());

    let output = run(dir.path(), &[&init[..], &["--force"]].concat());
    exits_with(0, &output);
    let office: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(office["file"], "farm-office.yaml");

    for printed in [&office, &office["robot"]] {
        let next = printed["next"].as_str().unwrap();
        let check = next.replace("tidewire up", "check").replace(" --for 0", "");
        exits_with(0, &run(dir.path(), &Vec::from_iter(check.split(' '))));
    }
}

#[test]
fn a_csv_file_of_any_name_is_played_and_its_dashboard_stays() {
    let dir = tempfile::tempdir().unwrap();
    // The names of the file and of its time column need quoting both in YAML and in a shell.
    let name = "-it's \"${x}\" #1: 水\\\n.csv";
    let time = "when: ${y} #";
    let rows = "1767258000;70\n1767258001;72\n";
    std::fs::write(dir.path().join(name), format!("{time};Heat\n{rows}")).unwrap();

    let suggested = init_and_check(dir.path(), &["--time", time, "--", name]);
    let (mut up, address) = start_suggested(dir.path(), &suggested, "rate:=inf");
    let mut lines = BufReader::with_capacity(1, up.stderr.as_mut().unwrap()).lines();
    let mut prints_later = |expected: &str| lines.any(|line| line.unwrap().contains(expected));
    assert!(prints_later("when its sources end"));
    assert!(prints_later("stays up until Ctrl-C"));
    assert!(serves_page(&address));

    exits_with(0, &interrupt(up));
    assert_eq!(query(&dir.path().join("run/data"), "SELECT max(heat) FROM it_s_x_1"), "72");
}

#[test]
fn no_file_is_replaced_unasked() {
    let dir = tempfile::tempdir().unwrap();
    let read = |name: &str| std::fs::read_to_string(dir.path().join(name)).unwrap();

    for name in ["plant.yaml", "a.csv"] {
        std::fs::write(dir.path().join(name), "mine").unwrap();
    }

    for (args, expected) in [
        (&["init", "plant"][..], "--force"),
        (&["init", "a.csv", "-o", "a.csv", "--force"], "the CSV file itself"),
        (&["init", "robto"], "tidewire init robot"),
        (&["init", "a.csv"], "a.csv"),
    ] {
        let stderr = exits_with(1, &run(dir.path(), args));
        assert!(stderr.contains(expected), "{stderr}");
    }

    assert_eq!([read("plant.yaml"), read("a.csv")], ["mine", "mine"]);
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 2);

    exits_with(0, &run(dir.path(), &["init", "plant", "--force"]));
    assert!(read("plant.yaml").contains("kind: record"));
}

#[test]
fn boards_are_checked_alone_and_with_their_launch_file() {
    let dir = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).unwrap();
    let check = |file: &str| run(dir.path(), &["check", file]);
    write("up.yaml", "nodes:\n  db: {kind: serve, params: {boards: boards}}\n");
    let stderr = exits_with(1, &check("up.yaml"));

    assert!(stderr.contains("up.yaml:2:") && stderr.contains("create that folder"), "{stderr}");

    std::fs::create_dir(dir.path().join("boards")).unwrap();
    write("boards/a.yaml", "charts:\n  - {table: current, fields: amperes}\n");
    assert_eq!(text(&check("boards/a.yaml").stdout), "boards/a.yaml: fine, a board of 1 chart\n");
    assert_eq!(text(&check("up.yaml").stdout), "up.yaml: fine, 1 node, 1 board\n");

    write("boards/b.yaml", "chrats:\n  - {table: current, fields: amperes}\n");
    for file in ["boards/b.yaml", "up.yaml"] {
        let stderr = exits_with(1, &check(file));
        assert!(stderr.contains("b.yaml:1:1") && stderr.contains("mean `charts`"), "{stderr}");
        let json: Value =
            serde_json::from_slice(&run(dir.path(), &["check", "--json", file]).stdout).unwrap();
        assert_eq!(json["ok"], false);
    }
}

#[test]
fn what_is_no_csv_file_is_told_apart() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("x.mcap"), b"\x89MCAP0\r\n\x01\0\0\0").unwrap();
    std::fs::write(dir.path().join("x.jsonl"), "{\"time\": 1, \"a\": 2}\n").unwrap();

    for (code, args, expected) in [
        (1, &["init", "x.mcap"][..], "tidewire replay -d x.mcap"),
        (1, &["init", "x.jsonl"], "tidewire import x.jsonl"),
        (1, &["init", "."], "is a folder"),
        (2, &["init", "plant", "--time-format", "ms"], "--time-format is for a CSV file"),
    ] {
        let stderr = exits_with(code, &run(dir.path(), args));
        assert!(stderr.contains(expected), "{stderr}");
    }

    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 2);
}

/// 2,000 seconds of a level below 13, which jumps by 900 for 40 seconds.
fn csv_with_an_anomaly() -> String {
    let mut csv = String::from("time,level\n");
    for second in 0..2000 {
        let noise = second * 7919 % 13;
        let jump = if (1500..1540).contains(&second) { 900 } else { 0 };
        csv += &format!("2020-02-01 00:{:02}:{:02},{}\n", second / 60, second % 60, noise + jump);
    }
    csv
}

/// Runs a line in a shell, asserts that all it prints fits 80 columns, and returns that.
fn run_within_80_columns(dir: &Path, line: &str) -> String {
    let script = format!("tidewire() {{ \"$0\" \"$@\"; }}; {line}");
    let output = shell(dir, &script).env_remove("COLUMNS").output().unwrap();
    let printed = exits_with(0, &output) + &text(&output.stdout);
    assert!(printed.lines().all(|line| line.chars().count() <= 80), "{printed}");
    printed
}

#[test]
fn a_played_file_fits_80_columns_and_its_query_shows_when_an_anomaly_began() {
    let dir = tempfile::tempdir().unwrap();
    write_file(&dir, "tank.csv", &csv_with_an_anomaly());
    let domain = free_domain();

    let play = format!("tidewire sim csv tank.csv --rate inf --domain {domain}");
    let played = run_within_80_columns(dir.path(), &play);
    assert!(played.contains("warning: tank.csv: ") && !played.contains("WARN"), "{played}");

    run_within_80_columns(dir.path(), "tidewire init tank.csv");
    let up =
        format!("tidewire up tank.yaml rate:=inf domain:={domain} -o recordings/tank-of-a-day");
    let summary = run_within_80_columns(dir.path(), &up);

    // The query that the summary suggests shows the file's own time, not the time of the run.
    let query_start = summary.find("  tidewire query").unwrap();
    let query_end = summary.find("  tidewire replay").unwrap();
    let table = run_within_80_columns(dir.path(), &summary[query_start..query_end]);
    assert!(table.contains("2020-"), "{summary}{table}");
}
