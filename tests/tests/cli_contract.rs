//! What scripts rely on: options, JSON, exit codes, and that what is printed works as printed.
//!
//! Tests of files use the small recording of [`make_recording`]. Tests of the bus each have a DDS
//! domain of their own.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Change, InstanceState, Participant, RawTopic, Reader, Sample};
use tidewire_idl::TypeSupport;
use tidewire_qos::{Durability, Qos};
use tidewire_store::StoreReader;
use tidewire_tests::{
    Child, CommandOutput, EPOCH, HelpPage, Recording, TIMEOUT, binary, cli, participant, scratch,
    text, tidewire, until,
};
use tidewire_types::event::{Health, Log};
use tidewire_types::sensor::{Temperature, Vibration};

/// Half a second of two topics: 100 vibrations, one each 5 ms, and 10 temperatures, each 50 ms.
fn make_recording(dir: &TempDir) -> PathBuf {
    let path = dir.path().join("recording");
    let store = Recording::open(&path);
    Recording::append(&store, "vibration", 100, 5_000_000, |i| Vibration {
        point: "plant/pump1".into(),
        x: i as f32,
        y: 0.5,
        z: -1.0,
    });
    Recording::append(&store, "plant/temperature", 10, 50_000_000, |i| Temperature {
        point: if i % 2 == 0 { "plant/a, \"b\"" } else { "plant/pump1" }.into(),
        celsius: 20.0 + i as f64,
    });
    store.close().unwrap();
    path
}

// --- options -----------------------------------------------------------------------------------

/// Commands that must take `--domain`.
const BUS_COMMANDS: &[&str] = &[
    "topic list",
    "topic info",
    "topic echo",
    "topic hz",
    "topic bw",
    "topic delay",
    "topic pub",
    "record",
    "replay",
    "detect",
    "view",
    "bridge",
    "ingress",
    "sim pump",
    "sim arm",
    "sim gateway",
    "sim csv",
];

#[test]
fn every_bus_facing_command_takes_the_same_options_and_every_command_json() {
    let pages = HelpPage::all();
    let working_pages: Vec<_> = pages.iter().filter(|page| page.does_work()).collect();
    let bus_commands: BTreeSet<String> = working_pages
        .iter()
        .filter(|page| page.takes("--domain"))
        .map(|page| page.command())
        .collect();

    for command in BUS_COMMANDS {
        assert!(
            bus_commands.contains(&format!("tidewire {command}")),
            "{command} is on no bus: {bus_commands:?}"
        );
    }

    for page in &working_pages {
        assert!(page.takes("--json"), "{} takes no --json", page.command());
        assert!(page.takes("--help"), "{}", page.command());
        if bus_commands.contains(&page.command()) {
            for option in ["--domain", "--types", "--qos", "--interface", "--name"] {
                assert!(page.takes(option), "{} takes no {option}", page.command());
            }
        }
    }

    // These options of single commands must stay, too.
    for (command, options) in [
        ("record", &["--for", "--dir", "-d", "--http", "--keep", "--max-size", "--min-free"][..]),
        ("serve", &["--for", "-d", "--http", "--keep", "--max-size", "--min-free"]),
        ("query", &["-d", "--format"]),
        ("up", &["--for"]),
        (
            "replay",
            &["--rate", "--loop", "--start-offset", "--topics", "--regex", "--exclude", "--remap"],
        ),
    ] {
        let page = working_pages.iter().find(|page| page.path == [command]).unwrap();
        for option in options {
            assert!(page.takes(option), "{command} takes no {option}");
        }
    }
}

#[test]
fn options_work_before_and_after_the_command() {
    assert!(cli(&["--json", "qos", "list"]).succeeds().json().is_array());
    assert!(cli(&["qos", "list", "--json"]).succeeds().json().is_array());
    cli(&["--version"]).succeeds();
    cli(&[]).fails(2);
}

// --- JSON --------------------------------------------------------------------------------------

#[test]
fn listings_of_files_are_json_on_request() {
    let dir = scratch();
    let recording = make_recording(&dir);

    let info = cli(&["info", text(&recording), "--json"]).succeeds().json();
    let vibration =
        info["topics"].as_array().unwrap().iter().find(|topic| topic["topic"] == "vibration");
    let vibration = vibration.unwrap();
    assert_eq!(vibration["samples"], 100);
    assert_eq!(vibration["first"], EPOCH);
    assert_eq!(vibration["last"], EPOCH + 99 * 5_000_000);
    assert_eq!(vibration["points"], json!(["plant/pump1"]));
    assert_eq!(vibration["type"], "tidewire::sensor::Vibration");

    let verify = cli(&["verify", text(&recording), "--json"]).succeeds().json();
    assert_eq!(verify["ok"], true);
    assert_eq!(verify["samples"], 110);
    assert_eq!(verify["rows"], 0);
    assert_eq!(verify["problems"], json!([]));

    let profiles = cli(&["qos", "list", "--json"]).succeeds().json();
    assert!(profiles.as_array().is_some_and(|names| names.iter().all(Value::is_string)));

    let names = cli(&["idl", "print", "--json"]).succeeds().json();
    assert!(names.as_array().unwrap().contains(&json!("tidewire::sensor::Vibration")), "{names}");
    let ty = cli(&["idl", "print", "tidewire::sensor::Vibration", "--json"]).succeeds().json();
    assert_eq!(ty["name"], "tidewire::sensor::Vibration");
    let check = cli(&["idl", "check", "idl/types", "--json"]).succeeds().json();
    assert_eq!(check[0]["ok"], true);

    let same = cli(&["qos", "check", "Event", "Event", "--json"]).succeeds().json();
    assert_eq!(same, json!({"match": true, "mismatches": []}));
    let launch_check = cli(&["check", "launch/demo.yaml", "--json"]).succeeds().json();
    assert_eq!(launch_check["ok"], true);
    assert_eq!(launch_check["problems"], json!([]));
}

