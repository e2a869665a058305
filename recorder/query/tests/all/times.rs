//! Times, spans and decimals compare and add as in PostgreSQL. `date_diff` is that of DuckDB.
//!
//! A span is an interval or the difference of two times. The cases are constant expressions, or
//! statements on the four rows of [`TICKS`]. An expected result lists all its cells with `|`
//! between them.

use std::sync::Arc;

use serde_json::Value as Json;
use tidewire_query::arrow::array::{ArrayRef, Date32Array, RecordBatch};
use tidewire_query::{Engine, bind_parameters};

use crate::common::{error_message, pumps, rows};

/// `local` is `time` in New York, where the clocks go forward on 8 March and back on 1 November.
const TICKS: &str = "
    WITH raw(time, price, wait) AS (VALUES
        (TIMESTAMPTZ '2026-03-07 07:30:00Z', CAST('10.14' AS DECIMAL(10, 2)), INTERVAL '1 day'),
        (TIMESTAMPTZ '2026-03-09 02:00:00.5Z', CAST('10.10' AS DECIMAL(10, 2)),
         INTERVAL '25 hours'),
        (TIMESTAMPTZ '2026-11-01 05:30:00Z', CAST('0.29' AS DECIMAL(10, 2)), INTERVAL '24 hours'),
        (TIMESTAMPTZ '2026-11-01 06:30:00Z', CAST('-2.5' AS DECIMAL(10, 2)),
         INTERVAL '1 month -31 days')),
    ticks AS (
        SELECT *,
               time AT TIME ZONE 'America/New_York' AS local,
               time - lag(time) OVER (ORDER BY time) AS pause
        FROM raw)";

struct Session {
    engine: Engine,
    _dir: tempfile::TempDir,
}

impl Session {
    fn new() -> Self {
        let dir = pumps();
        Self { engine: Engine::open(dir.path()).unwrap(), _dir: dir }
    }

    /// The cells of a result, with `|` between them.
    fn cells(&self, sql: &str) -> String {
        let result = rows(&self.engine, sql);
        let cells = result.as_array().unwrap().iter().flat_map(|row| row.as_array().unwrap());
        let text = |cell: &Json| {
            cell.as_str().map_or_else(|| cell.to_string(), |text| text.replace(".000000000", ""))
        };
        cells.map(text).collect::<Vec<_>>().join("|")
    }

    #[track_caller]
    fn assert_values(&self, cases: &[(&str, &str)]) {
        for (expression, expected) in cases {
            assert_eq!(self.cells(&format!("SELECT {expression}")), *expected, "{expression}");
        }
    }

    #[track_caller]
    fn assert_on_ticks(&self, cases: &[(&str, &str)]) {
        for (sql, expected) in cases {
            assert_eq!(self.cells(&format!("{TICKS} {sql}")), *expected, "{sql}");
        }
    }

    /// Checks for how many ticks each condition is true.
    #[track_caller]
    fn assert_counts(&self, cases: &[(&str, usize)]) {
        for (condition, expected) in cases {
            let count =
                self.cells(&format!("{TICKS} SELECT count(*) FROM ticks WHERE {condition}"));
            assert_eq!(count, expected.to_string(), "{condition}");
        }
    }
}

#[test]
fn a_zone_keeps_an_instant_and_places_a_clock_time() {
    Session::new().assert_values(&[
        ("now() AT TIME ZONE 'Asia/Tokyo' = now()", "true"),
        ("to_timestamp(1773063000) AT TIME ZONE 'america/new_york'", "2026-03-09T09:30:00-04:00"),
        ("timezone('PST', from_unixtime(1773063000))", "2026-03-09T05:30:00-08:00"),
        (
            "date_trunc('day', TIMESTAMPTZ '2026-03-09 20:00:00Z', 'Asia/Tokyo')",
            "2026-03-10T00:00:00+09:00",
        ),
        // These clock times are skipped and repeated when the clocks change.
        (
            "TIMESTAMP '2026-03-08 02:30:00' AT TIME ZONE 'America/New_York'",
            "2026-03-08T03:30:00-04:00",
        ),
        (
            "TIMESTAMP '2026-11-01 01:30:00' AT TIME ZONE 'America/New_York'",
            "2026-11-01T01:30:00-05:00",
        ),
        // Casts and formats drop the zone.
        (
            "(TIMESTAMPTZ '2026-03-09 13:30:00Z' AT TIME ZONE 'Asia/Tokyo')::timestamp",
            "2026-03-09T22:30:00",
        ),
        (
            "(TIMESTAMP '2026-03-09 13:30:00' AT TIME ZONE 'Asia/Tokyo')::timestamp",
            "2026-03-09T04:30:00",
        ),
        (
            "to_char(to_timestamp(0) AT TIME ZONE 'Asia/Tokyo', 'YYYY-MM-DD\"T\"HH24:MI Dy')",
            "1970-01-01T09:00 Thu",
        ),
    ]);
}

