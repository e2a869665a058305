//! Time, QoS and the graph of a replay, as the users of rosbag2 expect them.

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, Peer, TIMEOUT, cli, query, text};

use super::{bag, imported, on, request, stop};

on_both_releases!(
    an_old_latched_message_delays_nothing,
    the_clock_is_the_simulated_one,
    each_writer_keeps_its_qos,
    a_replay_is_one_node_with_type_hashes,
);

fn an_old_latched_message_delays_nothing(release: &str) {
    let (_scratch, dir) = imported("latched");
    let period = ["--from", "2023-11-14T22:13:20.5Z", "--to", "2023-11-14T22:13:20.7Z"];
    for (options, texts) in [(&[][..], 1..21), (&["--order", "source"], 1..21), (&period, 10..14)] {
        let domain = free_domain();
        let listener = Peer::ros(release, domain, &["listener", "/chatter", "/tf_static"]);
        let replay = [&["replay", text(&dir), "--wait", "30"], options].concat();
        assert!(Child::spawn(&mut on(domain, &replay)).wait(2 * TIMEOUT).success());
        let received =
            request(&listener, &format!("take {} 1", texts.len()), "taken")["messages"].take();
        let texts: Vec<Value> = texts.map(|it| json!({ "data": it.to_string() })).collect();
        assert_eq!(
            received,
            json!({ "/chatter": texts, "/tf_static": [{ "transforms": [] }] }),
            "{options:?}"
        );
    }
}

#[test]
fn a_regex_matches_the_names_of_ros_and_of_the_bus() {
    let (_scratch, dir) = imported("latched");
    for regex in ["^/tf_static$", "^rt/tf_"] {
        let replay = ["replay", text(&dir), "--regex", regex, "--wait", "0"];
        let output = CommandOutput::of(&mut on(free_domain(), &replay)).succeeds();
        assert!(output.out.contains("tf_static") && !output.out.contains("chatter"), "{output}");
    }
}

fn the_clock_is_the_simulated_one(release: &str) {
    /// The times that the simulator can have.
    const SECONDS: std::ops::Range<f64> = 1000.0..1600.0;
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let dirs = ["simulated", "real"].map(|name| scratch.path().join(name));
    let simulator = Peer::ros(release, domain, &["simulator"]);
    let recorders = [
        Child::spawn(&mut on(
            domain,
            &["record", "--ros", "/point", "--use-sim-time", "-o", text(&dirs[0])],
        )),
        Child::spawn(&mut on(
            domain,
            &["record", "--ros", "/point", "/clock", "-o", text(&dirs[1])],
        )),
    ];
    request(&simulator, "publish 2", "published");
    recorders.into_iter().for_each(stop);
    let file = scratch.path().join("simulated.mcap");
    cli(&["export", "-d", text(&dirs[0]), "-o", text(&file)]).succeeds();
    let read = Peer::run_python("mcap_peer.py", &["read", text(&file)]);
    let is_simulated = |it: &&Value| SECONDS.contains(&(it["logged"].as_f64().unwrap() / 1e9));
    assert_eq!(read.iter().filter(is_simulated).count(), 20, "{read:?}");

    for dir in &dirs {
        let domain = free_domain();
        let follower = Peer::ros(release, domain, &["follower"]);
        CommandOutput::of(&mut on(
            domain,
            &["replay", text(dir), "--clock", "100", "--wait", "30"],
        ))
        .succeeds();
        let taken = request(&follower, "take", "taken");
        assert!(SECONDS.contains(&taken["seconds"].as_f64().unwrap()), "{taken}");
    }
}

fn each_writer_keeps_its_qos(release: &str) {
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let (dir, bag) = (scratch.path().join("run"), scratch.path().join("bag"));
    let mixed = Peer::ros(release, domain, &["mixed"]);
    let recorder =
        Child::spawn(&mut on(domain, &["record", "--ros", "/state", "/frames", "-o", text(&dir)]));
    request(&mixed, "publish", "published");
    stop(recorder);
    cli(&["export", "-d", text(&dir), "-o", text(&bag), "--bag"]).succeeds();
    let read = Peer::run_python("bag_peer.py", &["read", text(&bag)]);
    let count = |topic: &str| read.iter().filter(|message| message[0] == topic).count();
    let recorded = query(&dir, r#"SELECT count(*) n FROM "/state""#)[0]["n"].take();
    assert_eq!((json!(count("/state")), count("/frames")), (recorded, 2));

    let state: Vec<String> = (0..20).map(|number| format!("reliable {number}")).collect();
    for (path, dds) in [(&dir, "cyclone"), (&bag, "cyclone"), (&dir, "rustdds")] {
        let domain = free_domain();
        let user = Peer::ros(release, domain, &["demanding"]);
        let mut replay = on(domain, &["replay", text(path), "--dds", dds, "--wait", "30"]);
        let output = CommandOutput::of(replay.env("XDG_CACHE_HOME", scratch.path())).succeeds();
        let taken = request(&user, "take", "taken");
        assert_eq!(
            (&taken["state"], &taken["frames"]),
            (&json!(state), &json!(["latched"])),
            "{dds}"
        );
        if dds == "rustdds" {
            output.stderr_contains(&["USER_DATA"]);
        }
    }
}

fn a_replay_is_one_node_with_type_hashes(release: &str) {
    let (domain, scratch) = (free_domain(), tempfile::tempdir().unwrap());
    let dir = scratch.path().join("run");
    let robot = Peer::ros(release, domain, &["robot"]);
    // Without `--ros` the discovery data is recorded, too.
    let recorder = Child::spawn(&mut on(domain, &["record", "-o", text(&dir)]));
    request(&robot, "publish /custom", "published");
    stop(recorder);
    // It has no hashes.
    cli(&["import", &bag(scratch.path(), "latched"), "-d", text(&scratch.path().join("bag"))])
        .succeeds();

    for (name, topic) in [("run", "/custom"), ("bag", "/chatter")] {
        let (domain, dir) = (free_domain(), scratch.path().join(name));
        let listener = Peer::ros(release, domain, &["listener", topic]);
        let replay = Child::spawn(&mut on(domain, &["replay", text(&dir), "--loop"]));
        let graph = request(&listener, "graph", "graph");
        assert_eq!(graph["nodes"], json!(["tidewire_replay"]));
        assert_eq!(graph["hashes"], json!([true]));
        stop(replay);
    }
}
