//! What `record --ros` takes from its options and its environment, and what it costs.

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, Peer, cli, memory_kib, query, text, tidewire};

use super::{on, request, stop};

on_both_releases!(
    names_and_variables_are_those_of_ros,
    nodes_that_send_one_message_and_end_are_recorded,
    a_camera_takes_bounded_memory,
    a_camera_takes_bounded_memory_on_rustdds
);

fn names_and_variables_are_those_of_ros(release: &str) {
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let dir = scratch.path().join("run");
    let robot = Peer::ros(release, domain, &["robot"]);
    let mut record =
        tidewire(&["record", "--ros", "/imu", "/chatter", "/custom", "-o", text(&dir)]);
    record.args(["--filter", "/custom:=alignment_check >= 15", "--max-hz", "/imu:=0.001"]);
    record.env_remove("TIDEWIRE_DOMAIN").env("ROS_DOMAIN_ID", domain.to_string());
    let recorder = Child::spawn(record.env("AMENT_PREFIX_PATH", Peer::ros_prefix(release)));
    request(&robot, "publish /imu /chatter /custom", "published");
    stop(recorder);
    let count =
        |topic: &str| query(&dir, &format!(r#"SELECT count(*) n FROM "{topic}""#))[0]["n"].take();
    assert_eq!(["/imu", "/chatter", "/custom"].map(count), [1, 20, 5]);
}

#[test]
fn a_rate_limit_for_a_misspelled_topic_is_reported() {
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let (domain, dir) = (domain.to_string(), scratch.path().join("run"));
    let options = ["--max-hz", "/scna:=1", "--for", "1s", "--domain", &domain, "-o", text(&dir)];
    let output = cli(&[&["record", "--ros"], &options[..]].concat()).succeeds();
    assert!(
        output.err.contains("--max-hz had no effect: no recorded topic is `/scna`"),
        "{output}"
    );
}

#[test]
fn the_recorder_of_a_launch_file_stops_while_a_ros_node_keeps_publishing() {
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let (file, dir) = (scratch.path().join("robot.yaml"), scratch.path().join("runs"));
    let nodes = "nodes:\n  recorder: {kind: record, params: {topics: [/clock]}}\n";
    std::fs::write(&file, format!("version: 1\ndomain: {domain}\n{nodes}")).unwrap();
    let _simulator = Peer::ros("kilted", domain, &["simulator"]);
    let output = cli(&["up", text(&file), "--for", "3s", "-o", text(&dir)]).succeeds();
    assert!(output.out.contains("rt/clock"), "{output}");
}

fn nodes_that_send_one_message_and_end_are_recorded(release: &str) {
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let dir = scratch.path().join("run");
    let mut record = on(domain, &["record", "--ros", "/once", "-o", text(&dir)]);
    // Tidewire's request for a first sample has to precede this ACKNACK, on a machine of any speed.
    record
        .env("CYCLONEDDS_URI", "<Internal><PreEmptiveAckDelay>2s</PreEmptiveAckDelay></Internal>");
    let (recorder, node) = (Child::spawn(&mut record), Peer::ros(release, domain, &["once"]));
    request(&node, "publish 2", "published");
    request(&node, "at_once 20", "published");
    stop(recorder);
    assert_eq!(query(&dir, r#"SELECT count(DISTINCT data) n FROM "/once""#), json!([{ "n": 22 }]));
}

fn a_camera_takes_bounded_memory(release: &str) {
    record_a_camera(release, "cyclone");
}

fn a_camera_takes_bounded_memory_on_rustdds(release: &str) {
    record_a_camera(release, "rustdds");
}

fn record_a_camera(release: &str, dds: &str) {
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let dir = scratch.path().join("run");
    let camera = Peer::ros(release, domain, &["camera"]);
    let recorder = Child::spawn(&mut on(
        domain,
        &["record", "--ros", "/camera", "--dds", dds, "-o", text(&dir)],
    ));
    // 620 MB.
    request(&camera, "publish 100", "published");
    let heap = memory_kib(recorder.pid(), "RssAnon").unwrap();
    assert!(heap < 500 << 10, "{heap} KiB");
    stop(recorder);
    assert_eq!(query(&dir, r#"SELECT count(*) n FROM "/camera""#), json!([{ "n": 100 }]));
}
