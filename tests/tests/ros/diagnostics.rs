//! A ROS 2 node reads what a detector finds in its messages, as diagnostics.
//!
//! `tests/interop/ros/motor.py` lets its motor overheat, and reports the statuses that it received
//! when the anomaly began and ended.

use std::process::Command;

use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, Peer, TIMEOUT, root, tidewire};

use super::{on_both_releases, stop};

on_both_releases!(a_node_is_told_when_its_anomaly_begins_and_ends);

// The levels of `diagnostic_msgs/DiagnosticStatus`.
const OK: u8 = 0;
const WARN: u8 = 1;
const ERROR: u8 = 2;

/// Returns the command of `motor.py`, with the Python and the environment of a ROS 2 release.
fn motor_command(release: &str, domain: u16) -> Command {
    let ros = Peer::ros_command(release, domain, &[]);
    let mut motor = Command::new(ros.get_program());
    motor.arg("-B").arg(root().join("tests/interop/ros/motor.py"));
    motor.envs(ros.get_envs().filter_map(|(name, value)| Some((name, value?))));
    motor
}

fn a_node_is_told_when_its_anomaly_begins_and_ends(release: &str) {
    let domain = free_domain();
    let mut detect = tidewire(&["detect", "--ros", "--live", "motor"]);
    detect.env("ROS_DOMAIN_ID", domain.to_string());
    detect.env_remove("TIDEWIRE_DOMAIN").env_remove("TIDEWIRE_DDS");
    let detector = Child::spawn(&mut detect);

    let report = Child::spawn(&mut motor_command(release, domain)).event("overheated", 3 * TIMEOUT);
    stop(detector);

    let began = &report["began"];
    assert!(began["level"] == WARN || began["level"] == ERROR, "{report}");
    assert_eq!(began["hardware_id"], "/base");
    assert_eq!(began["topic"], "/motor");
    assert!(began["fields"].as_str().unwrap().starts_with("temperature"), "{report}");
    assert!(began["message"].as_str().unwrap().starts_with("anomaly in temperature"), "{report}");

    let ended = &report["ended"];
    assert_eq!(ended["level"], OK, "{report}");
    for key in ["hardware_id", "incident", "start"] {
        assert_eq!(ended[key], began[key], "{key}");
    }
    assert_eq!(report["announced"], report["own"], "the type hash");
}
