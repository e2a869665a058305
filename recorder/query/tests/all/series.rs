//! Values over time in SQL: rates, means, gaps and the last row before, each compared with
//! independently computed results.
//!
//! All tables have the tag `k`, the value `v`, and the number `n` of each row as it was written.
//! Their times are seconds since 1970.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};
use tidewire_query::Engine;
use tidewire_store::{Kind, Store, StoreOptions, TableName, Value};

use crate::common::{SECOND, error_message, rows};

#[derive(Clone, Copy)]
struct Row {
    second: i64,
    /// An empty key leaves the tag out.
    key: &'static str,
    value: Option<f64>,
}

impl Row {
    fn new(second: i64, key: &'static str, value: f64) -> Self {
        Self { second, key, value: Some(value) }
    }

    fn without_value(second: i64, key: &'static str) -> Self {
        Self { second, key, value: None }
    }
}

fn write_table(store: &Store, name: &str, rows: &[Row]) {
    let mut batch = store.batch();
    let table = batch.rows(&TableName::new(name));
    let value_column = table.column("v", Kind::Float);
    let number_column = table.column("n", Kind::Integer);

    for (number, row) in (0..).zip(rows) {
        if let Some(value) = row.value {
            table.set(value_column, Value::Float(value));
        }
        table.set(number_column, Value::Integer(number));
        let series = table.series([("k", row.key)].into_iter().filter(|(_, key)| !key.is_empty()));
        table.end(series, row.second * SECOND);
    }
    store.write(batch).unwrap();
}

/// The table `net` has a counter `a` with a missing value and a reset, and a single row of `b`. The
/// tables `l` and `r` are the sides of joins.
fn recording() -> (tempfile::TempDir, Store, Engine) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();

    let counters = [
        Row::new(0, "a", 10.0),
        Row::new(10, "a", 30.0),
        Row::without_value(20, "a"),
        Row::new(40, "a", 60.0),
        Row::new(50, "a", 5.0),
        Row::new(70, "a", 25.0),
        Row::new(30, "b", 7.0),
    ];
    write_table(&store, "net", &counters);

    let left =
        [(5, "a"), (10, "a"), (10, "b"), (35, "a"), (40, "b"), (50, "c"), (60, "a"), (61, "")];
    write_table(&store, "l", &left.map(|(second, key)| Row::without_value(second, key)));

    let right = [
        Row::new(0, "a", 1.0),
        Row::new(10, "a", 2.0),
        Row::without_value(20, "a"),
        Row::new(12, "b", 4.0),
        Row::new(40, "b", 5.0),
        Row::new(30, "a", 3.0),
        Row::new(2, "", 9.0),
    ];
    write_table(&store, "r", &right);

    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    (dir, store, engine)
}