#[test]
fn doctor_reports_a_verdict_and_a_remedy_for_each_check() {
    let output = cli(&["doctor", "--json"]);
    let checks = output.json();
    let checks = checks.as_array().unwrap();

    let names: Vec<_> = checks.iter().filter_map(|check| check["name"].as_str()).collect();
    for name in ["multicast", "socket buffers", "shared memory", "durability", "disk", "viewer"] {
        assert!(names.contains(&name), "{name} is not checked: {names:?}");
    }

    for check in checks {
        let verdict = check["verdict"].as_str().unwrap();
        assert!(["ok", "warn", "fail"].contains(&verdict), "{check}");
        assert_eq!(check["remedy"].is_null(), verdict == "ok", "{check}");
    }

    let failed = checks.iter().any(|check| check["verdict"] == "fail");
    assert_eq!(output.code, Some(i32::from(failed)), "{output}");

    let text = cli(&["doctor"]);
    assert!(names.iter().all(|name| text.out.contains(name)), "{text}");

    let nowhere = cli(&["doctor", "--dir", "/no/such/folder", "--json"]).fails(1).json();
    let disk = nowhere.as_array().unwrap().iter().find(|check| check["name"] == "disk").unwrap();
    assert_eq!(disk["verdict"], "fail");
}

#[test]
fn a_bench_prints_one_json_line_per_metric() {
    let dir = scratch();
    let args = ["bench", "store", "--json", "--samples", "2000", "--dir", text(dir.path())];
    let output = cli(&args).succeeds();

    assert!(output.out.lines().count() >= 2, "{output}");
    for metric in output.json_lines() {
        let keys: Vec<_> = metric.as_object().unwrap().keys().map(String::as_str).collect();
        let known = ["name", "unit", "ours", "peer", "theirs", "ratio", "ratio_range"];
        assert_eq!(keys, known, "{metric}");
        let number = |value: &Value| value.as_f64().unwrap();
        assert!(number(&metric["ours"]) > 0.0 && number(&metric["theirs"]) > 0.0, "{metric}");
        let range = metric["ratio_range"].as_array().unwrap();
        let [low, ratio, high] = [&range[0], &metric["ratio"], &range[1]].map(number);
        assert!(0.0 < low && low <= ratio && ratio <= high, "{metric}");
    }
}

// --- launch files ------------------------------------------------------------------------------

#[test]
fn graph_prints_a_launch_file_as_mermaid_dot_and_json() {
    let mermaid = cli(&["graph", "launch/demo.yaml"]).succeeds().out;
    assert!(mermaid.trim_start().starts_with("flowchart"), "{mermaid}");
    let dot = cli(&["graph", "launch/demo.yaml", "--format", "dot"]).succeeds().out;
    assert!(dot.starts_with("digraph") && dot.trim_end().ends_with('}'), "{dot}");

    for node in ["pump1", "pump2", "pump3", "arm1", "gateway", "plant-recorder", "exchange-bridge"]
    {
        assert!(mermaid.contains(node) && dot.contains(node), "{node} is not drawn");
    }
    for (open, close) in [('{', '}'), ('[', ']')] {
        assert_eq!(dot.matches(open).count(), dot.matches(close).count(), "{dot}");
    }

    // An argument changes the picture.
    assert!(mermaid.contains("viewer"));
    let without_viewer = cli(&["graph", "launch/demo.yaml", "view:=false"]).succeeds().out;
    assert!(!without_viewer.contains("viewer"), "{without_viewer}");

    let graph = cli(&["graph", "launch/demo.yaml", "--json"]).succeeds().json();
    assert_eq!(graph["nodes"].as_array().map(Vec::len), Some(12), "{graph}");
    cli(&["graph", "launch/demo.yaml", "--format", "png"]).fails_with(2, &["mermaid", "dot"]);
}

