//! Works out how a given list of columns makes a time, as in `--time date,clock,ms`.
//!
//! The list goes from the largest part to the smallest. What each column is follows from its
//! position, its name and its cells in the first rows.

use super::calendar::{Calendar, TimePart};
use super::columns::TimeColumns;
use super::content::{ColumnContent, greatest_number, holds_meridiem, numeric_clock_part};
use super::{informal, names, subseconds};
use crate::epoch::SECOND;
use crate::layout::Layout;
use crate::{CsvError, Options};

/// The time in the columns that `--time` names.
pub(crate) fn from_option(layout: &Layout, options: &Options) -> Result<TimeColumns, CsvError> {
    let invalid = |value| CsvError::Option {
        option: "time",
        value,
        remedy: format!(
            "give one column, or several from the largest part to the smallest, such as date and \
             time; there are `{}`",
            layout.name_list()
        ),
    };

    let mut indices = Vec::new();
    for name in &options.time {
        indices.push(layout.find_column(name).ok_or_else(|| invalid(name.clone()))?);
    }
    combine(layout, &indices, options.has_time_pattern())
        .ok_or_else(|| invalid(options.time.join(",")))
}

/// The time in these columns, if they make one. With `has_pattern` the user says how their cells
/// are spelled, so they are joined rather than interpreted.
pub(super) fn combine(
    layout: &Layout,
    indices: &[usize],
    has_pattern: bool,
) -> Option<TimeColumns> {
    match *indices {
        [index] => Some(TimeColumns::One(index)),
        [ref others @ .., last] if holds_meridiem(layout, last) => {
            let time = combine(layout, others, has_pattern)
                .unwrap_or_else(|| TimeColumns::Joined(others.to_vec()));
            Some(time.with_meridiem(last))
        }
        [first, second] => Some(combine_pair(layout, first, second, has_pattern)),
        _ if has_pattern => Some(TimeColumns::Joined(indices.to_vec())),
        _ => combine_parts(layout, indices),
    }
}

/// Two columns are a date and a time of day, unless something more specific fits.
fn combine_pair(layout: &Layout, first: usize, second: usize, has_pattern: bool) -> TimeColumns {
    if !has_pattern && let Some(columns) = informal::combine(layout, first, second) {
        return columns;
    }
    if ColumnContent::of(layout, second) == ColumnContent::Number {
        if let Some(columns) = subseconds::seconds_and_fraction(layout, first, second) {
            return columns;
        }
        if !has_pattern && let Some(columns) = combine_parts(layout, &[first, second]) {
            return columns;
        }
    }
    TimeColumns::DateAndClock { date: first, clock: second }
}

/// A complete time with one smaller part, or else a time with a column for each part.
fn combine_parts(layout: &Layout, indices: &[usize]) -> Option<TimeColumns> {
    use ColumnContent::{Date, DateTime, Number, TimeOfDay};
    let contents: Vec<_> = indices.iter().map(|index| ColumnContent::of(layout, *index)).collect();
    match (contents.as_slice(), indices) {
        ([DateTime, Number], &[time, count]) => {
            with_smaller_part(layout, TimeColumns::One(time), count)
        }
        ([Date | DateTime, TimeOfDay, Number], &[date, clock, count]) => {
            with_smaller_part(layout, TimeColumns::DateAndClock { date, clock }, count)
        }
        ([Number, Number], &[seconds, fraction])
            if let Some(TimePart::Subsecond(unit)) = named_part(layout, fraction) =>
        {
            let per_second = SECOND / unit;
            let places = per_second.ilog10() as usize;
            let fits = greatest_number(layout, fraction) < per_second.into();
            fits.then_some(TimeColumns::SecondsAndFraction { seconds, fraction, places })
        }
        _ => combine_calendar(layout, indices),
    }
}

/// Only seconds and their fractions can continue a time that has its minutes.
fn with_smaller_part(layout: &Layout, time: TimeColumns, count: usize) -> Option<TimeColumns> {
    use TimePart::{Hhmm, Hhmmss, Hour, Minute};
    if matches!(named_part(layout, count), Some(Hour | Hhmm | Hhmmss | Minute)) {
        return None;
    }
    let unit = smallest_part_unit(layout, count);
    Some(TimeColumns::WithSmallerPart { time: Box::new(time), count, unit })
}

