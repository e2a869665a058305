//! What `tidewire init` writes passes `check` and runs. `check` knows boards.

use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, Output, Stdio};

use serde_json::Value;
use tidewire_bus::testing::free_domain;

use crate::common::{command, exits_with, interrupt, query, text, until};

fn run(dir: &Path, args: &[&str]) -> Output {
    command(args).current_dir(dir).output().unwrap()
}

/// Writes and checks a launch file, and runs the command that `init` prints, in a domain of its own. Returns the dashboard's address too.
fn init_and_start(dir: &Path, args: &[&str], more: &str) -> (Child, String) {
    let output = run(dir, &[&["init", "--json"], args].concat());
    exits_with(0, &output);
    let printed: Value = serde_json::from_slice(&output.stdout).unwrap();
    let file = printed["file"].as_str().unwrap();
    exits_with(0, &run(dir, &["check", "--", file]));
    let written = std::fs::read_to_string(dir.join(file)).unwrap();
    assert!(written.lines().count() < 50, "{written}");
    let next = printed["next"].as_str().unwrap().strip_prefix("tidewire").unwrap();
    let line = format!("exec \"$0\" {next} -o run domain:={} {more}", free_domain());
    let mut shell = std::process::Command::new("sh");
    shell.args(["-c", &line, env!("CARGO_BIN_EXE_tidewire")]).current_dir(dir);
    let mut up = shell.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::with_capacity(1, up.stdout.as_mut().unwrap()).lines();
    let link = |line: String| Some(line.strip_prefix("dashboard: http://")?.replace('/', ""));
    let Some(address) = lines.find_map(|line| link(line.unwrap())) else {
        panic!("{}", text(&up.wait_with_output().unwrap().stderr));
    };
    assert!(address.starts_with("127.0.0.1:"), "{address}");
    (up, address)
}

fn has_page(address: &str) -> bool {
    let get = || {
        let mut socket = std::net::TcpStream::connect(address)?;
        write!(socket, "GET / HTTP/1.0\r\nHost: {address}\r\n\r\n")?;
        let mut status = [0; 12];
        socket.read_exact(&mut status).map(|()| status.ends_with(b"200"))
    };
    get().unwrap_or(false)
}

fn template_runs(name: &str, recording: &str, topic: &str) {
    let dir = tempfile::tempdir().unwrap();
    let (up, address) = init_and_start(dir.path(), &[name], "");
    assert!(has_page(&address));
    let recording = dir.path().join(recording);
    until("samples", || {
        let topics = tidewire_store::StoreReader::open(&recording).map(|it| it.topics());
        topics.is_ok_and(|all| all.iter().any(|it| it.meta.name == topic && it.samples > 20))
    });
    exits_with(0, &interrupt(up));
}

#[test]
fn the_launch_file_of_a_robot_runs() {
    template_runs("robot", "run/recorder", "joint_states");
}

#[test]
fn the_launch_file_of_a_plant_runs() {
    template_runs("plant", "run/plant", "temperature");
}

#[test]
fn the_two_launch_files_of_a_fleet_are_valid_and_written_together() {
    let dir = tempfile::tempdir().unwrap();
    let init = ["init", "fleet", "-o", "farm.yaml", "--json"];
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
    let (name, time) = ("-it's \"${x}\" #1: 水\\\n.csv", "when: ${y} #");
    let rows = "1767258000;70\n1767258001;72\n";
    std::fs::write(dir.path().join(name), format!("{time};Heat\n{rows}")).unwrap();
    let (mut up, address) = init_and_start(dir.path(), &["--time", time, "--", name], "rate:=inf");
    let mut lines = BufReader::with_capacity(1, up.stderr.as_mut().unwrap()).lines();
    let mut prints = |words: &str| lines.any(|line| line.unwrap().contains(words));
    assert!(prints("when its sources end") && prints("stays up until Ctrl-C"));
    assert!(has_page(&address));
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
    for (args, words) in [
        (&["init", "plant"][..], "--force"),
        (&["init", "a.csv", "-o", "a.csv", "--force"], "the CSV file itself"),
        (&["init", "robto"], "tidewire init robot"),
        (&["init", "a.csv"], "a.csv"),
    ] {
        let stderr = exits_with(1, &run(dir.path(), args));
        assert!(stderr.contains(words), "{stderr}");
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
    for (code, args, words) in [
        (1, &["init", "x.mcap"][..], "tidewire replay -d x.mcap"),
        (1, &["init", "x.jsonl"], "tidewire import x.jsonl"),
        (1, &["init", "."], "is a folder"),
        (2, &["init", "plant", "--time-format", "ms"], "--time-format is for a CSV file"),
    ] {
        let stderr = exits_with(code, &run(dir.path(), args));
        assert!(stderr.contains(words), "{stderr}");
    }
    assert_eq!(std::fs::read_dir(&dir).unwrap().count(), 2);
}

#[test]
fn a_played_file_fits_80_columns_and_its_query_shows_when_an_anomaly_began() {
    let dir = tempfile::tempdir().unwrap();
    let level = |row: u32| row * 7919 % 13 + if (1500..1540).contains(&row) { 900 } else { 0 };
    let row = |row| format!("2020-02-01 00:{:02}:{:02},{}\n", row / 60, row % 60, level(row));
    let rows: String = (0..2000).map(row).collect();
    std::fs::write(dir.path().join("tank.csv"), format!("time,level\n{rows}")).unwrap();
    let shell = |line: &str| {
        let mut shell = std::process::Command::new("sh");
        let line = format!("tidewire() {{ \"$0\" \"$@\"; }}; {line}");
        shell.args(["-c", &line, env!("CARGO_BIN_EXE_tidewire")]).env_remove("COLUMNS");
        let output = shell.current_dir(&dir).output().unwrap();
        let all = exits_with(0, &output) + &text(&output.stdout);
        assert!(all.lines().all(|line| line.chars().count() <= 80), "{all}");
        all
    };
    let domain = free_domain();
    let played = shell(&format!("tidewire sim csv tank.csv --rate inf --domain {domain}"));
    assert!(played.contains("warning: tank.csv: ") && !played.contains("WARN"), "{played}");
    shell("tidewire init tank.csv");
    let up =
        format!("tidewire up tank.yaml rate:=inf domain:={domain} -o recordings/tank-of-a-day");
    let shown = shell(&up);
    let query =
        &shown[shown.find("  tidewire query").unwrap()..shown.find("  tidewire replay").unwrap()];
    let table = shell(query);
    assert!(table.contains("2020-"), "{shown}{table}");
}
