//! Groups of a sharded cluster are added, drained and removed.
//!
//! Each group here has one recorder, so `groups.nodes[0]` is group `a`, and `groups.command(0, …)`
//! runs `tidewire cluster` against it. A write of [`all_points`] adds 64 rows to the table `load`,
//! which the groups divide by collection point and time.

use serde_json::Value;
use tidewire_tests::{EPOCH, Groups, Node, until};

use super::{HOUR, all_points, await_rows, load_lines};

const WEEK: i64 = 168 * HOUR;

/// Each group's name and rows, as the status has them.
fn rows_by_group(groups: &Groups) -> Vec<(String, u64)> {
    let status = groups.command(0, &["status", "--json"]).succeeds().json();
    let name_and_rows = |group: &Value| {
        (group["name"].as_str().unwrap().to_owned(), group["rows"].as_u64().unwrap())
    };
    status["groups"].as_array().unwrap().iter().map(name_and_rows).collect()
}

#[test]
fn a_new_group_takes_only_later_rows_and_a_removed_one_is_refused() {
    let mut groups = Groups::start(&[("a", 1)], &[]);
    groups.nodes[0].web().write_lines(load_lines(&all_points(), Some(EPOCH)));

    add_group_that_takes_later_rows(&mut groups);
    drain_and_remove_group(&mut groups);
    assert_removed_group_refuses_requests(&mut groups);
    reuse_name_of_removed_group(&mut groups);
    remove_lost_group(&mut groups);
}

/// Adds the group `b`, which owns rows from the next hour on, and writes on both sides of that
/// time.
fn add_group_that_takes_later_rows(groups: &mut Groups) {
    // The only group cannot be drained.
    groups.command(0, &["drain", "--group", "a"]).fails(1);
    let add = groups.command(0, &["add", "n4", "--group", "b"]).succeeds().out;
    assert!(add.contains("--group b") && add.contains("--join"), "{add}");

    groups.add("b", 1, &[]);
    let points_of_b = groups.points_of("b", EPOCH + HOUR).len() as u64;
    for time in [EPOCH + HOUR - 1, EPOCH + HOUR] {
        groups.nodes[1].web().write_lines(load_lines(&all_points(), Some(time)));
    }

    let expected = [("a".to_owned(), 192 - points_of_b), ("b".to_owned(), points_of_b)];
    assert_eq!(rows_by_group(groups), expected);
}

fn drain_and_remove_group(groups: &mut Groups) {
    groups.command(0, &["drain", "--group", "x"]).fails_with(1, &["x", "a, b"]);
    groups.command(0, &["remove", "--group", "b"]).fails_with(1, &["drain"]);

    groups.command(1, &["drain", "--group", "b", "--wait"]).succeeds();
    groups.command(0, &["drain", "--group", "a"]).fails(1);
    groups.nodes.iter().for_each(|node| await_rows(node, 192));

    // The group misses its own removal.
    groups.nodes[1].kill();
    groups.command(0, &["remove", "--group", "b"]).succeeds();
    assert_eq!(rows_by_group(groups), [("a".to_owned(), 192)]);
}

fn assert_removed_group_refuses_requests(groups: &mut Groups) {
    groups.nodes[1].start();
    let removed = groups.nodes[1].web();
    let is_refused = |path: &str, body: &str| {
        let (status, response) = removed.call(&format!("POST {path}"), &[], body);
        status == 503 && response.contains("group b was removed")
    };

    until("it refuses queries", || is_refused("/api/v1/sql", "SELECT * FROM load"));
    assert!(is_refused("/write", &load_lines(&all_points(), Some(EPOCH + 1))));
    assert_eq!(removed.call("GET /health", &[], "").0, 503);
    assert_eq!(rows_by_group(groups), [("a".to_owned(), 192)]);
}

fn reuse_name_of_removed_group(groups: &mut Groups) {
    let dir = groups.nodes.pop().unwrap().dir;
    std::fs::remove_dir_all(dir).unwrap();

    groups.add("b", 1, &[]);
    groups.nodes[1].web().write_lines(load_lines(&all_points(), Some(EPOCH + 9 * HOUR)));
    await_rows(&groups.nodes[0], 256);
}

/// A group that is lost for good takes its rows with it, but only on request.
fn remove_lost_group(groups: &mut Groups) {
    let lost = groups.points_of("b", EPOCH + 9 * HOUR).len();
    groups.nodes[1].kill();

    groups.command(0, &["remove", "--group", "b"]).fails(1);
    groups.command(0, &["remove", "--group", "b", "--lost"]).succeeds();
    await_rows(&groups.nodes[0], 256 - lost);
}

/// Writes all points with an idempotency key, and returns the number of rows that `load` then has.
fn write_and_count(groups: &Groups, key: &str, time: i64) -> String {
    let lines = load_lines(&all_points(), Some(time));
    until("it is acknowledged", || groups.nodes[0].endpoint().write(key, &lines));
    groups.nodes[0].web().sql("SELECT count(*) FROM load")
}

/// An event table would keep both copies of a row.
#[test]
fn a_retry_is_stored_once_when_its_rows_have_another_owner() {
    let mut groups = Groups::start(&[("a", 1)], &["--events", "load"]);

    // The new group takes over half of the rows that lie in the future.
    let future = EPOCH + 1_000_000 * HOUR;
    write_and_count(&groups, "past", EPOCH);
    write_and_count(&groups, "future", future);
    groups.add("b", 1, &[]);
    // The idempotency key that has moved with them is a row, too.
    let (_, rows_of_b) = rows_by_group(&groups)[1];
    assert_eq!(rows_of_b, groups.points_of("b", future).len() as u64 + 1);
    assert_eq!(
        [write_and_count(&groups, "past", EPOCH), write_and_count(&groups, "future", future)],
        ["128"; 2]
    );

    // The keys also survive a drain and a restart.
    write_and_count(&groups, "divided", future + 1);
    groups.command(0, &["drain", "--group", "b", "--wait"]).succeeds();
    groups.command(0, &["remove", "--group", "b"]).succeeds();
    groups.nodes[0].kill();
    groups.nodes[0].start();
    assert_eq!(write_and_count(&groups, "future", future), "192");
    assert_eq!(write_and_count(&groups, "divided", future + 1), "192");
}

