//! Faults in how aggregates, sorts and joins are planned, each with plain DataFusion's result and
//! ours.
//!
//! `assert_corrected` names the module in `src/sql/workarounds` that corrects a fault, and fails
//! once DataFusion no longer needs it. The statements bring their own rows, mostly [`ROWS`]. In a
//! table of cases, `@` stands for those rows.

use serde_json::{Value as Json, json};
use tidewire_query::Engine;

use super::plain_datafusion;
use crate::common::{open_store, pumps, rows};

/// Three rows, of which one has no `ok`.
const ROWS: &str = "(VALUES (1, 1.5, true), (2, 1.25, false), (4, 2.5, NULL)) t (n, x, ok)";

/// Fails unless we have the right rows, and plain DataFusion has others or none.
#[track_caller]
fn assert_corrected(module: &str, sql: &str, expected: &Json) {
    let dir = tempfile::tempdir().unwrap();
    open_store(dir.path()).close().unwrap();
    assert_eq!(&rows(&Engine::open(dir.path()).unwrap(), sql), expected, "{sql}");

    // Some of the faults are panics.
    let uncorrected = std::panic::catch_unwind(|| plain_datafusion(sql).ok()).unwrap_or_default();
    let advice =
        format!("DataFusion has the right result of {sql} now: delete workarounds/{module}");
    assert_ne!(uncorrected, Some(as_text(expected)), "{advice}");
}

/// The rows as [`plain_datafusion`] writes them.
fn as_text(rows: &Json) -> String {
    let text = rows.to_string().replace("],[", " ").replace("null", "");
    text.replace(['[', ']', '"'], "")
}

#[test]
fn a_constant_key_gives_no_group_without_rows() {
    let sql = format!("SELECT count(*) FROM {ROWS} WHERE n > 9 GROUP BY 'all'");
    assert_corrected("constant_groups.rs", &sql, &json!([]));
}

#[test]
fn a_condition_without_columns_removes_the_total() {
    let never = format!("(SELECT max(n) FROM {ROWS}) = 0");
    let sql = format!("SELECT * FROM (SELECT count(*) FROM {ROWS} WHERE ok) WHERE {never}");
    assert_corrected("constant_groups.rs", &sql, &json!([]));
}

#[test]
fn a_random_condition_chooses_whole_groups() {
    let groups = "SELECT value % 50, count(*) AS n FROM range(5000) WHERE value >= 0 GROUP BY 1";
    let sql = format!("SELECT min(n) FROM ({groups}) WHERE random() < 0.7");
    assert_corrected("constant_groups.rs", &sql, &json!([[100]]));
}

#[test]
fn grouping_sets_can_have_computed_keys_and_equal_calls() {
    let key = "n % (1 + 1)";
    let sql = format!(
        "SELECT {key} AS k, grouping({key}), sum(n), sum(n * 1) \
         FROM {ROWS} GROUP BY ROLLUP ({key}) ORDER BY k"
    );
    assert_corrected(
        "grouping_sets.rs",
        &sql,
        &json!([[0, 0, 6, 6], [1, 0, 1, 1], [null, 1, 7, 7]]),
    );
}

#[test]
fn a_sort_key_can_be_repeated() {
    let sql = format!("SELECT DISTINCT ON (n % 2) n FROM {ROWS} ORDER BY n % 2, x, x DESC");
    assert_corrected("repeated_order.rs", &sql, &json!([[2], [1]]));
}

#[test]
fn a_test_of_truth_can_be_a_key() {
    let sql = format!("SELECT DISTINCT ok IS TRUE AS is_ok FROM {ROWS} ORDER BY is_ok");
    assert_corrected("nullability.rs", &sql, &json!([[false], [true]]));
}

#[test]
fn expressions_can_differ_only_in_a_cast() {
    let sql = format!("SELECT max(x), max(CAST(x AS INT)) FROM {ROWS}");
    assert_corrected("cast_names.rs", &sql, &json!([[2.5, 2]]));

    let sql = format!("SELECT x, x::int FROM {ROWS} WHERE n = 1");
    assert_corrected("cast_names.rs", &sql, &json!([[1.5, 1]]));
}

#[test]
fn a_negated_decimal_can_be_a_key() {
    let prices =
        format!("SELECT n, CAST(x AS DECIMAL(5, 2)) AS price FROM {ROWS} ORDER BY x LIMIT 9");
    let sql = format!("SELECT n, rank() OVER (ORDER BY -price) FROM ({prices}) ORDER BY n");
    assert_corrected("types/negation.rs", &sql, &json!([[1, 2], [2, 3], [4, 1]]));
}