#[test]
fn from_row_to_row() {
    let (_dir, _store, engine) = recording();

    // pandas computes the same means: `ewm(halflife=…, times=…)`, `ewm(alpha=…, adjust=False)` and
    // `rolling`.
    for (call, expected) in [
        ("rate(v)", json!([null, 2.0, null, 1.0, 0.5, 1.0])),
        ("rate(v, INTERVAL '1 minute')", json!([null, 120.0, null, 60.0, 30.0, 60.0])),
        ("rate(v, time)", json!([null, 2.0, null, 1.0, 0.5, 1.0])),
        ("derivative(v)", json!([null, 2.0, null, 1.0, -5.5, 1.0])),
        ("derivative(n, INTERVAL '1 minute')", json!([null, 6.0, 6.0, 3.0, 6.0, 3.0])),
        ("integral(v)", json!([0.0, 200.0, 200.0, 1550.0, 1875.0, 2175.0])),
        ("moving_average(v, 2)", json!([null, 20.0, null, 45.0, 32.5, 15.0])),
        ("moving_average(v, INTERVAL '20 seconds')", json!([10.0, 20.0, null, 60.0, 32.5, 25.0])),
        ("ewma(v, 0.5)", json!([10.0, 20.0, null, 40.0, 22.5, 23.75])),
        (
            "round(ewma(v, INTERVAL '10 seconds') OVER w, 9)",
            json!([10.0, 23.333333333, null, 54.210526316, 23.333333333, 24.525139665]),
        ),
        ("locf(v)", json!([10.0, 30.0, 30.0, 60.0, 5.0, 25.0])),
        ("interpolate(v)", json!([10.0, 30.0, 40.0, 60.0, 5.0, 25.0])),
    ] {
        let call = if call.contains("OVER") { call.to_owned() } else { format!("{call} OVER w") };
        let sql = format!(
            "SELECT {call} \
             FROM net WHERE k = 'a' WINDOW w AS (PARTITION BY k ORDER BY time) ORDER BY time"
        );
        let expected: Vec<Json> =
            expected.as_array().unwrap().iter().map(|value| json!([value])).collect();
        assert_eq!(rows(&engine, &sql), json!(expected), "{call}");
    }

    // One row has no rate, and nothing is between rows of the same time.
    let sql = "SELECT rate(v) OVER (PARTITION BY k ORDER BY time) FROM net WHERE k = 'b'";
    assert_eq!(rows(&engine, sql), json!([[null]]));

    let sql = "SELECT derivative(x) OVER (ORDER BY t), ewma(x, INTERVAL '1 second') \
               OVER (ORDER BY t) FROM (VALUES (to_timestamp(1), 1.0), \
               (to_timestamp(1), 3.0), (to_timestamp(2), 3.0)) AS a(t, x)";
    let found = rows(&engine, sql);
    assert_eq!((&found[1], &found[2][0]), (&json!([null, 2.0]), &json!(0.0)), "{found}");
}

#[test]
fn rows_that_come_fast_have_exact_rates() {
    let (_dir, _store, engine) = recording();

    // The value rises by 1 every `step` nanoseconds, at times that a double could not hold.
    for step in [1_000_000, 1_000, 100] {
        let row = |i: i64| {
            let value = if i == 2 { "NULL".to_owned() } else { format!("{i}.0") };
            format!("({}, {value})", 1_780_000_000_000_000_123 + i * step)
        };
        let values: Vec<String> = (0..5).map(row).collect();
        let from = format!(
            "FROM (SELECT to_timestamp_nanos(n) AS t, x FROM (VALUES {}) AS a(n, x))",
            values.join(", ")
        );
        let unit = format!("INTERVAL '{step} nanoseconds'");

        let sql = format!(
            "SELECT rate(x, t, {unit}), derivative(x, t, {unit}), \
             integral(x, t, {unit}), round(rate(x, t) * {step} / 1e9, 12) {from}"
        );
        assert_eq!(rows(&engine, &sql), json!([[1.0, 1.0, 8.0, 1.0]]), "{step}");

        let sql = format!(
            "SELECT rate(x, {unit}) OVER w, interpolate(x) OVER w, \
             round(ewma(x, {unit}) OVER w, 6) {from} WINDOW w AS (ORDER BY t) ORDER BY t"
        );
        let expected = json!([
            [null, 0.0, 0.0],
            [1.0, 1.0, 0.666667],
            [null, 2.0, null],
            [1.0, 3.0, 2.363636],
            [1.0, 4.0, 3.333333]
        ]);
        assert_eq!(rows(&engine, &sql), expected, "{step}");
    }
}

