//! The warnings of queries that read a time in which raw rows have expired.
//!
//! Each takes the time before which rows may have expired, in ns since the Unix epoch.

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

/// The query asks for the first or last time.
pub(super) fn window_starts(until: i64) -> String {
    maybe_expired(until, "their times are those at which the windows of a rollup begin")
}

/// The query's range or groups cut windows.
pub(super) fn cut(until: i64) -> String {
    maybe_expired(until, "a window of a rollup counts as a whole, at its start")
}

/// Late rows have arrived that the builder has not added to their windows yet.
pub(super) fn pending(until: i64) -> String {
    maybe_expired(until, "the latest changes of that time may not be in the rollups yet")
}

/// The query counts rows that an earlier release rolled up.
pub(super) fn uncounted(until: i64) -> String {
    where_expired(until, "count(*) is that of the field with the most values")
}

/// The query asks for a percentile, which a rollup can only estimate from its sketches.
pub(super) fn approximate(until: i64) -> String {
    where_expired(until, &format!("percentiles come from a rollup, within {} %", ERROR * 100.0))
}

/// The query asks for a percentile, but an earlier release built the rollup without sketches.
pub(super) fn unsketched(until: i64) -> String {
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
