//! What a bridge owes to the programs beside ROS 2 nodes: their backlog, and their types.

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Backend, Participant, Transports};
use tidewire_idl::TypeRegistry;
use tidewire_tests::{Child, Peer, TIMEOUT, free_port, text, until};

use super::{on, request, stop};

on_both_releases!(a_running_node_gets_the_backlog_and_another_host_the_type);

fn a_running_node_gets_the_backlog_and_another_host_the_type(release: &str) {
    let (at_robot, at_office) = (free_domain(), free_domain());
    let scratch = tempfile::tempdir().unwrap();
    let endpoint = format!("tcp/127.0.0.1:{}", free_port());
    let bridge = |domain, site: &str, side: &str| {
        let log = scratch.path().join(site);
        let args = ["bridge", "--site", site, side, &endpoint, "--durable", text(&log)];
        Child::spawn(&mut on(domain, &args))
    };
    let robot = Peer::ros(release, at_robot, &["robot"]);
    let listener = Peer::ros(release, at_office, &["listener", "/custom", "/tf_static"]);
    let robot_bridge = bridge(at_robot, "robot", "--connect");
    let office_bridge = bridge(at_office, "office", "--listen");
    until("the latched message crosses", || {
        request(&listener, "take 0 0", "taken")["messages"]["/tf_static"] != json!([])
    });

    stop(office_bridge);
    let sent = request(&robot, "publish /custom", "published");
    let office_bridge = bridge(at_office, "office", "--listen");
    let sent = &sent["messages"]["/custom"];
    let taken = request(&listener, &format!("take {} 0", sent.as_array().unwrap().len()), "taken");
    assert_eq!(taken["messages"]["/custom"], *sent);

    let dds_alone = Transports { dds: true, shm: false };
    let other_host = Participant::builder().domain(at_office).dds(Backend::Cyclone);
    let other_host = other_host.transports(dds_alone).build().unwrap();
    let topic = other_host.find_topic("rt/custom", TIMEOUT).unwrap();
    until("the bridge describes the type", || {
        let topics = other_host.topics();
        let listed = topics.iter().find(|it| it.name == topic.name);
        let ty = listed.and_then(|it| other_host.topic_type(it, &TypeRegistry::new(), TIMEOUT));
        ty.is_some_and(|ty| ty.name == topic.type_name)
    });
    [office_bridge, robot_bridge].into_iter().for_each(stop);
}
