//! Scenarios in which the vendor's program imitates a ROS 2 process, with its topic names, types
//! and announcements of nodes.

use serde_json::{Value, json};
use tidewire_bus::RawTopic;
use tidewire_bus::testing::free_domain;
use tidewire_idl::Encoding;
use tidewire_qos::Qos;

use super::tools::recorded;
use super::{NativePeer, Vendor, participant};
use crate::{Child, CommandOutput, TIMEOUT, cli, text, tidewire, until, wait_for};

impl Vendor {
    /// The peers' name for the type of `ros_discovery_info` on this vendor's DDS: with 24-byte
    /// GUIDs, as until Humble, or 16-byte ones.
    const fn graph_type(self) -> &'static str {
        match self {
            Self::FastDds => "Graph",
            Self::Cyclone010 => "Graph16",
        }
    }
}

/// Topics, types and nodes of a ROS 2 process, published exactly as its middleware does.
///
/// # Panics
/// A tool does not understand it.
pub fn a_ros_talker_is_understood(vendor: Vendor) {
    // Debian's Fast DDS 2.9.1 is built with assertions, and one of its statistics module ends the
    // process now and then when participants come and go quickly: that proves nothing about us.
    for _ in 0..3 {
        let Err(panic) = std::panic::catch_unwind(|| check_talker(vendor)) else { return };
        let message = panic.downcast_ref::<String>().map_or("", String::as_str);
        if vendor != Vendor::FastDds || !message.ends_with("its output ended") {
            std::panic::resume_unwind(panic);
        }
        eprintln!("the Fast DDS program has aborted; once more");
    }
    panic!("the Fast DDS program aborts every time");
}

/// Runs `tidewire` in one domain.
struct DomainTools {
    domain: String,
}

impl DomainTools {
    fn run(&self, args: &[&str]) -> CommandOutput {
        cli(&[args, &["--domain", &self.domain]].concat())
    }

    fn json(&self, args: &[&str]) -> Value {
        self.run(&[args, &["--json"]].concat()).succeeds().json()
    }

    fn start(&self, args: &[&str]) -> Child {
        Child::spawn(tidewire(args).args(["--domain", &self.domain]))
    }

    /// Repeats a command until it shows `node`. Each run discovers the peer anew, and on a busy
    /// machine may stop before it has heard of the nodes.
    fn run_until_shown(&self, args: &[&str], node: &str) -> CommandOutput {
        wait_for(&format!("{args:?} shows {node}"), || {
            let output = self.run(args);
            output.out.contains(node).then_some(output)
        })
        .succeeds()
    }
}

fn check_talker(vendor: Vendor) {
    let domain = free_domain();
    let Some(peer) = vendor.start_ros(domain) else { return };
    let tools = DomainTools { domain: domain.to_string() };
    announce_two_nodes(&peer, vendor);

    check_topics(&tools, vendor);
    check_nodes(&tools);
    check_samples(&tools, peer);
}

fn announce_two_nodes(peer: &NativePeer, vendor: Vendor) {
    peer.request("writer chatter rt/chatter String keep_last=20", "created");
    peer.request("writer imu rt/imu Imu best_effort keep_last=5", "created");
    peer.request("reader cmd rt/cmd String keep_last=10", "created");

    let create = format!(
        "writer graph ros_discovery_info {} transient_local keep_last=1",
        vendor.graph_type()
    );
    peer.request(&create, "created");
    peer.request("node / talker writers=chatter readers=cmd", "noted");
    peer.request("node /arm driver writers=imu", "noted");
    peer.request("write graph 0 1", "written");
}

fn check_topics(tools: &DomainTools, vendor: Vendor) {
    let string = json!("std_msgs/msg/String");
    let imu = json!("sensor_msgs/msg/Imu");
    let expected = [
        json!({ "topic": "/chatter", "type": string, "known": true }),
        json!({ "topic": "/cmd", "type": string, "known": true }),
        json!({ "topic": "/imu", "type": imu, "known": true }),
    ];
    // Discovery may take longer than the tool waits.
    until("all topics are listed by their ROS names", || {
        let list = tools.json(&["topic", "list", "--ros"]);
        let topics = list.as_array().into_iter().flatten();
        let printed = topics.map(|topic| {
            let known = &topic["type_known"];
            json!({ "topic": topic["topic"], "type": topic["type"], "known": known })
        });
        printed.eq(expected.iter().cloned())
    });

    let info = tools.run_until_shown(&["topic", "info", "rt/chatter", "--json"], "/talker").json();
    assert_eq!(info["writers"][0]["ros_node"], "/talker", "{info}");
    let info =
        tools.run_until_shown(&["topic", "info", "--ros", "/imu", "--json"], "/arm/driver").json();
    assert_eq!(info["writers"][0]["ros_node"], "/arm/driver", "{info}");
    assert_eq!(info["topic"], "/imu", "{info}");
    assert_eq!(info["type"], imu, "{info}");

    // Fast DDS is spared one participant, since each may make it abort.
    if vendor != Vendor::FastDds {
        let hz = tools.json(&["topic", "hz", "--ros", "chatter", "--for", "100ms"]);
        assert_eq!(hz["topic"], "/chatter", "{hz}");
    }
    let shown = tools.run_until_shown(&["topic", "info", "--ros", "chatter"], "/talker").out;
    assert!(shown.contains("topic: /chatter") && shown.contains("  /talker"), "{shown}");
}