#[test]
fn the_commands_to_try_next_work_as_printed() {
    let dir = scratch();
    let domain = free_domain();
    let file = dir.path().join("short.yaml");
    let yaml = format!(
        "domain: {domain}\n\
         nodes:\n  \
           recorder: {{kind: record}}\n  \
           pump: {{kind: pump, needs: recorder, params: {{faults: {{kinds: []}}}}}}\n"
    );
    std::fs::write(&file, yaml).unwrap();
    // A directory name with a space.
    let out = dir.path().join("my recordings");

    let output = cli(&["up", text(&file), "--for", "2s", "-o", text(&out)]).succeeds();
    assert!(output.out.contains("sample counts match"), "{output}");

    // The run ends by suggesting three commands, some of which continue over several lines.
    let next = output.out.split("Try next:\n").nth(1).unwrap_or_else(|| panic!("{output}"));
    let next = next.replace("\\\n    ", "");
    let commands: Vec<&str> =
        next.lines().map(str::trim).filter(|line| line.starts_with("tidewire ")).collect();
    assert_eq!(commands.len(), 3, "{output}");
    let verbs: Vec<_> = commands.iter().filter_map(|line| line.split(' ').nth(1)).collect();
    assert_eq!(verbs, ["query", "replay", "view"]);
    assert!(commands[1].contains(&format!("--domain {domain}")), "{output}");

    let table = CommandOutput::of(&mut shell_command(commands[0])).succeeds();
    assert!(table.out.contains("  pump  "), "{table}");
    CommandOutput::of(&mut shell_command(commands[1])).succeeds();
    check_viewer_plays_to_the_end(commands[2], &dir);
}

fn check_viewer_plays_to_the_end(command_line: &str, dir: &TempDir) {
    // A viewer runs until it is closed. The default viewer depends on the machine, so request one
    // that needs no screen.
    let mut view = shell_command(&format!("exec {command_line} --web"));
    let log = dir.path().join("view.log");
    view.stderr(std::fs::File::create(&log).unwrap());
    let mut view = Child::spawn(&mut view);

    let deadline = Instant::now() + TIMEOUT;
    let stderr = || std::fs::read_to_string(&log).unwrap();
    while !stderr().contains("played to the end") {
        assert!(Instant::now() < deadline, "{}", stderr());
        std::thread::sleep(Duration::from_millis(50));
    }
    assert!(stderr().contains("http://127.0.0.1:"), "{}", stderr());

    view.signal(libc::SIGINT);
    assert!(view.wait(TIMEOUT).success(), "{}", stderr());
}

/// A command line in a shell that has the binary on its `PATH`, as a user would run it.
fn shell_command(line: &str) -> Command {
    let folder = binary().parent().unwrap().to_owned();
    let path = std::env::var_os("PATH").unwrap_or_default();
    let path = std::env::join_paths(std::iter::once(folder).chain(std::env::split_paths(&path)));
    let mut command = Command::new("sh");
    command.args(["-c", line]).env("PATH", path.unwrap()).current_dir(tidewire_tests::root());
    command
}

#[test]
fn a_recording_is_saved_as_a_rerun_file() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let file = dir.path().join("recording.rrd");

    cli(&["view", "-d", text(&recording), "--rate", "inf", "--save", text(&file)]).succeeds();

    let bytes = std::fs::read(&file).unwrap();
    assert!(bytes.starts_with(b"RRF"), "{:?}", &bytes[..bytes.len().min(8)]);
    for name in ["vibration", "plant/temperature", "celsius"] {
        let found = bytes.windows(name.len()).any(|window| window == name.as_bytes());
        assert!(found, "{name} is not in the file of {} bytes", bytes.len());
    }

    let nowhere = text(dir.path()).to_owned() + "/no/such/folder/f.rrd";
    cli(&["view", "-d", text(&recording), "--save", &nowhere]).fails_with(1, &["/no/such/folder"]);
}

// --- topics ------------------------------------------------------------------------------------

/// Runs a command with `--json` in a domain, and asserts that it succeeds.
fn run_json(domain_id: &str, args: &[&str]) -> CommandOutput {
    cli(&[args, &["--json", "--domain", domain_id]].concat()).succeeds()
}

#[test]
fn topic_tools_and_a_recorder_report_the_same_samples_in_json() {
    let dir = scratch();
    let domain_id = free_domain().to_string();
    let pump =
        ["sim", "pump", "--point", "plant/p", "--faults", "none", "--json", "--domain", &domain_id];
    let mut pump = Child::spawn(&mut tidewire(&pump));

    check_echo(&domain_id);
    check_filtered_echo(&domain_id);
    check_list_and_info(&domain_id);
    check_rate_bandwidth_and_delay(&domain_id);
    let count = check_recordings(&domain_id, &dir);

    let pump = pump.finish(libc::SIGINT);
    assert!(pump["topics"]["vibration"]["written"].as_u64() >= Some(count), "{pump}");
}

fn check_echo(domain_id: &str) {
    let echo = run_json(domain_id, &["topic", "echo", "temperature", "-n", "3"]);

    let mut sequences = Vec::new();
    for line in echo.json_lines() {
        assert_eq!(line["point"], "plant/p", "{line}");
        assert_eq!(line["state"], "alive", "{line}");
        assert_eq!(line["value"]["point"], "plant/p");
        assert!(line["value"]["celsius"].is_f64() && line["time"].is_i64(), "{line}");
        assert!(line["received"].as_i64() >= line["time"].as_i64(), "{line}");
        sequences.push(line["sequence"].as_u64().unwrap());
    }
    assert_eq!(sequences.len(), 3, "{echo}");
    assert!(sequences.windows(2).all(|pair| pair[1] == pair[0] + 1), "{echo}");
}

fn check_filtered_echo(domain_id: &str) {
    let filter = "celsius > 0 AND point LIKE 'plant/_'";
    let echo =
        run_json(domain_id, &["topic", "echo", "temperature", "-n", "3", "--filter", filter]).out;
    assert_eq!(echo.lines().count(), 3, "{echo}");

    let none = ["--filter", "celsius < -300", "--timeout", "5s", "--domain", domain_id];
    cli(&[&["topic", "echo", "temperature"][..], &none].concat())
        .fails_with(1, &["no sample on `temperature` passes the filter", "filtered out"]);
}

