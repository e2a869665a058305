//! Time-weighted aggregates equal a sum over each second, for any buckets and range.

use serde_json::{Value as Json, json};
use tidewire_query::{Engine, Shortcut};
use tidewire_store::{Store, TableName, Value};

use crate::common::{NOON, open, rows};

const SECOND: i64 = 1_000_000_000;

/// The seconds after noon and the values of each machine. `c` has stopped early, and `b` has long pauses.
fn series(machine: &str) -> Vec<(i64, f64)> {
    let times: Vec<i64> = match machine {
        "a" => (0..200).map(|at| at * 37 + at * at % 11).collect(),
        "b" => vec![100, 600, 610, 4000, 7100],
        _ => vec![5, 50],
    };
    times.into_iter().map(|time| (time, (time * 7 % 23) as f64)).collect()
}

fn plant() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = open(dir.path());
    for is_sealed in [true, false] {
        let mut batch = store.batch();
        let rows = batch.rows(&TableName::new("plant"));
        let [v, other] = ["v", "other"].map(|name| rows.column(name, Value::Float(0.0).kind()));
        for machine in ["a", "b", "c"] {
            let id = rows.series([("machine", machine)]);
            for (time, value) in series(machine).into_iter().filter(|it| (it.0 < 5000) == is_sealed)
            {
                rows.set(v, Value::Float(value));
                rows.end(id, NOON + time * SECOND);
                // A row without the value does not count.
                rows.set(other, Value::Float(1.0));
                rows.end(id, NOON + time * SECOND + 1);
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

const FUNCTIONS: &str = "integral(v, time), increase(v), time_weighted_avg(v), time_weighted_avg(v, time, 'linear'), \
                         time_in_state(v > 10, INTERVAL '1 minute'), last_before(v)";

/// The functions' results for these seconds. The last value holds on if the range has an end.
fn model(machine: &str, from: i64, until: i64, holds: bool) -> [Option<f64>; 6] {
    let rows = series(machine);
    let (mut lines, mut steps) = (Vec::new(), Vec::new());
    for second in from..until {
        let next = rows.partition_point(|row| row.0 <= second);
        let Some(before) = next.checked_sub(1).map(|at| rows[at]) else { continue };
        if let Some(after) = rows.get(next) {
            let length = (after.0 - before.0) as f64;
            let middle =
                before.1 + (after.1 - before.1) * ((second - before.0) as f64 + 0.5) / length;
            lines.push((
                middle,
                if after.1 < before.1 { after.1 } else { after.1 - before.1 } / length,
            ));
        }
        steps.extend((holds || next < rows.len()).then_some(before.1));
    }
    let (area, step_area) = (lines.iter().map(|it| it.0).sum::<f64>(), steps.iter().sum::<f64>());
    let (has_lines, has_steps) = (!lines.is_empty(), !steps.is_empty());
    [
        has_lines.then_some(area),
        has_lines.then(|| lines.iter().map(|it| it.1).sum()),
        has_steps.then(|| step_area / steps.len() as f64),
        has_lines.then(|| area / lines.len() as f64),
        has_steps.then(|| steps.iter().filter(|v| **v > 10.0).count() as f64 / 60.0),
        rows.iter().rfind(|row| row.0 < from).map(|row| row.1),
    ]
}

fn assert_close(found: &[Json], wanted: &[Option<f64>], what: &str) {
    let is_close = |(found, wanted): (&Json, &Option<f64>)| match (found.as_f64(), wanted) {
        (Some(found), Some(wanted)) => (found - wanted).abs() < 1e-6,
        (found, wanted) => found == *wanted,
    };
    assert!(
        found.len() == wanted.len() && found.iter().zip(wanted).all(is_close),
        "{what}\n{found:?}\n{wanted:?}"
    );
}

fn at(second: i64) -> String {
    format!("to_timestamp_nanos({})", NOON + second * SECOND)
}

#[test]
fn results_reach_across_buckets_and_beyond_the_range() {
    let (dir, _store) = plant();
    let plain = Engine::open(dir.path()).unwrap().without(&[Shortcut::Runs]);
    let buckets = [
        ("date_bin(INTERVAL '10 minutes', time)", 600, false),
        ("time_bucket_gapfill(INTERVAL '10 minutes', time)", 600, true),
        ("date_trunc('hour', time AT TIME ZONE 'Asia/Kolkata')", 3600, false),
        ("date_bin_gapfill(INTERVAL '7 minutes', time, '2026-01-31T12:01:01Z')", 420, true),
    ];
    for engine in [&Engine::open(dir.path()).unwrap(), &plain] {
        for (bucket, length, fills) in buckets {
            for range in [None, Some((703, 5003)), Some((-500, 9000))] {
                let within = range.map_or("true".into(), |it| {
                    format!("time >= {} AND time < {}", at(it.0), at(it.1))
                });
                let sql = format!(
                    "SELECT machine, CAST(b AS BIGINT), * EXCLUDE (machine, b) FROM \
                     (SELECT machine, {bucket} AS b, {FUNCTIONS} FROM plant WHERE {within} GROUP BY 1, 2)"
                );
                let (found, (start, end)) =
                    (rows(engine, &sql), range.unwrap_or((i64::MIN, i64::MAX)));
                let found = found.as_array().unwrap();
                for row in found.iter().map(|row| row.as_array().unwrap()) {
                    let from = (row[1].as_i64().unwrap() - NOON) / SECOND;
                    let wanted = model(
                        row[0].as_str().unwrap(),
                        from.max(start),
                        (from + length).min(end),
                        range.is_some(),
                    );
                    assert_close(&row[2..], &wanted, &format!("{sql}\n{} at {from}", row[0]));
                }
                let of = |machine| found.iter().filter(|row| row[0] == machine).count();
                assert!(of("a") > 1 && (!fills || of("a") == of("c")), "{sql}");
            }
        }
        let sql = format!(
            "SELECT machine, count(*), {FUNCTIONS} FROM plant p WHERE p.time BETWEEN {} AND {} GROUP BY 1 ORDER BY 1",
            at(703),
            at(3003)
        );
        let found = rows(engine, &sql);
        for (row, machine) in ["a", "b", "c"].into_iter().enumerate() {
            assert_close(
                &found[row].as_array().unwrap()[2..],
                &model(machine, 703, 3003, true),
                &sql,
            );
            assert_eq!(found[row][1] == 0, machine != "a");
        }
    }
}

#[test]
fn buckets_and_ranges_may_come_from_subqueries() {
    let (dir, _store) = plant();
    let engine = Engine::open(dir.path()).unwrap();
    let (range, wanted) =
        (format!("time >= {} AND time < {}", at(1200), at(1800)), model("a", 1200, 1800, true));
    for sql in [
        format!(
            "WITH s AS (SELECT *, date_bin('10 minutes', time) AS b FROM plant WHERE {range}) SELECT {FUNCTIONS} FROM s WHERE machine = 'a' GROUP BY b"
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND {range} GROUP BY time::date"
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND {range} GROUP BY date_trunc('week', time) HAVING increase(v) > 0"
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND time < {} AND time >= (SELECT min(time) + INTERVAL '20 minutes' FROM plant) GROUP BY date_trunc('month', time)",
            at(1800)
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND {range} GROUP BY date_bin('10 minutes', time) AT TIME ZONE 'Europe/Berlin'"
        ),
        format!(
            "SELECT {FUNCTIONS} FROM plant WHERE machine = 'a' AND {range} GROUP BY time_bucket('10 minutes', time) + INTERVAL '10 minutes'"
        ),
    ] {
        assert_eq!(engine.sql_blocking(&sql).unwrap().notes(), [""; 0], "{sql}");
        assert_close(rows(&engine, &sql)[0].as_array().unwrap(), &wanted, &sql);
    }
    // A series without a row in the range has its last value in each bucket.
    let sql = format!(
        "SELECT coalesce(last(v), last_before(v)) FROM plant WHERE machine = 'c' AND {range} GROUP BY time_bucket_gapfill('5 minutes', time)"
    );
    assert_eq!(rows(&engine, &sql), json!([[5.0], [5.0]]));
    let sql = "SELECT time_weighted_avg(v), last_before(machine) FROM plant WHERE machine = 'c' AND time > now() - INTERVAL '1 hour'";
    assert_eq!(rows(&engine, sql), json!([[5.0, "c"]]));
    let plan = rows(
        &engine,
        &format!(
            "EXPLAIN SELECT increase(v), time_in_state(v > 1) FROM plant WHERE {range} GROUP BY machine"
        ),
    );
    assert_eq!(plan.to_string().matches("blocks=ends").count(), 2, "{plan}");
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
        let error = engine.sql_blocking(sql).unwrap_err().to_string();
        assert!(error.contains(hint), "{sql}\n{error}");
    }
}

#[test]
fn durations_have_percentiles() {
    let (dir, _store) = plant();
    let engine = Engine::open(dir.path()).unwrap();
    let sql = "SELECT extract(epoch FROM d), date_part('epoch', e) FROM (SELECT '2026-01-01'::timestamp - '2026-01-01T00:01:01.5'::timestamp AS e, '2026-01-01T00:01:01.5'::timestamp - '2026-01-01'::timestamp AS d)";
    assert_eq!(rows(&engine, sql), json!([[61.5, -61.5]]));
    let gaps = "SELECT machine, time - lag(time) OVER (PARTITION BY machine ORDER BY time) AS d FROM plant WHERE v IS NOT NULL";
    for function in [
        "median(X)",
        "percentile_cont(0.9) WITHIN GROUP (ORDER BY X)",
        "percentile_cont(1) WITHIN GROUP (ORDER BY X DESC)",
        "quantile_cont(X, 0.25)",
        "approx_percentile_cont(0.5) WITHIN GROUP (ORDER BY X)",
        "approx_median(X)",
        "stddev(X)",
    ] {
        let (duration, number) = (function.replace('X', "d"), function.replace('X', "n"));
        let sql = format!(
            "SELECT arrow_typeof(a), abs(CAST(a AS BIGINT) - b) <= 1 FROM (SELECT {duration} AS a, {number} AS b FROM (SELECT *, CAST(d AS BIGINT) * 1.0 AS n FROM ({gaps})) WHERE machine < 'c' GROUP BY machine)"
        );
        assert_eq!(
            rows(&engine, &sql),
            json!([["Duration(ns)", true], ["Duration(ns)", true]]),
            "{function}"
        );
    }
}
