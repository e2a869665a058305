//! A pattern as a table name reads all topics that it matches.
//!
//! The column `topic` says where a row comes from. The fixture has the ROS topics `/robot1/battery`
//! to `/robot3/battery`, which are recorded with the prefix `rt`.

use serde_json::json;
use tempfile::TempDir;
use tidewire_query::{Engine, QueryError, ReadScope};
use tidewire_store::Store;

use crate::common::{MS, NOON, error_message, open_store, parse_type, publish, rows};

const BATTERY: &str = "struct Battery { double voltage; sequence<double> cells; };";

fn publish_type(store: &Store, topic: &str, idl: &str, name: &str, samples: &[serde_json::Value]) {
    let times = (0..).map(|index| NOON + index * MS);
    publish(store, topic, &parse_type(idl, name), times.zip(samples.iter().cloned()));
}

/// Robot N has the voltages 10 N and 10 N + 2.
fn fleet() -> (TempDir, Engine) {
    fleet_with(|_| ())
}

fn fleet_with(add_topics: impl FnOnce(&Store)) -> (TempDir, Engine) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());

    for robot in 1..=3 {
        let samples = [10 * robot, 10 * robot + 2]
            .map(|voltage| json!({"voltage": voltage, "cells": [robot, voltage]}));
        publish_type(&store, &format!("rt/robot{robot}/battery"), BATTERY, "Battery", &samples);
    }

    add_topics(&store);
    store.close().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    (dir, engine)
}

#[test]
fn one_statement_reads_a_topic_of_all_namespaces() {
    let (_dir, engine) = fleet();

    let sql =
        r#"SELECT topic, point, avg(voltage) FROM "/*/battery" GROUP BY 1, 2 ORDER BY 1 DESC"#;
    assert_eq!(
        rows(&engine, sql),
        json!([
            ["/robot3/battery", "robot", 31.0],
            ["/robot2/battery", "robot", 21.0],
            ["/robot1/battery", "robot", 11.0],
        ])
    );

    let sql = r#"SELECT DISTINCT topic FROM "rt/robot[2]/*""#;
    assert_eq!(rows(&engine, sql), json!([["rt/robot2/battery"]]));

    let sql = r#"SELECT count(*), count(DISTINCT topic), min(topic), max(topic) FROM "/*/battery""#;
    assert_eq!(rows(&engine, sql), json!([[6, 3, "/robot1/battery", "/robot3/battery"]]));
}

#[test]
fn lists_hidden_columns_and_joins_work_as_on_a_topic() {
    let (_dir, engine) = fleet();

    let sql = r#"SELECT sum(cells[0]), max(b._sequence_number) FROM "/*/battery" b"#;
    assert_eq!(rows(&engine, sql), json!([[12.0, 1]]));

    let sql = r#"SELECT * FROM "/*/battery" WHERE _sequence_number = 1"#;
    let table = engine.sql_blocking(sql).unwrap();
    assert_eq!(table.columns(), ["time", "topic", "point", "voltage", "cells"]);

    let sql = r#"SELECT max(a.voltage - b.voltage)
                 FROM "/*/battery" a JOIN "/robot1/battery" b USING (time)"#;
    assert_eq!(rows(&engine, sql), json!([[20.0]]));

    let sql = r#"SELECT last(voltage) FROM "/*/battery" GROUP BY topic ORDER BY topic"#;
    assert_eq!(rows(&engine, sql), json!([[12.0], [22.0], [32.0]]));
}

#[test]
fn filters_and_projections_reach_the_scans() {
    let (_dir, engine) = fleet();

    let filter = "WHERE topic <> '/robot2/battery' AND time > '2026-01-31T12:00:00Z'";
    let sql = format!(r#"SELECT voltage FROM "/*/battery" {filter}"#);
    assert_eq!(rows(&engine, &format!("{sql} ORDER BY 1")), json!([[12.0], [32.0]]));

    let plans = rows(&engine, &format!("EXPLAIN {sql}"));
    let physical = plans[1][1].as_str().unwrap();
    assert_eq!(physical.matches("columns=[voltage]").count(), 2, "{physical}");
    assert!(!physical.contains("robot2") && !physical.contains("FilterExec"), "{physical}");
}

#[test]
fn a_literal_name_wins_and_a_member_named_topic_stays_readable() {
    let (_dir, engine) = fleet_with(|store| {
        let idl = "struct Note { string topic; };";
        publish_type(store, "notes/*", idl, "Note", &[json!({"topic": "literal"})]);
        publish_type(store, "notes/a", idl, "Note", &[json!({"topic": "other"})]);
    });

    assert_eq!(rows(&engine, r#"SELECT topic FROM "notes/*""#), json!([["literal"]]));
    assert_eq!(
        rows(&engine, r#"SELECT topic, topic_ FROM "notes/?" ORDER BY 1"#),
        json!([["notes/*", "literal"], ["notes/a", "other"]])
    );
}

#[test]
fn errors_name_the_topics_that_do_not_fit() {
    let (_dir, engine) = fleet_with(|store| {
        let idl = "struct Pose { double x; };";
        publish_type(store, "rt/robot1/pose", idl, "Pose", &[json!({"x": 1})]);
        let idl = "struct Pose { double x; double y; };";
        publish_type(store, "rt/robot2/pose", idl, "Pose", &[json!({"x": 1, "y": 2})]);
    });

    for (pattern, expected) in [
        ("/*/wheel", r#"no topic matches "/*/wheel""#),
        ("/robot1/*", r#""/robot1/battery" is Battery, and "/robot1/pose" is Pose"#),
        ("/*/pose", r#"has no column where "/robot2/pose" has the column "y""#),
    ] {
        let error = error_message(&engine, &format!(r#"SELECT * FROM "{pattern}""#));
        assert!(error.contains(expected), "{error}");
    }

    let error = engine.continuous(r#"SELECT time, voltage FROM "/*/battery""#).unwrap_err();
    assert!(error.to_string().contains("name one topic"), "{error}");
}

#[test]
fn each_matched_topic_counts_against_the_limit_of_tables() {
    let (_dir, engine) = fleet();

    // The pattern matches three topics, which makes 1,002 tables.
    let sql = vec![r#"SELECT time FROM "/*/battery""#; 334].join(" UNION ALL ");
    let error = error_message(&engine, &sql);
    assert!(error.contains("narrow its patterns"), "{error}");
}

#[test]
fn a_pattern_matches_only_what_the_read_scope_sees() {
    let (_dir, engine) = fleet();

    let scope = ReadScope::only(["rt/robot2/*".to_owned()]);
    let table = engine.sql_for(r#"SELECT DISTINCT topic FROM "/*/battery""#, &scope).unwrap();
    assert_eq!(table.rows().collect::<serde_json::Value>(), json!([["/robot2/battery"]]));

    let error = engine.sql_for(r#"SELECT * FROM "/robot1/*""#, &scope).unwrap_err();
    let QueryError::UnknownTable { known, .. } = error else { panic!("{error}") };
    assert_eq!(known, ["rt/robot2/battery"]);
}
