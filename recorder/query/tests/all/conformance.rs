//! InfluxQL queries on a real store return the results of InfluxDB 1.6.
//!
//! The recorded cases and their runner (`support`) are those of the InfluxQL crate. The other tests
//! cover NaN, fields that change their type, and the life of a database.

#[path = "../../../influxql/tests/support/mod.rs"]
mod support;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use support::cases::check;
use support::lines::Line;
use support::{Database, now};
use tidewire_influxql::result::QueryResult;
use tidewire_influxql::{self as influxql, Options, QueryError, Statement};
use tidewire_query::influxql::Influx;
use tidewire_store::{Kind, Store, StoreOptions, TableName, Value};

/// These write a field in another type than before. It widens or gets a column of its own, where
/// InfluxDB refuses the point.
const WIDENING_CASES: [&str; 2] = ["type-conflict", "whole-number-into-float"];

/// This deletes by the value of a field, which InfluxDB refuses.
const DELETE_BY_FIELD_CASE: &str = "by-field";

/// One database of a store.
#[derive(Clone)]
struct StoredDatabase {
    store: Arc<Store>,
    influx: Influx,
    database: String,
    /// Rows are in files before they are queried.
    sealed: bool,
}

impl Database for StoredDatabase {
    fn name(&self) -> &str {
        &self.database
    }

    fn take(&mut self, policy: &str, lines: Vec<Line>) {
        // Some at a time, so that they lie in several places.
        for lines in lines.chunks(200) {
            self.write_batch(policy, lines);
            if self.sealed {
                self.store.seal().unwrap();
            }
        }
    }

    fn run(&mut self, statement: &Statement, options: &Options) -> Result<QueryResult, QueryError> {
        self.influx.run(statement, Some(&self.database), options)
    }
}

impl StoredDatabase {
    fn open(dir: &std::path::Path, database: &str) -> Self {
        let store = Arc::new(Store::open(dir, StoreOptions::default()).unwrap());
        let influx = Influx::new(store.clone());
        Self { store, influx, database: database.into(), sealed: false }
    }

    /// Checks the rows of the first series of a query, as JSON with the time in front.
    #[track_caller]
    fn assert_values(&mut self, text: &str, expected: &str) {
        let (_, response) = self.request(text, "", "ns");
        let values = response["results"][0]["series"][0]["values"].to_string();
        assert_eq!(values, expected, "{text}\n{response}");
    }

    fn write_batch(&self, policy: &str, lines: &[Line]) {
        let mut batch = self.store.batch();
        for line in lines {
            let name = TableName::of(&self.database, policy, &line.measurement);
            let rows = batch.rows(&name);
            let series = rows.series(line.tags.iter().map(|(tag, value)| (&**tag, &**value)));
            for (field, value) in &line.fields {
                let value = match value {
                    influxql::Value::Float(value) => Value::Float(*value),
                    influxql::Value::Integer(value) => Value::Integer(*value),
                    influxql::Value::Unsigned(value) => Value::Unsigned(*value),
                    influxql::Value::Boolean(value) => Value::Boolean(*value),
                    influxql::Value::Text(text) => Value::Text(text),
                    other => panic!("no field holds {other:?}"),
                };
                let column = rows.column(field, value.kind());
                rows.set(column, value);
            }
            rows.end(series, line.time.unwrap_or_else(now));
        }
        self.store.write(batch).unwrap();
    }
}

fn check_all(sealed: bool) {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let mut databases = 0;
    let mut new_database = || {
        databases += 1;
        let database = format!("test{databases}");
        store.create_database(&database).unwrap();
        StoredDatabase {
            store: store.clone(),
            influx: Influx::new(store.clone()),
            database,
            sealed,
        }
    };

    let known_differences = [&WIDENING_CASES[..], &[DELETE_BY_FIELD_CASE]].concat();
    check("cases.jsonl", &known_differences, &mut new_database);
    check("more.jsonl", &[], &mut new_database);
}

#[test]
fn results_equal_those_of_influxdb() {
    check_all(false);
}

#[test]
fn results_are_the_same_from_files() {
    check_all(true);
}

#[test]
fn what_is_not_a_number_is_no_value() {
    let dir = tempfile::tempdir().unwrap();
    let mut stored = StoredDatabase::open(dir.path(), "tidewire");
    let mut batch = stored.store.batch();
    let rows = batch.rows(&TableName::new("t"));
    let series = rows.series([]);
    let column = rows.column("v", Kind::Float);

    for (time, value) in (0..).zip([f64::NAN, 3.0, f64::NAN, 1.0, 8.0]) {
        rows.set(column, Value::Float(value));
        rows.end(series, time);
    }

    stored.store.write(batch).unwrap();

    // The first round reads the journal, and the second one a file.
    for _ in 0..2 {
        for (text, values) in [
            ("SELECT v FROM t", "[[1,3],[3,1],[4,8]]"),
            ("SELECT v FROM t WHERE v != 3", "[[3,1],[4,8]]"),
            ("SELECT count(v), mean(v), max(v), first(v), median(v) FROM t", "[[0,3,4,8,3,3]]"),
            ("SELECT min(v) FROM t", "[[3,1]]"),
            ("SELECT percentile(v, 50) FROM t", "[[1,3]]"),
            ("SELECT sum(v) FROM t GROUP BY time(3ns) fill(none)", "[[0,3],[3,9]]"),
        ] {
            stored.assert_values(text, values);
        }
        stored.store.seal().unwrap();
    }
}

