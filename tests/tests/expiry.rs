//! Retention deletes nothing because of a wrong clock or an outdated policy.
//!
//! Each test writes a row to `pump` that must stay, restarts a recorder, and waits until retention
//! has removed a row that is really too old.

use std::path::{Path, PathBuf};

use tidewire_store::store::now_ns;
use tidewire_tests::{FAKETIME_LIBRARY, Node, Server, cluster, free_address, until};

const SECOND: i64 = 1_000_000_000;
const DAY: i64 = 86_400 * SECOND;

fn row_count(node: &Node<'_>, table: &str) -> Option<u64> {
    let (_, csv) = Server::get_csv(&node.http, &format!("SELECT count(*) FROM {table}")).ok()?;
    csv.lines().nth(1)?.parse().ok()
}

/// Writes a row, and has it flushed into a file of its own.
fn write_flushed_row(node: &Node<'_>, table: &str, time: i64) {
    let lines = format!("{table} v=1 {time}\nflushed v=1 {time}");
    let key = rand::random::<u64>().to_string();
    until("the write is acknowledged", || node.endpoint().write(&key, &lines));
    node.influxql("DELETE FROM flushed");
}

/// Returns once retention has run on all of these recorders, whose limit is below 1,000 days.
fn await_expiry(nodes: &[Node<'_>]) {
    write_flushed_row(&nodes[0], "ancient", now_ns() - 1_000 * DAY);
    for node in nodes {
        until("an ancient row expires", || row_count(node, "ancient") == Some(0));
    }
}

/// A file with the offset of a recorder's clock. `None` if the test is skipped.
fn clock_400_days_ahead(dir: &Path) -> Option<PathBuf> {
    if !Path::new(FAKETIME_LIBRARY).exists() {
        tidewire_skip::skip_without_package("faketime");
        return None;
    }
    let file = dir.join("clock");
    std::fs::write(&file, "+400d").unwrap();
    Some(file)
}

#[test]
fn a_server_that_restarts_with_a_wrong_clock_keeps_its_rows() {
    let dir = tempfile::tempdir().unwrap();
    let Some(clock) = clock_400_days_ahead(dir.path()) else { return };
    let options = ["--http", &free_address(), "--keep", "30d"];
    let mut node = Node::started(None, dir.path().join("recording"), &options);
    write_flushed_row(&node, "pump", now_ns());
    node.server.take().unwrap().stop();

    node.clock = Some(clock);
    node.start();
    await_expiry(std::slice::from_ref(&node));

    assert_eq!(row_count(&node, "pump"), Some(1));
}

#[test]
fn a_replica_that_has_never_known_the_right_time_keeps_its_rows() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let Some(clock) = clock_400_days_ahead(dirs[2].path()) else { return };
    let mut nodes = cluster(None, &dirs, &["--keep", "30d"]);
    write_flushed_row(&nodes[0], "pump", now_ns());
    until("the replica has the row", || row_count(&nodes[2], "pump") == Some(1));
    nodes[2].server.take().unwrap().stop();

    // The replica also forgets which times it has seen.
    let _ = std::fs::remove_file(nodes[2].dir.join("expiry.json"));
    nodes[2].clock = Some(clock);
    nodes[2].start();
    await_expiry(&nodes);

    assert_eq!(row_count(&nodes[2], "pump"), Some(1));
}

#[test]
fn a_replica_that_returns_does_not_expire_by_the_policy_that_it_knew() {
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let mut nodes = cluster(None, &dirs, &["--keep", "30d"]);
    let set_retention = |node: &Node<'_>, duration: &str| {
        let request =
            format!("POST /query?q=ALTER+RETENTION+POLICY+autogen+ON+tidewire+DURATION+{duration}");
        until("the policy is changed", || !node.web().call(&request, &[], "").1.contains("error"));
    };
    write_flushed_row(&nodes[0], "joined", now_ns());
    until("all have joined", || nodes.iter().all(|node| row_count(node, "joined") == Some(1)));

    // The row will expire in 20 seconds, by the last policy that the replica hears of.
    set_retention(&nodes[0], "1h");
    let due = now_ns() + 20 * SECOND;
    write_flushed_row(&nodes[0], "pump", due - 3_600 * SECOND);
    until("the replica has the row", || row_count(&nodes[2], "pump") == Some(1));
    nodes[2].server.take().unwrap().stop();

    set_retention(&nodes[0], "INF");
    until("the row is an hour old", || now_ns() > due);
    nodes[2].start();
    await_expiry(&nodes);

    assert_eq!(row_count(&nodes[2], "pump"), Some(1));
}

/// Writes a row at the time of a server whose clock is behind by some days, and checks that it stays
/// after `set_clock` has corrected that.
fn check_row_outlives_a_step(days_behind: i64, set_clock: fn(&mut Node<'_>)) {
    let dir = tempfile::tempdir().unwrap();
    let Some(clock) = clock_400_days_ahead(dir.path()) else { return };
    std::fs::write(&clock, format!("-{days_behind}d")).unwrap();
    let mut node = Node {
        host: None,
        dir: dir.path().join("recording"),
        options: ["--http", &free_address(), "--keep", "30d"].map(str::to_owned).into(),
        clock: Some(clock.clone()),
        http: String::new(),
        server: None,
    };
    node.start();
    write_flushed_row(&node, "pump", now_ns() - days_behind * DAY);
    set_clock(&mut node);

    // Without its file, retention believes the new time at once and not after a day.
    node.server.take().unwrap().stop();
    std::fs::remove_file(node.dir.join("expiry.json")).unwrap();
    node.start();
    await_expiry(std::slice::from_ref(&node));

    assert_eq!(row_count(&node, "pump"), Some(1));
}

fn write_right_time(node: &Node<'_>) {
    // The file is replaced whole, since a running server may read it at any moment.
    let clock = node.clock.as_ref().unwrap();
    let new = clock.with_extension("new");
    std::fs::write(&new, "+0d").unwrap();
    std::fs::rename(new, clock).unwrap();
}

#[test]
fn the_time_that_a_clock_skips_while_a_server_runs_is_no_age() {
    check_row_outlives_a_step(100, |node| {
        write_right_time(node);
        let sql = format!("SELECT now() > to_timestamp_nanos({})", now_ns());
        until("the server has the right time", || {
            Server::get_csv(&node.http, &sql).is_ok_and(|(_, csv)| csv.ends_with("true\n"))
        });
    });
}

#[test]
fn a_run_with_an_unset_clock_ages_from_the_next_one_that_knows_the_time() {
    check_row_outlives_a_step(20_000, |node| {
        node.server.take().unwrap().stop();
        write_right_time(node);
        node.start();
    });
}