fn check_list_and_info(domain_id: &str) {
    let list = run_json(domain_id, &["topic", "list"]).json();
    let vibration =
        list.as_array().unwrap().iter().find(|topic| topic["topic"] == "vibration").unwrap();
    assert_eq!(vibration["type"], "tidewire::sensor::Vibration");
    let nodes = || run_json(domain_id, &["node", "list"]).out;
    assert_eq!(vibration["writers"], 1, "{vibration}, nodes: {}", nodes());
    assert_eq!(vibration["keyed"], true);
    assert_eq!(vibration["type_known"], true);

    let info = run_json(domain_id, &["topic", "info", "vibration"]).json();
    assert_eq!(info["writers"][0]["local"], true, "{info}");
    assert_eq!(info["mismatches"], json!([]), "{info}");
}

fn check_rate_bandwidth_and_delay(domain_id: &str) {
    let hz = run_json(domain_id, &["topic", "hz", "vibration", "--for", "500ms"]).json();
    assert!(hz["samples"].as_u64() > Some(1) && hz["hz"].as_f64() > Some(0.0), "{hz}");

    let bw = run_json(domain_id, &["topic", "bw", "vibration", "--for", "500ms", "--window", "50"])
        .json();
    assert!(bw["bytes_per_s"].as_f64() > Some(0.0), "{bw}");
    assert!(bw["size_min"].as_u64() > Some(4) && bw["size_min"] == bw["size_max"], "{bw}");

    let delay = run_json(domain_id, &["topic", "delay", "vibration", "--for", "500ms"]).json();
    let us = |key: &str| delay[key].as_f64().unwrap_or_else(|| panic!("{key}: {delay}"));
    assert!(us("delay_us_min") <= us("delay_us_p50") && us("delay_us_p50") <= us("delay_us_max"));
    assert_eq!(delay["same_clock"], true, "{delay}");

    // Several topics give a line each.
    let all = run_json(domain_id, &["topic", "hz", "vibration", "temp*", "--for", "3s"]);
    let names: Vec<Value> = all.json_lines().iter().map(|line| line["topic"].clone()).collect();
    assert_eq!(names, [json!("temperature"), json!("vibration")], "{all}");

    // Without `--json` each tool prints a table.
    for tool in ["hz", "bw", "delay"] {
        let table = cli(&["topic", tool, "vibration", "--for", "300ms", "--domain", domain_id])
            .succeeds()
            .out;
        assert!(table.starts_with("TOPIC") && table.contains("\nvibration "), "{table}");
    }
}

/// Records `vibration` without and with a filter. Returns the samples of the first recording.
fn check_recordings(domain_id: &str, dir: &TempDir) -> u64 {
    let out = dir.path().join("recording");
    let summary =
        run_json(domain_id, &["record", "vibration", "-o", text(&out), "--for", "1s"]).json();
    let topics = summary["topics"].as_object().unwrap();
    assert_eq!(topics.keys().collect::<Vec<_>>(), ["vibration"], "only the requested topic");
    assert_eq!(topics["vibration"]["recorded"], topics["vibration"]["received"]);

    let part = dir.path().join("part");
    let filter = "vibration:=x > 0";
    let record = ["record", "vibration", "-o", text(&part), "--for", "1s", "--filter", filter];
    let summary = run_json(domain_id, &record).json();
    let vibration = &summary["topics"]["vibration"];
    assert!(vibration["filtered"].as_u64() > Some(0), "{summary}");
    let sql = "SELECT count(*) AS n, min(x) > 0 AS above FROM vibration";
    let rows = cli(&["query", "-d", text(&part), "--json", sql]).succeeds().json();
    assert_eq!(rows[0]["n"], vibration["recorded"], "{rows}");
    assert_eq!(rows[0]["above"], true, "{rows}");

    let count =
        cli(&["query", "-d", text(&out), "--format", "csv", "SELECT count(*) FROM vibration"]);
    let count: u64 = count.succeeds().out.lines().nth(1).unwrap().parse().unwrap();
    assert_eq!(topics["vibration"]["recorded"], count);
    count
}

/// Takes `count` changes that a `topic pub` writes, each as point and temperature, and checks its
/// summary. A dispose is returned as the point `POINT ended`.
///
/// It reads while the child runs: an exiting writer waits for its readers only for a limited time.
fn receive_published(
    bus: &Participant,
    reader: &Reader<Temperature>,
    mut child: Child,
    count: usize,
) -> Vec<(String, f64)> {
    let deadline = Instant::now() + TIMEOUT;
    let mut received = Vec::new();
    while received.len() < count {
        assert!(Instant::now() < deadline, "{} of {count} came", received.len());
        bus.wait(Duration::from_millis(20));
        while let Some(change) = reader.take_change().unwrap() {
            received.push(match change {
                Change::Data(sample) => (sample.data.point, sample.data.celsius),
                Change::Ended { key, info } => {
                    assert_eq!(info.state, InstanceState::Disposed);
                    (format!("{} ended", key.unwrap().point), 0.0)
                }
            });
        }
    }

    let lines = child.rest(TIMEOUT).concat();
    assert!(child.wait(TIMEOUT).success(), "{lines}");
    let summary: Value = serde_json::from_str(&lines).unwrap();
    assert_eq!(summary["written"], count, "{summary}");
    assert_eq!(summary["acknowledged"], true, "{summary}");
    received
}

