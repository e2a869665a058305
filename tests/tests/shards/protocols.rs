//! Every protocol and command sees all groups, from any recorder.
//!
//! The cluster has the groups `a` and `b`, which divide the collection points among them.
//! `tests/interop/shards_peer.py` has the clients of the protocols, and their checks.

use std::collections::BTreeSet;

use tidewire_tests::{Child, EPOCH, Groups, Peer, SECRET, text, tidewire, with_secret};

use super::{HOUR, all_points, load_lines};

#[test]
fn any_recorder_takes_writes_queries_and_subscriptions_by_every_protocol() {
    let groups = Groups::start(&[("a", 1), ("b", 3)], &[]);
    // The recorders of `b` have the indexes 1 to 3. This is the one after its leader.
    let follower = 1 + groups.leader("b") % 3;
    let addresses = [0, follower].map(|index| &*groups.nodes[index].http);

    Peer::run_python("shards_peer.py", &[&["protocols"], &addresses[..]].concat());

    let status = groups.nodes[0].endpoint().status();
    assert!(
        [0, 1].iter().all(|index| status["groups"][index]["rows"].as_u64() > Some(0)),
        "{status}"
    );
}

#[test]
fn alerts_and_queries_on_a_folder_see_all_groups() {
    let groups = Groups::start(&[("a", 1), ("b", 1)], &[]);
    let web = groups.nodes[0].web();
    let dir = text(&groups.nodes[0].dir);
    web.write_lines(load_lines(&all_points(), Some(EPOCH)));

    let count = with_secret(&["query", "-d", dir, "--json", "SELECT count(*) AS n FROM load"]);
    assert_eq!(count.succeeds().json()[0]["n"], 64);

    let rules = groups.dir.path().join("rules.yaml");
    let rule = "{query: 'SELECT point, max(value) AS top FROM load GROUP BY point', \
                when: top > 90, every: 100ms}";
    std::fs::write(&rules, format!("alerts: {{hot: {rule}}}")).unwrap();
    let start = |args: &[&str]| {
        let mut command = tidewire(args);
        Child::spawn(command.args(["-d", dir, "--json"]).env("TIDEWIRE_CLUSTER_SECRET", SECRET))
    };
    let mut alert = start(&["alert", text(&rules)]);
    let hourly =
        "SELECT date_bin(INTERVAL '1 hour', time) AS time, count(*) AS n FROM load GROUP BY 1";
    let stream = start(&["stream", hourly]);

    // One point of each group gets hot. These later rows also close the stream's first window.
    let hot = ["a", "b"].map(|group| groups.points_of(group, EPOCH).remove(0));
    for point in &hot {
        web.write_lines(format!("load,point={point} value=95 {}", EPOCH + 5 * HOUR));
    }

    let fired = hot.each_ref().map(|_| {
        let event = alert.json_line();
        assert_eq!(event["state"], "firing", "{event}");
        event["labels"]["point"].as_str().unwrap().to_owned()
    });
    assert_eq!(BTreeSet::from(fired), BTreeSet::from(hot));
    assert_eq!(stream.json_line()["row"]["n"], 64);
    alert.stop(libc::SIGINT);
}