fn check_nodes(tools: &DomainTools) {
    let nodes = tools.run_until_shown(&["node", "list", "--json"], "/talker").json();
    assert_eq!(nodes[0]["ros_nodes"], json!(["/talker", "/arm/driver"]), "{nodes}");

    let node = tools.run_until_shown(&["node", "info", "/arm/driver"], "/talker").out;
    assert!(
        node.contains("rt/imu") && node.contains("ROS 2 nodes: /talker, /arm/driver"),
        "{node}"
    );
}

/// Echoes and records what the peer writes, and ends the peer.
fn check_samples(tools: &DomainTools, peer: NativePeer) {
    let scratch = tempfile::tempdir().expect("the temporary directory can be written");
    let dir = scratch.path().join("recording");
    let mut recorder = tools.start(&["record", "--ros", "/chatter", "-o", text(&dir)]);
    let echo = tools.start(&["topic", "echo", "--ros", "/chatter", "-n", "20", "--json"]);
    peer.request("await chatter 2", "matched");

    // The tools create their readers for a writer that they have discovered, so they get the first
    // sample. That shows that all sides are ready for a burst.
    peer.request("write chatter 0 1", "written");
    assert_eq!(echo.json_line()["value"], json!({ "data": "Hello World: 0" }));
    until("the first sample is recorded", || !recorded(&dir, "rt/chatter").is_empty());

    peer.request("write chatter 1 19 gap_us=1000", "written");
    for i in 1..20 {
        let line = echo.json_line();
        assert_eq!(line["value"], json!({ "data": format!("Hello World: {i}") }));
    }
    until("all samples are recorded", || recorded(&dir, "rt/chatter").len() >= 20);
    recorder.stop(libc::SIGINT);
    let sent: Value = (0..20).map(|i| json!({ "data": format!("Hello World: {i}") })).collect();
    assert_eq!(crate::recorded::columns(&dir, "rt/chatter", &["data"]), sent);

    let echo = tools.start(&["topic", "echo", "rt/imu", "-n", "1", "--json"]);
    peer.request("await imu 1", "matched");
    peer.request("write imu 0 300 gap_us=5000", "written");
    let line = echo.json_line();
    let imu = &line["value"];
    let i = imu["header"]["stamp"]["sec"].as_i64().unwrap_or(-1);
    assert!(i >= 0, "{line}");
    assert_eq!(imu["header"]["frame_id"], "imu_link");
    assert_eq!(imu["orientation"]["w"], 1.0);
    assert_eq!(imu["orientation_covariance"][4], 0.25);
    assert_eq!(imu["angular_velocity"]["x"], 0.5 * i as f64);
    assert_eq!(imu["linear_acceleration"]["z"], 9.8125);
    peer.quit();
}

/// Our samples of a shipped ROS 2 type reach a subscription of a ROS 2 process.
///
/// # Panics
/// One differs.
pub fn a_ros_listener_receives_our_samples(vendor: Vendor) {
    let domain = free_domain();
    let Some(peer) = vendor.start_ros(domain) else { return };
    let bus = participant(domain);
    let types = tidewire_types::registry();
    let string = types.get("std_msgs/msg/String").expect("shipped");
    let topic = RawTopic::new("rt/chatter", &string.name, false);
    let writer = bus.raw_writer(&topic, &Qos::reliable()).expect("a writer");
    peer.request("reader r rt/chatter String keep_last=10", "created");
    writer.wait_for_readers(1, TIMEOUT).expect("their reader is found");
    peer.request("await r 1", "matched");

    for i in 0..20 {
        let json = json!({ "data": format!("Hello ROS: {i}") });
        let value = tidewire_idl::Value::from_json(&string, &json).expect("a string");
        let payload = tidewire_idl::encode(&string, &value, Encoding::XCDR1).expect("a string");
        super::exchange::write(&writer, &payload);
        assert_eq!(peer.received(1)[0]["value"], json);
    }
    peer.quit();
}
