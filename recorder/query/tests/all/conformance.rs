//! InfluxQL queries on a real store return the results of InfluxDB 1.6.

#[path = "../../../influxql/tests/support/mod.rs"]
mod support;

use std::sync::Arc;

use support::cases::check;
use support::lines::Line;
use support::{Database, now};
use tidewire_influxql::result::QueryResult;
use tidewire_influxql::{self as influxql, Options, QueryError, Statement};
use tidewire_query::influxql::Influx;
use tidewire_store::{Store, StoreOptions, TableName, Value};

/// These write a field in another type than before. It widens or gets a column of its own, where
/// InfluxDB refuses the point.
const WIDER: [&str; 2] = ["type-conflict", "whole-number-into-float"];

/// This deletes by the value of a field, which InfluxDB refuses.
const CORRECTION: &str = "by-field";

/// One database of a store.
struct Stored {
    store: Arc<Store>,
    influx: Influx,
    database: String,
    /// Rows are in files before they are queried.
    sealed: bool,
}

impl Database for Stored {
    fn name(&self) -> &str {
        &self.database
    }

    fn take(&mut self, policy: &str, lines: Vec<Line>) {
        // Some at a time, so that they lie in several places.
        for lines in lines.chunks(200) {
            self.put(policy, lines);
            if self.sealed {
                self.store.seal().unwrap();
            }
        }
    }

    fn run(&mut self, statement: &Statement, options: &Options) -> Result<QueryResult, QueryError> {
        self.influx.run(statement, Some(&self.database), options)
    }
}

impl Stored {
    fn put(&self, policy: &str, lines: &[Line]) {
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
    let mut new = || {
        databases += 1;
        let database = format!("test{databases}");
        store.create_database(&database).unwrap();
        Stored { store: store.clone(), influx: Influx::new(store.clone()), database, sealed }
    };
    check("cases.jsonl", &[&WIDER[..], &[CORRECTION]].concat(), &mut new);
    check("more.jsonl", &[], &mut new);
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
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let influx = Influx::new(store.clone());
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("t"));
    let (series, column) = (rows.series([]), rows.column("v", Value::Float(0.0).kind()));
    for (time, value) in (0..).zip([f64::NAN, 3.0, f64::NAN, 1.0, 8.0]) {
        rows.set(column, Value::Float(value));
        rows.end(series, time);
    }
    store.write(batch).unwrap();
    let mut stored = Stored { store, influx, database: "tidewire".into(), sealed: false };
    for _ in 0..2 {
        for (text, values) in [
            ("SELECT v FROM t", "[[1,3],[3,1],[4,8]]"),
            ("SELECT v FROM t WHERE v != 3", "[[3,1],[4,8]]"),
            ("SELECT count(v), mean(v), max(v), first(v), median(v) FROM t", "[[0,3,4,8,3,3]]"),
            ("SELECT min(v) FROM t", "[[3,1]]"),
            ("SELECT percentile(v, 50) FROM t", "[[1,3]]"),
            ("SELECT sum(v) FROM t GROUP BY time(3ns) fill(none)", "[[0,3],[3,9]]"),
        ] {
            let (_, response) = stored.request(text, "", "ns");
            assert_eq!(response["results"][0]["series"][0]["values"].to_string(), values, "{text}");
        }
        stored.store.seal().unwrap();
    }
}

#[test]
fn a_field_of_several_types_is_seen_whole() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let influx = Influx::new(store.clone());
    let mut stored = Stored { store, influx, database: "d".into(), sealed: false };
    stored.write("autogen", "t v=1i 1\nt v=3.5 2\nt v=\"x\" 3\nt v=4u 4", "ns");
    for (text, values) in [
        ("SHOW FIELD KEYS", r#"[["v","float"],["v_string","string"]]"#),
        ("SELECT v, v_string FROM t", r#"[[1,1,null],[2,3.5,null],[3,null,"x"],[4,4,null]]"#),
        ("SELECT sum(v), count(v_string) FROM t", "[[0,8.5,1]]"),
    ] {
        let (_, response) = stored.request(text, "", "ns");
        assert_eq!(response["results"][0]["series"][0]["values"].to_string(), values, "{text}");
    }
}

/// Columns are found again although their positions and types change between planning and reading.
#[test]
fn results_are_right_while_fields_are_added() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let influx = Influx::new(store.clone());
    let mut stored = Stored { store, influx, database: "d".into(), sealed: false };
    stored.write("autogen", "t v=7i,w=1 1", "ns");
    let done = std::sync::atomic::AtomicBool::new(false);
    std::thread::scope(|scope| {
        let (store, influx) = (stored.store.clone(), stored.influx.clone());
        let mut other = Stored { store, influx, database: "d".into(), sealed: false };
        let done = &done;
        scope.spawn(move || {
            for round in 0..400 {
                other.write("autogen", &format!("t f{:03}=9i 2\nt v=7 3", 400 - round), "ns");
            }
            done.store(true, std::sync::atomic::Ordering::Release);
        });
        while !done.load(std::sync::atomic::Ordering::Acquire) {
            let (_, response) = stored.request("SELECT max(v), min(v), count(w) FROM t", "", "ns");
            let values = response["results"][0]["series"][0]["values"].to_string();
            assert_eq!(values, "[[0,7,7,1]]", "{response}");
        }
    });
}

#[test]
fn databases_come_and_go() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(Store::open(dir.path(), StoreOptions::default()).unwrap());
    let influx = Influx::new(store);
    let query = |text: &str, database: Option<&str>| {
        let statements = influxql::parse(text).unwrap();
        match influx.run(&statements[0], database, &Options::default()) {
            Ok(response) => {
                let json = influxql::answer::json(&[Ok(response)], Default::default());
                let json: serde_json::Value = serde_json::from_slice(&json).unwrap();
                json["results"][0]["series"][0]["values"].to_string()
            }
            Err(error) => error.to_string(),
        }
    };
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
    assert_eq!(query("CREATE DATABASE plant WITH DURATION 30d NAME month", None), "null");
    assert_eq!(query("CREATE DATABASE plant", None), "null");
    assert_eq!(query("SHOW DATABASES", None), r#"[["plant"],["tidewire"]]"#);
    assert_eq!(
        query("SHOW RETENTION POLICIES ON plant", None),
        r#"[["month","720h0m0s","168h0m0s",1,true]]"#
    );
    assert!(query("DROP RETENTION POLICY month ON plant", None).contains("is the default"));
    let week = "CREATE RETENTION POLICY week ON plant DURATION 1w REPLICATION 1 DEFAULT";
    assert_eq!(query(week, None), "null");
    assert!(query(&week.replace("1w", "2w"), None).contains("already exists"));
    assert_eq!(query("DROP RETENTION POLICY month ON plant", None), "null");
    assert_eq!(
        query("SHOW RETENTION POLICIES ON plant", None),
        r#"[["week","168h0m0s","168h0m0s",1,true]]"#
    );
    assert_eq!(query("DROP DATABASE plant", None), "null");
    assert_eq!(query("DROP DATABASE tidewire", None), "null");
    assert_eq!(query("SHOW DATABASES", None), r#"[["tidewire"]]"#);
}