#[test]
fn a_filter_above_an_outer_join_tells_the_sides_apart() {
    let right = format!("(SELECT * FROM {ROWS} WHERE x > 1.3) b");
    let join = format!("(SELECT * FROM {ROWS}) a RIGHT JOIN {right} ON a.n = b.n + 1");
    let sql = format!("SELECT b.n FROM {join} WHERE b.x IN (7, 8, 9, a.x)");
    assert_corrected("physical_filters.rs", &sql, &json!([]));
}

#[test]
fn a_mark_join_keeps_its_columns() {
    let exists = format!("EXISTS (SELECT 1 FROM (SELECT x FROM {ROWS}) b WHERE t.x > b.x)");
    let sql = format!("SELECT n FROM {ROWS} WHERE ok OR {exists} ORDER BY n");
    assert_corrected("pushed_projections.rs", &sql, &json!([[1], [4]]));
}

#[test]
fn a_filter_keeps_the_columns_that_it_has_selected() {
    let rows = format!("(SELECT * FROM {ROWS} LIMIT 9)");
    let join = format!("{rows} a FULL JOIN {rows} b ON a.ok = b.ok");
    let sql = format!("SELECT b.x + a.x, a.n FROM {join} WHERE b.n IS NOT DISTINCT FROM 1");
    assert_corrected("pushed_projections.rs", &sql, &json!([[3.0, 1]]));
}

#[test]
fn a_rank_can_be_negated() {
    let sql = format!("SELECT -rank() OVER (ORDER BY n) AS k FROM {ROWS} ORDER BY k");
    assert_corrected("types/negation.rs", &sql, &json!([[-3], [-2], [-1]]));
}

#[test]
fn an_offset_in_a_subquery_keeps_its_order() {
    let sql = format!("SELECT n FROM (SELECT n FROM {ROWS} ORDER BY x OFFSET 1) ORDER BY n");
    assert_corrected("lone_offset.rs", &sql, &json!([[1], [4]]));
}

#[test]
fn a_filter_that_is_null_rejects_its_row() {
    let last = "last_value(n ORDER BY x) FILTER (WHERE NOT ok)";
    let sql = format!("SELECT {last} FROM {ROWS} GROUP BY n > 0");
    assert_corrected("null_filters.rs", &sql, &json!([[2]]));
}

#[test]
fn a_union_can_be_sorted_by_equal_columns() {
    let side = format!("SELECT n % 3 AS a, n % 3 AS b FROM {ROWS} WHERE n > 1");
    let sql = format!("{side} UNION ALL {side} ORDER BY b, a");
    assert_corrected("unproven_order.rs", &sql, &json!([[1, 1], [1, 1], [2, 2], [2, 2]]));
}

#[test]
fn a_computed_sort_key_can_read_a_column_that_an_alias_hides() {
    let sql = format!("SELECT n AS x FROM {ROWS} ORDER BY t.x * 2");
    assert_corrected("shadowed_sort_key.rs", &sql, &json!([[2], [1], [4]]));
}

#[test]
fn a_computed_column_before_a_key_is_not_unique() {
    let groups = format!("SELECT n * 0 AS zero, n FROM {ROWS} GROUP BY n");
    let sql = format!("SELECT DISTINCT zero FROM ({groups})");
    assert_corrected("false_keys.rs", &sql, &json!([[0]]));

    let sql = format!("{groups} ORDER BY zero, n DESC");
    assert_corrected("false_keys.rs", &sql, &json!([[0, 4], [0, 2], [0, 1]]));
}

#[test]
fn a_constant_key_of_a_grouping_set_can_be_null() {
    let rows = "SELECT 7 AS k, value AS n FROM range(3)";
    let sql = format!("SELECT k FROM ({rows}) GROUP BY CUBE (k, n) ORDER BY n, k DESC");
    let expected = json!([[null], [7], [null], [7], [null], [7], [null], [7]]);
    assert_corrected("false_constants.rs", &sql, &expected);
}

#[test]
fn grouping_sets_can_have_equal_calls() {
    let sql = format!("SELECT sum(2.0 * 1), sum(2.0) FROM {ROWS} WHERE ok GROUP BY ROLLUP (n)");
    assert_corrected("grouping_sets.rs", &sql, &json!([[2.0, 2.0], [2.0, 2.0]]));
}

#[test]
fn a_key_and_its_cast_can_be_keys() {
    let sql =
        format!("SELECT x AS a, x::int AS b, count(*) FROM {ROWS} WHERE ok GROUP BY x, x::int");
    assert_corrected("cast_names.rs", &sql, &json!([[1.5, 1, 1]]));
}

