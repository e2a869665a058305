//! With real ROS 2, on Fast DDS 3 (Kilted) and 2 (Jazzy): a robot is recorded, queried and
//! replayed, and every kind of writer reaches rclpy. The Python module's writers are tested in
//! `tests/python`.
//!
//! [`Peer::ros`] starts an rclpy node in a role, which then obeys the test's [`request`]s. The
//! `robot` publishes [`TOPICS`] and offers a service and an action, which the `panel` calls. A
//! `listener` collects the messages of the topics that it is given.
//!
//! The helpers at the top of this file serve the submodules, too.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Backend, Participant, RawTopic, TopicInfo, now_ns};
use tidewire_idl::{Codec, Encoding};
use tidewire_qos::Qos;
use tidewire_tests::{
    Child, CommandOutput, Peer, TIMEOUT, cli, free_port, query, text, tidewire, until,
};

const TOPICS: [&str; 6] = ["/chatter", "/imu", "/joint_states", "/custom", "/camera", "/tf_static"];

/// Makes two tests of each function that takes the name of a ROS 2 release.
macro_rules! on_both_releases {
    ($($test:ident),* $(,)?) => {
        mod kilted {
            $(#[test] fn $test() { super::$test("kilted") })*
        }
        mod jazzy {
            $(#[test] fn $test() { super::$test("jazzy") })*
        }
    };
}

mod bags;
mod bridge;
mod control;
mod diagnostics;
mod fleet;
mod foxglove;
mod record;
mod replay;
mod settings;
mod view;

on_both_releases!(
    a_robot_is_recorded_queried_and_replayed,
    a_robot_that_keeps_to_localhost_is_found,
    sequences_of_rust_programs_and_topic_pub_arrive,
    sequences_cross_a_bridge_and_services_do_not,
);

/// Returns a `tidewire` command that joins `domain` with the default DDS.
fn tidewire_in(domain: u16, args: &[&str]) -> Command {
    let mut command = tidewire(args);
    command.env("TIDEWIRE_DOMAIN", domain.to_string()).env_remove("TIDEWIRE_DDS");
    command
}

/// Sends a command to a Python node, and returns the `event` with which it answers.
fn request(node: &Child, command: &str, event: &str) -> Value {
    node.send_line(command);
    node.event(event, 2 * TIMEOUT)
}

fn stop(mut program: Child) {
    program.stop(libc::SIGINT);
}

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

/// Has the panel call the robot's service `brake` and its action `count`, and checks the results.
fn assert_calls_work(panel: &Child) {
    let called = request(panel, "call", "called");
    assert_eq!(called["braked"], true);
    assert_eq!(called["counted"], json!([0, 1, 1, 2]));
}

/// The listener of `topics` has exactly the messages in `sent`.
fn assert_received(listener: &Child, topics: &[&str], sent: &Value) {
    let count = |messages: &Value, topic: &str| messages[topic].as_array().unwrap().len();
    let counts: Vec<String> = topics.iter().map(|topic| count(sent, topic).to_string()).collect();
    let received = &request(listener, &format!("take {}", counts.join(" ")), "taken")["messages"];
    for topic in topics {
        assert_eq!(count(received, topic), count(sent, topic), "messages on {topic}");
        assert_eq!(received[topic], sent[topic], "{topic}");
    }
}

/// Topics of services on which a participant that is not ROS 2's has an endpoint. A recorder is a
/// proper client of one.
fn services_touched(bus: &Participant) -> Vec<String> {
    /// The vendor id of Fast DDS, with which the GUIDs of the ROS 2 nodes begin.
    const FAST_DDS: [u8; 2] = [1, 15];
    let topics = bus.topics().into_iter().filter(|topic| {
        let mut endpoints = topic.readers.iter().chain(&topic.writers);
        ["rq/", "rr/"].iter().any(|prefix| topic.name.starts_with(prefix))
            && !topic.name.contains("/get_type_description")
            && endpoints.any(|endpoint| endpoint.guid.prefix()[..2] != FAST_DDS)
    });
    topics.map(|topic| topic.name).collect()
}

fn join_domain(domain: u16, backend: Backend) -> Participant {
    Participant::builder().domain(domain).dds(backend).build().unwrap()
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

fn a_robot_that_keeps_to_localhost_is_found(release: &str) {
    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    let mut robot = Peer::ros_command(release, domain, &["robot"]);
    // With `FASTDDS_BUILTIN_TRANSPORTS` set, Fast DDS would not keep to localhost.
    robot
        .env("ROS_AUTOMATIC_DISCOVERY_RANGE", "LOCALHOST")
        .env_remove("FASTDDS_BUILTIN_TRANSPORTS");
    let robot = Child::spawn(&mut robot);
    robot.event("ready", TIMEOUT);

    let recorder = Child::spawn(&mut tidewire_in(domain, &["record", "--ros", "-o", text(&dir)]));
    let sent = request(&robot, "publish /chatter", "published")["messages"].take();
    stop(recorder);

    assert_eq!(query(&dir, r#"SELECT data FROM "rt/chatter" ORDER BY time"#), sent["/chatter"]);
}

/// Recordings of earlier releases hold requests, and so does one for which they were named.
#[test]
fn recorded_requests_are_replayed_only_by_name() {
    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    let robot = Peer::ros("kilted", domain, &["robot"]);
    let bus = join_domain(domain, Backend::Cyclone);
    let named = ["record", "--ros", "/tf_static", "rq/brake*", "-o", text(&dir)];
    let recorder = Child::spawn(&mut tidewire_in(domain, &named));

    // The test writes a request itself: a real client sends nothing while a recorder reads its
    // requests.
    let topic = RawTopic::new("rq/brakeRequest", "std_srvs::srv::dds_::SetBool_Request_", false);
    let client = bus.raw_writer(&topic, &Qos::reliable()).unwrap();
    client.wait_for_readers(2, TIMEOUT).unwrap();
    let set_true = b"\0\x01\0\0\x01\0\0\0";
    client.write(set_true, now_ns(), None).unwrap();
    let calls = || request(&robot, "calls", "calls")["calls"].as_array().unwrap().len();
    until("the service is called", || calls() == 1);
    request(&robot, "publish /tf_static", "published");
    stop(recorder);
    drop(client);

    // Patterns that merely match the requests do not play them.
    for patterns in
        [&[][..], &["--topics", "*"], &["--regex", "."], &["--regex", "rq/other|brake|tf"]]
    {
        let replay = [&["replay", text(&dir), "--wait", "0.5"], patterns].concat();
        CommandOutput::of(&mut tidewire_in(domain, &replay))
            .succeeds()
            .stderr_contains(&["not played", "'rq/*'"]);
    }
    assert_eq!(calls(), 1);

    // Patterns that name them call the service once more.
    for (expected, named) in [(2, ["--topics", "rq/*"]), (3, ["--regex", "other|rq/brake"])] {
        let replay = [&["replay", text(&dir), "--wait", "30"], &named[..]].concat();
        CommandOutput::of(&mut tidewire_in(domain, &replay)).succeeds();
        until("the service is called again", || calls() == expected);
    }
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

/// Writes a message of a built-in type once a reader is there. Keep the returned writer until the
/// message has arrived.
fn publish_from_rust(
    bus: &Participant,
    topic: &str,
    type_name: &str,
    message: &Value,
) -> tidewire_bus::RawWriter {
    let ty = tidewire_types::registry().get(type_name).unwrap();
    let codec = Codec::new(&ty).unwrap();
    let raw = RawTopic::new(format!("rt{topic}"), &ty.name, false);
    let writer = bus.raw_writer_of(&raw, &ty, &Qos::reliable()).unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();

    let value = codec.value_from_json(message).unwrap();
    writer.write(&codec.encode(&value, Encoding::default()).unwrap(), now_ns(), None).unwrap();
    writer
}

fn sequences_of_rust_programs_and_topic_pub_arrive(release: &str) {
    let domain = free_domain();
    let topics = ["/joint_states", "/camera"];
    let listener = Peer::ros(release, domain, &["listener", topics[0], topics[1]]);
    let header = json!({ "stamp": { "sec": 7, "nanosec": 9 }, "frame_id": "base" });
    let joints = json!({
        "header": header,
        "name": ["hip", "knee"], "position": [0.25, -1.5], "velocity": [], "effort": [],
    });
    let pixels: Vec<u8> = (0..240 * 960_u32).map(|i| (i % 251) as u8).collect();
    let image = |data: Value| {
        json!({
            "header": header, "height": 240, "width": 320,
            "encoding": "rgb8", "is_bigendian": 0, "step": 960, "data": data,
        })
    };
    // The listener reports the length and the checksum of the pixels.
    let received_image = image(json!({ "bytes": pixels.len(), "crc32": crc32fast::hash(&pixels) }));
    let mut sent = json!({ "/joint_states": [], "/camera": [] });
    let mut assert_arrives = |topic: &str, message: &Value| {
        sent[topic].as_array_mut().unwrap().push(message.clone());
        assert_received(&listener, &topics, &sent);
    };

    for backend in [Backend::Cyclone, Backend::RustDds] {
        let bus = join_domain(domain, backend);
        for (topic, ty, written, received) in [
            (topics[0], "sensor_msgs/msg/JointState", &joints, &joints),
            (topics[1], "sensor_msgs/msg/Image", &image(json!(pixels)), &received_image),
        ] {
            let _writer = publish_from_rust(&bus, topic, ty, written);
            assert_arrives(topic, received);
        }
    }

    let ty = "sensor_msgs/msg/JointState";
    let message = joints.to_string();
    let publish = ["topic", "pub", "--ros", topics[0], ty, &message, "--once", "--wait", "1"];
    CommandOutput::of(&mut tidewire_in(domain, &publish)).succeeds();
    assert_arrives(topics[0], &joints);
}

/// Waits until `bus` has found both ends of `/tf_static`, of which one is the bridge's.
fn await_bridge(bus: &Participant) {
    let is_bridged = |topic: &TopicInfo| !topic.readers.is_empty() && !topic.writers.is_empty();
    until("it has found the bridge", || {
        bus.topics().iter().any(|topic| topic.name == "rt/tf_static" && is_bridged(topic))
    });
}

fn sequences_cross_a_bridge_and_services_do_not(release: &str) {
    let topics = ["/joint_states", "/custom", "/camera", "/tf_static"];
    for is_durable in [false, true] {
        let robot_domain = free_domain();
        let office_domain = free_domain();
        let scratch = tempfile::tempdir().unwrap();
        let robot = Peer::ros(release, robot_domain, &["robot"]);
        let panel = Peer::ros(release, robot_domain, &["panel"]);
        let listener = Peer::ros(release, office_domain, &[&["listener"], &topics[..]].concat());
        let endpoint = format!("tcp/127.0.0.1:{}", free_port());
        let bridge = |domain, site: &str, side: &str| {
            let mut command = tidewire_in(domain, &["bridge", "--site", site, side, &endpoint]);
            if is_durable {
                command.arg("--durable").arg(scratch.path().join(site));
            }
            Child::spawn(&mut command)
        };
        let bridges = [
            bridge(office_domain, "office", "--listen"),
            bridge(robot_domain, "robot", "--connect"),
        ];
        // The latched message shows that the bridges are connected.
        until("the first message crosses", || {
            request(&listener, "take 0 0 0 0", "taken")["messages"]["/tf_static"] != json!([])
        });

        let sent = request(&robot, &format!("publish {}", topics.join(" ")), "published");
        assert_received(&listener, &topics, &sent["messages"]);

        let buses =
            [robot_domain, office_domain].map(|domain| join_domain(domain, Backend::Cyclone));
        assert_calls_work(&panel);
        for bus in &buses {
            await_bridge(bus);
            assert_eq!(services_touched(bus), [""; 0]);
        }
        bridges.into_iter().for_each(stop);
    }
}
