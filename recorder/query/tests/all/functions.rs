//! Anomaly scores and forecasts, in SQL.
//!
//! They are window functions. The inputs are periodic or have one outlier, so that it is known what
//! to expect.

use tidewire_query::Engine;
use tidewire_store::{Kind, Store, StoreOptions, TableName, Value};

use crate::common::{SECOND, error_message, run_sql};

/// Two tanks that fill and empty every 24 s; one overflows once.
fn tanks() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("tank"));
    let series = ["a", "b"].map(|name| rows.series([("name", name)]));
    let level = rows.column("level", Kind::Float);

    for second in 0..800_i64 {
        for (tank, series) in series.into_iter().enumerate() {
            let overflow = if tank == 1 && second == 600 { 90.0 } else { 0.0 };
            rows.set(level, Value::Float((second % 24) as f64 + overflow));
            rows.end(series, second * SECOND);
        }
    }
    store.write(batch).unwrap();
    store.sync().unwrap();
    (dir, store)
}

#[test]
fn anomaly_scores_are_those_of_the_detector_at_the_times_of_the_rows() {
    use tidewire_novelty::{FieldOptions, Watch};

    let (dir, _store) = tanks();
    let engine = Engine::open(dir.path()).unwrap();

    // Rust and SQL compute the same 700 values, one a minute: noise, with an outlier in row 500.
    let value = |row: i64| (row * row * 7919 % 1009 + if row == 500 { 9000 } else { 0 }) as f64;
    let sql = |call: &str| {
        format!(
            "SELECT {call} OVER (ORDER BY time) AS score \
             FROM (SELECT to_timestamp(n * 60) AS time, n * n * 7919 % 1009 + CASE n \
             WHEN 500 THEN 9000 ELSE 0 END AS x FROM numbers) ORDER BY time"
        )
        .replace(
            "numbers",
            "(SELECT CAST(row_number() OVER () AS BIGINT) AS n FROM tank LIMIT 700)",
        )
    };

    for (call, alarms_per_day) in [
        ("anomaly_score(x)", 0.3),
        ("anomaly_score(x, 0.001)", 0.001),
        ("anomaly_score(x, time, 2)", 2.0),
    ] {
        let mut watch = Watch::new(1, FieldOptions::default()).with_alarms(alarms_per_day);
        let expected = (1..=700).map(|row| {
            watch.push(row * 60_000_000_000, &[value(row)]);
            serde_json::json!({ "score": watch.scores()[0] })
        });
        let expected: serde_json::Value = expected.collect();
        assert!(expected[499]["score"].as_f64().unwrap() > 1.0);
        assert!(run_sql(&engine, &sql(call)).to_json() == expected, "{call}");
    }

    // The rate of false alarms must be a positive constant.
    for call in ["anomaly_score(x, 0)", "anomaly_score(x, x)", "anomaly_score(x, 'often')"] {
        let error = error_message(&engine, &sql(call));
        assert!(error.contains("false alarms a day"), "{call}: {error}");
    }
}

