//! The notes of a result for which rows have expired. Each takes the time before which they may have.

use tidewire_influxql::ERROR;

use crate::output::rfc3339;

/// Where no rollup has an answer.
pub(super) fn missing(until: i64) -> String {
    format!(
        "rows before {} may have gone: a rollup still knows of them, but cannot answer this",
        date(until)
    )
}

/// Where the only rollup that has some time was not always updated, or a deletion has cut its window.
pub(super) fn partial(until: i64) -> String {
    format!(
        "rows before {} may have gone: the rollup that stands for them may lack some, or count deleted ones",
        date(until)
    )
}

/// Where times are asked for.
pub(super) fn beginnings(until: i64) -> String {
    format!(
        "rows before {} may have gone: their times are those at which the windows of a rollup begin",
        date(until)
    )
}

/// Where the query's range or groups cut windows.
pub(super) fn cut(until: i64) -> String {
    format!(
        "rows before {} may have gone: a window of a rollup counts as a whole, at its start",
        date(until)
    )
}

/// Where windows with expired rows are dirty.
pub(super) fn pending(until: i64) -> String {
    format!(
        "rows before {} may have gone: the latest changes of that time may not be in the rollups yet",
        date(until)
    )
}

/// Where rows are counted that an earlier release rolled up.
pub(super) fn uncounted(until: i64) -> String {
    format!(
        "where rows before {} have gone, count(*) is that of the field with the most values",
        date(until)
    )
}

/// Where exact percentiles are asked for.
pub(super) fn approximate(until: i64) -> String {
    format!(
        "where rows before {} have gone, percentiles come from a rollup, within {} %",
        date(until),
        ERROR * 100.0
    )
}

/// Where percentiles are asked for that no rollup knows.
pub(super) fn unknown(until: i64) -> String {
    format!(
        "where rows before {} have gone, percentiles do not count them: the rollups of that time were made without",
        date(until)
    )
}

fn date(time: i64) -> String {
    rfc3339(time.into(), Some("UTC"))
}
