//! Timestamp fields and list fields, from files, over HTTP and in clusters.
//!
//! Most tests import [`BOOK`] into the table `t`. Its field `sent` is a timestamp, and `bids` is a
//! list of structs.

use std::path::{Path, PathBuf};

use serde_json::json;
use tempfile::TempDir;
use tidewire_tests::{
    CommandOutput, Groups, Peer, Server, binary, cli, query, scratch, text, until,
};

/// Two rows of an order book. The second has neither a time of sending nor levels.
const BOOK: &str = "SELECT to_timestamp_nanos(1767258000000000000 + n * 1000000000) AS time, \
    CASE WHEN n = 0 THEN arrow_cast(1767257999999999993, 'Timestamp(ns)') END AS sent, \
    CASE WHEN n = 0 THEN [named_struct('price', 1.5, 'size', 3)] END AS bids, \
    n FROM (VALUES (0), (1)) AS rows(n)";

/// Needs both types: it gives the nanoseconds since `sent`, and the price of the first bid.
const DELAYS: &str = "SELECT CAST(time - sent AS BIGINT), bids[1].price FROM t ORDER BY time";

/// The result of [`DELAYS`] for [`BOOK`], as [`query_rows`] returns it. The second row is all NULL.
const BOOK_DELAYS: &str = "7,1.5 ,";

/// The formats of a recording without and with such fields.
const PLAIN_FORMAT: u64 = 2;
const TYPED_FORMAT: u64 = 6;

/// A recording, and files beside it.
struct Folder(TempDir);

impl Folder {
    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn dir(&self) -> PathBuf {
        self.path("run")
    }

    /// Writes [`BOOK`] as a Parquet file.
    fn write_book(&self) -> PathBuf {
        let empty = self.path("empty");
        let file = self.path("book.parquet");
        tidewire_store::Store::open(&empty, Default::default()).unwrap().close().unwrap();
        cli(&["export", "-d", text(&empty), "--sql", BOOK, "-o", text(&file)]).succeeds();
        file
    }

    fn import_text(&self, content: &str, options: &[&str]) -> CommandOutput {
        let file = self.path("rows.txt");
        std::fs::write(&file, content).unwrap();
        import(&file, &self.dir(), options)
    }
}

fn import(file: &Path, dir: &Path, options: &[&str]) -> CommandOutput {
    cli(&[&["import", text(file), "--table", "t", "-d", text(dir)], options].concat()).succeeds()
}

/// The rows of a result as CSV, with a space between them.
fn query_rows(dir: &Path, sql: &str) -> String {
    let out = cli(&["query", "-d", text(dir), "--format", "csv", sql]).succeeds().out;
    out.lines().skip(1).collect::<Vec<_>>().join(" ")
}

fn format_of(dir: &Path) -> u64 {
    tidewire_store::Manifest::read(dir).unwrap().format
}

#[test]
fn order_books_give_the_results_of_duckdb() {
    let dir = scratch();
    let report = Peer::run_python("books_peer.py", &[text(&binary()), text(dir.path())]);
    assert_eq!(report[0]["rows"], 600);
}

#[test]
fn a_further_column_of_iso_times_is_a_timestamp() {
    let csv = "time,sent,until,day\n\
        2026-10-25T00:30:00Z,2026-10-25 02:29:59.999999999,9999-12-31T00:00:00Z,2026-10-25\n\
        2026-10-25T01:30:00Z,2026-10-25 02:29:59.5,2026-12-31T00:00:00Z,2026-10-25\n\
        2026-10-25T02:00:00Z,2026-10-25T03:59:59+02,2026-12-31T00:00:00Z,2026-10-25\n\
        2026-10-25T03:00:00Z,NULL,2026-12-31T00:00:00Z,2026-10-25\n";
    let folder = Folder(scratch());
    let options = ["--zone", "Europe/Berlin", "--json"];

    folder.import_text(csv, &options);

    assert_eq!(format_of(&folder.dir()), TYPED_FORMAT);
    // The first two lie in the hour that comes twice.
    let delays = "SELECT coalesce(CAST(time - sent AS BIGINT), -1) FROM t ORDER BY time";
    assert_eq!(query_rows(&folder.dir(), delays), "1 500000000 1000000000 -1");
    // A column with a time out of range, or with dates alone, stays text.
    let others = "SELECT DISTINCT arrow_typeof(until), arrow_typeof(day) FROM t";
    assert_eq!(query_rows(&folder.dir(), others), "Utf8,Utf8");
    assert_eq!(folder.import_text(csv, &options).json()[0]["known"], 4);

    let plain = Folder(scratch());
    plain.import_text(csv, &["--text", "sent"]);
    assert_eq!(query_rows(&plain.dir(), "SELECT min(sent) FROM t"), "2026-10-25 02:29:59.5");
    assert_eq!(format_of(&plain.dir()), PLAIN_FORMAT, "earlier releases still open it");
}

#[test]
fn fields_that_began_as_strings_stay_strings() {
    let folder = Folder(scratch());
    folder.import_text("time,sent,bids\n2026-01-01T08:00:00Z,early,few\n", &[]);

    for _ in 0..2 {
        import(&folder.write_book(), &folder.dir(), &[])
            .stderr_contains(&["`sent` is not a timestamp", "`bids` is not a list"]);
    }

    assert_eq!(
        query(&folder.dir(), "SELECT sent, bids FROM t WHERE sent IS NOT NULL ORDER BY time"),
        json!([
            {"sent": "early", "bids": "few"},
            {"sent": "2026-01-01T08:59:59.999999993", "bids": "[{price: 1.5, size: 3}]"},
        ])
    );
    assert_eq!(format_of(&folder.dir()), PLAIN_FORMAT);
}

