//! The order of rows in tables and event tables reaches sorts, aggregates, windows and as-of joins.
//!
//! An event table keeps rows of equal time, in their order of arrival. In the fixture [`market`]
//! the value `v` of a quote is its place in that order, so a result shows which row was chosen.

use serde_json::json;
use tidewire_query::Engine;
use tidewire_store::{Kind, Store, TableName, Value};

use crate::common::{NOON, SECOND, error_message, open_store, rows};

/// Writes events, each with its second after noon, its venue and its value `v`.
fn write_events(
    store: &Store,
    table: &str,
    events: impl IntoIterator<Item = (i64, &'static str, i64)>,
) {
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new(table));
    let column = rows.column("v", Kind::Integer);

    for (second, venue, value) in events {
        let series = rows.series([("symbol", "AA"), ("venue", venue)]);
        rows.set(column, Value::Integer(value));
        rows.end(series, NOON + second * SECOND);
    }
    store.write(store.as_events(batch).unwrap()).unwrap();
}

/// The quotes 1 to 6 arrive at noon and 7 to 12 a second later, from three venues in turns. The
/// last fill is after midnight.
fn market() -> (tempfile::TempDir, Engine) {
    let dir = tempfile::tempdir().unwrap();
    let store = open_store(dir.path());
    write_events(
        &store,
        "quotes",
        (1..=12).map(|v| ((v - 1) / 6, ["z", "x", "y"][v as usize % 3], v)),
    );
    write_events(
        &store,
        "fills",
        [(5, "x", 100), (91, "y", 200), (92, "z", 300), (50_000, "x", 400)],
    );
    store.close().unwrap();
    let engine = Engine::open(dir.path()).unwrap();
    (dir, engine)
}

#[test]
fn a_cast_of_the_time_hides_neither_order_nor_extremes() {
    let (_dir, engine) = market();

    let newest_first = "SELECT v FROM fills WHERE time::date = '2026-01-31' ORDER BY time DESC";
    assert_eq!(rows(&engine, newest_first), json!([[300], [200], [100]]));

    let earliest =
        "SELECT min(clock) < TIME '02:00:00' FROM (SELECT time::time AS clock FROM fills)";
    assert_eq!(rows(&engine, earliest), json!([[true]]));
}

#[test]
fn events_keep_their_order_through_expressions() {
    let (_dir, engine) = market();

    for source in [
        "SELECT time AT TIME ZONE 'Asia/Tokyo' AS time, v FROM quotes",
        "SELECT time + INTERVAL '1 hour' AS time, v FROM (SELECT * FROM quotes WHERE v > 0)",
        "SELECT date_trunc('second', time) AS time, v FROM quotes",
        "SELECT time, v FROM quotes WHERE v % 2 = 0 \
         UNION ALL SELECT time, v FROM quotes WHERE v % 2 = 1",
    ] {
        let query = |select: &str| rows(&engine, &format!("WITH q AS ({source}) {select}"));

        let ends_and_means = query(
            "SELECT first(v), last(v), time_weighted_avg(v, series => NULL), \
             time_weighted_avg(v) FROM q",
        );
        assert_eq!(ends_and_means, json!([[1, 12, 6.0, 5.0]]), "{source}");

        let newest = query("SELECT v FROM q ORDER BY time DESC LIMIT 3");
        assert_eq!(newest, json!([[12], [11], [10]]), "{source}");
    }

    // As one series the quotes rise from 1 to 12. Each of the three venues rises by 9.
    let sql = "SELECT increase(v, series => symbol), increase(v) FROM quotes GROUP BY symbol";
    assert_eq!(rows(&engine, sql), json!([[11.0, 27.0]]));
}

#[test]
fn the_finest_key_gives_the_direction_of_arrival() {
    let (_dir, engine) = market();

    for last_quote in [
        "SELECT DISTINCT ON (time::date) v FROM quotes ORDER BY time::date, time DESC",
        "SELECT v FROM (SELECT date_trunc('day', time) AS day, * FROM quotes) \
         ORDER BY day, time DESC LIMIT 1",
        "SELECT v FROM (SELECT time AT TIME ZONE 'Asia/Tokyo' AS tokyo, v FROM quotes) \
         ORDER BY tokyo::date, tokyo DESC LIMIT 1",
        "SELECT v FROM quotes ORDER BY time DESC, time::date LIMIT 1",
        "SELECT first_value(v ORDER BY time::date, time DESC) FROM quotes",
    ] {
        assert_eq!(rows(&engine, last_quote), json!([[12]]), "{last_quote}");
    }
}