#[test]
fn many_rows_together() {
    let (_dir, _store, engine) = recording();

    let sql = "SELECT k, round(rate(v, time) * 70, 9), \
               round(derivative(v, time, INTERVAL '70 seconds'), 9), integral(v, time) \
               FROM net GROUP BY k ORDER BY k";
    let expected = json!([["a", 75.0, 15.0, 2175.0], ["b", null, null, 0.0]]);
    assert_eq!(rows(&engine, sql), expected);

    // As `rate(v[30s])` of Prometheus handles a counter reset.
    let sql = "SELECT round(rate(v) OVER (ORDER BY time RANGE INTERVAL '30 seconds' PRECEDING), \
               4) FROM net WHERE k = 'a' ORDER BY time";
    assert_eq!(rows(&engine, sql), json!([[null], [2.0], [2.0], [1.0], [0.5], [0.8333]]));

    let bucket = "SELECT to_unixtime(time_bucket('1 minute', time)) AS t, count(*) \
                  FROM net GROUP BY t ORDER BY t";
    assert_eq!(rows(&engine, bucket), json!([[0, 6], [60, 1]]));

    let continuous = "SELECT date_bin(INTERVAL '1 minute', time) AS time, \
                      k, rate(v, time) AS rate FROM net GROUP BY 1, 2";
    let continuous = engine.continuous(continuous).unwrap();
    let rows = engine.run_continuous(&continuous, 0, 60 * SECOND, 0).unwrap();
    assert_eq!(rows.len(), 2);
    assert!(rows.iter().any(|row| row.values == [json!("a"), json!(1.1)]), "{rows:?}");
}

#[test]
fn gap_filling_adds_empty_buckets() {
    let (_dir, _store, engine) = recording();

    let sql = "SELECT k, to_unixtime(time_bucket_gapfill(INTERVAL '20 seconds', time)) AS t, \
               count(*) AS n, sum(v) AS v, locf(sum(v)) AS l, interpolate(sum(v)) AS i FROM net \
               GROUP BY k, time_bucket_gapfill(INTERVAL '20 seconds', time) ORDER BY k, t";
    let rows_of_a = [
        json!(["a", 0, 2, 40.0, 40.0, 40.0]),
        json!(["a", 20, 1, null, 40.0, 52.5]),
        json!(["a", 40, 2, 65.0, 65.0, 65.0]),
        json!(["a", 60, 1, 25.0, 25.0, 25.0]),
    ];
    let rows_of_b = [
        json!(["b", 0, null, null, null, null]),
        json!(["b", 20, 1, 7.0, 7.0, 7.0]),
        json!(["b", 40, null, null, 7.0, null]),
        json!(["b", 60, null, null, 7.0, null]),
    ];
    assert_eq!(rows(&engine, sql), json!([&rows_of_a[..], &rows_of_b[..]].concat()));

    let sql = "SELECT time_bucket_gapfill('1 minute', time) AS t, locf(max(v)) FROM net GROUP BY t";
    assert_eq!(engine.sql_blocking(sql).unwrap().columns(), ["t", "locf(max(v))"]);

    // WHERE gives the time range, also by names and numbers of columns.
    for (bounds, times) in [
        ("time >= '1970-01-01T00:00:25Z' AND time < '1970-01-01T00:02:00Z'", 20..=100),
        ("time BETWEEN '1969-12-31T23:59:50Z' AND '1970-01-01T00:02:00Z'", -20..=120),
        ("'1970-01-01T00:01:50Z' > time", 20..=100),
        ("time > to_timestamp(20) - INTERVAL '1 minute'", -40..=20),
    ] {
        let sql = format!(
            "SELECT time_bucket_gapfill('20 seconds', time) AS t, locf(last_value(v)) \
             FROM net WHERE k = 'b' AND {bounds} GROUP BY 1 ORDER BY t"
        );
        let sql = format!("SELECT to_unixtime(t) FROM ({sql})");
        let times: Vec<Json> = times.step_by(20).map(|time| json!([time])).collect();
        assert_eq!(rows(&engine, &sql), json!(times), "{bounds}");
    }

    let sql = "SELECT time_bucket_gapfill(INTERVAL '1 millisecond', time) AS t, count(*) \
               FROM net WHERE time >= '1969-01-01' GROUP BY t";
    let error = error_message(&engine, sql);
    assert!(error.contains("more than 1000000 buckets"), "{error}");
}

const KEYS: [&str; 3] = ["a", "b", "c"];

