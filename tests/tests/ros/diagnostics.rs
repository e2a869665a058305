//! A ROS 2 node reads what a detector finds in its messages.

use std::process::Command;

use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, Peer, TIMEOUT, root, tidewire};

use super::stop;

on_both_releases!(a_node_is_told_when_its_anomaly_begins_and_ends);

/// `motor.py`, in the environment of the other nodes.
fn motor(release: &str, domain: u16) -> Command {
    let nodes = Peer::ros_command(release, domain, &[]);
    let mut motor = Command::new(nodes.get_program());
    motor.arg("-B").arg(root().join("tests/interop/ros/motor.py"));
    motor.envs(nodes.get_envs().filter_map(|(name, value)| Some((name, value?))));
    motor
}

fn a_node_is_told_when_its_anomaly_begins_and_ends(release: &str) {
    let domain = free_domain();
    let mut detect = tidewire(&["detect", "--ros", "--live", "motor"]);
    detect.env("ROS_DOMAIN_ID", domain.to_string());
    detect.env_remove("TIDEWIRE_DOMAIN").env_remove("TIDEWIRE_DDS");
    let detector = Child::spawn(&mut detect);
    let told = Child::spawn(&mut motor(release, domain)).event("overheated", 3 * TIMEOUT);
    stop(detector);

    let began = &told["began"];
    assert!(began["level"] == 1 || began["level"] == 2, "{told}");
    assert_eq!(began["hardware_id"], "/base");
    assert_eq!(began["topic"], "/motor");
    assert!(began["fields"].as_str().unwrap().starts_with("temperature"), "{told}");
    assert!(began["message"].as_str().unwrap().starts_with("anomaly in temperature"), "{told}");

    let ended = &told["ended"];
    assert_eq!(ended["level"], 0, "{told}");
    for key in ["hardware_id", "incident", "start"] {
        assert_eq!(ended[key], began[key], "{key}");
    }
    assert_eq!(told["announced"], told["own"], "the type hash");
}
