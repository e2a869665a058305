//! Looks for parts of the time among the columns that were not chosen for it, so that none is lost
//! silently. Each one is added to the time, or reported in a note, or makes the file an error.
//!
//! A name such as `ms` or `min` is not proof enough. The column must also put *ties* in order:
//! successive rows that share their time without it.

use jiff::civil::Time;

use super::calendar::TimePart;
use super::columns::TimeColumns;
use super::content::ColumnContent;
use super::count::Count;
use super::error::ChoiceError;
use super::subseconds::MIN_ORDERED_TIES;
use super::{datetime, listed, names, zones};
use crate::layout::Layout;
use crate::number::has_digit;
use crate::options::normal;

/// The nanoseconds of a second have nine digits, and no part has more.
const MAX_PART_DIGITS: usize = 9;

/// The fields of a time of day, from the largest to the smallest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum ClockField {
    Hour,
    Minute,
    Second,
    Fraction,
}

impl ClockField {
    /// The largest field that a column of this name holds.
    fn named(name: &str) -> Option<Self> {
        match names::part(name)? {
            TimePart::Hour | TimePart::Hhmm | TimePart::Hhmmss => Some(Self::Hour),
            TimePart::Minute => Some(Self::Minute),
            TimePart::Second => Some(Self::Second),
            TimePart::Subsecond(_) => Some(Self::Fraction),
            _ => None,
        }
    }
}

/// Whether the name of a column suggests a part or the zone of a time.
pub fn may_complete_time(name: &str) -> bool {
    names::is_time_of_day(name)
        || names::part(name).is_some()
        || names::is_period(name)
        || is_meridiem_name(name)
        || zones::is_label(name)
        || zones::mention(name).is_some()
}

fn is_meridiem_name(name: &str) -> bool {
    matches!(normal(name).as_str(), "ampm" | "meridiem" | "meridian")
}

/// Adds the smaller parts that the rows prove to be such, and notes the others.
pub(super) fn complete(layout: &Layout, time: TimeColumns, notes: &mut Vec<String>) -> TimeColumns {
    let time = add_smaller_parts(layout, time, notes);
    note_periods(layout, &time, notes);
    add_meridiem(layout, time)
}

fn add_smaller_parts(
    layout: &Layout,
    mut time: TimeColumns,
    notes: &mut Vec<String>,
) -> TimeColumns {
    while let Some(index) = next_part(layout, &time) {
        let name = layout.label(index);
        // An earlier step may have decided on this column, and has then left a note.
        if has_note(notes, &format!("column `{name}` is read as")) {
            break;
        }

        let finer = listed::combine(layout, &time.indices_and(index), false);
        let Some(finer) = finer.filter(|finer| is_readable(layout, finer)) else {
            notes.push(format!("column `{name}` is read as a value, not as part of the time"));
            break;
        };
        if !orders_ties(layout, &time, index) {
            notes.push(finer.note_on_value(layout, index));
            break;
        }
        notes.push(time.note_on_part(layout, index));
        time = finer;
    }
    time
}

fn has_note(notes: &[String], prefix: &str) -> bool {
    notes.iter().any(|note| note.starts_with(prefix))
}

fn add_meridiem(layout: &Layout, time: TimeColumns) -> TimeColumns {
    let Some(meridiem) = other_columns(layout, &time, is_meridiem_name).next() else { return time };
    let with_meridiem = time.clone().with_meridiem(meridiem);
    // Beside times of 24 hours the column says nothing new, and `13:00 PM` is unreadable.
    if is_readable(layout, &with_meridiem) { with_meridiem } else { time }
}

/// Notes columns that number the periods of a day or an hour. They cannot be added to the time,
/// because no file says how long they are, or when the first begins.
fn note_periods(layout: &Layout, time: &TimeColumns, notes: &mut Vec<String>) {
    for index in other_columns(layout, time, names::is_period) {
        let name = layout.label(index);
        if has_note(notes, &format!("column `{name}` ")) || !layout.cells(index).any(has_digit) {
            continue;
        }
        let would_refine_time = match missing_field(layout, time) {
            Some(ClockField::Hour) => true,
            Some(ClockField::Minute) => orders_ties(layout, time, index),
            _ => false,
        };
        if would_refine_time {
            notes.push(format!(
                "column `{name}` is read as a value, not as part of the time; if it counts periods \
                 of a day, add a column `Time` with their starts, or keep them apart with \
                 `--tag '{name}'`"
            ));
        }
    }
}

