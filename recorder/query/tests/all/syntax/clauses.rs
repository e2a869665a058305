//! Clauses that DataFusion would drop or reject, and that we execute.
//!
//! An expected result has commas between its cells, spaces between its rows and a dash for NULL.
//! [`Session`] puts a `WITH` clause with this table `orders` in front of the statements:
//!
//! | n | book | side | price | lots |
//! |---|------|------|-------|------|
//! | 1 | x    | bid  | 2.5   | 10   |
//! | 2 | y    | ask  | 4.0   | 20   |
//! | 3 | x    | ask  | 1.5   | 30   |
//! | 4 | y    | bid  | NULL  | 20   |
//! | 5 | x    | bid  | 8.0   | 10   |

use tidewire_query::check_sql;

use super::Session;

#[test]
fn fetch_and_prewhere_select_rows() {
    Session::new().assert_results(&[
        ("SELECT n FROM orders ORDER BY n FETCH FIRST 2 ROWS ONLY", "1 2"),
        ("SELECT n FROM orders ORDER BY n OFFSET 3 ROWS FETCH NEXT ROW ONLY", "4"),
        ("SELECT n FROM orders ORDER BY n LIMIT -1 OFFSET 3", "4 5"),
        ("SELECT n FROM orders PREWHERE book = 'y' ORDER BY n", "2 4"),
        ("SELECT n FROM orders PREWHERE n = 1 OR n = 2 WHERE side = 'ask'", "2"),
        ("SELECT n FROM orders SEMI JOIN (SELECT 20 AS m) ON lots = m ORDER BY n", "2 4"),
        ("SELECT n FROM orders ANTI JOIN (SELECT 20 AS m) ON lots = m ORDER BY n", "1 3 5"),
    ]);
}

#[test]
fn modifiers_of_group_by_add_subtotals() {
    Session::new().assert_results(&[
        (
            "SELECT book, sum(lots) FROM orders GROUP BY book WITH ROLLUP ORDER BY 1",
            "x,50 y,40 -,90",
        ),
        ("SELECT book, sum(lots) FROM orders GROUP BY 1 WITH ROLLUP ORDER BY 1", "x,50 y,40 -,90"),
        ("SELECT book, sum(lots) FROM orders GROUP BY ROLLUP (1) ORDER BY 1", "x,50 y,40 -,90"),
        ("SELECT count(*) FROM (SELECT 1 FROM orders GROUP BY book, side WITH ROLLUP)", "7"),
        ("SELECT count(*) FROM (SELECT 1 FROM orders GROUP BY book, side WITH CUBE)", "9"),
    ]);
}

#[test]
fn distinct_on_takes_positions() {
    let sql = "SELECT DISTINCT ON (1) book, n FROM orders ORDER BY book, n DESC";
    assert_eq!(Session::new().result(sql), "x,5 y,4");
}

