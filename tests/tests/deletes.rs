//! Deletion together with rollups, retention, tiers and tokens, through the command and a real
//! server.
//!
//! Every server keeps hourly rollups: tables with the aggregates of each hour, from which queries
//! are answered where possible. Values are chosen so that a sum shows which rows are left.

use std::path::Path;

use tidewire_tests::{EPOCH, Recording, Server, cli, text, until};
use tidewire_types::sensor::Reading;

const HOUR: i64 = 3_600_000_000_000;

/// Two days of the topic `readings`, with two points and three channels. Channel `c0` has the value
/// 1, `c1` 10 and `c2` 100.
fn record_readings(dir: &Path) {
    let store = Recording::open(dir);
    Recording::append(&store, "readings", 48 * 6, HOUR / 6, |index| Reading {
        point: format!("p{}", index % 2),
        channel: format!("c{}", index % 3),
        value: 10_f64.powi(index as i32 % 3),
    });
    store.close().unwrap();
}

fn serve_with_rollups(dir: &Path, options: &[&str]) -> Server {
    Server::serve_with(dir, &[&["--http", "127.0.0.1:0", "--rollup", "1h"], options].concat())
}

/// Runs a statement that must succeed. `parameters` is the query string of the request.
fn run_influxql(server: &Server, parameters: &str, statement: &str) {
    let request = format!("POST /query?{parameters}");
    let (status, response) =
        server.call(&request, &["content-type: application/vnd.influxql"], statement);
    assert!(status == 200 && !response.contains("error"), "{statement}: {response}");
}

/// Waits until the rollup of a table has this sum of `value`.
fn await_rollup_sum(server: &Server, table: &str, sum: &str) {
    let query = format!("SELECT sum(sum_value) FROM \"tidewire.rollup_1h.{table}\"");
    until(&format!("the rollup of {table} has {sum}"), || server.sql(&query) == sum);
}

fn write_half_hourly(server: &Server, table: &str, values: &[&str]) {
    let line =
        |(index, value)| format!("{table},host=a value={value} {}\n", EPOCH + index * HOUR / 2);
    server.write_lines((0..).zip(values).map(line).collect::<String>());
}

#[test]
fn samples_are_deleted_by_their_key_from_files_tiers_and_rollups() {
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("run");
    let tier = scratch.path().join("tier");
    record_readings(&dir);
    let server = serve_with_rollups(&dir, &[]);
    // Each channel has 96 samples, half of them from each point.
    await_rollup_sum(&server, "readings", "10656");

    run_influxql(&server, "", "DELETE FROM readings WHERE channel = 'c2' AND point = 'p0'");
    // `value + 0` is not in the rollup.
    let sums = "SELECT sum(value), sum(value + 0) FROM readings";
    assert_eq!(server.sql(sums), "5856,5856");
    await_rollup_sum(&server, "readings", "5856");
    server.stop();

    // The other half of `c2` is deleted from the tier without a server, and `c1` with one.
    cli(&["tier", "-d", text(&dir), "--to", text(&tier), "--older", "1d"]).succeeds();
    let delete =
        ["delete", "-d", text(&dir), "--json", "--table", "readings", "--where", "channel = 'c2'"];
    assert_eq!(cli(&[&delete[..], &["--dry-run"]].concat()).succeeds().json()["samples"], 48);
    assert_eq!(cli(&delete).succeeds().json()["samples"], 48);
    let server = serve_with_rollups(&dir, &[]);
    assert_eq!(server.sql(sums), "1056,1056");

    run_influxql(&server, "", "DELETE FROM readings WHERE channel =~ /1$/");
    assert_eq!(server.sql(sums), "96,96");
    await_rollup_sum(&server, "readings", "96");
    server.stop();

    cli(&["tier", "-d", text(&dir), "--back"]).succeeds();
    cli(&["verify", text(&dir)]).succeeds();
    assert_eq!(serve_with_rollups(&dir, &[]).sql(sums), "96,96");
}

