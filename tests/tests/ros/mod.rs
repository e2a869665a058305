//! Real ROS 2 with the full program: a robot is recorded, queried, exported and replayed.
//!
//! What the small program does with ROS 2 is tested in `launch/edge/tests/ros`, and the Python
//! module's writers in `tests/python`. [`tidewire_tests::ros`] describes the nodes. The helpers at
//! the top of this file serve the submodules, too.

mod bags;
mod diagnostics;
mod fleet;
mod foxglove;
mod replay;
mod settings;
mod view;

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tidewire_bus::Backend;
use tidewire_bus::testing::free_domain;
use tidewire_tests::ros::{
    assert_calls_work, assert_received, join_domain, request, services_touched, stop, tidewire_in,
};
use tidewire_tests::{
    Child, CommandOutput, Peer, cli, on_both_releases, query, scratch, text, until,
};

const TOPICS: [&str; 6] = ["/chatter", "/imu", "/joint_states", "/custom", "/camera", "/tf_static"];

on_both_releases!(a_robot_is_recorded_queried_and_replayed);

/// Has `bag_peer.py` write the MCAP file of a case, and returns its path.
fn write_bag(scratch: &Path, case: &str) -> String {
    let file = text(&scratch.join(format!("{case}.mcap"))).to_owned();
    Peer::run_python("bag_peer.py", &[case, &file]);
    file
}

/// Imports the file of a case. Returns the temporary directory, and the recording in it.
fn import_bag(case: &str) -> (tempfile::TempDir, PathBuf) {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    cli(&["import", &write_bag(scratch.path(), case), "-d", text(&dir)]).succeeds();
    (scratch, dir)
}

/// What the Python package `rosbags` reports of a message.
#[derive(Debug)]
struct BagMessage {
    topic: Value,
    type_name: Value,
    type_hash: Value,
}

fn read_bag(path: &Path) -> Vec<BagMessage> {
    let lines = Peer::run_python("bag_peer.py", &["read", text(path)]);
    lines
        .iter()
        .map(|line| BagMessage {
            topic: line[0].clone(),
            type_name: line[1].clone(),
            type_hash: line[2].clone(),
        })
        .collect()
}