/// The unit in nanoseconds that the name says, or else the coarsest of ms, µs and ns in which the
/// numbers stay below a second.
fn smallest_part_unit(layout: &Layout, index: usize) -> i64 {
    match named_part(layout, index) {
        Some(TimePart::Subsecond(unit)) => unit,
        Some(TimePart::Second) => SECOND,
        _ => match greatest_number(layout, index) {
            1_000_000.. => 1,
            1_000.. => 1_000,
            _ => 1_000_000,
        },
    }
}

fn combine_calendar(layout: &Layout, indices: &[usize]) -> Option<TimeColumns> {
    let indices = with_date_in_order(layout, indices);
    let mut calendar = Calendar::default();
    for (position, &index) in indices.iter().enumerate() {
        let part = match calendar.columns.last() {
            Some(previous) => {
                part_after(layout, previous.part, index, indices.get(position + 1).copied())?
            }
            None if holds_numbers_up_to(layout, index, 9999) => TimePart::Year,
            None => TimePart::Date,
        };
        // Milliseconds do not take the place of a larger part that is missing.
        let is_named_subsecond = matches!(named_part(layout, index), Some(TimePart::Subsecond(_)));
        if is_named_subsecond && !matches!(part, TimePart::Subsecond(_)) {
            return None;
        }
        calendar.push(index, part);
    }

    if let [date, clock] = calendar.columns[..]
        && date.part == TimePart::Date
        && clock.part == TimePart::Clock
    {
        return Some(TimeColumns::DateAndClock { date: date.index, clock: clock.index });
    }
    calendar.fits(layout).then_some(TimeColumns::Calendar(calendar))
}

/// The first three columns may be listed in any order if they are called year, month and day.
fn with_date_in_order(layout: &Layout, indices: &[usize]) -> Vec<usize> {
    let rank = |index: &usize| match named_part(layout, *index)? {
        TimePart::Year => Some(0),
        TimePart::Month => Some(1),
        TimePart::Day => Some(2),
        _ => None,
    };
    let mut indices = indices.to_vec();
    if let Some(date) = indices.get_mut(..3)
        && date.iter().all(|index| rank(index).is_some())
    {
        date.sort_by_key(rank);
    }
    indices
}

/// The part in column `index`, given the `previous` part and the `next` column of the list.
fn part_after(
    layout: &Layout,
    previous: TimePart,
    index: usize,
    next: Option<usize>,
) -> Option<TimePart> {
    Some(match previous {
        TimePart::Year if is_month(layout, index, next) => TimePart::Month,
        TimePart::Year => TimePart::DayOfYear,
        TimePart::Month => TimePart::Day,
        TimePart::Date | TimePart::Day | TimePart::DayOfYear => part_after_day(layout, index)?,
        TimePart::Hour => TimePart::Minute,
        TimePart::Minute | TimePart::Hhmm => TimePart::Second,
        TimePart::Second | TimePart::SecondOfDay | TimePart::Hhmmss | TimePart::Clock => {
            TimePart::Subsecond(smallest_part_unit(layout, index))
        }
        TimePart::Subsecond(_) => return None,
    })
}

fn part_after_day(layout: &Layout, index: usize) -> Option<TimePart> {
    if ColumnContent::of(layout, index) == ColumnContent::TimeOfDay {
        return Some(TimePart::Clock);
    }
    match named_part(layout, index) {
        Some(part @ (TimePart::Hhmm | TimePart::Hhmmss)) => Some(part),
        Some(TimePart::Minute) => None,
        Some(TimePart::Second) => Some(TimePart::SecondOfDay),
        _ => Some(numeric_clock_part(layout, index)),
    }
}

/// Without a telling name, a column is the month if it ends at 12 and a day of the month follows.
fn is_month(layout: &Layout, index: usize, next: Option<usize>) -> bool {
    if let Some(part) = named_part(layout, index) {
        return part == TimePart::Month;
    }
    greatest_number(layout, index) <= 12
        && next.is_some_and(|day| holds_numbers_up_to(layout, day, 31))
}

fn holds_numbers_up_to(layout: &Layout, index: usize, max: i128) -> bool {
    ColumnContent::of(layout, index) == ColumnContent::Number
        && greatest_number(layout, index) <= max
}

fn named_part(layout: &Layout, index: usize) -> Option<TimePart> {
    names::part(&layout.names[index])
}