#[test]
fn anomaly_scores_and_forecasts_are_columns() {
    let (dir, _store) = tanks();
    let engine = Engine::open(dir.path()).unwrap();

    let found = run_sql(
        &engine,
        "SELECT name, level FROM (SELECT *, anomaly_score(level) OVER (PARTITION BY name \
         ORDER BY time) AS score FROM tank) WHERE score >= 1 ORDER BY time LIMIT 1",
    );
    assert_eq!(found.to_json(), serde_json::json!([{ "name": "b", "level": 90.0 }]));

    // Row 799 has 7; 5 rows later it is 12.
    let next = run_sql(
        &engine,
        "SELECT forecast(level, 5) OVER w AS next, \
         forecast_low(level, 5) OVER w AS low, forecast_high(level, 5) OVER w AS high \
         FROM tank WHERE name = 'a' WINDOW w AS (ORDER BY time) ORDER BY time DESC LIMIT 1",
    );
    let next = &next.to_json()[0];
    let [next, low, high] = ["next", "low", "high"].map(|name| next[name].as_f64().unwrap());
    assert!((next - 12.0).abs() < 1.0 && low <= next && next <= high, "{low} {next} {high}");

    let sql = "SELECT forecast(level, 0) OVER (ORDER BY time) FROM tank";
    let error = error_message(&engine, sql);
    assert!(error.contains("1 to 1000 rows ahead"), "{error}");

    let sql = "SELECT forecast(level, NULL) OVER (ORDER BY time) FROM tank";
    let error = error_message(&engine, sql);
    assert!(error.contains("rows ahead, not NULL"), "{error}");

    // At the end of all times there are no windows, and no endless search for them.
    let sql = "SELECT hop(to_timestamp_nanos(9223372036854775806), \
               INTERVAL '1 day', INTERVAL '2 days') AS starts FROM tank LIMIT 1";
    assert_eq!(run_sql(&engine, sql).len(), 1);
}

/// Ten days of hourly rows in `plant`, whose `load` peaks at 8:00 in Berlin. They end just after
/// the clocks have gone forward.
fn daily_peaks() -> (tempfile::TempDir, Store) {
    const HOUR: i64 = 3600 * SECOND;

    // 2024-03-31 01:00 UTC, when summer time begins in Berlin.
    const CHANGE: i64 = 1_711_846_800 * SECOND;
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("plant"));
    let series = rows.series([("name", "a")]);
    let [hour, load] = ["hour", "load"].map(|name| rows.column(name, Kind::Float));

    // The load has no value at first, and there is a gap on the last day.
    for hours_since_change in
        (-240..=1_i64).filter(|hours_since_change| !(-9..-2).contains(hours_since_change))
    {
        rows.set(hour, Value::Float(hours_since_change as f64));
        if hours_since_change >= -230 {
            let local =
                (hours_since_change + if hours_since_change < 0 { 2 } else { 3 }).rem_euclid(24);
            rows.set(load, Value::Float(if local == 8 { 100.0 } else { 20.0 }));
        }
        rows.end(series, CHANGE + hours_since_change * HOUR);
    }
    store.write(batch).unwrap();
    store.sync().unwrap();
    (dir, store)
}

#[test]
fn forecasts_follow_the_time_of_day_in_the_zone_of_the_window_order() {
    let (dir, _store) = daily_peaks();
    let engine = Engine::open(dir.path()).unwrap();

    let last_forecast = |call: &str| {
        let sql = format!("SELECT {call} AS next FROM plant ORDER BY time DESC LIMIT 1");
        run_sql(&engine, &sql).to_json()[0]["next"].as_f64().unwrap().round()
    };

    // The last row is at 4:00 in Berlin. In UTC, the peak has been an hour later so far.
    assert_eq!(last_forecast("forecast(load, 5) OVER (ORDER BY time)"), 100.0);
    assert_eq!(last_forecast("forecast(load, 4) OVER (ORDER BY time)"), 20.0);
    assert_eq!(
        last_forecast("forecast(load, 4) OVER (ORDER BY time AT TIME ZONE 'Europe/Berlin')"),
        100.0
    );
    assert_eq!(
        last_forecast("forecast(load, time AT TIME ZONE 'Europe/Berlin', 4) OVER ()"),
        100.0
    );

    // Only the ten rows before the first load have no forecast.
    for order in ["time", "hour"] {
        let sql = format!(
            "SELECT count(*) - count(next) AS missing \
             FROM (SELECT forecast(load) OVER (ORDER BY {order}) AS next FROM plant)"
        );
        assert_eq!(run_sql(&engine, &sql).to_json()[0]["missing"], 10);
    }

    let error = engine.sql_blocking("SELECT forecast(name) OVER (ORDER BY time) FROM plant");
    let error = error.unwrap_err().to_string();
    assert!(error.contains("such as forecast(celsius, 60)"), "{error}");
}
