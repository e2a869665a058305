//! Composes a time whose parts stand in columns of their own, such as `year,month,day,hhmm`.
//!
//! The result is a text like `2026-05-03 12:30:00`, which is then parsed as any other time is.

use std::fmt::Write;
use std::ops::RangeInclusive;

use jiff::SignedDuration;
use jiff::civil::{Date, Time};
use jiff::tz::Offset;

use super::count::Count;
use super::datetime;
use crate::epoch::SECOND;
use crate::layout::Layout;

// These are in nanoseconds.
const MILLISECOND: i128 = 1_000_000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

/// What one column contributes to a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum TimePart {
    /// A whole date, as it is written.
    Date,
    Year,
    Month,
    Day,
    DayOfYear,
    /// `12:30:05`.
    Clock,
    /// `1230`.
    Hhmm,
    /// `123005`.
    Hhmmss,
    /// Seconds since midnight.
    SecondOfDay,
    Hour,
    Minute,
    Second,
    /// A count of this many nanoseconds.
    Subsecond(i64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PartColumn {
    pub index: usize,
    pub part: TimePart,
}

/// The columns of a time, from the largest part to the smallest.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Calendar {
    pub(super) columns: Vec<PartColumn>,
}

impl Calendar {
    pub fn indices(&self) -> Vec<usize> {
        self.columns.iter().map(|column| column.index).collect()
    }

    pub(super) fn push(&mut self, index: usize, part: TimePart) {
        self.columns.push(PartColumn { index, part });
    }

    /// Adds a part if the first rows stay valid with it, and says whether it did.
    pub(super) fn try_push(&mut self, layout: &Layout, index: usize, part: TimePart) -> bool {
        self.push(index, part);
        let fits = self.fits(layout);
        if !fits {
            self.columns.pop();
        }
        fits
    }

    /// Whether three in four of the first rows have a valid time in these columns.
    pub(super) fn fits(&self, layout: &Layout) -> bool {
        let is_valid = |row: &&Vec<String>| {
            let text = self.text(&|index| row.get(index).map_or("", String::as_str));
            text.is_some_and(|text| datetime::parse(&text).is_some())
        };
        layout.rows.iter().filter(is_valid).count() * 4 >= layout.rows.len() * 3
    }

    /// A day of the year counts as a time of day, because it may have a fraction.
    pub(super) fn has_time_of_day(&self) -> bool {
        use TimePart::{Date, Day, Month, Year};
        self.columns.iter().any(|column| !matches!(column.part, Date | Year | Month | Day))
    }

    pub(super) fn starts_with_whole_date(&self) -> bool {
        self.columns[0].part == TimePart::Date
    }

    /// A row's date and time of day as one text; `None` if a part is invalid.
    pub(super) fn text<'r>(&self, cell_at: &impl Fn(usize) -> &'r str) -> Option<String> {
        let mut time = ComposedTime { month: 1, day: 1, ..ComposedTime::default() };
        for (position, column) in self.columns.iter().enumerate() {
            let is_smallest = position + 1 == self.columns.len();
            time.add(column.part, PartCell { text: cell_at(column.index), is_smallest })?;
        }
        time.text()
    }
}

/// The cell of one part.
#[derive(Clone, Copy)]
struct PartCell<'r> {
    text: &'r str,
    /// Only the fraction of the smallest part counts: `123.5` beside an hour repeats that hour.
    is_smallest: bool,
}