/// A row whose value is its second. Key `a` has no NULL, `b` a long run of them, and `c` nothing
/// else.
fn row_with_gaps(second: i64) -> Row {
    let key = KEYS[second as usize % 3];
    let has_value = match key {
        "a" => true,
        "b" => second % 7 < 4 && !(500..9500).contains(&second),
        _ => false,
    };
    Row { second, key, value: has_value.then_some(second as f64) }
}

/// The value that is `offset` places after such a row, among the `values` of its key.
fn shifted(values: &[f64], row: Row, offset: isize, default: Option<f64>) -> Option<f64> {
    let start = match offset {
        0 => return row.value,
        ..0 => values.partition_point(|value| *value < row.second as f64),
        1.. => values.partition_point(|value| *value <= row.second as f64).wrapping_sub(1),
    };
    values.get(start.wrapping_add_signed(offset)).copied().or(default)
}

#[test]
fn lag_and_lead_ignore_nulls_in_every_plan() {
    let (_dir, store, engine) = recording();

    // These are more rows than a batch has.
    let written: Vec<Row> = (0..10_000).map(row_with_gaps).collect();
    write_table(&store, "long", &written);
    store.sync().unwrap();
    let values_by_key = KEYS.map(|key| {
        written.iter().filter(|row| row.key == key).filter_map(|row| row.value).collect::<Vec<_>>()
    });

    for (call, offset, default) in [
        ("lag(v)", -1, None),
        ("lead(v)", 1, None),
        ("lag(v, 3, -1)", -3, Some(-1.0)),
        ("lead(v, 3, -1)", 3, Some(-1.0)),
        ("lag(v, -2)", 2, None),
        ("lead(v, -2)", -2, None),
        ("lead(v, 0)", 0, None),
    ] {
        // The other column makes the plan work row by row, on whole partitions, or in reverse.
        for other in
            ["0", "locf(v) OVER w", "row_number() OVER (PARTITION BY k ORDER BY time DESC)"]
        {
            let sql = format!(
                "SELECT {call} IGNORE NULLS OVER w, {other} \
                 FROM long WINDOW w AS (PARTITION BY k ORDER BY time) ORDER BY time"
            );
            let found = rows(&engine, &sql);
            for (index, row) in written.iter().enumerate() {
                let expected = shifted(&values_by_key[index % 3], *row, offset, default);
                assert_eq!(found[index][0], json!(expected), "row {index} of {sql}");
            }
        }
    }

    let sql = "SELECT lag(n) IGNORE NULLS OVER (ORDER BY time), \
               lead(k, 1, 'end') IGNORE NULLS OVER (ORDER BY time) FROM long WHERE n < 3";
    assert_eq!(rows(&engine, sql), json!([[null, "b"], [0, "c"], [1, "end"]]));
}

#[test]
fn asof_joins_find_the_last_row_before() {
    let (_dir, _store, engine) = recording();

    // DuckDB's result for `l ASOF LEFT JOIN r ON l.k = r.k AND l.time >= r.time`.
    let last = [
        json!([0, 0, 1.0]),
        json!([1, 10, 2.0]),
        json!([2, null, null]),
        json!([3, 30, 3.0]),
        json!([4, 40, 5.0]),
        json!([5, null, null]),
        json!([6, 30, 3.0]),
        json!([7, null, null]),
    ];
    let joined = |join: &str| {
        rows(
            &engine,
            &format!("SELECT l.n, to_unixtime(r.time), r.v FROM l ASOF JOIN r {join} ORDER BY l.n"),
        )
    };
    let on = "ON l.k = r.k";
    assert_eq!(joined(&format!("MATCH_CONDITION (l.time >= r.time) {on}")), json!(last));
    assert_eq!(joined("MATCH_CONDITION (r.time <= l.time) USING (k)"), json!(last));

    // A strict comparison passes over the rows of the same time.
    let mut before = last.clone();
    before[1] = json!([1, 0, 1.0]);
    before[4] = json!([4, 12, 4.0]);
    assert_eq!(joined(&format!("MATCH_CONDITION (l.time > r.time) {on}")), json!(before));

    // A tolerance drops the match that is 30 seconds old.
    let mut near = last.clone();
    near[6] = json!([6, null, null]);
    let within = "MATCH_CONDITION (l.time >= r.time AND l.time - r.time <= INTERVAL '10 seconds')";
    assert_eq!(joined(&format!("{within} {on}")), json!(near));

    let without_keys: Vec<i64> = vec![2, 10, 10, 30, 40, 40, 40, 40];
    let found = joined("MATCH_CONDITION (l.time >= r.time)");
    let found: Vec<i64> =
        found.as_array().unwrap().iter().map(|row| row[1].as_i64().unwrap()).collect();
    assert_eq!(found, without_keys);

    assert_asof_join_takes_conditions(&engine, on);
    assert_asof_join_runs_continuously(&engine);
}

