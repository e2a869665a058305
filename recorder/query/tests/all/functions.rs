//! Anomaly scores and forecasts, in SQL.

use tidewire_query::{Engine, Table};
use tidewire_store::{Store, StoreOptions, TableName, Value};

const SECOND: i64 = 1_000_000_000;

/// Two tanks that fill and empty every 24 s; one overflows once.
fn tanks() -> (tempfile::TempDir, Store) {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new("tank"));
    let series = ["a", "b"].map(|name| rows.series([("name", name)]));
    let level = rows.column("level", Value::Float(0.0).kind());
    for at in 0..800_i64 {
        for (tank, series) in series.into_iter().enumerate() {
            let over = if tank == 1 && at == 600 { 90.0 } else { 0.0 };
            rows.set(level, Value::Float((at % 24) as f64 + over));
            rows.end(series, at * SECOND);
        }
    }
    store.write(batch).unwrap();
    store.sync().unwrap();
    (dir, store)
}

fn query(engine: &Engine, sql: &str) -> Table {
    engine.sql_blocking(sql).unwrap_or_else(|error| panic!("{sql}\n{error}"))
}

#[test]
fn anomaly_scores_and_forecasts_are_columns() {
    let (dir, _store) = tanks();
    let engine = Engine::open(dir.path()).unwrap();
    let found = query(
        &engine,
        "SELECT name, level FROM (SELECT *, anomaly_score(level) OVER (PARTITION BY name ORDER BY time) AS score FROM tank) \
         WHERE score > 2 ORDER BY time LIMIT 1",
    );
    assert_eq!(found.to_json(), serde_json::json!([{ "name": "b", "level": 90.0 }]));
    // Row 799 has 7; 5 rows later it is 12.
    let next = query(
        &engine,
        "SELECT forecast(level, 5) OVER w AS next, forecast_low(level, 5) OVER w AS low, forecast_high(level, 5) OVER w AS high \
         FROM tank WHERE name = 'a' WINDOW w AS (ORDER BY time) ORDER BY time DESC LIMIT 1",
    );
    let next = &next.to_json()[0];
    let [next, low, high] = ["next", "low", "high"].map(|name| next[name].as_f64().unwrap());
    assert!((next - 12.0).abs() < 1.0 && low <= next && next <= high, "{low} {next} {high}");

    let sql = "SELECT forecast(level, 0) OVER (ORDER BY time) FROM tank";
    let error = engine.sql_blocking(sql).unwrap_err().to_string();
    assert!(error.contains("1 to 1000 rows ahead"), "{error}");

    // At the end of all times there are no windows, and no endless search for them.
    let sql = "SELECT hop(to_timestamp_nanos(9223372036854775806), INTERVAL '1 day', INTERVAL '2 days') AS starts FROM tank LIMIT 1";
    assert_eq!(query(&engine, sql).len(), 1);
}
