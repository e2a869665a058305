//! The services of rosbag2's recorder and player, called from rclpy and as `rmw_cyclonedds` calls
//! them.
//!
//! The operator is a Python node that calls a service or publishes a text on the test's request.
//! The player plays [`record_latched`], which has the texts 1 to 20 on `/chatter` and one message
//! on `/tf_static`.

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, Peer, TIMEOUT, binary, recorded, scratch, text, until};

use super::{on_both_releases, record_latched, request, stop, tidewire_in};

on_both_releases!(rclpy_controls_the_player, rclpy_pauses_the_recorder);

/// When the 18th of the 20 messages on `/chatter` of [`record_latched`] was received.
const TIME_OF_18: i64 = 1_700_000_000_900_000_000;

/// Makes the calls in turn, each a service of `node` with its argument, and checks the one member
/// of each response.
#[track_caller]
fn assert_replies(operator: &Child, node: &str, calls: &[(&str, Value)]) {
    for (call, expected) in calls {
        let reply = request(operator, &format!("call /{node}/{call}"), "replied");
        assert_eq!(reply["value"], *expected, "{call}");
    }
}

/// Returns a `std_msgs/String` for each text.
fn string_messages(texts: &[&str]) -> Value {
    texts.iter().map(|text| json!({ "data": text })).collect()
}

/// Starts a Python node that speaks as `rmw_cyclonedds` does, and waits until it is ready.
fn start_on_rmw_cyclonedds(role: &str, domain: u16) -> Child {
    let node =
        Child::spawn(Peer::python("rmw_cyclonedds_peer.py").args([role, &domain.to_string()]));
    node.event("ready", TIMEOUT);
    node
}

fn rclpy_controls_the_player(release: &str) {
    let domain = free_domain();
    let (_scratch, dir) = record_latched();
    let listener = Peer::ros(release, domain, &["listener", "/chatter", "/tf_static"]);
    let operator = Peer::ros(release, domain, &["operator"]);
    let mut replay = tidewire_in(domain, &["replay", "--ros", "-d", text(&dir), "--start-paused"]);
    let mut replay =
        Child::spawn(replay.args(["--wait", "30", "--topic-types", "std_msgs/msg/String"]));

    let types = request(&operator, "services rosbag2_player", "services")["types"].take();
    assert_eq!(types["/rosbag2_player/seek"], "rosbag2_interfaces/srv/Seek");

    let calls = [
        ("is_paused", json!(true)),
        // A rate of 0 is refused.
        ("set_rate 0", json!(false)),
        ("get_rate", json!(1.0)),
        // This rate is so slow that nothing plays by itself.
        ("set_rate 1e-6", json!(true)),
        ("get_rate", json!(1e-6)),
        // These play the texts 1 to 3, and 18.
        ("play_next", json!(true)),
        ("burst 2", json!(2)),
        (&format!("seek {TIME_OF_18}"), json!(true)),
        ("play_next", json!(true)),
        // Stepping is refused while the player runs.
        ("resume", Value::Null),
        ("is_paused", json!(false)),
        ("play_next", json!(false)),
        // A burst without a limit plays the rest, and ends the player.
        ("toggle_paused", Value::Null),
        ("burst 0", json!(2)),
    ];
    assert_replies(&operator, "rosbag2_player", &calls);

    assert!(replay.wait(TIMEOUT).success());
    let received = request(&listener, "take 6 0", "taken")["messages"].take();
    let played = string_messages(&["1", "2", "3", "18", "19", "20"]);
    assert_eq!(received, json!({ "/chatter": played, "/tf_static": [] }));
}

fn rclpy_pauses_the_recorder(release: &str) {
    let domain = free_domain();
    let scratch = scratch();
    let dir = scratch.path().join("run");
    let operator = Peer::ros(release, domain, &["operator"]);
    let mut record =
        tidewire_in(domain, &["record", "--ros", "/tf_static", "--json", "-d", text(&dir)]);
    let mut recorder = Child::spawn(record.args(["--topic-types", "std_msgs/String"]));
    request(&operator, "connect", "connected");

    request(&operator, "publish before", "published");

    let calls = [("pause", Value::Null), ("is_paused", json!(true))];
    assert_replies(&operator, "rosbag2_recorder", &calls);
    request(&operator, "publish first", "published");
    request(&operator, "publish second", "published");

    let calls = [("resume", Value::Null), ("is_paused", json!(false))];
    assert_replies(&operator, "rosbag2_recorder", &calls);
    request(&operator, "publish after", "published");

    let report = recorder.finish(libc::SIGINT);
    let topics: Vec<&String> = report["topics"].as_object().unwrap().keys().collect();
    assert_eq!(topics, ["rt/chatter", "rt/tf_static"]);
    assert_eq!(report["details"]["skipped"], json!({ "rt/chatter": 2, "rt/tf_static": 1 }));
    let chatter = recorded::columns(&dir, "rt/chatter", &["data"]);
    assert_eq!(chatter, string_messages(&["before", "after"]));
    // The last latched message of the pause is kept.
    assert_eq!(recorded::count(&dir, "rt/tf_static"), 3);
}