#[test]
fn local_times_compare_by_their_clock() {
    Session::new().assert_counts(&[
        ("local < DATE '2026-03-09'", 2),
        ("local >= '2026-11-01 01:00:00' AND local < '2026-11-01 02:00:00'", 2),
        ("local IN (TIMESTAMP '2026-11-01 01:30:00', TIMESTAMP '2026-03-08 02:30:00')", 2),
        ("local BETWEEN DATE '2026-03-08' AND '2026-03-09T03:00:00Z'", 1),
        ("local >= local::date + INTERVAL '2 hours'", 2),
        ("time::timestamp(0) = TIMESTAMP '2026-03-09 02:00:00'", 1),
        ("time > from_unixtime(to_unixtime(time))", 1),
    ]);
}

#[test]
fn comparisons_of_local_times_reach_the_scan() {
    let session = Session::new();

    // Each bound is the start of 1 February 2026 in Tokyo. That is day 20,485 since 1970.
    let date: ArrayRef = Arc::new(Date32Array::from(vec![20_485]));
    let values = RecordBatch::try_from_iter([("", date)]).unwrap();
    let bounds = [
        "?",
        "'2026-02-01'",
        "DATE '2026-01-31' + INTERVAL '24 hours'",
        "TIMESTAMPTZ '2026-01-31 15:00:00Z'",
    ];

    for bound in bounds {
        let sql = format!(
            r#"EXPLAIN SELECT note
               FROM "plant/pumps" WHERE time AT TIME ZONE 'Asia/Tokyo' >= {bound}"#
        );
        // Binding fails for the statements without a parameter, which run as they are.
        let plan = session.cells(&bind_parameters(&sql, &values).unwrap_or(sql));
        assert!(plan.contains("time>=1769871600000000000"), "{plan}");
    }
}

#[test]
fn dates_and_times_add() {
    let session = Session::new();

    session.assert_values(&[
        ("DATE '2026-03-09' - INTERVAL '90 minutes'", "2026-03-08T22:30:00"),
        ("DATE '2026-01-31' + INTERVAL '1 month', DATE '2026-03-09' + 1", "2026-02-28|2026-03-10"),
        ("TIME '23:30:00' + INTERVAL '1 hour'", "00:30:00"),
        ("from_unixtime(0) + '1.5 seconds'", "1970-01-01T00:00:01.500000000Z"),
        (
            "('2026-03-07 02:30:00' AT TIME ZONE 'America/New_York') + INTERVAL '1 day'",
            "2026-03-08T03:30:00-04:00",
        ),
        ("('2026-03-09 01:00:00' AT TIME ZONE 'Asia/Tokyo') - DATE '2026-03-09'", "PT3600S"),
    ]);

    // Both days become 28 February, which reverses their order.
    let sql = "SELECT time + INTERVAL '1 month' AS later \
               FROM (SELECT time FROM (VALUES (TIMESTAMP '2026-01-30 23:00:00'), \
               (TIMESTAMP '2026-01-31 01:00:00')) AS t(time) ORDER BY time LIMIT 2) \
               ORDER BY later";
    assert_eq!(session.cells(sql), "2026-02-28T01:00:00|2026-02-28T23:00:00");
}

