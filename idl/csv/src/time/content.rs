//! What a column holds in the first rows of a table, whatever its name is. The search for the time
//! columns asks these questions.

use super::calendar::TimePart;
use super::count::Count;
use super::datetime::{self, DateTimeParts};
use crate::cell::{Appearance, appearance};
use crate::layout::Layout;
use crate::number::leading_digits;
use crate::options::normal;

/// What most cells of a column are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ColumnContent {
    Number,
    /// Dates, none of which has a time of day.
    Date,
    /// Dates, at least one of which has a time of day.
    DateTime,
    TimeOfDay,
    Other,
}

impl ColumnContent {
    pub fn of(layout: &Layout, column: usize) -> Self {
        let mut values = 0;
        let mut numbers = 0;
        let mut dates = 0;
        let mut date_times = 0;
        let mut times_of_day = 0;
        for cell in layout.cells(column) {
            match appearance(cell, &[]) {
                Appearance::Nothing => continue,
                Appearance::Number => numbers += 1,
                Appearance::Time => match datetime::parse(cell) {
                    Some(DateTimeParts { date: None, .. }) => times_of_day += 1,
                    Some(DateTimeParts { time: None, .. }) => dates += 1,
                    _ => date_times += 1,
                },
                Appearance::Words => {}
            }
            values += 1;
        }

        // Half is enough: a word below the table may stand beside its only row.
        let is_half = |count: usize| count > 0 && count * 2 >= values;
        if is_half(dates + date_times) {
            if date_times == 0 { Self::Date } else { Self::DateTime }
        } else if is_half(times_of_day) {
            Self::TimeOfDay
        } else if is_half(numbers) {
            Self::Number
        } else {
            Self::Other
        }
    }
}

/// Whether a column holds just AM and PM.
pub(super) fn holds_meridiem(layout: &Layout, column: usize) -> bool {
    let is_meridiem = |cell: &str| ["am", "pm"].contains(&normal(cell).as_str());
    layout.cells(column).next().is_some() && layout.cells(column).all(is_meridiem)
}

/// The whole part of a column's greatest number, or 0 if it has none.
pub(super) fn greatest_number(layout: &Layout, column: usize) -> i128 {
    layout
        .cells(column)
        .filter_map(Count::parse_any)
        .map(|count| count.whole)
        .max()
        .unwrap_or_default()
}

/// How a column of numbers holds the time of day: as hours, `hhmm`, `hhmmss` or seconds.
pub(super) fn numeric_clock_part(layout: &Layout, column: usize) -> TimePart {
    let most_digits = layout.cells(column).map(leading_digits).max().unwrap_or(0);
    let greatest = greatest_number(layout, column);
    if most_digits == 5 && greatest < 86_400 && counts_seconds(layout, column) {
        TimePart::SecondOfDay
    } else if most_digits >= 5 {
        TimePart::Hhmmss
    } else if most_digits >= 3 || greatest > 24 {
        TimePart::Hhmm
    } else {
        TimePart::Hour
    }
}

/// Tells seconds since midnight from `hmmss`. They have no leading zeros, and either fractions, or
/// digits in more than a tenth of the rows that are no valid minutes and seconds.
fn counts_seconds(layout: &Layout, column: usize) -> bool {
    if layout.cells(column).any(|cell| leading_digits(cell) > 1 && cell.starts_with('0')) {
        return false;
    }
    let counts = || layout.cells(column).filter_map(Count::parse_any);
    let is_no_hmmss = |count: &Count| count.whole % 100 >= 60 || count.whole / 100 % 100 >= 60;
    counts().any(Count::has_fraction)
        || counts().filter(is_no_hmmss).count() * 10 > counts().count()
}
