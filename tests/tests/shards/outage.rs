//! A whole group is down.

use serde_json::Value;
use tidewire_tests::{EPOCH, Groups, Peer, cli, text, until, with_secret};

use super::{all_points, await_rows, lines};

#[test]
fn the_other_groups_continue_and_no_result_is_silently_smaller() {
    let mut groups = Groups::start(&[("east", 1), ("west", 1)], &[]);
    let [east, west] = ["east", "west"].map(|group| groups.points_of(group, EPOCH));
    groups.nodes[1].web().write_lines(lines(&all_points(), Some(EPOCH)));
    groups.nodes[1].web().write_lines(format!("only_west,point={} value=1 {EPOCH}", west[0]));
    let by_key = |point: &str| format!("SELECT count(value + 0) FROM load WHERE point = '{point}'");
    let plan = |sql: &str| groups.nodes[0].web().sql(&format!("EXPLAIN {sql}"));
    let (one, all) = (plan(&by_key(&west[0])), plan("SELECT * FROM load"));
    assert!(one.contains("west") && !one.contains("east"), "{one}");
    assert!(all.contains("west") && all.contains("east"), "{all}");

    groups.nodes[1].kill();
    let (node, web) = (&groups.nodes[0], groups.nodes[0].web());
    web.write_lines(lines(&east, Some(EPOCH + 1)));
    assert_eq!(web.sql(&by_key(&east[0])), "2");
    let influxql = format!("SELECT count(value) FROM load WHERE point = '{}'", east[0]);
    assert_eq!(node.influxql(&influxql)[0]["values"][0][1], 2);

    let (url, present) = (format!("http://{}", node.http), (2 * east.len()).to_string());
    let count = "SELECT count(*) AS n FROM load";
    let fails = |(status, response): (u16, String)| {
        assert!(status == 503 && response.contains("west"), "{status} {response}");
    };
    fails(web.call("POST /write", &[], lines(&west, Some(EPOCH))));
    for sql in [&by_key(&west[0]), count, "SELECT * FROM only_west", "SHOW TABLES"] {
        fails(web.call("POST /api/v1/sql", &[], sql));
    }
    for influxql in ["SHOW MEASUREMENTS", "SHOW TAG VALUES WITH KEY = point", "DELETE FROM load"] {
        fails(web.call("POST /query", &["content-type: application/vnd.influxql"], influxql));
    }
    cli(&["query", "--server", &url, count]).fails_with(1, &["west"]);
    with_secret(&["query", "-d", text(&node.dir), count]).fails_with(1, &["west"]);
    Peer::run_python("shards_peer.py", &["outage", &node.http, "west", &present]);
    let partial = cli(&["query", "--server", &url, "--partial", "--json", count]).succeeds();
    assert_eq!(partial.stderr_contains(&["west"]).json()[0]["n"].to_string(), present);
    let status = groups.command(0, &["status", "--json"]).fails(1).json();
    let state = |group: &Value| format!("{} {}", group["name"], group["state"]).replace('"', "");
    let states: Vec<String> = status["groups"].as_array().unwrap().iter().map(state).collect();
    assert_eq!(states, ["east active", "west unavailable"]);

    // The coordinating group is not needed for the others' rows either, even by a recorder that starts without it.
    groups.nodes[0].kill();
    groups.nodes[1].start();
    let node = &groups.nodes[1];
    until("it accepts its own rows", || node.endpoint().write("k", &lines(&west, Some(EPOCH + 1))));
    assert_eq!(node.web().sql(&by_key(&west[0])), "2");
    groups.nodes[0].start();
    groups.nodes.iter().for_each(|node| await_rows(node, 128));
}

/// One group has stored its part and the key. After the drain it gets the whole request.
#[test]
fn the_retry_of_a_partly_stored_write_completes_it_after_a_drain() {
    let mut groups = Groups::start(&[("a", 1), ("b", 1)], &[]);
    let (of_a, request) = (groups.points_of("a", EPOCH), lines(&all_points(), Some(EPOCH)));
    groups.nodes[1].kill();
    let (status, _) = groups.nodes[0].web().call("POST /write", &["idempotency-key: k"], &request);
    assert_eq!(status, 503);
    groups.nodes[1].start();
    await_rows(&groups.nodes[0], of_a.len());
    groups.command(0, &["drain", "--group", "b", "--wait"]).succeeds();
    until("the retry is acknowledged", || groups.nodes[0].endpoint().write("k", &request));
    assert_eq!(groups.nodes[0].web().sql("SELECT count(*) FROM load"), "64");
}
