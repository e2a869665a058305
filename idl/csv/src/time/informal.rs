//! A date and a time of day in two columns, in spellings that are only clear from the columns' names.
//!
//! Alone, `08.30.00` would be a date, and `0.5` a number.

use jiff::civil::{DateTime, Time};

use super::columns::TimeColumns;
use super::format::{Format, Reading};
use super::parse::{self, Order};
use super::sample::{self, Content};
use super::{names, parts, zones};
use crate::layout::Layout;

/// The numbers that are dates in a spreadsheet, from 1954 to 2119.
const SERIAL_DAYS: std::ops::Range<u32> = 20_000..80_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClockSpelling {
    /// `08:00 - 08:15`, or another spelling that no offset has. The time of a row is the start.
    Interval,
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
pub(crate) struct DateAndClock {
    pub date: usize,
    pub clock: usize,
    spelling: ClockSpelling,
}

/// Finds such columns by their names.
pub(super) fn find(layout: &Layout) -> Option<TimeColumns> {
    let all = 0..layout.names.len();
    let clock = all.clone().find(|at| names::is_time_of_day(&layout.names[*at]))?;
    let is_date =
        |at: &usize| parts::is_day(&layout.names[*at]) || names::is_time(&layout.names[*at]);
    let mut beside = [clock.wrapping_sub(1), clock + 1]
        .into_iter()
        .filter(|at| all.contains(at))
        .filter(is_date);
    beside.find_map(|date| of(layout, date, clock))
}

/// Reads two columns in this way, unless they are in the standard spelling or no date and time at all.
pub(super) fn of(layout: &Layout, date: usize, clock: usize) -> Option<TimeColumns> {
    use ClockSpelling::{DummyDate, FractionOfDay, Interval, Loose, Standard};
    if !mostly(layout, date, |cell| date_text(cell).is_some()) {
        return None;
    }
    let is_serial = mostly(layout, date, |cell| serial_date(cell).is_some());
    let candidates: &[ClockSpelling] = match sample::content(layout, clock) {
        Content::Number if is_serial => &[FractionOfDay],
        // No program pads decimal hours, so `08.30` is half past eight.
        Content::Number if has_padded_minutes(layout, clock) => &[Loose],
        Content::Number => &[],
        Content::TimeOfDay => &[Standard],
        _ => &[Interval, DummyDate, Loose],
    };
    let reads_column = |it: &ClockSpelling| mostly(layout, clock, |cell| it.text(cell).is_some());
    let mut spelling = candidates.iter().copied().find(reads_column)?;
    let is_unpadded = |cell: &str| Standard.text(cell).is_none() && Loose.text(cell).is_some();
    if spelling == Standard && layout.cells(clock).any(is_unpadded) {
        spelling = Loose;
    }
    let is_plain_date = mostly(layout, date, |cell| date_text(cell).as_deref() == Some(cell));
    if spelling == Standard && is_plain_date {
        return None;
    }
    Some(TimeColumns::Informal(DateAndClock { date, clock, spelling }))
}

impl DateAndClock {
    /// The two cells of a row in a standard spelling.
    pub fn text(&self, date: &str, clock: &str) -> Option<String> {
        Some(format!("{} {}", date_text(date)?, self.spelling.text(clock)?))
    }
}

impl ClockSpelling {
    fn text(self, cell: &str) -> Option<String> {
        let text = match self {
            Self::Standard => cell.to_owned(),
            Self::Interval => interval_start(cell)?.to_string(),
            Self::DummyDate => {
                let parts = parse::read(cell)?;
                let civil = Order::ALL.into_iter().find_map(|order| parts.civil(order))?;
                let day = (civil.year(), civil.day_of_year());
                matches!(day, (1899, 364..) | (1900 | 1904 | 1970, 1))
                    .then(|| civil.time().to_string())?
            }
            Self::FractionOfDay if sample::count(cell)?.whole == 0 => {
                serial(cell)?.time().to_string()
            }
            Self::FractionOfDay => return None,
            Self::Loose => loose(cell)?,
        };
        parse::read(&text)?.day.is_none().then_some(text)
    }
}

/// Whether three in four of a column's first cells pass a test. The others may be a footer.
fn mostly(layout: &Layout, at: usize, test: impl Fn(&str) -> bool) -> bool {
    let passed = layout.cells(at).filter(|cell| test(cell)).count();
    passed > 0 && passed * 4 >= layout.cells(at).count() * 3
}

/// The date of a cell that has no time of day, or midnight.
fn date_text(cell: &str) -> Option<String> {
    if let Some(day) = serial_date(cell) {
        return Some(day.date().to_string());
    }
    let parts =
        parse::read(cell).filter(|it| it.day.is_some() && it.offset.is_none() && !it.next_day)?;
    match parts.time {
        None => Some(cell.to_owned()),
        Some(time) if time == Time::midnight() => {
            let with_hour = cell.split_once(':')?.0;
            Some(with_hour.rsplit_once([' ', 'T'])?.0.to_owned())
        }
        Some(_) => None,
    }
}

fn serial_date(cell: &str) -> Option<DateTime> {
    if SERIAL_DAYS.contains(&cell.parse().ok()?) { serial(cell) } else { None }
}

fn serial(cell: &str) -> Option<DateTime> {
    match Format::Serial.read(&cell.replace(',', "."), '.')? {
        Reading::Civil(civil) => Some(civil),
        _ => None,
    }
}

fn has_padded_minutes(layout: &Layout, at: usize) -> bool {
    layout.cells(at).any(|cell| cell.starts_with('0'))
        && mostly(layout, at, |cell| cell.split('.').map(str::len).eq([2, 2]))
}

fn interval_start(cell: &str) -> Option<Time> {
    let clock = |text: &str| parse::read(text).filter(|it| it.day.is_none())?.time;
    let (start, end) = cell.split_once(['-', '–'])?;
    clock(end).and(clock(start))
}

fn loose(cell: &str) -> Option<String> {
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
    match zones::abbreviation(word.trim()) {
        Some(offset) => text += &offset.to_string(),
        None => text += word.trim_end_matches("Uhr"),
    }
    Some(text)
}
