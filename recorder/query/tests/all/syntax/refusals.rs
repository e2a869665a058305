//! What is not executed is refused by name.
//!
//! The parser accepts the syntax of many dialects, and a clause that was silently ignored would
//! give a wrong result. Each case is a statement and a part of its error message. [`Session`]
//! supplies the table `orders`.

use super::Session;

#[test]
fn clauses_of_queries() {
    Session::new().assert_errors(&[
        // Locks, formats and settings.
        ("SELECT n FROM orders FOR UPDATE", "FOR UPDATE is not supported\n  hint: "),
        ("SELECT n FROM orders FOR JSON AUTO", "FOR JSON"),
        ("SELECT n FROM orders FORMAT CSV", "FORMAT"),
        ("SELECT * FROM (SELECT n FROM orders SETTINGS lists = true)", "SETTINGS in a subquery"),
        // Limits and orders.
        ("SELECT n FROM orders LIMIT 1 BY book", "LIMIT BY"),
        ("SELECT n FROM orders ORDER BY n FETCH FIRST 1 ROW WITH TIES", "WITH TIES"),
        ("SELECT n FROM orders FETCH FIRST 1 PERCENT ROWS ONLY", "PERCENT"),
        ("SELECT n FROM orders LIMIT 2 FETCH FIRST 1 ROW ONLY", "FETCH together with LIMIT"),
        ("SELECT n FROM orders ORDER BY n WITH FILL", "WITH FILL"),
        ("SELECT TOP 2 n FROM orders", "TOP is not supported"),
        // Hierarchies and groups.
        ("SELECT n FROM orders START WITH n = 1 CONNECT BY n = PRIOR lots", "CONNECT BY"),
        ("SELECT n FROM orders DISTRIBUTE BY n", "DISTRIBUTE BY"),
        ("SELECT book FROM orders GROUP BY book WITH TOTALS", "WITH TOTALS"),
        ("SELECT book FROM orders GROUP BY ALL WITH ROLLUP", "GROUP BY ALL with ROLLUP"),
        ("SELECT book FROM orders GROUP BY book GROUPING SETS ((book), ())", "GROUPING SETS"),
        (
            "SELECT 1 FROM orders GROUP BY n, n, n, n, n, n, n, n, n, n, n WITH CUBE",
            "grouping sets",
        ),
        // The list of columns.
        (
            "SELECT percentile_cont(price, 0.5 ORDER BY n) FROM orders",
            "ORDER BY in percentile_cont",
        ),
        ("SELECT DISTINCT ON (2) * FROM orders", "position 2"),
        ("SELECT * ILIKE 'b%' FROM orders", "* ILIKE"),
        ("SELECT * RENAME (n AS m) FROM orders", "* RENAME"),
        ("SELECT * REPLACE (1 AS lot) FROM orders", "no column \"lot\" to REPLACE"),
        // Set operations, pipes and recursion.
        ("SELECT 1 UNION SELECT 2 INTO copy", "SELECT INTO does not"),
        ("SELECT 1 MINUS SELECT 2", "MINUS"),
        ("SELECT * FROM (TABLE orders LIMIT 1)", "TABLE as a query"),
        ("FROM orders |> AGGREGATE sum(n) DESC GROUP BY book", "DESC in |> AGGREGATE"),
        ("FROM orders |> DROP n", "|> DROP"),
        (
            "WITH RECURSIVE r AS (SELECT 1 AS k \
             UNION ALL SELECT k + 1 FROM r WHERE k < 9 LIMIT 2) FROM r",
            "LIMIT in a recursive query",
        ),
        // Statements other than SELECT.
        ("SHOW TABLES LIKE 'x%'", "SHOW TABLES with LIKE"),
        ("SHOW TABLES FROM other", "SHOW TABLES with FROM"),
        ("DESCRIBE ANALYZE SELECT 1", "DESCRIBE ANALYZE"),
    ]);
}

#[test]
fn modifiers_of_tables_and_joins() {
    Session::new().assert_errors(&[
        // Table functions, hints and aliases.
        ("SELECT * FROM generate_series(1, 2) WITH ORDINALITY", "WITH ORDINALITY"),
        ("SELECT * FROM unnest([1]) WITH OFFSET", "WITH OFFSET"),
        ("SELECT * FROM LATERAL generate_series(stop => 3, start => 1)", "named argument"),
        ("SELECT * FROM orders PARTITION (p0)", "PARTITION"),
        ("SELECT * FROM orders WITH (NOLOCK)", "WITH (…)"),
        ("SELECT * FROM (SELECT 1) t (x TEXT)", "a type in the alias"),
        // Samples.
        ("SELECT * FROM orders TABLESAMPLE (2 ROWS)", "TABLESAMPLE with ROWS"),
        ("SELECT * FROM orders SAMPLE 0.1", "BERNOULLI"),
        ("SELECT * FROM orders TABLESAMPLE BERNOULLI (101)", "from 0 to 100"),
        ("SELECT * FROM orders TABLESAMPLE BERNOULLI (5) REPEATABLE (1)", "REPEATABLE"),
        ("SELECT * FROM (SELECT 1) t TABLESAMPLE BERNOULLI (5)", "TABLESAMPLE of a subquery"),
        (
            ", g AS (SELECT book FROM orders GROUP BY 1) FROM g TABLESAMPLE BERNOULLI (5)",
            "combines rows",
        ),
        // Pivots and joins.
        ("SELECT * FROM orders PIVOT (sum(lots) FOR side IN ('bid'))", "PIVOT"),
        ("SELECT * FROM orders CROSS APPLY (SELECT 1)", "CROSS APPLY"),
        ("SELECT * FROM orders ARRAY JOIN lots", "ARRAY JOIN"),
        ("SELECT * FROM orders POSITIONAL JOIN (SELECT 1)", "POSITIONAL JOIN"),
        ("SELECT * FROM orders ANY LEFT JOIN orders b USING (book)", "ANY LEFT JOIN"),
    ]);
}