/// Conditions on the left are read on both sides; those on the right choose among what was found.
fn assert_asof_join_takes_conditions(engine: &Engine, on: &str) {
    let sql = |condition: &str| {
        format!(
            "SELECT l.n, l.k, r.v FROM l ASOF JOIN r \
             MATCH_CONDITION (l.time >= r.time) {on} WHERE {condition} ORDER BY 1"
        )
    };
    let found = rows(engine, &sql("l.k = 'a' AND l.time < '1970-01-01T00:00:36Z'"));
    assert_eq!(found, json!([[0, "a", 1.0], [1, "a", 2.0], [3, "a", 3.0]]));
    assert_eq!(rows(engine, &sql("r.v = 2")), json!([[1, "a", 2.0]]));

    let late = "l.time > (SELECT max(time) FROM r) AND l.k = 'a'";
    assert_eq!(rows(engine, &sql(late)), json!([[6, "a", 3.0]]));

    let plan = engine.sql_blocking(&format!("EXPLAIN {}", sql("l.k = 'a'"))).unwrap().to_csv();
    assert!(plan.contains("AsOfJoin"), "{plan}");
}

fn assert_asof_join_runs_continuously(engine: &Engine) {
    let continuous = "SELECT l.time, l.n, r.v \
                      FROM l ASOF JOIN r MATCH_CONDITION (l.time >= r.time) ON l.k = r.k";
    let continuous = engine.continuous(continuous).unwrap();
    let rows = engine.run_continuous(&continuous, 60 * SECOND, 61 * SECOND, 3600 * SECOND).unwrap();
    assert_eq!(rows[0].values, [json!(6), json!(3.0)]);
}

#[test]
fn errors_show_the_usage() {
    let (_dir, _store, engine) = recording();

    for (sql, usage) in [
        // Functions of time.
        ("SELECT rate(v) FROM net", "rate(value, time)"),
        ("SELECT rate(v) OVER (PARTITION BY k) FROM net", "ORDER BY time"),
        ("SELECT rate(v) OVER (ORDER BY k) FROM net", "ORDER BY time"),
        ("SELECT rate(v) OVER (ORDER BY time DESC) FROM net", "without DESC"),
        ("SELECT derivative(k) OVER (ORDER BY time) FROM net", "takes numbers"),
        ("SELECT integral(v, time, 5) FROM net", "INTERVAL '1 hour'"),
        ("SELECT ewma(v, 3) OVER (ORDER BY time) FROM net", "ewma(value, 0.2)"),
        ("SELECT ewma(v, 0.2) FROM net", "ewma(…) OVER"),
        ("SELECT moving_average(v) OVER (ORDER BY time) FROM net", "moving_average(value, 5)"),
        ("SELECT locf(v) FROM net", "locf(value) OVER"),
        // Gap filling.
        (
            "SELECT time_bucket_gapfill(INTERVAL '1 month 1 day', time) AS t, count(*) \
             FROM net GROUP BY t",
            "INTERVAL '5 minutes'",
        ),
        ("SELECT time_bucket_gapfill(INTERVAL '1 hour', time) FROM net", "GROUP BY"),
        // As-of joins.
        ("SELECT * FROM l ASOF JOIN r ON l.k = r.k", "MATCH_CONDITION (a.time >= b.time)"),
        (
            "SELECT * FROM l ASOF JOIN r MATCH_CONDITION (l.time <> r.time) ON l.k = r.k",
            "MATCH_CONDITION",
        ),
        (
            "SELECT * FROM l ASOF JOIN r MATCH_CONDITION (l.time >= r.time) ON l.k < r.k",
            "equal columns",
        ),
        ("SELECT * FROM l ASOF JOIN r MATCH_CONDITION (l.n >= r.n) ON l.k = r.k", "is not a time:"),
    ] {
        let error = error_message(&engine, sql);
        assert!(error.contains(usage), "{sql}\n{error}");
    }
}

