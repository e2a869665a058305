//! Every feature on the same data, recorded once as a topic and once as a table:
//! `docs/concepts/topics-and-tables.md`.
//!
//! [`TopicAndTable::assert_same`] runs a feature on both recordings and compares the results. In
//! the arguments of a command, `DIR` stands for the recording.

use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_tests::{
    Child, CommandOutput, EPOCH, Recording, Server, TIMEOUT, cli, files, text, tidewire, until,
};
use tidewire_types::sensor::Reading;

const ROWS: u64 = 2880;
const MINUTE: i64 = 60_000_000_000;
const TOTALS: &str = "SELECT count(*) AS n, sum(value) AS sum FROM readings";

/// The values are higher by 100 in these rows.
const STEP_ROWS: std::ops::Range<u64> = 2600..2700;

/// Returns a row of the data: one a minute for two days, in turn of `p0` and `p1`. Each series
/// counts from 0 to 7 again and again, so sums are exact in any order.
fn reading(row: u64) -> Reading {
    let step = if STEP_ROWS.contains(&row) { 100.0 } else { 0.0 };
    let value = (row / 2 % 8) as f64 + step;
    Reading { point: format!("p{}", row % 2), channel: "flow".into(), value }
}

/// Two recordings of `readings`: the topic's, then the table's.
struct TopicAndTable {
    dirs: [PathBuf; 2],
    _scratch: tempfile::TempDir,
}

impl TopicAndTable {
    fn new() -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let dirs = ["topic", "table"].map(|kind| scratch.path().join(kind).join("run"));
        let store = Recording::open(&dirs[0]);
        Recording::append(&store, "readings", ROWS, MINUTE, reading);
        store.close().unwrap();

        let line = |row| {
            let Reading { point, channel, value } = reading(row);
            let time = EPOCH + row as i64 * MINUTE;
            format!("readings,point={point},channel={channel} value={value} {time}\n")
        };
        let lines = scratch.path().join("readings.lp");
        std::fs::write(&lines, (0..ROWS).map(line).collect::<String>()).unwrap();
        cli(&["import", text(&lines), "-d", text(&dirs[1])]).succeeds();
        Self { dirs, _scratch: scratch }
    }

    /// Runs a feature on both, and returns the result that they must have in common.
    #[track_caller]
    fn assert_same<T: PartialEq + std::fmt::Debug>(&self, feature: impl Fn(&Path) -> T) -> T {
        let [topic, table] = self.dirs.each_ref().map(|dir| feature(dir));
        assert_eq!(topic, table, "the topic (left) and the table (right) differ");
        topic
    }
}

/// Runs a command in which `DIR` is the recording, and `DIR.x` a path beside it.
fn command(dir: &Path, args: &[&str]) -> CommandOutput {
    let args: Vec<String> = args.iter().map(|arg| arg.replace("DIR", text(dir))).collect();
    cli(&args.iter().map(String::as_str).collect::<Vec<_>>())
}

/// Runs a command that must succeed, and returns its output with `DIR` in place of the recording.
fn run(dir: &Path, args: &[&str]) -> String {
    command(dir, args).succeeds().out.replace(text(dir), "DIR")
}

fn sql(dir: &Path, query: &str) -> String {
    run(dir, &["query", "-d", "DIR", "--format", "csv", query])
}

fn serve(dir: &Path, options: &[&str]) -> Server {
    Server::serve_with(dir, &[&["--http", "127.0.0.1:0"], options].concat())
}

fn post(server: &Server, path: &str, content_type: &str, body: &str) -> String {
    let header = format!("content-type: {content_type}");
    let (status, response) = server.call(&format!("POST {path}"), &[&header], body);
    assert!(status == 200 && !response.contains("error"), "{body}: {response}");
    response
}

fn influxql(server: &Server, query: &str) -> String {
    post(server, "/query", "application/vnd.influxql", query)
}