#[test]
fn spans_compare_by_their_length() {
    let session = Session::new();

    session.assert_counts(&[
        ("pause > INTERVAL '1 day'", 2),
        ("pause BETWEEN '1 hour' AND INTERVAL '1000 years'", 3),
        ("pause > wait", 3),
        ("wait IN (INTERVAL '24 hours', INTERVAL '-1 day')", 3),
        ("wait IN (SELECT pause * 24 FROM ticks)", 2),
        ("CASE wait WHEN INTERVAL '1 day' THEN true END", 2),
        ("nullif(wait, INTERVAL '1 day') IS NULL", 2),
    ]);
    session.assert_on_ticks(&[
        ("SELECT price FROM ticks ORDER BY wait, time", "-2.50|10.14|0.29|10.10"),
        ("SELECT rank() OVER (ORDER BY wait) FROM ticks ORDER BY time", "2|4|2|1"),
        (
            "SELECT min(wait), max(wait), count(DISTINCT wait) FROM ticks",
            "1 mons -31 days|25 hours|3",
        ),
        ("SELECT count(*) FROM ticks GROUP BY wait ORDER BY wait", "1|2|1"),
        ("SELECT count(*) FROM (SELECT DISTINCT wait FROM ticks)", "3"),
        ("SELECT count(*) FROM ticks a JOIN ticks b USING (wait)", "6"),
        ("SELECT greatest(INTERVAL '1 day', INTERVAL '25 hours')", "25 hours"),
    ]);
}

#[test]
fn spans_are_scaled_summed_and_taken_apart() {
    let session = Session::new();

    session.assert_values(&[
        ("INTERVAL '1 month' * 1.5, 3 * INTERVAL '20 minutes'", "1 mons 15 days|1 hours"),
        ("INTERVAL '1 day' / 3, INTERVAL '1 day' / INTERVAL '16 hours'", "8 hours|1.5"),
        (
            "-INTERVAL '1 day 2 hours', abs(INTERVAL '-1 day 2 hours')",
            "-1 days -2 hours|1 days -2 hours",
        ),
        (
            "INTERVAL '1 day 02:30:00', INTERVAL 'PT5M', '2 hours ago'::interval",
            "1 days 2 hours 30 mins|5 mins|-2 hours",
        ),
        ("extract(epoch FROM INTERVAL '1 year')", "31557600.0"),
        ("sign(-3), sign(-0.0), sign(CAST(0.5 AS DECIMAL(2, 1))), sign(NULL)", "-1.0|0.0|1|null"),
    ]);
    session.assert_on_ticks(&[
        (
            "SELECT -min(pause), abs(-min(pause)) / 8, min(pause) * 0.5 FROM ticks",
            "-PT3600S|PT450S|PT1800S",
        ),
        (
            "SELECT extract(day FROM pause), extract(hour FROM pause) \
             FROM ticks WHERE price = 10.1",
            "1|18",
        ),
        (
            "SELECT sum(wait), avg(wait), avg(1) FROM ticks WHERE price > 10",
            "1 days 25 hours|24 hours 30 mins|1.0",
        ),
        (
            "SELECT sum(CASE WHEN price < 0 THEN pause ELSE INTERVAL '1 minute' END) FROM ticks",
            "1 hours 3 mins",
        ),
        ("SELECT extract(millisecond FROM max(pause)) FROM ticks", "59500"),
        ("SELECT sum(pause) = max(time) - min(time) FROM ticks", "true"),
        (
            "SELECT avg(TIMESTAMP '2200-01-01' - TIMESTAMP '2000-01-01') > INTERVAL '199 years' \
             FROM ticks",
            "true",
        ),
        (
            "SELECT max(wait) OVER (ORDER BY time ROWS 1 PRECEDING) \
             FROM ticks ORDER BY time LIMIT 3",
            "1 days|25 hours|25 hours",
        ),
    ]);
}

#[test]
fn a_time_need_not_be_written_in_full() {
    let session = Session::new();

    session.assert_values(&[
        ("TIMESTAMP '2026-03-09 09:30'", "2026-03-09T09:30:00"),
        ("TRY_CAST('2026/3/9 9:30:15' AS TIMESTAMP)", "2026-03-09T09:30:15"),
        ("'2026-03-09T09:30-04'::timestamptz", "2026-03-09T13:30:00Z"),
        ("TIMESTAMPTZ '2026-03-09 09:30:00 EDT'", "2026-03-09T13:30:00Z"),
        ("TIMESTAMP '2026-03-09 9:30' AT TIME ZONE 'Asia/Tokyo'", "2026-03-09T09:30:00+09:00"),
        (
            "date_bin(INTERVAL '1 hour', TIMESTAMPTZ '2026-03-09 10:00Z', '2026-01-01 09:30')",
            "2026-03-09T09:30:00Z",
        ),
        ("'2026-03-09 9:30' = '2026-03-09 09:30:00'", "false"),
    ]);
    session.assert_counts(&[
        ("time = '2026-03-07 07:30'", 1),
        ("time BETWEEN '20260308' AND '2026-11-1 5:30'", 2),
        ("local = '2026-03-07 02:30'", 1),
        ("time - '2026-03-07 07:00' = INTERVAL '30 minutes'", 1),
    ]);

    for text in
        ["03/09/26", "2026-02-30 9:30", "2026-03-09 9:30 PM", "2026-03-09 9", "2026-03-09 :30"]
    {
        let sql = format!("SELECT TIMESTAMP '{text}'");
        assert!(session.engine.sql_blocking(&sql).is_err(), "{text}");
    }
}

