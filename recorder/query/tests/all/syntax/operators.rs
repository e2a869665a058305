//! Operators and literals. Where PostgreSQL has them, these are its results.
//!
//! An expected result has commas between its cells, spaces between its rows and a dash for NULL.
//! [`Session`] supplies the table `orders`, whose five rows `n` numbers.

use super::Session;

#[track_caller]
fn assert_values(cases: &[(&str, &str)]) {
    let session = Session::new();

    for (expression, expected) in cases {
        assert_eq!(session.result(&format!("SELECT {expression} AS x")), *expected, "{expression}");
    }
}

#[test]
fn the_caret_is_the_power() {
    assert_values(&[
        ("1.5 ^ 2", "2.25"),
        ("2 ^ -1", "0.5"),
        ("-2 ^ 2", "4"),
        ("0 - 2 ^ 2", "-4"),
        ("2 * 3 ^ 2 + 1", "19"),
        ("2 ^ 3 ^ 2", "64"),
        ("2 ^ '3'::INT", "8"),
        ("2 * 3 ** 2", "18"),
        ("6 # 3", "5"),
        ("6 XOR 3", "5"),
    ]);
}

#[test]
fn the_sharp_needs_no_spaces() {
    assert_values(&[("6 #3", "5"), ("(6)#3", "5"), ("6#3", "5"), ("6 #abs(3)", "5")]);

    let sql = "SELECT n #3 AS a, n #m AS b, #n FROM (SELECT 6 AS n, 2 AS m, 1 AS #n) WHERE #n = 1";
    assert_eq!(Session::new().result(sql), "5,4,1");
    assert_eq!(Session::new().result("SELECT 'a' LIKE #p FROM (SELECT 'a%' AS #p)"), "true");
}

#[test]
fn operators_bind_as_in_postgresql() {
    assert_values(&[
        ("'n' || 1 + 2", "n3"),
        ("2 * 3 || 'n'", "6n"),
        ("12 >> 2 & 1", "1"),
        ("1 << 4 | 3", "19"),
        ("4 | (1 << 1)", "6"),
        ("6 & 4 = 4", "true"),
        ("'ab' LIKE 'a%' = true", "true"),
        ("false = 1 IN (2, 3)", "true"),
        ("true = 2 BETWEEN 1 AND 3", "true"),
        ("'ab' ~ '^a' || 'b'", "true"),
        ("1 IS DISTINCT FROM 2 AND false", "false"),
        ("[5, 6, 7][1 + 1]", "6"),
        ("-9223372036854775808", "-9223372036854775808"),
    ]);
}

#[test]
fn numbers_have_separators_and_other_bases() {
    assert_values(&[
        ("3 * 1_000", "3000"),
        ("1_000.000_5", "1000.0005"),
        ("0x1F + 0X10", "47"),
        ("0xFF_FF & 0b101 + 0o10", "13"),
        ("X'001f' = 0x001F", "true"),
        ("X'001f' = 0x1F", "false"),
        ("260 & 0x104 = 0x104", "true"),
        ("3 = 0x1 | 0x2", "true"),
        ("31 IN (0x1E, 0x1F)", "true"),
        ("CASE WHEN 1=1AND 2=2THEN 3ELSE 4END", "3"),
    ]);
}

#[test]
fn an_interval_may_count_its_unit_with_an_expression() {
    assert_values(&[("INTERVAL (1 + 2) HOUR = INTERVAL '180 minutes'", "true")]);
}

