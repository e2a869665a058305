//! Commands that inspect or use a live bus: `topic`, `node` and `why`.
//!
//! Each test joins a domain of its own with participants in this process, and runs the binary
//! there.

use std::io::{BufRead, BufReader};
use std::process::Output;
use std::time::Duration;

use serde_json::Value;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawTopic, RawWriter, Writer, now_ns};
use tidewire_qos::Qos;
use tidewire_qos::policy::Ownership;
use tidewire_tests::process::{TIMEOUT, exits_with, finish, sees_participant, start, text, until};
use tidewire_types::sensor::Temperature;

fn join(domain: u16, name: &str) -> Participant {
    Participant::builder().domain(domain).name(name).build().unwrap()
}

fn open_writer(participant: &Participant, topic: &str) -> RawWriter {
    let topic = RawTopic::new(topic, "plant::Pump", false);
    participant.raw_writer(&topic, &Qos::reliable()).unwrap()
}

fn run(args: &[&str], domain: u16) -> Output {
    finish(start(args, domain))
}

#[test]
fn a_list_that_is_watched_ends_with_its_reader() {
    let domain = free_domain();
    let bus = join(domain, "plant/pump1");
    let _first = open_writer(&bus, "first");
    let mut child = start(&["topic", "list", "--watch", "--json"], domain);
    let mut stdout = BufReader::new(child.stdout.take().unwrap());
    stdout.read_line(&mut String::new()).unwrap();
    drop(stdout);

    // The next change of the list makes the command write to the closed pipe.
    let _second = open_writer(&bus, "second");
    exits_with(0, &finish(child));
}

#[test]
fn commands_wait_for_late_topics_and_nodes() {
    for (args, name) in [
        (["topic", "info", "late", "--timeout", "40s"], "topic-info"),
        (["node", "info", "plant/late", "--timeout", "40s"], "node-info"),
        (["why", "late", "--timeout", "40s", "--json"], "why"),
    ] {
        let domain = free_domain();
        let bus = join(domain, "plant/pump1");
        let _other = open_writer(&bus, "other");
        let child = start(&args, domain);
        until("the command joins", || sees_participant(&bus, name));
        // Wait longer than the command needs to consider discovery finished.
        std::thread::sleep(Duration::from_secs(1));
        let late = join(domain, "plant/late");
        let _writer = open_writer(&late, "late");
        let topic = RawTopic::new("late", "plant::Pump", false);
        let _reader = late.raw_reader(&topic, &Qos::reliable()).unwrap();
        let output = finish(child);
        let printed = text(&output.stderr);
        assert_eq!(output.status.code(), Some(0), "{args:?}: {printed}");
        assert!(text(&output.stdout).contains("plant/late"), "{}", text(&output.stdout));
    }
}

#[test]
fn several_participants_of_a_name_are_one_line_of_json_each() {
    let domain = free_domain();
    let twins = [join(domain, "twin"), join(domain, "twin")];
    let _single = join(domain, "single");
    let _writer = open_writer(&twins[0], "first");
    let single_info = run(&["node", "info", "single", "--json"], domain).stdout;
    let single_info: Value = serde_json::from_slice(&single_info).unwrap();

    assert_eq!(single_info["node"], "single");

    let twin_infos = text(&run(&["node", "info", "twin", "--json"], domain).stdout);
    let twin_infos: Vec<Value> = twin_infos
        .lines()
        .map(|line| serde_json::from_str(line).expect("each line is JSON"))
        .collect();

    assert_eq!(twin_infos.len(), 2);
    assert!(
        twin_infos.iter().all(|object| object["node"] == "twin" && object["writers"].is_array())
    );
}

#[test]
fn names_of_others_cannot_drive_the_terminal() {
    let domain = free_domain();
    let clears_screen = "wild\x1b[2J";
    let bus = join(domain, clears_screen);
    let _writer = open_writer(&bus, clears_screen);

    for args in [
        &["topic", "list"][..],
        &["topic", "info", clears_screen],
        &["node", "list"],
        &["node", "info", clears_screen],
        &["why", clears_screen, "--timeout", "1s"],
        &["topic", "echo", "no-such", "--timeout", "1s"],
    ] {
        let output = run(args, domain);
        let printed = [text(&output.stdout), text(&output.stderr)].concat();
        assert!(
            printed.contains("wild\\u{1b}[2J") && !printed.contains('\x1b'),
            "{args:?}: {printed:?}"
        );
    }
}