#[test]
fn only_a_statement_that_names_the_retention_policy_keeps_rollups() {
    let dir = tempfile::tempdir().unwrap();
    let server = serve_with_rollups(dir.path(), &[]);
    for table in ["named", "by_rp"] {
        write_half_hourly(&server, table, &["1", "2", "4"]);
    }

    run_influxql(&server, "", r#"DELETE FROM "autogen"."named""#);
    run_influxql(&server, "rp=autogen", "DELETE FROM by_rp");

    // The rollup still has the sum of the deleted rows.
    assert_eq!(server.sql("SELECT sum(value) FROM named"), "7");
    assert_eq!(server.sql("SELECT count(*) FROM named"), "0");
    let (_, response) = server.call("GET /query?q=SELECT+sum(value)+FROM+by_rp", &[], "");
    assert_eq!(response.trim(), r#"{"results":[{"statement_id":0}]}"#);
}

#[test]
fn rollups_serve_expired_rows_for_a_narrow_token_and_after_a_repair() {
    let dir = tempfile::tempdir().unwrap();
    let server = serve_with_rollups(dir.path(), &[]);
    for table in ["pump1", "pump22"] {
        write_half_hourly(&server, table, &["1", "2", "4"]);
    }
    server.stop();
    cli(&["compact", text(dir.path())]).succeeds();

    // The pattern keeps the rows of `pump1`, but not those of `pump22`.
    let options = ["--keep", "1d", "--keep", "pump?=100y"];
    let server = serve_with_rollups(dir.path(), &options);
    until("the rows expire", || server.sql("SELECT count(*) FROM pump22") == "0");
    assert_eq!(server.sql("SELECT count(*) FROM pump1"), "3");
    server.stop();

    std::fs::remove_dir_all(dir.path().join("index")).unwrap();
    cli(&["repair", text(dir.path())]);
    let token =
        cli(&["token", "add", "narrow", "-d", text(dir.path()), "--read", "pump22"]).succeeds().out;
    let token = format!("authorization: Bearer {}", token.split_whitespace().last().unwrap());
    let server = serve_with_rollups(dir.path(), &options);
    let sum = |table| {
        server.call(
            "POST /api/v1/sql?format=csv",
            &[&token],
            format!("SELECT sum(value) AS s FROM {table}"),
        )
    };

    assert_eq!(sum("pump22"), (200, "s\n7\n".into()));
    assert_ne!(sum("pump1").0, 200);
    assert_ne!(sum("\"tidewire.rollup_1h.pump1\"").0, 200);
}

#[test]
fn a_sum_that_a_rollup_cannot_represent_comes_from_the_rows() {
    let dir = tempfile::tempdir().unwrap();
    let server = serve_with_rollups(dir.path(), &[]);
    // The sum of the first hour overflows an `i64`.
    write_half_hourly(&server, "large", &["9223372036854775807i", "9223372036854775807i", "1i"]);
    let windows = r#"SELECT count(*) FROM "tidewire.rollup_1h.large""#;
    until("it is rolled up", || server.sql(windows) == "2");

    let sum_of_rows = server.sql("SELECT sum(value + 0) FROM large");
    assert!(!sum_of_rows.is_empty());
    assert_eq!(server.sql("SELECT sum(value) FROM large"), sum_of_rows);
}

#[test]
fn a_deletion_inside_an_expired_window_falls_back_to_the_shorter_rollup() {
    let dir = tempfile::tempdir().unwrap();
    let server = serve_with_rollups(dir.path(), &["--rollup", "30m"]);
    write_half_hourly(&server, "pump", &["1", "9000", "20", "300"]);
    run_influxql(&server, "", r#"DELETE FROM "autogen"."pump""#);

    // The range takes a half from each of the two hours, so only the shorter rollup can follow.
    let from = EPOCH + HOUR / 2;
    let to = EPOCH + 3 * HOUR / 2;
    run_influxql(&server, "", &format!("DELETE FROM pump WHERE time >= {from} AND time < {to}"));
    assert_eq!(server.sql("SELECT sum(value), max(value) FROM pump"), "301,300");
    let (_, response) = server.call("GET /query?q=SELECT+sum(value)+FROM+pump", &[], "");
    assert!(response.contains(",301]"), "{response}");

    // This range splits a window of the shorter rollup, too, so queries get a warning.
    run_influxql(
        &server,
        "",
        &format!("DELETE FROM pump WHERE time >= {} AND time < {from}", EPOCH + 1),
    );
    let (_, response) = server.call("GET /query?q=SELECT+sum(value)+FROM+pump", &[], "");
    assert!(response.contains("count deleted ones"), "{response}");

    server.stop();
    let delete =
        ["delete", "-d", text(dir.path()), "--json", "--table", "pump", "--all", "--dry-run"];
    assert_eq!(cli(&delete).succeeds().json()["rollup_windows"], 3);
}

#[test]
fn rollups_take_neither_the_tags_nor_the_policies_of_users() {
    let dir = tempfile::tempdir().unwrap();
    let server = serve_with_rollups(dir.path(), &[]);

    // The tag has the name that the rollup would give to one of its own columns.
    write_half_hourly(&server, "named,max_value=7", &["1", "2"]);
    await_rollup_sum(&server, "named", "3");
    assert_eq!(server.sql("SELECT max(value) FROM named"), "2");

    // This policy has the name that a rollup of five minutes would need.
    run_influxql(
        &server,
        "",
        "CREATE RETENTION POLICY rollup_5m ON tidewire DURATION 52w REPLICATION 1",
    );
    assert_eq!(server.call("POST /write?rp=rollup_5m", &[], "own value=1").0, 204);
    server.stop();
    let serve = ["serve", "-d", text(dir.path()), "--http", "127.0.0.1:0", "--rollup", "5m"];
    cli(&serve).fails_with(1, &["`rollup_5m`", "not a rollup"]);
}
