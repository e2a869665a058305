//! Tests the statements that correct history (`DELETE`, `ALTER TABLE`, `UPDATE`) on one server with
//! a few rows. The tests in `oracle` combine them with rollups, tiers, clusters and faults.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use serde_json::{Value as Json, json};
use tidewire_store::tables::{Retention, Rule};
use tidewire_store::{Kind, TableName, TopicMeta, Value};

use crate::support::{TestServer, curl};

fn server_with(lines: &str) -> TestServer {
    let db = TestServer::open();
    assert_eq!(db.write(lines).status, 204);
    db
}

/// Runs a statement that must succeed.
#[track_caller]
fn apply(db: &TestServer, statement: &str) {
    assert_eq!(db.influxql(statement), r#"{"statement_id":0}"#, "{statement}");
}

fn sql(db: &TestServer, query: &str) -> Json {
    db.post("/api/v1/sql", query).json()
}

#[test]
fn a_delete_removes_the_rows_that_a_select_shows() {
    let conditions = [
        "bar > 1000",
        "1000 < bar",
        "bar != 2",
        "bar < -0.5 OR site = 'b'",
        "bar > 1 AND ok = false",
        // This is 2^53 + 1, which a float cannot tell from the `n` of another row.
        "n = 9007199254740993",
        "note =~ /^te/ AND time < 5",
        "note != 'test'",
    ];
    for condition in conditions {
        let db = server_with(
            "pump,site=a bar=5000,id=1 1\n\
             pump,site=a bar=3,id=2 2\n\
             pump,site=a bar=-1,id=3,n=9007199254740992i 3\n\
             pump,site=b note=\"test\",id=4,n=9007199254740993i 4\n\
             pump,site=b note=\"tea\",id=5 5",
        );
        // The first two rows are overwritten in another file.
        db.store.flush().unwrap();
        assert_eq!(db.write("pump,site=a bar=2 1\npump,site=a bar=7000,ok=false 2").status, 204);
        let rows = |query: &str| serde_json::from_str::<Vec<Json>>(&db.values(query)).unwrap();
        let selected = rows(&format!("SELECT id, bar FROM pump WHERE {condition}"));
        let mut others = rows("SELECT id, bar FROM pump");
        others.retain(|row| !selected.contains(row));

        apply(&db, &format!("DELETE FROM pump WHERE {condition}"));

        assert_eq!(rows("SELECT id, bar FROM pump"), others, "{condition}");
    }
}

#[test]
fn a_dropped_field_leaves_its_rows_and_frees_its_name() {
    let db = server_with("tank level=\"high\" 1\ntank level=\"low\",litres=4 2");
    let all = "SELECT * EXCLUDE (time) FROM tank ORDER BY time";
    assert_eq!(sql(&db, all)[0]["level"], "high");

    apply(&db, "ALTER TABLE tank DROP COLUMN level, DROP IF EXISTS colour");
    assert_eq!(sql(&db, all), json!([{"litres": null}, {"litres": 4.0}]));

    assert_eq!(db.write("tank level=7 3").status, 204);
    assert_eq!(db.values("SHOW FIELD KEYS"), r#"[["level","float"],["litres","float"]]"#);
    assert_eq!(sql(&db, all)[2]["level"], 7.0);
}

#[test]
fn a_renamed_field_keeps_its_quality_and_its_decimals() {
    let db = server_with("oven t=20 1\noven t_bad=999,t_quality=\"open\" 2");
    apply(&db, "ALTER TABLE oven RENAME t TO heat");
    let expected = r#"[[1,20,null,null],[2,null,999,"open"]]"#;
    assert_eq!(db.values("SELECT heat, heat_bad, heat_quality FROM oven"), expected);

    let url = db.url("/ingest?measurement=sale&time-format=ns&exact=p");
    let csv = "time,p\n1,1.000000000000000001\n";
    curl(&["-H", "content-type: text/csv", "--data-binary", csv, &url], b"");
    apply(&db, "ALTER TABLE sale RENAME COLUMN p TO price");
    assert_eq!(sql(&db, "SELECT price FROM sale"), json!([{"price": "1.000000000000000001"}]));
}

#[test]
fn a_refusal_names_its_remedy_and_changes_nothing() {
    let db = server_with("pump,site=a bar=1,rpm=2 1\npump,site=b bar=3 1\nvalve open=true 1");
    db.store.register_topic(&TopicMeta::raw("scan", "Scan")).unwrap();
    let rules = vec![Rule { tables: "tmp*".into(), age: Duration::from_secs(60) }];
    db.store.set_retention(Retention { rules, ..Retention::default() });
    let before = db.influxql("SELECT * FROM /./");
    let cases = [
        // Conditions that a deletion cannot use.
        ("DELETE FROM pump WHERE bar > 0 AND stie != 'a'", "its tags are: site"),
        ("DELETE FROM pump WHERE bar != '1'", "without quotes"),
        ("DELETE FROM pump WHERE abs(bar) > 0", "with a constant"),
        ("DELETE FROM /p/ WHERE bar > 0", "one named table"),
        // Columns that cannot be dropped.
        ("ALTER TABLE pump DROP COLUMN site", "with UPDATE"),
        ("ALTER TABLE pump DROP bar, DROP rmp", "its fields are: bar, rpm"),
        ("ALTER TABLE valve DROP COLUMN open", "DROP MEASUREMENT"),
        // New names that are taken, or have another retention.
        ("ALTER TABLE pump RENAME bar TO rpm", "already exists"),
        ("ALTER TABLE pump RENAME bar TO site", "is in use"),
        ("ALTER TABLE pump RENAME TO valve", "already exists"),
        ("ALTER TABLE pump RENAME TO scan", "is in use"),
        ("ALTER TABLE pump RENAME TO tmp1", "the same --keep"),
        // Names that are no table.
        ("ALTER TABLE pmup RENAME TO other", "SHOW MEASUREMENTS"),
        ("ALTER TABLE scan RENAME TO other", "is a topic"),
        // Updates that would merge rows, or that use fields.
        ("UPDATE pump SET site = 'b' WHERE site = 'a'", "delete the unwanted ones"),
        ("UPDATE pump SET site = 'c'", "delete the unwanted ones"),
        ("UPDATE pump SET site = 'c' WHERE bar = 1", "only by tags and time"),
        ("UPDATE pump SET bar = '1'", "write its rows again"),
    ];

    for (statement, remedy) in cases {
        let result = db.influxql(statement);
        assert!(result.contains(remedy), "{statement}: {result}");
    }
    db.get("/query?q=ALTER+TABLE+pump+RENAME+TO+other").assert_error(405, "POST");

    assert_eq!(db.influxql("SELECT * FROM /./"), before);
}

/// Adds rows to `meter`, which has one, until `is_done` is set. Returns the total number of rows.
fn write_rows_until(is_done: &AtomicBool, db: &TestServer) -> i64 {
    let mut count = 1;
    while !is_done.load(Ordering::Relaxed) && count < 100_000 {
        let mut batch = db.store.batch();
        let rows = batch.rows(&TableName::new("meter"));
        let column = rows.column("v", Kind::Float);
        rows.set(column, Value::Float(1.0));
        rows.end(rows.series([]), count);
        db.store.write(batch).unwrap();
        count += 1;
    }
    count
}

#[test]
fn no_row_is_lost_that_is_written_during_a_renaming() {
    let db = server_with("meter v=1 0");
    let is_done = AtomicBool::new(false);

    let written = std::thread::scope(|scope| {
        let writer = scope.spawn(|| write_rows_until(&is_done, &db));
        for round in 0..5 {
            apply(&db, &format!("ALTER TABLE IF EXISTS meter RENAME TO meter{round}"));
        }
        is_done.store(true, Ordering::Relaxed);
        writer.join().unwrap()
    });

    let result: Json = serde_json::from_str(&db.influxql("SELECT count(v) FROM /meter/")).unwrap();
    let tables = result["series"].as_array().unwrap().iter();
    assert_eq!(tables.map(|table| table["values"][0][1].as_i64().unwrap()).sum::<i64>(), written);
}
