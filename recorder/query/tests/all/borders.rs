//! Time-weighted aggregates equal a sum over each second, for any buckets and range.
//!
//! A value holds beyond the border of its bucket and of the queried range. The table `plant` has
//! three machines with irregular readings `v`, and [`model`] computes what to expect of them.

use serde_json::{Value as Json, json};
use tidewire_query::{Engine, Shortcut};
use tidewire_store::{Kind, Store, TableName, Value};

use crate::common::{NOON, SECOND, error_message, open_store, rows};

/// Readings before this second are in a file, and later ones are in the journal.
const SEALED_UNTIL: i64 = 5000;

#[derive(Clone, Copy)]
struct Reading {
    /// Counted from noon.
    second: i64,
    value: f64,
}

/// Machine `a` reports steadily, `b` has long pauses, and `c` has stopped early.
fn readings(machine: &str) -> Vec<Reading> {
    let seconds: Vec<i64> = match machine {
        "a" => (0..200).map(|i| i * 37 + i * i % 11).collect(),
        "b" => vec![100, 600, 610, 4000, 7100],
        _ => vec![5, 50],
    };
    seconds.into_iter().map(|second| Reading { second, value: (second * 7 % 23) as f64 }).collect()
}

fn plant() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());

    for is_sealed in [true, false] {
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new("plant"));
        let [v, other] = ["v", "other"].map(|name| rows.column(name, Kind::Float));
        for machine in ["a", "b", "c"] {
            let id = rows.series([("machine", machine)]);
            for Reading { second, value } in readings(machine) {
                if (second < SEALED_UNTIL) != is_sealed {
                    continue;
                }
                rows.set(v, Value::Float(value));
                rows.end(id, NOON + second * SECOND);
                // A row without the value does not count.
                rows.set(other, Value::Float(1.0));
                rows.end(id, NOON + second * SECOND + 1);
            }
        }
        store.write(batch).unwrap();
        if is_sealed {
            store.seal().unwrap();
        }
    }
    store.sync().unwrap();
    (dir, store)
}

const FUNCTIONS: &str = "integral(v, time), increase(v), time_weighted_avg(v), \
                         time_weighted_avg(v, time, 'linear'), \
                         time_in_state(v > 10, INTERVAL '1 minute'), last_before(v)";

/// The results of [`FUNCTIONS`] for the seconds `from..until` of a query whose range has an end.
fn bounded_model(machine: &str, from: i64, until: i64) -> [Option<f64>; 6] {
    model(machine, from, until, true)
}

/// The results of [`FUNCTIONS`] for the seconds `from..until`. The last reading holds on only if
/// the range of the query has an end.
fn model(machine: &str, from: i64, until: i64, last_holds: bool) -> [Option<f64>; 6] {
    let readings = readings(machine);

    // These have one entry for each second of which it is known.
    let mut interpolated = Vec::new();
    let mut increases = Vec::new();
    let mut held = Vec::new();

    for second in from..until {
        let next = readings.partition_point(|reading| reading.second <= second);
        let Some(before) = readings[..next].last() else { continue };
        if let Some(after) = readings.get(next) {
            let length = (after.second - before.second) as f64;
            let rise = after.value - before.value;
            let middle = (second - before.second) as f64 + 0.5;
            interpolated.push(before.value + rise * middle / length);

            let was_reset = after.value < before.value;
            let increase = if was_reset { after.value } else { rise };
            increases.push(increase / length);
        }
        if last_holds || next < readings.len() {
            held.push(before.value);
        }
    }

    let seconds_above_ten = held.iter().filter(|value| **value > 10.0).count();
    let minutes_in_state = (!held.is_empty()).then_some(seconds_above_ten as f64 / 60.0);
    let last_before = readings.iter().rfind(|reading| reading.second < from);
    [
        sum(&interpolated),
        sum(&increases),
        mean(&held),
        mean(&interpolated),
        minutes_in_state,
        last_before.map(|reading| reading.value),
    ]
}

fn sum(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum())
}

fn mean(values: &[f64]) -> Option<f64> {
    Some(sum(values)? / values.len() as f64)
}

fn assert_close(found: &[Json], expected: &[Option<f64>], what: &str) {
    let is_close = |(found, expected): (&Json, &Option<f64>)| match (found.as_f64(), expected) {
        (Some(found), Some(expected)) => (found - expected).abs() < 1e-6,
        (found, expected) => found == *expected,
    };
    assert!(
        found.len() == expected.len() && found.iter().zip(expected).all(is_close),
        "{what}\n{found:?}\n{expected:?}"
    );
}