#[test]
fn topic_pub_delivers_the_given_values() {
    let domain = free_domain();
    let domain_id = domain.to_string();
    let bus = participant(domain, "reader");
    let reader = bus.reader::<Temperature>("t", &Qos::event()).unwrap();
    let publish = |more: &[&str]| {
        let args = ["topic", "pub", "t", "tidewire::sensor::Temperature"];
        tidewire(&[&args, more, &["--timeout", "30s", "--json", "--domain", &domain_id]].concat())
    };
    let receive = |child, count| receive_published(&bus, &reader, child, count);
    let value = |point: &str, celsius| (point.to_owned(), celsius);

    let many =
        Child::spawn(&mut publish(&["{point: p1, celsius: 61.5}", "-n", "3", "--rate", "50"]));
    assert_eq!(receive(many, 3), vec![value("p1", 61.5); 3]);

    let end = Child::spawn(&mut publish(&["{point: p1}", "--dispose"]));
    assert_eq!(receive(end, 1), [value("p1 ended", 0.0)]);

    // Standard input takes JSON or YAML. An empty line is skipped, and missing fields get defaults.
    let lines = "{\"point\": \"a\", \"celsius\": 1}\n\n{point: b, celsius: -2.5}\n{}\n";
    let mut child = Child::spawn(&mut publish(&["-"]));
    std::io::Write::write_all(&mut child.close_stdin().unwrap(), lines.as_bytes()).unwrap();
    let received = receive(child, 3);
    assert_eq!(received, [value("a", 1.0), value("b", -2.5), value("", 0.0)]);

    check_pub_waits_for_a_reader(domain);
}

/// The domain must have a reader of the topic `t`.
fn check_pub_waits_for_a_reader(domain: u16) {
    let domain_id = domain.to_string();
    let unread = ["topic", "pub", "tt", "tidewire::sensor::Temperature", "{}", "--once"];
    cli(&[&unread[..], &["--timeout", "5s", "--domain", &domain_id]].concat())
        .fails_with(1, &["no reader for topic `tt`", "did you mean `t`?"]);

    // Each waits for the other: the reader for a writer, the writer for a reader.
    let echo = ["topic", "echo", "later", "-n", "1", "--json", "--domain", &domain_id];
    let mut echo = Child::spawn(&mut tidewire(&echo));
    let once = ["topic", "pub", "later", "tidewire::sensor::Temperature", "{point: x}", "--once"];
    cli(&[&once[..], &["--timeout", "30s", "--domain", &domain_id]].concat()).succeeds();
    let line: Value = serde_json::from_str(&echo.rest(TIMEOUT).concat()).unwrap();
    assert_eq!(line["value"]["point"], "x", "{line}");
    assert!(echo.wait(TIMEOUT).success());
}

#[test]
fn why_and_node_report_participants_and_qos_mismatches() {
    let domain = free_domain();
    let domain_id = domain.to_string();
    let join = |name| participant(domain, name);
    let pump = join("plant/pump1");
    let display = join("plant/display");
    let topic = RawTopic::new("vibration", "tidewire::sensor::Vibration", true);
    let _writer = pump.raw_writer(&topic, &Qos::sensor_data()).unwrap();
    let _reader = display.raw_reader(&topic, &Qos::sensor_data()).unwrap();
    let other = RawTopic::new("rt/state", "State", false);
    let _lonely = display.raw_reader(&other, &Qos::reliable()).unwrap();
    let run = |args: &[&str]| cli(&[args, &["--json", "--domain", &domain_id]].concat());

    let why = run(&["why", "vibration"]).succeeds().json();
    let pair = &why["pairs"][0];
    assert_eq!(pair["writer"]["participant"], "plant/pump1", "{why}");
    assert_eq!(pair["match"], true, "{why}");
    assert_eq!(pair["way"], "shm", "{why}");

    // A RELIABLE reader does not match the BEST_EFFORT writer.
    let strict = display.raw_reader(&topic, &Qos::reliable()).unwrap();
    let output = run(&["why", "vibration"]).fails(1);
    let why = output.json();
    let pairs = why["pairs"].as_array().unwrap();
    assert_eq!(pairs.iter().filter(|pair| pair["match"] == true).count(), 1, "{why}");
    let mismatched = pairs.iter().find(|pair| pair["match"] == false).unwrap();
    assert_eq!(mismatched["reasons"][0]["what"], "RELIABILITY", "{why}");
    assert!(
        mismatched["reasons"][0]["remedy"]
            .as_str()
            .is_some_and(|remedy| remedy.contains("RELIABLE"))
    );
    let output = cli(&["why", "vibration", "--domain", &domain_id]).fails(1).out;
    for words in
        ["no match plant/pump1 -> plant/display", "offered BEST_EFFORT", "by shared memory"]
    {
        assert!(output.contains(words), "{output}");
    }
    drop(strict);

    let output = cli(&["why", "rt/state", "--domain", &domain_id]).fails(1).out;
    assert!(output.contains("it has no writer"), "{output}");
    cli(&["why", "state", "--domain", &domain_id]).fails_with(1, &["there is `rt/state`"]);
    cli(&["why", "vibratoin", "--domain", &domain_id]).fails_with(1, &["`vibration`?"]);

    check_node_list_and_info(domain);
}