#[test]
fn a_request_that_overtakes_its_clients_announcement_is_answered() {
    let domain = free_domain();
    let scratch = scratch();
    let operator = Peer::ros("kilted", domain, &["operator"]);
    let mut record = tidewire_in(domain, &["record", "--ros", "-d", text(scratch.path())]);
    // With this, Tidewire's request for a first sample is always too late, as it can be on a busy
    // machine.
    record
        .env("CYCLONEDDS_URI", "<Internal><PreEmptiveAckDelay>0s</PreEmptiveAckDelay></Internal>");
    let recorder = Child::spawn(&mut record);

    // One request in twenty overtakes on an idle machine, and one in three on a busy one.
    assert_replies(&operator, "rosbag2_recorder", &vec![("is_paused", json!(false)); 30]);
    stop(recorder);
}

#[test]
fn rclpy_takes_a_snapshot_also_on_rustdds() {
    let domain = free_domain();
    let scratch = scratch();
    let dir = scratch.path().join("run");
    let operator = Peer::ros("kilted", domain, &["operator"]);
    let mut record =
        tidewire_in(domain, &["record", "--ros", "--dds", "rustdds", "-d", text(&dir)]);
    let recorder =
        Child::spawn(record.args(["/chatter", "/tf_static", "--snapshot-duration", "1h"]));

    request(&operator, "connect", "connected");
    request(&operator, "publish kept", "published");

    // The recorder may not have taken the message when the first snapshot begins.
    until("a snapshot has the message", || {
        assert_replies(&operator, "rosbag2_recorder", &[("snapshot", json!(true))]);
        recorded::columns(&dir, "rt/chatter", &["data"]) == string_messages(&["kept"])
    });
    stop(recorder);
}

#[test]
fn a_client_on_rmw_cyclonedds_controls_the_player() {
    let domain = free_domain();
    let (_scratch, dir) = record_latched();
    let operator = start_on_rmw_cyclonedds("operator", domain);
    let mut replay = tidewire_in(domain, &["replay", "--ros", "-d", text(&dir), "--start-paused"]);
    let mut replay = Child::spawn(replay.args(["--wait", "0"]));

    // A request with other members might mean "later", and must not start the playback.
    operator.send_line("send /rosbag2_player/resume 60 0");
    let calls = [
        ("set_rate 2.5", json!(true)),
        ("get_rate", json!(2.5)),
        ("is_paused", json!(true)),
        ("stop", Value::Null),
    ];
    assert_replies(&operator, "rosbag2_player", &calls);

    assert!(replay.wait(TIMEOUT).success());
}

#[test]
fn a_client_of_lyrical_resumes_the_recorder_but_cannot_name_a_time() {
    let domain = free_domain();
    let scratch = scratch();
    let operator = start_on_rmw_cyclonedds("lyrical", domain);
    let recorder =
        Child::spawn(&mut tidewire_in(domain, &["record", "--ros", "-o", text(scratch.path())]));

    let calls = [
        ("pause", Value::Null),
        ("resume 60 0 0 \"\"", json!(3)),
        ("is_paused", json!(true)),
        ("resume 0 0 0 \"\"", json!(0)),
        ("is_paused", json!(false)),
    ];
    assert_replies(&operator, "rosbag2_recorder", &calls);
    stop(recorder);
}

#[test]
fn a_node_on_rmw_cyclonedds_describes_its_type() {
    let domain = free_domain();
    let scratch = scratch();
    let dir = scratch.path().join("run");
    let gripper = start_on_rmw_cyclonedds("gripper", domain);
    let recorder =
        Child::spawn(&mut tidewire_in(domain, &["record", "--ros", "/grip", "-d", text(&dir)]));

    gripper.event("described", TIMEOUT);
    request(&gripper, "publish", "published");
    let forces = || recorded::columns(&dir, "rt/grip", &["point", "force"]);
    until("the message has its column", || !forces()[0]["force"].is_null());
    stop(recorder);

    assert_eq!(forces(), json!([{ "point": "/gripper", "force": 2.5 }]));
}

#[test]
fn space_pauses_and_resumes_the_recorder() {
    let scratch = scratch();
    // Each step waits for a text, and then presses a key. The last key is Ctrl-C.
    let steps = json!([["started", " "], ["space resumes", " "], ["resumed", "\u{3}"]]);
    let mut terminal = Peer::python("terminal.py");
    terminal.arg(steps.to_string()).arg(binary()).args(["record", "-d", text(scratch.path())]);
    CommandOutput::of(terminal.env("TIDEWIRE_DOMAIN", free_domain().to_string())).succeeds();
}

#[test]
fn a_replay_selects_topics_by_type() {
    let (_scratch, dir) = record_latched();
    let replay = |options: &[&str]| {
        let mut replay = tidewire_in(
            free_domain(),
            &["replay", "-d", text(&dir), "--wait", "0", "--rate", "inf"],
        );
        CommandOutput::of(replay.args(options))
    };

    let output = replay(&["--exclude-topic-types", "std_msgs/*"]).succeeds();
    assert!(output.out.contains("tf_static") && !output.out.contains("chatter"), "{output}");

    replay(&["--topic-types", "std_msgs/msg/Strnig"])
        .stderr_contains(&["topic_types", "std_msgs/msg/String"]);
}