#[test]
fn ranks_are_divided_as_integers() {
    let ranks = format!("SELECT n, rank() OVER (ORDER BY n) AS k FROM {ROWS}");
    let sql =
        format!("SELECT (k - 1) / 2, row_number() OVER (ORDER BY n) / 2 FROM ({ranks}) ORDER BY n");
    assert_corrected("signed_ranks.rs", &sql, &json!([[0, 0], [0, 1], [1, 1]]));

    let sql = format!("SELECT max(k) / 2, sum(7 / nullif(k, 1)) FROM ({ranks})");
    assert_corrected("signed_ranks.rs", &sql, &json!([[1, 5]]));

    let sql = format!("SELECT max(k / 2) FROM (SELECT k FROM ({ranks}) UNION ALL SELECT 1)");
    assert_corrected("signed_ranks.rs", &sql, &json!([[1]]));
    assert_corrected("signed_ranks.rs", "SELECT array_length([1, 2, 3]) / 2", &json!([[1]]));
}

#[test]
fn a_key_that_is_not_selected_still_splits_groups() {
    let groups = format!("SELECT n * 0 AS zero, n FROM {ROWS} GROUP BY n");
    let sql = format!("SELECT count(*) FROM ({groups}) g GROUP BY zero, n");
    assert_corrected("false_keys.rs", &sql, &json!([[1], [1], [1]]));
}

#[test]
fn a_sort_key_is_the_column_of_the_result() {
    let sql = format!(
        "SELECT n::text AS name, max(-n) AS n FROM {ROWS} GROUP BY CAST(n AS TEXT) ORDER BY n"
    );
    assert_corrected("result_columns.rs", &sql, &json!([["4", -4], ["2", -2], ["1", -1]]));

    let sql = format!("{sql} + 1");
    assert_corrected("cast_names.rs", &sql, &json!([["4", -4], ["2", -2], ["1", -1]]));
}

#[test]
fn null_equals_null_only_in_the_join_that_says_so() {
    let rows = format!("(SELECT * FROM {ROWS})");
    let joins = format!(
        "{rows} a JOIN {rows} b ON a.ok = b.ok JOIN {rows} c ON a.n IS NOT DISTINCT FROM c.n"
    );
    let sql = format!("SELECT a.n FROM {joins} ORDER BY 1");
    assert_corrected("null_safe_joins.rs", &sql, &json!([[1], [2]]));
}

#[test]
fn values_can_be_collected_in_both_orders() {
    let calls = "string_agg(value::text, '' ORDER BY value), \
                 string_agg(value::text, '' ORDER BY value DESC)";
    let sql = format!("SELECT {calls} FROM range(6) GROUP BY value % 2 ORDER BY 1");
    assert_corrected("collected_order.rs", &sql, &json!([["024", "420"], ["135", "531"]]));
}

#[test]
fn a_window_can_have_a_key_that_equals_another_column() {
    let number = "row_number() OVER (PARTITION BY x + y, n ORDER BY n)";
    let rows = format!("SELECT x AS copy, x, n * x AS y, n FROM (SELECT * FROM {ROWS} LIMIT 9)");
    let sql = format!("SELECT copy, {number}, count(*) OVER () FROM ({rows}) ORDER BY 1");
    let expected = json!([[1.25, 1, 3], [1.5, 1, 3], [2.5, 1, 3]]);
    assert_corrected("window_partitions.rs", &sql, &expected);
}

#[test]
fn an_offset_may_have_more_places_than_its_key() {
    let frame = "ORDER BY n::decimal(3, 0) RANGE BETWEEN 5 PRECEDING AND 0.25 PRECEDING";
    let sql = format!("SELECT count(*) OVER ({frame}) FROM {ROWS} ORDER BY n");
    assert_corrected("range_keys.rs", &sql, &json!([[0], [1], [2]]));
}

#[test]
fn floats_have_one_zero_and_one_nan() {
    let cases = [
        ("SELECT count(*) FROM @ WHERE round(-x / 10) = 0", json!([[3]])),
        ("SELECT count(DISTINCT (x - 2) * 0) FROM @", json!([[1]])),
        ("SELECT n FROM @ ORDER BY (x - 1.5) / (n - 1), n", json!([[2], [4], [1]])),
        ("SELECT sum((x - 2) / 0.0) > 1e300 FROM @", json!([[true]])),
        (
            "SELECT v = 0, v < 0, v IN (0, 1, 2, 3) FROM (VALUES (-0.0)) t (v)",
            json!([[true, false, true]]),
        ),
    ];

    for (sql, expected) in cases {
        assert_corrected("types/float_order.rs", &sql.replace('@', ROWS), &expected);
    }
}

#[test]
fn coalesce_reads_text_as_the_time_beside_it() {
    let time = "CASE WHEN ok THEN to_timestamp(n) END";
    let sql =
        format!("SELECT extract(year FROM coalesce({time}, '2026-01-01')) FROM {ROWS} ORDER BY n");
    assert_corrected("types/coalesced_text.rs", &sql, &json!([[1970], [2026], [2026]]));
}