/// Instances of such topics have an owner, so that their readers must know the type.
fn exclusive_qos() -> Qos {
    Qos { ownership: Ownership::Exclusive, ..Qos::reliable() }
}

#[test]
fn a_topic_that_cannot_be_measured_ends_no_other() {
    let domain = free_domain();
    let bus = join(domain, "plant/pump1");
    let known = bus.writer::<Temperature>("temperature", &exclusive_qos()).unwrap();
    let secret = RawTopic::new("secret", "plant::Secret", true);
    let _unknown = bus.raw_writer(&secret, &exclusive_qos()).unwrap();

    for tool in ["hz", "bw", "delay"] {
        for topics in [&["*"][..], &["secret", "temperature"]] {
            let output = measure(tool, topics, domain, &known);
            assert_only_temperature_is_measured(&output, &format!("{tool} {topics:?}"));
        }
        for topics in [&["secret"][..], &["secr*"]] {
            let output = measure(tool, topics, domain, &known);
            assert_nothing_is_measured(&output, &format!("{tool} {topics:?}"));
        }
    }
}

/// Runs `tidewire topic TOOL` on `topics`, and writes temperatures until it ends.
fn measure(tool: &str, topics: &[&str], domain: u16, writer: &Writer<Temperature>) -> Output {
    let args = [&["topic", tool][..], topics, &["--for", "300ms", "--json"]].concat();
    let mut child = start(&args, domain);
    until("it ends", || {
        writer.write(&Temperature { point: "pump1".into(), celsius: 61.5 }).unwrap();
        child.try_wait().unwrap().is_some()
    });
    finish(child)
}

fn assert_only_temperature_is_measured(output: &Output, case: &str) {
    let printed = text(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{case}: {printed}");

    let warnings = printed.lines().filter(|line| line.starts_with("warning: "));
    assert_eq!(warnings.count(), 1, "{printed}");

    for expected in ["`secret` cannot be measured", "OWNERSHIP", "plant::Secret", "--types"] {
        assert!(printed.contains(expected), "{printed}");
    }

    let line: Value = serde_json::from_slice(&output.stdout).expect("one topic");
    assert_eq!(line["topic"], "temperature");
    assert!(line["samples"].as_u64() > Some(0), "{line}");
}

fn assert_nothing_is_measured(output: &Output, case: &str) {
    let printed = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{case}: {printed}");
    assert!(printed.contains("`secret` cannot be measured"), "{printed}");
    assert!(printed.contains("error: ") && output.stdout.is_empty(), "{printed}");
}

#[test]
fn types_that_are_given_are_used_to_measure() {
    let domain = free_domain();
    let bus = join(domain, "plant/pump1");
    let secret = RawTopic::new("secret", "plant::Secret", true);
    let writer = bus.raw_writer(&secret, &exclusive_qos()).unwrap();
    let dir = tempfile::tempdir().unwrap();
    let idl = "module plant { struct Secret { @key octet id; }; };";
    std::fs::write(dir.path().join("secret.idl"), idl).unwrap();
    let types = dir.path().display().to_string();
    let args = ["topic", "hz", "secret", "--types", &types, "--for", "300ms", "--json"];
    let mut child = start(&args, domain);
    until("it ends", || {
        // The payload is the CDR header and `id` = 7.
        writer.write(b"\0\x01\0\0\x07", now_ns(), None).unwrap();
        child.try_wait().unwrap().is_some()
    });

    let output = finish(child);
    let printed = text(&output.stderr);
    assert!(output.status.success() && !printed.contains("cannot be measured"), "{printed}");

    let line: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(line["samples"].as_u64() > Some(0), "{line}");
}

#[test]
fn ros_names_are_written_too() {
    let domain = free_domain();
    let bus = join(domain, "listener");
    let topic = RawTopic::new("rt/chatter", "std_msgs::msg::dds_::String_", false);
    let reader = bus.raw_reader(&topic, &Qos::reliable()).unwrap();
    let args = ["topic", "pub", "--ros", "/chatter", "std_msgs/msg/String", "{data: hi}"];
    let child = start(&[&args[..], &["--once", "--timeout", "40s"]].concat(), domain);
    let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("it comes");
    exits_with(0, &finish(child));

    // A CDR string is its length, its characters and a NUL.
    assert!(sample.payload.ends_with(b"\x03\0\0\0hi\0"), "{:?}", sample.payload);
}
