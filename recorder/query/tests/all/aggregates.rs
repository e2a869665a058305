//! Aggregates that other databases have: `max_by`, `count_if`, `percentile_disc`, `mode`, and sums
//! over lists.
//!
//! Most inputs are inline. In the recording `pumps`, sample `i` has the `codes` [i, i + 1], the
//! `position` [i, 2i, 3i] and the `motorCurrent` i - 50.

use serde_json::json;
use tidewire_query::Engine;

use crate::common::{pumps, rows};

/// Symbol `b` has only NULLs, so an aggregate of all trades equals that of `a`.
const TRADES: &str = "(VALUES ('a', 1, 10, 'x'), ('a', 2, 40, 'y'), \
                      ('a', 3, 20, 'y'), ('a', 4, 30, 'z'), ('a', 5, NULL, 'x'), \
                      ('b', 6, NULL, NULL)) AS t(symbol, id, price, venue)";

#[test]
fn aggregates_of_groups() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    // Each call has its result for symbol `a`, and for symbol `b`.
    let cases = [
        ("max_by(id, price)", json!(2), json!(null)),
        ("min_by(venue, price)", json!("x"), json!(null)),
        ("count_if(price > 15)", json!(3), json!(0)),
        ("count_if(price > 15) FILTER (WHERE venue = 'y')", json!(2), json!(0)),
        ("percentile_disc(0.5) WITHIN GROUP (ORDER BY price)", json!(20), json!(null)),
        ("percentile_disc(0.5) WITHIN GROUP (ORDER BY price DESC)", json!(30), json!(null)),
        ("percentile_disc(0) WITHIN GROUP (ORDER BY price)", json!(10), json!(null)),
        ("quantile_disc(venue, 1)", json!("z"), json!(null)),
        ("percentile_cont(0.25) WITHIN GROUP (ORDER BY price DESC)", json!(32.5), json!(null)),
        ("mode(venue)", json!("x"), json!(null)),
        ("mode() WITHIN GROUP (ORDER BY venue DESC)", json!("y"), json!(null)),
    ];

    for (call, of_a, of_b) in cases {
        let grouped = format!("SELECT {call} FROM {TRADES} GROUP BY symbol ORDER BY symbol");
        assert_eq!(rows(&engine, &grouped), json!([[of_a], [of_b]]), "{call}");

        let ungrouped = format!("SELECT {call} FROM {TRADES}");
        assert_eq!(rows(&engine, &ungrouped), json!([[of_a]]), "{call}");
    }

    // Wrong calls are refused with a remedy.
    for (call, remedy) in [
        ("count_if(price, 1)", "count_if(condition)"),
        ("max_by(price)", "max_by(value, key)"),
        ("percentile_disc(price, 95)", "between 0 and 1"),
        ("corr(id, (SELECT corr(1, 2)))", "use a subquery in FROM"),
        ("corr(DISTINCT id, price)", "SELECT DISTINCT"),
        ("list_sum(venue)", "list of numbers"),
    ] {
        let error = engine.sql_blocking(&format!("SELECT {call} FROM {TRADES}")).unwrap_err();
        assert!(error.to_string().contains(remedy), "{call}: {error}");
    }
}

#[test]
fn sums_over_lists() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    let of_topic = "SELECT list_sum(codes), array_avg(codes), \
                    array_sum(position), list_avg(position) FROM \"plant/pumps\" \
                    WHERE point = 'pump1' AND \"motorCurrent\" IN (-47, 40) ORDER BY time";
    assert_eq!(rows(&engine, of_topic), json!([[7, 3.5, 18.0, 6.0], [181, 90.5, 540.0, 180.0]]));

    let of_literals = "SELECT list_sum([1, NULL, 2]), list_avg([1, NULL, 2]), \
                       list_sum([]), list_sum(NULL), list_sum([0.5, 1])";
    assert_eq!(rows(&engine, of_literals), json!([[3, 1.5, null, null, 1.5]]));
}

#[test]
fn a_correlation_that_overflows_is_not_zero() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    for over in ["", "OVER (ORDER BY i ROWS BETWEEN 2 PRECEDING AND 2 FOLLOWING)"] {
        let sql = format!(
            "SELECT DISTINCT isnan(corr(i * 1e200, i) {over}) FROM generate_series(1, 3) AS t(i)"
        );
        assert_eq!(rows(&engine, &sql), json!([[true]]), "{over}");
    }
}
