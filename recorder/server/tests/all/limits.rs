//! Limits that need gRPC, or a setting that the command does not have. The others are in `tests/tests/limits.rs`.

use std::time::Duration;

use tidewire_server::ServerOptions;
use tidewire_store::{Kind, POLICY, StoreOptions, TableName, TopicMeta, Value};

use crate::live::with_generated_code;
use crate::support::{TestServer, curl};

/// The server is in this process, and each test has its own.
fn assert_within_memory() {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap();
    assert!(peak.parse::<u64>().unwrap() < 1 << 20, "the server took {peak} KiB");
}

#[test]
fn exceeding_each_limit_of_grpc_and_of_a_continuous_query_is_an_error() {
    assert_eq!(with_generated_code(&TestServer::open(), "grpc_limits.py"), "refused\n".repeat(6));
    assert_within_memory();
}

#[test]
fn a_query_in_any_language_ends_when_its_time_is_up() {
    let options = ServerOptions { max_query_time: Duration::from_nanos(1), ..Default::default() };
    let db = TestServer::with(StoreOptions::default(), options);
    let lines: String = (0..500_000).map(|at| format!("m,k={} v={at} {at}\n", at % 1000)).collect();
    assert_eq!(db.write(lines).status, 204);
    let post = |path: &str, kind: &str, query: &str| {
        let kind = format!("content-type: {kind}");
        curl(&["-H", &kind, "--data-binary", "@-", &db.url(path)], query.as_bytes())
    };
    let flux = r#"from(bucket: "tidewire") |> range(start: 0) |> median()"#;
    assert_eq!(post("/api/v1/sql", "text/plain", "SELECT median(v) FROM m").status, 408);
    assert_eq!(post("/api/v2/query", "application/vnd.flux", flux).status, 408);
    let response = db.influxql("SELECT median(v) FROM m");
    assert!(response.contains("\"error\""), "{response}");
    assert_within_memory();
}

#[test]
fn the_newest_million_idempotency_keys_are_remembered() {
    let (db, now) = (TestServer::open(), tidewire_store::store::now_ns());
    let key = |at: i64| format!("{at:0200}");
    // As a server has left them.
    for first in (0..1_010_000).step_by(10_000) {
        let mut batch = db.store.batch();
        let rows = batch.rows(&TableName::of("_internal", POLICY, "requests"));
        let (series, column) = (rows.series([]), rows.column("key", Kind::Text));
        for at in first..first + 10_000 {
            rows.set(column, Value::Text(&key(at)));
            rows.end(series, now - 2_000_000 + at);
        }
        db.store.write(batch).unwrap();
    }
    // The second request evicts the key of the third.
    for (time, at) in [10_000, 9_999, 10_000, 1_009_999].into_iter().enumerate() {
        let (header, line) = (format!("idempotency-key: {}", key(at)), format!("m v=1 {time}"));
        let response = curl(&["-H", &header, "--data-binary", &line, &db.url("/write")], b"");
        assert_eq!(response.status, 204, "{response:?}");
    }
    assert_eq!(db.values("SELECT v FROM m"), "[[1,1],[2,1]]");
    assert_within_memory();
}

#[test]
fn boards_and_the_topics_in_metrics_are_listed_up_to_their_limits() {
    let boards = tempfile::tempdir().unwrap();
    for at in 0..600 {
        let board = "charts: [{table: m, fields: v}]";
        std::fs::write(boards.path().join(format!("{at}.yaml")), board).unwrap();
    }
    let options = ServerOptions { boards: Some(boards.path().into()), ..Default::default() };
    let db = TestServer::with(StoreOptions::default(), options);
    for at in 0..1_100 {
        db.store.register_topic(&TopicMeta::raw(format!("t{at}"), "T")).unwrap();
    }
    let count = |path: &str, text: &str| curl(&[&db.url(path)], b"").body.matches(text).count();
    assert_eq!(count("/api/v1/boards", "\"charts\""), 500);
    assert_eq!(count("/metrics", "topic_samples_total{"), 1_000);
    assert_within_memory();
}
