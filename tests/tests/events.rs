//! Event tables and exact decimals, from files, over HTTP and in clusters. The oracle in
//! `recorder/server` covers their storage.
//!
//! An event table keeps rows with equal times, where an ordinary table overwrites them. The tests
//! import trades, each written as `(millisecond, price)`, and read back the prices in time order.

use std::path::{Path, PathBuf};

use serde_json::Value;
use tempfile::TempDir;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{
    Child, CommandOutput, Groups, Peer, Server, binary, cli, scratch, text, tidewire, until,
};

const CSV: &str = "content-type: text/csv";

/// The formats of a recording without and with an event table.
const PLAIN_FORMAT: u64 = 2;
const EVENTS_FORMAT: u64 = 5;

/// A recording, and files beside it.
struct Folder(TempDir);

impl Folder {
    fn dir(&self) -> PathBuf {
        self.0.path().join("run")
    }

    /// Imports trades, each a millisecond and a price, into the table `t`.
    fn import(&self, trades: &[(u32, &str)], options: &[&str]) -> CommandOutput {
        let file = self.0.path().join("trades.csv");
        std::fs::write(&file, trades_csv(trades)).unwrap();
        cli(&[&["import", text(&file), "--table", "t", "-d", text(&self.dir())], options].concat())
    }

    fn prices(&self) -> String {
        query_column(&self.dir(), "SELECT price FROM t ORDER BY time")
    }
}

fn trades_csv(trades: &[(u32, &str)]) -> String {
    let rows = trades.iter().map(|(ms, price)| format!("2026-01-01T09:00:00.{ms:03}Z,{price}\n"));
    "time,price\n".to_owned() + &rows.collect::<String>()
}

/// The values of a result with one column, separated by spaces.
fn query_column(dir: &Path, sql: &str) -> String {
    let out = cli(&["query", "-d", text(dir), "--format", "csv", sql]).succeeds().out;
    out.lines().skip(1).collect::<Vec<_>>().join(" ")
}

fn format_of(dir: &Path) -> u64 {
    tidewire_store::Manifest::read(dir).unwrap().format
}

#[test]
fn ticks_give_the_results_of_duckdb_and_pandas() {
    let dir = scratch();
    let report = Peer::run_python("ticks_peer.py", &[text(&binary()), text(dir.path())]);
    assert_eq!(report[0]["rows"], 60_000);
}

#[test]
fn the_files_of_a_feed_are_appended_and_none_is_doubled() {
    let folder = Folder(scratch());
    let first = [(1, "1"), (2, "2"), (3, "3"), (3, "3")];
    folder.import(&first, &[]).succeeds().stderr_contains(&["`t` is now an event table"]);
    assert_eq!(format_of(&folder.dir()), EVENTS_FORMAT);

    // The next file begins with a third trade that equals the last two.
    let second = [(3, "3"), (3, "4"), (4, "5"), (5, "6")];
    folder.import(&second, &[]).succeeds().stderr_contains(&["1 row equals one", "kept"]);
    for file in [first, second] {
        assert_eq!(folder.import(&file, &["--json"]).succeeds().json()[0]["known"], 4);
    }
    assert_eq!(folder.prices(), "1 2 3 3 3 4 5 6");

    // The second file has grown, and another export overlaps it.
    folder.import(&[&second[..], &[(5, "6"), (6, "7")]].concat(), &[]).succeeds();
    folder.import(&[(4, "5"), (5, "6"), (5, "6"), (6, "7"), (6, "8")], &[]).succeeds();
    assert_eq!(folder.prices(), "1 2 3 3 3 4 5 6 6 7 8");

    // A changed price needs `--replace`.
    let corrected = [(2, "2"), (3, "3"), (4, "50"), (5, "6"), (6, "7")];
    folder.import(&corrected, &[]).fails_with(1, &["09:00:00.004Z", "--replace"]);
    folder.import(&corrected, &["--replace"]).succeeds();
    assert_eq!(folder.prices(), "1 2 3 3 3 4 50 6 6 7 8");
    assert_eq!(query_column(&folder.dir(), "SELECT count(DISTINCT time) FROM t"), "6");
}

