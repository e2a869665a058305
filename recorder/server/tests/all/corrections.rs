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
    let result = db.influxql(statement);
    let is_delete = statement.starts_with("DELETE") && result.contains(r#""text":"deleted "#);
    assert!(is_delete || result == r#"{"statement_id":0}"#, "{statement}: {result}");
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
fn a_delete_says_how_many_rows_it_has_removed() {
    let db = server_with("pump bar=1 1\npump bar=2 2\npump bar=3 3\npump bar=4 4");
    let result = db.influxql("DELETE FROM pump WHERE bar > 3");
    assert!(result.contains(r#""deleted 1 row""#), "{result}");

    for count in ["deleted 2 rows", "deleted 0 rows"] {
        let reply = db.post("/query?q=DELETE+FROM+pump+WHERE+time+%3C+3", "");
        assert_eq!(reply.header("tidewire-notes"), Some(count));
    }
}

#[test]
fn a_field_gets_another_type_and_takes_in_a_misspelt_one() {
    let db = server_with(
        "oven celsius=\"180.5\" 1\noven celcius=190 2\noven celsius=\"200\",celcius=200 3",
    );
    apply(&db, "ALTER TABLE oven ALTER COLUMN celsius TYPE float");
    apply(&db, "ALTER TABLE oven MERGE COLUMN celcius INTO celsius");
    assert_eq!(db.write("oven celsius=210 4").status, 204);

    assert_eq!(
        sql(&db, "SELECT * EXCLUDE (time) FROM oven ORDER BY time"),
        json!([{"celsius": 180.5}, {"celsius": 190.0}, {"celsius": 200.0}, {"celsius": 210.0}])
    );
}

#[test]
fn a_declared_machine_holds_for_totals_until_it_is_taken_back() {
    let db = server_with("meter,id=a,shift=1 kwh=10 1\nmeter,id=a,shift=2 kwh=14 2");
    let growth = |table: &str| sql(&db, &format!("SELECT increase(kwh) AS n FROM {table}"));
    assert_eq!(growth("meter"), json!([{"n": 0.0}]));

    apply(&db, "ALTER TABLE meter SET MACHINE (id)");
    apply(&db, "ALTER TABLE meter RENAME TO power");
    assert_eq!(growth("power"), json!([{"n": 4.0}]));

    assert!(db.influxql("ALTER TABLE power SET MACHINE (di)").contains("error"));
    apply(&db, "ALTER TABLE power SET MACHINE DEFAULT");
    assert_eq!(growth("power"), json!([{"n": 0.0}]));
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

#[test]
fn values_in_different_units_are_neither_posted_nor_merged_into_one_field() {
    let db = TestServer::open();
    let post = |header: &str| {
        db.post(
            "/ingest?format=csv&measurement=press",
            format!("time,{header}\n2026-05-01T08:00:00Z,1.5\n"),
        )
    };
    assert_eq!(post("Power (kW)").status, 204);
    assert_eq!(post("power (W)").status, 204);

    assert_eq!(post("Power (W)").status, 400);
    let merged = db.influxql(r#"ALTER TABLE press MERGE COLUMN power INTO "Power""#);
    assert!(merged.contains("is in W, and `Power` in kW"), "{merged}");
}

#[test]
fn a_note_keeps_the_letters_of_a_name() {
    let db = server_with("pump bar=1 1");
    let reply = db.post("/api/v1/sql", r#"SELECT bar FROM pump SETTINGS "Öl" = 1"#);
    assert!(reply.header("tidewire-notes").unwrap().contains(r"\u00d6l"));
}