#[test]
fn all_query_languages_give_the_same_results() {
    let both = TopicAndTable::new();

    assert_eq!(both.assert_same(|dir| sql(dir, TOTALS)), "n,sum\n2880,20080\n");

    let results = both.assert_same(|dir| {
        let server = serve(dir, &[]);
        let flux = r#"from(bucket: "tidewire") |> range(start: 2026-01-01T00:00:00Z, stop: 2026-01-03T00:00:00Z)
            |> filter(fn: (r) => r._measurement == "readings" and r._field == "value") |> max()"#;
let peaks = "SELECT time, point, channel, value FROM readings \
                     WHERE point = 'p1' AND value > 106 ORDER BY time";
let maxima = "SELECT max(value) FROM readings WHERE time < '2026-01-03' GROUP BY time(12h), *";
[server.sql(peaks), influxql(&server, maxima),
            post(&server, "/api/v2/query", "application/vnd.flux", flux),
        ]
    });
    // Each has the highest value, which is that of the step.
    assert!(results.iter().all(|result| result.contains("107")), "{results:?}");
}

/// Sends Prometheus' remote read of `{point="p1"}`, which is Protobuf compressed with snappy.
fn remote_read(web: &Server) -> (u16, String) {
    let end_at_2_pow_42_ms: &[u8] = &[0x10, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1];
    let matcher_header = [0x1a, 11];
    let query = [end_at_2_pow_42_ms, &matcher_header, b"\x12\x05point\x1a\x02p1"].concat();
    let length = query.len() as u8;
    let query_header = [0x0a, length];
    // This has the uncompressed length, and the tag of one literal that holds everything.
    let snappy_header = [length + 2, (length + 1) << 2];
    let request = [&snappy_header[..], &query_header, &query].concat();
    web.call("POST /api/v1/prom/read", &[], &request)
}

/// Damages the file that has the samples or the rows, which is the largest apart from LMDB's.
fn damage_data_file(dir: &Path) {
    let size = |file: &PathBuf| file.metadata().unwrap().len();
    let data = files(dir)
        .into_iter()
        .filter(|file| file.extension().is_some_and(|extension| extension != "mdb"));
    crate::damage::flip(&data.max_by_key(size).unwrap());
}

#[test]
fn prometheus_reads_the_same_series_or_an_error() {
    let both = TopicAndTable::new();
    let (status, response) = both.assert_same(|dir| remote_read(&serve(dir, &[])));
    assert!(status == 200 && response.contains("readings") && response.len() > 1440, "{response}");

    for dir in &both.dirs {
        damage_data_file(dir);
        let (status, response) = remote_read(&serve(dir, &[]));
        assert!(status == 500 && response.contains("checksum"), "{status} {response}");
    }
}

#[test]
fn prometheus_reads_its_own_metric_where_a_topic_has_the_same_name() {
    let both = TopicAndTable::new();
    let web = serve(&both.dirs[0], &[]);
    assert_eq!(
        web.call("POST /write", &[], "readings,point=p1,job=scraped value=1 1000000").0,
        204
    );

    let (status, response) = remote_read(&web);

    assert!(status == 200 && response.contains("scraped"), "{response}");
    assert!(!response.contains("tidewire") && !response.contains("flow"), "{response}");
}

#[test]
fn continuous_queries_detection_and_forecasts_give_the_same_results() {
    let both = TopicAndTable::new();
    let hourly = "SELECT date_bin(INTERVAL '1 hour', time) AS time, point, max(value) AS top \
                  FROM readings GROUP BY 1, 2";

    let windows = both.assert_same(|dir| {
        let stream = Child::spawn(&mut tidewire(&["stream", hourly, "-d", text(dir), "--json"]));
        // The last hours are not complete.
        let mut rows: Vec<String> = (0..80).map(|_| stream.line(TIMEOUT)).collect();
        rows.sort();
        rows
    });
    assert!(windows[0].contains(&EPOCH.to_string()), "{windows:?}");

    // A series is named by the values of a topic's key, and by the names and values of a table's
    // tags.
    let json = |dir: &Path, args: &[&str]| {
        run(dir, &[args, &["-d", "DIR", "--json"]].concat()).replace("channel=", "")
    };
    let step = (EPOCH + STEP_ROWS.start as i64 * MINUTE).to_string();
    let found = both.assert_same(|dir| json(dir, &["detect"]));
    assert!(found.contains(&step), "{found}");

    let forecast = both.assert_same(|dir| json(dir, &["forecast", "--topic", "readings"]));
    assert!(forecast.contains("p1"), "{forecast}");

    both.assert_same(|dir| {
        json(
            dir,
            &["train", "--topic", "readings", "--field", "value", "--kind", "pca", "-o", "DIR.twm"],
        );
        json(dir, &["detect", "DIR.twm"])
    });
}

