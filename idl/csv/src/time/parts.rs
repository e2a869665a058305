//! Finds a time that is split into columns, by their names: year, month and day or day of the year,
//! hour, minute and so on. A part is only taken if the first rows make valid times with it.
//!
//! Throughout, `contents` says what each column of the table holds, and `notes` collects what the
//! user should know.

use super::calendar::{Calendar, PartColumn, TimePart};
use super::content::{ColumnContent, greatest_number, numeric_clock_part};
use super::names;
use crate::layout::Layout;

/// The time from columns that are called year, month, day and so on.
pub(super) fn find_calendar(
    layout: &Layout,
    contents: &[ColumnContent],
    notes: &mut Vec<String>,
) -> Option<Calendar> {
    let called = |part: TimePart| {
        (0..contents.len()).filter(move |index| names::part(&layout.names[*index]) == Some(part))
    };
    let numbers_called =
        |part| called(part).find(|index| contents[*index] == ColumnContent::Number);

    let mut calendar = Calendar::default();
    calendar.push(numbers_called(TimePart::Year)?, TimePart::Year);

    // A month may be a word. `mm` directly after the hour is the minute.
    let after_hour = numbers_called(TimePart::Hour).map(|hour| hour + 1);
    let month = called(TimePart::Month).find(|index| Some(*index) != after_hour);
    let day = numbers_called(TimePart::Day);
    if let (Some(month), Some(day)) = (month, day)
        && greatest_number(layout, day) <= 31
    {
        calendar.push(month, TimePart::Month);
        calendar.push(day, TimePart::Day);
    } else if let Some(day) = numbers_called(TimePart::DayOfYear).or(day) {
        calendar.push(day, TimePart::DayOfYear);
    } else {
        // Monthly data has no time of day.
        calendar.push(month?, TimePart::Month);
        return calendar.fits(layout).then_some(calendar);
    }

    if !calendar.fits(layout) {
        return None;
    }
    notes.extend(add_time_of_day(&mut calendar, layout, contents));
    Some(calendar)
}

/// The column `date` with its time of day in columns of numbers, if there are such columns.
/// `dates_repeat` says that successive rows share a date.
pub(super) fn date_with_hours(
    layout: &Layout,
    contents: &[ColumnContent],
    date: usize,
    dates_repeat: bool,
    notes: &mut Vec<String>,
) -> Option<Calendar> {
    let mut calendar = Calendar::default();
    calendar.push(date, TimePart::Date);
    let note = add_time_of_day(&mut calendar, layout, contents);

    let has_time_of_day = match calendar.columns[1..] {
        [] => false,
        [only] => dates_repeat || is_clearly_time_of_day(layout, only),
        _ => true,
    };
    if has_time_of_day {
        notes.extend(note);
        return Some(calendar);
    }

    let mut other_numbers = (0..contents.len())
        .filter(|index| *index != date && contents[*index] == ColumnContent::Number);
    if let Some(time) = other_numbers.find(|index| names::is_time(&layout.names[*index])) {
        let date = layout.label(date);
        let time = layout.label(time);
        notes.push(format!(
            "column `{time}` is read as a value; `--time '{date},{time}'` takes it as the time of \
             day"
        ));
    }
    None
}

/// With one row a day, an `hour` or a small `time` is rather a value, such as the hour of the peak.
fn is_clearly_time_of_day(layout: &Layout, column: PartColumn) -> bool {
    match column.part {
        TimePart::Hour => false,
        TimePart::Hhmm => {
            names::part(&layout.names[column.index]) == Some(TimePart::Hhmm)
                || greatest_number(layout, column.index) >= 100
        }
        _ => true,
    }
}

/// Adds the first column that fits as the time of day, and the smaller parts behind it. Returns a
/// note if the form of that column was guessed.
fn add_time_of_day(
    calendar: &mut Calendar,
    layout: &Layout,
    contents: &[ColumnContent],
) -> Option<String> {
    for (index, content) in contents.iter().enumerate() {
        let part = match (content, names::part(&layout.names[index])) {
            (ColumnContent::TimeOfDay, _) => TimePart::Clock,
            (ColumnContent::Number, Some(TimePart::Hour)) => numeric_clock_part(layout, index),
            (ColumnContent::Number, Some(part @ (TimePart::Hhmm | TimePart::Hhmmss))) => part,
            _ => continue,
        };
        if calendar.try_push(layout, index, part) {
            let column = PartColumn { index, part };
            add_smaller_parts(calendar, layout, column);
            return note_on_guessed_form(layout, column);
        }
    }
    None
}

/// Smaller parts must follow the `hours` directly. Elsewhere, or beside `max`, `min` is a minimum.
fn add_smaller_parts(calendar: &mut Calendar, layout: &Layout, hours: PartColumn) {
    use TimePart::{Clock, Hhmm, Hhmmss, Hour, Minute, Month, Second, Subsecond};
    let has_max = layout.names.iter().any(|name| starts_with_word(name, "max"));

    let mut previous = hours.part;
    for (index, name) in layout.names.iter().enumerate().skip(hours.index + 1) {
        if has_max && starts_with_word(name, "min") {
            return;
        }
        let part = match (previous, names::part(name)) {
            // By itself, the name `mm` counts as the month.
            (Hour, Some(Minute | Month)) => Minute,
            (Minute | Hhmm, Some(Second)) => Second,
            (Second | Hhmmss | Clock, Some(Subsecond(unit))) => Subsecond(unit),
            _ => return,
        };
        if !calendar.try_push(layout, index, part) {
            return;
        }
        previous = part;
    }
}

fn starts_with_word(name: &str, word: &str) -> bool {
    names::words(name).first().is_some_and(|first| first == word)
}

/// A column of numbers that is just called `time` does not say in which form it holds the time.
fn note_on_guessed_form(layout: &Layout, column: PartColumn) -> Option<String> {
    let name = &layout.names[column.index];
    if names::part(name) != Some(TimePart::Hour) || !names::is_time(name) {
        return None;
    }
    let form = match column.part {
        TimePart::Hour => "hours",
        TimePart::Hhmm => "hhmm",
        TimePart::Hhmmss => "hhmmss",
        TimePart::SecondOfDay => "seconds",
        _ => return None,
    };
    Some(format!(
        "column `{}` is read as the time of day in {form}; `--time` with a pattern in \
         `--time-format` overrides this",
        layout.label(column.index)
    ))
}
