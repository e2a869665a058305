//! Time, QoS and the graph of a replay, as the users of rosbag2 expect them.
//!
//! The tests replay to rclpy nodes what they have recorded from other nodes, exported or imported.

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, Peer, cli, query, text};

use super::{on_both_releases, read_bag, request, stop, tidewire_in, write_bag};

on_both_releases!(
    the_clock_is_the_simulated_one,
    each_writer_keeps_its_qos,
    a_replay_is_one_node_with_type_hashes,
);

fn the_clock_is_the_simulated_one(release: &str) {
    /// The times that the simulator can have.
    const SIMULATED_SECONDS: std::ops::Range<f64> = 1000.0..1600.0;

    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let [simulated, real] = ["simulated", "real"].map(|name| scratch.path().join(name));
    let simulator = Peer::ros(release, domain, &["simulator"]);

    // One recorder stamps its messages with the simulated time, and the other one records `/clock`.
    let with_sim_time = ["record", "--ros", "/point", "--use-sim-time", "-o", text(&simulated)];
    let with_clock = ["record", "--ros", "/point", "/clock", "-o", text(&real)];
    let recorders =
        [with_sim_time, with_clock].map(|args| Child::spawn(&mut tidewire_in(domain, &args)));
    request(&simulator, "publish 2", "published");
    recorders.into_iter().for_each(stop);

    let file = scratch.path().join("simulated.mcap");
    cli(&["export", "-d", text(&simulated), "-o", text(&file)]).succeeds();
    let read = Peer::run_python("mcap_peer.py", &["read", text(&file)]);
    let is_simulated =
        |message: &&Value| SIMULATED_SECONDS.contains(&(message["logged"].as_f64().unwrap() / 1e9));
    assert_eq!(read.iter().filter(is_simulated).count(), 20, "{read:?}");

    // The replays of both give a node the simulated time.
    for dir in [&simulated, &real] {
        let domain = free_domain();
        let follower = Peer::ros(release, domain, &["follower"]);
        let replay = ["replay", text(dir), "--clock", "100", "--wait", "30"];
        CommandOutput::of(&mut tidewire_in(domain, &replay)).succeeds();
        let taken = request(&follower, "take", "taken");
        assert!(SIMULATED_SECONDS.contains(&taken["seconds"].as_f64().unwrap()), "{taken}");
    }
}

/// The node `mixed` has writers of different QoS on each topic. The node `demanding` must get only
/// the reliable messages of `/state`, and the latched one of `/frames`.
fn each_writer_keeps_its_qos(release: &str) {
    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    let bag = scratch.path().join("bag");
    let mixed = Peer::ros(release, domain, &["mixed"]);
    let recorder = Child::spawn(&mut tidewire_in(
        domain,
        &["record", "--ros", "/state", "/frames", "-o", text(&dir)],
    ));
    request(&mixed, "publish", "published");
    stop(recorder);

    cli(&["export", "-d", text(&dir), "-o", text(&bag), "--bag"]).succeeds();
    let messages = read_bag(&bag);
    let count = |topic: &str| messages.iter().filter(|message| message.topic == topic).count();
    let recorded = query(&dir, r#"SELECT count(*) n FROM "/state""#)[0]["n"].take();
    assert_eq!(recorded, count("/state"));
    assert_eq!(count("/frames"), 2);

    let state: Vec<String> = (0..20).map(|number| format!("reliable {number}")).collect();
    for (path, dds) in [(&dir, "cyclone"), (&bag, "cyclone"), (&dir, "rustdds")] {
        let domain = free_domain();
        let user = Peer::ros(release, domain, &["demanding"]);
        let mut replay = tidewire_in(domain, &["replay", text(path), "--dds", dds, "--wait", "30"]);
        let output = CommandOutput::of(replay.env("XDG_CACHE_HOME", scratch.path())).succeeds();

        let taken = request(&user, "take", "taken");
        assert_eq!(taken["state"], json!(state), "{dds}");
        assert_eq!(taken["frames"], json!(["latched"]), "{dds}");
        if dds == "rustdds" {
            output.stderr_contains(&["USER_DATA"]);
        }
    }
}

fn a_replay_is_one_node_with_type_hashes(release: &str) {
    let domain = free_domain();
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    let robot = Peer::ros(release, domain, &["robot"]);
    // Without `--ros` the discovery data is recorded, too.
    let recorder = Child::spawn(&mut tidewire_in(domain, &["record", "-o", text(&dir)]));
    request(&robot, "publish /custom", "published");
    stop(recorder);
    // An imported bag, unlike the recording, has no type hashes.
    cli(&[
        "import",
        &write_bag(scratch.path(), "latched"),
        "-d",
        text(&scratch.path().join("bag")),
    ])
    .succeeds();

    for (name, topic) in [("run", "/custom"), ("bag", "/chatter")] {
        let domain = free_domain();
        let dir = scratch.path().join(name);
        let listener = Peer::ros(release, domain, &["listener", topic]);
        let replay = Child::spawn(&mut tidewire_in(domain, &["replay", text(&dir), "--loop"]));

        let graph = request(&listener, "graph", "graph");
        assert_eq!(graph["nodes"], json!(["tidewire_replay"]));
        assert_eq!(graph["hashes"], json!([true]));
        stop(replay);
    }
}
