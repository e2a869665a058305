//! Finds the column that continues a time in whole seconds: its fraction, or AM and PM.

use super::calendar::TimePart;
use super::columns::TimeColumns;
use super::content::holds_meridiem;
use super::{datetime, names};
use crate::epoch::SECOND;
use crate::layout::Layout;
use crate::options::normal;

/// A *tie* is a pair of successive rows with the same time. A column must put so many of them in
/// order before that proves it a part of the time, since a latency is called `ms`, too.
pub(super) const MIN_ORDERED_TIES: usize = 3;

/// How the name of a column of seconds may end.
const SECONDS_SUFFIXES: [&str; 5] = ["seconds", "secs", "sec", "s", ""];

/// How the name of a column of fractions may end, and how many decimal places it then has.
const FRACTION_SUFFIXES: [(&str, usize); 10] = [
    ("nanoseconds", 9),
    ("nanosecs", 9),
    ("nanosec", 9),
    ("nanos", 9),
    ("nsecs", 9),
    ("nsec", 9),
    ("microseconds", 6),
    ("usecs", 6),
    ("usec", 6),
    ("millis", 3),
];

/// Pairs two columns of numbers whose names differ only in the unit: `stamp.sec`, `stamp.nanosec`.
pub(super) fn seconds_and_fraction(
    layout: &Layout,
    seconds: usize,
    fraction: usize,
) -> Option<TimeColumns> {
    let fraction_name = normal(&layout.names[fraction]);
    let &(suffix, places) =
        FRACTION_SUFFIXES.iter().find(|(suffix, _)| fraction_name.ends_with(suffix))?;
    let stem = fraction_name.strip_suffix(suffix)?;

    // A separate timestamp has more digits than a fraction of a second.
    if seconds == fraction || layout.cells(fraction).any(|cell| cell.len() > places) {
        return None;
    }

    let seconds_name = normal(&layout.names[seconds]);
    let is_pair = SECONDS_SUFFIXES.contains(&seconds_name.strip_prefix(stem)?);
    is_pair.then_some(TimeColumns::SecondsAndFraction { seconds, fraction, places })
}

/// The time that is spelled out in the column `clock` and perhaps a separate `date`, together with
/// the milliseconds or the AM and PM in the very next column.
pub(super) fn extend_clock(
    layout: &Layout,
    date: Option<usize>,
    clock: usize,
    notes: &mut Vec<String>,
) -> TimeColumns {
    let time = match date {
        Some(date) => TimeColumns::DateAndClock { date, clock },
        None => TimeColumns::One(clock),
    };
    let next = clock.max(date.unwrap_or_default()) + 1;
    if holds_meridiem(layout, next) {
        return time.with_meridiem(next);
    }
    let Some(unit) = subsecond_unit(layout, next) else { return time };
    if layout.cells(clock).any(has_fraction) {
        return time;
    }

    // The name alone does not tell a part of the time from a latency.
    let is_padded = layout.cells(next).any(|cell| cell.len() > 1 && cell.starts_with('0'));
    let is_third_part = date.is_some() && normal(&layout.label(next)).starts_with("milli");
    let precise = TimeColumns::WithSmallerPart { time: Box::new(time.clone()), count: next, unit };
    if is_padded || is_third_part || ascends_within_seconds(layout, clock, next) {
        notes.push(time.note_on_part(layout, next));
        precise
    } else {
        notes.push(precise.note_on_value(layout, next));
        time
    }
}

/// The unit in nanoseconds that a column is named after, if all its counts stay below a second.
fn subsecond_unit(layout: &Layout, index: usize) -> Option<i64> {
    let TimePart::Subsecond(unit) = names::part(layout.names.get(index)?)? else { return None };
    let is_count =
        |cell: &str| cell.parse().is_ok_and(|count: i64| (0..SECOND / unit).contains(&count));
    layout.cells(index).all(is_count).then_some(unit)
}

fn has_fraction(cell: &str) -> bool {
    let time = datetime::parse(cell).and_then(|parts| parts.time);
    time.is_some_and(|time| time.subsec_nanosecond() > 0)
}

/// Whether there are enough ties in the column `clock`, and the column `count` falls in none.
fn ascends_within_seconds(layout: &Layout, clock: usize, count: usize) -> bool {
    let clocks: Vec<&str> = layout.cells(clock).collect();
    let counts: Vec<Option<i64>> = layout.cells(count).map(|cell| cell.parse().ok()).collect();
    let mut ties =
        (1..clocks.len().min(counts.len())).filter(|row| clocks[row - 1] == clocks[*row]);
    ties.clone().count() >= MIN_ORDERED_TIES && ties.all(|row| counts[row - 1] <= counts[row])
}
