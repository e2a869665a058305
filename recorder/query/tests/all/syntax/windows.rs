//! Windows that build on named ones.
//!
//! In the table `orders`, the rows `n` = 1 to 5 alternate between the books `x` and `y`, and have
//! 10, 20, 30, 20 and 10 `lots`. An expected result has spaces between its rows.

use super::Session;

/// The running sum of the lots within each book.
const RUNNING_LOTS: &str = "10 20 40 40 50";

#[test]
fn a_window_inherits_from_a_named_one() {
    let session = Session::new();

    for (over, windows) in [
        ("(w ORDER BY n)", "w AS (PARTITION BY book)"),
        ("(w ROWS 2 PRECEDING)", "w AS (PARTITION BY book ORDER BY n)"),
        ("(W)", "w AS (PARTITION BY book ORDER BY n)"),
        ("w3", "w1 AS (PARTITION BY book), w2 AS (w1 ORDER BY n), w3 AS (w2 ROWS 5 PRECEDING)"),
        ("w2", "w1 AS (PARTITION BY book ORDER BY n ROWS 5 PRECEDING), w2 AS w1"),
    ] {
        let sql = format!("SELECT sum(lots) OVER {over} FROM orders WINDOW {windows} ORDER BY n");
        assert_eq!(session.result(&sql), RUNNING_LOTS, "{sql}");
    }
}

#[test]
fn named_windows_work_in_each_clause() {
    Session::new().assert_results(&[
        (
            "SELECT n FROM orders WINDOW w AS (PARTITION BY book) \
             QUALIFY rank() OVER (w ORDER BY n DESC) = 1 ORDER BY n",
            "4 5",
        ),
        (
            "SELECT n FROM orders WINDOW w AS (PARTITION BY book) \
             QUALIFY sum(lots) OVER w = 40 ORDER BY n",
            "2 4",
        ),
        (
            "SELECT n FROM orders WINDOW w AS (PARTITION BY book) ORDER BY sum(lots) OVER w, n",
            "2 4 1 3 5",
        ),
        (
            "SELECT last(price) OVER (w ORDER BY n) \
             FROM orders WINDOW w AS (PARTITION BY book) ORDER BY n",
            "2.5 4 1.5 4 8",
        ),
        (
            "SELECT max(s) OVER (w) FROM (SELECT n, sum(lots) OVER (w ORDER BY n) AS s \
             FROM orders WINDOW w AS (PARTITION BY book)) WINDOW w AS (ORDER BY n) ORDER BY n",
            RUNNING_LOTS,
        ),
    ]);
}

#[test]
fn the_interval_of_a_frame_needs_no_quotes() {
    let window = "(ORDER BY to_timestamp(n * 60) RANGE INTERVAL 1 MINUTE PRECEDING)";
    let inline = format!("SELECT sum(lots) OVER {window} FROM orders ORDER BY n");
    let named = format!("SELECT sum(lots) OVER w FROM orders WINDOW w AS {window} ORDER BY n");
    Session::new().assert_results(&[(&inline, "10 30 50 50 30"), (&named, "10 30 50 50 30")]);
}

#[test]
fn illegal_windows_get_the_errors_of_postgresql() {
    let session = Session::new();

    for (over, windows, error) in [
        (
            "(w PARTITION BY side)",
            "w AS (ORDER BY n)",
            "cannot override PARTITION BY clause of window \"w\"",
        ),
        (
            "(w ORDER BY lots)",
            "w AS (ORDER BY n)",
            "cannot override ORDER BY clause of window \"w\"",
        ),
        (
            "(w)",
            "w AS (ORDER BY n ROWS 1 PRECEDING)",
            "cannot copy window \"w\" because it has a frame clause",
        ),
        ("(v ORDER BY n)", "w AS ()", "window \"v\" does not exist"),
        ("()", "w AS (v)", "window \"v\" does not exist"),
        ("w", "w AS (), W AS ()", "is already defined"),
        ("w", "w AS (v), v AS (w)", "builds on itself"),
        ("w", "w AS (ORDER BY sum(n) OVER w)", "a window function within another"),
    ] {
        let sql = format!("SELECT sum(lots) OVER {over} FROM orders WINDOW {windows}");
        session.assert_errors(&[(&sql, error)]);
    }

    let outer = "SELECT * FROM (SELECT sum(lots) OVER (w) FROM orders) WINDOW w AS ()";
    session.assert_errors(&[(outer, "window \"w\" does not exist")]);
}
