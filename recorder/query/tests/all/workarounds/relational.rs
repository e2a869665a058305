//! DataFusion's faults in orders, statistics, joins, set operations and subqueries.
//!
//! All statements can read the three small [`TABLES`]. An expected result has commas between its
//! cells and spaces between its rows, and NULL is an empty cell.

use tidewire_query::Engine;

use super::{assert_still_needed, plain_datafusion};
use crate::common::open_store;

/// `a` and `b` have NULL, duplicates and keys that the other lacks. `days` is in order of `time`,
/// but not of the time of day.
const TABLES: &str = "WITH \
    a (id, k, x) AS (VALUES \
        (1, 'p', 1), (2, 'p', 5), (3, 'q', 4), (4, 'q', NULL), (5, 'r', 1), (6, 'p', 1)), \
    b (n, k, y) AS (VALUES \
        (1, 'p', 1), (2, 'p', 2), (3, 'q', NULL), (4, 's', 5), (5, 'p', 1)), \
    days (id, time) AS (VALUES \
        (1, TIMESTAMP '2026-01-30 23:00:00'), (2, TIMESTAMP '2026-01-31 01:00:00')) ";

/// An engine on an empty recording.
struct Session {
    engine: Engine,
    _dir: tempfile::TempDir,
}

impl Session {
    fn new() -> Self {
        let dir = tempfile::tempdir().unwrap();
        open_store(dir.path()).close().unwrap();
        Self { engine: Engine::open(dir.path()).unwrap(), _dir: dir }
    }

    #[track_caller]
    fn assert_result(&self, sql: &str, expected: &str) {
        let result = self.engine.sql_blocking(&format!("{TABLES}{sql}"));
        let csv = result.unwrap_or_else(|error| panic!("{sql}\n{error}")).to_csv();
        let rows: Vec<&str> = csv.lines().skip(1).collect();
        assert_eq!(rows.join(" ").replace('"', ""), expected, "{sql}");
    }

    /// Also asserts that plain DataFusion gets it wrong, so that the workaround `module` is still
    /// needed.
    #[track_caller]
    fn assert_corrected(&self, module: &str, sql: &str, expected: &str) {
        assert_still_needed(module, &format!("{TABLES}{sql}"), expected);
        self.assert_result(sql, expected);
    }

    #[track_caller]
    fn assert_refused(&self, sql: &str, reason: &str) {
        let error = self.engine.sql_blocking(&format!("{TABLES}{sql}")).unwrap_err().to_string();
        assert!(error.contains(reason), "{sql}\n{error}");
    }
}

#[test]
fn a_filter_on_a_computed_value_keeps_the_sort() {
    let session = Session::new();

    session.assert_corrected(
        "filter_bounds",
        "SELECT id FROM a WHERE id / 3 = 1 ORDER BY id DESC",
        "5 4 3",
    );

    let prices =
        "SELECT p FROM (VALUES (10.7), (10.1), (11.0)) t (p) WHERE CAST(p AS INT) = 10 ORDER BY p";
    session.assert_corrected("filter_bounds", prices, "10.1 10.7");

    let day = "SELECT id FROM (SELECT id, time + INTERVAL '2 hours' AS time FROM days) \
               WHERE time::date = '2026-01-31' ORDER BY time DESC";
    session.assert_result(day, "2 1");
}

#[test]
fn expressions_do_not_inherit_an_order_that_they_break() {
    let session = Session::new();

    let sorted = "SELECT id FROM (SELECT * FROM days ORDER BY time LIMIT 5)";
    session.assert_corrected("expression_order", &format!("{sorted} ORDER BY time::time"), "2 1");
    session.assert_corrected(
        "expression_order",
        &format!("{sorted} ORDER BY time + INTERVAL '1 month'"),
        "2 1",
    );

    let logarithms = "SELECT log(0.5, v) AS l FROM (SELECT * \
                      FROM (VALUES (2.0), (4.0)) t (v) ORDER BY v LIMIT 5) ORDER BY l";
    assert_still_needed("function_shortcuts", logarithms, "-2.0 -1.0");
    session.assert_result(logarithms, "-2 -1");
}

#[test]
fn a_value_that_no_row_has_is_not_counted() {
    let sql = "SELECT count(DISTINCT x), count(DISTINCT id) FROM a WHERE x = 7 AND id = 2";
    Session::new().assert_corrected("aggregate_statistics", sql, "0,0");
}

#[test]
fn a_constant_may_be_null_after_an_outer_join() {
    let sql = "SELECT one FROM a LEFT JOIN (SELECT 1 AS one, n FROM b) c ON n = id + 1 \
               ORDER BY one NULLS FIRST";
    Session::new().assert_corrected("false_constants", sql, "  1 1 1 1");
}