#[test]
fn patterns_follow_their_rules() {
    assert_values(&[
        ("'abc' SIMILAR TO 'b'", "false"),
        ("'abc' SIMILAR TO 'a%'", "true"),
        ("'abc' SIMILAR TO '_(b|x)[a-c]+'", "true"),
        ("'abc' SIMILAR TO 'a.c'", "false"),
        ("'abc' NOT SIMILAR TO 'a|abc'", "false"),
        ("'5%' SIMILAR TO '5!%' ESCAPE '!'", "true"),
        ("'a_b' LIKE '%' || 'a/_b' || '%' ESCAPE '/'", "true"),
        ("'axb' LIKE 'a/_b' ESCAPE '/'", "false"),
        (r"'A\b' ILIKE 'a\_' ESCAPE ''", "true"),
        ("'abc' ^@ 'ab'", "true"),
        (r"N'a' || U&'\0062'", "ab"),
    ]);
}

#[test]
fn what_would_be_misread_is_refused() {
    Session::new().assert_errors(&[
        ("SELECT 123abc", "column 8: 123abc is not a number"),
        ("SELECT 1e3x", "1e3x is not a number"),
        ("SELECT now() - INTERVAL 5min", "5min is not a number"),
        ("SELECT 1__000", "1__000 is not a number"),
        ("SELECT 1_e3", "1_e3 is not a number"),
        ("SELECT 0x1G", "0x1G is not an integer"),
        ("SELECT 0x1_0000_0000_0000_0000", "not an integer of 64 bits"),
        ("SELECT 'a' 'b'", "two strings"),
        ("SELECT 7 // 2", "the operator //"),
        ("SELECT 7 DIV 2", "the operator DIV"),
        ("SELECT 5!", "the operator !"),
        ("SELECT ~5", "the operator ~"),
        ("SELECT 1 ISNULL", "the operator ISNULL"),
        ("SELECT 1 | 2 << 3", "without brackets"),
        ("SELECT [1] && [1]", "array_has_any"),
        ("SELECT 'a' -> 'b'", "the operator ->"),
        ("SELECT B'101'", "B'…'"),
        ("SELECT 'a' LIKE 'a!' ESCAPE '!'", "ends with its escape character"),
    ]);
}

#[test]
fn rows_compare_value_by_value() {
    assert_values(&[
        ("(1, 2, 3) = (1, 2, 3)", "true"),
        ("(1, 2, 3) < (1, 2, 3)", "false"),
        ("(1, 2, 3) <= (1, 2, 3)", "true"),
        ("(1, 3, 0, 0) > (1, 2, 9, 9)", "true"),
        ("(1, NULL) = (1, NULL)", "-"),
        ("(1, NULL) < (1, 2)", "-"),
        ("(1, NULL) < (2, 2)", "true"),
        ("(1, NULL) <> (2, 2)", "true"),
    ]);

    Session::new().assert_results(&[
        ("SELECT n FROM orders WHERE (lots, price) < (20, 5) ORDER BY n", "1 2 5"),
        ("SELECT count(*) FROM orders a JOIN orders b ON (a.n, a.price) = (b.n, b.price)", "4"),
    ]);
}

#[test]
fn functions_that_stand_for_operators_and_computed_patterns() {
    Session::new().assert_results(&[
        ("SELECT mod(n, 3) FROM orders ORDER BY n", "1 2 0 1 2"),
        ("SELECT date(to_timestamp(90000))::text", "1970-01-02"),
        (
            "SELECT to_char(to_timestamp(0), 'YYYY' || '-MM'), \
             to_char(to_timestamp(0), '%d'::text)",
            "1970-01,01",
        ),
    ]);
}

#[test]
fn a_short_time_is_read_wherever_it_stands_for_one() {
    let later = "greatest(to_timestamp(0), '2026-3-8 5:00')";
    Session::new().assert_results(&[
        (&format!("SELECT extract(hour FROM {later})"), "5"),
        ("SELECT date_diff('hour', to_timestamp(0), '1970-01-01 5:00')", "5"),
        (
            "SELECT time_weighted_avg(n) FROM (SELECT n, to_timestamp(n * 60) AS time \
             FROM orders) WHERE time >= '1970-01-01 0:04' AND time < '1970-01-01 0:06'",
            "4.5",
        ),
    ]);
}
