//! A date and a time of day (a "clock") in two columns, in spellings that are only clear from the
//! columns' names. Alone, `08.30.00` would be a date, and `0.5` a number.
//!
//! The two cells are rewritten to a standard spelling, and then parsed as any other time is.

use jiff::civil::{DateTime, Time};

use super::columns::TimeColumns;
use super::content::ColumnContent;
use super::count::Count;
use super::datetime::{self, DateOrder};
use super::format::{SPREADSHEET_DAYS, parse_spreadsheet_days};
use super::{names, zones};
use crate::layout::Layout;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClockSpelling {
    /// `08:00 - 08:15`, or another spelling that no offset has. The time of a row is the start.
    Interval,
    /// `08:30:00`, beside a date that is informal.
    Standard,
    /// `1899-12-30 08:30:00`, from programs that have no type for a time of day.
    DummyDate,
    /// `0.5` for noon.
    FractionOfDay,
    /// `08.30.00`, `8h30`, `8:3:5`, `8 PM` or `08:30 CEST`.
    Loose,
}

/// The two columns, and how the second is spelled.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct InformalColumns {
    pub date: usize,
    pub clock: usize,
    spelling: ClockSpelling,
}

impl InformalColumns {
    /// The two cells of a row in a standard spelling.
    pub fn text(&self, date: &str, clock: &str) -> Option<String> {
        Some(format!("{} {}", standard_date(date)?, self.spelling.standardize(clock)?))
    }
}

/// Finds a column that is named like a clock, with one named like a date directly beside it.
pub(super) fn find(layout: &Layout) -> Option<TimeColumns> {
    let clock = layout.names.iter().position(|name| names::is_time_of_day(name))?;
    let is_date_name = |name: &String| names::mentions_day(name) || names::is_time(name);
    let neighbours = [clock.checked_sub(1), Some(clock + 1)].into_iter().flatten();
    neighbours
        .filter(|index| layout.names.get(*index).is_some_and(is_date_name))
        .find_map(|date| combine(layout, date, clock))
}

/// Combines two columns, unless both are in the standard spelling, or they are no date and clock.
pub(super) fn combine(layout: &Layout, date: usize, clock: usize) -> Option<TimeColumns> {
    if !mostly(layout, date, |cell| standard_date(cell).is_some()) {
        return None;
    }
    let spelling = ClockSpelling::detect(layout, date, clock)?;
    let is_standard_date =
        mostly(layout, date, |cell| standard_date(cell).as_deref() == Some(cell));
    if spelling == ClockSpelling::Standard && is_standard_date {
        return None;
    }
    Some(TimeColumns::Informal(InformalColumns { date, clock, spelling }))
}

impl ClockSpelling {
    fn detect(layout: &Layout, date: usize, clock: usize) -> Option<Self> {
        use ClockSpelling::{DummyDate, FractionOfDay, Interval, Loose, Standard};
        let is_from_spreadsheet = mostly(layout, date, |cell| spreadsheet_date(cell).is_some());
        let candidates: &[ClockSpelling] = match ColumnContent::of(layout, clock) {
            ColumnContent::Number if is_from_spreadsheet => &[FractionOfDay],
            // No program pads decimal hours, so `08.30` is half past eight.
            ColumnContent::Number if has_padded_minutes(layout, clock) => &[Loose],
            ColumnContent::Number => &[],
            ColumnContent::TimeOfDay => &[Standard],
            _ => &[Interval, DummyDate, Loose],
        };
        let spelling = *candidates
            .iter()
            .find(|spelling| mostly(layout, clock, |cell| spelling.reads(cell)))?;

        // Most times of a clock without leading zeros look standard: `10:30:15`, but `10:3:5`.
        let is_unpadded = |cell: &str| !Standard.reads(cell) && Loose.reads(cell);
        if spelling == Standard && layout.cells(clock).any(is_unpadded) {
            return Some(Loose);
        }
        Some(spelling)
    }

    fn reads(self, cell: &str) -> bool {
        self.standardize(cell).is_some()
    }

    /// Rewrites a cell of this spelling. `None` if the result is no time of day.
    fn standardize(self, cell: &str) -> Option<String> {
        let text = match self {
            Self::Standard => cell.to_owned(),
            Self::Interval => interval_start(cell)?.to_string(),
            Self::DummyDate => time_of_dummy_date(cell)?.to_string(),
            Self::FractionOfDay => time_of_fraction(cell)?.to_string(),
            Self::Loose => standardize_loose(cell)?,
        };
        let is_time_of_day = datetime::parse(&text)?.date.is_none();
        is_time_of_day.then_some(text)
    }
}

