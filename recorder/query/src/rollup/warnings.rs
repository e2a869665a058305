//! The warnings about expired rows. Each takes the time before which they may have.

use tidewire_influxql::ERROR;

use crate::output::rfc3339;

/// No rollup can compute the query.
pub(super) fn missing(until: i64) -> String {
    maybe_expired(until, "a rollup covers them, but cannot answer this query")
}

/// The only rollup of some time was not always updated, or a deletion has cut its window.
pub(super) fn partial(until: i64) -> String {
    maybe_expired(until, "the rollup that replaces them may lack some, or count deleted ones")
}

pub(super) fn beginnings(until: i64) -> String {
    maybe_expired(until, "their times are those at which the windows of a rollup begin")
}

/// The query's range or groups cut windows.
pub(super) fn cut(until: i64) -> String {
    maybe_expired(until, "a window of a rollup counts as a whole, at its start")
}

pub(super) fn pending(until: i64) -> String {
    maybe_expired(until, "the latest changes of that time may not be in the rollups yet")
}

/// The query counts rows that an earlier release rolled up.
pub(super) fn uncounted(until: i64) -> String {
    where_expired(until, "count(*) is that of the field with the most values")
}

pub(super) fn approximate(until: i64) -> String {
    where_expired(until, &format!("percentiles come from a rollup, within {} %", ERROR * 100.0))
}

/// The rollups have no sketches.
pub(super) fn unknown(until: i64) -> String {
    where_expired(
        until,
        "percentiles do not count them: the rollups of that time were made without",
    )
}

fn maybe_expired(until: i64, effect: &str) -> String {
    format!("rows before {} may have expired: {effect}", rfc3339(until.into(), Some("UTC")))
}

fn where_expired(until: i64, effect: &str) -> String {
    format!("where rows before {} have expired, {effect}", rfc3339(until.into(), Some("UTC")))
}
