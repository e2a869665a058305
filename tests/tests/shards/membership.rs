//! Groups are added, drained and removed.

use serde_json::Value;
use tidewire_tests::{EPOCH, Groups, until};

use super::{HOUR, all_points, await_rows, lines};

/// Each group's name and rows, as the status has them.
fn rows(groups: &Groups) -> Vec<(String, u64)> {
    let status = groups.command(0, &["status", "--json"]).succeeds().json();
    let own = |it: &Value| (it["name"].as_str().unwrap().to_owned(), it["rows"].as_u64().unwrap());
    status["groups"].as_array().unwrap().iter().map(own).collect()
}

#[test]
fn a_new_group_takes_only_later_rows_and_a_removed_one_is_refused() {
    let mut groups = Groups::start(&[("a", 1)], &[]);
    groups.nodes[0].web().write_lines(lines(&all_points(), Some(EPOCH)));
    groups.command(0, &["drain", "--group", "a"]).fails(1);
    let add = groups.command(0, &["add", "n4", "--group", "b"]).succeeds().out;
    assert!(add.contains("--group b") && add.contains("--join"), "{add}");
    groups.add("b", 1, &[]);
    let of_b = groups.points_of("b", EPOCH + HOUR).len() as u64;
    for time in [EPOCH + HOUR - 1, EPOCH + HOUR] {
        groups.nodes[1].web().write_lines(lines(&all_points(), Some(time)));
    }
    let expected = [("a".to_owned(), 192 - of_b), ("b".to_owned(), of_b)];
    assert_eq!(rows(&groups), expected);

    groups.command(0, &["drain", "--group", "x"]).fails_with(1, &["x", "a, b"]);
    groups.command(0, &["remove", "--group", "b"]).fails_with(1, &["drain"]);
    groups.command(1, &["drain", "--group", "b", "--wait"]).succeeds();
    groups.command(0, &["drain", "--group", "a"]).fails(1);
    groups.nodes.iter().for_each(|node| await_rows(node, 192));
    // It misses its own removal.
    groups.nodes[1].kill();
    groups.command(0, &["remove", "--group", "b"]).succeeds();
    assert_eq!(rows(&groups), [("a".to_owned(), 192)]);

    groups.nodes[1].start();
    let removed = groups.nodes[1].web();
    let is_refused = |path: &str, body: &str| {
        let (status, response) = removed.call(&format!("POST {path}"), &[], body);
        status == 503 && response.contains("group b was removed")
    };
    until("it refuses queries", || is_refused("/api/v1/sql", "SELECT * FROM load"));
    assert!(is_refused("/write", &lines(&all_points(), Some(EPOCH + 1))));
    assert_eq!(removed.call("GET /health", &[], "").0, 503);
    assert_eq!(rows(&groups), [("a".to_owned(), 192)]);

    // Its name is free again.
    let dir = groups.nodes.pop().unwrap().dir;
    std::fs::remove_dir_all(dir).unwrap();
    groups.add("b", 1, &[]);
    groups.nodes[1].web().write_lines(lines(&all_points(), Some(EPOCH + 9 * HOUR)));
    await_rows(&groups.nodes[0], 256);

    // A group that is lost for good takes its rows with it, but only on request.
    let lost = groups.points_of("b", EPOCH + 9 * HOUR).len();
    groups.nodes[1].kill();
    groups.command(0, &["remove", "--group", "b"]).fails(1);
    groups.command(0, &["remove", "--group", "b", "--lost"]).succeeds();
    await_rows(&groups.nodes[0], 256 - lost);
}

/// An event table would keep both copies of a row.
#[test]
fn a_retry_is_stored_once_when_its_rows_have_another_owner() {
    let mut groups = Groups::start(&[("a", 1)], &["--events", "load"]);
    let write = |groups: &Groups, key: &str, time: i64| {
        let lines = lines(&all_points(), Some(time));
        until("it is acknowledged", || groups.nodes[0].endpoint().write(key, &lines));
        groups.nodes[0].web().sql("SELECT count(*) FROM load")
    };
    // The new group takes over half of the rows that lie in the future.
    let future = EPOCH + 1_000_000 * HOUR;
    write(&groups, "past", EPOCH);
    write(&groups, "future", future);
    groups.add("b", 1, &[]);
    // Their key is a row, too.
    assert_eq!(rows(&groups)[1].1, groups.points_of("b", future).len() as u64 + 1);
    assert_eq!([write(&groups, "past", EPOCH), write(&groups, "future", future)], ["128"; 2]);
    write(&groups, "divided", future + 1);
    groups.command(0, &["drain", "--group", "b", "--wait"]).succeeds();
    groups.command(0, &["remove", "--group", "b"]).succeeds();
    groups.nodes[0].kill();
    groups.nodes[0].start();
    assert_eq!(write(&groups, "future", future), "192");
    assert_eq!(write(&groups, "divided", future + 1), "192");
}