/// Refuses a file whose rows would get a bare date, because their time of day cannot be read.
pub(super) fn check_no_clock_is_lost(
    layout: &Layout,
    time: &TimeColumns,
) -> Result<(), ChoiceError> {
    if let Some(clock) = other_columns(layout, time, names::is_time_of_day).next()
        && let Some(cell) = layout.cells(clock).next()
        && has_digit(cell)
        && ColumnContent::of(layout, clock) == ColumnContent::Other
        && missing_field(layout, time) == Some(ClockField::Hour)
    {
        return Err(ChoiceError::UnreadableClock {
            cell: cell.to_owned(),
            column: layout.label(clock),
            option_for_both: TimeColumns::Joined(time.indices_and(clock)).option(layout),
            option_for_date: time.option(layout),
        });
    }
    Ok(())
}

/// The columns outside the time whose names pass a test.
fn other_columns<'l>(
    layout: &'l Layout,
    time: &TimeColumns,
    is_wanted: fn(&str) -> bool,
) -> impl Iterator<Item = usize> + use<'l> {
    let taken = time.indices();
    (0..layout.names.len())
        .filter(move |index| !taken.contains(index) && is_wanted(&layout.names[*index]))
}

/// The largest field that is zero in all the first rows, as are all smaller ones.
fn missing_field(layout: &Layout, time: &TimeColumns) -> Option<ClockField> {
    let texts = time.texts(layout);
    let parsed = texts.iter().filter_map(|text| datetime::parse(text));
    let times: Vec<Time> = parsed.map(|parts| parts.time.unwrap_or_default()).collect();
    if times.is_empty() {
        let are_whole_seconds = texts.iter().all(|text| text.parse::<u32>().is_ok());
        return are_whole_seconds.then_some(ClockField::Fraction);
    }

    if times.iter().any(|time| time.subsec_nanosecond() != 0) {
        None
    } else if times.iter().any(|time| time.second() != 0) {
        Some(ClockField::Fraction)
    } else if times.iter().any(|time| time.minute() != 0) {
        Some(ClockField::Second)
    } else if times.iter().any(|time| time.hour() != 0) {
        Some(ClockField::Minute)
    } else {
        Some(ClockField::Hour)
    }
}

/// The leftmost column that is named after the largest of the fields that the times lack.
fn next_part(layout: &Layout, time: &TimeColumns) -> Option<usize> {
    let has_max = layout.names.iter().any(|name| normal(name).starts_with("max"));
    let is_small = |cell: &str| cell.len() <= MAX_PART_DIGITS && Count::parse_any(cell).is_some();
    let taken = time.indices();

    let mut candidates = Vec::new();
    for (index, name) in layout.names.iter().enumerate() {
        let Some(field) = ClockField::named(name) else { continue };
        let is_minimum = has_max && normal(name) == "min";
        if !taken.contains(&index)
            && !is_minimum
            && layout.cells(index).next().is_some_and(is_small)
        {
            candidates.push((field, index));
        }
    }
    // Most tables end here, before their times are parsed.
    if candidates.is_empty() {
        return None;
    }

    let missing = missing_field(layout, time)?;
    let (_, index) = candidates.into_iter().filter(|(field, _)| *field >= missing).min()?;
    Some(index)
}

/// Whether these columns make a valid time in each of the first rows that has all their cells.
fn is_readable(layout: &Layout, time: &TimeColumns) -> bool {
    let is_count = matches!(time, TimeColumns::SecondsAndFraction { .. });
    is_count
        || time.texts(layout).iter().all(|text| text.is_empty() || datetime::parse(text).is_some())
}

/// Whether there are enough ties, and a column rises in each of them.
fn orders_ties(layout: &Layout, time: &TimeColumns, column: usize) -> bool {
    let texts = time.texts(layout);
    let count = |row: usize| layout.rows[row].get(column)?.parse::<u32>().ok();
    let mut ties = (1..texts.len()).filter(|row| texts[row - 1] == texts[*row]);
    ties.clone().count() >= MIN_ORDERED_TIES && ties.all(|row| count(row - 1) < count(row))
}
