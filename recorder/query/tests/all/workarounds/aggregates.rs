//! DataFusion's faults in aggregates and window functions, and Tidewire's corrected results.
//!
//! `assert_still_needed` takes the module of a workaround, a statement and its correct result. It
//! fails once plain DataFusion has that result, so that the workaround can be deleted.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value as Json, json};
use tidewire_query::Engine;
use tidewire_query::rollup::{Builder, Spec};

use super::{assert_still_needed, plain_datafusion};
use crate::common::{MS, NOON, open_store, parse_type, publish, pumps, rows};

fn tidewire_rows(sql: &str) -> Result<Json, String> {
    let dir = pumps();
    let table = Engine::open(dir.path()).unwrap().sql_blocking(sql);
    table.map(|table| table.rows().collect()).map_err(|error| error.to_string())
}

#[test]
fn a_sum_of_decimals_does_not_wrap() {
    let large = "CAST('90000000000000000000000000000000000000' AS DECIMAL(38, 0))";
    let sum = |over: &str| format!("SELECT sum({large}) {over} < 0 FROM generate_series(1, 2)");

    assert_eq!(plain_datafusion(&sum("")).unwrap(), "true", "delete workarounds/decimal_sum");

    for over in ["", "OVER (ROWS 1 PRECEDING)"] {
        let error = tidewire_rows(&sum(over)).unwrap_err();
        assert!(error.contains("more than 38 digits"), "{error}");
    }
}

#[test]
fn the_minimum_of_a_group_skips_nan() {
    let sql =
        "SELECT min(x) FROM (VALUES (1, 1.0), (1, 'NaN'::double), (1, 7.0)) AS t(k, x) GROUP BY k";
    assert_still_needed("extremes", sql, "1.0");
    assert_eq!(tidewire_rows(sql), Ok(json!([[1.0]])));
}

#[test]
fn the_extremes_of_rollups_are_those_of_the_rows() {
    let dir = tempfile::tempdir().unwrap();
    let store = Arc::new(open_store(dir.path()));
    let gauge = parse_type("struct Gauge { double v; };", "Gauge");
    let values = [json!(9), json!(8), json!(9), json!(1), json!("NaN"), json!(7)];
    let times = (0..).map(|i| NOON + i * 20_000 * MS);
    publish(&store, "gauge", &gauge, times.zip(values.map(|v| json!({ "v": v }))));
    store.sync().unwrap();
    let spec = Spec { tables: "gauge".into(), every: Duration::from_secs(60), keep: None };
    assert!(Builder::new(store.clone(), vec![spec]).run_once().unwrap() > 0);

    let engine = Engine::open(dir.path()).unwrap();

    let sql =
        "SELECT min(v), isnan(max(v)) FROM gauge WHERE time < '2026-01-31 12:01:50' GROUP BY point";
    assert!(rows(&engine, &format!("EXPLAIN {sql}")).to_string().contains("rollup_1m"));
    assert_eq!(rows(&engine, sql), json!([[1.0, true]]));
}

#[test]
fn equal_values_have_no_deviation() {
    // Each branch of the union has a state of its own.
    let branch = "SELECT 0.1 + value * 0 AS x FROM generate_series(1, 3)";
    let sql = format!("SELECT stddev(x), covar_pop(x, x) FROM ({branch} UNION ALL {branch})");
    assert_still_needed("moments", &sql, "0.0,0.0");
    assert_eq!(tidewire_rows(&sql), Ok(json!([[0.0, 0.0]])));
}

#[test]
fn statistics_of_groups() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    let sql = "SELECT var(x), var_pop(x), covar_samp(y, x), regr_slope(y, x), \
               regr_intercept(y, x), regr_r2(y, x), regr_count(y, x), regr_avgx(y, x), \
               regr_avgy(y, x), regr_sxx(y, x), regr_syy(y, x), corr(y, x) \
               FROM (VALUES (1, 1, 8), (1, 3, 4), (1, NULL, 0)) AS t(k, x, y)";
    let expected = json!([[2.0, 1.0, -4.0, -2.0, 10.0, 1.0, 2, 2.0, 6.0, 2.0, 8.0, -1.0]]);
    assert_eq!(rows(&engine, sql), expected);
    assert_eq!(rows(&engine, &format!("{sql} GROUP BY k")), expected);
}

#[test]
fn the_correlation_of_a_group_keeps_its_digits() {
    let sql = "SELECT round(corr(1773064800 + value, 100000 + value / 100.0), 6) \
               FROM generate_series(1, 8) GROUP BY value / 9";
    assert_still_needed("correlation", sql, "1.0");
    assert_eq!(tidewire_rows(sql), Ok(json!([[1.0]])));
}

#[test]
fn percentiles_are_interpolated_exactly() {
    let sql = "SELECT round(percentile_cont(0.95) WITHIN GROUP (ORDER BY value * 10), 9) \
               FROM generate_series(1, 4)";
    assert_still_needed("percentile_cont", sql, "38.5");
    assert_eq!(tidewire_rows(sql), Ok(json!([[38.5]])));
}

#[test]
fn windows_are_ordered_by_durations_and_times_need_units() {
    let by_duration = "SELECT rank() OVER w, count(*) OVER w FROM generate_series(1, 3) \
                       WINDOW w AS (ORDER BY to_timestamp(value / 2) - to_timestamp(0)) \
                       ORDER BY value";
    assert!(plain_datafusion(by_duration).is_err(), "delete that part of workarounds/range_keys");
    assert_eq!(tidewire_rows(by_duration), Ok(json!([[1, 1], [2, 3], [2, 3]])));

    let no_unit = "SELECT count(*) OVER (ORDER BY to_timestamp(value * 60) RANGE 5 PRECEDING) \
                   FROM generate_series(1, 2)";
    assert_eq!(
        plain_datafusion(no_unit).unwrap(),
        "1 2",
        "delete that part of workarounds/range_keys"
    );
    assert!(tidewire_rows(no_unit).unwrap_err().contains("INTERVAL '5 minutes'"));
}

#[test]
fn lead_ignores_nulls() {
    let sql = "SELECT lead(x, 2) IGNORE NULLS OVER (ORDER BY i) \
               FROM (VALUES (1, 1), (2, NULL), (3, 3), (4, 4), (5, NULL), \
               (6, 6), (7, NULL), (8, 8), (9, 9)) AS t(i, x) ORDER BY i";
    assert_still_needed("shift", sql, "4 4 6 8 8 9 9  ");
    assert_eq!(tidewire_rows(sql), Ok(json!([[4], [4], [6], [8], [8], [9], [9], [null], [null]])));
}