#[test]
fn a_list_after_in_can_be_computed() {
    let list = "(CASE WHEN ok THEN 1 END, 7, 8, 9)";
    let sql = format!("SELECT n IN {list}, 4 NOT IN (7, 8, 9, n) FROM {ROWS} ORDER BY n");
    let expected = json!([[true, true], [null, true], [null, false]]);
    assert_corrected("computed_lists.rs", &sql, &expected);
}

#[test]
fn the_keys_of_distinct_on_can_be_sorted_in_any_sequence() {
    let sql = format!("SELECT DISTINCT ON (n % 2, x > 2) n FROM {ROWS} ORDER BY x > 2, n % 2, x");
    assert_corrected("distinct_keys.rs", &sql, &json!([[2], [1], [4]]));
}

#[test]
fn a_stored_negative_zero_is_a_peer_of_zero() {
    let zeros = "(VALUES (1, 0.0), (2, -0.0), (3, 0.0)) t (n, x)";
    let cases = [
        ("SELECT count(*) FROM @ GROUP BY x", json!([[3]])),
        ("SELECT count(*) FROM (SELECT DISTINCT x FROM @)", json!([[1]])),
        ("SELECT count(DISTINCT x), count(*) FROM @", json!([[1, 3]])),
        ("SELECT n FROM @ ORDER BY x, n", json!([[1], [2], [3]])),
        ("SELECT rank() OVER (ORDER BY x) FROM @", json!([[1], [1], [1]])),
        ("SELECT count(*) FROM @ JOIN (SELECT x FROM @) u USING (x)", json!([[9]])),
    ];

    for (sql, expected) in cases {
        assert_corrected("types/float_keys.rs", &sql.replace('@', zeros), &expected);
    }
}

#[test]
fn conditions_keep_their_meaning() {
    let cases = [
        ("n IN (n, 7) AND n IN (2, 8)", json!([[2]])),
        ("n IN (1, 2, 7, 8) AND n NOT IN (NULL, 2, 5, 6)", json!([])),
        ("nullif(n, 4) NOT IN (1) OR nullif(n, 4) NOT IN (2)", json!([[1], [2]])),
        ("CASE WHEN n > 1 THEN 4 / (n - 1) > 1 ELSE false END", json!([[2]])),
    ];

    for (condition, expected) in cases {
        let sql = format!("SELECT n FROM {ROWS} WHERE {condition} ORDER BY n");
        assert_corrected("simplifications.rs", &sql, &expected);
    }
}

#[test]
fn a_filter_is_moved_only_where_it_means_the_same() {
    let sql = format!("SELECT n FROM {ROWS} WHERE n = 2 AND 1 + 1 = n");
    assert_corrected("pushed_filters.rs", &sql, &json!([[2]]));

    let peers = format!(
        "SELECT v, count(*) OVER (PARTITION BY v::int) AS k FROM (SELECT x AS v FROM {ROWS})"
    );
    let sql = format!("SELECT k FROM ({peers}) WHERE v = 1.5");
    assert_corrected("pushed_filters.rs", &sql, &json!([[2]]));
}

#[test]
fn a_computed_column_without_an_alias_can_be_a_sort_key() {
    let sql = format!("SELECT n % 2, count(*) + 1 FROM {ROWS} GROUP BY 1 ORDER BY 2");
    assert_corrected("result_columns.rs", &sql, &json!([[1, 2], [0, 3]]));
}

#[test]
fn an_aggregate_in_a_sort_key_reads_the_table() {
    let sql = format!("SELECT n % 2, round(max(x)) AS x FROM {ROWS} GROUP BY 1 ORDER BY min(x)");
    assert_corrected("shadowed_sort_key.rs", &sql, &json!([[0, 3.0], [1, 2.0]]));
}

#[test]
fn subqueries_can_have_columns_of_one_name() {
    let sql = format!("SELECT (SELECT count(*) FROM {ROWS}), (SELECT count(*) FROM range(2))");
    assert_corrected("cast_names.rs", &sql, &json!([[3, 2]]));
}

#[test]
fn a_minus_does_not_invert_bits() {
    let sql = "SELECT value & -value FROM range(4, 7)";
    assert_corrected("types/negation.rs", sql, &json!([[4], [1], [2]]));
}

#[test]
fn a_limit_leaves_stacked_windows_the_rows_that_they_reach() {
    let frame = "OVER (ORDER BY n ROWS BETWEEN CURRENT ROW AND 2 FOLLOWING)";
    let sums =
        format!("SELECT n, sum(n) {frame} AS m FROM (SELECT value * 7 % 10 AS n FROM range(10))");
    let sql = format!("SELECT sum(m) {frame} FROM ({sums}) ORDER BY n LIMIT 2");
    assert_corrected("window_limits.rs", &sql, &json!([[18], [27]]));
}