/// The domain has `plant/pump1` with one writer, and `plant/display` with two readers.
fn check_node_list_and_info(domain: u16) {
    let domain_id = domain.to_string();
    let run = |args: &[&str]| cli(&[args, &["--json", "--domain", &domain_id]].concat());
    let node =
        |name: &str, writers: u32| json!({ "node": name, "writers": writers, "vendor": "RustDDS" });
    let expected = [node("plant/display", 0), node("plant/pump1", 1)];
    // The vendor comes from discovery, which may take longer than the tool waits.
    let mut nodes = Value::Null;
    until("both nodes are listed with their vendor", || {
        nodes = run(&["node", "list"]).succeeds().json();
        let listed = nodes.as_array().unwrap().iter();
        let listed = listed.map(|node| {
            let name = &node["node"];
            json!({ "node": name, "writers": node["writers"], "vendor": node["vendor"] })
        });
        listed.eq(expected.iter().cloned())
    });

    let node = run(&["node", "info", "plant/display"]).succeeds().json();
    let read: BTreeSet<&str> = node["readers"]
        .as_array()
        .unwrap()
        .iter()
        .filter_map(|reader| reader["topic"].as_str())
        .collect();
    assert_eq!(read, BTreeSet::from(["rt/state", "vibration"]), "{node}");

    let prefix = nodes[1]["prefix"].as_str().unwrap();
    let node = run(&["node", "info", prefix]).succeeds().json();
    assert_eq!(node["writers"][0]["topic"], "vibration", "{node}");
    run(&["node", "info", "plant/pump9"]).fails_with(1, &["`plant/pump9`", "plant/pump1"]);
}

#[test]
fn a_missing_durability_service_is_reported_with_the_remedy() {
    let domain = free_domain();
    let domain_id = domain.to_string();
    let run = |args: &[&str]| {
        cli(&[args, &["--json", "--domain", &domain_id]].concat()).succeeds().json()
    };
    let doctor = || -> Value {
        let checks = cli(&["doctor", "--json", "--domain", &domain_id]).json();
        let checks = checks.as_array().unwrap();
        checks.iter().find(|check| check["name"] == "durability").unwrap().clone()
    };
    let quiet = doctor();
    assert_eq!(quiet["verdict"], "ok", "{quiet}");

    // A TRANSIENT topic needs a service, and each tool says how to start one.
    let plant = participant(domain, "plant");
    let durable = |durability| Qos { durability, ..Qos::reliable() };
    let topic = |name: &str| RawTopic::new(name, "tidewire::sensor::Vibration", true);
    let level = plant.raw_writer(&topic("level"), &durable(Durability::Transient)).unwrap();
    let _display = plant.raw_reader(&topic("level"), &durable(Durability::Transient)).unwrap();
    // The writer keeps this history itself, so it needs no durability service.
    let _kept = plant.raw_writer(&topic("kept"), &durable(Durability::TransientLocal)).unwrap();

    let unserved = doctor();
    assert_eq!(unserved["verdict"], "warn", "{unserved}");
    assert!(unserved["found"].as_str().unwrap().contains("`level` (TRANSIENT)"), "{unserved}");
    assert!(!unserved["found"].as_str().unwrap().contains("kept"), "{unserved}");
    let remedy = "tidewire record --durable";
    assert!(unserved["remedy"].as_str().unwrap().contains(remedy), "{unserved}");

    for command in [&["why", "level"][..], &["topic", "info", "level"]] {
        assert!(run(command)["unserved"].as_str().is_some_and(|hint| hint.contains(remedy)));
        let output = cli(&[command, &["--domain", &domain_id]].concat()).succeeds();
        assert!(output.out.contains(remedy), "{output}");
    }
    assert_eq!(run(&["topic", "info", "kept"])["unserved"], Value::Null);

    // The remedy works.
    let dir = scratch();
    let out = dir.path().join("recording");
    let record = ["record", "-o", text(&out), "--durable", "--json", "--domain", &domain_id];
    let mut service = Child::spawn(&mut tidewire(&record));
    until("the service comes", || !plant.durability_services().is_empty());
    // Each command is a new participant, and may exit before discovery is complete.
    until("the doctor finds the service", || doctor()["verdict"] == "ok");
    let served = doctor();
    assert!(served["found"].as_str().unwrap().contains("`level` (TRANSIENT)"), "{served}");
    for command in [&["topic", "info", "level"][..], &["why", "level"]] {
        until("the service is found", || run(command)["unserved"].is_null());
    }
    drop(level);
    service.finish(libc::SIGINT);
}

// --- queries -----------------------------------------------------------------------------------