#[test]
fn the_types_survive_rules_a_tier_and_a_backup() {
    let folder = Folder(scratch());
    let dir = folder.dir();
    let rules = folder.path("rules.yaml");
    let tier = folder.path("tier");
    std::fs::write(&rules, "rules: [{field: n, range: {min: 0}}]").unwrap();

    import(&folder.write_book(), &dir, &["--rules", text(&rules)]);
    assert_eq!(query_rows(&dir, DELAYS), BOOK_DELAYS);

    cli(&["compact", "-d", text(&dir)]).succeeds();
    cli(&["tier", "-d", text(&dir), "--place", text(&tier), "--older", "1h"]).succeeds();
    assert_eq!(query_rows(&dir, DELAYS), BOOK_DELAYS);

    let repository = folder.path("backups");
    let restored = folder.path("restored");
    cli(&["backup", "-d", text(&dir), "--repository", text(&repository)]).succeeds();
    cli(&["restore", "--repository", text(&repository), "-d", text(&restored)]).succeeds();
    assert_eq!(query_rows(&restored, DELAYS), BOOK_DELAYS);
    assert_eq!(format_of(&restored), TYPED_FORMAT);
}

#[test]
fn clients_write_and_influxql_reads_such_fields_as_strings() {
    let folder = Folder(scratch());
    import(&folder.write_book(), &folder.dir(), &[]);
    let server = Server::serve_with(&folder.dir(), &["--http", "127.0.0.1:0", "--rollup", "1h"]);

    let (_, influxql) = server.call("POST /query?q=SELECT+sent,bids+FROM+t", &[], "");
    let first_row = r#""2026-01-01T08:59:59.999999993Z","[{\"price\":1.5,\"size\":3}]"]"#;
    assert!(influxql.contains(first_row), "{influxql}");

    // The first line overwrites a row. The second has neither a valid time nor a valid list.
    server.write_lines(
        "t sent=\"2026-01-01T08:59:59Z\",bids=\"[{\\\"price\\\":2}]\" 1767258000000000000\n\
         t sent=\"soon\",bids=\"[1,\" 1767258001000000000",
    );
    assert_eq!(server.sql(DELAYS), "1000000000,2\n,");

    until("there is a rollup", || {
        let sql = r#"SELECT last_sent FROM "tidewire.rollup_1h.t""#;
        Server::get_csv(&server.http, sql).is_ok_and(|(_, body)| body.contains("soon"))
    });
    let totals = "SELECT CAST(max(sent) AS BIGINT), (first(bids))[1].price FROM t";
    assert_eq!(server.sql(totals), "1767257999000000000,2");
    let counts = "SELECT count(sent) FROM t GROUP BY date_bin(INTERVAL '1 hour', time)";
    assert_eq!(server.sql(counts), "1", "the rollup has also counted the string that is no time");
    server.stop();

    // Queries and exports warn of the invalid values.
    for (field, warning) in [("sent", "that are no time"), ("bids[1]", "no JSON array")] {
        let sql = format!("SELECT {field} FROM t");
        cli(&["query", "-d", text(&folder.dir()), "--format", "csv", &sql])
            .succeeds()
            .stderr_contains(&[warning]);
    }
    let file = folder.path("t.csv");
    cli(&["export", "-d", text(&folder.dir()), "--table", "t", "-o", text(&file)])
        .succeeds()
        .stderr_contains(&["is a timestamp column"]);
}

#[test]
fn an_element_of_another_type_is_null_with_a_warning() {
    let folder = Folder(scratch());
    let dir = folder.dir();
    let sql = "SELECT sum(bids[1].size) FROM t";
    let sum_sizes = ["query", "-d", text(&dir), "--format", "csv", sql];
    import(&folder.write_book(), &dir, &[]);
    assert_eq!(cli(&sum_sizes).succeeds().err, "");

    let fraction = r#"{"time": "2026-01-01T09:00:02Z", "bids": [{"price": 2, "size": 0.5}]}"#;
    folder.import_text(fraction, &[]);
    cli(&sum_sizes).succeeds().stderr_contains(&["written with another type"]);
}

#[test]
fn every_recorder_of_a_sharded_cluster_has_the_types() {
    let folder = Folder(scratch());
    let mut groups = Groups::start(&[("a", 2)], &[]);
    let book = std::fs::read(folder.write_book()).unwrap();
    let (status, body) =
        groups.nodes[0].web().call("POST /api/v1/import?name=t.parquet", &[], book);
    assert_eq!(status, 200, "{body}");

    groups.add("b", 1, &[]);
    let line = "t sent=\"2100-01-01T00:00:00Z\",bids=\"[{\\\"price\\\":2}]\" 4102444800000000009";
    groups.nodes[2].web().write_lines(line);

    for node in &groups.nodes {
        until("all rows are there", || node.web().sql(DELAYS) == "7,1.5\n,\n9,2");
    }
    until("the replica has the format", || format_of(&groups.nodes[1].dir) == TYPED_FORMAT);
}