/// A linear congruential generator, so that each run has the same rows.
struct Dice(u64);

impl Dice {
    fn roll(&mut self, sides: u64) -> u64 {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % sides
    }
}

/// Rows of a counter with resets and missing values, less than `max_step` seconds apart.
fn random_rows(dice: &mut Dice, row_count: u64, max_step: u64) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut second = 0;
    let mut count = 0.0;

    for _ in 0..row_count {
        second += dice.roll(max_step) as i64;
        count = if dice.roll(50) == 0 { 0.0 } else { count + dice.roll(9) as f64 };
        let value = (dice.roll(10) > 0).then_some(count);
        rows.push(Row { second, key: KEYS[dice.roll(3) as usize], value });
    }

    // A table would keep only one of the rows with the same time and tags.
    let mut seen = std::collections::HashSet::new();
    rows.retain(|row| seen.insert((row.second, row.key)));
    rows
}

#[test]
fn many_rows_match_a_plain_loop() {
    let dir = tempfile::tempdir().unwrap();
    let store =
        Store::open(dir.path(), StoreOptions { block_bytes: 20_000, ..StoreOptions::default() })
            .unwrap();
    let mut dice = Dice(7);
    let few = random_rows(&mut dice, 3_000, 70);
    write_table(&store, "few", &few);
    let many = random_rows(&mut dice, 30_000, 7);
    write_table(&store, "many", &many);
    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();

    assert_rates_match(&engine, &many);
    assert_asof_join_matches(&engine, &few, &many);
    assert_filled_buckets_match(&engine, &few);
}

fn assert_rates_match(engine: &Engine, many: &[Row]) {
    let mut rates = Vec::new();
    let mut previous = BTreeMap::new();

    for &Row { second, key, value } in many {
        let Some(value) = value else { continue };
        if let Some((old_second, old_value)) = previous.insert(key, (second, value)) {
            let increase = if value < old_value { value } else { value - old_value };
            rates.push(json!([second, key, increase / (second - old_second) as f64]));
        }
    }

    rates.sort_by_key(|row| (row[0].as_i64(), row[1].to_string()));

    let sql = "SELECT to_unixtime(time) AS t, k, r \
               FROM (SELECT time, k, rate(v) OVER (PARTITION BY k ORDER BY time) AS r \
               FROM many) WHERE r IS NOT NULL ORDER BY time, k";
    assert_eq!(rows(engine, sql), json!(rates));
}

fn assert_asof_join_matches(engine: &Engine, few: &[Row], many: &[Row]) {
    // The rows are in order of time.
    let joined = few.iter().enumerate().map(|(number, left)| {
        let last = many.iter().rposition(|row| row.key == left.key && row.second <= left.second);
        json!([number, last.filter(|&index| left.second - many[index].second <= 20)])
    });

    let sql = "SELECT few.n, many.n \
               FROM few ASOF JOIN many MATCH_CONDITION (few.time >= many.time \
               AND few.time - many.time <= INTERVAL '20 seconds') USING (k) ORDER BY few.n";
    assert_eq!(rows(engine, sql), joined.collect::<Json>());
}