#[test]
fn a_scalar_subquery_keeps_the_sort() {
    let sql = "SELECT k FROM b WHERE n <= (SELECT count(x) FROM a) ORDER BY n DESC";
    Session::new().assert_corrected("subquery_order", sql, "p s q p p");
}

#[test]
fn a_scalar_subquery_without_rows_is_null() {
    let sql = "SELECT (SELECT value FROM generate_series(1, 3) WHERE value > 5) IS NULL";
    Session::new().assert_corrected("empty_subquery", sql, "true");
}

#[test]
fn a_failed_try_cast_is_null_in_a_comparison() {
    let sql = "SELECT id FROM a WHERE TRY_CAST(id * 50 AS TINYINT) > 60 ORDER BY id";
    Session::new().assert_corrected("narrowing_casts", sql, "2");
}

#[test]
fn the_top_groups_have_nan_once() {
    let sql = "SELECT DISTINCT CAST(v AS DOUBLE) AS v \
               FROM (VALUES ('NaN'), ('NaN'), ('1.5')) t (v) ORDER BY v DESC LIMIT 3";
    let found = std::panic::catch_unwind(|| plain_datafusion(sql).ok()).ok().flatten();
    assert_ne!(
        found.as_deref(),
        Some("NaN 1.5"),
        "DataFusion has the right result now: see workarounds/top_groups"
    );

    Session::new().assert_result(sql, "NaN 1.5");
}

#[test]
fn set_operations_with_all_count_duplicates() {
    let session = Session::new();

    session.assert_corrected(
        "set_duplicates",
        "SELECT x FROM a EXCEPT ALL SELECT y FROM b ORDER BY 1",
        "1 4",
    );

    let common =
        "SELECT coalesce(x, 0) FROM (SELECT x FROM a INTERSECT ALL SELECT y FROM b) ORDER BY 1";
    session.assert_corrected("set_duplicates", common, "0 1 1 5");
    session.assert_result(
        "SELECT k, x FROM a EXCEPT ALL SELECT k, y FROM b ORDER BY 1, 2",
        "p,5 q,4 r,1",
    );
    session.assert_result("SELECT x FROM a EXCEPT SELECT y FROM b", "4");

    // INTERSECT binds more tightly than EXCEPT.
    session.assert_result(
        "SELECT k FROM a EXCEPT ALL SELECT k FROM b INTERSECT ALL SELECT 'p' ORDER BY 1",
        "p p q q r",
    );
}

#[test]
fn the_key_of_a_join_comes_from_the_side_that_has_the_row() {
    let session = Session::new();

    let full = "SELECT DISTINCT k FROM a FULL JOIN b USING (k) ORDER BY k";
    session.assert_corrected("join_keys", full, "p q r s");
    session.assert_corrected(
        "join_keys",
        "SELECT * FROM b LEFT JOIN a USING (k) WHERE n = 4",
        "4,s,5,,",
    );

    for (sql, expected) in [
        ("SELECT k, a.k, b.k FROM a FULL JOIN b USING (k) WHERE k > 'q' ORDER BY k", "r,r, s,,s"),
        ("SELECT k, a.k, b.k FROM a RIGHT JOIN b USING (k) WHERE n = 4", "s,,s"),
        ("SELECT * FROM a NATURAL RIGHT JOIN b WHERE k = 's'", ",s,,4,5"),
        (
            "SELECT * EXCLUDE (id, x) REPLACE (upper(k) AS k) \
             FROM a FULL JOIN b USING (k) WHERE n = 4",
            "S,4,5",
        ),
        (
            "SELECT k, count(*) FROM a FULL JOIN b USING (k) GROUP BY k HAVING k <> 'p' ORDER BY k",
            "q,2 r,1 s,1",
        ),
        ("SELECT id, n FROM a FULL JOIN b USING (k) ORDER BY k DESC LIMIT 2", ",4 5,"),
        (
            "SELECT k, n, z FROM a FULL JOIN b USING (k) \
             FULL JOIN (SELECT 's' AS k, 9 AS z) USING (k) WHERE z = 9",
            "s,4,9",
        ),
        ("SELECT k FROM a FULL JOIN b USING (k) WHERE k NOT IN (SELECT k FROM a)", "s"),
    ] {
        session.assert_result(sql, expected);
    }

    session.assert_refused(
        "SELECT * FROM a JOIN b USING (x)",
        "the right side of the join has no column x",
    );
}

#[test]
fn a_sort_key_may_have_the_name_of_an_alias() {
    let sql = "SELECT -id AS id FROM a ORDER BY a.id DESC LIMIT 2";
    let found = plain_datafusion(&format!("{TABLES}{sql}"));
    assert!(found.is_err(), "DataFusion accepts it now: delete workarounds/shadowed_sort_key");

    let session = Session::new();

    session.assert_result(sql, "-6 -5");
    session.assert_result("SELECT k FROM a FULL JOIN b USING (k) ORDER BY a.k DESC LIMIT 2", "s r");
}