/// Counts the messages of a topic in the recording `dir`.
fn count_messages(dir: &Path, topic: &str) -> Value {
    query(dir, &format!(r#"SELECT count(*) n FROM "{topic}""#))[0]["n"].take()
}

fn a_robot_is_recorded_queried_and_replayed(release: &str) {
    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    let robot = Peer::ros(release, domain, &["robot"]);
    let panel = Peer::ros(release, domain, &["panel"]);

    let recorder = Child::spawn(&mut tidewire_in(domain, &["record", "--ros", "-o", text(&dir)]));
    let sent = request(&robot, "publish", "published")["messages"].take();
    assert_calls_work(&panel);
    stop(recorder);

    assert_robot_is_queryable(&dir, &sent);
    assert_exported_bag_opens(&dir, &sent);
    assert_exported_mcap_opens(&dir, &sent);
    let listed = cli(&["info", text(&dir), "--json"]).succeeds().out;
    assert!(!listed.contains("\"rq/") && !listed.contains("\"rr/"), "{listed}");

    // The replay repeats the messages, but not the calls.
    request(&robot, "silence", "silent");
    let listener = Peer::ros(release, domain, &[&["listener"], &TOPICS[..]].concat());
    CommandOutput::of(&mut tidewire_in(domain, &["replay", text(&dir)])).succeeds();
    assert_received(&listener, &TOPICS, &sent);
    assert_calls_work(&panel);
    let calls = request(&robot, "calls", "calls");
    assert_eq!(calls["calls"], json!(["brake", "count", "brake", "count"]), "the panel's alone");
}

/// Queries the recording of the messages that the robot has `sent`.
fn assert_robot_is_queryable(dir: &Path, sent: &Value) {
    let imu = r#"SELECT count(*) n, sum(linear_acceleration.z) z FROM "rt/imu""#;
    assert_eq!(query(dir, imu), json!([{ "n": 100, "z": 4950.0 }]));
    let camera = r#"SELECT count(*) n, min(width) w FROM "rt/camera""#;
    assert_eq!(query(dir, camera), json!([{ "n": 5, "w": 1920 }]));
    let chatter = r#"SELECT data FROM "rt/chatter" ORDER BY time"#;
    assert_eq!(query(dir, chatter), sent["/chatter"]);
    assert_eq!(query(dir, r#"SELECT count(*) n FROM "rt/tf_static""#), json!([{ "n": 1 }]));

    // The type of this topic comes from the node.
    let custom = r#"SELECT point, sum(alignment_check) n FROM "/custom" GROUP BY point"#;
    assert_eq!(query(dir, custom), json!([{ "point": "/robot", "n": 190 }]));
}

/// Asserts that `rosbags` and Tidewire read an exported bag, with nothing but the definitions in
/// it.
fn assert_exported_bag_opens(dir: &Path, sent: &Value) {
    let bag = dir.with_file_name("bag");
    cli(&["export", "-d", text(dir), "-o", text(&bag), "--bag"]).succeeds();

    let messages = read_bag(&bag);
    for topic in TOPICS {
        let of_topic: Vec<_> = messages.iter().filter(|message| message.topic == topic).collect();
        assert_eq!(of_topic.len(), sent[topic].as_array().unwrap().len(), "{topic}");
        assert!(
            of_topic[0].type_hash.as_str().unwrap().starts_with("RIHS01_"),
            "{:?}",
            of_topic[0]
        );
    }

    let reimported = dir.with_file_name("again");
    cli(&["import", text(&bag), "-d", text(&reimported)]).succeeds();
    let feedback = r#"SELECT * FROM "/count/_action/feedback""#;
    assert_eq!(query(&reimported, feedback), query(dir, feedback));
}

/// Asserts that `mcap-ros2-support` reads an exported file, with nothing but the definitions in it.
fn assert_exported_mcap_opens(dir: &Path, sent: &Value) {
    let file = dir.with_extension("mcap");
    let topics = ["--topic", "/custom", "--topic", "/imu"];
    cli(&[&["export", "-d", text(dir), "-o", text(&file)], &topics[..]].concat()).succeeds();

    let read = Peer::run_python("mcap_peer.py", &["read", text(&file)]);
    let values =
        |topic| read.iter().filter(move |line| line["topic"] == topic).map(|line| &line["value"]);
    assert_eq!(json!(values("/imu").collect::<Vec<_>>()), sent["/imu"]);
    assert_eq!(values("/custom").nth(7).unwrap()["int32_values"], json!([7, -1]));
}

#[test]
fn no_command_takes_a_service_by_a_pattern() {
    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let _robot = Peer::ros("kilted", domain, &["robot"]);
    let panel = Peer::ros("kilted", domain, &["panel"]);
    let dir = scratch.path().join("run");
    let picture = scratch.path().join("view.rrd");
    let bus = join_domain(domain, Backend::Cyclone);
    let commands: [&[&str]; 4] = [
        &["record", "*", "-o", text(&dir)],
        &["topic", "hz", "*"],
        &["detect", "--live", "*"],
        &["view", "--save", text(&picture)],
    ];

    let running = commands.map(|args| Child::spawn(&mut tidewire_in(domain, args)));
    until("all of them read the robot", || {
        bus.topics()
            .iter()
            .any(|topic| topic.name == "rt/imu" && topic.readers.len() >= running.len())
    });

    assert_calls_work(&panel);
    assert_eq!(services_touched(&bus), [""; 0]);
    running.into_iter().for_each(stop);
}

#[test]
fn a_type_that_its_node_never_describes_is_reported() {
    for afterwards in ["end", "stay"] {
        let domain = free_domain();
        let scratch = scratch();
        let [dir, log, bag] = ["run", "log", "bag"].map(|name| scratch.path().join(name));
        let node = Peer::ros("kilted", domain, &["busy"]);
        let mut record = tidewire_in(domain, &["record", "--ros", "/custom", "-o", text(&dir)]);
        let recorder = Child::spawn(record.stderr(std::fs::File::create(&log).unwrap()));

        request(&node, &format!("publish {afterwards}"), "published");
        let warnings =
            || std::fs::read_to_string(&log).unwrap().matches("without its type").count();
        // The warning comes when the node ends, and otherwise at the latest when the recorder
        // stops.
        if afterwards == "end" {
            until("the warning", || warnings() > 0);
        }
        stop(recorder);

        assert!(warnings() > 0, "{afterwards}");
        assert_eq!(query(&dir, r#"SELECT count(*) n FROM "/custom""#), json!([{ "n": 20 }]));
        cli(&["export", "-d", text(&dir), "-o", text(&bag), "--bag"])
            .succeeds()
            .stderr_contains(&["has no schema"]);
    }
}