#[test]
fn a_cancelled_trade_is_removed_with_its_time_range() {
    let folder = Folder(scratch());
    folder.import(&[(1, "1"), (1, "2"), (1, "3")], &["--exact", "price"]).succeeds();

    // An import cannot tell which of the trades at one time was cancelled.
    let corrected = [(1, "1"), (1, "3.5")];
    folder.import(&corrected, &["--replace"]).fails_with(1, &["unclear which", "tidewire delete"]);
    folder
        .import(&[(1, "1"), (1, "3")], &["--replace"])
        .succeeds()
        .stderr_contains(&["1 row stays"]);
    assert_eq!(folder.prices(), "1 2 3");

    // So the range is deleted and written again.
    let server = Server::serve(&folder.dir());
    let delete = "POST /query?q=DELETE+FROM+t+WHERE+time+%3E+'2026-01-01'";
    assert_eq!(server.call(delete, &[], "").0, 200);
    server.stop();
    let server = Server::serve(&folder.dir());
    assert_eq!(server.call("POST /ingest?measurement=t", &[CSV], trades_csv(&corrected)).0, 204);
    assert_eq!(server.sql("SELECT price FROM t ORDER BY time"), "1.0\n3.5");
    assert_eq!(server.sql("SELECT DISTINCT ON (time) price FROM t ORDER BY time DESC"), "3.5");
}

#[test]
fn a_decimal_overflow_is_an_error() {
    let folder = Folder(scratch());
    let trades = [(1, "9.000000000000000001"), (2, "9"), (3, "9")];
    folder.import(&trades, &["--exact", "price"]).succeeds();

    let sliding =
        "SELECT sum(price) OVER (ORDER BY time ROWS 1 PRECEDING) FROM t ORDER BY time DESC LIMIT 1";
    assert_eq!(query_column(&folder.dir(), sliding), "18.000000000000000000");

    // The square of a price just fits into 38 digits, and a sum of squares does not.
    for sql in [
        "SELECT sum(price * price) > 0 FROM t",
        "SELECT sum(price * price) FROM t GROUP BY price > 0",
        "SELECT sum(price * price) OVER (ORDER BY time) FROM t",
        "SELECT price * price + price * price FROM t",
        "SELECT price * price * 9 FROM t",
    ] {
        cli(&["query", "-d", text(&folder.dir()), sql]).fails_with(1, &["to DOUBLE"]);
    }
}

#[test]
fn a_replay_gives_another_recorder_every_event() {
    let folder = Folder(scratch());
    let copy = Folder(scratch());
    folder.import(&[(1, "3"), (1, "1"), (1, "1"), (2, "4")], &[]).succeeds();
    let domain = free_domain().to_string();
    let record = &mut tidewire(&["record", "-o", text(&copy.dir()), "--domain", &domain]);
    let mut recorder = Child::spawn(record);

    let fast = ["--rate", "inf", "--keep-timestamps", "--wait", "20", "--domain", &domain];
    cli(&[&["replay", text(&folder.dir())][..], &fast].concat()).succeeds();
    let last_trade =
        || cli(&["query", "-d", text(&copy.dir()), "SELECT * FROM t WHERE price = 4"]).out;
    until("the last row is recorded", || last_trade().contains("2026"));
    recorder.stop(libc::SIGINT);

    assert_eq!(copy.prices(), "3 1 1 4");
}

#[test]
fn a_table_without_equal_times_becomes_an_event_table_on_request() {
    let folder = Folder(scratch());
    folder.import(&[(1, "1"), (2, "2")], &[]).succeeds();
    assert_eq!(format_of(&folder.dir()), PLAIN_FORMAT, "earlier releases still open it");

    folder.import(&[(1, "9"), (3, "3")], &[]).fails_with(1, &["--events"]);
    folder.import(&[(1, "9"), (3, "3")], &["--events"]).succeeds();
    folder.import(&[(1, "1"), (2, "2")], &[]).succeeds();

    assert_eq!(folder.prices(), "1 9 2 3");
}