#[test]
fn peers_of_a_frame_are_in_order_of_arrival() {
    let (_dir, engine) = market();

    let windows = "SELECT v, sum(v) OVER w AS total, lag(v) OVER w AS before, \
                   last(v) OVER w AS newest, rank() OVER w AS place \
                   FROM quotes WINDOW w AS (ORDER BY time)";
    let found = rows(&engine, &format!("SELECT * FROM ({windows}) WHERE v IN (2, 7) ORDER BY v"));
    assert_eq!(found, json!([[2, 21, 1, 6, 1], [7, 78, 6, 12, 7]]));

    // The statement's own sort must not reach below the window.
    let resorted = "SELECT last(v) OVER (ORDER BY time) FROM quotes ORDER BY time, v DESC";
    assert_eq!(rows(&engine, resorted)[0], json!([6]));

    let collected = "SELECT DISTINCT string_agg(v::text, '') \
                     OVER (ORDER BY time RANGE CURRENT ROW) AS s FROM quotes ORDER BY s";
    assert_eq!(rows(&engine, collected), json!([["123456"], ["789101112"]]));

    let two_strings = "SELECT min(venue) OVER w, max(venue) OVER w \
                       FROM quotes WINDOW w AS (ORDER BY time RANGE CURRENT ROW)";
    assert_eq!(rows(&engine, two_strings)[0], json!(["x", "z"]));
}

#[test]
fn as_of_joins_match_the_last_event() {
    let (_dir, engine) = market();

    let joined = |right: &str, condition: &str| {
        let sql = format!(
            "SELECT q.v \
             FROM fills f ASOF JOIN {right} q MATCH_CONDITION ({condition}) WHERE f.v = 100"
        );
        rows(&engine, &sql)
    };
    assert_eq!(joined("quotes", "f.time >= q.time + INTERVAL '4500 milliseconds'"), json!([[6]]));

    let nested =
        "(SELECT a.time, a.v FROM quotes a ASOF JOIN fills b MATCH_CONDITION (a.time >= b.time))";
    assert_eq!(joined(nested, "f.time >= q.time"), json!([[12]]));
}

#[test]
fn a_side_of_an_as_of_join_keeps_its_limit() {
    let (_dir, engine) = market();

    let on = "MATCH_CONDITION (f.time >= q.time) ON f.symbol = q.symbol ORDER BY f.v";
    let left = format!(
        "SELECT f.v FROM (SELECT * FROM fills ORDER BY v DESC LIMIT 2) f ASOF JOIN quotes q {on}"
    );
    assert_eq!(rows(&engine, &left), json!([[300], [400]]));

    let right = format!(
        "SELECT q.v FROM fills f ASOF JOIN (SELECT * FROM quotes ORDER BY v LIMIT 4) q {on} LIMIT 1"
    );
    assert_eq!(rows(&engine, &right), json!([[4]]));
}

#[test]
fn a_tolerance_bounds_the_difference_that_it_names() {
    let (_dir, engine) = market();

    let sql = |condition: &str| {
        format!(
            "SELECT q.v FROM fills f ASOF JOIN quotes q MATCH_CONDITION ({condition}) ORDER BY f.v"
        )
    };
    let delayed = "f.time - INTERVAL '60 seconds' >= q.time";

    // The first three fills are 4, 90 and 91 seconds after the last quote.
    for (condition, expected) in [
        (
            format!("{delayed} AND f.time - q.time <= INTERVAL '90 seconds'"),
            json!([[null], [12], [null], [null]]),
        ),
        (
            format!("{delayed} AND f.time - q.time <= INTERVAL '70 seconds'"),
            json!([[null], [null], [null], [null]]),
        ),
        (
            "f.time >= q.time AND f.time - q.time < INTERVAL '90 seconds'".into(),
            json!([[12], [null], [null], [null]]),
        ),
        (
            "f.time >= q.time AND f.time - q.time <= INTERVAL '5 seconds' \
             AND f.time - q.time <= INTERVAL '1 day'"
                .into(),
            json!([[12], [null], [null], [null]]),
        ),
    ] {
        assert_eq!(rows(&engine, &sql(&condition)), expected, "{condition}");
    }

    let reversed = sql("f.time >= q.time AND q.time - f.time <= INTERVAL '5 seconds'");
    assert!(error_message(&engine, &reversed).contains("swap f.time and q.time"));
}

#[test]
fn a_key_of_distinct_on_may_count_from_a_clock_time() {
    let (_dir, engine) = market();

    for key in ["time - TIMESTAMP '2026-01-31'", "extract(epoch FROM time - DATE '2026-01-31')"] {
        let sql = format!("SELECT DISTINCT ON ({key}) v FROM quotes ORDER BY {key}, v");
        assert_eq!(rows(&engine, &sql), json!([[1], [7]]), "{key}");
    }
}

#[test]
fn a_negated_expression_is_a_sort_key() {
    let (_dir, engine) = market();

    for key in ["-abs(v - 5)", "-sqrt(v)", "-(v * v)", "-coalesce(nullif(v, 1), 0)"] {
        let sql = format!("SELECT v FROM quotes ORDER BY {key} LIMIT 1");
        assert_eq!(rows(&engine, &sql), json!([[12]]), "{key}");
    }

    let nan = "SELECT -x > 0 FROM (VALUES (CAST('NaN' AS DOUBLE))) AS v(x)";
    assert_eq!(rows(&engine, nan), json!([[true]]));
}
