//! What `record --ros` takes from its options and its environment, and what it costs.
//!
//! The messages come from rclpy nodes, which publish on the test's request. The `robot` sends 100
//! messages on `/imu`, and 20 each on `/chatter` and `/custom`, whose `alignment_check` counts from
//! 0. The `busy` node sends `/custom` before it has described its type.

use std::collections::BTreeSet;

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawTopic, now_ns};
use tidewire_qos::Qos;
use tidewire_tests::{
    Child, Peer, cli, free_address, memory_kib, recorded, scratch, text, tidewire, until,
};

use super::{on_both_releases, request, stop, tidewire_in};

on_both_releases!(
    names_and_variables_are_those_of_ros,
    nodes_that_send_one_message_and_end_are_recorded,
    a_filter_waits_for_the_type_without_losing_messages,
    a_camera_takes_bounded_memory,
    a_camera_takes_bounded_memory_on_rustdds
);

fn names_and_variables_are_those_of_ros(release: &str) {
    let domain = free_domain();
    let scratch = scratch();
    let dir = scratch.path().join("run");
    let robot = Peer::ros(release, domain, &["robot"]);
    let mut record =
        tidewire(&["record", "--ros", "/imu", "/chatter", "/custom", "-o", text(&dir)]);
    record.args(["--filter", "/custom:=alignment_check >= 15", "--max-hz", "/imu:=0.001"]);
    record.env_remove("TIDEWIRE_DOMAIN").env("ROS_DOMAIN_ID", domain.to_string());
    let recorder = Child::spawn(record.env("AMENT_PREFIX_PATH", Peer::ros_prefix(release)));

    request(&robot, "publish /imu /chatter /custom", "published");
    stop(recorder);

    let counts = ["rt/imu", "rt/chatter", "rt/custom"].map(|topic| recorded::count(&dir, topic));
    assert_eq!(counts, [1, 20, 5]);
}

#[test]
fn a_rate_limit_for_a_misspelled_topic_is_reported() {
    let domain = free_domain();
    let scratch = scratch();
    let domain = domain.to_string();
    let dir = scratch.path().join("run");
    let options = ["--max-hz", "/scna:=1", "--for", "1s", "--domain", &domain, "-o", text(&dir)];

    let output = cli(&[&["record", "--ros"], &options[..]].concat()).succeeds();

    assert!(
        output.err.contains("--max-hz had no effect: no recorded topic is `/scna`"),
        "{output}"
    );
}

#[test]
fn the_recorder_of_a_launch_file_stops_while_a_ros_node_keeps_publishing() {
    let domain = free_domain();
    let scratch = scratch();
    let file = scratch.path().join("robot.yaml");
    let dir = scratch.path().join("runs");
    let nodes = "nodes:\n  recorder: {kind: record, params: {topics: [/clock]}}\n";
    std::fs::write(&file, format!("version: 1\ndomain: {domain}\n{nodes}")).unwrap();
    let _simulator = Peer::ros("kilted", domain, &["simulator"]);

    let output = cli(&["up", text(&file), "--for", "3s", "-o", text(&dir)]).succeeds();

    assert!(output.out.contains("rt/clock"), "{output}");
}

fn a_filter_waits_for_the_type_without_losing_messages(release: &str) {
    let domain = free_domain();
    let scratch = scratch();
    let dir = scratch.path().join("run");
    let node = Peer::ros(release, domain, &["busy"]);
    let mut record = tidewire_in(domain, &["record", "--ros", "/custom", "-o", text(&dir)]);
    // The rate limit applies to what the filter passes.
    record.args(["--filter", "/custom:=alignment_check >= 3", "--max-hz", "/custom:=0.001"]);
    let recorder = Child::spawn(&mut record);

    request(&node, "publish spin", "published");
    let values = || recorded::columns(&dir, "rt/custom", &["alignment_check"]);
    until("a message is recorded", || !values()[0]["alignment_check"].is_null());
    stop(recorder);

    assert_eq!(values(), json!([{ "alignment_check": 3 }]));
}

