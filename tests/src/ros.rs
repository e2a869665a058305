//! Helpers of the tests with real ROS 2, on Fast DDS 3 (Kilted) and 2 (Jazzy).
//!
//! [`Peer::ros`](crate::Peer::ros) starts an rclpy node in a role, which then obeys the test's
//! [`request`]s. The `robot` publishes topics and offers a service and an action, which the `panel`
//! calls. A `listener` collects the messages of the topics that it is given.

use std::process::Command;

use serde_json::{Value, json};
use tidewire_bus::{Backend, Participant};

use crate::{Child, TIMEOUT, tidewire};

/// Makes two tests of each function that takes the name of a ROS 2 release.
#[macro_export]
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

/// Returns a command of the binary that joins `domain` with the default DDS.
pub fn tidewire_in(domain: u16, args: &[&str]) -> Command {
    let mut command = tidewire(args);
    command.env("TIDEWIRE_DOMAIN", domain.to_string()).env_remove("TIDEWIRE_DDS");
    command
}

/// Sends a command to a Python node, and returns the `event` with which it answers.
pub fn request(node: &Child, command: &str, event: &str) -> Value {
    node.send_line(command);
    node.event(event, 2 * TIMEOUT)
}

pub fn stop(mut program: Child) {
    program.stop(libc::SIGINT);
}

/// Has the panel call the robot's service `brake` and its action `count`, and checks the results.
pub fn assert_calls_work(panel: &Child) {
    let called = request(panel, "call", "called");
    assert_eq!(called["braked"], true);
    assert_eq!(called["counted"], json!([0, 1, 1, 2]));
}

/// The listener of `topics` has exactly the messages in `sent`.
pub fn assert_received(listener: &Child, topics: &[&str], sent: &Value) {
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
pub fn services_touched(bus: &Participant) -> Vec<String> {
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

pub fn join_domain(domain: u16, backend: Backend) -> Participant {
    Participant::builder().domain(domain).dds(backend).build().unwrap()
}
