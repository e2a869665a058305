//! A whole group of a sharded cluster is down: requests that need it fail, and all others work.
//!
//! Each group has one recorder. The groups divide the 64 collection points of the table `load`.

use serde_json::Value;
use tidewire_tests::{EPOCH, Groups, Node, Peer, cli, text, until, with_secret};

use super::{all_points, await_rows, load_lines};

const COUNT_ALL: &str = "SELECT count(*) AS n FROM load";

/// Returns a query that needs only the group that owns `point`.
fn count_of_point(point: &str) -> String {
    format!("SELECT count(value + 0) FROM load WHERE point = '{point}'")
}

#[track_caller]
fn assert_west_is_missed((status, response): (u16, String)) {
    assert!(status == 503 && response.contains("west"), "{status} {response}");
}

/// Tries writes, SQL, InfluxQL and the command line on `node`. `west` has the points of the missing
/// group.
fn assert_requests_for_west_fail(node: &Node<'_>, west: &[String]) {
    let web = node.web();
    assert_west_is_missed(web.call("POST /write", &[], load_lines(west, Some(EPOCH))));
    for sql in [&count_of_point(&west[0]), COUNT_ALL, "SELECT * FROM only_west", "SHOW TABLES"] {
        assert_west_is_missed(web.call("POST /api/v1/sql", &[], sql));
    }
    for influxql in ["SHOW MEASUREMENTS", "SHOW TAG VALUES WITH KEY = point", "DELETE FROM load"] {
        assert_west_is_missed(web.call(
            "POST /query",
            &["content-type: application/vnd.influxql"],
            influxql,
        ));
    }

    let url = format!("http://{}", node.http);
    cli(&["query", "--server", &url, COUNT_ALL]).fails_with(1, &["west"]);
    with_secret(&["query", "-d", text(&node.dir), COUNT_ALL]).fails_with(1, &["west"]);
}

/// Asserts that a partial result has the remaining rows, and names the missing group.
fn assert_partial_results(node: &Node<'_>, remaining_rows: usize) {
    let present = remaining_rows.to_string();
    Peer::run_python("shards_peer.py", &["outage", &node.http, "west", &present]);

    let url = format!("http://{}", node.http);
    let partial = cli(&["query", "--server", &url, "--partial", "--json", COUNT_ALL]).succeeds();
    assert_eq!(partial.stderr_contains(&["west"]).json()[0]["n"].to_string(), present);
}

#[test]
fn the_other_groups_continue_and_no_result_is_silently_smaller() {
    let mut groups = Groups::start(&[("east", 1), ("west", 1)], &[]);
    let [east, west] = ["east", "west"].map(|group| groups.points_of(group, EPOCH));
    groups.nodes[1].web().write_lines(load_lines(&all_points(), Some(EPOCH)));
    groups.nodes[1].web().write_lines(format!("only_west,point={} value=1 {EPOCH}", west[0]));

    // A query of one point is planned for its group alone.
    let plan = |sql: &str| groups.nodes[0].web().sql(&format!("EXPLAIN {sql}"));
    let point_plan = plan(&count_of_point(&west[0]));
    let table_plan = plan("SELECT * FROM load");
    assert!(point_plan.contains("west") && !point_plan.contains("east"), "{point_plan}");
    assert!(table_plan.contains("west") && table_plan.contains("east"), "{table_plan}");

    // Without `west`, the rows of `east` are still written and read.
    groups.nodes[1].kill();
    let node = &groups.nodes[0];
    let web = groups.nodes[0].web();
    web.write_lines(load_lines(&east, Some(EPOCH + 1)));
    assert_eq!(web.sql(&count_of_point(&east[0])), "2");
    let influxql = format!("SELECT count(value) FROM load WHERE point = '{}'", east[0]);
    assert_eq!(node.influxql(&influxql)[0]["values"][0][1], 2);

    assert_requests_for_west_fail(node, &west);
    assert_partial_results(node, 2 * east.len());
    let status = groups.command(0, &["status", "--json"]).fails(1).json();
    let state = |group: &Value| format!("{} {}", group["name"], group["state"]).replace('"', "");
    let states: Vec<String> = status["groups"].as_array().unwrap().iter().map(state).collect();
    assert_eq!(states, ["east active", "west unavailable"]);

    // The coordinating group is not needed for the others' rows either, even by a recorder that
    // starts without it.
    groups.nodes[0].kill();
    groups.nodes[1].start();
    let node = &groups.nodes[1];
    until("it accepts its own rows", || {
        node.endpoint().write("k", &load_lines(&west, Some(EPOCH + 1)))
    });
    assert_eq!(node.web().sql(&count_of_point(&west[0])), "2");

    groups.nodes[0].start();
    groups.nodes.iter().for_each(|node| await_rows(node, 128));
}

/// One group has stored its part and the key. After the drain it gets the whole request.
#[test]
fn the_retry_of_a_partly_stored_write_completes_it_after_a_drain() {
    let mut groups = Groups::start(&[("a", 1), ("b", 1)], &[]);
    let points_of_a = groups.points_of("a", EPOCH);
    let request = load_lines(&all_points(), Some(EPOCH));

    groups.nodes[1].kill();
    let (status, _) = groups.nodes[0].web().call("POST /write", &["idempotency-key: k"], &request);
    assert_eq!(status, 503);
    groups.nodes[1].start();
    await_rows(&groups.nodes[0], points_of_a.len());

    groups.command(0, &["drain", "--group", "b", "--wait"]).succeeds();
    until("the retry is acknowledged", || groups.nodes[0].endpoint().write("k", &request));

    assert_eq!(groups.nodes[0].web().sql("SELECT count(*) FROM load"), "64");
}
