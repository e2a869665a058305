//! The first sample of a new topic reaches a running recorder and `topic echo`, and samples without
//! a reader are reported.
//!
//! Both tests write with `topic pub` and with `ingress`.

use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;

use tidewire_bus::Participant;
use tidewire_bus::testing::free_domain;
use tidewire_tests::process::{
    finish, interrupt, json_of, recorded_counts, run, sees_participant, start, stdout_of, until,
};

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

#[test]
fn running_readers_get_the_first_sample() {
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let recording = dir.path().join("run").display().to_string();
    let bus = join(domain);
    let recorder = start(&["record", "-o", &recording], domain);
    let echo = start(&["topic", "echo", "news", "--json", "-n", "1"], domain);

    for name in ["record", "topic-echo"] {
        until(name, || sees_participant(&bus, name));
    }

    let note = r#"{"point": "desk", "text": "hello"}"#;
    let args = ["topic", "pub", "greeting", "tidewire::event::Log", note, "--once", "--wait", "0"];
    let printed = run(&args, domain);
    assert!(printed.contains("greeting: 1 sample written, 1 reader"), "{printed}");

    run(&["topic", "pub", "news", "tidewire::event::Log", note, "--once", "--wait", "0"], domain);
    assert_eq!(json_of(&finish(echo))["sequence"], 1);

    let printed = run_ingress(dir.path(), domain, &burst_of_lines());
    assert!(printed.contains("brine: 3,334 samples written\n"), "{printed}");

    stdout_of(&interrupt(recorder));
    let expected = [("ash", 3333), ("brine", 3334), ("greeting", 1), ("news", 1), ("steam", 3333)];
    assert_eq!(recorded_counts(&recording), expected.map(|(name, count)| (name.to_owned(), count)));
}

#[test]
fn samples_without_a_reader_are_reported() {
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let unread = |topic: &str| format!("2 unread: no reader for `{topic}` on domain {domain}");

    let args = ["topic", "pub", "greeting", "tidewire::event::Log", "{}", "-n", "2", "-r", "50"];
    let printed = run(&[&args[..], &["--wait", "0"]].concat(), domain);
    assert!(printed.contains(&unread("greeting")), "{printed}");

    let printed = run_ingress(dir.path(), domain, "brine level=1\nbrine level=2\n");
    let expected = format!("brine: 2 samples written, {}", unread("brine"));
    assert!(printed.contains(&expected), "{printed}");
}