#[test]
fn the_formats_of_a_query_agree() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let sql = "SELECT time, point, celsius FROM \"plant/temperature\" ORDER BY time";
    let run =
        |format: &str| cli(&["query", "-d", text(&recording), "--format", format, sql]).succeeds();

    let rows = run("json").json();
    let rows = rows.as_array().unwrap();
    assert_eq!(rows.len(), 10);
    assert_eq!(rows[0]["point"], "plant/a, \"b\"");
    assert_eq!(rows[9]["celsius"], 29.0);

    // CSV and the table have the same rows as JSON.
    let csv = run("csv").out;
    let mut lines = csv.lines();
    assert_eq!(lines.next(), Some("time,point,celsius"));
    let table = run("table").out;
    for (row, line) in rows.iter().zip(lines) {
        // Times are written the same way everywhere.
        let time = row["time"].as_str().unwrap();
        assert!(line.starts_with(&format!("{time},")), "{time} and {line}");
        let point = row["point"].as_str().unwrap();
        let quoted = if point.contains('"') { "\"plant/a, \"\"b\"\"\"" } else { point };
        assert!(line.contains(&format!(",{quoted},")), "{line}");
        let celsius = row["celsius"].as_f64().unwrap();
        assert_eq!(line.rsplit(',').next().unwrap().parse::<f64>().unwrap(), celsius);
        assert!(table.contains(time) && table.contains(point), "{row}: {table}");
    }
    assert_eq!(csv.lines().count(), 11);

    let json = cli(&["query", "-d", text(&recording), "--json", sql]).succeeds().json();
    assert_eq!(json.as_array(), Some(rows));

    let none =
        cli(&["query", "-d", text(&recording), "--json", "SELECT * FROM vibration WHERE x < -1"]);
    assert_eq!(none.succeeds().json(), json!([]));

    let tables =
        cli(&["query", "-d", text(&recording), "--format", "csv", "SHOW TABLES"]).succeeds().out;
    assert!(tables.contains("vibration") && tables.contains("plant/temperature"), "{tables}");

    // The statement may come from a pipe.
    let line = format!(
        "echo 'SELECT max(x) AS top FROM vibration' | tidewire query -d '{}' -f csv -",
        text(&recording)
    );
    let out = CommandOutput::of(&mut shell_command(&line)).succeeds().out;
    assert_eq!(out.lines().collect::<Vec<_>>(), ["top", "99"]);

    // A reader that goes away early is no failure.
    let line =
        format!("tidewire query -d '{}' 'SELECT * FROM vibration' | head -n 1", text(&recording));
    CommandOutput::of(&mut shell_command(&line)).succeeds();
}

// --- replay ------------------------------------------------------------------------------------

/// Reads what a replay writes: vibrations under some name, and everything else it may write, so
/// that a replay finds a reader for each of its topics and begins at once.
struct Listener {
    domain_id: String,
    samples: Receiver<Sample>,
    stop: Arc<AtomicBool>,
    thread: Option<JoinHandle<()>>,
}

impl Listener {
    fn new(topic: &str) -> Self {
        let domain = free_domain();
        let bus = participant(domain, "listener");
        let read = |name: &str, type_name: &str| {
            bus.raw_reader(&RawTopic::new(name, type_name, true), &Qos::reliable()).unwrap()
        };
        let reader = read(topic, Vibration::TYPE_NAME);
        let other = read("plant/temperature", Temperature::TYPE_NAME);
        let (send, samples) = channel();
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        // Take samples as they arrive: an exiting writer waits for its readers only for a limited
        // time.
        let thread = std::thread::spawn(move || {
            while !stopped.load(Ordering::Relaxed) {
                bus.wait(Duration::from_millis(50));
                while let Some(sample) = reader.take().unwrap() {
                    if sample.info.state == InstanceState::Alive {
                        send.send(sample).ok();
                    }
                }
                while other.take().unwrap().is_some() {}
            }
        });
        Self { domain_id: domain.to_string(), samples, stop, thread: Some(thread) }
    }

    /// Replays a recording into the listener's domain, and returns the summary.
    fn replay(&self, recording: &Path, more: &[&str]) -> Value {
        let args =
            ["replay", text(recording), "--json", "--domain", &self.domain_id, "--wait", "20"];
        cli(&[&args, more].concat()).succeeds().json()
    }

    /// The data samples that came: `count` of them, and not one more.
    fn assert_receives(&self, count: usize) -> Vec<Sample> {
        let next = || self.samples.recv_timeout(TIMEOUT).ok();
        let received: Vec<Sample> = std::iter::from_fn(next).take(count).collect();
        assert_eq!(received.len(), count, "samples that came");
        let more = self.samples.recv_timeout(Duration::from_millis(200));
        assert!(more.is_err(), "more than {count} samples came");
        received
    }
}

impl Drop for Listener {
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        if let Some(thread) = self.thread.take() {
            thread.join().unwrap();
        }
    }
}

/// A topic in the summary of a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Played<'a> {
    recorded_as: &'a str,
    written_as: &'a str,
    samples: u64,
}

fn played(summary: &Value) -> Vec<Played<'_>> {
    let topics = summary["topics"].as_array().unwrap();
    let mut played: Vec<_> = topics
        .iter()
        .map(|topic| Played {
            recorded_as: topic["recorded"].as_str().unwrap(),
            written_as: topic["topic"].as_str().unwrap(),
            samples: topic["samples"].as_u64().unwrap(),
        })
        .collect();
    played.sort_unstable();
    played
}

fn payloads(samples: &[Sample]) -> Vec<Vec<u8>> {
    samples.iter().map(|sample| sample.payload.to_vec()).collect()
}

