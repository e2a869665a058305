//! Continuous queries: range by range they return the same rows as in one run.
//!
//! The fixture has the readings of two pumps in the table `pump`, and two rows in `visit`.

use std::collections::BTreeSet;

use tidewire_query::{Engine, TimedRow};
use tidewire_store::{Kind, Store, StoreOptions, TableName, Value};

use crate::common::{SECOND, error_message};

const START: i64 = 1_772_377_200 * SECOND;

/// Ten minutes of two pumps, one row in 3 s, each with a pause after every minute and a half; and
/// who looked after them.
fn pumps() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("pump"));
    let celsius = rows.column("celsius", Kind::Float);
    let valve = rows.column("valve", Kind::Integer);
    let all_series = ["a", "b"].map(|name| rows.series([("name", name)]));

    for (pump, series) in (0..).zip(all_series) {
        for second in (0..600_i64).step_by(3).filter(|second| second % 90 < 70) {
            rows.set(celsius, Value::Float((second * (pump + 3) % 17) as f64));
            rows.set(valve, Value::Integer(second % 2));
            rows.end(series, START + (second + pump) * SECOND);
        }
    }
    store.write(batch).unwrap();

    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("visit"));
    let who = rows.column("who", Kind::Text);
    let series = rows.series([]);

    for (second, name) in [(100, "Kari"), (400, "Ola")] {
        rows.set(who, Value::Text(name));
        rows.end(series, START + second * SECOND);
    }
    store.write(batch).unwrap();
    store.sync().unwrap();
    (dir, store)
}

/// The rows of a continuous query as text, computed in two ways.
struct Results {
    at_once: BTreeSet<String>,
    /// The union over many short time ranges that overlap.
    in_ranges: BTreeSet<String>,
}

fn run_both_ways(engine: &Engine, sql: &str) -> Results {
    const HOUR: i64 = 3600 * SECOND;
    let continuous = engine.continuous(sql).unwrap_or_else(|error| panic!("{sql}\n{error}"));
    let as_text = |row: TimedRow| format!("{row:?}");

    let all_rows = engine.run_continuous(&continuous, i64::MIN, START + HOUR, 0).unwrap();
    let at_once = all_rows.into_iter().map(as_text).collect();

    let window = continuous.size + continuous.pause.unwrap_or(0);
    let mut in_ranges = BTreeSet::new();
    for step in -20..100 {
        let from = START + step * 7 * SECOND;
        // Sessions take up to two minutes.
        let until = from + 150 * SECOND + 2 * window;
        let rows = engine.run_continuous(&continuous, from, until, HOUR).unwrap();
        let is_whole = |row: &TimedRow| row.time >= from && row.time + continuous.size <= until;
        in_ranges.extend(rows.into_iter().filter(is_whole).map(as_text));
    }

    Results { at_once, in_ranges }
}

#[test]
fn incremental_results_equal_a_single_query() {
    let (dir, _store) = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    for sql in [
        "SELECT time, name, celsius FROM pump WHERE celsius > 9",
        // Windows that follow each other.
        "SELECT date_bin(INTERVAL '1 minute', time) AS time, name, \
         avg(celsius) AS mean, median(celsius) FROM pump GROUP BY 1, 2",
        "WITH hot AS (SELECT * FROM pump AS p WHERE p.celsius > 5) SELECT min(h.time) AS began, \
         date_bin(INTERVAL '1 minute', h.time) AS minute, count(*) AS n \
         FROM hot AS h GROUP BY minute",
        "SELECT date_trunc('minute', time) AS t, valve, count(*) AS n \
         FROM pump GROUP BY t, valve HAVING count(*) > 3 ORDER BY t",
        // Windows that overlap, and sessions.
        "SELECT start, name, max(celsius) AS most \
         FROM (SELECT *, unnest(hop(time, INTERVAL '20 seconds', INTERVAL '1 minute')) AS start \
         FROM pump) GROUP BY start, name",
        "SELECT s, name, count(*) AS n, max(time) - s AS lasts \
         FROM (SELECT *, session(time, INTERVAL '15 seconds') \
         OVER (PARTITION BY name ORDER BY time) AS s FROM pump) GROUP BY s, name",
        // Results that depend on rows before the range.
        "SELECT date_bin(INTERVAL '1 minute', time) AS t, name, \
         time_in_state(valve = 1) AS open, last_before(celsius) AS was \
         FROM pump p GROUP BY t, name",
        "SELECT DISTINCT ON (visit.time) visit.time, who, celsius FROM visit JOIN pump \
         ON pump.time <= visit.time AND name = 'a' ORDER BY visit.time, pump.time DESC",
    ] {
        let Results { at_once, in_ranges } = run_both_ways(&engine, sql);

        // An ordinary query has as many rows.
        assert_eq!(at_once.len(), engine.sql_blocking(sql).unwrap().len(), "{sql}");
        let differences: Vec<&String> = at_once.symmetric_difference(&in_ranges).collect();
        assert!(at_once.len() > 1 && differences.is_empty(), "{sql}\n{differences:#?}");
    }
}

#[test]
fn grouping_columns_are_keys() {
    let (dir, _store) = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    let sql = "SELECT date_bin(INTERVAL '2 minutes', time) AS t, valve AS v, \
               name, avg(celsius) AS mean FROM pump GROUP BY t, v, name";
    let continuous = engine.continuous(sql).unwrap();
    assert_eq!((continuous.table.as_str(), continuous.size), ("pump", 120 * SECOND));
    assert_eq!(continuous.columns, ["v", "name", "mean"]);
    assert_eq!(continuous.keys, [true, true, false]);

    let sql = "SELECT max(name) AS last, date_bin(INTERVAL '1 minute', p.time) AS t \
               FROM pump AS p GROUP BY t";
    let continuous = engine.continuous(sql).unwrap();
    assert_eq!((continuous.table.as_str(), &continuous.keys[..]), ("pump", &[false][..]));
}

#[test]
fn unsupported_queries_are_rejected() {
    let (dir, _store) = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    for (sql, why) in [
        ("SELECT avg(celsius) FROM pump", "needs the time"),
        ("SELECT max(time), name FROM pump GROUP BY name", "where its window begins"),
        ("SELECT time, celsius FROM pump LIMIT 5", "cannot have a LIMIT"),
        ("SELECT time, lag(celsius) OVER (ORDER BY time) FROM pump", "rows of other windows"),
        (
            "SELECT date_bin(INTERVAL '1 month', time) AS t, count(*) FROM pump GROUP BY t",
            "equally long",
        ),
        ("SELECT time + INTERVAL '1 hour' AS time, celsius FROM pump", "as it is"),
        (
            "SELECT max(time) AS t, name \
             FROM pump GROUP BY name, date_bin(INTERVAL '1 hour', time)",
            "where its window begins",
        ),
        ("SELECT time FROM pmp", "no topic or table \"pmp\""),
        ("SHOW TABLES", "only SELECT"),
        ("SELECT 1 AS time", "needs the time"),
        ("SELECT now() AS time", "that of the sample"),
    ] {
        let error = engine.continuous(sql).unwrap_err().to_string();
        assert!(error.contains(why), "{sql}: {error}");
    }

    // `now()` is allowed beside the time of the row.
    let stamped = engine.continuous("SELECT now() AS seen, time, celsius FROM pump").unwrap();
    assert_eq!(stamped.columns, ["seen", "celsius"]);

    let error = error_message(&engine, "SELECT hop(time, 1, 2) FROM pump");
    assert!(error.contains("two intervals"), "{error}");
}
