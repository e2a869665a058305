//! The first sample of a new topic reaches a running recorder and `topic echo`, and samples without
//! a reader are reported.
//!
//! Both tests write with three commands: `sim csv`, `topic pub` and `ingress`.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

use serde_json::Value;
use tidewire_bus::Participant;
use tidewire_bus::testing::free_domain;

use crate::common::{
    finish, interrupt, json_of, sees_participant, start, stdout_of, tidewire, until, write_file,
};

const ROWS: &str = "time,level\n2026-02-03T04:05:06Z,7\n2026-02-03T04:05:07Z,8\n";

/// Runs a command that must succeed, and returns its standard output.
fn run(args: &[&str], domain: u16) -> String {
    stdout_of(&finish(start(args, domain)))
}

fn join(domain: u16) -> Participant {
    Participant::builder().domain(domain).name("test").build().unwrap()
}

/// Sends lines to an ingress all at once, and asserts that it refuses none.
fn send_lines(socket: &Path, lines: &str) {
    let mut client = None;
    until("the ingress listens", || {
        client = UnixStream::connect(socket).ok();
        client.is_some()
    });

    let mut client = client.unwrap();
    client.write_all(lines.as_bytes()).unwrap();
    client.shutdown(std::net::Shutdown::Write).unwrap();
    let refused: Vec<_> = BufReader::new(client).lines().map_while(Result::ok).collect();
    assert!(refused.is_empty(), "{refused:?}");
}

/// Starts an ingress, sends it `lines`, stops it, and returns its summary.
fn run_ingress(dir: &Path, domain: u16, lines: &str) -> String {
    let socket = dir.join("in.sock");
    let listen = format!("line+unix://{}", socket.display());
    let ingress = start(&["ingress", "--listen", &listen], domain);
    send_lines(&socket, lines);
    stdout_of(&interrupt(ingress))
}

/// 10,000 lines of three measurements, which take turns.
fn burst_of_lines() -> String {
    let mut lines = String::new();
    for i in 0..10_000 {
        let name = ["brine", "steam", "ash"][i % 3];
        let unit = i % 7;
        let time = 1_790_000_000_000_000_000 + i;
        lines += &format!("{name},unit=u{unit} level={i}i,flow=0.5 {time}\n");
    }
    lines
}

/// The samples of each topic and the rows of each table of a recording, sorted by name.
fn recorded_counts(recording: &str) -> Vec<(String, u64)> {
    let info = json_of(&tidewire(&["info", "--json", recording]));
    let mut counts = Vec::new();
    for topic in info["topics"].as_array().unwrap() {
        let name = topic["topic"].as_str().unwrap();
        counts.push((name.to_owned(), topic["samples"].as_u64().unwrap()));
    }

    for table in info["tables"].as_array().unwrap() {
        let name = table["table"].as_str().unwrap();
        counts.push((name.to_owned(), table["rows"].as_u64().unwrap()));
    }

    counts.sort();
    counts
}

#[test]
fn running_readers_get_the_first_sample() {
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("run").display().to_string();
    let bus = join(domain);
    let recorder = start(&["record", "-o", &recording], domain);
    let echo = start(&["topic", "echo", "tank", "--json", "-n", "2"], domain);

    for name in ["record", "topic-echo"] {
        until(name, || sees_participant(&bus, name));
    }

    let csv = write_file(&dir, "tank.csv", ROWS);
    let printed = run(&["sim", "csv", &csv, "--topic", "tank", "--speed", "0"], domain);
    assert!(printed.contains("tank: 2 samples written\n"), "{printed}");

    let echoed = stdout_of(&finish(echo));
    let samples = echoed.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let numbers: Vec<Value> = samples.map(|sample| sample["sequence"].clone()).collect();
    assert_eq!(numbers, [1, 2], "{echoed}");

    let note = r#"{"point": "desk", "text": "hello"}"#;
    let args = ["topic", "pub", "greeting", "tidewire::event::Log", note, "--once", "--wait", "0"];
    let printed = run(&args, domain);
    assert!(printed.contains("greeting: 1 sample written, 1 reader"), "{printed}");

    let printed = run_ingress(dir.path(), domain, &burst_of_lines());
    assert!(printed.contains("brine: 3,334 samples written\n"), "{printed}");

    stdout_of(&interrupt(recorder));
    let expected = [("ash", 3333), ("brine", 3334), ("greeting", 1), ("steam", 3333), ("tank", 2)];
    assert_eq!(recorded_counts(&recording), expected.map(|(name, count)| (name.to_owned(), count)));
}

#[test]
fn samples_without_a_reader_are_reported() {
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let csv = write_file(&dir, "tank.csv", ROWS);
    let unread = |topic: &str| format!("2 unread: no reader for `{topic}` on domain {domain}");

    let args = ["sim", "csv", &csv, "--topic", "tank", "--speed", "0"];
    let printed = run(&args, domain);
    assert!(printed.contains(&format!("tank: 2 samples written, {}", unread("tank"))), "{printed}");

    let printed = run(&[&args[..], &["--json"]].concat(), domain);
    let report: Value = serde_json::from_str(&printed).unwrap();
    let topic = &report["topics"]["tank"];
    assert_eq!(topic["written"], 2, "{printed}");
    assert_eq!(topic["unread"], 2, "{printed}");

    let args = ["topic", "pub", "greeting", "tidewire::event::Log", "{}", "-n", "2", "-r", "50"];
    let printed = run(&[&args[..], &["--wait", "0"]].concat(), domain);
    assert!(printed.contains(&unread("greeting")), "{printed}");

    let printed = run_ingress(dir.path(), domain, "brine level=1\nbrine level=2\n");
    let expected = format!("brine: 2 samples written, {}", unread("brine"));
    assert!(printed.contains(&expected), "{printed}");
}
