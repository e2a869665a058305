//! The warnings that users get when a total (`integral`, `increase`, …) or `last_before` may not be
//! what they expect. The statement still succeeds.

use tidewire_text::quote_identifier;

use super::counter::Doubt;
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

/// The growth of a counter rests on a guess, of which this is the earliest.
pub(super) fn doubtful_step(doubt: Doubt, time: i64) -> String {
    let time = rfc3339(time.into(), Some("UTC"));
    let guess = match doubt {
        Doubt::Misreading => {
            "a single reading of a counter is far off its course, and increase skips such readings: if they are of another meter, add series => … to the call, and if they are the amounts of batches, add them up with sum"
        }
        Doubt::Rollover => {
            "a counter falls, and increase takes that for the overflow of its register: rollover => … in the call names the register's size"
        }
        Doubt::Exchange => {
            "a counter falls, but not to 0, and increase counts nothing for such a step, as for a meter that was exchanged: if the rows are of several meters, add series => … to the call"
        }
        Doubt::HighReset => {
            "a counter falls, and increase counts all of its new reading as growth since a reset: if the meter was exchanged, end the range before that time, and begin another there"
        }
        Doubt::Decline => {
            "a counter falls step by step, and increase counts nothing for that: if it is a level, or a meter that can run backwards, write last(x) - first(x)"
        }
        Doubt::Leap => {
            "a counter rises far faster than before and after, and increase counts all of that: if the meter was exchanged, end the range before that time, and begin another there"
        }
    };
    format!("at {time} {guess}")
}

/// Series that totals have joined into one machine report at the same times after all. This is
/// seen only if that shows too late for the statement to start again.
pub(super) const SIDE_BY_SIDE: &str = "totals take the series that differ only in a version or a process for one machine, but some report side by side: name the columns of a machine with series => … in the call";

/// The same has shown in time, and the statement was planned again for that.
pub(super) fn kept_apart(table: &str) -> String {
    let table = quote_identifier(table);
    format!(
        "series that differ only in a version or a process report side by side, so totals count each as a machine of its own, whose last value holds on: if some are one, add series => … to the call, or send ALTER TABLE {table} SET MACHINE (…) to /query"
    )
}

/// Series that differ only in `tags` never report at the same time. `others` are the remaining
/// columns that identify a machine.
pub(super) fn turns(table: &str, tags: &[&str], others: &[&str], time: i64) -> String {
    let time = rfc3339(time.into(), Some("UTC"));
    let columns: Vec<_> = others.iter().map(|name| quote_identifier(name)).collect();
    let columns = columns.join(", ");
    let series = if others.is_empty() { "NULL".to_owned() } else { format!("({columns})") };
    let table = quote_identifier(table);
    let tags = tags.join("\" and \"");
    format!(
        "at {time} a series stops, and one with another \"{tags}\" goes on, but totals count each as a machine of its own: if they are one, add series => {series} to the call, or declare it once by sending ALTER TABLE {table} SET MACHINE ({columns}) to /query"
    )
}
