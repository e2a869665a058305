//! Tests that rules apply to every write route. Each route gets a valid level (5) and an invalid
//! one (50), with its name in the tag `way`. The invalid rows must end up in the quarantine.

use std::sync::Arc;

use tidewire_rules::{RuleEngine, Rules};

use crate::live::with_generated_code;
use crate::support::TestServer;

fn json_point(level: i32) -> String {
    format!(
        r#"{{"measurement": "tank", "tags": {{"way": "json"}}, "timestamp": {level}, "fields": {{"level": {level}}}}}"#
    )
}

/// Returns the texts in a query's first column after the time, sorted.
fn sorted_texts(db: &TestServer, query: &str) -> Vec<String> {
    let rows: Vec<serde_json::Value> = serde_json::from_str(&db.values(query)).unwrap();
    let mut texts: Vec<String> =
        rows.iter().map(|row| row[1].as_str().unwrap().to_owned()).collect();
    texts.sort();
    texts
}

#[test]
fn rules_apply_to_rows_of_all_formats() {
    let db = TestServer::open();
    let rules = "rules: [{table: tank, field: level, range: {max: 9}}]";
    let rules = Rules::parse("rules.yaml", rules, ".".as_ref()).unwrap();
    db.store.set_write_hook(Arc::new(RuleEngine::new(&rules)));

    for (path, body) in [
        ("/write", "tank,way=lines level=5 5\ntank,way=lines level=50 50".to_owned()),
        ("/ingest", format!("[{}, {}]", json_point(5), json_point(50))),
        (
            "/ingest?format=csv&measurement=tank&tags=way",
            "time,way,level\n2026-01-01T00:00:05Z,csv,5\n2026-01-01T00:00:50Z,csv,50\n".into(),
        ),
    ] {
        assert_eq!(db.post(path, body).status, 204, "{path}");
    }
    with_generated_code(&db, "grpc_rules.py");

    let ways = ["csv", "grpc", "json", "lines"];
    assert_eq!(sorted_texts(&db, "SELECT way, level FROM tank"), ways);
    let failed = sorted_texts(&db, "SELECT row, reason FROM quarantine");
    assert_eq!(failed.len(), ways.len(), "{failed:?}");
    for (row, way) in failed.iter().zip(ways) {
        assert!(row.starts_with(&format!("tank,way={way} level=50")), "{row}");
    }
}