fn sql_time(second: i64) -> String {
    format!("to_timestamp_nanos({})", NOON + second * SECOND)
}

struct Bucket {
    sql: &'static str,
    seconds: i64,
    fills_gaps: bool,
}

const BUCKETS: [Bucket; 4] = [
    Bucket { sql: "date_bin(INTERVAL '10 minutes', time)", seconds: 600, fills_gaps: false },
    Bucket {
        sql: "time_bucket_gapfill(INTERVAL '10 minutes', time)",
        seconds: 600,
        fills_gaps: true,
    },
    Bucket {
        sql: "date_trunc('hour', time AT TIME ZONE 'Asia/Kolkata')",
        seconds: 3600,
        fills_gaps: false,
    },
    Bucket {
        sql: "date_bin_gapfill(INTERVAL '7 minutes', time, '2026-01-31T12:01:01Z')",
        seconds: 420,
        fills_gaps: true,
    },
];

fn time_condition(start: i64, end: i64) -> String {
    format!("time >= {} AND time < {}", sql_time(start), sql_time(end))
}

#[test]
fn results_reach_across_buckets_and_beyond_the_range() {
    let (dir, _store) = plant();
    let without_runs = Engine::open(dir.path()).unwrap().without(&[Shortcut::Runs]);

    for engine in [&Engine::open(dir.path()).unwrap(), &without_runs] {
        for bucket in BUCKETS {
            // The first range cuts through buckets, and the second one exceeds the readings.
            for range in [None, Some((703, 5003)), Some((-500, 9000))] {
                assert_buckets_match_model(engine, &bucket, range);
            }
        }
        assert_range_matches_model(engine);
    }
}

fn assert_buckets_match_model(engine: &Engine, bucket: &Bucket, range: Option<(i64, i64)>) {
    let Bucket { sql: bucket, seconds, fills_gaps } = bucket;
    let within = range.map_or("true".into(), |(start, end)| time_condition(start, end));
    let sql = format!(
        "SELECT machine, CAST(b AS BIGINT), * EXCLUDE (machine, b) FROM \
         (SELECT machine, {bucket} AS b, {FUNCTIONS} FROM plant WHERE {within} GROUP BY 1, 2)"
    );

    let found = rows(engine, &sql);

    let (start, end) = range.unwrap_or((i64::MIN, i64::MAX));
    let found = found.as_array().unwrap();
    for row in found.iter().map(|row| row.as_array().unwrap()) {
        let from = (row[1].as_i64().unwrap() - NOON) / SECOND;
        let until = (from + seconds).min(end);
        let machine = row[0].as_str().unwrap();
        let expected = model(machine, from.max(start), until, range.is_some());
        assert_close(&row[2..], &expected, &format!("{sql}\n{} at {from}", row[0]));
    }

    let bucket_count = |machine| found.iter().filter(|row| row[0] == machine).count();
    assert!(bucket_count("a") > 1, "{sql}");

    if *fills_gaps {
        assert_eq!(bucket_count("a"), bucket_count("c"), "{sql}");
    }
}

/// Only machine `a` has rows in this range, but all machines have results.
fn assert_range_matches_model(engine: &Engine) {
    let sql = format!(
        "SELECT machine, count(*), {FUNCTIONS} \
         FROM plant p WHERE p.time BETWEEN {} AND {} GROUP BY 1 ORDER BY 1",
        sql_time(703),
        sql_time(3003)
    );
    let found = rows(engine, &sql);

    for (row, machine) in ["a", "b", "c"].into_iter().enumerate() {
        let results = &found[row].as_array().unwrap()[2..];
        assert_close(results, &bounded_model(machine, 703, 3003), &sql);
        assert_eq!(found[row][1] == 0, machine != "a");
    }
}

#[test]
fn buckets_and_ranges_may_come_from_subqueries() {
    let (dir, _store) = plant();
    let engine = Engine::open(dir.path()).unwrap();

    let range = time_condition(1200, 1800);
    assert_spellings_of_one_bucket_agree(&engine, &range);
    assert_earlier_values_are_read(&engine, &range);
    assert_limits_are_explained(&engine);
}