#[test]
fn clauses_of_the_wrong_kind_of_function() {
    Session::new().assert_errors(&[
        // Scalar functions.
        ("SELECT abs(sum(n)) FILTER (WHERE n > 1) FROM orders", "abs takes no FILTER"),
        ("SELECT abs(n) OVER () FROM orders", "abs takes no OVER"),
        ("SELECT abs(DISTINCT n) FROM orders", "abs takes no DISTINCT"),
        ("SELECT concat(book ORDER BY n) FROM orders", "concat takes no ORDER BY"),
        ("SELECT coalesce(price) IGNORE NULLS FROM orders", "coalesce takes no IGNORE NULLS"),
        ("SELECT abs(1) WITHIN GROUP (ORDER BY n) FROM orders", "abs takes no WITHIN GROUP"),
        ("SELECT unnest([n]) FILTER (WHERE n > 1) FROM orders", "unnest takes no FILTER"),
        ("SELECT time_bucket(INTERVAL '1 day', now(), 'UTC') OVER ()", "takes no OVER"),
        // Window functions and aggregates.
        ("SELECT lag(n) FILTER (WHERE n > 1) OVER (ORDER BY n) FROM orders", "FILTER on lag"),
        (
            "SELECT first_value(n) FILTER (WHERE n > 1) OVER (ORDER BY n) FROM orders",
            "FILTER on first",
        ),
        (
            r#"SELECT rate(total) FILTER (WHERE "on") OVER (ORDER BY time) FROM "plant/pumps""#,
            "FILTER on rate",
        ),
        (
            "SELECT lag(n, 1, lots) FILTER (WHERE n > 1) OVER (ORDER BY n) FROM orders",
            "FILTER on lag",
        ),
        ("SELECT lag(DISTINCT n) OVER (ORDER BY n) FROM orders", "DISTINCT in lag"),
        ("SELECT corr(DISTINCT n, lots) FROM orders", "DISTINCT in corr"),
        (r#"SELECT increase(DISTINCT total, time) FROM "plant/pumps""#, "DISTINCT in increase"),
        ("SELECT rank() IGNORE NULLS OVER (ORDER BY price) FROM orders", "IGNORE NULLS on rank"),
        ("SELECT count(price) RESPECT NULLS OVER () FROM orders", "RESPECT NULLS on count"),
        ("SELECT row_number() FROM orders", "row_number needs ordered rows"),
        // The arguments of aggregates.
        ("SELECT median(0.9)(n) FROM orders", "median(…)(…)"),
        ("SELECT array_agg(n LIMIT 1) FROM orders", "LIMIT in array_agg"),
        ("SELECT ARRAY(SELECT n FROM orders)", "array_agg"),
        ("SELECT max(*) FROM orders", "max(*)"),
        ("SELECT count(DISTINCT *) FROM orders", "count(DISTINCT *)"),
        ("SELECT count(b.*) FROM orders a LEFT JOIN orders b ON a.n = b.lots", "count(table.*)"),
    ]);
}

#[test]
fn modifiers_of_expressions() {
    Session::new().assert_errors(&[
        ("SELECT book FROM orders ORDER BY book COLLATE nocase", "COLLATE"),
        ("SELECT book LIKE side ESCAPE '!' FROM orders", "ESCAPE"),
        ("SELECT book SIMILAR TO side FROM orders", "SIMILAR TO"),
        ("SELECT 'a' REGEXP 'a'", "REGEXP"),
        ("SELECT CAST('1' AS INT FORMAT 'x')", "FORMAT in CAST"),
        ("SELECT CAST(['abc'] AS VARCHAR(1)[])", "a length of the strings"),
        ("SELECT CAST(now() AS TIMESTAMP(2))", "TIMESTAMP(2)"),
        ("SELECT CAST(15 AS DECIMAL(5, -1))", "negative scale"),
        ("SELECT CONVERT(1, INT)", "CONVERT"),
        ("SELECT INTERVAL '1' DAY(3)", "INTERVAL with a precision"),
        ("SELECT floor(now() TO HOUR)", "date_trunc"),
        ("SELECT trim('abc', 'a', 'c')", "trim with more"),
        ("SELECT substr('abc')", "substring without a start"),
        ("SELECT 1 IN UNNEST([1])", "IN UNNEST"),
    ]);
}
