//! DataFusion's own errors reach the user without Rust's debug text.
//!
//! Each case is a statement and a part of its message, which `assert_errors` also searches for
//! debug text. In the table `orders`, `book` is a text, `price` a float, and `n` and `lots` are
//! integers.

use super::{Session, assert_readable};

#[test]
fn wrong_arguments_name_the_function_and_the_types() {
    Session::new().assert_errors(&[
        ("SELECT sum(book) FROM orders", "sum does not take the arguments (Utf8)"),
        ("SELECT abs(1, 2)", "abs does not take the arguments (Int64, Int64)"),
        ("SELECT abs()", "abs needs arguments"),
        ("SELECT round(true)", "round does not take the arguments (Boolean)"),
        ("SELECT date_trunc('day')", "SHOW FUNCTIONS LIKE 'date_trunc'"),
        ("SELECT to_char(true, 'YYYY')", "to_char does not take"),
        ("SELECT coalesce(now(), true)", "coalesce does not take"),
        ("SELECT array_length(1)", "array_length does not take"),
        ("SELECT ntile(price) OVER () FROM orders", "ntile does not take"),
        ("SELECT lag(n, lots) OVER (ORDER BY n) FROM orders", "needs a constant offset"),
    ]);
}

#[test]
fn no_function_answers_wrong_arguments_with_debug_text() {
    let session = Session::new();

    let names = session.result("SELECT DISTINCT routine_name FROM information_schema.routines");
    let mut refused = 0;
    for name in names.split(' ') {
        let sql = format!(r#"SELECT "{name}"({{'a': 1}}, INTERVAL '1 day')"#);
        if let Err(error) = session.engine.sql_blocking(&sql) {
            assert_readable(&sql, &error.to_string());
            refused += 1;
        }
    }

    assert!(refused > 200, "{refused}");
}

#[test]
fn a_misplaced_expression_is_told_where_it_belongs() {
    Session::new().assert_errors(&[
        ("SELECT n FROM orders WHERE row_number() OVER () = 1", "QUALIFY"),
        ("SELECT sum(rank() OVER (ORDER BY n)) FROM orders", "a window function is allowed only"),
        ("SELECT sum(max(n)) FROM orders", "an aggregate is allowed only"),
        ("SELECT n FROM orders WHERE unnest([n]) = 1", "unnest is allowed only"),
        ("SELECT n FROM orders LIMIT (SELECT max(n) FROM orders)", "take a constant"),
        ("SELECT sum(n) FILTER (WHERE price) FROM orders", "FILTER takes a condition"),
        ("SELECT n FROM orders GROUP BY book", "column \"orders.n\" must appear in the GROUP BY"),
    ]);
}

#[test]
fn values_are_shown_as_sql_writes_them() {
    Session::new().assert_errors(&[
        ("SELECT 1, (1)", "the expression \"1\" at position 0"),
        ("SELECT INTERVAL '2 days', (INTERVAL '2 days')", "INTERVAL '2 days'"),
        ("SELECT x FROM (SELECT INTERVAL '2 days')", "INTERVAL '2 days'"),
        ("SELECT CAST('a' AS INT)", "Cannot cast string 'a'"),
        ("SELECT 1 / 0", "nullif"),
        ("SELECT regexp_match(book, '(') FROM orders", "unclosed group"),
        ("SELECT book ~ 'a{1000}{1000}{1000}' FROM orders", "the regular expression is too large"),
        ("SELECT @a", "variables"),
        ("SELECT a.b.c.d.e.f.g FROM orders", "so many dots"),
    ]);
}

#[test]
fn series_and_subqueries_say_what_they_take() {
    let days =
        "SELECT * FROM generate_series(TIMESTAMP '2026-03-07', TIMESTAMP '2026-03-09', '1 day')";
    Session::new().assert_errors(&[
        (days, "take constants"),
        ("SELECT * FROM generate_series(1, (SELECT 3))", "take constants"),
        ("SELECT n FROM orders WHERE (book, n) IN (SELECT book, n FROM orders)", "SEMI JOIN"),
    ]);
}