fn assert_spellings_of_one_bucket_agree(engine: &Engine, range: &str) {
    let expected = bounded_model("a", 1200, 1800);
    for sql in [
        format!(
            "WITH s AS (SELECT *, date_bin('10 minutes', time) AS b FROM plant WHERE {range}) \
             SELECT {FUNCTIONS} FROM s WHERE machine = 'a' GROUP BY b"
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND {range} GROUP BY time::date"
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND {range} \
             GROUP BY date_trunc('week', time) HAVING increase(v) > 0"
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND time < {} \
             AND time >= (SELECT min(time) + INTERVAL '20 minutes' FROM plant) \
             GROUP BY date_trunc('month', time)",
            sql_time(1800)
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND {range} \
             GROUP BY date_bin('10 minutes', time) AT TIME ZONE 'Europe/Berlin'"
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND {range} \
             GROUP BY time_bucket('10 minutes', time) + INTERVAL '10 minutes'"
        ),
    ] {
        assert_eq!(engine.sql_blocking(&sql).unwrap().notes(), [""; 0], "{sql}");
        assert_close(rows(engine, &sql)[0].as_array().unwrap(), &expected, &sql);
    }
}

fn assert_earlier_values_are_read(engine: &Engine, range: &str) {
    // A series without a row in the range has its last value in each bucket.
    let sql = format!(
        "SELECT coalesce(last(v), last_before(v)) FROM plant \
         WHERE machine = 'c' AND {range} GROUP BY time_bucket_gapfill('5 minutes', time)"
    );
    assert_eq!(rows(engine, &sql), json!([[5.0], [5.0]]));

    let sql = "SELECT time_weighted_avg(v), last_before(machine) \
               FROM plant WHERE machine = 'c' AND time > now() - INTERVAL '1 hour'";
    assert_eq!(rows(engine, sql), json!([[5.0, "c"]]));

    let plan = rows(
        engine,
        &format!(
            "EXPLAIN SELECT increase(v), time_in_state(v > 1) \
             FROM plant WHERE {range} GROUP BY machine"
        ),
    );
    assert_eq!(plan.to_string().matches("blocks=ends").count(), 2, "{plan}");
}

fn assert_limits_are_explained(engine: &Engine) {
    for (function, hint) in
        [("last_before", "not the value before"), ("increase", "each whole minute")]
    {
        let sql = format!(
            "SELECT {function}(v) FROM plant JOIN (SELECT now() AS s) ON time < s GROUP BY machine"
        );
        assert!(engine.sql_blocking(&sql).unwrap().notes()[0].contains(hint), "{sql}");
    }

    for (sql, hint) in [
        ("SELECT time_in_state(v) FROM plant", "takes a condition"),
        (
            "SELECT last_before(v) FROM plant GROUP BY date_part('hour', time)",
            "one series and one bucket",
        ),
        ("SELECT time_weighted_avg(v, 'cubic') FROM plant", "'step' or 'linear'"),
        ("SELECT last_before(v) FROM plant GROUP BY ROLLUP (machine)", "ROLLUP"),
        ("SELECT last_before(v) OVER (ORDER BY time) FROM plant", "no OVER"),
    ] {
        let error = error_message(engine, sql);
        assert!(error.contains(hint), "{sql}\n{error}");
    }
}

#[test]
fn durations_have_percentiles() {
    let (dir, _store) = plant();
    let engine = Engine::open(dir.path()).unwrap();

    let sql = "SELECT extract(epoch FROM d), date_part('epoch', e) \
               FROM (SELECT '2026-01-01'::timestamp - '2026-01-01T00:01:01.5'::timestamp AS e, \
               '2026-01-01T00:01:01.5'::timestamp - '2026-01-01'::timestamp AS d)";
    assert_eq!(rows(&engine, sql), json!([[61.5, -61.5]]));

    // Each function gets the gaps for `X`, once as durations and once as numbers of nanoseconds.
    let gaps = "SELECT machine, time - lag(time) OVER (PARTITION BY machine ORDER BY time) AS d \
                FROM plant WHERE v IS NOT NULL";

    for function in [
        "median(X)",
        "percentile_cont(0.9) WITHIN GROUP (ORDER BY X)",
        "percentile_cont(1) WITHIN GROUP (ORDER BY X DESC)",
        "quantile_cont(X, 0.25)",
        "approx_percentile_cont(0.5) WITHIN GROUP (ORDER BY X)",
        "approx_median(X)",
        "stddev(X)",
    ] {
        let duration = function.replace('X', "d");
        let number = function.replace('X', "n");
        let sql = format!(
            "SELECT arrow_typeof(a), abs(CAST(a AS BIGINT) - b) <= 1 \
             FROM (SELECT {duration} AS a, {number} AS b \
             FROM (SELECT *, CAST(d AS BIGINT) * 1.0 AS n FROM ({gaps})) \
             WHERE machine < 'c' GROUP BY machine)"
        );
        assert_eq!(
            rows(&engine, &sql),
            json!([["Duration(ns)", true], ["Duration(ns)", true]]),
            "{function}"
        );
    }
}
