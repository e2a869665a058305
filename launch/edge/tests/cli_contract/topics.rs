//! The `topic` commands and `record`, against live writers and readers.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Change, InstanceState, Participant, Reader};
use tidewire_qos::Qos;
use tidewire_tests::{
    Child, CommandOutput, TIMEOUT, cli, participant, recorded, scratch, text, tidewire,
};
use tidewire_types::sensor::Temperature;

use crate::pump::Pump;

/// Runs a command with `--json` in a domain, and asserts that it succeeds.
fn run_json(domain_id: &str, args: &[&str]) -> CommandOutput {
    cli(&[args, &["--json", "--domain", domain_id]].concat()).succeeds()
}

#[test]
fn topic_tools_and_a_recorder_report_the_same_samples_in_json() {
    let dir = scratch();
    let domain = free_domain();
    let domain_id = domain.to_string();
    let pump = Pump::start(domain, "plant/p");

    check_echo(&domain_id);
    check_filtered_echo(&domain_id);
    check_list_and_info(&domain_id);
    check_rate_bandwidth_and_delay(&domain_id);
    let count = check_recordings(&domain_id, &dir);

    assert!(pump.finish() >= count);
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
    let rows = recorded::rows(&part, "vibration");
    assert_eq!(rows.len(), vibration["recorded"], "{summary}");
    assert!(!rows.is_empty() && rows.iter().all(|row| row["x"].as_f64() > Some(0.0)), "{rows:?}");

    let count = recorded::count(&out, "vibration") as u64;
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