#[test]
fn a_condition_keeps_zero_from_a_division() {
    let numbers = "(SELECT value % 3 AS n FROM range(6))";
    let cases = [
        ("SELECT count(*) FROM @ WHERE n <> 0 AND 4 / n > 2", json!([[2]])),
        ("SELECT sum(4 / n) FILTER (WHERE n <> 0) FROM @ GROUP BY n < 5", json!([[12]])),
        ("SELECT DISTINCT sum(4 / n) FILTER (WHERE n <> 0) OVER () FROM @", json!([[12]])),
    ];

    for (sql, expected) in cases {
        assert_corrected("guarded_division.rs", &sql.replace('@', numbers), &expected);
    }
}

#[test]
fn a_join_of_sorted_sides_is_not_sorted_by_both() {
    let ids = "(SELECT value * -1 AS id, value / 9 AS k FROM range(2) ORDER BY id LIMIT 2) a";
    let tied = "(SELECT value / 9 AS k, value / 7 AS t FROM range(3) ORDER BY t LIMIT 3) b";
    let sql = format!("SELECT b.t, a.id FROM {ids} JOIN {tied} ON a.k = b.k ORDER BY 1, 2");
    let expected = json!([[0, -1], [0, -1], [0, -1], [0, 0], [0, 0], [0, 0]]);
    assert_corrected("join_order.rs", &sql, &expected);
}

#[test]
fn a_recursion_keeps_the_columns_that_only_it_reads() {
    let doubling = "SELECT 1 AS i, 1 AS v UNION ALL SELECT i + 1, v * 2 FROM r WHERE i < 4";
    let sql = format!("WITH RECURSIVE r AS ({doubling}) SELECT sum(v) FROM r");
    assert_corrected("pruned_columns.rs", &sql, &json!([[15]]));
}

#[test]
fn the_same_computation_can_be_done_twice() {
    let sql = "SELECT x + 1 AS x FROM (SELECT x + 1 AS x FROM (SELECT 1 AS x))";
    assert_corrected("pruned_columns.rs", sql, &json!([[3]]));
}

#[test]
fn the_count_of_a_group_is_not_unique() {
    let rank = "rank() OVER (ORDER BY count(*))";
    let sql = format!(
        "SELECT count(*) AS c, value AS v, {rank} FROM range(4) GROUP BY 2 ORDER BY c, v DESC"
    );
    let expected = json!([[1, 3, 1], [1, 2, 1], [1, 1, 1], [1, 0, 1]]);
    assert_corrected("unique_groups.rs", &sql, &expected);
}

#[test]
fn a_union_has_the_types_that_its_branches_end_up_with() {
    let prices = "(VALUES (CAST('1234567.89' AS DECIMAL(11, 2)))) p (price)";
    let both =
        format!("SELECT price * 1.5 AS v FROM {prices} UNION ALL SELECT price FROM {prices}");
    let sql = format!("SELECT v::text FROM ({both}) u JOIN {prices} ON v = price");
    assert_corrected("union_types.rs", &sql, &json!([["1234567.890"]]));
}

#[test]
fn an_aggregate_with_a_filter_is_not_answered_by_the_one_below() {
    let sql =
        format!("SELECT sum(k + 1) FILTER (WHERE k > 0) FROM (SELECT count(*) AS k FROM {ROWS})");
    assert_corrected("aggregate_statistics.rs", &sql, &json!([[4]]));
}

/// The wrong rows show only if the partitions run in a certain order, so the plan is checked too.
#[test]
fn the_label_of_a_branch_of_a_union_stays_a_sort_key() {
    let dir = pumps();
    let engine = Engine::open(dir.path()).unwrap();

    let branch = |label| format!("SELECT \"motorCurrent\" AS n, {label} AS k FROM \"plant/pumps\"");
    let sql = format!("{} UNION ALL {} ORDER BY k DESC, n LIMIT 1", branch(1), branch(2));
    assert_eq!(rows(&engine, &sql), json!([[-50, 2]]));

    let plan = rows(&engine, &format!("EXPLAIN {sql}")).to_string();
    assert!(plan.contains("TopK(fetch=1), expr=[k@1 DESC, n@0"), "{plan}");
}