#[test]
fn replay_chooses_topics_by_name_pattern_and_regex() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let listener = Listener::new("vibration");
    let temperature =
        Played { recorded_as: "plant/temperature", written_as: "plant/temperature", samples: 10 };
    let vibration = Played { recorded_as: "vibration", written_as: "vibration", samples: 100 };
    let fast = ["--rate", "inf"];
    let play = |more: &[&str]| listener.replay(&recording, &[&fast[..], more].concat());

    assert_eq!(played(&play(&[])), [temperature, vibration]);
    listener.assert_receives(100);

    assert_eq!(played(&play(&["--topics", "vibration"])), [vibration]);
    listener.assert_receives(100);

    assert_eq!(played(&play(&["--topics", "plant/*"])), [temperature]);
    listener.assert_receives(0);

    assert_eq!(
        played(&play(&["--topics", "vibration", "plant/temperature"])),
        [temperature, vibration]
    );
    assert_eq!(played(&play(&["--regex", "^vib.*n$"])), [vibration]);
    assert_eq!(played(&play(&["--exclude", "vib*"])), [temperature]);
    assert_eq!(played(&play(&["--topics", "*", "--exclude", "plant/*"])), [vibration]);
}

#[test]
fn replay_renames_skips_and_keeps_bytes_order_and_time() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let listener = Listener::new("test/v");
    let reader = StoreReader::open(&recording).unwrap();
    let recorded: Vec<_> =
        reader.merged(&["vibration"], None, None).unwrap().map(|s| s.unwrap().1).collect();

    let started = tidewire_bus::now_ns();
    let args = ["--topics", "vibration", "--remap", "vibration:=test/v", "--rate", "5"];
    let summary = listener.replay(&recording, &args);
    let renamed = Played { recorded_as: "vibration", written_as: "test/v", samples: 100 };
    assert_eq!(played(&summary), [renamed]);
    assert_eq!(summary["acknowledged"], true, "{summary}");
    let received = listener.assert_receives(100);
    assert!(payloads(&received) == payloads(&recorded), "replayed bytes differ from the recorded");
    assert!(received.iter().zip(&recorded).all(|(a, b)| a.info.key == b.info.key), "keys differ");
    // Samples get new timestamps, and are never played ahead of the recorded timing.
    assert!(received.iter().all(|sample| sample.info.source_time >= started));
    let elapsed = summary["elapsed_ns"].as_i64().unwrap();
    assert!(elapsed >= 99 * 5_000_000 / 5, "played in {elapsed} ns, faster than five times");

    let args = ["--topics", "vibration", "--remap", "vibration:=test/v", "--rate", "inf"];
    listener.replay(&recording, &[&args[..], &["--keep-timestamps"]].concat());
    let received = listener.assert_receives(100);
    assert!(received.iter().zip(&recorded).all(|(a, b)| a.info.source_time == b.info.source_time));

    let late = listener.replay(&recording, &[&args[..], &["--start-offset", "0.25"]].concat());
    assert_eq!(played(&late), [Played { samples: 50, ..renamed }]);
    assert!(payloads(&listener.assert_receives(50)) == payloads(&recorded[50..]));

    let middle = ["--start-offset", "0.1", "--end-offset", "0.2"];
    listener.replay(&recording, &[&args[..], &middle].concat());
    // From 100 to 200 ms, both ends included.
    assert!(payloads(&listener.assert_receives(21)) == payloads(&recorded[20..=40]));
}

#[test]
fn replay_loops_until_it_is_interrupted() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let listener = Listener::new("vibration");
    let args = ["replay", text(&recording), "--loop", "--rate", "20", "--json"];
    let args = [&args[..], &["--domain", &listener.domain_id]].concat();
    let mut replay = Child::spawn(&mut tidewire(&args));

    for received in 0..250 {
        assert!(listener.samples.recv_timeout(TIMEOUT).is_ok(), "only {received} samples");
    }

    let summary = replay.finish(libc::SIGINT);
    assert!(summary["rounds"].as_u64() >= Some(3), "{summary}");
    assert!(summary["samples"].as_u64() >= Some(250), "{summary}");
}

#[test]
fn a_topic_is_a_table_of_the_same_name_with_time_point_and_its_fields() {
    let dir = scratch();
    let path = dir.path().join("recording");
    let store = Recording::open(&path);
    Recording::append(&store, "site/log", 3, 1_000, |i| Log {
        point: "plant".into(),
        text: format!("line {i}"),
        ..Log::default()
    });
    Recording::append(&store, "health", 2, 1_000, |_| Health {
        point: "plant".into(),
        ..Health::default()
    });
    store.close().unwrap();

    let sql = "SELECT text FROM \"site/log\" ORDER BY time";
    let rows = cli(&["query", "-d", text(&path), "--json", sql]).succeeds().json();
    assert_eq!(rows, json!([{"text": "line 0"}, {"text": "line 1"}, {"text": "line 2"}]));

    let columns =
        cli(&["query", "-d", text(&path), "--format", "csv", "SELECT * FROM health LIMIT 1"]);
    let header = columns.succeeds().out.lines().next().unwrap_or_default().to_owned();
    assert!(header.starts_with("time,point,"), "{header}");
}