/// Whether three in four of a column's first cells pass a test. The others may be a footer.
fn mostly(layout: &Layout, column: usize, test: impl Fn(&str) -> bool) -> bool {
    let passed = layout.cells(column).filter(|cell| test(cell)).count();
    passed > 0 && passed * 4 >= layout.cells(column).count() * 3
}

/// The date of a cell that has no time of day, or midnight.
fn standard_date(cell: &str) -> Option<String> {
    if let Some(day) = spreadsheet_date(cell) {
        return Some(day.date().to_string());
    }
    let parts = datetime::parse(cell)?;
    if parts.date.is_none() || parts.offset.is_some() || parts.is_next_day {
        return None;
    }
    match parts.time {
        None => Some(cell.to_owned()),
        Some(time) if time == Time::midnight() => {
            // The date keeps its spelling, since its order of day and month is still open.
            let (date_and_hour, _) = cell.split_once(':')?;
            let (date, _) = date_and_hour.rsplit_once([' ', 'T'])?;
            Some(date.to_owned())
        }
        Some(_) => None,
    }
}

/// Reads a whole number of days such as `46145`.
fn spreadsheet_date(cell: &str) -> Option<DateTime> {
    let days: u32 = cell.parse().ok()?;
    if SPREADSHEET_DAYS.contains(&days.into()) { parse_spreadsheet_days(cell, '.') } else { None }
}

fn time_of_fraction(cell: &str) -> Option<Time> {
    if Count::parse_any(cell)?.whole != 0 {
        return None;
    }
    Some(parse_spreadsheet_days(&cell.replace(',', "."), '.')?.time())
}

/// The time of day of a cell whose date is the day zero of spreadsheets, databases or Unix.
fn time_of_dummy_date(cell: &str) -> Option<Time> {
    let parts = datetime::parse(cell)?;
    let civil = DateOrder::ALL.into_iter().find_map(|order| parts.civil(order))?;
    let day = (civil.year(), civil.day_of_year());
    let is_day_zero = matches!(day, (1899, 364..) | (1900 | 1904 | 1970, 1));
    is_day_zero.then(|| civil.time())
}

/// Whether the cells have the form `hh.mm`, and some begin with a zero.
fn has_padded_minutes(layout: &Layout, column: usize) -> bool {
    layout.cells(column).any(|cell| cell.starts_with('0'))
        && mostly(layout, column, |cell| cell.split('.').map(str::len).eq([2, 2]))
}

fn interval_start(cell: &str) -> Option<Time> {
    let clock = |text: &str| datetime::parse(text).filter(|parts| parts.date.is_none())?.time;
    let (start, end) = cell.split_once(['-', '–'])?;
    if clock(end).is_some() { clock(start) } else { None }
}

/// Rewrites numbers with any marks between them, and perhaps a word behind, to `8:03:05 PM`.
fn standardize_loose(cell: &str) -> Option<String> {
    const MARKS: [char; 5] = [':', '.', ',', '-', 'h'];
    let end = cell.find(|c: char| !c.is_ascii_digit() && !MARKS.contains(&c));
    let (numbers, word) = cell.split_at(end.unwrap_or(cell.len()));
    let mut text = match numbers.split(MARKS).collect::<Vec<_>>()[..] {
        [hour] if !word.is_empty() => format!("{hour}:00"),
        // `8-9` is an interval of hours, and `8h` a duration.
        [hour, minute] if !numbers.contains('-') && !minute.is_empty() => {
            format!("{hour}:{minute:0>2}")
        }
        // `08:00-05:00` has an offset.
        _ if numbers.contains('-') && numbers.contains([':', '.']) => return None,
        [hour, minute, second] => format!("{hour}:{minute:0>2}:{second:0>2}"),
        [hour, minute, second, fraction] => format!("{hour}:{minute:0>2}:{second:0>2}.{fraction}"),
        _ => return None,
    };

    match zones::offset_of_abbreviation(word.trim()) {
        Some(offset) => text += &offset.to_string(),
        // `Uhr` is German for "o'clock".
        None => text += word.trim_end_matches("Uhr"),
    }
    Some(text)
}