/// Leaves what an earlier release made of two trades in millisecond 1: the second row is moved by a
/// nanosecond, and the log of imports has no `arrival`.
fn import_as_an_earlier_release(folder: &Folder, trades: &[(u32, &str)]) {
    folder.import(trades, &[]).succeeds();
    let log = folder.dir().join("imports.jsonl");
    let entries = std::fs::read_to_string(&log).unwrap();
    let mut entry: Value = serde_json::from_str(entries.trim().lines().next().unwrap()).unwrap();
    entry.as_object_mut().unwrap().remove("arrival").unwrap();

    std::fs::remove_dir_all(folder.dir()).unwrap();
    let server = Server::serve(&folder.dir());
    server.write_lines("t price=1 1767258000001000000\nt price=2 1767258000001000001");
    server.stop();
    std::fs::write(&log, entry.to_string()).unwrap();
}

#[test]
fn a_file_whose_times_an_earlier_release_has_moved_is_not_doubled() {
    let folder = Folder(scratch());
    let trades = [(1, "1"), (1, "2")];
    import_as_an_earlier_release(&folder, &trades);

    for _ in 0..2 {
        folder.import(&trades, &[]).succeeds().stderr_contains(&["1 ns later", "delete the table"]);
        assert_eq!(folder.prices(), "1 2");
    }
}

/// Writes rows with equal times to ordinary tables. Two of `trades` overwrite others.
fn check_overwrites_are_reported(server: &Server, dir: &TempDir, trades: &str) {
    let (status, body) = server.call("POST /ingest?measurement=plain", &[CSV], trades);
    let body: Value = serde_json::from_str(&body).unwrap();
    assert_eq!(status, 200);
    assert_eq!(body["overwritten"], 2);
    assert!(body["warning"].as_str().unwrap().contains("events=true"), "{body}");

    // Clients of InfluxDB need their status. Lines with different fields overwrite nothing.
    server.write_lines("cpu a=1 5\ncpu b=1 5\ncpu a=2 5");
    assert!(server.call("GET /metrics", &[], "").1.contains("tidewire_points_overwritten_total 3"));

    let lines = dir.path().join("twice.lp");
    std::fs::write(&lines, "cpu a=1 6\ncpu a=2 6\n").unwrap();
    let url = format!("http://{}", server.http);
    cli(&["write", text(&lines), "--server", &url])
        .succeeds()
        .stderr_contains(&["overwrite", "--events"]);
}

#[test]
fn a_request_is_told_of_its_overwrites_unless_its_table_keeps_every_row() {
    let dir = scratch();
    let start = || Server::serve_with(dir.path(), &["--http", "127.0.0.1:0", "--events", "alarm*"]);
    let server = start();
    let trades = trades_csv(&[(1, "3"), (1, "1"), (1, "2"), (2, "4")]);

    check_overwrites_are_reported(&server, &dir, &trades);
    assert_eq!(server.call("POST /write?events=yes", &[], "cpu a=1").0, 400);

    // A parameter or the server's pattern makes an event table. A retry adds nothing to it.
    for _ in 0..2 {
        let headers = [CSV, "idempotency-key: a"];
        assert_eq!(server.call("POST /ingest?measurement=t&events=true", &headers, &trades).0, 204);
    }
    server.write_lines("alarms code=7 5\nalarms code=7 5\nalarms code=1 5");

    // Both are still event tables after a crash.
    drop(server);
    let server = start();
    server.write_lines("t price=0 1767258000001000000");
    assert_eq!(server.sql("SELECT price FROM t ORDER BY time"), "3\n1\n2\n0\n4");
    assert_eq!(
        server.sql("SELECT * FROM alarms ORDER BY time DESC LIMIT 1"),
        "1970-01-01T00:00:00.000000005Z,1"
    );
    let (_, influxql) =
        server.call("POST /query?q=SELECT+count(code),first(code),last(code)+FROM+alarms", &[], "");
    assert!(influxql.contains(",3,7,1]]"), "{influxql}");
}