#[test]
fn a_window_over_unique_keys_keeps_the_name_of_its_column() {
    let dir = pumps();
    let groups = "SELECT point FROM \"plant/pumps\" GROUP BY point";
    let sql = format!("SELECT rank() OVER (ORDER BY point) FROM ({groups})");
    let table = Engine::open(dir.path()).unwrap().sql_blocking(&sql).unwrap();
    let name = &table.columns()[0];
    assert!(name.ends_with("ROWS BETWEEN UNBOUNDED PRECEDING AND CURRENT ROW"), "{name}");
}

#[test]
fn the_total_of_a_rollup_has_the_first_value_of_all_groups() {
    let sorted = "SELECT value AS n, value = 0 AS is_first FROM range(2) ORDER BY n DESC LIMIT 2";
    let sql = format!(
        "SELECT n, first_value(is_first ORDER BY n) FROM ({sorted}) GROUP BY ROLLUP (n) ORDER BY n"
    );
    let expected = json!([[0, true], [1, false], [null, true]]);
    assert_corrected("false_constants.rs", &sql, &expected);
}

#[test]
fn equal_keys_of_grouping_sets_are_both_sorted_by() {
    let rows = "SELECT value AS a, value AS b FROM range(2)";
    let sql = format!(
        "SELECT a, b FROM ({rows}) GROUP BY GROUPING SETS ((a), (a, b)) ORDER BY b, a DESC"
    );
    assert_corrected("false_constants.rs", &sql, &json!([[0, 0], [1, 1], [1, null], [0, null]]));
}

#[test]
fn window_calls_can_become_equal() {
    let rank = |key| format!("cume_dist() OVER (ORDER BY {key})");
    let sql = format!(
        "SELECT {} > 0.5, {} > 0.9 FROM {ROWS} ORDER BY n",
        rank("n"),
        rank("CASE WHEN true THEN n END")
    );
    let expected = json!([[false, false], [true, false], [true, true]]);
    assert_corrected("equal_calls.rs", &sql, &expected);
}

#[test]
fn a_column_can_be_selected_twice() {
    let cases = [
        ("n, n, n", json!([[2, 2, 2]])),
        ("x, *", json!([[1.25, 2, 1.25, false]])),
        ("t.*, t.n", json!([[2, 1.25, false, 2]])),
        ("count_if(ok), count_if(ok)", json!([[0, 0]])),
        ("count(*), count(*)", json!([[1, 1]])),
    ];

    for (columns, expected) in cases {
        let sql = format!("SELECT {columns} FROM {ROWS} WHERE n = 2");
        assert_corrected("repeated_columns.rs", &sql, &expected);
    }
}

#[test]
fn a_repeated_column_has_a_number_after_its_name() {
    let dir = pumps();
    let sql = format!("SELECT x, *, n + 1, n + 1 FROM {ROWS} ORDER BY x");
    let table = Engine::open(dir.path()).unwrap().sql_blocking(&sql).unwrap();
    assert_eq!(table.columns(), ["x_1", "n", "x", "ok", "t.n + 1", "n + 1_1"]);
}

#[test]
fn simpler_operators_have_the_same_results() {
    let texts = r"(VALUES (1, 'a\b'), (2, 'ab'), (NULL, NULL)) t (n, text)";
    let cases = [
        ("n # n", json!([[0], [0], [null]])),
        ("n # (n # 3)", json!([[3], [3], [null]])),
        ("coalesce(n, 0)::decimal(3, 1) / 2 % 1 > 0", json!([[true], [false], [false]])),
        ("regexp_like(text, '.*')", json!([[true], [true], [null]])),
        ("regexp_like(text, 'a', CASE WHEN n = 1 THEN 'i' END)", json!([[true], [null], [null]])),
        ("text ~ '.*'", json!([[true], [true], [null]])),
        ("text ~ ('.' || '*')", json!([[true], [true], [null]])),
        (r"text ~ ('a' || '\\b')", json!([[true], [false], [null]])),
        (r"text ~ 'a\\b'", json!([[true], [false], [null]])),
        (r"text !~* '^A\x5c'", json!([[false], [true], [null]])),
    ];

    for (expr, expected) in cases {
        let sql = format!("SELECT {expr} FROM {texts} ORDER BY n");
        assert_corrected("operator_shortcuts.rs", &sql, &expected);
    }
}

#[test]
fn simplified_functions_have_the_same_results() {
    let rows = "(VALUES (2.5, TIMESTAMP '2025-06-01 00:00:00'), (NULL, NULL)) t (x, time)";
    let conditions = [
        "power(x, 0) = 1",
        "log(x, 1) = 0",
        "log(x, x) = 1",
        "extract(year FROM time) < 9999",
        "date_part('year', time) BETWEEN 0 AND 2262",
    ];

    for condition in conditions {
        let sql = format!("SELECT {condition} FROM {rows} ORDER BY x");
        assert_corrected("function_shortcuts.rs", &sql, &json!([[true], [null]]));
    }
}