impl PartCell<'_> {
    /// The cell's number times `unit`, if its whole part is in `range`.
    fn scaled(self, unit: i64, range: RangeInclusive<i128>) -> Option<i64> {
        let count = Count::parse_any(self.text).filter(|count| range.contains(&count.whole))?;
        let mut scaled = if self.is_smallest {
            let billionths = count.nanoseconds(SECOND);
            billionths * i128::from(unit) / i128::from(SECOND)
        } else {
            count.whole * i128::from(unit)
        };
        // Fractions of days and hours are rounded in the file, so the nearest millisecond is taken.
        if unit > SECOND {
            scaled = (scaled + MILLISECOND / 2) / MILLISECOND * MILLISECOND;
        }
        i64::try_from(scaled).ok().filter(|scaled| *scaled >= 0)
    }

    fn integer(self, range: RangeInclusive<i128>) -> Option<i64> {
        self.scaled(1, range)
    }

    fn month(self) -> Option<i8> {
        datetime::month_by_name(self.text).or_else(|| self.integer(1..=12).map(|month| month as i8))
    }

    /// The nanoseconds since midnight of a number that `factor` turns into `hhmmss`.
    fn packed_time_of_day(self, factor: i64) -> Option<i64> {
        let packed = self.scaled(SECOND, 0..=240_000)? * factor;
        let hhmm = packed / (100 * SECOND);
        let within_minute = packed % (100 * SECOND);
        if hhmm % 100 >= 60 || within_minute >= MINUTE {
            return None;
        }
        Some(hhmm / 100 * HOUR + hhmm % 100 * MINUTE + within_minute)
    }
}

/// The parts of one row so far.
#[derive(Default)]
struct ComposedTime<'r> {
    /// A whole date is passed on as it is written, since its order of day and month is still open.
    written_date: Option<&'r str>,
    year: i16,
    month: i8,
    day: i8,
    /// A day of the year is kept as the days after 1 January.
    extra_days: i64,
    /// The nanoseconds since midnight.
    time_of_day: i64,
    offset: Option<Offset>,
}

impl<'r> ComposedTime<'r> {
    /// Returns `None` if the cell is no such part.
    fn add(&mut self, part: TimePart, cell: PartCell<'r>) -> Option<()> {
        match part {
            TimePart::Date => self.written_date = Some(cell.text),
            TimePart::Year => self.year = datetime::full_year(cell.integer(0..=9999)? as i16),
            TimePart::Month => self.month = cell.month()?,
            TimePart::Day => self.day = cell.integer(1..=31)? as i8,
            TimePart::DayOfYear => {
                let days_in_year = Date::new(self.year, 1, 1).ok()?.days_in_year();
                let since_new_year = cell.scaled(DAY, 1..=days_in_year.into())? - DAY;
                self.extra_days = since_new_year / DAY;
                self.time_of_day = since_new_year % DAY;
            }
            TimePart::Clock => {
                let clock = datetime::parse(cell.text).filter(|parts| parts.date.is_none())?;
                self.time_of_day = clock.time?.duration_since(Time::midnight()).as_nanos() as i64;
                if clock.is_next_day {
                    self.time_of_day += DAY;
                }
                self.offset = clock.offset;
            }
            TimePart::Hhmm => self.time_of_day = cell.packed_time_of_day(100)?,
            TimePart::Hhmmss => self.time_of_day = cell.packed_time_of_day(1)?,
            TimePart::SecondOfDay => self.time_of_day = cell.scaled(SECOND, 0..=86_400)?,
            TimePart::Hour => self.time_of_day = cell.scaled(HOUR, 0..=24)?,
            TimePart::Minute => self.time_of_day += cell.scaled(MINUTE, 0..=59)?,
            TimePart::Second => self.time_of_day += cell.scaled(SECOND, 0..=60)?,
            TimePart::Subsecond(unit) => {
                self.time_of_day += cell.scaled(unit, 0..=i128::from(SECOND / unit - 1))?;
            }
        }
        Some(())
    }

    fn text(&self) -> Option<String> {
        let mut text = match self.written_date {
            Some(date) => date.to_owned(),
            None => {
                let date = Date::new(self.year, self.month, self.day).ok()?;
                date.checked_add(SignedDuration::from_hours(24 * self.extra_days)).ok()?.to_string()
            }
        };

        let hour = self.time_of_day / HOUR;
        let minute = self.time_of_day / MINUTE % 60;
        let second = self.time_of_day / SECOND % 60;
        let nanoseconds = self.time_of_day % SECOND;
        write!(text, " {hour:02}:{minute:02}:{second:02}").ok()?;
        if nanoseconds > 0 {
            write!(text, ".{nanoseconds:09}").ok()?;
        }
        if let Some(offset) = self.offset {
            write!(text, "{offset}").ok()?;
        }
        Some(text)
    }
}