#[test]
fn a_field_of_several_types_is_seen_whole() {
    let dir = tempfile::tempdir().unwrap();
    let mut stored = StoredDatabase::open(dir.path(), "d");
    stored.write("autogen", "t v=1i 1\nt v=3.5 2\nt v=\"x\" 3\nt v=4u 4", "ns");

    for (text, values) in [
        ("SHOW FIELD KEYS", r#"[["v","float"],["v_string","string"]]"#),
        ("SELECT v, v_string FROM t", r#"[[1,1,null],[2,3.5,null],[3,null,"x"],[4,4,null]]"#),
        ("SELECT sum(v), count(v_string) FROM t", "[[0,8.5,1]]"),
    ] {
        stored.assert_values(text, values);
    }
}

/// Columns are found again although their positions and types change between planning and reading.
#[test]
fn results_are_right_while_fields_are_added() {
    let dir = tempfile::tempdir().unwrap();
    let mut stored = StoredDatabase::open(dir.path(), "d");
    stored.write("autogen", "t v=7i,w=1 1", "ns");
    let done = AtomicBool::new(false);

    std::thread::scope(|scope| {
        let mut other = stored.clone();
        let done = &done;
        scope.spawn(move || {
            // Each new field sorts before all others, and `v` becomes a float.
            for round in 0..400 {
                other.write("autogen", &format!("t f{:03}=9i 2\nt v=7 3", 400 - round), "ns");
            }
            done.store(true, Ordering::Release);
        });
        while !done.load(Ordering::Acquire) {
            stored.assert_values("SELECT max(v), min(v), count(w) FROM t", "[[0,7,7,1]]");
        }
    });
}

/// The rows of a statement as JSON ("null" if it has none), or the message of its error.
fn rows_or_error(influx: &Influx, text: &str, database: Option<&str>) -> String {
    let statements = influxql::parse(text).unwrap();
    match influx.run(&statements[0], database, &Options::default()) {
        Ok(response) => {
            let json = influxql::answer::json(&[Ok(response)], Default::default());
            let json: serde_json::Value = serde_json::from_slice(&json).unwrap();
            json["results"][0]["series"][0]["values"].to_string()
        }
        Err(error) => error.to_string(),
    }
}

#[test]
fn databases_come_and_go() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let influx = Influx::new(store);
    let query = |text: &str, database: Option<&str>| rows_or_error(&influx, text, database);

    // Nothing works before the database exists.
    let missing = r#"database not found: "plant""#;
    for text in ["SELECT v FROM plant..m", "SHOW MEASUREMENTS ON plant", "SHOW TAG KEYS ON plant"] {
        assert_eq!(query(text, None), missing, "{text}");
    }

    for text in ["SELECT v FROM m", "DELETE FROM m", "DROP MEASUREMENT m", "DROP SERIES FROM m"] {
        assert_eq!(query(text, Some("plant")), missing, "{text}");
    }

    assert_eq!(
        query("CREATE RETENTION POLICY w ON plant DURATION 1w REPLICATION 1", None),
        missing
    );

    // Creating it a second time keeps its policy.
    assert_eq!(query("CREATE DATABASE plant WITH DURATION 30d NAME month", None), "null");
    assert_eq!(query("CREATE DATABASE plant", None), "null");
    assert_eq!(query("SHOW DATABASES", None), r#"[["plant"],["tidewire"]]"#);
    assert_eq!(
        query("SHOW RETENTION POLICIES ON plant", None),
        r#"[["month","720h0m0s","168h0m0s",1,true]]"#
    );

    // A policy can be dropped once another one is the default.
    assert!(query("DROP RETENTION POLICY month ON plant", None).contains("is the default"));

    let week = "CREATE RETENTION POLICY week ON plant DURATION 1w REPLICATION 1 DEFAULT";
    assert_eq!(query(week, None), "null");
    assert!(query(&week.replace("1w", "2w"), None).contains("already exists"));
    assert_eq!(query("DROP RETENTION POLICY month ON plant", None), "null");
    assert_eq!(
        query("SHOW RETENTION POLICIES ON plant", None),
        r#"[["week","168h0m0s","168h0m0s",1,true]]"#
    );

    // The default database stays listed after a drop.
    assert_eq!(query("DROP DATABASE plant", None), "null");
    assert_eq!(query("DROP DATABASE tidewire", None), "null");
    assert_eq!(query("SHOW DATABASES", None), r#"[["tidewire"]]"#);
}