#[test]
fn a_join_keeps_a_key_that_becomes_constant() {
    let mut always = String::from("a.value IN (1, a.value)");
    for _ in 0..4 {
        always = format!("coalesce({always}, true)");
    }

    let sql = format!("SELECT count(*) FROM range(3) a, range(2) b WHERE {always} = (b.value < 1)");
    assert_corrected("constant_join_keys.rs", &sql, &json!([[3]]));
}

#[test]
fn the_logarithm_of_a_power_is_exact() {
    let sql = "SELECT log(1000) = 3, log(10, 0.001) = -3, log(2, 536870912) = 29";
    assert_corrected("logarithm.rs", sql, &json!([[true, true, true]]));
}

#[test]
fn no_matches_are_counted_in_null() {
    let sql = "SELECT regexp_count(text, 'a') FROM (VALUES ('aa'), (NULL)) t (text) ORDER BY text";
    assert_corrected("match_count.rs", sql, &json!([[2], [null]]));
}

#[test]
fn a_time_as_a_date_is_the_day_that_it_names() {
    let sql = "SELECT '2026-03-08T23:30:00-05:00'::date, DATE '2026-03-08 09:30'";
    assert_corrected("../temporal/time_text.rs", sql, &json!([["2026-03-08", "2026-03-08"]]));
}

#[test]
fn a_union_of_durations_and_intervals_has_a_sum() {
    let hour = "TIMESTAMP '2026-01-01 01:00:00' - TIMESTAMP '2026-01-01 00:00:00'";
    let price = "CAST('1.5' AS DECIMAL(5, 2)) * 1.5";
    let spans =
        format!("SELECT {hour} AS span, {price} AS price UNION ALL SELECT INTERVAL '1 hour', 1");
    let sql = format!("SELECT sum(span) = INTERVAL '2 hours' FROM ({spans})");
    assert_corrected("types/interval_sums.rs", &sql, &json!([[true]]));
}

#[test]
fn expressions_can_differ_in_their_brackets_alone() {
    let sql = format!("SELECT sum((n + 2) * 2) AS a, sum(n + 2 * 2) AS b FROM {ROWS}");
    assert_corrected("cast_names.rs", &sql, &json!([[26, 19]]));
}

#[test]
fn a_replacement_can_have_dollars_and_backslashes() {
    let cases = [
        (r"'x', 'x', 'US$5'", "US$5"),
        (r"'price 5', '(\d)', '$\1 or $1'", "price $5 or 5"),
        (r"'12', '\d+', '<\&>'", "<12>"),
        (r"'ab', '(b)', '\\1'", r"a\1"),
        (r"'x', 'x', n || '$x'", "1$x"),
        (r"'a1', n::text, 'US$5'", "aUS$5"),
        (r"'(X)', '(?i)\(x\)', 'US$5'", "US$5"),
        (r"'(', '[(]', 'US$5'", "US$5"),
        (r"'x', '[^](]', 'US$5'", "US$5"),
        (r"'(', '[[:digit:](]', 'US$5'", "US$5"),
        (r"'(5', '[(](\d)', '$\1 or $1'", "$5 or 5"),
    ];

    for (arguments, expected) in cases {
        let sql = format!("SELECT regexp_replace({arguments}) FROM {ROWS} WHERE n = 1");
        assert_corrected("replacement_text.rs", &sql, &json!([[expected]]));
    }
}

#[test]
fn the_result_of_a_replacement_is_still_limited() {
    let dir = pumps();
    let sql = "SELECT regexp_replace(repeat('a', 100000), 'a', repeat('b', 100000))";
    let error = Engine::open(dir.path()).unwrap().sql_blocking(sql).unwrap_err().to_string();
    assert!(error.contains("regexp_replace would make"), "{error}");
}

#[test]
fn other_recorders_have_the_corrected_functions() {
    let dir = pumps();
    let cluster = std::sync::Arc::new(crate::distributed::Cluster::default());
    let engines: Vec<Engine> = (0..3).map(|_| cluster.join(dir.path())).collect();
    let zero = "(\"motorCurrent\" - \"motorCurrent\")";
    let sql = format!(
        "SELECT min(log(1000 + {zero})) = 3, min(regexp_replace(point, '.+', 'US$5')) \
         FROM \"plant/pumps\""
    );
    let plan = rows(&engines[0], &format!("EXPLAIN {sql}")).to_string();
    assert!(plan.contains("Recorders: "), "{plan}");
    assert_eq!(rows(&engines[0], &sql), json!([[true, "US$5"]]));
    assert_eq!(cluster.failures(), 0);
}