#[test]
fn decimals_stay_exact_through_rules_and_in_a_tier() {
    let folder = Folder(scratch());
    let rules = folder.0.path().join("rules.yaml");
    let tier = folder.0.path().join("tier");
    std::fs::write(&rules, "rules: [{field: price, range: {min: 0}}]").unwrap();
    let long = "12345678901234567890.123456789";

    folder
        .import(
            &[(1, "0.1"), (1, "-5"), (1, "0.25")],
            &["--exact", "price", "--rules", text(&rules)],
        )
        .succeeds();
    folder.import(&[(2, long)], &[]).succeeds();
    let expected = format!("0.100000000 0.250000000 {long}");
    assert_eq!(folder.prices(), expected);

    cli(&["tier", "-d", text(&folder.dir()), "--place", text(&tier), "--older", "1h"]).succeeds();
    assert_eq!(folder.prices(), expected);

    // The price in line protocol has one decimal more than the column, so it is shown rounded.
    let server = Server::serve(&folder.dir());
    assert_eq!(server.call("POST /ingest?measurement=t", &[CSV], trades_csv(&[(3, long)])).0, 204);
    server.write_lines("t price=0.1234567891 1767258000004000000");
    let (_, influxql) = server.call("POST /query?q=SELECT+min(price)+FROM+t", &[], "");
    assert!(influxql.contains(",0.1]]"), "{influxql}");

    let query = format!("SELECT count(*) FROM t WHERE price = {long} OR price = 0.123456789");
    let counted = cli(&["query", "-d", text(&folder.dir()), "--format", "csv", &query]).succeeds();
    assert_eq!(counted.stderr_contains(&["shown rounded"]).out.lines().last(), Some("3"));
}

#[test]
fn a_feed_with_more_places_than_its_history_is_not_rounded() {
    for options in [&["--exact", "price"][..], &["--exact", "price", "--events"]] {
        let folder = Folder(scratch());
        folder.import(&[(1, "1.08")], options).succeeds();
        let server = Server::serve(&folder.dir());
        let line = |ms: u32, price: &str| format!("t price={price} 176725800000{ms}000000\n");

        // The rows are out of order, and one has no price.
        let feed = [line(4, "1.085"), line(2, "-1.0851"), "t size=1 1\n".into(), line(3, "1.5")];
        server.write_lines(feed.concat());
        server.write_lines(line(5, "1.07512"));
        server.write_lines(line(6, "0.30000000000000004"));
        let expected = "1.08000 -1.08510 1.50000 1.08500 1.07512 0.30000";
        let query = "SELECT price FROM t WHERE price IS NOT NULL ORDER BY time";
        assert_eq!(server.sql(query).replace('\n', " "), expected);

        drop(server);
        assert_eq!(query_column(&folder.dir(), query), expected);
    }
}

#[test]
fn every_recorder_of_a_sharded_cluster_keeps_all_events() {
    let groups = Groups::start(&[("a", 1), ("b", 1)], &[]);
    let lines =
        |value: u32| (0..8).map(|table| format!("t{table} v={value} 5\n")).collect::<String>();

    assert_eq!(groups.nodes[0].web().call("POST /write?events=true", &[], lines(2)).0, 204);
    groups.nodes[1].web().write_lines(lines(1));
    // More than a page of rows has one time.
    groups.nodes[0].web().write_lines("t0 v=0 5\n".repeat(100_000) + "t0 v=9 6");

    for node in &groups.nodes {
        for table in 0..8 {
            let query = format!("SELECT v FROM t{table} ORDER BY time LIMIT 2");
            until("both rows are there", || node.web().sql(&query) == "2\n1");
        }
        let (_, influxql) =
            node.web().call("POST /query?q=SELECT+count(v)+FROM+(SELECT+v+FROM+t0)", &[], "");
        assert!(influxql.contains(",100003]]"), "{influxql}");
    }
}
