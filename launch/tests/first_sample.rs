//! The first sample of a new topic reaches a running recorder and echo. Samples without a reader are reported.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Output;

use serde_json::Value;
use tidewire_bus::Participant;
use tidewire_bus::testing::free_domain;

use crate::common::{exits_with, finish, interrupt, start, tidewire, until};

const ROWS: &str = "time,level\n2026-02-03T04:05:06Z,7\n2026-02-03T04:05:07Z,8\n";

/// The standard output of a command that must succeed.
fn stdout_of(output: &Output) -> String {
    exits_with(0, output);
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn join(domain: u16) -> Participant {
    Participant::builder().domain(domain).name("test").build().unwrap()
}

/// Lines to an ingress, all at once.
fn send(socket: &Path, lines: &str) {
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

/// Samples of each topic in a recording.
fn recorded(dir: &Path) -> Vec<(String, u64)> {
    let output = tidewire(&["info", "--json", dir.to_str().unwrap()]);
    let info: Value = serde_json::from_str(&stdout_of(&output)).unwrap();
    let topics = info["topics"].as_array().unwrap().iter();
    let count =
        |t: &Value| (t["topic"].as_str().unwrap().to_owned(), t["samples"].as_u64().unwrap());
    let rows = info["tables"]
        .as_array()
        .unwrap()
        .iter()
        .map(|t| (t["table"].as_str().unwrap().to_owned(), t["rows"].as_u64().unwrap()));
    topics.map(count).chain(rows).collect()
}

#[test]
fn running_readers_get_the_first_sample() {
    let (domain, dir) = (free_domain(), tempfile::tempdir().unwrap());
    let path = |name: &str| dir.path().join(name).display().to_string();
    let here = join(domain);
    let recorder = start(&["record", "-o", &path("run")], domain);
    let echo = start(&["topic", "echo", "tank", "--json", "-n", "2"], domain);
    for name in ["record", "topic-echo"] {
        until(name, || here.participants().iter().any(|p| &*p.name == name));
    }

    std::fs::write(path("tank.csv"), ROWS).unwrap();
    let args = ["sim", "csv", &path("tank.csv"), "--topic", "tank", "--speed", "0"];
    let printed = stdout_of(&finish(start(&args, domain)));
    assert!(printed.contains("tank: 2 samples written\n"), "{printed}");
    let echoed = stdout_of(&finish(echo));
    let samples = echoed.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    let numbers: Vec<Value> = samples.map(|sample| sample["sequence"].clone()).collect();
    assert_eq!(numbers, [1, 2], "{echoed}");

    let note = r#"{"point": "desk", "text": "hello"}"#;
    let args = ["topic", "pub", "greeting", "tidewire::event::Log", note, "--once", "--wait", "0"];
    let printed = stdout_of(&finish(start(&args, domain)));
    assert!(printed.contains("greeting: 1 sample written, 1 reader"), "{printed}");

    let socket = dir.path().join("in.sock");
    let ingress =
        start(&["ingress", "--listen", &format!("line+unix://{}", path("in.sock"))], domain);
    let lines: String = (0..10_000)
        .map(|i| {
            let (name, unit) = (["brine", "steam", "ash"][i % 3], i % 7);
            format!("{name},unit=u{unit} level={i}i,flow=0.5 {}\n", 1_790_000_000_000_000_000 + i)
        })
        .collect();
    send(&socket, &lines);
    let printed = stdout_of(&interrupt(ingress));
    assert!(printed.contains("brine: 3,334 samples written\n"), "{printed}");
    stdout_of(&interrupt(recorder));
    let expected = [("ash", 3333), ("brine", 3334), ("greeting", 1), ("steam", 3333), ("tank", 2)];
    let mut found = recorded(&dir.path().join("run"));
    found.sort();
    assert_eq!(found, expected.map(|(topic, count)| (topic.to_owned(), count)));
}

#[test]
fn samples_without_a_reader_are_reported() {
    let (domain, dir) = (free_domain(), tempfile::tempdir().unwrap());
    let path = |name: &str| dir.path().join(name).display().to_string();
    std::fs::write(path("tank.csv"), ROWS).unwrap();
    let unread = |topic: &str| format!("2 unread: no reader for `{topic}` on domain {domain}");
    let csv = path("tank.csv");
    let args = ["sim", "csv", &csv, "--topic", "tank", "--speed", "0"];
    let printed = stdout_of(&finish(start(&args, domain)));
    assert!(printed.contains(&format!("tank: 2 samples written, {}", unread("tank"))), "{printed}");
    let printed = stdout_of(&finish(start(&[&args[..], &["--json"]].concat(), domain)));
    let report: Value = serde_json::from_str(&printed).unwrap();
    let topic = &report["topics"]["tank"];
    assert_eq!((&topic["written"], &topic["unread"]), (&2.into(), &2.into()), "{printed}");

    let args = ["topic", "pub", "greeting", "tidewire::event::Log", "{}", "-n", "2", "-r", "50"];
    let printed = stdout_of(&finish(start(&[&args[..], &["--wait", "0"]].concat(), domain)));
    assert!(printed.contains(&unread("greeting")), "{printed}");

    let socket = dir.path().join("in.sock");
    let ingress =
        start(&["ingress", "--listen", &format!("line+unix://{}", path("in.sock"))], domain);
    send(&socket, "brine level=1\nbrine level=2\n");
    let printed = stdout_of(&interrupt(ingress));
    assert!(
        printed.contains(&format!("brine: 2 samples written, {}", unread("brine"))),
        "{printed}"
    );
}
