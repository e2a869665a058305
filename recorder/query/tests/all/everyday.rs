//! Functions, clauses and comparisons that users expect to work as in DuckDB.

use serde_json::json;
use tidewire_query::Engine;

use crate::common::{empty_recording, error_message, rows, run_sql};

#[test]
fn each_expression_has_the_value_that_users_expect() {
    let dir = empty_recording();
    let engine = Engine::open(dir.path()).unwrap();
    let numbers = "FROM (VALUES (1, 1), (2, 2), (3, 4), (4, 9), (5, NULL)) AS t(n, x)";
    let singles = "FROM (SELECT CAST(x AS REAL) AS x FROM (VALUES (0.7), (0.8), (0.9)) AS t(x))";
    let unsigned = "FROM (VALUES (CAST(1 AS BIGINT UNSIGNED), CAST(3 AS BIGINT UNSIGNED))) t(a, b)";
    let friday = "TIMESTAMP '2026-06-05 10:00:00'";

    for (sql, expected) in [
        ("SELECT isinf(1.0 / 0), isinf(2), isinf(NULL)".to_owned(), json!([[true, false, null]])),
        (
            "SELECT regexp_extract('code E42!', 'E([0-9]+)'), regexp_extract('E42', 'E([0-9]+)', 1), \
             regexp_extract('fine', 'E[0-9]'), regexp_extract(NULL, 'E')"
                .to_owned(),
            json!([["E42", "42", "", null]]),
        ),
        (
            format!("SELECT round(skewness(x), 4), round(kurtosis(x), 4), skewness(1) {numbers}"),
            json!([[1.3309, 1.5, null]]),
        ),
        (
            format!(
                "SELECT last_value(1 + abs(x) IGNORE NULLS) OVER (ORDER BY n) {numbers} \
                 ORDER BY n DESC LIMIT 1"
            ),
            json!([[10]]),
        ),
        (
            format!("SELECT count_if(x = 0.8), count_if(x > 0.8), count_if(x BETWEEN 0.7 AND 0.8) {singles}"),
            json!([[1, 1, 2]]),
        ),
        (format!("SELECT a - b, b - a {unsigned}"), json!([[-2, 2]])),
        (
            format!(
                "SELECT date_part('dow', date_bin(INTERVAL '1 week', {friday})), \
                 date_part('dow', time_bucket('14 days', {friday})), \
                 date_part('dow', time_bucket(INTERVAL '1 week', {friday}, 'Europe/Berlin'))"
            ),
            json!([[1, 1, 1]]),
        ),
        (
            "SELECT n, x FROM (VALUES (1, [5, 6]), (2, []), (3, NULL)) AS t(n, list) \
             LEFT JOIN unnest(list) AS u(x) ON true ORDER BY n, x"
                .to_owned(),
            json!([[1, 5], [1, 6], [2, null], [3, null]]),
        ),
    ] {
        assert_eq!(rows(&engine, &sql), expected, "{sql}");
    }

    let error = error_message(&engine, "SELECT regexp_extract('a', 'a', 1)");
    assert!(error.contains("has no group 1"), "{error}");
    let result = run_sql(&engine, &format!("SELECT date_bin(INTERVAL '90 minutes', {friday})"));
    assert!(result.columns()[0].starts_with("date_bin(INTERVAL '90 minutes',"), "{result:?}");
}
