use serde_json::json;
use tidewire_bus::RawTopic;
use tidewire_bus::testing::free_domain;
use tidewire_idl::Encoding;
use tidewire_qos::Qos;

use super::tools::recorded;
use super::{Vendor, participant};
use crate::{Child, TIMEOUT, cli, text, tidewire, until, wait_for};

impl Vendor {
    /// The peers' name for the type of `ros_discovery_info` on this vendor's DDS: with 24-byte GUIDs, as until Humble, or 16-byte
    /// ones.
    const fn graph(self) -> &'static str {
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
        let Err(panic) = std::panic::catch_unwind(|| talker(vendor)) else { return };
        let message = panic.downcast_ref::<String>().map_or("", String::as_str);
        if vendor != Vendor::FastDds || !message.ends_with("its output ended") {
            std::panic::resume_unwind(panic);
        }
        eprintln!("the Fast DDS program has aborted; once more");
    }
    panic!("the Fast DDS program aborts every time");
}

fn talker(vendor: Vendor) {
    let domain = free_domain();
    let Some(peer) = vendor.start_ros(domain) else { return };
    let number = domain.to_string();
    let on = ["--domain", &number];
    let tool = |args: &[&str]| cli(&[args, &on].concat()).succeeds();
    let json = |args: &[&str]| tool(&[args, &["--json"]].concat()).json();
    peer.request("writer chatter rt/chatter String keep_last=20", "created");
    peer.request("writer imu rt/imu Imu best_effort keep_last=5", "created");
    peer.request("reader cmd rt/cmd String keep_last=10", "created");
    let create =
        format!("writer graph ros_discovery_info {} transient_local keep_last=1", vendor.graph());
    peer.request(&create, "created");
    peer.request("node / talker writers=chatter readers=cmd", "noted");
    peer.request("node /arm driver writers=imu", "noted");
    peer.request("write graph 0 1", "written");

    let (string, imu) = (json!("std_msgs/msg/String"), json!("sensor_msgs/msg/Imu"));
    let expected = [
        json!({ "topic": "/chatter", "type": string, "known": true }),
        json!({ "topic": "/cmd", "type": string, "known": true }),
        json!({ "topic": "/imu", "type": imu, "known": true }),
    ];
    // Discovery may take longer than the tool waits.
    until("all topics are listed by their ROS names", || {
        let list = json(&["topic", "list", "--ros"]);
        let topics = list.as_array().into_iter().flatten();
        let printed = topics
            .map(|t| json!({ "topic": t["topic"], "type": t["type"], "known": t["type_known"] }));
        printed.eq(expected.iter().cloned())
    });

    // Each tool discovers the peer anew, and on a busy machine may stop before it has heard of the nodes.
    let discovered = |args: &[&str], node: &str| {
        wait_for(&format!("{args:?} shows {node}"), || {
            Some(cli(&[args, &on].concat())).filter(|output| output.out.contains(node))
        })
        .succeeds()
    };
    let info = discovered(&["topic", "info", "rt/chatter", "--json"], "/talker").json();
    assert_eq!(info["writers"][0]["ros_node"], "/talker", "{info}");
    let info = discovered(&["topic", "info", "--ros", "/imu", "--json"], "/arm/driver").json();
    assert_eq!(info["writers"][0]["ros_node"], "/arm/driver", "{info}");
    assert_eq!((&info["topic"], &info["type"]), (&json!("/imu"), &imu), "{info}");
    // One tool less for Fast DDS: see above.
    if vendor != Vendor::FastDds {
        let hz = json(&["topic", "hz", "--ros", "chatter", "--for", "100ms"]);
        assert_eq!(hz["topic"], "/chatter", "{hz}");
    }
    let shown = discovered(&["topic", "info", "--ros", "chatter"], "/talker").out;
    assert!(shown.contains("topic: /chatter") && shown.contains("  /talker"), "{shown}");

    let nodes = discovered(&["node", "list", "--json"], "/talker").json();
    assert_eq!(nodes[0]["ros_nodes"], json!(["/talker", "/arm/driver"]), "{nodes}");
    let node = discovered(&["node", "info", "/arm/driver"], "/talker").out;
    assert!(
        node.contains("rt/imu") && node.contains("ROS 2 nodes: /talker, /arm/driver"),
        "{node}"
    );

    let scratch = tempfile::tempdir().expect("the temporary directory can be written");
    let dir = scratch.path().join("recording");
    let start = |args: &[&str]| Child::spawn(tidewire(args).args(on));
    let mut recorder = start(&["record", "--ros", "/chatter", "-o", text(&dir)]);
    let echo = start(&["topic", "echo", "--ros", "/chatter", "-n", "20", "--json"]);
    peer.request("await chatter 2", "matched");
    std::thread::sleep(std::time::Duration::from_millis(500));
    peer.request("write chatter 0 20 gap_us=1000", "written");
    for i in 0..20 {
        let line = echo.json_line();
        assert_eq!(line["value"], json!({ "data": format!("Hello World: {i}") }));
    }
    until("all samples are recorded", || recorded(&dir, "rt/chatter").len() >= 20);
    recorder.stop(libc::SIGINT);
    let sql = "SELECT count(*) AS n, max(data) AS last FROM \"rt/chatter\"";
    assert_eq!(crate::query(&dir, sql), json!([{ "n": 20, "last": "Hello World: 9" }]));

    let echo = start(&["topic", "echo", "rt/imu", "-n", "1", "--json"]);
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