fn assert_filled_buckets_match(engine: &Engine, few: &[Row]) {
    let mut counts: BTreeMap<(&str, i64), u64> = BTreeMap::new();
    let bucket_of = |row: &Row| row.second / 10;

    for bucket in bucket_of(&few[0])..=bucket_of(few.last().unwrap()) {
        counts.extend(KEYS.map(|key| ((key, bucket), 0)));
    }

    for row in few {
        *counts.entry((row.key, bucket_of(row))).or_default() += 1;
    }

    let counts = counts.into_iter().map(|((key, bucket), n)| json!([key, bucket * 10, n]));

    let sql = "SELECT k, to_unixtime(t), coalesce(n, 0) FROM \
               (SELECT time_bucket_gapfill(INTERVAL '10 seconds', time) AS t, k, count(*) AS n \
               FROM few GROUP BY t, k) ORDER BY k, t";
    assert_eq!(rows(engine, sql), counts.collect::<Json>());
}

#[test]
fn asof_joins_find_the_first_row_after() {
    let (_dir, _store, engine) = recording();

    let matched_seconds = |condition: &str, filter: &str| {
        let join = format!("l ASOF JOIN r MATCH_CONDITION ({condition}) ON l.k = r.k {filter}");
        let sql = format!("SELECT array_agg(to_unixtime(r.time) ORDER BY l.n) FROM {join}");
        rows(&engine, &sql)[0][0].take()
    };

    assert_eq!(
        matched_seconds("l.time <= r.time", ""),
        json!([10, 10, 12, null, 40, null, null, null])
    );
    assert_eq!(
        matched_seconds("r.time > l.time", ""),
        json!([10, 20, 12, null, null, null, null, null])
    );

    let near = "l.time < r.time AND r.time - l.time <= INTERVAL '5 seconds'";
    assert_eq!(matched_seconds(near, "WHERE l.time <= to_timestamp(10)"), json!([10, null, 12]));
    assert_eq!(
        matched_seconds("l.time < r.time", "WHERE l.time <= to_timestamp(10)"),
        json!([10, 20, 12])
    );
}

#[test]
fn ends_extremes_and_weighted_means_skip_nulls() {
    let (_dir, _store, engine) = recording();

    let sql = "SELECT first(v), last(v), last(v, n), arg_min(n, v), arg_max(n, v), vwap(v, n + 1) \
               FROM net WHERE k = 'a' AND n < 3";
    assert_eq!(rows(&engine, sql), json!([[10.0, 30.0, 30.0, 0, 1, 70.0 / 3.0]]));

    let table = engine.sql_blocking("SELECT last(v), vwap(v, n) FROM net WHERE n = 2").unwrap();
    assert_eq!(table.to_json(), json!([{ "last(v)": null, "vwap(v, n)": null }]));
    assert!(error_message(&engine, "SELECT vwap(v) FROM net").contains("vwap(price, size)"));
    assert!(
        error_message(&engine, "SELECT last(v) OVER (PARTITION BY k) FROM net")
            .contains("ORDER BY time")
    );

    let nested = (0..40).fold("v".to_owned(), |inner, _| format!("vwap({inner}, n)"));
    assert!(error_message(&engine, &format!("SELECT {nested} FROM net")).contains("vwap"));
}

#[test]
fn a_frame_without_values_has_no_minimum() {
    let (_dir, _store, engine) = recording();

    let sql = "SELECT min(x) OVER w, max(x) OVER w \
               FROM (VALUES (1, 5), (2, 7), (3, NULL), (4, NULL), (5, 9)) t(i, x) \
               WINDOW w AS (ORDER BY i ROWS 1 PRECEDING) ORDER BY i";
    assert_eq!(rows(&engine, sql), json!([[5, 5], [5, 7], [7, 7], [null, null], [9, 9]]));
}

#[test]
fn is_distinct_from_binds_tighter_than_and() {
    let (_dir, _store, engine) = recording();

    for (condition, count) in [
        ("k IS DISTINCT FROM 'a' AND n > 2", 3),
        ("n > 2 AND k IS NOT DISTINCT FROM 'b' OR n = 0", 2),
        ("NOT n IS DISTINCT FROM 1 + 1 AND k = 'b'", 1),
        ("k IS NULL OR n IS DISTINCT FROM (CASE WHEN n > 0 AND n < 7 THEN n END)", 2),
    ] {
        let sql = format!("SELECT count(*) FROM l WHERE {condition}");
        assert_eq!(rows(&engine, &sql), json!([[count]]), "{condition}");
    }
}