#[test]
fn a_sample_has_its_share_of_the_rows() {
    let session = Session::new();

    session.assert_results(&[
        (r#"SELECT count(*) FROM "plant/pumps" TABLESAMPLE BERNOULLI (0)"#, "0"),
        (r#"SELECT count(p._writer) FROM "plant/pumps" p TABLESAMPLE SYSTEM (100)"#, "200"),
        (r#"SELECT count(*) FROM "plant/*" TABLESAMPLE (0 PERCENT)"#, "0"),
    ]);

    // The bounds are 11 standard deviations from the mean.
    let sql = "SELECT count(*) FROM generate_series(1, 20000) TABLESAMPLE BERNOULLI (10)";
    let count: u32 = session.result(sql).parse().unwrap();
    assert!((1500..2500).contains(&count), "{count}");
}

#[test]
fn order_by_all_sorts_by_each_column() {
    Session::new().assert_results(&[
        ("SELECT side, -n FROM orders ORDER BY ALL", "ask,-3 ask,-2 bid,-5 bid,-4 bid,-1"),
        (
            "SELECT * EXCLUDE (n, book, price) FROM orders ORDER BY ALL DESC LIMIT 2",
            "bid,20 bid,10",
        ),
        ("SELECT price FROM orders ORDER BY ALL NULLS FIRST LIMIT 2", "- 1.5"),
        ("SELECT side, sum(lots) FROM orders GROUP BY ALL ORDER BY ALL", "ask,50 bid,40"),
        ("SELECT lots FROM orders UNION SELECT 15 ORDER BY ALL", "10 15 20 30"),
        ("SELECT DISTINCT book, lots FROM orders ORDER BY ALL DESC", "y,20 x,30 x,10"),
        ("SELECT (SELECT lots FROM orders ORDER BY ALL DESC LIMIT 1)", "30"),
        (r#"SELECT motorCurrent, point FROM "plant/pumps" ORDER BY ALL DESC LIMIT 1"#, "49,pump2"),
    ]);
}

#[test]
fn the_order_of_a_subquery_reaches_the_result() {
    Session::new().assert_results(&[
        ("SELECT n FROM (SELECT * FROM orders ORDER BY price) LIMIT 2", "3 1"),
        // The comma continues the `WITH` clause of `orders`.
        (
            ", sorted AS (SELECT n FROM orders ORDER BY price) SELECT * FROM sorted WHERE n > 1",
            "3 2 5 4",
        ),
        (
            "SELECT n, row_number() OVER () FROM (SELECT n FROM orders ORDER BY n DESC) LIMIT 2",
            "5,1 4,2",
        ),
        ("SELECT sum(n) FROM (SELECT n FROM (SELECT n FROM orders ORDER BY n DESC) LIMIT 2)", "9"),
    ]);
}

#[test]
fn a_query_may_begin_with_from() {
    let session = Session::new();

    session.assert_results(&[
        ("FROM (VALUES (1, 2))", "1,2"),
        ("FROM orders ORDER BY n DESC LIMIT 1", "5,x,bid,8,10"),
        ("FROM orders WHERE n = 2", "2,y,ask,4,20"),
        ("FROM orders SELECT sum(n) WHERE book = 'y'", "6"),
        ("FROM orders QUALIFY rank() OVER (ORDER BY lots DESC) = 1", "3,x,ask,1.5,30"),
        ("SELECT sum(n) FROM (FROM orders WHERE n < 3 UNION ALL FROM orders WHERE n > 4)", "8"),
        ("FROM orders WHERE n = 1 |> SELECT lots |> WHERE lots > 0", "10"),
        ("SELECT * EXCEPT (book, side, price) FROM orders WHERE n = 2", "2,20"),
    ]);

    let all_pumps = session.result(r#"SELECT * FROM "plant/pumps" ORDER BY time, point"#);
    assert_eq!(
        session.result(r#"FROM "plant/pumps" WHERE _sequence_number = 1 ORDER BY time, point"#),
        all_pumps
    );
    assert!(
        session.result(r#"EXPLAIN FROM "plant/pumps" WHERE note = ''"#).contains("plant/pumps")
    );
    assert_eq!(check_sql("FROM t WHERE x > 1").unwrap(), None);
    assert_eq!(check_sql("FROM t").unwrap(), None);
    assert_eq!(check_sql("FROM t SELECT x").unwrap(), Some(vec!["x".to_owned()]));
}

#[test]
fn a_recursive_query_sees_the_names_of_its_columns() {
    let sql = "WITH RECURSIVE up (k) AS (SELECT 1 \
               UNION ALL SELECT k + 1 FROM up WHERE k < 4) SELECT sum(k) FROM up";
    assert_eq!(Session::new().result(sql), "10");
}

#[test]
fn the_modifiers_of_types_take_effect() {
    let session = Session::new();

    session.assert_results(&[
        (
            "SELECT CAST('größer' AS VARCHAR(3)), 12345::CHAR(2), 'abc'::CHARACTER VARYING",
            "grö,12,abc",
        ),
        ("SELECT CAST(16777217 AS FLOAT(53))", "16777217"),
    ]);

    let sql = r#"SELECT CAST(note AS VARCHAR(3)) FROM "plant/pumps" LIMIT 1"#;
    assert_eq!(session.engine.sql_blocking(sql).unwrap().value(0, "note").unwrap(), "no.");
}

#[test]
fn replace_changes_a_column() {
    let sql =
        "SELECT * EXCLUDE (book, side, price) REPLACE (lots + 1 AS lots) FROM orders WHERE n = 1";
    assert_eq!(Session::new().result(sql), "1,11");
}

#[test]
fn first_and_last_take_an_order() {
    Session::new().assert_results(&[
        ("SELECT first(price ORDER BY n), last(price ORDER BY lots, n) FROM orders", "2.5,1.5"),
        ("SELECT first(price ORDER BY n DESC) FROM orders GROUP BY book ORDER BY book", "8 4"),
    ]);
}

#[test]
fn unnest_may_be_called_lateral() {
    Session::new().assert_results(&[
        ("SELECT sum(x) FROM orders CROSS JOIN LATERAL unnest([n, lots]) AS u(x)", "105"),
        ("SELECT sum(u.x) FROM orders, LATERAL unnest([n, lots]) AS u(x)", "105"),
    ]);
}

#[test]
fn distinct_on_and_its_order_name_columns_of_the_result() {
    Session::new().assert_results(&[
        ("SELECT DISTINCT ON (b) upper(book) AS b, n FROM orders ORDER BY b, n DESC", "X,5 Y,4"),
        ("SELECT DISTINCT ON (book) -n AS n FROM orders ORDER BY book, n", "-5 -4"),
        ("SELECT DISTINCT ON (1) lots::text, n FROM orders ORDER BY 1, 2", "10,1 20,2 30,3"),
        (
            "SELECT DISTINCT ON (lots * INTERVAL '1 second') n \
             FROM orders ORDER BY lots * INTERVAL '1 second', n",
            "1 2 3",
        ),
        ("SELECT DISTINCT lots / 20 FROM orders ORDER BY lots / 20 DESC", "1 0"),
    ]);
}

#[test]
fn the_key_of_a_subquery_determines_its_other_columns() {
    let totals = "SELECT book, sum(lots) AS lots FROM orders GROUP BY book";
    let sql = format!("SELECT book, lots FROM ({totals}) GROUP BY book ORDER BY book");
    assert_eq!(Session::new().result(&sql), "x,50 y,40");
}
