//! The faults that `workarounds/types` corrects. `times.rs` has our results.
//!
//! These tests run plain DataFusion, and are named after its faults. `assert_still_needed` takes
//! the module of a workaround, a statement and its correct result. It fails once DataFusion has
//! that result, so that the workaround can be deleted.

use super::{assert_still_needed, plain_datafusion};

const PRICES: &str =
    "(SELECT CAST(column1 AS DECIMAL(10, 2)) AS price FROM (VALUES ('10.14'), ('0.29')))";
const NEW_YORK: &str = "AT TIME ZONE 'America/New_York'";

#[test]
fn instants_have_no_zone() {
    for instant in ["to_timestamp(1773063000)", "from_unixtime(1773063000)"] {
        let sql = format!("SELECT extract(hour FROM {instant} {NEW_YORK})");
        assert_still_needed("types/instants.rs", &sql, "9");
    }
}

#[test]
fn casts_are_removed_or_inexact() {
    let sql = format!("SELECT count(*) FROM {PRICES} WHERE CAST(price AS BIGINT) = 10");
    assert_still_needed("types/casts.rs", &sql, "1");

    let sql = format!("SELECT CAST('2026-03-09T13:30:00Z' {NEW_YORK} AS TIMESTAMP)");
    assert_still_needed("types/casts.rs", &sql, "2026-03-09T09:30:00");
    assert_still_needed("types/casts.rs", "SELECT CAST(1.005 AS DECIMAL(5, 2))", "1.01");
}

#[test]
fn operands_get_a_type_that_loses_something() {
    let sql = "SELECT from_unixtime(1) < TIMESTAMP '1970-01-01 00:00:01.5'";
    assert_still_needed("types/operands.rs", sql, "true");

    let sql = format!("SELECT '2026-03-09T02:00:00Z' {NEW_YORK} < DATE '2026-03-09'");
    assert_still_needed("types/operands.rs", &sql, "true");
}

#[test]
fn intervals_are_ordered_by_their_fields() {
    let sql = "SELECT INTERVAL '1 day' < INTERVAL '25 hours'";
    assert_still_needed("types/interval_order.rs", sql, "true");
}

#[test]
fn sums_of_durations_wrap() {
    let sql = "SELECT avg(pause) = min(pause) \
               FROM (SELECT TIMESTAMP '2200-01-01' - column1 AS pause \
               FROM (VALUES (TIMESTAMP '2000-01-01'), (TIMESTAMP '2000-01-01')))";
    assert_still_needed("types/span_aggregates.rs", sql, "true");
}

#[test]
fn parts_of_durations_are_totals() {
    let sql = "SELECT extract(hour FROM TIMESTAMP '2026-03-09 04:00:00' - TIMESTAMP '2026-03-08')";
    assert_still_needed("types/span_parts.rs", sql, "4");
}

#[test]
fn the_epoch_of_a_time_is_rounded_twice() {
    let sql = "SELECT extract(epoch FROM TIMESTAMP '2026-03-08 00:00:00.25')";
    assert_still_needed("types/epoch.rs", sql, "1772928000.25");
}

#[test]
fn the_pattern_of_a_duration_is_ignored() {
    let sql = "SELECT to_char(TIMESTAMP '2026-03-08 01:30:00' - TIMESTAMP '2026-03-08', '%H:%M')";
    assert_still_needed("types/duration_patterns.rs", sql, "01:30");
}

#[test]
fn a_day_cannot_be_added_into_a_skipped_hour() {
    let sql = format!("SELECT ('2026-03-07 02:30:00' {NEW_YORK}) + INTERVAL '1 day'");
    assert!(plain_datafusion(&sql).is_err(), "delete workarounds/types/calendar_addition.rs");
}

#[test]
fn a_date_drops_the_hours_that_are_added() {
    let sql = "SELECT extract(hour FROM DATE '2026-03-09' + INTERVAL '9 hours')";
    assert_still_needed("types/time_arithmetic.rs", sql, "9");
}

#[test]
fn decimals_are_rounded_wrongly() {
    let sql = format!("SELECT min(trunc(price, 2)) FROM {PRICES}");
    assert_still_needed("types/decimal_rounding.rs", &sql, "0.29");
}

#[test]
fn a_negated_nan_is_the_least_number() {
    assert_still_needed("types/negation.rs", "SELECT -CAST('NaN' AS DOUBLE) > 0", "true");
}