#[test]
fn buckets_follow_the_clocks_of_a_zone() {
    let (_dir, store, engine) = recording();

    // Hourly rows of 25 to 27 October 2025 in Berlin, and one on 1 January.
    let hours = (0..73).map(|hour| 1_761_343_200 + hour * 3600).chain([1_767_222_000]);
    let hours: Vec<Row> = hours.map(|second| Row::without_value(second, "a")).collect();
    write_table(&store, "hours", &hours);
    store.sync().unwrap();
    let counts = |bucket: &str, condition: &str| {
        let buckets =
            format!("SELECT {bucket} AS t, count(*) AS n FROM hours WHERE {condition} GROUP BY t");
        rows(&engine, &format!("SELECT array_agg(n ORDER BY t) FROM ({buckets})"))[0][0].take()
    };
    let local = "time AT TIME ZONE 'Europe/Berlin'";
    let october = "time < '2025-10-27T23:00:00Z'";

    // The clocks go back on 26 October, which makes that day and one shift an hour longer.
    for name in ["date_bin", "time_bucket", "time_bucket_gapfill", "date_bin_gapfill"] {
        assert_eq!(
            counts(&format!("{name}(INTERVAL '1 day', {local})"), october),
            json!([24, 25, 24])
        );
        assert_eq!(
            counts(&format!("{name}('1 day', time, 'Europe/Berlin')"), october),
            json!([24, 25, 24])
        );
        let shifts = format!("{name}(INTERVAL '8 hours', {local}, '2025-01-01 06:00:00')");
        assert_eq!(counts(&shifts, "time < '2025-10-26T13:00:00Z'"), json!([6, 8, 8, 9, 8]));
    }

    let months = format!("time_bucket_gapfill(INTERVAL '1 month', {local})");
    assert_eq!(counts(&months, "true"), json!([73, null, null, 1]));
    assert_eq!(counts(&months, "time >= '2025-09-30T21:59:00Z'"), json!([null, 73, null, null, 1]));
    assert_eq!(counts(&months, &format!("{local} < '2026-02-01'")), json!([73, null, null, 1]));
    assert_eq!(counts("time_bucket('1 day', time, '+02:00')", october), json!([24, 24, 24, 1]));

    let misspelt = "SELECT time_bucket('1 day', time, 'Europe/Berln') FROM hours";
    assert!(error_message(&engine, misspelt).contains("no time zone 'Europe/Berln'"));

    let shifts = "SELECT count(n) FROM hours WHERE time >= '2025-10-24T22:00:00Z' \
                  AND time < '2025-10-26T13:00:00Z' GROUP BY time(8h, 6h) tz('Europe/Berlin')";
    let shifts = engine.influxql_past_damage(shifts).unwrap();
    assert_eq!(
        shifts.rows().map(|mut row| row.pop().unwrap()).collect::<Json>(),
        json!([6, 8, 8, 9, 8])
    );
}

#[test]
fn grafana_finds_tables_and_columns_in_the_schema_of_influxdb() {
    let (_dir, _store, engine) = recording();

    let tables = "SELECT table_name \
                  FROM information_schema.tables WHERE table_schema = 'iox' ORDER BY table_name";
    assert_eq!(rows(&engine, tables), json!([["l"], ["net"], ["r"]]));

    let columns = "SELECT column_name FROM information_schema.columns \
                   WHERE table_schema = 'iox' AND table_name = 'net' ORDER BY column_name";
    assert_eq!(rows(&engine, columns), json!([["k"], ["n"], ["time"], ["v"]]));
    assert_eq!(rows(&engine, "SELECT count(*) FROM iox.net"), json!([[7]]));
}