#[test]
fn a_sum_of_decimals_keeps_its_type_beside_a_distinct_aggregate() {
    let sums = format!("SELECT sum(DISTINCT n) AS n, sum(x::decimal(9, 2)) AS x FROM {ROWS}");
    let sql = format!("SELECT n FROM ({sums}) WHERE x = 5.25::decimal(19, 2)");
    assert_corrected("widened_sums.rs", &sql, &json!([[7]]));
}

#[test]
fn the_text_of_a_time_becomes_the_date_that_is_written() {
    let texts = "(VALUES (1, '2026-03-01T23:30:00-05:00'), (2, '2026-03-01 01:00:00+09'), \
                 (3, '2026-03-01'), (4, NULL)) t (n, text)";
    let expected = json!([["2026-03-01"], ["2026-03-01"], ["2026-03-01"], [null]]);
    let dates = [
        "text::date",
        "TRY_CAST(text AS DATE)",
        "(ARRAY[text]::date[])[1]",
        "nullif(text, DATE '2000-01-01')",
    ];

    for date in dates {
        assert_corrected(
            "types/casts.rs",
            &format!("SELECT {date} FROM {texts} ORDER BY n"),
            &expected,
        );
    }
}

#[test]
fn the_bits_of_a_rank_combine_with_those_of_a_negative_number() {
    let ranked = format!("SELECT -n AS n, rank() OVER (ORDER BY n) AS place FROM {ROWS}");
    let sql = format!("SELECT place # n, place | n, n >> place FROM ({ranked}) WHERE n = -4");
    assert_corrected("signed_ranks.rs", &sql, &json!([[-1, -1, -1]]));
}

#[test]
fn the_rank_before_the_first_can_be_negative() {
    let ranked = format!("SELECT rank() OVER (ORDER BY n) AS place FROM {ROWS}");
    let sql =
        format!("SELECT lag(place, 1, -1) OVER (ORDER BY place) FROM ({ranked}) ORDER BY place");
    assert_corrected("signed_ranks.rs", &sql, &json!([[-1], [1], [2]]));
}

#[test]
fn a_text_beside_a_date_is_the_date_that_is_written() {
    let day = "DATE '2026-03-01'";
    let time = "'2026-03-01T23:30:00-05:00'";

    for condition in [
        format!("{day} = {time}"),
        format!("{day} IN ({time}, '2000-01-01')"),
        format!("{day} BETWEEN {time} AND {time}"),
        format!("lag({day}, 1, {time}) OVER () = {day}"),
        format!("(SELECT count(*) FROM generate_series(DATE {time}, {day}, INTERVAL '1 day')) = 1"),
        format!("greatest({day}, {time}) = {day}"),
        format!("(SELECT max(day) FROM (SELECT {day} AS day UNION ALL SELECT {time})) = {day}"),
    ] {
        assert_corrected("types/casts.rs", &format!("SELECT {condition}"), &json!([[true]]));
    }
}

#[test]
fn to_date_returns_the_day_that_is_written() {
    for (arguments, expected) in [
        ("'2026-03-01T23:30:00-05:00'", "2026-03-01"),
        ("'2026-03-01 23:30-05:00', '%d.%m.%Y', '%Y-%m-%d %H:%M%:z'", "2026-03-01"),
        ("'1950-06-15 08:00', '%Y-%m-%d %H:%M'", "1950-06-15"),
    ] {
        let sql = format!("SELECT to_date({arguments})");
        assert_corrected("written_dates.rs", &sql, &json!([[expected]]));
    }
}

#[test]
fn a_column_can_have_the_short_forms_of_times() {
    let texts = "(VALUES ('2026-03-01 23:30'), ('2026/3/1 23:30:00'), ('soon')) t (text)";
    let condition = "TRY_CAST(text AS TIMESTAMP) = TIMESTAMP '2026-03-01 23:30:00'";
    let sql = format!("SELECT count(*) FROM {texts} WHERE {condition}");
    assert_corrected("types/casts.rs", &sql, &json!([[2]]));
}

#[test]
fn the_mean_of_distinct_integers_tells_large_neighbours_apart() {
    let rows = "(VALUES (9007199254740992), (9007199254740993), (0), (0), (NULL)) t (n)";
    for mean in ["avg(DISTINCT n)", "avg(DISTINCT n) OVER ()"] {
        let sql = format!("SELECT floor({mean} / 1e15) = 6 FROM {rows} LIMIT 1");
        assert_corrected("types/distinct_mean.rs", &sql, &json!([[true]]));
    }
}

#[test]
fn the_power_of_a_decimal_keeps_its_digits() {
    let sql = "SELECT power(1.5::decimal(3, 1), 2), power(2::decimal(3, 0), 100) > 1e30";
    assert_corrected("../decimals.rs", sql, &json!([[2.25, true]]));
}
