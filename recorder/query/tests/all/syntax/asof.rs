//! DuckDB's forms of `ASOF JOIN`, with its results.
//!
//! Each fill is joined with the nearest ask in time. An expected result has commas between its
//! cells, spaces between its rows and a dash for NULL: "1,- 2,11" says that fill 1 has no ask, and
//! fill 2 the ask 11.

use super::Session;

/// The first fill is before any quote, and the last one has none of its key.
const TABLES: &str = "WITH fills AS (SELECT k, to_timestamp(s) AS time, n FROM \
                      (VALUES ('a', 1, 1), ('a', 5, 2), ('b', 6, 3), ('c', 7, 4)) v (k, s, n)), \
                      asks AS (SELECT k, to_timestamp(s) AS time, ask \
                      FROM (VALUES ('a', 2, 10), ('a', 5, 11), ('b', 3, 20)) v (k, s, ask))";

#[test]
fn the_condition_may_be_in_on_or_using() {
    let session = Session::new();

    for (join, expected) in [
        // Inner joins drop the fills without a match.
        ("ASOF JOIN asks a ON f.k = a.k AND f.time >= a.time", "2,11 3,20"),
        ("ASOF INNER JOIN asks a ON (a.time < f.time AND (a.k = f.k))", "2,10 3,20"),
        ("ASOF JOIN asks a ON f.time <= a.time", "1,10 2,11"),
        (
            "ASOF JOIN asks a ON f.k = a.k AND f.time >= a.time \
             AND f.time - a.time <= INTERVAL '1 second'",
            "2,11",
        ),
        (
            "ASOF JOIN (SELECT f.* FROM asks f JOIN (SELECT 1) ON true) a USING (k, time)",
            "2,11 3,20",
        ),
        ("ASOF JOIN asks USING (time)", "2,11 3,11 4,11"),
        // Left joins keep them, as does each join with MATCH_CONDITION.
        ("ASOF LEFT JOIN asks a ON f.k = a.k AND f.time >= a.time", "1,- 2,11 3,20 4,-"),
        ("ASOF LEFT OUTER JOIN asks USING (k, time)", "1,- 2,11 3,20 4,-"),
        ("LEFT ASOF JOIN asks USING (k, time)", "1,- 2,11 3,20 4,-"),
        ("ASOF JOIN asks a MATCH_CONDITION (f.time >= a.time) ON f.k = a.k", "1,- 2,11 3,20 4,-"),
        ("ASOF LEFT JOIN asks a MATCH_CONDITION (f.time >= a.time) USING (k)", "1,- 2,11 3,20 4,-"),
        // An ordinary join needs equal times.
        ("JOIN asks USING (k, time, time)", "2,11"),
    ] {
        let sql = format!("{TABLES} SELECT n, ask FROM fills f {join} ORDER BY n");
        assert_eq!(session.result(&sql), expected, "{join}");
    }

    let nested = "SELECT n, ask FROM (fills ASOF JOIN asks USING (k, time)) ORDER BY n";
    assert_eq!(session.result(&format!("{TABLES} {nested}")), "2,11 3,20");
}

#[test]
fn the_columns_of_using_are_those_of_the_left_side() {
    let session = Session::new();

    let join = "FROM fills ASOF LEFT JOIN asks USING (k, time)";
    for columns in [
        format!("k, to_unixtime(time), n, ask {join}"),
        format!("k, to_unixtime(time), n, ask FROM (SELECT * {join})"),
    ] {
        let sql = format!("{TABLES} SELECT {columns} ORDER BY n");
        assert_eq!(session.result(&sql), "a,1,1,- a,5,2,11 b,6,3,20 c,7,4,-", "{columns}");
    }
}

#[test]
fn other_kinds_are_refused() {
    let session = Session::new();

    for (join, error) in [
        ("ASOF RIGHT JOIN asks USING (k, time)", "ASOF RIGHT JOIN is not supported"),
        ("ASOF JOIN asks a ON f.k = a.k", "needs a comparison of the times"),
        ("ASOF JOIN asks USING (time, k)", "is not a time"),
        ("ASOF INNER JOIN asks a MATCH_CONDITION (f.time >= a.time)", "takes no MATCH_CONDITION"),
    ] {
        session.assert_errors(&[(&format!("{TABLES} SELECT n FROM fills f {join}"), error)]);
    }
}
