//! With real ROS 2: a robot is recorded, replayed and bridged, and every kind of writer reaches
//! rclpy. [`tidewire_tests::ros`] describes the nodes.

mod bridge;
mod control;
mod record;
mod replay;
mod settings;

use std::path::PathBuf;

use serde_json::{Value, json};
use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Backend, Participant, RawTopic, TopicInfo, now_ns};
use tidewire_idl::{Codec, Encoding, Guid, InstanceState, KeyHash, Sample, SampleInfo};
use tidewire_qos::{Durability, History, Qos};
use tidewire_store::{Store, TopicMeta};
use tidewire_tests::ros::{
    assert_calls_work, assert_received, join_domain, request, services_touched, stop, tidewire_in,
};
use tidewire_tests::{
    Child, CommandOutput, Peer, Recording, TIMEOUT, free_port, on_both_releases, recorded, scratch,
    text, until,
};

on_both_releases!(
    a_robot_that_keeps_to_localhost_is_found,
    sequences_of_rust_programs_and_topic_pub_arrive,
    sequences_cross_a_bridge_and_services_do_not,
);

/// When the recording of [`record_latched`] begins: 2023-11-14T22:13:20Z.
const START: i64 = 1_700_000_000_000_000_000;

/// A message of a built-in type, with the times of its publication and its reception.
struct Message {
    value: Value,
    published: i64,
    received: i64,
}

/// Makes a recording with the texts 1 to 20 on `/chatter`, 50 ms apart, and a latched message on
/// `/tf_static` that was published an hour before them. Returns the temporary directory, and the
/// recording in it.
fn record_latched() -> (TempDir, PathBuf) {
    const HOUR: i64 = 3_600_000_000_000;
    let scratch = scratch();
    let dir = scratch.path().join("run");
    let store = Recording::open(&dir);

    let latched = Qos {
        durability: Durability::TransientLocal,
        history: History::KeepLast(1),
        ..Qos::reliable()
    };
    let transforms =
        Message { value: json!({ "transforms": [] }), published: START - HOUR, received: START };
    append(&store, "rt/tf_static", "tf2_msgs/msg/TFMessage", &latched, [transforms]);

    let texts = (1..=20_i64).map(|number| {
        let time = START + number * 50_000_000;
        Message { value: json!({ "data": number.to_string() }), published: time, received: time }
    });
    append(&store, "rt/chatter", "std_msgs/msg/String", &Qos::reliable(), texts);

    store.close().unwrap();
    (scratch, dir)
}

fn append(
    store: &Store,
    topic: &str,
    type_name: &str,
    qos: &Qos,
    messages: impl IntoIterator<Item = Message>,
) {
    let ty = tidewire_types::registry().get(type_name).unwrap();
    let codec = Codec::new(&ty).unwrap();
    let writer = Guid([3; 16]);
    let mut meta = TopicMeta { descriptor: Some((*ty).clone()), ..TopicMeta::raw(topic, &ty.name) };
    meta.add_writer(writer, qos);
    let id = store.register_topic(&meta).unwrap();

    for (sequence, message) in (1..).zip(messages) {
        let value = codec.value_from_json(&message.value).unwrap();
        let payload = codec.encode(&value, Encoding::XCDR1).unwrap().into();
        let info = SampleInfo {
            source_time: message.published,
            reception_time: message.received,
            writer,
            sequence,
            key: KeyHash::default(),
            state: InstanceState::Alive,
            point: "/talker".into(),
        };
        store.append(id, &Sample { info, payload }).unwrap();
    }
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

    assert_eq!(recorded::columns(&dir, "rt/chatter", &["data"]), sent["/chatter"]);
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
