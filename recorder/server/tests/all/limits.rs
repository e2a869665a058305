//! Tests the limits that need gRPC, or a setting that the command does not have. The others are in
//! `tests/tests/limits.rs`. Each test also checks that the server stays below 1 GiB.

use std::time::Duration;

use tidewire_server::ServerOptions;
use tidewire_store::{Kind, POLICY, StoreOptions, TableName, TopicMeta, Value};

use crate::live::with_generated_code;
use crate::support::{TestServer, curl};

const MAX_MEMORY_KIB: u64 = 1 << 20;

/// Checks the peak memory of this process, which runs only one test and its server.
fn assert_within_memory() {
    let status = std::fs::read_to_string("/proc/self/status").unwrap();
    let peak = status.split("VmHWM:").nth(1).unwrap().split_whitespace().next().unwrap();
    assert!(peak.parse::<u64>().unwrap() < MAX_MEMORY_KIB, "the server took {peak} KiB");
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
    let lines: String =
        (0..500_000).map(|number| format!("m,k={} v={number} {number}\n", number % 1000)).collect();
    assert_eq!(db.write(lines).status, 204);
    let flux = r#"from(bucket: "tidewire") |> range(start: 0) |> median()"#;

    assert_eq!(db.post_as("/api/v1/sql", "text/plain", "SELECT median(v) FROM m").status, 408);
    assert_eq!(db.post_as("/api/v2/query", "application/vnd.flux", flux).status, 408);
    let response = db.influxql("SELECT median(v) FROM m");
    assert!(response.contains("\"error\""), "{response}");
    assert_within_memory();
}

fn numbered_key(number: i64) -> String {
    format!("{number:0200}")
}

/// Stores the keys with the first 1,010,000 numbers, as an earlier server would have left them.
fn store_old_keys(db: &TestServer) {
    let now = tidewire_store::store::now_ns();
    for first in (0..1_010_000).step_by(10_000) {
        let mut batch = db.store.batch();
        let rows = batch.rows(&TableName::of("_internal", POLICY, "requests"));
        let series = rows.series([]);
        let column = rows.column("key", Kind::Text);
        for number in first..first + 10_000 {
            rows.set(column, Value::Text(&numbered_key(number)));
            rows.end(series, now - 2_000_000 + number);
        }
        db.store.write(batch).unwrap();
    }
}

#[test]
fn the_newest_million_idempotency_keys_are_remembered() {
    let db = TestServer::open();
    store_old_keys(&db);

    // Key 10,000 is the oldest that is remembered, so the first request is a repeat. The second has
    // a forgotten key, which evicts key 10,000 before the third. The last is a repeat again.
    for (time, number) in [10_000, 9_999, 10_000, 1_009_999].into_iter().enumerate() {
        let header = format!("idempotency-key: {}", numbered_key(number));
        let line = format!("m v=1 {time}");
        let response = curl(&["-H", &header, "--data-binary", &line, &db.url("/write")], b"");
        assert_eq!(response.status, 204, "{response:?}");
    }

    assert_eq!(db.values("SELECT v FROM m"), "[[1,1],[2,1]]");
    assert_within_memory();
}

#[test]
fn boards_and_the_topics_in_metrics_are_listed_up_to_their_limits() {
    let boards = tempfile::tempdir().unwrap();
    for number in 0..600 {
        let board = "charts: [{table: m, fields: v}]";
        std::fs::write(boards.path().join(format!("{number}.yaml")), board).unwrap();
    }
    let options = ServerOptions { boards: Some(boards.path().into()), ..Default::default() };
    let db = TestServer::with(StoreOptions::default(), options);
    for number in 0..1_100 {
        db.store.register_topic(&TopicMeta::raw(format!("t{number}"), "T")).unwrap();
    }

    let count = |path: &str, text: &str| db.get(path).body.matches(text).count();
    assert_eq!(count("/api/v1/boards", "\"charts\""), 500);
    assert_eq!(count("/metrics", "topic_samples_total{"), 1_000);
    assert_within_memory();
}
