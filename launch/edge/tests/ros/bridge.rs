//! A durable bridge between two domains of ROS 2 nodes delivers its backlog after a restart, and
//! announces the types that it forwards.
//!
//! An rclpy robot publishes in one domain, and an rclpy listener in the other one, the office. The
//! listener answers `take N M` once it has that many messages of its two topics.

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Backend, Participant, Transports};
use tidewire_idl::TypeRegistry;
use tidewire_tests::{Child, Peer, TIMEOUT, free_port, text, until};

use super::{on_both_releases, request, stop, tidewire_in};

on_both_releases!(a_running_node_gets_the_backlog_and_another_host_the_type);

/// Waits until a participant without shared memory or IDL gets the type of `/custom` from
/// discovery.
fn await_type_on_other_host(domain: u16) {
    let dds_alone = Transports { dds: true, shm: false };
    let other_host = Participant::builder().domain(domain).dds(Backend::Cyclone);
    let other_host = other_host.transports(dds_alone).build().unwrap();
    let topic = other_host.find_topic("rt/custom", TIMEOUT).unwrap();

    until("the bridge describes the type", || {
        let topics = other_host.topics();
        let listed = topics.iter().find(|info| info.name == topic.name);
        let ty = listed.and_then(|info| other_host.topic_type(info, &TypeRegistry::new(), TIMEOUT));
        ty.is_some_and(|ty| ty.name == topic.type_name)
    });
}

fn a_running_node_gets_the_backlog_and_another_host_the_type(release: &str) {
    let robot_domain = free_domain();
    let office_domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let endpoint = format!("tcp/127.0.0.1:{}", free_port());
    let start_bridge = |domain, site: &str, side: &str| {
        let log = scratch.path().join(site);
        let args = ["bridge", "--site", site, side, &endpoint, "--durable", text(&log)];
        Child::spawn(&mut tidewire_in(domain, &args))
    };
    let robot = Peer::ros(release, robot_domain, &["robot"]);
    let listener = Peer::ros(release, office_domain, &["listener", "/custom", "/tf_static"]);
    let robot_bridge = start_bridge(robot_domain, "robot", "--connect");
    let office_bridge = start_bridge(office_domain, "office", "--listen");
    until("the latched message crosses", || {
        request(&listener, "take 0 0", "taken")["messages"]["/tf_static"] != json!([])
    });

    // The robot publishes while the office's bridge is down.
    stop(office_bridge);
    let sent = request(&robot, "publish /custom", "published");
    let office_bridge = start_bridge(office_domain, "office", "--listen");

    let sent = &sent["messages"]["/custom"];
    let taken = request(&listener, &format!("take {} 0", sent.as_array().unwrap().len()), "taken");
    assert_eq!(taken["messages"]["/custom"], *sent);
    await_type_on_other_host(office_domain);

    [office_bridge, robot_bridge].into_iter().for_each(stop);
}
