//! Deletion together with rollups, retention, tiers and tokens, through the command and a real server.

use std::path::Path;

use tidewire_tests::{EPOCH, Recording, Server, cli, text, until};
use tidewire_types::sensor::Reading;

const HOUR: i64 = 3_600_000_000_000;

/// Two days of the topic `readings`, with two points and three channels. Channel `c0` has the value 1, `c1` 10 and `c2` 100.
fn record(dir: &Path) {
    let store = Recording::open(dir);
    Recording::append(&store, "readings", 48 * 6, HOUR / 6, |at| Reading {
        point: format!("p{}", at % 2),
        channel: format!("c{}", at % 3),
        value: 10_f64.powi(at as i32 % 3),
    });
    store.close().unwrap();
}

fn serve(dir: &Path, options: &[&str]) -> Server {
    Server::serve_with(dir, &[&["--http", "127.0.0.1:0", "--rollup", "1h"], options].concat())
}

fn change(server: &Server, parameters: &str, statement: &str) {
    let request = format!("POST /query?{parameters}");
    let (status, response) =
        server.call(&request, &["content-type: application/vnd.influxql"], statement);
    assert!(status == 200 && !response.contains("error"), "{statement}: {response}");
}

/// Waits until the rollup of a table has this sum of `value`.
fn rolled_up(server: &Server, table: &str, sum: &str) {
    let query = format!("SELECT sum(sum_value) FROM \"tidewire.rollup_1h.{table}\"");
    until(&format!("the rollup of {table} has {sum}"), || server.sql(&query) == sum);
}

fn write(server: &Server, table: &str, values: &[&str]) {
    let line = |(at, value)| format!("{table},host=a value={value} {}\n", EPOCH + at * HOUR / 2);
    server.write_lines((0..).zip(values).map(line).collect::<String>());
}

#[test]
fn samples_are_deleted_by_their_key_from_files_tiers_and_rollups() {
    let scratch = tempfile::tempdir().unwrap();
    let (dir, tier) = (scratch.path().join("run"), scratch.path().join("tier"));
    record(&dir);
    let server = serve(&dir, &[]);
    rolled_up(&server, "readings", "10656");
    change(&server, "", "DELETE FROM readings WHERE channel = 'c2' AND point = 'p0'");
    // `value + 0` is not in the rollup.
    let sums = "SELECT sum(value), sum(value + 0) FROM readings";
    assert_eq!(server.sql(sums), "5856,5856");
    rolled_up(&server, "readings", "5856");
    server.stop();

    cli(&["tier", "-d", text(&dir), "--to", text(&tier), "--older", "1d"]).succeeds();
    let delete =
        ["delete", "-d", text(&dir), "--json", "--table", "readings", "--where", "channel = 'c2'"];
    assert_eq!(cli(&[&delete[..], &["--dry-run"]].concat()).succeeds().json()["samples"], 48);
    assert_eq!(cli(&delete).succeeds().json()["samples"], 48);
    let server = serve(&dir, &[]);
    assert_eq!(server.sql(sums), "1056,1056");
    change(&server, "", "DELETE FROM readings WHERE channel =~ /1$/");
    assert_eq!(server.sql(sums), "96,96");
    rolled_up(&server, "readings", "96");
    server.stop();

    cli(&["tier", "-d", text(&dir), "--back"]).succeeds();
    cli(&["verify", text(&dir)]).succeeds();
    assert_eq!(serve(&dir, &[]).sql(sums), "96,96");
}

#[test]
fn only_a_statement_that_names_the_retention_policy_keeps_rollups() {
    let dir = tempfile::tempdir().unwrap();
    let server = serve(dir.path(), &[]);
    for table in ["named", "by_rp"] {
        write(&server, table, &["1", "2", "4"]);
    }
    change(&server, "", r#"DELETE FROM "autogen"."named""#);
    change(&server, "rp=autogen", "DELETE FROM by_rp");
    assert_eq!(server.sql("SELECT sum(value) FROM named"), "7");
    assert_eq!(server.sql("SELECT count(*) FROM named"), "0");
    let (_, response) = server.call("GET /query?q=SELECT+sum(value)+FROM+by_rp", &[], "");
    assert_eq!(response.trim(), r#"{"results":[{"statement_id":0}]}"#);
}

#[test]
fn rollups_serve_expired_rows_for_a_narrow_token_and_after_a_repair() {
    let dir = tempfile::tempdir().unwrap();
    let server = serve(dir.path(), &[]);
    for table in ["pump1", "pump22"] {
        write(&server, table, &["1", "2", "4"]);
    }
    server.stop();
    cli(&["compact", text(dir.path())]).succeeds();
    let options = ["--keep", "1d", "--keep", "pump?=100y"];
    let server = serve(dir.path(), &options);
    until("the rows expire", || server.sql("SELECT count(*) FROM pump22") == "0");
    assert_eq!(server.sql("SELECT count(*) FROM pump1"), "3");
    server.stop();

    std::fs::remove_dir_all(dir.path().join("index")).unwrap();
    cli(&["repair", text(dir.path())]);
    let token =
        cli(&["token", "add", "narrow", "-d", text(dir.path()), "--read", "pump22"]).succeeds().out;
    let token = format!("authorization: Bearer {}", token.split_whitespace().last().unwrap());
    let server = serve(dir.path(), &options);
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
    let server = serve(dir.path(), &[]);
    write(&server, "large", &["9223372036854775807i", "9223372036854775807i", "1i"]);
    let windows = r#"SELECT count(*) FROM "tidewire.rollup_1h.large""#;
    until("it is rolled up", || server.sql(windows) == "2");
    let of_rows = server.sql("SELECT sum(value + 0) FROM large");
    assert!(!of_rows.is_empty());
    assert_eq!(server.sql("SELECT sum(value) FROM large"), of_rows);
}

#[test]
fn a_deletion_inside_an_expired_window_falls_back_to_the_shorter_rollup() {
    let dir = tempfile::tempdir().unwrap();
    let server = serve(dir.path(), &["--rollup", "30m"]);
    write(&server, "pump", &["1", "9000", "20", "300"]);
    change(&server, "", r#"DELETE FROM "autogen"."pump""#);
    let (from, to) = (EPOCH + HOUR / 2, EPOCH + 3 * HOUR / 2);
    change(&server, "", &format!("DELETE FROM pump WHERE time >= {from} AND time < {to}"));
    assert_eq!(server.sql("SELECT sum(value), max(value) FROM pump"), "301,300");
    let (_, response) = server.call("GET /query?q=SELECT+sum(value)+FROM+pump", &[], "");
    assert!(response.contains(",301]"), "{response}");

    change(&server, "", &format!("DELETE FROM pump WHERE time >= {} AND time < {from}", EPOCH + 1));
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
    let server = serve(dir.path(), &[]);
    write(&server, "named,max_value=7", &["1", "2"]);
    rolled_up(&server, "named", "3");
    assert_eq!(server.sql("SELECT max(value) FROM named"), "2");
    change(&server, "", "CREATE RETENTION POLICY rollup_5m ON tidewire DURATION 52w REPLICATION 1");
    assert_eq!(server.call("POST /write?rp=rollup_5m", &[], "own value=1").0, 204);
    server.stop();
    let serve = ["serve", "-d", text(dir.path()), "--http", "127.0.0.1:0", "--rollup", "5m"];
    cli(&serve).fails_with(1, &["`rollup_5m`", "not a rollup"]);
}
