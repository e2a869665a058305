//! The warnings that users get when a total (`integral`, `increase`, …) or `last_before` may not be
//! what they expect. The statement still succeeds.

use tidewire_text::quote_identifier;

use crate::output::rfc3339;

pub(super) const ESTIMATED: &str = "some totals of expired rows are estimates: of a signal that changes often, a rollup knows the totals of whole windows, but not their parts or how it went with other signals";

pub(super) const BY_MINUTE: &str = "totals look at these conditions and groups on the time at each row and each whole minute: a border in between takes effect at the next of them";

pub(super) const TIME_IN_VALUE: &str = "a total computes its value only at rows, also if it depends on the time: put conditions on the time into WHERE or FILTER";

pub(super) const CORRELATED: &str = "these totals depend on an outer query, so they treat the rows of each group as one series: write a join in place of the subquery";

/// A condition on the time is no plain range, so the rows around it cannot be looked up.
pub(super) fn selected_rows(function: &str) -> String {
    format!(
        "{function} sees only the rows that a condition on the time selects, and not the value before them: write the range as time >= … AND time < … in its own WHERE"
    )
}

/// A field was taken for a state, but changes so often that it may name the source of each row.
pub(super) fn interleaved(field: &str, tags: &[&str]) -> String {
    let columns: Vec<_> = tags.iter().chain([&field]).map(|name| quote_identifier(name)).collect();
    let columns = columns.join(", ");
    format!(
        "totals take the field \"{field}\" for a state that holds until it changes, which it does in many rows: if it names the source of each row, add series => ({columns}) to the call, or store it as a tag"
    )
}

/// A field has proved to name the source of each row, and the statement was planned again for that.
pub(super) fn sources(field: &str) -> String {
    format!(
        "the rows are of interleaved sources, so totals take each value of the field \"{field}\" for a series: series => … in the call decides that for any rows"
    )
}

/// What counted as the reset of a counter may have been a dropout of several readings.
pub(super) fn leap(time: i64) -> String {
    let time = rfc3339(time.into(), Some("UTC"));
    format!(
        "at {time} a counter is back at its old reading after several low ones, and increase counts all of that as growth: if they were dropouts, leave them out, as with WHERE total > 0"
    )
}