#[test]
fn compaction_backup_tiers_and_deletion_give_the_same_results() {
    let both = TopicAndTable::new();
    let totals = both.assert_same(|dir| {
        let all = sql(dir, TOTALS);

        run(dir, &["compact", "DIR"]);
        run(dir, &["backup", "-d", "DIR", "--to", "DIR.backup"]);
        run(dir, &["restore", "--from", "DIR.backup", "-d", "DIR.restored"]);
        assert_eq!(sql(&dir.with_extension("restored"), TOTALS), all);

        run(dir, &["tier", "-d", "DIR", "--to", "DIR.tier", "--older", "1d"]);
        assert_eq!(sql(dir, TOTALS), all);

        run(dir, &["delete", "-d", "DIR", "--table", "readings", "--where", "point = 'p0'"]);
        run(dir, &["tier", "-d", "DIR", "--back"]);
        run(dir, &["verify", "DIR"]);
        sql(dir, TOTALS)
    });

    assert_eq!(totals, "n,sum\n1440,10040\n");
}

#[test]
fn online_deletion_rollups_and_retention_give_the_same_results() {
    TopicAndTable::new().assert_same(|dir| {
        let mut server = serve(dir, &["--rollup", "1h"]);
        influxql(&server, "DELETE FROM readings WHERE point = 'p0'");
        let rollup = r#"SELECT sum(sum_value) FROM "tidewire.rollup_1h.readings""#;
        until("the rollup is complete", || server.sql(rollup) == "10040");
        server.process.signal(libc::SIGTERM);
        server.process.wait(TIMEOUT);

        let server = serve(dir, &["--rollup", "1h", "--keep", "2w"]);
        until("the rows expire", || server.sql("SELECT count(value + 0) FROM readings") == "0");
        assert_eq!(server.sql("SELECT sum(value) FROM readings"), "10040");
        influxql(
            &server,
            "SELECT max(value) FROM readings WHERE time < '2026-01-03' GROUP BY time(1d)",
        )
    });
}

#[test]
fn exports_hold_the_same_rows() {
    let both = TopicAndTable::new();
    for format in ["parquet", "arrow", "csv", "jsonl", "lp"] {
        let totals = both.assert_same(|dir| {
            let file = format!("DIR.files/readings.{format}");
            let imported = format!("from-{format}");
            run(dir, &["export", "-d", "DIR", "--format", format, "-o", "DIR.files"]);
            run(dir, &["import", &file, "-d", &format!("DIR.{imported}")]);
            sql(&dir.with_extension(imported), TOTALS)
        });
        assert!(totals.starts_with("n,sum\n2880,20080"), "{format}: {totals}");
    }

    both.assert_same(|dir| run(dir, &["export", "-d", "DIR", "-o", "DIR.rrd", "--json"]));

    // MCAP holds serialised messages, which rows are not.
    let [topic, table] = both
        .dirs
        .each_ref()
        .map(|dir| command(dir, &["export", "-d", "DIR", "-o", "DIR.mcap"]).succeeds());
    assert!(topic.out.contains("2,880 messages"), "{topic}");
    table.stderr_contains(&["1 table left out"]);
}

#[test]
fn replay_publishes_every_sample_and_every_row() {
    let domain = free_domain().to_string();
    let report = TopicAndTable::new().assert_same(|dir| {
        let args = ["replay", "DIR", "--rate", "1000000", "--domain", &domain, "--json"];
        let report: Value = serde_json::from_str(&run(dir, &args)).unwrap();
        report["samples"].clone()
    });
    assert_eq!(report, json!(ROWS));
}