#[test]
fn what_has_no_result_is_refused() {
    let session = Session::new();

    for (expression, reason) in [
        ("pause * 1000000", "out of range"),
        ("wait * 1e30", "out of range"),
        ("sum(TIMESTAMP '2200-01-01' - time)", "out of range"),
        ("local + INTERVAL '300 years'", "out of range"),
        ("pause / 0", "division by zero"),
        ("percentile_disc(0.5) WITHIN GROUP (ORDER BY wait)", "does not take intervals"),
        ("arg_max(price, wait) OVER ()", "does not take intervals"),
        ("date_diff('fortnight', time, time)", "no unit 'fortnight'"),
        ("to_char(time, 'YYYY Q')", "pattern at 'Q'"),
        ("to_char(pause, 'HH24:MI')", "no pattern for a duration"),
    ] {
        let error =
            error_message(&session.engine, &format!("{TICKS} SELECT {expression} FROM ticks"));
        assert!(error.contains(reason), "{expression}: {error}");
    }
}

#[test]
fn the_epoch_of_a_time_keeps_its_milliseconds() {
    let session = Session::new();

    session.assert_values(&[
        ("extract(epoch FROM TIMESTAMP '2026-03-08 00:00:00.25')", "1772928000.25"),
        ("date_part('epoch', TIMESTAMPTZ '1969-12-31 23:59:58.9')", "-1.1"),
        ("extract(epoch FROM CAST(NULL AS TIMESTAMP))", "null"),
    ]);

    let count_of_inexact = "SELECT count(*) FROM (SELECT value, \
                            TIMESTAMPTZ '2026-03-08' + value * INTERVAL '1 millisecond' AS time \
                            FROM generate_series(0, 999)) WHERE \
                            CAST(extract(epoch FROM time) * 1000 AS BIGINT) % 1000 <> value";
    assert_eq!(session.cells(count_of_inexact), "0");
}

#[test]
fn date_diff_counts_borders() {
    let session = Session::new();

    session.assert_values(&[
        ("date_diff('hour', '2026-03-08 23:59:59', '2026-03-09')", "1"),
        ("datediff('week', DATE '2026-03-09', DATE '2026-03-01')", "-1"),
        ("date_diff('quarter', DATE '2025-12-31', TIMESTAMPTZ '2026-01-01')", "1"),
        (
            "date_diff('minute', TIME '09:30:59', TIME '16:00:00'), date_diff('day', NULL, now())",
            "390|null",
        ),
    ]);

    let sql = "SELECT date_diff('day', min(time), max(time)), \
               date_diff('day', min(local), max(local)) FROM ticks WHERE price > 10";
    session.assert_on_ticks(&[(sql, "2|1")]);
}

#[test]
fn filters_see_the_decimals_that_are_shown() {
    let session = Session::new();

    session.assert_counts(&[
        ("CAST(price AS DECIMAL(10, 1)) = 10.1", 2),
        ("CAST(price AS BIGINT) IN (10, 11, 12, 13)", 2),
        ("TRY_CAST(price AS DECIMAL(3, 2)) > 0", 1),
        ("price = 9.8 + 0.3", 1),
        ("price BETWEEN 101 * 0.1 AND 10.2", 2),
        ("round(price, 1) > 10", 2),
        ("trunc(price, 2) = 0.29", 1),
        ("price IN (SELECT 0.29)", 1),
        ("price < '10.144'", 4),
    ]);
    session.assert_on_ticks(&[
        ("SELECT CAST(1.005 AS DECIMAL(5, 2)), CAST(-2.5 AS DECIMAL(5, 0))", "1.01|-3"),
        ("SELECT count(*) FROM ticks GROUP BY ROLLUP(price::int) ORDER BY 1", "1|1|2|4"),
    ]);
}