#[test]
fn a_retry_after_a_drain_stores_the_part_that_had_failed() {
    let mut groups = Groups::start(&[("a", 1), ("b", 1)], &["--events", "load"]);
    let lines = lines(&all_points(), Some(EPOCH));
    until("a key is stored", || groups.nodes[0].endpoint().write("first", &lines));
    groups.nodes[1].kill();
    assert!(!groups.nodes[0].endpoint().write("second", &lines));
    groups.nodes[1].start();
    until("the drain begins", || groups.command(0, &["drain", "--group", "b"]).code == Some(0));
    groups.command(0, &["drain", "--group", "b", "--wait"]).succeeds();
    until("it is acknowledged", || groups.nodes[0].endpoint().write("second", &lines));
    assert_eq!(groups.nodes[0].web().sql("SELECT count(*) FROM load"), "128");
}

#[test]
fn a_window_within_which_the_owners_change_is_rolled_up_in_parts() {
    const WEEK: i64 = 168 * HOUR;
    let mut groups = Groups::start(&[("a", 1)], &["--rollup", "7d", "--rollup", "365d"]);
    let start = EPOCH / WEEK * WEEK - 60 * WEEK;
    let write = |groups: &Groups, hour: i64| {
        let point = |point| format!("load,point={point} value={hour} {}\n", start + hour * HOUR);
        groups.nodes[0].web().write_lines(all_points().iter().map(point).collect::<String>());
    };
    write(&groups, 1);
    groups.add("b", 1, &[]);
    for hour in [2, 3] {
        write(&groups, hour);
    }
    assert!(rows(&groups)[1].1 > 0, "the new group takes rows within the hour");

    let (web, table) = (groups.nodes[0].web(), "tidewire.rollup_7d.load");
    until("both parts are built", || web.sql(&format!("SELECT sum(_rows) FROM {table}")) == "192");
    assert_eq!(web.sql(&format!("SELECT count(*) FROM {table}")), "128");
    let check = |total: u32, values: &str| {
        assert_eq!(web.sql("SELECT sum(value)::bigint FROM load"), total.to_string());
        let end = start + WEEK;
        let statement = format!(
            "SELECT count(value), first(value), last(value) FROM load WHERE time >= {start} AND time < {end} GROUP BY time(7d)"
        );
        let result = groups.nodes[0].influxql(&statement);
        let row = result[0]["values"][0].as_array().unwrap();
        let row: Vec<String> = row[1..].iter().map(|it| it.as_f64().unwrap().to_string()).collect();
        assert_eq!(row.join(" "), values, "{result}");
    };
    check(384, "192 1 3");

    // Only the rollups are left, which a drain must not merge, overwrite or count twice.
    groups.nodes[0].influxql("DELETE FROM \"autogen\".\"load\"");
    assert_eq!(web.sql("SELECT count(*) FROM (SELECT value FROM load LIMIT 1)"), "0");
    check(384, "192 1 3");
    groups.command(0, &["drain", "--group", "b", "--wait"]).succeeds();
    check(384, "192 1 3");
    write(&groups, 4);
    // The rollups are built one after the other, and the check reads both.
    for table in [table, "tidewire.rollup_365d.load"] {
        until("late rows are added", || {
            web.sql(&format!("SELECT sum(_rows) FROM {table}")) == "256"
        });
    }
    check(640, "256 1 4");
}

#[test]
fn a_removed_first_group_acknowledges_nothing_when_it_wakes() {
    let groups = Groups::start(&[("a", 1), ("b", 1)], &[]);
    let own_rows = lines(&groups.points_of("a", EPOCH), Some(EPOCH));
    let first = &groups.nodes[0];
    first.web().write_lines(&own_rows);
    first.signal(libc::SIGSTOP);
    groups.command(1, &["remove", "--group", "a", "--lost"]).succeeds();
    first.signal(libc::SIGCONT);

    let (status, response) = first.web().call("POST /write", &[], &own_rows);
    assert!(status == 503 && response.contains("group a was removed"), "{status} {response}");
    assert_eq!(first.web().call("GET /health", &[], "").0, 503);
}

#[test]
fn a_table_that_is_deleted_in_all_groups_loses_its_types() {
    let groups = Groups::start(&[("a", 1), ("b", 1)], &[]);
    let node = &groups.nodes[0];
    node.web().write_lines(lines(&all_points(), Some(EPOCH)));
    node.influxql("DELETE FROM load");
    node.web().write_lines(format!("load,point=p0 value=\"high\" {EPOCH}"));
    assert_eq!(node.web().sql("SELECT value FROM load"), "high");
}

#[test]
fn a_group_that_hears_from_no_other_acknowledges_nothing() {
    let groups = Groups::start(&[("a", 1), ("b", 1), ("c", 1)], &[]);
    let web = groups.nodes[2].web();
    web.write_lines(lines(&all_points(), Some(EPOCH)));
    let own = lines(&groups.points_of("c", EPOCH), Some(EPOCH + 1));

    groups.nodes[..2].iter().for_each(|node| node.signal(libc::SIGSTOP));
    until("it refuses its own rows", || {
        let (status, response) = web.call("POST /write", &[], &own);
        status == 503 && response.contains("reaches no other group")
    });
    groups.nodes[1].signal(libc::SIGCONT);
    until("one other group is enough", || web.call("POST /write", &[], &own).0 == 204);
    groups.nodes[0].signal(libc::SIGCONT);
}