#[test]
fn a_retry_after_a_drain_stores_the_part_that_had_failed() {
    let mut groups = Groups::start(&[("a", 1), ("b", 1)], &["--events", "load"]);
    let lines = load_lines(&all_points(), Some(EPOCH));
    until("a key is stored", || groups.nodes[0].endpoint().write("first", &lines));

    groups.nodes[1].kill();
    assert!(!groups.nodes[0].endpoint().write("second", &lines));
    groups.nodes[1].start();

    until("the drain begins", || groups.command(0, &["drain", "--group", "b"]).code == Some(0));
    groups.command(0, &["drain", "--group", "b", "--wait"]).succeeds();
    until("it is acknowledged", || groups.nodes[0].endpoint().write("second", &lines));

    assert_eq!(groups.nodes[0].web().sql("SELECT count(*) FROM load"), "128");
}

/// Checks the sum of `load` in SQL, and in InfluxQL the count and the first and last values of the
/// week from `start` on.
#[track_caller]
fn assert_week(node: &Node<'_>, start: i64, sum: u32, count_first_last: &str) {
    assert_eq!(node.web().sql("SELECT sum(value)::bigint FROM load"), sum.to_string());

    let end = start + WEEK;
    let statement = format!(
        "SELECT count(value), first(value), last(value) FROM load \
         WHERE time >= {start} AND time < {end} GROUP BY time(7d)"
    );
    let result = node.influxql(&statement);
    let row = result[0]["values"][0].as_array().unwrap();
    let values: Vec<String> =
        row[1..].iter().map(|cell| cell.as_f64().unwrap().to_string()).collect();
    assert_eq!(values.join(" "), count_first_last, "{result}");
}

#[test]
fn a_window_within_which_the_owners_change_is_rolled_up_in_parts() {
    let mut groups = Groups::start(&[("a", 1)], &["--rollup", "7d", "--rollup", "365d"]);
    let start = EPOCH / WEEK * WEEK - 60 * WEEK;
    // The value of a row is its hour within the week.
    let write = |groups: &Groups, hour: i64| {
        let point = |point| format!("load,point={point} value={hour} {}\n", start + hour * HOUR);
        groups.nodes[0].web().write_lines(all_points().iter().map(point).collect::<String>());
    };

    write(&groups, 1);
    groups.add("b", 1, &[]);
    for hour in [2, 3] {
        write(&groups, hour);
    }
    let (_, rows_of_b) = rows_by_group(&groups)[1];
    assert!(rows_of_b > 0, "the new group takes rows within the hour");

    let web = groups.nodes[0].web();
    let table = "tidewire.rollup_7d.load";
    until("both parts are built", || web.sql(&format!("SELECT sum(_rows) FROM {table}")) == "192");
    assert_eq!(web.sql(&format!("SELECT count(*) FROM {table}")), "128");
    let assert_three_hours = || assert_week(&groups.nodes[0], start, 64 * (1 + 2 + 3), "192 1 3");
    assert_three_hours();

    // Only the rollups are left, which a drain must not merge, overwrite or count twice.
    groups.nodes[0].influxql("DELETE FROM \"autogen\".\"load\"");
    assert_eq!(web.sql("SELECT count(*) FROM (SELECT value FROM load LIMIT 1)"), "0");
    assert_three_hours();
    groups.command(0, &["drain", "--group", "b", "--wait"]).succeeds();
    assert_three_hours();

    write(&groups, 4);
    // The rollups are built one after the other, and the check reads both.
    for table in [table, "tidewire.rollup_365d.load"] {
        until("late rows are added", || {
            web.sql(&format!("SELECT sum(_rows) FROM {table}")) == "256"
        });
    }
    assert_week(&groups.nodes[0], start, 64 * (1 + 2 + 3 + 4), "256 1 4");
}

#[test]
fn a_removed_first_group_acknowledges_nothing_when_it_wakes() {
    let groups = Groups::start(&[("a", 1), ("b", 1)], &[]);
    let own_rows = load_lines(&groups.points_of("a", EPOCH), Some(EPOCH));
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
    node.web().write_lines(load_lines(&all_points(), Some(EPOCH)));

    node.influxql("DELETE FROM load");
    node.web().write_lines(format!("load,point=p0 value=\"high\" {EPOCH}"));

    assert_eq!(node.web().sql("SELECT value FROM load"), "high");
}

#[test]
fn a_group_that_hears_from_no_other_acknowledges_nothing() {
    let groups = Groups::start(&[("a", 1), ("b", 1), ("c", 1)], &[]);
    let web = groups.nodes[2].web();
    web.write_lines(load_lines(&all_points(), Some(EPOCH)));
    let own_rows = load_lines(&groups.points_of("c", EPOCH), Some(EPOCH + 1));

    groups.nodes[..2].iter().for_each(|node| node.signal(libc::SIGSTOP));
    until("it refuses its own rows", || {
        let (status, response) = web.call("POST /write", &[], &own_rows);
        status == 503 && response.contains("reaches no other group")
    });

    groups.nodes[1].signal(libc::SIGCONT);
    until("one other group is enough", || web.call("POST /write", &[], &own_rows).0 == 204);
    groups.nodes[0].signal(libc::SIGCONT);
}