fn nodes_that_send_one_message_and_end_are_recorded(release: &str) {
    let domain = free_domain();
    let scratch = scratch();
    let dir = scratch.path().join("run");
    let mut record = tidewire_in(domain, &["record", "--ros", "/once", "-o", text(&dir)]);
    // Tidewire's request for a first sample has to precede this ACKNACK, on a machine of any speed.
    record
        .env("CYCLONEDDS_URI", "<Internal><PreEmptiveAckDelay>2s</PreEmptiveAckDelay></Internal>");
    let recorder = Child::spawn(&mut record);
    let node = Peer::ros(release, domain, &["once"]);

    request(&node, "publish 2", "published");
    request(&node, "at_once 20", "published");
    stop(recorder);

    let rows = recorded::rows(&dir, "rt/once");
    let distinct: BTreeSet<String> = rows.iter().map(|row| row["data"].to_string()).collect();
    assert_eq!(distinct.len(), 22, "{distinct:?}");
}

fn a_camera_takes_bounded_memory(release: &str) {
    check_memory_with_camera(release, "cyclone");
}

fn a_camera_takes_bounded_memory_on_rustdds(release: &str) {
    check_memory_with_camera(release, "rustdds");
}

fn check_memory_with_camera(release: &str, dds: &str) {
    let domain = free_domain();
    let scratch = scratch();
    let dir = scratch.path().join("run");
    let camera = Peer::ros(release, domain, &["camera"]);
    let recorder = Child::spawn(&mut tidewire_in(
        domain,
        &["record", "--ros", "/camera", "--dds", dds, "-o", text(&dir)],
    ));

    // The 100 images have 620 MB, which is more than the recorder may hold.
    request(&camera, "publish 100", "published");

    let heap_kib = memory_kib(recorder.pid(), "RssAnon").unwrap();
    assert!(heap_kib < 500 << 10, "{heap_kib} KiB");
    stop(recorder);
    assert_eq!(recorded::count(&dir, "rt/camera"), 100);
}

/// Like a node of Humble, the writer announces neither its type nor a hash of it.
#[test]
fn a_launch_file_finds_the_types_of_humble_in_the_workspace_and_bridges_them() {
    let [domain, office_domain] = [free_domain(), free_domain()];
    let scratch = scratch();
    let [install, file, runs, office] =
        ["install", "robot.yaml", "runs", "office"].map(|name| scratch.path().join(name));
    let messages = install.join("share/rover_msgs/msg");
    std::fs::create_dir_all(&messages).unwrap();
    std::fs::write(messages.join("Motor.msg"), "int32 rpm\n").unwrap();
    let endpoint = format!("tcp/{}", free_address());
    let bridge =
        format!("{{kind: bridge, params: {{site: robot, connect: '{endpoint}', send: [/motor]}}}}");
    std::fs::write(&file, format!("domain: {domain}\nnodes: {{bridge: {bridge}}}\n")).unwrap();

    let _recorder = Child::spawn(&mut tidewire_in(office_domain, &["record", "-o", text(&office)]));
    let listen = ["bridge", "--site", "office", "--listen", &endpoint, "--receive", "/*"];
    let _office = Child::spawn(&mut tidewire_in(office_domain, &listen));
    let mut up = tidewire(&["up", text(&file), "--for", "0", "-o", text(&runs)]);
    let robot = Child::spawn(up.env("AMENT_PREFIX_PATH", &install).env("ROS_DISTRO", "humble"));

    let node = Participant::builder().domain(domain).build().unwrap();
    let topic = RawTopic::new("rt/motor", "rover_msgs::msg::dds_::Motor_", false);
    let writer = node.raw_writer(&topic, &Qos::reliable()).unwrap();
    until("a message has crossed", || {
        writer.write(&[0, 1, 0, 0, 90, 0, 0, 0], now_ns(), None).unwrap();
        recorded::count(&office, "rt/motor") > 0
    });
    stop(robot);

    assert_eq!(recorded::columns(&office, "rt/motor", &["rpm"])[0], json!({ "rpm": 90 }));
}