#[test]
fn in_any_and_all_follow_the_logic_of_null() {
    let session = Session::new();

    let beside_or = "SELECT id FROM a WHERE id = 1 OR x NOT IN (SELECT y FROM b) ORDER BY id";
    session.assert_corrected("subqueries", beside_or, "1");

    let correlated = "SELECT id FROM a WHERE x NOT IN (SELECT y FROM b WHERE n < id) ORDER BY id";
    session.assert_corrected("subqueries", correlated, "1 2 3");

    for (test, expected) in [
        ("x IN (SELECT y FROM b)", "1,true 2,true 3, 4, 5,true 6,true"),
        ("x NOT IN (SELECT y FROM b WHERE b.k = a.k)", "1,false 2,true 3, 4, 5,true 6,false"),
        ("x > ALL (SELECT y FROM b WHERE b.k = a.k)", "1,false 2,true 3, 4, 5,true 6,false"),
        ("x < ANY (SELECT y FROM b WHERE y < 3)", "1,true 2,false 3,false 4, 5,true 6,true"),
        ("x >= ALL (SELECT y FROM b)", "1,false 2, 3,false 4, 5,false 6,false"),
        ("x > ANY (SELECT y + 1 FROM b)", "1, 2,true 3,true 4, 5, 6,"),
        ("x IN (SELECT min(y) FROM b WHERE b.k = a.k)", "1,true 2,false 3, 4, 5, 6,true"),
        ("EXISTS (SELECT 1 FROM b WHERE y = x)", "1,true 2,true 3,false 4,false 5,true 6,true"),
    ] {
        session.assert_result(&format!("SELECT id, {test} FROM a ORDER BY id"), expected);
    }

    session.assert_result("SELECT count(*) FROM a WHERE x NOT IN (SELECT y FROM b)", "0");

    session
        .assert_result("SELECT count(*) FROM a WHERE x NOT IN (SELECT y FROM b WHERE n > 9)", "6");
    session.assert_result(
        "SELECT id \
         FROM (SELECT id, x AS mark FROM a) WHERE id = 3 OR mark IN (SELECT 5) ORDER BY id",
        "2 3",
    );
}

#[test]
fn a_correlated_subquery_is_computed_for_each_row() {
    let session = Session::new();

    let always = "SELECT count(*) FROM a WHERE EXISTS (SELECT count(*) FROM b WHERE b.k = a.k)";
    session.assert_corrected("subqueries", always, "6");

    // Each result lists the subquery's value for the six rows of `a`, with -1 for NULL.
    for (subquery, expected) in [
        ("SELECT count(*) FROM b WHERE b.k = a.k", "3 3 1 1 0 3"),
        ("SELECT count(*) FROM b WHERE b.k = a.k HAVING count(*) < 3", "-1 -1 1 1 0 -1"),
        ("SELECT sum(y) FROM b WHERE n < id", "-1 1 3 3 8 9"),
        ("SELECT y FROM b WHERE n = id", "1 2 -1 5 1 -1"),
        ("SELECT n FROM b WHERE b.k = a.k AND n <= id ORDER BY n DESC LIMIT 1", "1 2 3 3 -1 5"),
        ("SELECT n FROM b WHERE b.k = a.k ORDER BY n LIMIT 1 OFFSET 1", "2 2 -1 -1 -1 2"),
        (
            "SELECT max(r) FROM (SELECT rank() OVER (ORDER BY n) AS r FROM b WHERE b.k = a.k)",
            "3 3 1 1 -1 3",
        ),
        ("SELECT count(*) FROM b WHERE y IN (SELECT x FROM a c WHERE c.id > a.id)", "3 2 2 2 2 0"),
    ] {
        session.assert_result(
            &format!("SELECT coalesce(({subquery}), -1) FROM a ORDER BY id"),
            expected,
        );
    }

    session.assert_result(
        "SELECT id FROM a ORDER BY (SELECT count(*) FROM b WHERE y = x), id",
        "3 4 2 1 5 6",
    );
    session.assert_refused("SELECT (SELECT y FROM b WHERE b.k = a.k) FROM a", "more than one row");
    session.assert_refused(
        "SELECT id FROM a WHERE x IN (SELECT y FROM b WHERE n = id UNION SELECT 1)",
        "UNION",
    );
}

#[test]
fn a_lateral_subquery_may_have_a_limit() {
    let session = Session::new();

    let newest = "LATERAL (SELECT n FROM b WHERE b.k = a.k ORDER BY n DESC LIMIT 2) l";
    session.assert_result(
        &format!("SELECT id, n FROM a, {newest} WHERE id > 3 ORDER BY id, n"),
        "4,3 6,2 6,5",
    );
    session.assert_result(
        &format!("SELECT id, n FROM a LEFT JOIN {newest} ON n <> 3 WHERE id > 3 ORDER BY id, n"),
        "4, 5, 6,2 6,5",
    );
}
